//! For `doctor`: tries the operations of a workload one at a time. For a user's workload, it also runs the final operations, the
//! model and the rules, whose mistakes would otherwise show only after a whole run.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;
use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::codec::json_value;
use splitbrain_checker::history::VersionScope;
use splitbrain_checker::linearizable::Options;
use splitbrain_drivers::transcript;

use super::diagnosis::finding;
use super::live::Stage;
use super::preflight::{Exchange, describe};
use crate::cluster::view::View;
use crate::failure::Result;
use crate::load::response::interpret;
use crate::load::{NodeSession, SessionSetup};
use crate::user_workload::Program;
use crate::workload::checker::{Checker as _, Verdict};
use crate::workload::ops::Op;
use crate::workload::{OpGenerator, Thread};

/// How many operations of a workload are generated to find one of each kind.
const SAMPLES: usize = 40;
/// How many final operations are tried. `final` may poll for a long time.
const FINAL_SAMPLES: usize = 20;
/// How many transactions are skipped per workload, so that two workloads do not share keys.
const SKIPPED_TRANSACTIONS: usize = 5_000;
const CHECK_TIME: Duration = Duration::from_secs(10);
const THREAD: Thread = Thread(0);

struct Sampler {
    generator: Box<dyn OpGenerator>,
    nodes: usize,
    exchanges: Vec<Exchange>,
    /// The history of the requests, with event numbers for times.
    calls: Vec<Call>,
}

impl Stage {
    /// Tries one operation of each kind of the workload, in each read mode.
    pub(super) async fn sample(&self, view: &View, index: usize) -> Result<Vec<Exchange>> {
        let (plan, mut generator) = (&self.plan, self.plan.generator()?);
        if plan
            .workload()?
            .ops
            .is_some_and(|ops| ops.model.has_transactions())
        {
            (0..index * SKIPPED_TRANSACTIONS).for_each(|_| drop(generator.next(THREAD, false)));
        }
        let mut sampler = Sampler {
            generator,
            nodes: plan.cluster.nodes.len(),
            exchanges: Vec::new(),
            calls: Vec::new(),
        };
        for mode in &plan.read_modes {
            let mut session = NodeSession::new(SessionSetup {
                client: "doctor".to_owned(),
                nodes: self
                    .first_choice(view)
                    .iter()
                    .chain(self.cluster.addrs())
                    .map(|at| (at.id, at.client))
                    .collect(),
                first: 0,
                movement: None,
                read_mode: mode.name.clone(),
                timeout: 4 * plan.load.op_timeout.0,
                driver: self.cluster.driver().clone(),
                has_sessions: self.system.has_sessions(),
                has_versions: plan.versions()? != Some(VersionScope::None),
                greeting: plan.greeting(),
            });
            sampler.try_each_kind(&mut session, &mode.name).await;
            if let Some(program) = plan
                .workload_program()
                .filter(|_| sampler.generator.error().is_none())
            {
                sampler.try_final(&mut session).await;
                sampler.check(program);
            }
        }
        Ok(sampler.exchanges)
    }
}

impl Sampler {
    async fn try_each_kind(&mut self, session: &mut NodeSession, mode: &str) {
        let mut tried = BTreeSet::new();
        for _ in 0..SAMPLES {
            let op = self.generator.next(THREAD, false);
            if let Some(error) = self.generator.error() {
                return self.exchanges.push(finding("generator", Err(error)));
            } else if op.is_local() {
                let _ = self.generator.act(THREAD, &op);
            } else if !session.omits(&op) && tried.insert(op.f) {
                let exchange = self.perform(session, &op, format!("{} (`{mode}`)", op.f)).await;
                self.exchanges.push(exchange);
            }
        }
    }

    /// Shows the first final operation of each kind, and one that fails.
    async fn try_final(&mut self, session: &mut NodeSession) {
        let mut tried = BTreeSet::new();
        for _ in 0..FINAL_SAMPLES {
            let Some(op) = self.generator.last(THREAD, None) else {
                break;
            };
            let exchange = self.perform(session, &op, format!("{} (final)", op.f)).await;
            let has_failed = exchange.result.is_err();
            self.exchanges
                .extend((tried.insert(op.f) || has_failed).then_some(exchange));
            if has_failed {
                break;
            }
        }
        self.exchanges
            .extend(self.generator.error().map(|error| finding("final", Err(error))));
    }

    async fn perform(&mut self, session: &mut NodeSession, op: &Op, what: String) -> Exchange {
        let (exchanged, transcript) = transcript::record(session.call(op)).await;
        let result = describe(&exchanged.completion);
        // A comparison that fails is a response like any other.
        let is_served =
            exchanged.completion.error.is_none() || op.as_register().is_some() && !exchanged.refused;
        let (response, malformed) = interpret(
            &mut *self.generator,
            (THREAD, op),
            exchanged.completion,
            self.nodes,
        );
        let (datum, event) = (
            |value: &Value| json_value(&value.to_string()),
            2 * self.calls.len() as u64,
        );
        self.calls.push(Call {
            process: Datum::Int(0),
            f: op.f.into(),
            key: None,
            argument: datum(&op.value).unwrap_or(Datum::Nil),
            answer: response.value.as_ref().ok().and_then(datum),
            outcome: response.outcome,
            invoked_ns: event,
            completed_ns: Some(event + 1),
            error: None,
            events: (event, Some(event + 1)),
        });
        let result = match malformed {
            Some(problem) => Err(format!("the response {problem}")),
            None if is_served => Ok(result),
            None => Err(result),
        };
        Exchange {
            what,
            transcript,
            result,
        }
    }

    /// The final operations count as incomplete, because the system has had no time to catch up.
    fn check(&mut self, program: &Program) {
        let limits = Options {
            time_limit: Some(CHECK_TIME),
            ..Options::default()
        };
        let has_run = program.is_lagging(&self.calls, &limits);
        let result = match has_run.and_then(|_| program.check(&self.calls, &limits)) {
            Ok(Verdict::Valid) => Ok("they accept these operations".to_owned()),
            Ok(Verdict::Unknown(_)) => Ok("they ran, but only a run can decide them".to_owned()),
            Ok(Verdict::Invalid(found)) => Err(format!(
                "they reject these operations, which did not overlap: {}",
                found.reason
            )),
            Err(bad) => Err(bad.why),
        };
        self.exchanges.push(finding("model and rules", result));
    }
}
