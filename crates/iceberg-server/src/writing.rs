//! Runs one task for each table that this node writes.
//!
//! The tasks run on dedicated threads, because Parquet encoding is CPU-intensive and must not delay
//! the node's connections.

mod election;
mod key_subject;
pub(crate) mod memory;
mod reader;
mod schedule;
mod schemas;
pub(crate) mod table;
mod task;
mod tasks;

use std::sync::Arc;
use std::time::Duration;

use ottla_client::ClientConfig;
use ottla_http_server::StartError;
use ottla_object_store::ObjectStore;
use ottla_registry_client::RegistryClient;
use ottla_supervision::JobMonitor;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use self::election::{Election, Member};
use self::memory::MemoryBudget;
use self::tasks::Tasks;
use crate::catalog::{BucketCatalog, Catalog, ExternalCatalog};
use crate::config::{TablesConfig, invalid};
use crate::error::COMMIT;
use crate::topics::{DesiredTables, LOOKUP_INTERVAL};

/// Timeout for leaving the group on shutdown.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long shutdown waits for a deleted topic's final commit.
const LAST_COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A node's table writers.
pub struct TableServer {
    stop: oneshot::Sender<()>,
    supervisor: JoinHandle<()>,
}

/// Resources shared by all tasks.
struct Shared {
    client: ClientConfig,
    store: Arc<dyn ObjectStore>,
    catalog: Arc<dyn Catalog>,
    registry: Option<RegistryClient>,
    memory: Arc<MemoryBudget>,
    jobs: JobMonitor,
}

impl TableServer {
    /// Starts writing this node's share of the tables returned by `desired_tables`, which is polled
    /// periodically. No connections are opened until there is a table. `guard` wraps the object
    /// store in the node's check that the bucket belongs to this cluster.
    ///
    /// # Errors
    /// Fails if the object storage or schema registry settings are invalid.
    pub fn start(
        config: TablesConfig,
        node_id: i32,
        jobs: JobMonitor,
        guard: impl FnOnce(Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore>,
        desired_tables: impl Fn() -> DesiredTables + Send + 'static,
    ) -> Result<Self, StartError> {
        let store = guard(config.store.open().map_err(invalid)?);
        let catalog: Arc<dyn Catalog> = match config.external {
            Some(external) => Arc::new(ExternalCatalog::new(external, Arc::clone(&store))),
            None => Arc::new(BucketCatalog::new(Arc::clone(&store))),
        };
        let registry = config.registry.map(RegistryClient::new).transpose().map_err(invalid)?;
        let member = Member { node_id, has_registry: registry.is_some() };
        let memory = Arc::new(MemoryBudget::new(config.memory_bytes));
        let shared =
            Arc::new(Shared { client: config.client, store, catalog, registry, memory, jobs });
        let (stop, stopped) = oneshot::channel();
        let supervisor = tokio::spawn(supervise(shared, member, Box::new(desired_tables), stopped));
        Ok(Self { stop, supervisor })
    }

    /// Aborts the running tasks. The next writer rereads any uncommitted records.
    pub async fn stop(self) {
        drop(self.stop);
        // This fails only if the task panicked, in which case there is nothing to stop.
        let _ = self.supervisor.await;
    }
}

async fn supervise(
    shared: Arc<Shared>,
    member: Member,
    desired_tables: Box<dyn Fn() -> DesiredTables + Send>,
    mut stopped: oneshot::Receiver<()>,
) {
    let mut tasks = Tasks::new(Arc::clone(&shared));
    let mut election = None;
    let mut is_stopping = false;
    loop {
        let DesiredTables { mut topics, has_other_brokers } = desired_tables();
        if has_other_brokers && !topics.is_empty() {
            let join = || Election::join(&shared.client, member, shared.jobs.job(&COMMIT));
            let election = election.get_or_insert_with(join);
            for topic in topics.extract_if(.., |topic| !election.is_owner(topic)) {
                tasks.hand_over(&topic);
            }
        }
        tasks.reconcile(topics);
        if is_stopping {
            break;
        }
        // Make one more pass on shutdown, in case a topic has just been deleted.
        is_stopping = tokio::select! {
            () = sleep(LOOKUP_INTERVAL) => false,
            _ = &mut stopped => true,
        };
    }
    tasks.stop(LAST_COMMIT_TIMEOUT).await;
    if let Some(election) = election {
        // If leaving times out, the group detects the node's absence a little later.
        let _ = timeout(LEAVE_TIMEOUT, election.leave()).await;
    }
}
