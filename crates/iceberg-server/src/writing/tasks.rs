//! Starts and stops the per-table tasks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_supervision::panics::Scope;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::memory::FILE_READERS_MAX;
use super::{Shared, task};
use crate::topics::TableTopic;

/// A node's table tasks, by topic name.
pub(super) struct Tasks {
    shared: Arc<Shared>,
    /// Started with the first task.
    runtime: Option<Runtime>,
    running: BTreeMap<String, RunningTask>,
    /// Tasks that are making their final commit. A new task for the same table starts only after
    /// that.
    stopping: BTreeMap<String, JoinHandle<()>>,
}

struct RunningTask {
    /// Dropping this sender makes the task commit and exit.
    settings: watch::Sender<TableTopic>,
    task: JoinHandle<()>,
}

impl Tasks {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self { shared, runtime: None, running: BTreeMap::new(), stopping: BTreeMap::new() }
    }

    /// Aborts the task of a table that has moved to another node. That node rereads the pending
    /// records.
    pub fn hand_over(&mut self, topic: &TableTopic) {
        let is_same_topic = |running: &RunningTask| {
            running.settings.borrow().source.topic_id == topic.source.topic_id
        };
        if self.running.get(&topic.name).is_some_and(is_same_topic)
            && let Some(running) = self.running.remove(&topic.name)
        {
            running.task.abort();
            log_end(&topic.name);
        }
    }

    /// Runs tasks for these topics, and stops all other tasks.
    pub fn reconcile(&mut self, topics: Vec<TableTopic>) {
        self.shared.memory.set_table_count(topics.len());
        self.stopping.retain(|_, task| !task.is_finished());
        let mut previous = std::mem::take(&mut self.running);
        for topic in topics {
            let name = topic.name.clone();
            match previous.remove(&name) {
                Some(running) if running.task.is_finished() => self.start(topic),
                Some(running) if running.settings.borrow().has_same_writer(&topic) => {
                    running.settings.send_replace(topic);
                    self.running.insert(name, running);
                }
                Some(running) => {
                    self.stopping.insert(name, running.task);
                }
                None if self.stopping.contains_key(&name) => {}
                None => self.start(topic),
            }
        }
        for (name, running) in previous {
            log_end(&name);
            self.stopping.insert(name, running.task);
        }
    }

    /// Aborts the running tasks, and waits for the tasks that are making their final commit.
    pub async fn stop(mut self, stop_timeout: Duration) {
        self.running.values().for_each(|running| running.task.abort());
        for (topic, task) in std::mem::take(&mut self.stopping) {
            if timeout(stop_timeout, task).await.is_err() {
                tracing::warn!(
                    topic,
                    "the node is shutting down before the last commit to the Iceberg table"
                );
                return;
            }
        }
    }

    fn start(&mut self, topic: TableTopic) {
        if self.runtime.is_none() {
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            let mut threads = Builder::new_multi_thread();
            threads.worker_threads((cores / 2).max(FILE_READERS_MAX + 1)).thread_name("tables");
            threads.on_thread_start(|| Scope::Service.adopt_thread());
            let failed = |error: &std::io::Error| {
                tracing::warn!(%error, "cannot start threads for Iceberg tables, will retry");
            };
            self.runtime = threads.enable_all().build().inspect_err(failed).ok();
        }
        let Some(threads) = &self.runtime else { return };
        let name = topic.name.clone();
        let (settings, receiver) = watch::channel(topic);
        let task = threads.spawn(task::run(Arc::clone(&self.shared), receiver));
        self.running.insert(name, RunningTask { settings, task });
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        if let Some(threads) = self.runtime.take() {
            threads.shutdown_background();
        }
    }
}

fn log_end(topic: &str) {
    tracing::info!(topic, "this node no longer writes the Iceberg table; the table is kept");
}
