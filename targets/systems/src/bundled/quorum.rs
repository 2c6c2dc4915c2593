//! The bundled leaderless quorum stores.

use std::collections::BTreeMap;
use std::process::Command;

use splitbrain_quorum::{Options, Quorums};

use super::command::bundled_command;
use super::quorum_mutants::{MUTANTS, MUTANTS_OF_WARO};
use crate::system::{
    Asked, MembershipChanges, MutantInfo, NodeSpec, Properties, REGISTER, ReadModeInfo, System, WriteQuorum,
};

/// Replicated registers for which any node coordinates reads and writes.
#[derive(Clone, Copy, Debug)]
pub struct Leaderless {
    name: &'static str,
    summary: &'static str,
    read_modes: &'static [ReadModeInfo],
    mutants: &'static [MutantInfo],
    /// The default options.
    defaults: fn() -> Options,
    write_quorum: WriteQuorum,
}

/// A quorum store: the coordinator reads from R and writes to W of the N replicas.
pub const QUORUM: Leaderless = Leaderless {
    name: "quorum",
    summary: "leaderless registers, as in Dynamo: reads use R of N replicas, writes use W; three read modes",
    read_modes: READ_MODES,
    mutants: MUTANTS,
    defaults: Options::default,
    write_quorum: |voters, _, options| write_quorum(Options::default(), voters, options),
};

/// Write all, read one: a quorum store that writes to all replicas and reads from one.
pub const WARO: Leaderless = Leaderless {
    name: "waro",
    summary: "write all, read one: the same registers with W = N and R = 1",
    read_modes: READ_MODES_OF_WARO,
    mutants: MUTANTS_OF_WARO,
    defaults: Options::write_all_read_one,
    write_quorum: |voters, _, options| write_quorum(Options::write_all_read_one(), voters, options),
};

const READ_MODES: &[ReadModeInfo] = &[
    ReadModeInfo {
        name: "atomic",
        claim: "linearizable",
        promise: "linearizable if R + W > N",
        how: "the latest of R responses, returned once W replicas have it",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "quorum",
        claim: "regular",
        promise: "regular if R + W > N: every completed write is visible; during a slow write, two reads may see \
             the new value and then the old one",
        how: "the latest of R responses",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "one",
        claim: "monotonic-per-node",
        promise: "reads are monotonic at each replica, even across restarts, but may be arbitrarily stale",
        how: "the node responds from its own replica, or queries one if it has none",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
];

const READ_MODES_OF_WARO: &[ReadModeInfo] = &[ReadModeInfo {
    name: "one",
    claim: "regular",
    promise: "regular: every completed write is visible; a partial write, as when a node is down, is visible at \
         some nodes and not at others",
    how: "the node responds from its own replica, or queries one if it has none",
    asked: Asked::Voters,
    trusts_clocks: false,
}];

/// The options and quorum sizes for a cluster with this many voters.
fn resolve(
    mut options: Options,
    voters: u16,
    chosen: &BTreeMap<String, String>,
) -> Result<(Options, Quorums), String> {
    for (name, value) in chosen {
        options.set(name, value).map_err(|error| error.to_string())?;
    }
    let quorums = options
        .quorums(voters.into())
        .map_err(|misfit| misfit.to_string())?;
    Ok((options, quorums))
}

/// How many of the voters must be up for every write to succeed.
fn write_quorum(defaults: Options, voters: u16, options: &BTreeMap<String, String>) -> Option<usize> {
    let (_, quorums) = resolve(defaults, voters, options).ok()?;
    Some(quorums.nodes_for(quorums.r.max(quorums.w), voters.into()))
}

impl System for Leaderless {
    fn name(&self) -> &'static str {
        self.name
    }

    fn summary(&self) -> &'static str {
        self.summary
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        self.read_modes
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            versions: Some("per-key"),
            has_leader: false,
            has_cas: false,
            membership: MembershipChanges::Nobody("its membership is fixed"),
            mutants: self.mutants,
            write_quorum: self.write_quorum,
            workloads: Some(&[REGISTER]),
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        let checked = (self.defaults)().set(name, value);
        checked.map_err(|error| error.to_string())
    }

    fn check_cluster(&self, voters: u16, options: &BTreeMap<String, String>) -> Result<Vec<String>, String> {
        let (options, quorums) = resolve((self.defaults)(), voters, options)?;
        let Quorums { n, r, w } = quorums;
        let apart = (!quorums.overlap()).then(|| {
            format!(
                "r={r} plus w={w} is not greater than n={n}, so a read may miss the latest write: the \
                 claims of `quorum` and `atomic` do not hold"
            )
        });
        let sloppy = options.hinted_hand_off.then(|| {
            "with hinted handoff, other nodes substitute for unresponsive replicas, so a read may miss the \
             latest write: the claims of `quorum` and `atomic` do not hold"
                .to_owned()
        });
        Ok(apart.into_iter().chain(sloppy).collect())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        pairs.iter().map(owned).collect()
    }

    #[test]
    fn disjoint_quorums_are_allowed_and_reported() {
        let notes = |pairs| QUORUM.check_cluster(3, &options(pairs));
        assert_eq!(notes(&[]), Ok(Vec::new()));
        assert_eq!(WARO.check_cluster(3, &options(&[])), Ok(Vec::new()));
        let reported = notes(&[("r", "1"), ("w", "2")]).unwrap();
        assert!(
            reported[0].starts_with("r=1 plus w=2 is not greater than n=3"),
            "{reported:?}"
        );
        assert!(notes(&[("r", "4")]).unwrap_err().contains("choose a smaller r"));
    }

    #[test]
    fn writing_all_needs_all() {
        assert_eq!((WARO.write_quorum)(5, false, &options(&[])), Some(5));
        assert_eq!((QUORUM.write_quorum)(5, false, &options(&[])), Some(3));
        let some = options(&[("n", "3")]);
        assert_eq!((QUORUM.write_quorum)(5, false, &some), Some(4));
    }
}
