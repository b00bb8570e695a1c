//! The herder manages a worker's connectors. It turns user requests into config records, which in
//! turn determine the tasks that run.

mod connectors;
mod fencing;
mod offsets;
mod preflight;
mod responses;
mod states;

pub use connectors::{PutResult, RestartResult, SubmittedConfig};

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::Admin;
use ottla_connect_api::config::Properties;
use ottla_connect_api::{BoxFuture, ConnectError};
use parking_lot::Mutex;

use crate::runtime::{Context, TaskSpec, Tasks};
use crate::store::{Assignment, Change, ConfigRecord, Configs, TargetState, TaskId, Unit};
use states::StatePublisher;

/// A REST error, with its HTTP status and Kafka's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestError {
    pub status: u16,
    pub message: String,
}

impl RestError {
    /// Creates an error with the given HTTP status.
    pub fn new(status: u16, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    /// Creates a 404 Not Found error.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(404, message)
    }

    /// Creates a 400 Bad Request error.
    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, message)
    }

    /// Creates a 500 Internal Server Error.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(500, message)
    }
}

impl From<ConnectError> for RestError {
    fn from(error: ConnectError) -> Self {
        Self::internal(error.message)
    }
}

/// Outcome of a request.
pub type RestResult<T> = Result<T, RestError>;

/// A group's config topic. A standalone worker has none.
pub trait ConfigLog: Send + Sync {
    /// Writes records and waits until they have been read back and applied (see [`Herder::apply`]).
    fn write(&self, records: Vec<ConfigRecord>) -> BoxFuture<'_, Result<(), ConnectError>>;

    /// Waits until every record currently in the topic has been applied.
    fn read_to_end(&self) -> BoxFuture<'_, Result<(), ConnectError>>;
}

/// Keeps the running connectors and tasks in line with their configurations.
pub struct Herder {
    pub context: Arc<Context>,
    admin: Admin,
    configs: Arc<Mutex<Configs>>,
    log: Option<Box<dyn ConfigLog>>,
    /// The units assigned to this worker; `None` in a standalone worker, which runs everything.
    assigned: Option<Arc<Mutex<Assignment>>>,
    tasks: tokio::sync::Mutex<Tasks>,
    /// Serializes changes, so that a precondition still holds when its record is written.
    change_lock: tokio::sync::Mutex<()>,
}

impl Herder {
    /// Creates a herder with no running tasks. With a `log`, it runs in distributed mode.
    pub fn new(
        context: Arc<Context>,
        admin: Admin,
        configs: Arc<Mutex<Configs>>,
        log: Option<Box<dyn ConfigLog>>,
    ) -> Herder {
        Herder {
            admin,
            configs,
            assigned: log.is_some().then(Arc::default),
            log,
            tasks: tokio::sync::Mutex::new(Tasks::new(Arc::clone(&context))),
            change_lock: tokio::sync::Mutex::default(),
            context,
        }
    }

    /// Returns the worker's admin client.
    pub fn admin(&self) -> &Admin {
        &self.admin
    }

    /// Returns whether the worker runs in standalone mode.
    pub fn is_standalone(&self) -> bool {
        self.log.is_none()
    }

    /// Returns a snapshot of the configurations.
    pub fn configs(&self) -> Configs {
        self.configs.lock().clone()
    }

    /// Applies a config record.
    pub fn apply(&self, record: &ConfigRecord) -> Option<Change> {
        let (key, value) = record;
        self.configs.lock().apply(key, value.as_ref())
    }

    /// Stores a change. It takes effect immediately in standalone mode, and by the next rebalance
    /// in distributed mode.
    async fn write(&self, records: Vec<ConfigRecord>) -> RestResult<()> {
        if let Some(log) = &self.log {
            return Ok(log.write(records).await?);
        }
        for record in &records {
            self.apply(record);
        }
        self.refresh().await;
        Ok(())
    }

    /// Replaces this worker's assignment, starting and stopping tasks accordingly.
    pub async fn assign(&self, new: Assignment) {
        if let Some(assigned) = &self.assigned {
            *assigned.lock() = new;
        }
        self.refresh().await;
    }

    /// Starts, stops and pauses tasks to match the configurations.
    pub async fn refresh(&self) {
        let mut tasks = self.tasks.lock().await;
        let configs = self.configs();
        let assigned = self.assigned.as_ref().map(|assigned| assigned.lock().clone());
        let has = |connector: &str, task: Option<usize>| {
            let unit = Unit { connector: connector.to_owned(), task };
            assigned.as_ref().is_none_or(|own| own.contains(&unit))
        };
        let is_own = |name: &str| has(name, None);
        let mut desired = BTreeMap::new();
        for name in configs.names() {
            let Some(config) = configs.connector(name) else { continue };
            for (number, task_config) in configs.tasks(name).iter().enumerate() {
                let id = TaskId::new(name, number);
                let is_stopped = configs.target(name) == TargetState::Stopped;
                if is_stopped || !has(name, Some(number)) {
                    continue;
                }
                let is_paused = configs.target(name) == TargetState::Paused;
                let spec = TaskSpec {
                    config: config.clone(),
                    task_config: task_config.clone(),
                    generation: configs.generation(name),
                    is_paused,
                };
                desired.insert(id, spec);
            }
        }
        // Remove the statuses of tasks that no longer exist. The final status of a local task may
        // not have been read back yet.
        for id in tasks.set(&desired).await {
            let is_stopped = configs.target(&id.connector) == TargetState::Stopped;
            if is_stopped || id.task >= configs.tasks(&id.connector).len() {
                self.context.statuses.remove_task(&id);
            }
        }
        for name in configs.names().filter(|name| is_own(name)) {
            self.context.statuses.remove_tasks(name, configs.tasks(name).len());
        }
        drop(tasks);
        let states = StatePublisher {
            context: Arc::clone(&self.context),
            configs: Arc::clone(&self.configs),
            assigned: self.assigned.clone(),
        };
        states.publish(configs.names().filter(|name| is_own(name))).await;
    }

    /// Asks a connector for its task configurations. Config provider variables remain unresolved.
    async fn task_configs(&self, config: &Properties) -> Result<Vec<Properties>, ConnectError> {
        states::task_configs(&self.context, config).await
    }

    /// Returns new task configurations if the stored task configurations are out of date.
    pub async fn outdated_tasks(&self, name: &str) -> Option<Vec<Properties>> {
        let configs = self.configs();
        if configs.target(name) != TargetState::Started {
            return None;
        }
        let tasks = self.task_configs(configs.connector(name)?).await.ok()?;
        (tasks != configs.tasks(name)).then_some(tasks)
    }

    /// Returns the connectors assigned to this worker.
    pub fn own_connectors(&self) -> Vec<String> {
        let assigned = self.assigned.as_ref().map(|assigned| assigned.lock().clone());
        let own = assigned.unwrap_or_default().into_iter().filter(|unit| unit.task.is_none());
        own.map(|unit| unit.connector).collect()
    }

    /// Catches up on the config records that other workers have written.
    ///
    /// # Errors
    /// Fails if the config topic cannot be read.
    pub async fn read_configs(&self) -> Result<(), ConnectError> {
        match &self.log {
            Some(log) => log.read_to_end().await,
            None => Ok(()),
        }
    }

    /// Stops all tasks at shutdown.
    pub async fn stop(&self) {
        self.tasks.lock().await.stop_all().await;
    }
}
