//! Builds the REST responses that describe connectors and tasks.

use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;

use super::{Herder, RestError, RestResult};
use crate::store::{Configs, RunState, Status, TaskId, records};
use crate::validation::keys::CONNECTOR_CLASS;

fn task_id(connector: &str, task: usize) -> Json {
    Json::object([("connector", Json::from(connector)), ("task", (task as i64).into())])
}

fn status_members(status: &Status) -> Vec<(String, Json)> {
    let mut members = vec![
        ("state".to_owned(), Json::from(status.state.name())),
        ("worker_id".to_owned(), status.worker_id.as_str().into()),
        ("version".to_owned(), Json::text_or_null(status.version.as_deref())),
    ];
    members.extend(status.trace.as_ref().map(|trace| ("trace".to_owned(), trace.as_str().into())));
    members.extend(status.warnings_json().map(|warnings| ("warnings".to_owned(), warnings)));
    members
}

fn task_status(task: usize, status: &Status) -> Json {
    let mut members = vec![("id".to_owned(), Json::Integer(task as i64))];
    members.extend(status_members(status));
    Json::Object(members)
}

impl Herder {
    /// Returns the connector type: `source`, `sink` or `unknown`.
    pub(super) fn kind(&self, config: &Properties) -> &'static str {
        let class = config.get(CONNECTOR_CLASS).map(String::as_str).unwrap_or_default();
        self.context.plugins.find(class).map_or("unknown", |plugin| plugin.kind())
    }

    pub(super) fn config_of<'a>(
        &self,
        configs: &'a Configs,
        name: &str,
    ) -> RestResult<&'a Properties> {
        let missing = || RestError::not_found(format!("Connector {name} not found"));
        configs.connector(name).ok_or_else(missing)
    }

    /// Builds the response to `GET /connectors`, including the sections named in `expand`.
    pub fn list(&self, expand: &[String]) -> Json {
        let configs = self.configs();
        if expand.is_empty() {
            return Json::Array(configs.names().map(Json::from).collect());
        }
        let connector = |name: &str| {
            let mut members = Vec::new();
            for (section, response) in [("status", self.status(name)), ("info", self.info(name))] {
                if expand.iter().any(|one| one == section) {
                    members.extend(response.ok().map(|response| (section, response)));
                }
            }
            Json::object(members)
        };
        Json::object(configs.names().map(|name| (name, connector(name))))
    }

    /// Returns a connector's configuration and task IDs.
    ///
    /// # Errors
    /// Fails if the connector does not exist.
    pub fn info(&self, name: &str) -> RestResult<Json> {
        let tasks = self.configs().tasks(name).len();
        self.info_with_tasks(name, tasks)
    }

    pub(super) fn info_with_tasks(&self, name: &str, tasks: usize) -> RestResult<Json> {
        let configs = self.configs();
        let config = self.config_of(&configs, name)?;
        Ok(Json::object([
            ("name", Json::from(name)),
            ("config", records::properties(config)),
            ("tasks", Json::Array((0..tasks).map(|task| task_id(name, task)).collect())),
            ("type", self.kind(config).into()),
        ]))
    }

    /// Returns a connector's configuration.
    ///
    /// # Errors
    /// Fails if the connector does not exist.
    pub fn config(&self, name: &str) -> RestResult<Json> {
        Ok(records::properties(self.config_of(&self.configs(), name)?))
    }

    /// Returns a connector's task configurations.
    ///
    /// # Errors
    /// Fails if the connector does not exist.
    pub fn tasks(&self, name: &str) -> RestResult<Json> {
        let configs = self.configs();
        self.config_of(&configs, name)?;
        let task = |(number, config): (usize, &Properties)| {
            Json::object([("id", task_id(name, number)), ("config", records::properties(config))])
        };
        Ok(Json::Array(configs.tasks(name).iter().enumerate().map(task).collect()))
    }

    /// Returns the status of a connector and its tasks.
    ///
    /// # Errors
    /// Fails if the connector has no status.
    pub fn status(&self, name: &str) -> RestResult<Json> {
        let missing = || RestError::not_found(format!("No status found for connector {name}"));
        let configs = self.configs();
        // A deleted connector's status briefly outlives its configuration.
        let config = configs.connector(name).ok_or_else(missing)?;
        let status = self.context.statuses.connector(name).ok_or_else(missing)?;
        let tasks = self.context.statuses.tasks(name);
        Ok(Json::object([
            ("name", Json::from(name)),
            ("connector", Json::Object(status_members(&status))),
            (
                "tasks",
                Json::Array(
                    tasks.iter().map(|(task, status)| task_status(*task, status)).collect(),
                ),
            ),
            ("type", self.kind(config).into()),
        ]))
    }

    /// Returns [`status`](Self::status) with the given connector and tasks marked as restarting.
    pub(super) fn restarting_status(
        &self,
        name: &str,
        connector: bool,
        restarted: &[usize],
    ) -> RestResult<Json> {
        let mut response = self.status(name)?;
        let Json::Object(members) = &mut response else { return Ok(response) };
        let restart = |json: &mut Json| {
            if let Json::Object(members) = json
                && let Some((_, state)) = members.iter_mut().find(|(name, _)| name == "state")
            {
                *state = RunState::Restarting.name().into();
            }
        };
        for (name, value) in members {
            match value {
                Json::Array(tasks) if name == "tasks" => {
                    let is_restarted = |task: &&mut Json| {
                        let id = task.get("id").and_then(Json::as_i64);
                        id.is_some_and(|id| restarted.contains(&(id as usize)))
                    };
                    tasks.iter_mut().filter(is_restarted).for_each(restart);
                    // A Kafka worker that forwarded the request rejects unknown fields.
                    for task in tasks {
                        if let Json::Object(members) = task {
                            members.retain(|(name, _)| name != "warnings");
                        }
                    }
                }
                status if name == "connector" && connector => restart(status),
                _ => {}
            }
        }
        Ok(response)
    }

    /// Returns the status of a task.
    ///
    /// # Errors
    /// Fails if the task has no status.
    pub fn task_status(&self, id: &TaskId) -> RestResult<Json> {
        let tasks = self.context.statuses.tasks(&id.connector);
        let found = tasks.iter().find(|(number, _)| *number == id.task);
        let missing = || RestError::not_found(format!("No status found for task {id}"));
        found.map(|(number, status)| task_status(*number, status)).ok_or_else(missing)
    }

    /// Returns the topics that a connector has used.
    pub fn topics(&self, name: &str) -> Json {
        let topics = self.context.statuses.topics(name).into_iter().map(Json::from).collect();
        Json::object([(name, Json::object([("topics", Json::Array(topics))]))])
    }
}
