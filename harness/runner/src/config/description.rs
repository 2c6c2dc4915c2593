//! A plan in words, for commands and reports.

use splitbrain_nemesis::schedule::Request;

use super::plan::Plan;
use crate::units::Timing;

impl Plan {
    /// The faults as `--nemesis` names them.
    #[must_use]
    pub fn fault_names(&self) -> Vec<String> {
        let requests = Request::split(&self.faults.kinds, &self.faults.variants);
        let mut names = Vec::new();
        for kind in &self.faults.kinds {
            for request in requests.iter().filter(|it| it.kinds.contains(kind)) {
                let scope = request
                    .scope
                    .map_or_else(String::new, |scope| format!("@{scope}"));
                let named = request.variants.iter().filter(|it| it.kind() == *kind);
                let named = Vec::from_iter(named.map(|it| format!("{kind}:{}{scope}", it.name())));
                names.extend(named.is_empty().then(|| format!("{kind}{scope}")));
                names.extend(named);
            }
        }
        names
    }

    /// The types of fault, and the options that generated them.
    fn nemesis_in_words(&self) -> String {
        if self.faults.kinds.is_empty() {
            return "none".to_owned();
        }
        let mut words = self.fault_names().join(", ");
        if let Some(weights) = &self.options.fault_weights {
            words += &format!("; weights {weights}");
        }
        if let Some(overlap) = self.options.fault_overlap {
            words += &format!("; at most {overlap} at once");
        }
        if self.options.timing.unwrap_or_default() == Timing::Targeted {
            words += "; targeted";
        }
        if let Some(time) = self.faults.measured_failover_time.or(self.options.failover_time) {
            words += &format!("; scaled to a failover time of {time}");
        }
        words
    }

    /// The rows of the report's configuration table, as names and values.
    #[must_use]
    pub fn configuration(&self) -> Vec<(String, String)> {
        let pace = match self.load.rate {
            Some(rate) => format!("open loop, {rate} ops/s, {} arrivals", self.load.arrivals),
            None => "closed loop".to_owned(),
        };
        let options = match self.settings.is_empty() {
            true => "defaults".to_owned(),
            false => self
                .settings
                .iter()
                .map(|(name, value)| format!("{name}={}", self.secrets().masked_option(value)))
                .collect::<Vec<_>>()
                .join(", "),
        };
        let nodes = match (self.layout().voters, self.cluster.observers) {
            _ if !self.group_records(&[]).is_empty() => {
                let groups = self.group_records(&[]).into_iter();
                Vec::from_iter(groups.map(|it| format!("{} ({})", it.name, it.nodes.join(", ")))).join(", ")
            }
            (voters, 0) => voters.to_string(),
            (voters, observers) => format!("{voters}, plus {observers} observers"),
        };
        let movement = match self.options.move_every {
            Some(every) => format!("switch nodes every {every}, and when a node rejects them"),
            None => "stay on one node".to_owned(),
        };
        let time_limit = match self.stops_on_violation() || self.stops_when_decided {
            true => format!("{}, or until a violation is detected", self.load.time_limit),
            false => self.load.time_limit.to_string(),
        };
        let mix = &self.load.mix;
        let keys = match self.has_default_load() {
            true => "a few contended, and many that are written once".to_owned(),
            false => format!(
                "{} live, {} ops each, {}",
                mix.keys, mix.ops_per_key, mix.key_distribution
            ),
        };
        let rows = [
            ("system", self.system.clone()),
            ("mutant", self.mutant.clone().unwrap_or_else(|| "none".to_owned())),
            ("options", options),
            ("nodes", nodes),
            ("workload", self.load.workload.clone()),
            ("mix", mix.weights.to_string()),
            ("keys", keys),
            (
                "client threads",
                format!("{}; {}", self.load.concurrency, mix.who_writes()),
            ),
            ("clients", movement),
            ("pace", pace),
            ("op timeout", self.load.op_timeout.to_string()),
            ("time limit", time_limit),
            ("nemesis", self.nemesis_in_words()),
            ("seed", self.seed.to_string()),
            (
                "host",
                format!("{}, {} CPUs", self.host.kernel, self.host.processors),
            ),
            ("command", self.command.clone()),
        ];
        let shrunk_from = self.shrunk_from.iter();
        let shrunk_from = shrunk_from.map(|run| ("shrunk from", run.display().to_string()));
        let of_clients = [
            "workload",
            "mix",
            "keys",
            "client threads",
            "clients",
            "pace",
            "op timeout",
        ];
        let speed =
            (!self.speed.is_real()).then(|| ("speed", format!("{}; all times are the system's", self.speed)));
        let rows = shrunk_from
            .chain(speed)
            .chain(
                self.options
                    .latency
                    .map(|it| ("latency", format!("{it} between nodes, each way"))),
            )
            .chain(rows)
            .filter(|(name, _)| !self.is_driverless() || !of_clients.contains(name));
        rows.map(|(name, value)| (name.to_owned(), value)).collect()
    }
}
