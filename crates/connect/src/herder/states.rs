//! Publishes connector states and generates task configurations. Generating them can be slow, for
//! example if it runs an external program, so it must not block other work.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::runtime::Context;
use crate::store::{Assignment, Configs, RunState, TargetState, Unit};
use crate::validation::disallowed_file;
use crate::validation::keys::CONNECTOR_CLASS;

/// How long to wait for states to be published. This is enough for most connectors.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(1);

/// The inputs from which connector states are derived.
#[derive(Clone)]
pub(super) struct StatePublisher {
    pub context: Arc<Context>,
    pub configs: Arc<Mutex<Configs>>,
    /// The units assigned to this worker; `None` in a standalone worker, which runs everything.
    pub assigned: Option<Arc<Mutex<Assignment>>>,
}

/// Asks a connector for its task configurations. Config provider variables remain unresolved.
pub(super) async fn task_configs(
    context: &Context,
    config: &Properties,
) -> Result<Vec<Properties>, ConnectError> {
    let class = config.get(CONNECTOR_CLASS).map(String::as_str).unwrap_or_default();
    let plugin = context
        .plugins
        .find(class)
        .cloned()
        .ok_or_else(|| ConnectError::connect(context.plugins.unknown(class)))?;
    let tasks_max = config.get("tasks.max").and_then(|max| max.trim().parse().ok()).unwrap_or(1);
    let task_class = plugin.connector().task_class();
    let own = config.clone();
    let task_configs =
        spawn_blocking(move || plugin.connector().task_configs(&own, tasks_max)).await;
    let mut tasks = task_configs
        .map_err(|error| ConnectError::connect(format!("the connector panicked: {error}")))??;
    let is_enforced = config
        .get("tasks.max.enforce")
        .is_none_or(|enforce| !enforce.trim().eq_ignore_ascii_case("false"));
    if is_enforced && tasks.len() > tasks_max {
        return Err(ConnectError::connect(format!(
            "The connector {} has generated {} tasks, which is greater than {tasks_max}, the maximum number of tasks \
             it is configured to create.",
            config.get("name").map(String::as_str).unwrap_or_default(),
            tasks.len()
        )));
    }
    for task in &mut tasks {
        task.insert("task.class".to_owned(), task_class.to_owned());
    }
    Ok(tasks)
}

impl StatePublisher {
    /// Publishes the states of the given connectors, without waiting for slow connectors.
    pub async fn publish(&self, names: impl Iterator<Item = &str>) {
        let publish = |name: &str| {
            let states = self.clone();
            let name = name.to_owned();
            tokio::spawn(async move { states.publish_one(&name).await })
        };
        let publishing: Vec<_> = names.map(publish).collect();
        // Updates that miss the timeout continue in the background.
        let _ = timeout(PUBLISH_TIMEOUT, join_all(publishing)).await;
    }

    fn is_own(&self, name: &str) -> bool {
        let unit = Unit { connector: name.to_owned(), task: None };
        self.assigned.as_ref().is_none_or(|own| own.lock().contains(&unit))
    }

    /// Publishes a connector's state if it has changed.
    async fn publish_one(&self, name: &str) {
        let now = || {
            let configs = self.configs.lock();
            let config = configs.connector(name).cloned();
            config.map(|config| (config, configs.target(name), !configs.tasks(name).is_empty()))
        };
        let Some((config, target, has_tasks)) = now() else { return };
        let task_configs = match target {
            TargetState::Stopped => Ok(()),
            _ => task_configs(&self.context, &config).await.map(drop),
        };
        let is_same =
            now().is_some_and(|(later, then, _)| (later, then) == (config.clone(), target));
        if !is_same || !self.is_own(name) {
            // The concurrent change will publish the new state.
            return;
        }
        let (state, trace) = match (target, task_configs) {
            (TargetState::Stopped, _) => (RunState::Stopped, None),
            (_, Err(error)) if !(has_tasks && error.is_retriable()) => {
                (RunState::Failed, Some(error.trace()))
            }
            (_, task_configs) => {
                if let Err(error) = task_configs {
                    tracing::warn!(connector = name, %error, "cannot generate task configurations: the existing tasks keep running");
                }
                let is_paused = target == TargetState::Paused;
                (if is_paused { RunState::Paused } else { RunState::Running }, None)
            }
        };
        let class = config.get(CONNECTOR_CLASS).map(String::as_str).unwrap_or_default();
        let status = self.context.status(class, state, trace);
        let is_published = self.context.statuses.connector(name).is_some_and(|known| {
            (known.state, &known.trace, &known.worker_id)
                == (status.state, &status.trace, &status.worker_id)
        });
        if !is_published {
            self.warn_if_file_disallowed(name, &config);
            self.context.statuses.set_connector(name, status);
        }
    }

    /// Warns about a connector that was created before the worker restricted file access. The
    /// connector keeps running, but its file would no longer be accepted.
    fn warn_if_file_disallowed(&self, name: &str, config: &Properties) {
        let class = config.get(CONNECTOR_CLASS).map(String::as_str).unwrap_or_default();
        let plugin = self.context.plugins.find(class).filter(|_| self.assigned.is_some());
        let worker = &self.context.config;
        let disallowed = plugin.and_then(|plugin| disallowed_file(worker, plugin, config, config));
        if let Some(file) = disallowed {
            tracing::warn!(
                connector = name,
                "the connector uses a file that this worker would not allow for a new \
                 connector: {}",
                file.reason
            );
        }
    }
}
