//! Keeps a task running for each table that this node writes.
//!
//! The tasks have threads of their own: Parquet takes processor time that the node's connections must not wait for.
//!
//! # Layout
//! - `election`: the node that writes each table
//! - `task`: reads a topic into its table, and says when to commit; `reader`: its records; `schemas`: their schemas
//! - `table`: commits and upkeep of one table

mod election;
mod reader;
mod schemas;
pub(crate) mod table;
mod task;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ClientConfig;
use ottla_http_server::StartError;
use ottla_object_store::ObjectStore;
use ottla_registry_client::RegistryClient;
use ottla_supervision::JobMonitor;
use ottla_supervision::panics::Scope;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use self::election::{Election, Member};
use crate::catalog::{BucketCatalog, Catalog, ForeignCatalog};
use crate::config::{TablesConfig, invalid};
use crate::error::COMMIT;
use crate::topics::{LOOKUP_INTERVAL, TableTopic, Wanted};

/// Tables of a node that merge files at the same time. Each holds a group of files in memory.
const MERGES_MAX: usize = 2;
/// Time for leaving the group when the node stops.
const STOP_PATIENCE: Duration = Duration::from_secs(1);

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
    merges: Semaphore,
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
        let merges = Semaphore::new(MERGES_MAX);
        let shared =
            Arc::new(Shared { client: config.client, store, catalog, registry, merges, jobs });
        let (stop, stopped) = oneshot::channel();
        let supervisor = tokio::spawn(supervise(shared, member, Box::new(wanted), stopped));
        Ok(Self { stop, supervisor })
    }

    /// Ends the tasks where they are. Rows that wait for a commit are read again by the next writer.
    pub async fn stop(self) {
        drop(self.stop);
        // A node that cannot leave the group is missed a little later.
        let _ = timeout(STOP_PATIENCE, self.supervisor).await;
    }
}

async fn supervise(
    shared: Arc<Shared>,
    member: Member,
    wanted: Box<dyn Fn() -> Wanted + Send>,
    mut stopped: oneshot::Receiver<()>,
) {
    let (mut tasks, mut election) = (Tasks::default(), None);
    loop {
        let Wanted { mut topics, has_other_brokers } = wanted();
        if has_other_brokers && !topics.is_empty() {
            let join = || Election::join(&shared.client, member, shared.jobs.job(&COMMIT));
            let election = election.get_or_insert_with(join);
            topics.retain(|topic| election.is_won(topic));
        }
        tasks.keep(topics, &shared);
        tokio::select! {
            () = sleep(LOOKUP_INTERVAL) => {}
            _ = &mut stopped => break,
        }
    }
    drop(tasks);
    if let Some(election) = election {
        election.leave().await;
    }
}

#[derive(Default)]
struct Tasks {
    /// Started with the first task.
    threads: Option<Runtime>,
    running: BTreeMap<String, (watch::Sender<TableTopic>, JoinHandle<()>)>,
}

impl Tasks {
    /// Has tasks run for these topics, and for no others.
    fn keep(&mut self, topics: Vec<TableTopic>, shared: &Arc<Shared>) {
        let mut others = std::mem::take(&mut self.running);
        for topic in topics {
            let name = topic.name.clone();
            let task = match others.remove(&name) {
                Some((told, task))
                    if told.borrow().source == topic.source && !task.is_finished() =>
                {
                    told.send_replace(topic);
                    Some((told, task))
                }
                old => {
                    old.iter().for_each(|(_, task)| task.abort());
                    self.start(topic, shared)
                }
            };
            self.running.extend(task.map(|task| (name, task)));
        }
        for (topic, (_, task)) in others {
            task.abort();
            tracing::info!(topic, "this node writes the Iceberg table no longer; the table stays");
        }
    }

    fn start(
        &mut self,
        topic: TableTopic,
        shared: &Arc<Shared>,
    ) -> Option<(watch::Sender<TableTopic>, JoinHandle<()>)> {
        if self.threads.is_none() {
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            let mut threads = Builder::new_multi_thread();
            threads.worker_threads((cores / 2).max(MERGES_MAX + 1)).thread_name("tables");
            threads.on_thread_start(|| Scope::Service.adopt_thread());
            let failed = |error: &std::io::Error| {
                tracing::warn!(%error, "cannot start threads for Iceberg tables, will retry");
            };
            self.threads = threads.enable_all().build().inspect_err(failed).ok();
        }
        let (told, topic) = watch::channel(topic);
        Some((told, self.threads.as_ref()?.spawn(task::run(Arc::clone(shared), topic))))
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        if let Some(threads) = self.threads.take() {
            threads.shutdown_background();
        }
    }
}
