//! The access to both clusters that the migrations share, and the clock that paces their stages.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::TryFutureExt as _;
use ottla_mirror::command::Action;
use ottla_mirror::config::Properties;
use ottla_mirror_client::MirrorClient;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::sleep;

use super::side::Side;
use crate::scenario::MirrorScenario;
use crate::simulation::RECOVERY_TIMEOUT;
use crate::workloads::{Site, until_ok};
use crate::{Violation, coverage};

const PROMOTION_TIMEOUT: Duration = Duration::from_secs(6);

/// Reads the nodes' state between two ticks.
pub(super) type Inspection = Box<dyn FnOnce(&[Side; 2]) + Send>;

pub(super) struct Operator {
    pub scenario: MirrorScenario,
    pub sites: [Site; 2],
    progress: watch::Sender<Progress>,
    inspections: mpsc::UnboundedSender<Inspection>,
}

struct Progress {
    /// The number of stages that the steps have permitted for each topic.
    stages: Vec<usize>,
    is_healed: bool,
}

impl Operator {
    pub fn new(
        scenario: MirrorScenario,
        sites: [Site; 2],
        inspections: mpsc::UnboundedSender<Inspection>,
    ) -> Self {
        let progress = Progress { stages: vec![0; scenario.migrations.len()], is_healed: false };
        Self { scenario, sites, progress: watch::Sender::new(progress), inspections }
    }

    pub fn advance(&self, topic: usize) {
        self.progress.send_modify(|progress| progress.stages[topic] += 1);
    }

    pub fn end_faults(&self) {
        self.progress.send_modify(|progress| progress.is_healed = true);
    }

    pub fn is_healed(&self) -> bool {
        self.progress.borrow().is_healed
    }

    pub async fn await_stage(&self, topic: usize, stage: usize) {
        let mut progress = self.progress.subscribe();
        let _ = progress.wait_for(|it| it.is_healed || it.stages[topic] > stage).await;
    }

    pub async fn await_healing(&self) {
        let _ = self.progress.subscribe().wait_for(|progress| progress.is_healed).await;
    }

    /// Repeats `attempt` until it succeeds. Only the time after the faults is limited.
    pub async fn retry<T, F: Future<Output = Result<T>>>(
        &self,
        property: &'static str,
        attempt: impl Fn() -> F,
    ) -> Result<T, Violation> {
        let last_error = Mutex::new("no attempt has returned".to_owned());
        let attempt = || attempt().inspect_err(|error| *last_error.lock() = format!("{error:#}"));
        let goal = format!("see that the {property}");
        let deadline = async {
            self.await_healing().await;
            sleep(RECOVERY_TIMEOUT).await;
        };
        tokio::select! {
            biased;
            value = until_ok(&goal, attempt) => Ok(value),
            () = deadline => Err(Violation::new(property, last_error.lock().clone())),
        }
    }

    pub async fn inspect<T: Send + 'static>(
        &self,
        read: impl FnOnce(&[Side; 2]) -> T + Send + 'static,
    ) -> T {
        let (sender, result) = oneshot::channel();
        let inspection: Inspection = Box::new(|sides| drop(sender.send(read(sides))));
        self.inspections.send(inspection).expect("the simulation is running");
        result.await.expect("the simulation runs every inspection")
    }

    /// Creates the mirror that copies the topic to this side, unless it exists.
    pub async fn create_mirror(&self, side: usize, topic: usize) -> Result<()> {
        let (mirror, pattern) = self.mirror(side, topic);
        let client = MirrorClient::new(self.sites[side].connect());
        if client.list().await?.iter().all(|listing| listing.name != mirror) {
            let source = self.scenario.sides[1 - side].cluster.bootstrap_servers();
            let own = [("bootstrap.servers", source), ("topics.include", pattern)];
            let settings = self.scenario.settings.iter().cloned().chain(own);
            let values = settings.map(|(key, value)| (key.to_owned(), value)).collect();
            client.create(&mirror, Properties(values)).await?;
        }
        Ok(())
    }

    /// Applies an action to the topic in the mirror that copies it to this side.
    pub async fn apply(&self, side: usize, topic: usize, action: Action) -> Result<()> {
        let (mirror, _) = self.mirror(side, topic);
        let topics = [self.scenario.sides[side].topics[topic].name.clone()];
        let client = MirrorClient::new(self.sites[side].connect());
        match action {
            Action::Start => drop(client.start(&mirror, &topics).await?),
            Action::Pause => drop(client.pause(&mirror, &topics).await?),
            Action::Resume => drop(client.resume(&mirror, &topics).await?),
            Action::Recover => drop(client.recover(&mirror, &topics).await?),
            Action::Stop => drop(client.stop(&mirror, &topics).await?),
            Action::Promote => {
                let promotion = client.promote(&mirror, &topics, PROMOTION_TIMEOUT).await?;
                ensure!(promotion.promoted == topics, "the topic was stopped earlier");
            }
        }
        match action {
            Action::Pause => coverage::hit("mirror paused"),
            Action::Stop if !self.is_healed() => coverage::hit("stop during faults"),
            Action::Promote if !self.is_healed() => coverage::hit("promotion during faults"),
            _ => {}
        }
        Ok(())
    }

    /// Returns a mirror's name and topic pattern. One mirror copies all topics to the second cluster,
    /// but each topic has its own way back.
    fn mirror(&self, side: usize, topic: usize) -> (String, String) {
        let name = &self.scenario.sides[side].topics[topic].name;
        if side == 0 {
            (format!("return-{name}"), name.clone())
        } else {
            ("forward".to_owned(), ".*".to_owned())
        }
    }
}
