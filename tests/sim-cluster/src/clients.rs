//! The host that runs the workloads. It never crashes.

use std::sync::{Arc, OnceLock};

use futures_util::FutureExt as _;
use ottla_world::memory::SeededRandom;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use crate::Violation;
use crate::history::History;
use crate::scenario::{AdminOperation, CLIENT_ADDRESSES, Scenario};
use crate::workloads::{ClientEnvironment, Workloads};
use crate::world::{Host, HostClock, HostId, Interface, Network};

/// Runs tasks that use the workloads. [`Clients::is_idle`] reports when all tasks have finished.
pub(crate) struct Clients {
    host: Host,
    pub history: History,
    brokers: watch::Sender<Vec<i32>>,
    workloads: Arc<OnceLock<Arc<Workloads>>>,
    tasks: JoinSet<Result<(), Violation>>,
}

impl Clients {
    pub fn new(scenario: &Scenario) -> Self {
        let history = History::new(scenario);
        if scenario.permits_loss {
            history.permit_loss();
        }
        let host = Host::new(HostId::Client(0));
        let brokers = watch::Sender::default();
        Self { host, history, brokers, workloads: Arc::default(), tasks: JoinSet::new() }
    }

    /// Creates the topics and starts the workloads.
    pub fn start(&mut self, scenario: Arc<Scenario>, network: &Network, seed: u64) {
        let environment = self.environment(network, seed);
        let history = self.history.clone();
        let slot = Arc::clone(&self.workloads);
        self.spawn(async move {
            let workloads = Workloads::start(scenario, environment, history).await?;
            slot.get_or_init(|| Arc::new(workloads));
            Ok(())
        });
    }

    pub fn environment(&self, network: &Network, seed: u64) -> ClientEnvironment {
        let interface =
            |index| Interface { network: network.clone(), host: HostId::Client(index), disk: None };
        ClientEnvironment {
            networks: (0..CLIENT_ADDRESSES).map(|index| Arc::new(interface(index)) as _).collect(),
            clock: Arc::new(HostClock::new(&self.host, Arc::default())),
            random: Arc::new(SeededRandom::new(seed)),
            brokers: self.brokers.subscribe(),
            next_id: Arc::default(),
        }
    }

    /// Starts a task that cannot find a violation by itself.
    pub fn run<F>(&mut self, task: impl FnOnce(Arc<Workloads>) -> F) -> AbortHandle
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn(task(self.workloads()).map(Ok))
    }

    /// Starts a task whose error ends the run.
    pub fn check<F>(&mut self, task: impl FnOnce(Arc<Workloads>) -> F)
    where
        F: Future<Output = Result<(), Violation>> + Send + 'static,
    {
        self.spawn(task(self.workloads()));
    }

    pub fn execute(&mut self, operation: AdminOperation) -> AbortHandle {
        self.run(|workloads| async move { workloads.execute(operation).await })
    }

    /// Checks the events since the last periodic check of the history.
    pub fn check_history(&self) -> Result<(), Violation> {
        self.history.check();
        self.history.violation().map_or(Ok(()), Err)
    }

    pub fn is_idle(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Runs for one tick. `brokers` have joined and have not left permanently.
    pub fn tick(&mut self, brokers: Vec<i32>) -> Result<(), Violation> {
        self.brokers.send_replace(brokers);
        self.host.tick();
        while let Some(result) = self.tasks.try_join_next() {
            result.expect("a panic ends the run")?;
        }
        self.history.violation().map_or(Ok(()), Err)
    }

    pub fn workloads(&self) -> Arc<Workloads> {
        Arc::clone(self.workloads.get().expect("the workloads have started"))
    }

    pub fn spawn(
        &mut self,
        task: impl Future<Output = Result<(), Violation>> + Send + 'static,
    ) -> AbortHandle {
        self.tasks.spawn_on(task, self.host.handle())
    }
}
