//! The `splitbrain` command.

use std::process::ExitCode;

use splitbrain::cli::Bundled;

macro_rules! bundled {
    ($($name:literal)*) => {
        &[$(($name, include_bytes!(concat!("../manual/", $name)).as_slice())),*]
    };
}

/// What `splitbrain unpack` writes. It is here and not in the library, so that nobody who has changed a page waits for the
/// library to be compiled.
const MANUAL: &[Bundled] = bundled! {
    "ARCHITECTURE.md"
    "CHANGELOG.md"
    "CONTRIBUTING.md"
    "README.md"
    "campaigns/nightly.toml"
    "campaigns/released.toml"
    "campaigns/smoke.toml"
    "deploy/README.md"
    "deploy/github/compose.yml"
    "deploy/github/nightly.yml"
    "deploy/kubernetes/Containerfile"
    "deploy/kubernetes/job.yaml"
    "deploy/kubernetes/nightly.toml"
    "deploy/slurm/nightly.sh"
    "docs/getting-started/glossary.md"
    "docs/getting-started/install.md"
    "docs/getting-started/jepsen.md"
    "docs/getting-started/tutorial.md"
    "docs/getting-started/valkey.md"
    "docs/guides/antithesis.md"
    "docs/guides/campaigns.md"
    "docs/guides/ci.md"
    "docs/guides/comparing.md"
    "docs/guides/compose.md"
    "docs/guides/counterexamples.md"
    "docs/guides/hunting.md"
    "docs/guides/maelstrom.md"
    "docs/guides/shrinking.md"
    "docs/guides/troubleshooting.md"
    "docs/guides/your-own-system.md"
    "docs/internals/adding.md"
    "docs/internals/checker.md"
    "docs/internals/fault-injection.md"
    "docs/internals/measurements.md"
    "docs/reference/cli.md"
    "docs/reference/compatibility.md"
    "docs/reference/configuration.md"
    "docs/reference/containers.md"
    "docs/reference/drivers.md"
    "docs/reference/faults.md"
    "docs/reference/histories.md"
    "docs/reference/isolation.md"
    "docs/reference/limits.md"
    "docs/reference/protocol.md"
    "docs/reference/results.md"
    "docs/reference/suites.md"
    "docs/reference/support-matrix.md"
    "docs/reference/system-file.md"
    "docs/reference/triggers.md"
    "docs/reference/witnesses.md"
    "docs/reference/workloads.md"
    "docs/comparison.png"
    "docs/report.png"
    "docs/systems/bundled.md"
    "docs/systems/catalog.md"
    "docs/systems/etcd-zookeeper-nats.md"
    "docs/systems/known-bugs.md"
    "docs/systems/raft-and-zab.md"
    "docs/systems/sql.md"
    "docs/systems/versions.md"
    "examples/antithesis/build"
    "examples/antithesis/compose.yaml"
    "examples/antithesis/store.py"
    "examples/antithesis/test/main/eventually_available.py"
    "examples/antithesis/test/main/helper_client.py"
    "examples/antithesis/test/main/parallel_driver_write.py"
    "examples/compose/build-image"
    "examples/compose/compose.yaml"
    "examples/compose/valkey.yaml"
    "examples/maelstrom/broadcast.py"
    "examples/maelstrom/broadcast.toml"
    "examples/maelstrom/counter.py"
    "examples/maelstrom/counter.toml"
    "examples/maelstrom/lin_kv.py"
    "examples/maelstrom/system.toml"
    "examples/primary-copy/kill-primary.toml"
    "examples/primary-copy/node.py"
    "examples/primary-copy/system.toml"
    "examples/quorum/node.py"
    "examples/quorum/system.toml"
    "schedules/idle-leader.toml"
    "schedules/stopped-clock.toml"
};

fn main() -> ExitCode {
    splitbrain::cli::main(MANUAL)
}
