//! Runs a worker's tasks. Tasks are isolated: a failure or panic in one does not affect the others.

mod barrier;
mod dead_letters;
mod errors;
mod held_partitions;
mod plan;
mod positions;
mod replays;
mod reporter;
mod sink;
mod source;
mod stages;
mod stall;
mod submitted_records;
mod topic_reader;
mod topics;
mod transactions;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ottla_config_providers::ConfigProviders;
use ottla_connect_api::config::Properties;
use ottla_connect_api::{BoxFuture, ConnectError, unread};
use ottla_connect_warnings::warn;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinError, JoinHandle};
use tokio::time::{Instant, timeout, timeout_at};

use self::errors::ErrorPolicy;
pub use self::errors::with_causes;
pub use self::plan::{TaskSpec, plan};
use self::reporter::Reporter;
use crate::connector_clients;
use crate::plugins::{ConnectorPlugin, Plugins};
use crate::settings::WorkerConfig;
use crate::store::{OffsetStore, RunState, Status, StatusStore, TaskId};

/// The target state of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskTarget {
    Run,
    Pause,
    Stop,
}

/// The group operations that exactly-once sources depend on.
pub trait Fencing: Send + Sync {
    /// Fences any producers left over from the connector's previous task configurations.
    fn fence<'a>(&'a self, connector: &'a str) -> BoxFuture<'a, Result<(), ConnectError>>;

    /// Returns whether the task is still assigned to this worker and has the latest configuration.
    /// If not, it is about to be stopped.
    fn is_current<'a>(
        &'a self,
        id: &'a TaskId,
        generation: u64,
    ) -> BoxFuture<'a, Result<bool, ConnectError>>;
}

/// Settings, plugins and stores that all parts of a worker share.
pub struct Context {
    pub config: WorkerConfig,
    pub plugins: Plugins,
    pub providers: ConfigProviders,
    pub offsets: Arc<OffsetStore>,
    pub statuses: Arc<StatusStore>,
    /// The protocol that workers use to reach each other, `http` or `https`.
    pub protocol: &'static str,
    /// The `host:port` that identifies the worker.
    pub worker_id: String,
    /// The group generation; 0 in a standalone worker.
    pub generation: AtomicI32,
    /// Number of tasks that have panicked.
    pub task_panics: AtomicU64,
    /// Set in distributed mode, before the first task starts.
    pub fencing: OnceLock<Box<dyn Fencing>>,
}

/// Time allowed for an aborted task to reach its next await point.
const ABORT_TIMEOUT: Duration = Duration::from_secs(1);

impl Context {
    /// Resolves the config provider variables in a connector's configuration.
    pub fn resolve(&self, config: &Properties) -> Result<Properties, ConnectError> {
        self.providers.resolve(config).map_err(ConnectError::config)
    }

    /// Returns this worker's advertised URL.
    pub fn url(&self) -> String {
        self.url_of(&self.worker_id)
    }

    /// Returns the URL of a worker in the same group.
    pub fn url_of(&self, worker_id: &str) -> String {
        format!("{}://{worker_id}/", self.protocol)
    }

    /// Builds a status attributed to this worker.
    pub fn status(&self, class: &str, state: RunState, trace: Option<String>) -> Status {
        let plugin = self.plugins.find(class);
        Status {
            state,
            trace,
            worker_id: self.worker_id.clone(),
            generation: self.generation.load(Ordering::Relaxed),
            version: plugin.map(|plugin| plugin.connector().version().to_owned()),
            warnings: Vec::new(),
        }
    }

    /// Records that a task has used a topic.
    fn track_topic(&self, id: &TaskId, topic: &str) {
        // This runs for every record, so check before writing.
        if self.config.tracks_topics && !self.statuses.has_topic(id, topic) {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            self.statuses.add_topic(id, topic, now.as_millis() as i64);
        }
    }
}

/// Waits until the task is told to stop.
async fn stopped(target_receiver: &mut watch::Receiver<TaskTarget>) {
    // The sender is dropped only when the worker is dropped.
    let _ = target_receiver.wait_for(|target| *target == TaskTarget::Stop).await;
}

struct RunningTask {
    spec: TaskSpec,
    target: watch::Sender<TaskTarget>,
    work: AbortHandle,
    /// Completes after the task's final status has been set.
    ended: JoinHandle<()>,
}

/// The tasks on this worker, including failed tasks.
pub struct Tasks {
    context: Arc<Context>,
    tasks: BTreeMap<TaskId, RunningTask>,
}

impl Tasks {
    /// Creates an empty set of tasks.
    pub fn new(context: Arc<Context>) -> Self {
        Self { context, tasks: BTreeMap::new() }
    }

    /// Starts and stops tasks to match `desired`, and returns the stopped tasks. A failed task is
    /// restarted only if its configuration has changed.
    pub async fn set(&mut self, desired: &BTreeMap<TaskId, TaskSpec>) -> Vec<TaskId> {
        let running = self.tasks.iter().map(|(id, task)| (id.clone(), task.spec.clone())).collect();
        let plan = plan(&running, desired);
        self.stop(&plan.stop).await;
        for (id, target) in &plan.switch {
            if let Some(task) = self.tasks.get_mut(id) {
                task.spec.is_paused = *target == TaskTarget::Pause;
                task.target.send_replace(*target);
            }
        }
        for id in plan.start {
            if let Some(spec) = desired.get(&id) {
                self.start(id, spec.clone());
            }
        }
        plan.stop
    }

    /// Stops tasks concurrently, and aborts any that take longer than
    /// `task.shutdown.graceful.timeout.ms`.
    pub async fn stop(&mut self, ids: &[TaskId]) {
        let stopping: Vec<(&TaskId, RunningTask)> =
            ids.iter().filter_map(|id| Some((id, self.tasks.remove(id)?))).collect();
        for (_, task) in &stopping {
            task.target.send_replace(TaskTarget::Stop);
        }
        let deadline = Instant::now() + self.context.config.task_shutdown_timeout;
        for (id, mut task) in stopping {
            if timeout_at(deadline, &mut task.ended).await.is_ok() {
                continue;
            }
            tracing::warn!(task = %id, "task did not stop in time, aborting it");
            task.work.abort();
            // The task stops at its next await point, which releases its resources.
            if timeout(ABORT_TIMEOUT, &mut task.ended).await.is_err() {
                tracing::warn!(task = %id, "task blocks its thread and cannot be aborted: abandoning it");
                // If the task ever finishes, it must not overwrite its successor's status.
                task.ended.abort();
                let class = task.spec.class();
                let status = self.context.status(class, RunState::Unassigned, None);
                self.context.statuses.set_task_if_owned(id, status);
            }
        }
    }

    /// Stops all tasks.
    pub async fn stop_all(&mut self) {
        let ids: Vec<TaskId> = self.tasks.keys().cloned().collect();
        self.stop(&ids).await;
    }

    fn start(&mut self, id: TaskId, spec: TaskSpec) {
        let reporter = Arc::new(Reporter::start(Arc::clone(&self.context), id.clone(), &spec));
        let first = if spec.is_paused { TaskTarget::Pause } else { TaskTarget::Run };
        let (target, target_receiver) = watch::channel(first);
        let work = run(
            Arc::clone(&self.context),
            id.clone(),
            spec.clone(),
            Arc::clone(&reporter),
            target_receiver,
        );
        let work = tokio::spawn(reporter.warnings.scope(work));
        let abort = work.abort_handle();
        let context = Arc::clone(&self.context);
        let task_id = id.clone();
        let ended = tokio::spawn(async move {
            let outcome = tokio::select! {
                outcome = work => outcome,
                never = reporter.follow_warnings() => match never {},
            };
            let trace = match outcome {
                Ok(Err(error)) => Some(error.trace()),
                Err(error) if error.is_panic() => {
                    context.task_panics.fetch_add(1, Ordering::Relaxed);
                    Some(panic_trace(error))
                }
                Ok(Ok(())) | Err(_) => None,
            };
            if let Some(trace) = &trace {
                let reason = trace.lines().map(str::trim).collect::<Vec<_>>().join("; ");
                tracing::error!(task = %task_id, "task failed and will not be restarted automatically: {reason}");
            }
            reporter.end(trace);
        });
        self.tasks.insert(id, RunningTask { spec, target, work: abort, ended });
    }
}

fn panic_trace(error: JoinError) -> String {
    let panic = error.into_panic();
    let message = panic
        .downcast_ref::<&str>()
        .map(|text| (*text).to_owned())
        .or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_default();
    ConnectError::connect(format!("the connector panicked: {message}")).trace()
}

async fn run(
    context: Arc<Context>,
    id: TaskId,
    spec: TaskSpec,
    reporter: Arc<Reporter>,
    target_receiver: watch::Receiver<TaskTarget>,
) -> Result<(), ConnectError> {
    let spec = TaskSpec {
        config: context.resolve(&spec.config)?,
        task_config: context.resolve(&spec.task_config)?,
        ..spec
    };
    let plugin = context.plugins.find(spec.class()).cloned();
    let unknown = || ConnectError::connect(context.plugins.unknown(spec.class()));
    let plugin = plugin.ok_or_else(unknown)?;
    let connector = plugin.connector();
    // Check again: variables may have changed, and a task configuration can be submitted separately
    // from the connector's.
    connector_clients::check(&context.plugins, &context.config, connector, &spec.task_config)?;
    let mut unread = unread::check(connector, &spec.config)?;
    // Every configuration of a Confluent connector has these licensing settings.
    unread.retain(|key| key != "confluent.license" && !key.starts_with("confluent.topic"));
    if !unread.is_empty() {
        let keys = unread.join(", ");
        if connector.lists_all_keys() == Some(false) {
            // The connector may read these settings all the same.
            tracing::warn!(task = %id, keys, "unknown connector settings");
        } else {
            warn("unread settings", format!("connector settings that have no effect: {keys}"));
        }
    }
    let policy = ErrorPolicy::new(&spec.config);
    let result = match plugin {
        ConnectorPlugin::Source(source) => {
            source::run(context, id, source, spec, &reporter, target_receiver).await
        }
        ConnectorPlugin::Sink(sink) => {
            sink::run(context, id, sink, spec, &reporter, target_receiver).await
        }
    };
    result.map_err(|error| policy.disclose(error))
}
