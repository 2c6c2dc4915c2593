//! The sources of load: the clients of a driver or a workload program, and a test suite.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{Instant, sleep};

use super::live::{Ending, SILENT_WAIT, Stage};
use crate::failure::{Failure, Result, host};
use crate::load::clients::Clients;
use crate::load::final_keys::FinalKeys;
use crate::load::{Client, Load, read_cost};
use crate::recording::{Event, Recovery};
use crate::suite::{Step, Suite};

const POLL: Duration = Duration::from_millis(20);

/// A source of load. A run calls the methods in this order, and verifies its sources in reverse.
#[async_trait(?Send)]
pub(super) trait Source {
    /// Does what must precede the load. Returns whether the load is to begin.
    async fn prepare(&mut self, stage: &mut Stage) -> Result<bool>;

    fn start(&mut self, stage: &Stage, load: &Arc<Load>);

    /// Whether it has found something that ends the run.
    fn poll(&mut self, stage: &Stage) -> Result<bool>;

    /// Waits for the operations in progress, unless [`verify`](Self::verify) ends them.
    async fn stop(&mut self, _stage: &mut Stage) -> Result<()> {
        Ok(())
    }

    /// Examines the final state of the cluster.
    async fn verify(&mut self, stage: &mut Stage, ending: &Ending<'_>) -> Result<()>;
}

pub(super) type Sources = Vec<Box<dyn Source>>;

impl Stage {
    pub(super) fn sources(&self) -> Sources {
        let mut sources = Sources::new();
        if self.suite.is_some() {
            sources.push(Box::new(TestCommands));
        }
        if !self.plan.is_driverless() {
            sources.push(Box::<DriverClients>::default());
        }
        sources
    }

    /// Executes a step of the suite, if there is one. Returns `false` if a node crashed or a signal came first.
    pub(super) async fn suite_step(&mut self, step: Step, what: &str) -> Result<bool> {
        let Some(suite) = &self.suite else {
            return Ok(true);
        };
        suite.order(step);
        let mut silent_until = Some(Instant::now() + SILENT_WAIT);
        while !suite.has_completed(step) {
            if let Some(error) = suite.error() {
                return Err(Failure::host(error));
            }
            if self.interrupted.borrow().is_some() || !self.cluster.deaths()?.is_empty() {
                return Ok(false);
            }
            if silent_until.take_if(|until| Instant::now() >= *until).is_some() {
                self.progress.phase(&format!("waiting for {what}"));
            }
            sleep(POLL).await;
        }
        Ok(true)
    }
}

struct TestCommands;

#[async_trait(?Send)]
impl Source for TestCommands {
    async fn prepare(&mut self, stage: &mut Stage) -> Result<bool> {
        let has_run = stage.suite_step(Step::First, "the first test commands").await?;
        Ok(has_run && !stage.suite.as_ref().is_some_and(Suite::has_violation))
    }

    fn start(&mut self, stage: &Stage, _load: &Arc<Load>) {
        stage.suite.iter().for_each(|suite| suite.order(Step::Load));
    }

    fn poll(&mut self, stage: &Stage) -> Result<bool> {
        let ends = |suite: &Suite| {
            suite.error().is_some() || stage.plan.stops_on_violation() && suite.has_violation()
        };
        Ok(stage.suite.as_ref().is_some_and(ends))
    }

    async fn verify(&mut self, stage: &mut Stage, ending: &Ending<'_>) -> Result<()> {
        // A cluster that has not recovered is what these commands are meant to find.
        if ending.needs_evidence() && stage.journal.facts().recovery.is_some() {
            stage.suite_step(Step::Last, "the last test commands").await?;
        }
        Ok(())
    }
}

/// A workload program is a generator and a driver like any other.
#[derive(Default)]
struct DriverClients {
    running: Option<Clients>,
    /// Set if they have stopped without an error.
    stopped: Option<Vec<Client>>,
}

#[async_trait(?Send)]
impl Source for DriverClients {
    async fn prepare(&mut self, stage: &mut Stage) -> Result<bool> {
        Clients::start_programs(&stage.plan, &stage.cluster, stage.scale.start_timeout() / 4).await;
        Ok(true)
    }

    fn start(&mut self, stage: &Stage, load: &Arc<Load>) {
        self.running = Some(Clients::start(&stage.plan, &stage.system, &stage.cluster, load));
    }

    fn poll(&mut self, _stage: &Stage) -> Result<bool> {
        self.running
            .iter_mut()
            .try_for_each(Clients::check)
            .map(|()| false)
    }

    async fn stop(&mut self, stage: &mut Stage) -> Result<()> {
        stage.progress.phase("waiting for the last responses");
        let (clients, drained) = self.running.take().expect("they were started").drain().await;
        drained.map(|()| self.stopped = Some(clients))
    }

    async fn verify(&mut self, stage: &mut Stage, ending: &Ending<'_>) -> Result<()> {
        let Some(mut clients) = self.stopped.take() else {
            return Ok(());
        };
        let (view, load, plan) = (ending.view, ending.load, &stage.plan);
        clients.retain(|client| !view.is_outside(client.node()));
        if ending.needs_evidence() && stage.journal.facts().recovery == Some(Recovery::default()) {
            if plan.options.read_cost.is_some() {
                stage.progress.phase("measuring the cost of reads");
                let mut interrupted = stage.interrupted.clone();
                tokio::select! {
                    costs = read_cost::measure(plan, &stage.cluster, view, &mut clients) => {
                        let costs = costs.map_err(|error| host("measuring the cost of reads", &error))?;
                        stage.journal.record(Event::ReadCosts(costs));
                    }
                    _ = interrupted.wait_for(Option::is_some) => return Ok(()),
                }
            }
            let keys = FinalKeys::new(&**load.generator(), plan.all_nodes().len(), &plan.read_modes);
            return stage.final_reads(ending, clients, keys).await;
        }
        let has_stopped_early = stage.journal.facts().early_stop.is_some();
        if has_stopped_early
            && ending.is_healed()
            && plan.ops().is_none()
            && let Some(error) = stage.read_after_violation(view, clients, load).await
        {
            stage.journal.record(Event::Note(format!(
                "the reads after the violation failed: {error}"
            )));
        }
        Ok(())
    }
}
