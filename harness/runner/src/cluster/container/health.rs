//! Docker's health checks: their settings in an image, and in a readiness command of the form `HEALTHCHECK [OPTION...] [CMD WORD...]`.

use std::time::Duration;

use serde_json::Value;
use splitbrain_systems::{HEALTH_CHECK, NO_HEALTH_CHECK, Ready};

use super::prepare::words;
use crate::cluster::readiness::Timing;

/// The options that are durations, each with its key in an image and Docker's default in seconds.
const DURATIONS: [(&str, &str, u64); 4] = [
    ("--interval", "Interval", 30),
    ("--timeout", "Timeout", 30),
    ("--start-period", "StartPeriod", 0),
    ("--start-interval", "StartInterval", 5),
];
const RETRIES_DEFAULT: u32 = 3;
const DURATION_MAX: Duration = Duration::from_secs(24 * 3_600);

/// Replaces a health check in `ready` with its command, and returns its timing at the first start. `of_image` is the image's check,
/// and `is_awaited` whether another node waits for this one to be healthy.
pub(super) fn resolve(ready: &mut Ready, of_image: &Value, is_awaited: bool) -> Result<Timing, String> {
    let stated = match ready.command.split_first() {
        Some((first, [])) if first == NO_HEALTH_CHECK => {
            ready.command.clear();
            return Ok(Timing::default());
        }
        Some((first, rest)) if first == HEALTH_CHECK => rest.to_vec(),
        _ if *ready == Ready::default() => Vec::new(),
        _ => return Ok(Timing::default()),
    };
    let (options, plan) = stated.split_at(stated.iter().take_while(|word| word.starts_with("--")).count());
    let plan = if plan.is_empty() {
        words(&of_image["Test"])
    } else {
        plan.to_vec()
    };
    ready.command = match plan.split_first() {
        Some((kind, rest)) if kind == "CMD" => rest.to_vec(),
        Some((kind, rest)) if kind == "CMD-SHELL" => {
            [&["/bin/sh".to_owned(), "-c".to_owned()], rest].concat()
        }
        Some((kind, _)) if kind != NO_HEALTH_CHECK => {
            return Err(format!(
                "the health check `{kind}` is invalid; begin it with CMD, CMD-SHELL or NONE"
            ));
        }
        _ => Vec::new(),
    };
    // As in Docker, 0 stands for an absent setting.
    let mut durations = [Duration::ZERO; DURATIONS.len()];
    let mut retries = 0;
    for option in options {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        let invalid =
            |example: &str| format!("`{option}` is invalid in a health check; write one such as {example}");
        match DURATIONS.iter().position(|(known, ..)| *known == name) {
            Some(index) => durations[index] = duration(value).ok_or_else(|| invalid("--interval=1m30s"))?,
            None => {
                retries = value
                    .parse()
                    .ok()
                    .filter(|_| name == "--retries")
                    .ok_or_else(|| invalid("--retries=3"))?;
            }
        }
    }
    let settings = [0, 1, 2, 3].map(|index| {
        let inherited = Duration::from_nanos(of_image[DURATIONS[index].1].as_u64().unwrap_or(0));
        [durations[index], inherited.min(DURATION_MAX)]
            .into_iter()
            .find(|it| !it.is_zero())
    });
    let [interval, timeout, start_period, start_interval] =
        [0, 1, 2, 3].map(|index| settings[index].unwrap_or(Duration::from_secs(DURATIONS[index].2)));
    // Docker's default delay of 30 s matters only to a node that waits for this one.
    if ready.command.is_empty() || !is_awaited && settings[0].is_none() && settings[2].is_none() {
        return Ok(Timing {
            timeout,
            ..Timing::default()
        });
    }
    let inherited = of_image["Retries"]
        .as_u64()
        .and_then(|it| it.try_into().ok())
        .unwrap_or(0);
    let retries = [retries, inherited]
        .into_iter()
        .find(|it| *it > 0)
        .unwrap_or(RETRIES_DEFAULT);
    Ok(Timing {
        delay: if start_period.is_zero() {
            interval
        } else {
            start_interval
        },
        interval,
        timeout,
        start_period,
        retries: is_awaited.then_some(retries),
    })
}

/// A duration in Go's syntax, such as `1m30s`.
fn duration(text: &str) -> Option<Duration> {
    humantime::parse_duration(text)
        .ok()
        .filter(|it| *it <= DURATION_MAX)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The command, and the delay, interval and timeout in milliseconds, and the retries.
    fn resolved(
        command: &str,
        of_image: &Value,
        is_awaited: bool,
    ) -> Result<(String, [u128; 3], Option<u32>), String> {
        let mut ready = Ready {
            command: command.split_whitespace().map(str::to_owned).collect(),
            ..Ready::default()
        };
        let timing = resolve(&mut ready, of_image, is_awaited)?;
        let times = [timing.delay, timing.interval, timing.timeout].map(|time| time.as_millis());
        Ok((ready.command.join(" "), times, timing.retries))
    }

    #[test]
    fn each_setting_comes_from_the_file_the_image_or_docker() {
        let image = json!({"Test": ["CMD", "own"], "Interval": 2_000_000_000_u64, "Retries": 7});
        for (command, of_image, is_awaited, expected) in [
            ("", &image, true, ("own", [2_000, 2_000, 30_000], Some(7))),
            (
                "HEALTHCHECK --timeout=1m1.5s --retries=2",
                &image,
                true,
                ("own", [2_000, 2_000, 61_500], Some(2)),
            ),
            (
                "HEALTHCHECK --start-period=1m CMD x",
                &image,
                false,
                ("x", [5_000, 2_000, 30_000], None),
            ),
            (
                "HEALTHCHECK CMD x",
                &Value::Null,
                true,
                ("x", [30_000, 30_000, 30_000], Some(3)),
            ),
            (
                "HEALTHCHECK CMD x",
                &Value::Null,
                false,
                ("x", [0, 500, 30_000], None),
            ),
            ("x", &image, true, ("x", [0, 500, 15_000], None)),
            ("NONE", &image, true, ("", [0, 500, 15_000], None)),
        ] {
            let expected = (expected.0.to_owned(), expected.1, expected.2);
            assert_eq!(resolved(command, of_image, is_awaited), Ok(expected), "{command}");
        }
        for invalid in [
            "--interval=5",
            "--interval=",
            "--interval=s",
            "--timeout=-1s",
            "--retries=x",
            "--other=1",
            "x",
        ] {
            assert!(
                resolved(&format!("HEALTHCHECK {invalid}"), &image, true).is_err(),
                "{invalid}"
            );
        }
    }
}
