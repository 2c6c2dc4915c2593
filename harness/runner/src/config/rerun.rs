//! The command that runs a test again.

use std::borrow::Cow;
use std::path::Path;

use super::defaults::{CHECK_TIME_LIMIT_DEFAULT, OP_TIMEOUT_DEFAULT, STORE_DEFAULT, default_name};
use super::registry::registry;
use super::test_file::Test;
use crate::output::is_unprintable;
use crate::units::Timing;
use crate::workload::Mix;

/// The flags that mean nothing to a run without a driver.
const CLIENT_FLAGS: [&str; 8] = [
    "flood-rate",
    "read-mode",
    "workload",
    "concurrency",
    "mix",
    "keys",
    "readers",
    "key-distribution",
];
/// The flags that may stand alone.
const STOP_ON_VIOLATION: &str = "stop-on-violation";
const WRITES_AVOID_FAULTS: &str = "writes-avoid-faults";
const READ_COST: &str = "read-cost";

/// The command line of `test`, with everything that shapes the run and is not a fixed default.
#[must_use]
pub fn command(test: &Test, all_read_modes: bool) -> String {
    let consent = if test.is_external() {
        " --allow-external"
    } else {
        ""
    };
    line("run", &arguments(test, all_read_modes)) + consent
}

/// This program as the first word of a command: `splitbrain`, or a program that extends it.
#[must_use]
pub fn program() -> String {
    quoted(registry().program())
}

/// The command that repeats the run in `directory`.
#[must_use]
pub fn repro(directory: &str) -> String {
    format!("{} repro {}", program(), quoted(directory))
}

/// The line of a command of this program with its flags and their values, as a shell takes it.
#[must_use]
pub fn line(command: &str, arguments: &[(&'static str, String)]) -> String {
    let mut line = format!("{} {command}", program());
    for (flag, value) in arguments {
        // Otherwise the value would be parsed as a positional argument, or as another flag.
        let is_attached =
            [STOP_ON_VIOLATION, WRITES_AVOID_FAULTS, READ_COST].contains(flag) || value.starts_with('-');
        let separator = if is_attached { '=' } else { ' ' };
        line += &format!(" --{flag}{separator}{}", quoted(value));
    }
    line
}

/// The [`arguments`] as a child process takes them, one word each.
#[must_use]
pub fn words(test: &Test, all_read_modes: bool) -> Vec<String> {
    let arguments = arguments(test, all_read_modes).into_iter();
    arguments
        .map(|(flag, value)| format!("--{flag}={value}"))
        .collect()
}

/// The flags of `run`, each with its value, that give `test` again.
#[must_use]
pub fn arguments(test: &Test, all_read_modes: bool) -> Vec<(&'static str, String)> {
    let file = test.spec().map(splitbrain_systems::SystemSpec::reference);
    let system = file.unwrap_or_else(|| test.system.clone());
    let mut arguments = vec![("system", system)];
    let mut add = |flag: &'static str, value: String| arguments.push((flag, value));
    if let Some(mutant) = &test.mutant {
        add("mutant", format!("{}/{mutant}", test.system));
    }
    for (name, value) in &test.options {
        let value = test.secrets().masked_option(value);
        add("option", format!("{name}={}", value.replace(',', ",,")));
    }
    add("nodes", test.layout().voters.to_string());
    if test.requested_observers() > 0 {
        add("observers", test.requested_observers().to_string());
    }
    if !all_read_modes {
        let modes: Vec<&str> = test.read_modes.iter().map(|mode| mode.name.as_str()).collect();
        add("read-mode", modes.join(","));
    }
    let overridden = test.read_modes.iter().find(|mode| mode.claim_overridden);
    if let Some(mode) = overridden.or(test.read_modes.first().filter(|_| test.exceeds_assumptions())) {
        add("consistency", mode.full_claim());
    }
    if let Some(availability) = test.availability {
        add("availability", availability.to_string());
    }
    add("workload", test.workload.clone());
    add("concurrency", test.concurrency.to_string());
    if let Some(rate) = test.rate {
        add("rate", rate.to_string());
        add("arrivals", test.arrivals.to_string());
    }
    let default = test
        .workload()
        .map_or_else(|_| Mix::default(), |workload| (workload.mix)());
    if test.mix.weights != default.weights {
        add("mix", test.mix.weights.to_string());
    }
    if test.mix.keys != default.keys {
        add("keys", test.mix.keys.to_string());
    }
    if test.mix.ops_per_key != default.ops_per_key {
        add("ops-per-key", test.mix.ops_per_key.to_string());
    }
    if test.mix.readers_percent != default.readers_percent {
        add("readers", test.mix.readers_percent.to_string());
    }
    if let Some(writers) = test.mix.writers {
        add("writers", writers.to_string());
    }
    if test.mix.reader_interval != default.reader_interval {
        add("reader-interval", test.mix.reader_interval.to_string());
    }
    // Without any option for the keys, the command would get the default load.
    let needs_key_option = test.has_unchanged_keys() && !test.has_default_keys;
    if test.mix.key_distribution != default.key_distribution || needs_key_option {
        add("key-distribution", test.mix.key_distribution.to_string());
    }
    if let Some(every) = test.move_every {
        add("move-every", every.to_string());
    }
    if let Some(rate) = test.flood_rate {
        add("flood-rate", rate.to_string());
    }
    if test.writes_avoid_faults {
        add(WRITES_AVOID_FAULTS, "true".to_owned());
    }
    if let Some(latency) = test.latency {
        add("latency", latency.to_string());
    }
    if let Some(scope) = test.read_cost {
        add(READ_COST, scope.name().to_owned());
    }
    if let Some(control) = test.control {
        add("control", control.to_string());
    } else if let Some(path) = &test.schedule_file {
        add("schedule", path.display().to_string());
    } else if !test.nemesis.is_empty() {
        add("nemesis", test.fault_names().join(","));
    }
    if let Some(target) = &test.upgrade_to {
        add("upgrade-to", test.secrets().masked_upgrade(target));
    }
    if let Some(range) = test.fault_time {
        add("fault-time", range.to_string());
    }
    if let Some(range) = test.fault_gap {
        add("fault-gap", range.to_string());
    }
    if let Some(weights) = &test.fault_weights {
        add("fault-weights", weights.to_string());
    }
    if let Some(overlap) = test.fault_overlap {
        add("fault-overlap", overlap.to_string());
    }
    let time_limit = (!test.has_derived_time_limit).then_some(test.time_limit);
    let avoids_pacing = !test.is_paced && super::sequence::applies(test, time_limit).unwrap_or(false);
    if test.timing != Timing::default() || avoids_pacing {
        add("timing", test.timing.to_string());
    }
    if let Some(time) = test.failover_time {
        add("failover-time", time.to_string());
    }
    if let Some(time) = test.recovery_time {
        add("recovery-time", time.to_string());
    }
    if !test.has_derived_time_limit {
        add("time-limit", test.time_limit.to_string());
    }
    if !test.speed.is_real() {
        add("speed", test.speed.to_string());
    }
    if test.stop_on_violation || test.is_decided_by_a_violation() && !test.stops_when_decided {
        add(STOP_ON_VIOLATION, test.stop_on_violation.to_string());
    }
    let usual_op_timeout = test.system().and_then(super::usual_op_timeout);
    if test.op_timeout != OP_TIMEOUT_DEFAULT || usual_op_timeout.is_ok_and(|usual| usual != test.op_timeout) {
        add("op-timeout", test.op_timeout.to_string());
    }
    if test.check_time_limit != CHECK_TIME_LIMIT_DEFAULT {
        add("check-time-limit", test.check_time_limit.to_string());
    }
    let workload = if test.is_driverless() {
        super::suite::SUITE
    } else {
        &test.workload
    };
    if test.name != default_name(&test.system, workload) {
        add("name", test.name.clone());
    }
    if test.store != Path::new(STORE_DEFAULT) {
        add("store", test.store.display().to_string());
    }
    add("seed", test.seed.to_string());
    if test.is_driverless() {
        arguments.retain(|(flag, _)| !CLIENT_FLAGS.contains(flag));
    }
    arguments
}

/// A word as a shell reads it back.
pub fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+=:,@%".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    // A command must survive being printed on one line, so printf supplies the characters that cannot be shown. Command
    // substitution strips trailing newlines, so those stay literal.
    let text = word.trim_end_matches('\n');
    if !text.chars().any(is_unprintable) {
        return shell_word(word).into_owned();
    }
    let mut escaped = String::new();
    for c in text.chars() {
        match is_unprintable(c) || c == '\\' {
            true => escaped.extend(c.to_string().bytes().map(|byte| format!("\\0{byte:03o}"))),
            false => escaped.push(c),
        }
    }
    format!("\"$(printf %b {}){}\"", shell_word(&escaped), &word[text.len()..])
}

/// `word` must not contain NUL.
fn shell_word(word: &str) -> Cow<'_, str> {
    shlex::try_quote(word).expect("NUL is unprintable, and has been escaped")
}

#[cfg(test)]
mod tests {
    use super::Test;
    use crate::config::configure;
    use crate::config::options::{TestOptions, parse_command};

    #[test]
    fn words_that_a_shell_would_break_are_quoted() {
        assert_eq!(super::quoted("/var/runs-1"), "/var/runs-1");
        assert_eq!(super::quoted("my runs"), "'my runs'");
        assert_eq!(super::quoted("it's"), "\"it's\"");
    }

    fn parse(line: &str) -> Test {
        configure(TestOptions::from_command(line).unwrap()).unwrap()
    }

    #[test]
    fn the_command_of_a_test_gives_the_same_test() {
        let lines = [
            "splitbrain run",
            "splitbrain run --nodes 3 --read-mode lease,log --consistency ordered-sequential --mutant raft/commit-older-term",
            "splitbrain run --rate 250.5 --arrivals uniform --nemesis kill,partition --fault-time 300ms-1s --fault-gap 500ms --timing targeted --time-limit 12s --seed 9",
            "splitbrain run --nemesis kill,partition,loss --fault-weights partition=3 --fault-overlap 2 --seed 9",
            "splitbrain run --nemesis kill,partition:isolated-leader,partition:halves --mutant ack-before-sync --seed 9",
            "splitbrain run --mix read=1,write=2 --keys 3 --ops-per-key 7 --key-distribution zipf --concurrency 2n",
            "splitbrain run --stop-on-violation --writes-avoid-faults --nodes 3 --seed 4",
            "splitbrain run --system zab --read-mode local --consistency ordered-sequential-per-connection",
            "splitbrain run --control rollback",
            "splitbrain run --system etcd --recovery-time 20s",
            "splitbrain run --keys 1000",
            "splitbrain run --nemesis kill,partition --seed 1",
            "splitbrain run --nemesis kill,partition --time-limit 5m --seed 1",
            "splitbrain run --nemesis kill,partition --time-limit 5m --timing scheduled --seed 1",
            "splitbrain run --system etcd --nemesis kill --timing scheduled --seed 1",
            "splitbrain run --writers 2 --op-timeout 500ms --check-time-limit 5s --name mine",
        ];
        for line in lines {
            let test = parse(line);
            let mut again = parse(&test.command);
            again.started.clone_from(&test.started);
            assert_eq!(again, test, "{line}");
        }
    }

    #[test]
    fn the_printed_command_parses_for_any_option_value() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("it's mine.toml");
        let system =
            "name = 'mine'\ncommand = ['x']\noptions = { a = '', b = '' }\n[[read-mode]]\nname = 'any'";
        std::fs::write(&file, system).unwrap();
        for value in [
            "",
            ",",
            "x,y",
            "x,b=1",
            ",,x,",
            "-x",
            "$(x) `x` 'x' \"x\" \\",
            "a\nb\n\n",
            "\x1b]0;%s\\n'\x071\u{fffe}é",
        ] {
            let test = configure(TestOptions {
                system: Some(file.display().to_string()),
                option: vec![format!("a={value}"), "b=2".to_owned()],
                store: Some("-store".into()),
                ..TestOptions::default()
            })
            .unwrap();
            assert_eq!(crate::output::printable(&test.command), test.command);
            let script = format!("printf '%s\\0' {}", test.command);
            let shell = std::process::Command::new("sh").args(["-c", &script]).output();
            let words = String::from_utf8(shell.unwrap().stdout).unwrap();
            let options: TestOptions = parse_command(words.split_terminator('\0')).unwrap();
            let again = configure(options.with_literal_commas()).unwrap();
            assert_eq!(
                (again.options, again.store),
                (test.options, test.store),
                "{script}"
            );
        }
    }
}
