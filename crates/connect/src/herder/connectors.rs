//! Creates, reconfigures, pauses, restarts and deletes connectors.

use ottla_audit::changed_settings;
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;

use super::{Herder, RestError, RestResult};
use crate::plugins::ConnectorPlugin;
use crate::store::{ConfigRecord, RestartRequest, RunState, TargetState, TaskId, records};
use crate::validation::keys::CONNECTOR_CLASS;
use crate::validation::{
    self, OverrideError, PATHS, Validation, is_disallowed_for_task, keeps_file, redacted_error,
};

/// A configuration from a request. Null values are rejected except in a patch.
pub type SubmittedConfig = Vec<(String, Option<String>)>;

/// Where a configuration came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    Request,
    /// A file passed at startup. It is trusted, because the user who starts a worker can already
    /// access its files.
    File,
}

/// The result of creating or reconfiguring a connector.
pub struct PutResult {
    pub is_new: bool,
    pub info: Json,
    /// Names the settings that have changed, if any.
    pub changed_settings: Option<String>,
}

/// The result of a request to restart a connector.
pub struct RestartResult {
    /// A status that shows what is restarting, or `None` for a plain connector restart.
    pub status: Option<Json>,
    pub includes_connector: bool,
    pub tasks: Vec<usize>,
}

/// Adds the connector's name to a configuration, or rejects a conflicting name.
fn with_name(name: &str, mut submitted: SubmittedConfig) -> RestResult<SubmittedConfig> {
    match submitted.iter().rev().find(|(key, _)| key == "name") {
        Some((_, Some(named))) if named != name => Err(RestError::bad_request(format!(
            "Connector name configuration ({named}) doesn't match connector name in the URL ({name})"
        ))),
        Some((_, Some(_))) => Ok(submitted),
        _ => {
            submitted.retain(|(key, _)| key != "name");
            submitted.push(("name".to_owned(), Some(name.to_owned())));
            Ok(submitted)
        }
    }
}

fn without_nulls(submitted: SubmittedConfig) -> Properties {
    submitted.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}

impl Herder {
    /// Returns the plugin that `connector.class` selects.
    fn plugin(&self, config: &Properties) -> RestResult<&ConnectorPlugin> {
        let Some(class) = config.get(CONNECTOR_CLASS).filter(|class| !class.trim().is_empty())
        else {
            return Err(RestError::bad_request("Connector config contains no connector type"));
        };
        let plugin = self.context.plugins.find(class.trim());
        plugin.ok_or_else(|| RestError::bad_request(self.context.plugins.unknown(class)))
    }

    /// Validates a configuration, and runs the connector's preflight checks if a connector could
    /// be created from it. Null values are reported as validation errors.
    ///
    /// # Errors
    /// Fails if the configuration does not name a known connector class.
    pub async fn validate(&self, submitted: &SubmittedConfig) -> RestResult<Validation> {
        let name = submitted.iter().rev().find(|(key, _)| key == "name");
        let name = name.and_then(|(_, name)| name.as_deref()).unwrap_or_default();
        let mut validation = self.validate_from(Origin::Request, name, submitted)?;
        // The errors include the restrictions on files and credentials, which apply to the checks too.
        if validation.error_count() == 0 && self.context.config.validation_connects {
            let config = without_nulls(submitted.clone());
            for (setting, problem) in self.preflight(self.plugin(&config)?, name, &config).await {
                validation.add_problem(&setting, problem);
            }
        }
        Ok(validation)
    }

    fn validate_from(
        &self,
        origin: Origin,
        name: &str,
        submitted: &SubmittedConfig,
    ) -> RestResult<Validation> {
        let mut config = Properties::new();
        let mut nulls = Vec::new();
        for (key, value) in submitted {
            match value {
                Some(value) => {
                    config.insert(key.clone(), value.clone());
                }
                None => nulls.push(key.clone()),
            }
        }
        let plugin = self.plugin(&config)?;
        let resolved = self.context.resolve(&config)?;
        let plugins = &self.context.plugins;
        let worker = &self.context.config;
        let validated = validation::validate(plugins, worker, plugin, &resolved);
        let mut validation = validated.map_err(|OverrideError { name, reason }| {
            let is_written = config.get(&name) == resolved.get(&name);
            RestError::internal(if is_written { reason } else { redacted_error(&name) })
        })?;
        validation.add_nulls(plugin, &nulls);
        validation.hide_resolved(&config, &resolved);
        let configs = self.configs();
        let keeps_file =
            || configs.connector(name).is_some_and(|before| keeps_file(plugin, before, &config));
        if origin == Origin::Request && !keeps_file() {
            validation.check_file_access(worker, plugin, &config, &resolved);
        }
        Ok(validation)
    }

    /// Creates a connector, or reconfigures an existing connector if `may_exist` is set.
    ///
    /// # Errors
    /// Fails if the configuration is invalid or the name is taken.
    pub async fn put(
        &self,
        name: &str,
        submitted: SubmittedConfig,
        target: Option<TargetState>,
        may_exist: bool,
    ) -> RestResult<PutResult> {
        self.put_config(Origin::Request, name, with_name(name, submitted)?, target, may_exist).await
    }

    /// Creates or reconfigures a connector from a file passed at startup.
    ///
    /// # Errors
    /// Fails if the configuration is invalid.
    pub async fn put_file(
        &self,
        name: &str,
        submitted: SubmittedConfig,
        target: Option<TargetState>,
    ) -> RestResult<PutResult> {
        self.put_config(Origin::File, name, with_name(name, submitted)?, target, true).await
    }

    async fn put_config(
        &self,
        origin: Origin,
        name: &str,
        submitted: SubmittedConfig,
        target: Option<TargetState>,
        may_exist: bool,
    ) -> RestResult<PutResult> {
        self.validate_from(origin, name, &submitted)?
            .into_result()
            .map_err(RestError::bad_request)?;
        // Validation has already rejected null values.
        let config = without_nulls(submitted);
        // Do this before taking the lock, so that other requests are not blocked. A connector
        // failure shows up in the connector's status, whereas a timeout fails the request and
        // changes nothing.
        let tasks = match self.task_configs(&config).await {
            Err(error) if error.is_retriable() => return Err(error.into()),
            task_configs => task_configs.unwrap_or_default(),
        };
        let _guard = self.change_lock.lock().await;
        let configs = self.configs();
        let is_new = configs.connector(name).is_none();
        if !is_new && !may_exist {
            return Err(RestError::new(409, format!("Connector {name} already exists")));
        }
        let changed_settings =
            changed_settings(configs.connector(name).unwrap_or(&Properties::new()), &config);
        let tasks_before = configs.tasks(name).len();
        // A restarted worker of a group applies its files again, which must not undo a resume.
        let target = target.filter(|_| is_new);
        let target_state = target.unwrap_or_else(|| configs.target(name));
        let mut changes: Vec<ConfigRecord> = Vec::new();
        changes.extend(target.map(|target| records::target(name, Some(target))));
        changes.push(records::connector(name, Some(&config)));
        let has_tasks = target_state == TargetState::Started || tasks_before > 0;
        if has_tasks && (is_new || tasks != configs.tasks(name)) {
            changes.extend(records::tasks(name, &tasks));
        }
        self.write(changes).await?;
        let info = if self.is_standalone() {
            self.info(name)
        } else {
            self.info_with_tasks(name, tasks_before)
        };
        Ok(PutResult { is_new, info: info?, changed_settings })
    }

    /// Updates individual settings of a connector. A null value removes the setting.
    ///
    /// # Errors
    /// Fails if the connector does not exist or the resulting configuration is invalid.
    pub async fn patch(&self, name: &str, submitted: SubmittedConfig) -> RestResult<PutResult> {
        let mut config = self.config_of(&self.configs(), name)?.clone();
        for (key, value) in submitted {
            match value {
                Some(value) => config.insert(key, value),
                None => config.remove(&key),
            };
        }
        // As in Kafka, a different `name` is accepted but does not rename the connector.
        let config = config.into_iter().map(|(key, value)| (key, Some(value)));
        self.put_config(Origin::Request, name, config.collect(), None, true).await
    }

    /// Stores the task configurations sent by the worker that owns the connector.
    ///
    /// # Errors
    /// Fails if the connector does not exist or is stopped.
    pub async fn put_tasks(&self, name: &str, tasks: Vec<Properties>) -> RestResult<()> {
        let _guard = self.change_lock.lock().await;
        let configs = self.configs();
        self.check_files(self.config_of(&configs, name)?, &tasks)?;
        if !tasks.is_empty() && configs.target(name) == TargetState::Stopped {
            return Err(RestError::bad_request(format!(
                "Cannot submit non-empty set of task configs for stopped connector {name}"
            )));
        }
        if tasks == configs.tasks(name) {
            return Ok(());
        }
        self.write(records::tasks(name, &tasks)).await
    }

    /// Rejects task configurations that name a file the connector may not access. If internal
    /// requests are unsigned, any client can submit task configurations.
    fn check_files(&self, config: &Properties, tasks: &[Properties]) -> RestResult<()> {
        let class = config.get(CONNECTOR_CLASS).map(|class| class.trim()).unwrap_or_default();
        let Some(plugin) = self.context.plugins.find(class) else { return Ok(()) };
        let resolve = |properties: &Properties| {
            self.context.resolve(properties).unwrap_or_else(|_| properties.clone())
        };
        let worker = &self.context.config;
        let is_disallowed = |task: &Properties| {
            is_disallowed_for_task(worker, plugin, config, task, &resolve(task))
        };
        if tasks.iter().any(is_disallowed) {
            Err(RestError::bad_request(format!(
                "A task uses a different file than its connector, and {PATHS} in the worker's \
                 configuration does not allow it"
            )))
        } else {
            Ok(())
        }
    }

    /// Deletes a connector. Its offsets are retained, so a new connector with the same name resumes
    /// from them.
    ///
    /// # Errors
    /// Fails if the connector does not exist.
    pub async fn delete(&self, name: &str) -> RestResult<()> {
        let _guard = self.change_lock.lock().await;
        self.config_of(&self.configs(), name)?;
        self.write(vec![records::connector(name, None), records::target(name, None)]).await?;
        if self.is_standalone() {
            self.context.statuses.remove_connector(name);
        }
        Ok(())
    }

    /// Starts, pauses or stops a connector. Returns false if it already had this target state.
    ///
    /// # Errors
    /// Fails if the connector does not exist.
    pub async fn set_target(&self, name: &str, target: TargetState) -> RestResult<bool> {
        let _guard = self.change_lock.lock().await;
        let configs = self.configs();
        let Some(config) = configs.connector(name) else {
            return Err(match (self.is_standalone(), target) {
                (true, TargetState::Stopped) => {
                    RestError::internal(format!("No connector `{name}` configured"))
                }
                _ => RestError::not_found(format!("Unknown connector {name}")),
            });
        };
        let mut changes = vec![records::target(name, Some(target))];
        let tasks = match target {
            TargetState::Stopped => Some(Vec::new()),
            // A connector that was stopped, or was created paused, has no tasks yet.
            TargetState::Started => match self.task_configs(config).await {
                Err(error) if error.is_retriable() => return Err(error.into()),
                task_configs => task_configs.ok(),
            },
            TargetState::Paused => None,
        };
        if let Some(tasks) = tasks.filter(|tasks| tasks != configs.tasks(name)) {
            changes.extend(records::tasks(name, &tasks));
        }
        let has_changed = configs.target(name) != target;
        self.write(changes).await?;
        Ok(has_changed)
    }

    /// Restarts a connector and, if requested, its tasks.
    ///
    /// # Errors
    /// Fails if the connector does not exist.
    pub async fn restart(&self, request: RestartRequest) -> RestResult<RestartResult> {
        let name = request.connector.clone();
        if self.configs().connector(&name).is_none() {
            // Kafka's standalone worker responds with 500 to a plain restart of an unknown
            // connector.
            let is_connector_only = !request.include_tasks && !request.only_failed;
            let status = if self.is_standalone() && is_connector_only { 500 } else { 404 };
            return Err(RestError::new(status, format!("Unknown connector: {name}")));
        }
        if !request.include_tasks && !request.only_failed {
            self.restart_local(&request).await;
            return Ok(RestartResult { status: None, includes_connector: true, tasks: Vec::new() });
        }
        let (connector, tasks) = self.restart_targets(&request);
        let response = self.restarting_status(&name, connector, &tasks)?;
        match &self.log {
            Some(log) => log.write(vec![records::restart(&request)]).await?,
            None => self.restart_local(&request).await,
        }
        Ok(RestartResult { status: Some(response), includes_connector: connector, tasks })
    }

    /// Sets a logger's level on all workers in the group. Returns false on a standalone worker.
    ///
    /// # Errors
    /// Fails if the config topic cannot be written.
    pub async fn set_cluster_logger(&self, name: &str, level: &str) -> RestResult<bool> {
        let Some(log) = &self.log else { return Ok(false) };
        log.write(vec![records::logger(name, level)]).await?;
        Ok(true)
    }

    /// Returns whether the request restarts the connector, and which tasks it restarts.
    fn restart_targets(&self, request: &RestartRequest) -> (bool, Vec<usize>) {
        let is_affected = |state: RunState| !request.only_failed || state == RunState::Failed;
        let statuses = &self.context.statuses;
        let connector =
            statuses.connector(&request.connector).is_none_or(|status| is_affected(status.state));
        let tasks = statuses
            .tasks(&request.connector)
            .into_iter()
            .filter(|(_, status)| request.include_tasks && is_affected(status.state));
        (connector, tasks.map(|(task, _)| task).collect())
    }

    /// Applies a restart request to the tasks on this worker.
    pub async fn restart_local(&self, request: &RestartRequest) {
        let (_, tasks) = self.restart_targets(request);
        let tasks: Vec<TaskId> =
            tasks.into_iter().map(|task| TaskId::new(&request.connector, task)).collect();
        self.tasks.lock().await.stop(&tasks).await;
        self.refresh().await;
    }

    /// Restarts a task if it runs on this worker.
    ///
    /// # Errors
    /// Fails if the task does not exist.
    pub async fn restart_task(&self, id: &TaskId) -> RestResult<()> {
        let configs = self.configs();
        if configs.connector(&id.connector).is_none() {
            return Err(if self.is_standalone() {
                RestError::internal(format!(
                    "Failed to start task {id} since it is not a recognizable type (source or sink)"
                ))
            } else {
                RestError::not_found(format!("Unknown connector: {}", id.connector))
            });
        }
        if id.task >= configs.tasks(&id.connector).len() {
            let message = if self.is_standalone() {
                format!("Task {id} not found")
            } else {
                format!("Unknown task: {id}")
            };
            return Err(RestError::not_found(message));
        }
        self.tasks.lock().await.stop(std::slice::from_ref(id)).await;
        self.refresh().await;
        Ok(())
    }
}
