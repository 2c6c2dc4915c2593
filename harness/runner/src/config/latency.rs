//! The options `--latency` and `--read-cost`.

use std::fmt;
use std::str::FromStr;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use splitbrain_nemesis::host_feature::HostFeature;

use super::plan::Plan;
use crate::failure::{Result, contradiction};
use crate::units::Span;

/// The one-way delay between two nodes. As for Maelstrom, a plain number is in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "String")]
pub struct Latency(pub Span);

#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "a time such as \"20ms\", or a whole number of milliseconds"
)]
enum Written {
    Millis(u64),
    Text(String),
}

impl FromStr for Latency {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let unit = if text.trim().parse::<f64>().is_ok() {
            "ms"
        } else {
            ""
        };
        format!("{}{unit}", text.trim()).parse().map(Self)
    }
}

impl TryFrom<Written> for Latency {
    type Error = String;

    fn try_from(written: Written) -> std::result::Result<Self, String> {
        match written {
            Written::Millis(millis) => millis.to_string().parse(),
            Written::Text(text) => text.parse(),
        }
    }
}

impl fmt::Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl From<Latency> for String {
    fn from(latency: Latency) -> Self {
        latency.to_string()
    }
}

/// What `--read-cost` measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case", try_from = "toml::Value")]
pub enum CostScope {
    /// Round trips, bytes and disk syncs
    All,
    /// No syncs, which need FUSE
    Network,
}

impl TryFrom<toml::Value> for CostScope {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> std::result::Result<Self, Self::Error> {
        let named = value.as_str().and_then(|name| Self::from_str(name, true).ok());
        let all = (value.as_bool() == Some(true)).then_some(Self::All);
        named
            .or(all)
            .ok_or("read-cost must be \"all\" or \"network\"; to measure nothing, remove the key")
    }
}

impl CostScope {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Network => "network",
        }
    }
}

impl Plan {
    /// Whether all packets between its nodes pass through a queue.
    pub(crate) fn delays_packets(&self) -> bool {
        self.options.latency.is_some() || self.options.read_cost.is_some()
    }

    pub(crate) fn delay(&self) -> std::time::Duration {
        self.options.latency.map(|it| it.0.0).unwrap_or_default()
    }

    pub(crate) fn counts_syncs(&self) -> bool {
        self.options.read_cost == Some(CostScope::All)
    }

    /// What these options need of the host.
    pub(crate) fn latency_needs(&self) -> impl Iterator<Item = (String, HostFeature)> {
        [
            (
                self.options.latency.is_some(),
                "option --latency",
                HostFeature::Queues,
            ),
            (
                self.options.read_cost.is_some(),
                "option --read-cost",
                HostFeature::Queues,
            ),
            (
                self.counts_syncs(),
                "count of syncs, which --read-cost=network omits,",
                HostFeature::Disks,
            ),
        ]
        .into_iter()
        .filter(|(is_needed, ..)| *is_needed)
        .map(|(_, what, facility)| (what.to_owned(), facility))
    }
}

/// Rejects the combinations in which these options cannot work.
pub(super) fn check(plan: &Plan) -> Result<()> {
    let needs_real_disks = plan.system()?.properties().needs_real_disks;
    Err(contradiction(match (plan.options.latency, needs_real_disks) {
        (Some(latency), _) if 2 * latency.0.0 >= plan.load.op_timeout.0 => format!(
            "with --latency {latency}, a round trip between nodes does not fit into the op timeout of {}; raise --op-timeout",
            plan.load.op_timeout
        ),
        _ if plan.options.read_cost.is_some() && (plan.ops().is_some() || plan.is_driverless()) => {
            "--read-cost needs the workload register; select it, or omit the option".to_owned()
        }
        (_, Some(reason)) if plan.counts_syncs() => {
            format!(
                "the syncs of {} cannot be counted: {reason}; use --read-cost=network",
                plan.system
            )
        }
        _ => return Ok(()),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::config::options::Options;
    use crate::config::registry::Registry;

    fn plan(options: &str) -> Result<Plan> {
        Options::from_command(&format!("splitbrain run {options}"))
            .and_then(|options| configure(options, &Registry::default()))
    }

    #[test]
    fn a_plain_number_is_in_milliseconds() {
        for options in ["--latency 20", "--latency 20ms", "--latency 0.02s"] {
            let first = plan(&format!("{options} --read-cost")).unwrap();
            let again = Options::from_command(&first.command).unwrap();
            assert_eq!(
                (again.latency, again.read_cost),
                (Some(Latency(Span::millis(20))), Some(CostScope::All))
            );
        }
        assert_eq!(
            toml::from_str::<Options>("latency = 5").unwrap().latency,
            Some(Latency(Span::millis(5)))
        );
        assert_eq!(
            toml::from_str::<Options>("read-cost = true").unwrap().read_cost,
            Some(CostScope::All)
        );
        assert_eq!(plan("--latency 0").unwrap().options.latency, None);
    }

    #[test]
    fn impossible_combinations_name_their_fix() {
        for (options, fix) in [
            ("--latency 1s", "raise --op-timeout"),
            ("--read-cost --workload log", "workload register"),
        ] {
            let message = plan(options).unwrap_err().to_string();
            assert!(message.contains(fix), "{message}");
        }
    }
}
