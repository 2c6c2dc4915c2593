# Development tasks. Each target installs its own prerequisites.
.PHONY: help demo test test-smoke test-exhaustive test-systems test-slow known-bugs setup tools host build build-arm64 package book lint deny
.PHONY: bench bench-field bench-nightly bench-branches bench-hunt bench-table agree fuzz

# Make would expand a `$` in this regular expression.
override FILTER := $(value FILTER)
export FILTER
# The scripts must find what Cargo builds, also if its configuration names the directory.
configured := $(shell cargo metadata --no-deps --format-version 1 2>/dev/null | sed -n 's/.*"target_directory":"\([^"]*\)".*/\1/p')
export CARGO_TARGET_DIR := $(or $(configured),target)

help:
	@echo 'make demo            compare Raft and ZAB under the same faults'
	@echo 'make test            run the tests to pass before every commit'
	@echo 'make test-smoke      test each driver against one real server, and open released data'
	@echo 'make test-exhaustive run the defect matrix and the long randomized tests'
	@echo 'make test-systems    install real servers, Chromium and Slurm, and test them'
	@echo 'make test-slow       run the previous two at once'
	@echo 'make known-bugs      reproduce every known bug (BUGS selects some)'
	@echo 'make build           build target/release/splitbrain'
	@echo 'make build-arm64     cross-compile target/arm64/splitbrain'
	@echo 'make package         build a wheel, a tarball, a .deb and crates in dist/'
	@echo 'make book            build the manual as a site in target/book, and check its links'
	@echo 'make lint            check formatting, clippy and rustdoc'
	@echo 'make deny            check the licenses of dependencies, and banned crates'
	@echo 'make bench           run the benchmarks'
	@echo 'make bench-field     measure the defaults on realistic bugs (ARGS=--help)'
	@echo 'make bench-nightly   check nightly campaigns across ten commits (ARGS=--help)'
	@echo 'make bench-branches  count the rare branches that a hunt reaches (ARGS=--help)'
	@echo 'make bench-hunt      hunt the mutants of Raft (MUTANTS selects some)'
	@echo 'make bench-table     print checker timings, up to OPS_MAX=1000000 operations'
	@echo 'make fuzz            fuzz each history parser (MINUTES=10)'
	@echo 'make agree           compare the checkers with brute force (FACTOR=120)'

# Build tools, plus everything that `make test-systems` needs.
setup: tools
	@scripts/setup-systems

tools:
	@scripts/setup

host:
	@scripts/check-host
	@scripts/setup

build: tools
	cargo build --release --locked --bin splitbrain

build-arm64: tools
	@scripts/build-portable --arm64

package: tools
	@scripts/build-portable
	@SPLITBRAIN="$$CARGO_TARGET_DIR/portable/splitbrain" scripts/package

demo: host
	cargo build --locked --bin splitbrain
	@scripts/demo

test: host
	@scripts/test quick

test-smoke: host
	@scripts/setup-systems --smoke
	@scripts/test smoke

test-exhaustive: host
	@scripts/test exhaustive

test-systems: host setup
	@scripts/test systems

test-slow: host setup
	@scripts/test exhaustive systems

known-bugs: host setup build
	@scripts/known-bugs $(BUGS)

book:
	@scripts/book

lint: tools
	@scripts/check-features
	cargo fmt --all --check
	cargo clippy --workspace --all-targets --locked -- -D warnings
	RUSTDOCFLAGS='-D warnings' cargo doc --workspace --no-deps --locked

deny: tools
	@scripts/conda-tool cargo-deny
	PATH="$$PATH:$$CARGO_TARGET_DIR/cargo-deny/bin" cargo deny --locked check licenses bans

bench: tools
	cargo bench --workspace --locked

bench-field: host build
	@scripts/bench-field $(value ARGS)

bench-nightly: host build
	@scripts/bench-nightly $(value ARGS)

bench-branches: build
	@scripts/bench-branches $(value ARGS)

bench-hunt: build
	@scripts/bench-hunt $(MUTANTS)

bench-table: tools
	cargo bench --locked -p splitbrain-checker --bench table -- $(or $(OPS_MAX),1000000)

agree: tools
	SPLITBRAIN_TEST_FACTOR=$(or $(FACTOR),120) cargo test --profile soak --locked -p splitbrain-checker --lib -- --include-ignored --nocapture all_algorithms_agree all_models_agree
	SPLITBRAIN_TEST_FACTOR=$(or $(FACTOR),120) cargo test --profile soak --locked -p splitbrain-isolation --lib -- --include-ignored agreement

# Run the targets sequentially, so that each gets its full time.
MINUTES ?= 10
fuzz: tools
	for target in native jepsen_edn elle_json knossos_log porcupine_kv detected; do \
		SPLITBRAIN_FUZZ_SECONDS=$$(($(MINUTES) * 60)) SPLITBRAIN_FUZZ_SEED=$$(date +%s)000000 \
			cargo test --profile soak -p splitbrain-checker --test integration --locked -- --exact fuzz::$$target || exit 1; \
	done
