//! `doctor SYSTEM`: starts a cluster, tries each operation once, and shows the requests, the responses and what is wrong.

use std::fs;
use std::path::Path;
use std::process::ExitCode;

use serde_json::json;
use splitbrain_drivers::StatusError;
use splitbrain_drivers::secrets::{Length, known, redact, truncated};
use splitbrain_nemesis::sandbox::Entered;
use tokio::runtime;
use tokio::task::JoinSet;

use super::live::{Stage, TICK};
use super::preflight::Exchange;
use super::start_up::statuses;
use super::{enter_sandbox, no_sandbox, preflight, record, used};
use crate::cluster::container;
use crate::cluster::deployment::Kind;
use crate::cluster::view::View;
use crate::config::options::Options;
use crate::config::plan::Plan;
use crate::config::profile::Profile;
use crate::config::registry::Registry;
use crate::config::{self, claims};
use crate::exit::Exit;
use crate::failure::{Failure, Result, host};
use crate::output::Print;
use crate::recording::{self, Journal, Symptoms};
use crate::store::{RunDirectory, secrets};
use crate::workload::Workload;
use crate::{fetch, output};

/// How much of a request or a response is shown.
const LINE_CHARS_MAX: usize = 400;

/// One test for each workload of the system that `options` select, unless they name one. Its runs go to `store`.
///
/// # Errors
/// If the options are invalid.
pub fn workload_tests(options: &Options, store: &Path, registry: &Registry) -> Result<Vec<Plan>> {
    let system = registry.system(options.system.as_deref().unwrap_or_default())?;
    let workloads: Vec<&str> = match &options.workload {
        Some(name) => vec![name],
        None => {
            let served = registry.served(&system).into_iter().filter(|it| !it.is_unsafe);
            let (mut usable, skipped): (Vec<&Workload>, Vec<&Workload>) =
                served.partition(|it| claims::can_judge(&system, it));
            if !skipped.is_empty() {
                let names: Vec<&str> = skipped.iter().map(|it| it.name).collect();
                output::note_once(&format!(
                    "note: skipping the workloads {}, because they cannot check the claim of any [[read-mode]]; add a \
                     read mode for them, or omit them from `workloads`",
                    names.join(", ")
                ));
            }
            // The preflight check of registers waits for a cluster that is slow to serve.
            // All use one cluster, and `watch` cannot parse the deletes of `mvcc-watch`.
            usable.sort_by_key(|workload| (workload.ops.is_some(), workload.name == "mvcc-watch"));
            usable.iter().map(|workload| workload.name).collect()
        }
    };
    let resolve = |workload: Option<&str>| {
        let options = Options {
            workload: workload.map(str::to_owned),
            store: Some(store.to_owned()),
            ..options.clone()
        };
        config::configure(options, registry)
    };
    match workloads.is_empty() {
        true => Ok(vec![resolve(None)?]),
        false => workloads.into_iter().map(|name| resolve(Some(name))).collect(),
    }
}

/// Diagnoses the system in each of its [`workload_tests`]. Must be called before the program has started a thread.
///
/// # Errors
/// If the options are invalid, or the host does not allow a run.
pub fn doctor(options: &Options, json: bool, registry: &Registry, print: Print<'_>) -> Result<ExitCode> {
    let store = std::env::temp_dir().join(format!("splitbrain-doctor-{}", config::draw_seed()));
    let tests = workload_tests(options, &store, registry)?;
    preflight(&tests[0])?;
    let tests: Vec<Plan> = tests.iter().map(Plan::with_program).collect::<Result<_>>()?;
    if !Kind::of(&tests[0]).is_sandboxed {
        return inside(&tests, json, print).map(ExitCode::from);
    }
    match enter_sandbox(&tests[0], &used(&tests[0])?).map_err(|error| no_sandbox(&error))? {
        Entered::Finished(code) => Ok(code),
        Entered::Inside => inside(&tests, json, print).map(ExitCode::from),
    }
}

/// The exchanges under one heading.
type Section = (String, Vec<Exchange>);

fn inside(tests: &[Plan], json: bool, print: Print<'_>) -> Result<Exit> {
    let plan = &tests[0];
    let directory = RunDirectory::create(&plan.store, &plan.name, "doctor", plan.seed, &plan.all_nodes())?;
    let runtime = runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| host("starting the runtime", &error))?;
    let examined = runtime.block_on(async {
        let (mut stage, _recorder) = record::stage(plan, &directory, Journal::create(&directory)?)?;
        let mut interrupted = stage.interrupted.clone();
        let sections = tokio::select! {
            sections = stage.examine(tests) => sections,
            _ = interrupted.wait_for(Option::is_some) => Ok(Vec::new()),
        };
        stage.progress.finish();
        stage.cluster.deployment.stop(&stage.cluster).1?;
        let mut sections = sections?;
        if let Some(spec) = Some(plan.spec()).filter(|it| it.path().is_some()) {
            let rendered = super::rendered::describe(stage.cluster.plans(), &spec.to_toml());
            sections.splice(
                0..0,
                (!rendered.is_empty()).then(|| ("Templates".to_owned(), rendered)),
            );
        }
        Ok::<_, Failure>((sections, *interrupted.borrow()))
    });
    let erased = secrets::erase(&directory);
    let (mut sections, interrupted) = examined?;
    erased.map_err(|error| host("removing secrets from the logs", &error))?;
    for exchange in sections.iter_mut().flat_map(|(_, exchanges)| exchanges) {
        let (Ok(result) | Err(result)) = &mut exchange.result;
        for text in exchange.transcript.iter_mut().chain([result]) {
            *text = redact(text).into_owned();
        }
    }
    let is_healthy = sections
        .iter()
        .flat_map(|(_, exchanges)| exchanges)
        .all(|exchange| exchange.result.is_ok());
    if is_healthy || interrupted.is_some() {
        let _ = fs::remove_dir_all(&plan.store);
    }
    if let Some(exit) = interrupted {
        return Ok(exit);
    }
    let logs = (!is_healthy).then(|| directory.path());
    if json {
        let exchanges = sections.iter().flat_map(|(section, exchanges)| {
            exchanges.iter().map(move |Exchange { what, transcript, result }| {
                let (Ok(text) | Err(text)) = result;
                json!({"section": section, "request": what, "transcript": transcript, "ok": result.is_ok(), "result": text})
            })
        });
        let exchanges: Vec<_> = exchanges.collect();
        print(&format!(
            "{}\n",
            json!({"system": plan.system, "ok": is_healthy, "logs": logs, "checks": exchanges})
        ));
    } else {
        print(&render(&sections, output::width()));
        let system = plan.spec().reference();
        let system = shlex::try_quote(&system).unwrap_or_default();
        let next = match config::external::suggested_faults(plan) {
            Some(faults) => format!("inject faults:\n  splitbrain run {system}{faults}"),
            None => format!("search for bugs:\n  splitbrain hunt {system}"),
        };
        print(&match logs {
            Some(logs) => format!(
                "✗ Correct the problems above. The logs of the nodes are in\n  {}\n",
                logs.join("nodes").display()
            ),
            None => format!("✓ All checks passed. Next, {next}\n"),
        });
    }
    Ok(if is_healthy { Exit::Pass } else { Exit::Missing })
}

fn render(sections: &[Section], width: usize) -> String {
    let mut text = String::new();
    for (heading, exchanges) in sections {
        text += &format!("{heading}\n");
        for Exchange {
            what,
            transcript,
            result,
        } in exchanges
        {
            let (glyph, result) = result
                .as_ref()
                .map_or_else(|problem| ('✗', problem), |result| ('✓', result));
            text += &output::paragraph(&format!("{glyph} {what}: {result}"), 2, width);
            for line in transcript {
                text += &output::paragraph(&truncated(line, Length::Chars(LINE_CHARS_MAX), "…"), 6, width);
            }
        }
        text.push('\n');
    }
    text
}

pub(super) fn finding(what: &str, result: std::result::Result<String, String>) -> Exchange {
    Exchange {
        what: what.to_owned(),
        transcript: Vec::new(),
        result,
    }
}

impl<'a> Stage {
    async fn examine(&mut self, tests: &'a [Plan]) -> Result<Vec<Section>> {
        let view = View::new(&self.plan.all_nodes(), self.system.properties().has_leader);
        let (mut watchers, began) = (JoinSet::new(), std::time::Instant::now());
        self.launch(&mut watchers).await?;
        let started = match self.become_ready(&view, &mut watchers).await {
            Ok(true) => Ok(format!("ready after {:.1} s", began.elapsed().as_secs_f64())),
            Ok(false) => Err(recording::describe_crashes(&recording::ended(
                &self.cluster.deaths()?,
            ))),
            Err(failure) => Err(failure.to_string()),
        };
        let mut cluster = vec![finding("start", started)];
        if cluster[0].result.is_err() {
            let dead = recording::ended(&self.cluster.deaths()?).into_iter();
            let node = dead
                .chain(
                    Symptoms::of(&self.cluster, &view)
                        .iter()
                        .map(Symptoms::as_unready),
                )
                .next();
            cluster.extend(
                container::observe(&self.plan)
                    .lacks_ids
                    .then(|| finding("users", Err(container::MISSING_IDS.to_owned()))),
            );
            cluster[0].transcript = node.map(|node| node.last_lines).unwrap_or_default();
            return Ok(vec![("Cluster".to_owned(), cluster)]);
        }
        let printed = fetch::version_output(&self.system, self.plan.program())?;
        let version = fetch::reported_version(&self.system, printed.as_deref())
            .or_else(|| crate::build::version(printed.as_deref()?));
        cluster.push(finding(
            "version",
            Ok(version.unwrap_or_else(|| "not recorded; set `version-command`".to_owned())),
        ));
        let secrets =
            "erased from logs and data when a run ends, unless it is killed or a server has truncated them";
        cluster.extend((!known().is_empty()).then(|| finding("secrets", Ok(secrets.to_owned()))));
        cluster.extend(
            container::observe(&self.plan)
                .description
                .into_iter()
                .map(|line| finding("nodes", Ok(line))),
        );
        // A cluster is ready once it has a leader, so its other nodes may not listen yet.
        let mut responses = statuses(&self.cluster, &view).await;
        while began.elapsed() < self.scale.start_timeout() / 4
            && responses
                .iter()
                .any(|(_, it)| matches!(it, Err(StatusError::Unreachable(_))))
        {
            tokio::time::sleep(TICK).await;
            responses = statuses(&self.cluster, &view).await;
        }
        for (id, status) in responses {
            let role = status.map(|status| {
                if view.has_leader {
                    status.role.name()
                } else {
                    "responds"
                }
                .to_owned()
            });
            cluster.push(finding(&id.to_string(), role.map_err(|error| error.to_string())));
        }
        let failures = self.cluster.driver().program_failures();
        cluster.extend(failures.map(|text| finding("client", Ok(format!("restarted, because {text}")))));
        let checks = self.cluster.deployment.diagnose().into_iter();
        cluster.extend(checks.map(|(what, result)| finding(&what, result)));
        let listed = self.membership(&view).check_list().await;
        cluster.extend(listed.map(|result| finding("membership", result)));
        let mut sections = vec![("Cluster".to_owned(), cluster)];
        for (index, plan) in tests.iter().enumerate().filter(|(_, plan)| !plan.is_driverless()) {
            self.plan = plan.clone();
            let exchanges = match plan.ops() {
                None if Profile::of(&self.system).needs_preflight => self.try_requests(&view, true).await.1,
                _ => self.sample(&view, index).await?,
            };
            let has_failed = exchanges.iter().any(|exchange| exchange.result.is_err());
            sections.push((format!("Workload {}", plan.load.workload), exchanges));
            // The other workloads would most likely fail for the same reason.
            if has_failed {
                break;
            }
        }
        Ok(sections)
    }
}
