//! An application's identity, random choices and access to the cluster.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::connection::Connection;
use ottla_client::{Admin, ClientConfig, Cluster, Error};
use ottla_sim_support::SimRng;
use parking_lot::Mutex;
use tokio::sync::watch;
use twox_hash::XxHash3_64;

use super::ClientEnvironment;
use crate::history::{History, Session};
use crate::scenario::{BROKER_PORT, Scenario, host_name};
use crate::trace;

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
pub(super) const API_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// Tells a session when to end.
pub(super) type IsDone<'a> = &'a (dyn Fn() -> bool + Sync);

/// The state that all actors share.
pub(super) struct Context {
    pub scenario: Arc<Scenario>,
    environment: ClientEnvironment,
    pub history: History,
    is_stopping: watch::Sender<bool>,
    /// A period without writes, which exposes bugs that the next append would hide.
    idle_period: Mutex<Range<Duration>>,
}

impl Context {
    pub fn new(scenario: Arc<Scenario>, environment: ClientEnvironment, history: History) -> Self {
        let rng = named_rng(&scenario, "idle period");
        let percent = scenario.duration / 100;
        let idle_from = trace::now() + percent * rng.between(20, 100) as u32;
        let idle_period = idle_from..idle_from + percent * rng.pick(&[0, 0, 0, 20, 50, 1000]);
        let is_stopping = watch::Sender::new(false);
        Self { scenario, environment, history, is_stopping, idle_period: Mutex::new(idle_period) }
    }

    pub fn pause_writes(&self, duration: Duration) {
        *self.idle_period.lock() = trace::now()..trace::now() + duration;
    }

    pub fn stop(&self) {
        self.is_stopping.send_replace(true);
    }
}

pub(super) struct Actor {
    pub name: String,
    /// Depends only on the seed and the name, so that other actors do not affect the choices.
    pub rng: SimRng,
    context: Arc<Context>,
}

impl Actor {
    pub fn new(context: &Arc<Context>, name: impl Into<String>) -> Self {
        let name = name.into();
        Self { rng: named_rng(&context.scenario, &name), name, context: Arc::clone(context) }
    }

    /// Returns another actor in the same run.
    pub fn with_name(&self, name: &str) -> Self {
        Self::new(&self.context, name)
    }

    pub fn scenario(&self) -> &Scenario {
        &self.context.scenario
    }

    pub fn history(&self) -> &History {
        &self.context.history
    }

    pub fn topic(&self, index: usize) -> &str {
        &self.scenario().topics[index].name
    }

    /// Returns the brokers that have joined and have not left permanently.
    pub fn brokers(&self) -> Vec<i32> {
        self.context.environment.brokers.borrow().clone()
    }

    /// Returns a number that is higher than all that any actor has received before.
    pub fn next_id(&self) -> u64 {
        self.context.environment.next_id.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns whether the faults have been healed and the regular workloads are over.
    pub fn is_stopping(&self) -> bool {
        *self.context.is_stopping.borrow()
    }

    /// Returns true once in `count` calls, but never after healing.
    pub fn misbehaves(&self, count: u64) -> bool {
        !self.is_stopping() && self.rng.one_in(count)
    }

    /// Makes a choice on which all actors agree.
    pub fn shared_choice(&self, subject: &str) -> bool {
        named_rng(self.scenario(), subject).one_in(2)
    }

    pub fn millis(&self, range: Range<u64>) -> Duration {
        Duration::from_millis(range.start + self.rng.below(range.end - range.start))
    }

    /// Sleeps for `duration`, or until the workloads stop.
    pub async fn sleep(&self, duration: Duration) {
        let mut is_stopping = self.context.is_stopping.subscribe();
        let _ = tokio::time::timeout(duration, is_stopping.wait_for(|value| *value)).await;
    }

    /// Waits until the next burst of writes is due.
    pub async fn pause_writes(&self) {
        self.sleep(self.millis(10..self.scenario().write_pause_max_ms)).await;
        while self.context.idle_period.lock().contains(&trace::now()) && !self.is_stopping() {
            self.sleep(self.millis(100..500)).await;
        }
    }

    pub fn client_config(&self) -> ClientConfig {
        let cluster = &self.scenario().cluster;
        let racks: Vec<_> = cluster.brokers().map(|node| node.rack).chain([None]).collect();
        ClientConfig {
            client_id: self.name.clone(),
            rack: self.rng.pick(&racks).unwrap_or_default().to_owned(),
            request_timeout: REQUEST_TIMEOUT,
            api_timeout: API_TIMEOUT,
            reconnect_backoff: Duration::from_millis(100),
            connect_timeout: REQUEST_TIMEOUT / 2,
            connect_timeout_max: REQUEST_TIMEOUT,
            metadata_max_age: API_TIMEOUT,
            metrics_push: false,
            ..ClientConfig::new(&cluster.bootstrap_servers())
        }
    }

    /// Starts a session at a random client address.
    pub fn connect(&self, config: &ClientConfig) -> (Session, Cluster) {
        let ClientEnvironment { networks, clock, random, .. } = self.context.environment.clone();
        let network = Arc::clone(&networks[self.rng.below(networks.len() as u64) as usize]);
        let cluster = Cluster::in_world(config.clone(), clock, random, network)
            .expect("every scenario has a broker");
        (Session { id: self.next_id(), started_at: trace::now() }, cluster)
    }

    /// Starts a session that knows only one broker at first.
    pub fn connect_to(&self, broker: i32) -> (Session, Cluster) {
        let bootstrap_servers = vec![format!("{}:{BROKER_PORT}", host_name(broker))];
        self.connect(&ClientConfig { bootstrap_servers, ..self.client_config() })
    }

    /// Opens a connection that belongs to no client.
    pub async fn open(&self, address: &str) -> Result<Connection, Error> {
        let networks = &self.context.environment.networks;
        let network = &networks[self.rng.below(networks.len() as u64) as usize];
        Connection::open(network.as_ref(), address, &self.client_config()).await
    }

    pub fn admin(&self) -> Admin {
        let (_, cluster) = self.connect(&self.client_config());
        Admin::new(cluster)
    }
}

fn named_rng(scenario: &Scenario, name: &str) -> SimRng {
    SimRng::new(XxHash3_64::oneshot_with_seed(scenario.seed, name.as_bytes()))
}
