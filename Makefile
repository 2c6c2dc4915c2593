# Development tasks. Each target installs its own prerequisites.
.PHONY: help demo test test-systems setup tools build package lint deny semver docs bench bench-hunt bench-table agree fuzz

help:
	@echo 'make demo         compare Raft and ZAB under the same faults'
	@echo 'make test         run the tests that need only Rust and a C toolchain'
	@echo 'make test-systems install real servers, Chromium and Slurm, and run the other tests'
	@echo 'make build        build target/release/splitbrain'
	@echo 'make package      build a wheel, a tarball, a Debian package and crates in dist/'
	@echo 'make lint         check formatting, clippy and rustdoc'
	@echo 'make deny         check the licenses of dependencies, and banned crates'
	@echo 'make semver       check that the released Rust API still compiles (CRATES selects some)'
	@echo 'make bench        run the benchmarks'
	@echo 'make bench-hunt   hunt the mutants of Raft, bundled and through a system file (MUTANTS selects some)'
	@echo 'make bench-table  print checker timings (OPS_MAX=1000000 sets the longest history)'
	@echo 'make fuzz         fuzz each history parser (MINUTES=10)'
	@echo 'make agree        compare the checkers with brute force (FACTOR=120)'

# Build tools, plus everything that `make test-systems` needs.
setup: tools
	@scripts/setup-systems

tools:
	@scripts/setup

build: tools
	cargo build --release --locked --bin splitbrain

package: build
	@scripts/package

demo: build
	@scripts/demo

test: tools
	@scripts/test

test-systems: setup
	@scripts/test-systems

lint: tools
	cargo fmt --all --check
	cargo clippy --workspace --all-targets --locked -- -D warnings
	RUSTDOCFLAGS='-D warnings' cargo doc --workspace --no-deps --locked

deny: tools
	@scripts/conda-tool cargo-deny
	PATH="$$PATH:$${CARGO_TARGET_DIR:-$$PWD/target}/cargo-deny/bin" cargo deny --locked check licenses bans

semver: tools
	@scripts/semver $(CRATES)

bench: tools
	cargo bench --workspace --locked

bench-hunt: build
	@scripts/bench-hunt $(MUTANTS)

bench-table: tools
	cargo bench --locked -p splitbrain-checker --bench table -- $(or $(OPS_MAX),1000000)

agree: tools
	SPLITBRAIN_TEST_FACTOR=$(or $(FACTOR),120) cargo test --locked -p splitbrain-checker --lib -- --nocapture all_algorithms_agree all_models_agree
	SPLITBRAIN_TEST_FACTOR=$(or $(FACTOR),120) cargo test --locked -p splitbrain-isolation --lib -- agreement

# Run the targets sequentially, so that each gets its full time.
MINUTES ?= 10
fuzz: tools
	for target in native jepsen_edn elle_json knossos_log porcupine_kv detected; do \
		SPLITBRAIN_FUZZ_SECONDS=$$(($(MINUTES) * 60)) SPLITBRAIN_FUZZ_SEED=$$(date +%s)000000 \
			cargo test -p splitbrain-checker --test integration --locked -- --exact fuzz::$$target || exit 1; \
	done
