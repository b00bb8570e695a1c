//! Keeps a task running for each table that this node writes.
//!
//! The tasks have threads of their own: Parquet takes processor time that the node's connections must not wait for.
//!
//! # Layout
//! - `election`: the node that writes each table
//! - `tasks`: starts and ends the task of each table
//! - `task`: reads a topic into its table; `schedule`: when it commits; `reader`: its records; `schemas`: their schemas
//! - `memory`: the bound on the memory of all tasks
//! - `table`: commits and upkeep of one table

mod election;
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
use self::memory::Memory;
use self::tasks::Tasks;
use crate::catalog::{BucketCatalog, Catalog, ForeignCatalog};
use crate::config::{TablesConfig, invalid};
use crate::error::COMMIT;
use crate::topics::{LOOKUP_INTERVAL, Wanted};

/// Time for leaving the group when the node stops.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for the last commits of deleted topics when the node stops.
const LAST_COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The writers of a node.
pub struct TableServer {
    stop: oneshot::Sender<()>,
    supervisor: JoinHandle<()>,
}

/// Means that all tasks share.
struct Shared {
    client: ClientConfig,
    store: Arc<dyn ObjectStore>,
    catalog: Arc<dyn Catalog>,
    registry: Option<RegistryClient>,
    memory: Arc<Memory>,
    jobs: JobMonitor,
}

impl TableServer {
    /// Writes this node's share of the tables that `wanted` names from time to time. Nothing connects before it names one.
    /// `guard` wraps the store in the node's check that the bucket belongs to this cluster.
    ///
    /// # Errors
    /// The settings of the store or of the registry are wrong.
    pub fn start(
        config: TablesConfig,
        node_id: i32,
        jobs: JobMonitor,
        guard: impl FnOnce(Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore>,
        wanted: impl Fn() -> Wanted + Send + 'static,
    ) -> Result<Self, StartError> {
        let store = guard(config.store.open().map_err(invalid)?);
        let catalog: Arc<dyn Catalog> = match config.foreign {
            Some(foreign) => Arc::new(ForeignCatalog::new(foreign, Arc::clone(&store))),
            None => Arc::new(BucketCatalog::new(Arc::clone(&store))),
        };
        let registry = config.registry.map(RegistryClient::new).transpose().map_err(invalid)?;
        let member = Member { node_id, has_registry: registry.is_some() };
        let memory = Arc::new(Memory::new(config.memory_bytes));
        let shared =
            Arc::new(Shared { client: config.client, store, catalog, registry, memory, jobs });
        let (stop, stopped) = oneshot::channel();
        let supervisor = tokio::spawn(supervise(shared, member, Box::new(wanted), stopped));
        Ok(Self { stop, supervisor })
    }

    /// Ends the tasks where they are. Rows that wait for a commit are read again by the next writer.
    pub async fn stop(self) {
        drop(self.stop);
        // It only fails if the task panicked, after which there is nothing to stop.
        let _ = self.supervisor.await;
    }
}

async fn supervise(
    shared: Arc<Shared>,
    member: Member,
    wanted: Box<dyn Fn() -> Wanted + Send>,
    mut stopped: oneshot::Receiver<()>,
) {
    let mut tasks = Tasks::new(Arc::clone(&shared));
    let mut election = None;
    let mut is_stopping = false;
    loop {
        let Wanted { mut topics, has_other_brokers } = wanted();
        if has_other_brokers && !topics.is_empty() {
            let join = || Election::join(&shared.client, member, shared.jobs.job(&COMMIT));
            let election = election.get_or_insert_with(join);
            for topic in topics.extract_if(.., |topic| !election.is_won(topic)) {
                tasks.hand_over(&topic);
            }
        }
        tasks.keep(topics);
        if is_stopping {
            break;
        }
        // A stop is followed by one more pass, for a topic that has just been deleted.
        is_stopping = tokio::select! {
            () = sleep(LOOKUP_INTERVAL) => false,
            _ = &mut stopped => true,
        };
    }
    tasks.stop(LAST_COMMIT_TIMEOUT).await;
    if let Some(election) = election {
        // The group notices a little later that a node is gone which could not leave.
        let _ = timeout(LEAVE_TIMEOUT, election.leave()).await;
    }
}
