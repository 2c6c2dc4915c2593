//! Formats a campaign run as Prometheus metrics, for example for node_exporter's textfile collector.

use crate::campaign::output::report::Report;
use crate::campaign::output::summary::verdict_name;
use crate::campaign::storage::results::Tally;
use crate::campaign::tracking::signature_history::{Sighting, State};

/// The states that are counted.
const STATES: [&str; 4] = ["new", "ongoing", "regressed", "quiet"];

impl Report {
    /// The report as metrics.
    #[must_use]
    pub fn prometheus(&self) -> String {
        let (findings, night) = (&self.findings, &self.findings.night);
        let campaign = label(&night.plan.header.campaign);
        let mut text = String::new();
        family(
            &mut text,
            "splitbrain_campaign_units",
            "Units of the latest nightly run, by system and outcome.",
        );
        for subject in night.subjects() {
            let planted = subject.planted;
            for (verdict, count) in counts(&subject.tally) {
                text += &format!(
                    "splitbrain_campaign_units{{campaign=\"{campaign}\",system=\"{}\",planted=\"{planted}\",verdict=\"{verdict}\"}} \
                 {count}\n",
                    label(&subject.name)
                );
            }
        }
        family(
            &mut text,
            "splitbrain_campaign_verdict",
            "1 for the verdict of the latest nightly run, 0 for the others.",
        );
        for verdict in ["pass", "violation", "harness-error", "unknown"] {
            let value = u8::from(verdict == verdict_name(self.verdict()));
            text += &format!(
                "splitbrain_campaign_verdict{{campaign=\"{campaign}\",verdict=\"{verdict}\"}} {value}\n"
            );
        }
        family(
            &mut text,
            "splitbrain_campaign_exit_code",
            "The exit code of campaign status for the latest nightly run, without --fail-on.",
        );
        let code = crate::run::exit(self.verdict()).code();
        text += &format!("splitbrain_campaign_exit_code{{campaign=\"{campaign}\"}} {code}\n");
        if let Some(sightings) = &findings.sightings {
            family(
                &mut text,
                "splitbrain_campaign_signatures",
                "Failure signatures by their state in the latest nightly run.",
            );
            // Mutants are counted separately: their failures vary between campaign runs, and a new one must not trigger
            // an alert.
            for (planted, name) in [false, true]
                .into_iter()
                .flat_map(|planted| STATES.map(|name| (planted, name)))
            {
                let is_match =
                    |sighting: &&Sighting| sighting.planted == planted && state(sighting.state) == name;
                let count = sightings.iter().filter(is_match).count();
                text += &format!(
                    "splitbrain_campaign_signatures{{campaign=\"{campaign}\",planted=\"{planted}\",state=\"{name}\"}} {count}\n"
                );
            }
        }
        if self.has_history {
            family(
                &mut text,
                "splitbrain_campaign_bugs",
                "Bugs by their state after the latest nightly run.",
            );
            for state in ["new", "regressed", "open", "fixed"] {
                let count = self.bugs.iter().filter(|bug| self.state_of(bug) == state).count();
                text += &format!(
                    "splitbrain_campaign_bugs{{campaign=\"{campaign}\",state=\"{state}\"}} {count}\n"
                );
            }
        }
        let wall_times = night.records.iter().flatten().filter_map(|record| record.wall_ms);
        family(
            &mut text,
            "splitbrain_campaign_run_seconds",
            "Total duration of the runs in the latest nightly run.",
        );
        let seconds = wall_times.sum::<u64>() as f64 / 1e3;
        text += &format!("splitbrain_campaign_run_seconds{{campaign=\"{campaign}\"}} {seconds}\n");
        text
    }
}

fn family(text: &mut String, name: &str, help: &str) {
    *text += &format!("# HELP {name} {help}\n# TYPE {name} gauge\n");
}

fn counts(tally: &Tally) -> [(&'static str, u64); 5] {
    [
        ("pass", tally.pass),
        ("violation", tally.violation),
        ("unknown", tally.unknown),
        ("harness-error", tally.harness_error),
        ("not-run", tally.not_run),
    ]
}

fn state(state: State) -> &'static str {
    match state {
        State::New => "new",
        State::Ongoing => "ongoing",
        State::Regressed => "regressed",
        State::Quiet { .. } => "quiet",
    }
}

/// A label's value, escaped.
fn label(value: &str) -> String {
    value
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('\n', r"\n")
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::RunVerdict;

    use super::*;
    use crate::campaign::output::summary::Findings;
    use crate::campaign::storage::results::Night;
    use crate::campaign::synthetic;

    #[test]
    fn a_new_mutant_failure_is_not_counted_for_clean_systems() {
        let plan = synthetic::plan("2026-01-31", 4);
        let records = plan.units.iter().map(|unit| {
            let verdict = match unit.mutant {
                Some(_) => RunVerdict::Violation,
                None => RunVerdict::Pass,
            };
            Some(synthetic::record(&plan, unit, verdict, "a"))
        });
        let records = records.collect();
        let text =
            Report::from(Findings::among(&[Night { plan, records }], None, None).unwrap()).prometheus();
        assert!(text.contains("planted=\"false\",state=\"new\"} 0\n"), "{text}");
        assert!(text.contains("planted=\"true\",state=\"new\"} 1\n"), "{text}");
    }

    #[test]
    fn units_not_run_are_counted_separately_and_each_line_is_a_sample() {
        let plan = synthetic::plan("2026-01-31", 6);
        let records = vec![None; plan.units.len()];
        let text =
            Report::from(Findings::among(&[Night { plan, records }], None, None).unwrap()).prometheus();
        assert!(
            text.contains("system=\"raft\",planted=\"false\",verdict=\"not-run\"} 3\n"),
            "{text}"
        );
        assert!(text.contains("verdict=\"pass\"} 0\n") && text.contains("verdict=\"unknown\"} 1\n"));
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let (name, value) = line.rsplit_once(' ').unwrap();
            assert!(name.ends_with("\"}") && value.parse::<f64>().is_ok(), "{line}");
        }
        assert_eq!(label("a\"b\\c\nd"), r#"a\"b\\c\nd"#);
    }
}
