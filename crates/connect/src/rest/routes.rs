//! Dispatches REST requests, with one match arm per endpoint.

use std::sync::Arc;

use ottla_audit::Resource;
use ottla_client::admin::DescribeClusterOptions;
use ottla_connect_api::json::Json;
use ottla_http_client::HttpClient;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::audit::connector;
use super::loggers::Loggers;
use super::{Request, RestResponse, bodies, health, metrics};
use crate::group::{Membership, check_signature, forward};
use crate::herder::{Herder, PutResult, RestError, RestResult, RestartResult};
use crate::plugins::VERSION;
use crate::store::{RestartRequest, TargetState, TaskId};
use crate::validation;
use crate::validation::keys::CONNECTOR_CLASS;

/// Characters that must be percent-encoded in a `Location` URL.
const LOCATION_ENCODE_SET: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'%')
    .add(b'<')
    .add(b'>')
    .add(b'?')
    .add(b'`')
    .add(b'{')
    .add(b'}');

/// Returns the methods allowed for a path, or an empty list if the path is unknown.
pub fn methods(path: &[&str]) -> &'static [&'static str] {
    match path {
        [] | ["health" | "metrics" | "connector-plugins"] | ["admin", "loggers"] => &["GET"],
        ["connectors"] => &["GET", "POST"],
        ["connectors", _] => &["GET", "DELETE"],
        ["connectors", _, "config"] => &["GET", "PUT", "PATCH"],
        ["connectors", _, "status" | "topics"] => &["GET"],
        ["connectors", _, "tasks"] => &["GET", "POST"],
        ["connectors", _, "restart"] => &["POST"],
        ["connectors", _, "pause" | "resume" | "stop" | "fence"] => &["PUT"],
        ["connectors", _, "topics", "reset"] => &["PUT"],
        ["connectors", _, "offsets"] => &["GET", "PATCH", "DELETE"],
        ["connectors", _, "tasks", task, "status"] if task.parse::<i32>().is_ok() => &["GET"],
        ["connectors", _, "tasks", task, "restart"] if task.parse::<i32>().is_ok() => &["POST"],
        ["connector-plugins", _, "config"] => &["GET"],
        ["connector-plugins", _, "config", "validate"] => &["PUT"],
        ["admin", "loggers", _] => &["GET", "PUT"],
        _ => &[],
    }
}

/// Returns whether this is an internal request between workers, which is authenticated by signature
/// instead of user credentials.
pub fn is_internal(method: &str, path: &[&str]) -> bool {
    matches!(
        (method, path),
        ("POST", ["connectors", _, "tasks"]) | ("PUT", ["connectors", _, "fence"])
    )
}

/// The state that the endpoints need.
pub struct Api {
    pub herder: Arc<Herder>,
    pub loggers: Arc<Loggers>,
    /// `None` in a standalone worker.
    pub membership: Option<Arc<Membership>>,
}

impl Api {
    /// Handles a request.
    pub async fn handle(&self, request: &Request) -> RestResponse {
        let mismatch = self.membership.as_ref().and_then(|membership| membership.mismatch());
        let response = match (self.worker_for(request).await, mismatch) {
            (None, _) => self.route(request).await,
            (Some(_), Some(mismatch)) => Err(RestError::internal(mismatch)),
            (Some(url), None) => match request.parameters("forward").first().map(String::as_str) {
                None => forward(self.client(), &url, request, true).await,
                Some("true") => forward(self.client(), &url, request, false).await,
                Some(_) => Err(RestError::new(
                    409,
                    "Cannot complete request because of a conflicting operation (e.g. worker rebalance)",
                )),
            },
        };
        response.unwrap_or_else(RestResponse::from)
    }

    fn client(&self) -> &HttpClient {
        &self.herder.context.config.rest.client
    }

    /// Returns the URL to forward a request to, or `None` to handle it locally. Changes go to the
    /// leader, and a task restart goes to the worker that runs the task.
    async fn worker_for(&self, request: &Request) -> Option<String> {
        let membership = self.membership.as_ref()?;
        let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
        let url = match (request.method.as_str(), path.as_slice()) {
            ("GET", _) | (_, ["connectors", _, "topics", "reset"]) => return None,
            ("POST", ["connectors", name, "tasks", task, "restart"]) => {
                let task = task.parse::<usize>().ok()?;
                let tasks = self.herder.context.statuses.tasks(name);
                let (_, status) = tasks.into_iter().find(|(number, _)| *number == task)?;
                self.herder.context.url_of(&status.worker_id)
            }
            (_, ["connectors", ..]) => membership.leader_url().await,
            _ => return None,
        };
        (url != self.herder.context.url()).then_some(url)
    }

    async fn route(&self, request: &Request) -> RestResult<RestResponse> {
        let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
        let herder = &self.herder;
        let body = &request.body;
        let task = |name: &str, task: &str, missing: &str| match task.parse() {
            Ok(number) => Ok(TaskId::new(name, number)),
            // The route also matches negative task numbers.
            Err(_) => Err(RestError::not_found(format!("{missing} {name}-{task}"))),
        };
        Ok(match (request.method.as_str(), path.as_slice()) {
            ("GET", []) => self.root().await?,
            ("GET", ["health"]) => RestResponse::ok(health(
                "healthy",
                "Worker has completed startup and is ready to handle requests.",
            )),
            ("GET", ["metrics"]) => metrics::response(&herder.context),
            ("GET", ["connectors"]) => RestResponse::ok(herder.list(&request.parameters("expand"))),
            ("POST", ["connectors"]) => {
                let new = bodies::new_connector(body)?;
                created(
                    request,
                    &new.name,
                    herder.put(&new.name, new.config, new.target, false).await?,
                )
            }
            ("GET", ["connectors", name]) => RestResponse::ok(herder.info(name)?),
            ("DELETE", ["connectors", name]) => {
                herder.delete(name).await?;
                RestResponse::empty(204)
            }
            ("GET", ["connectors", name, "config"]) => RestResponse::ok(herder.config(name)?),
            ("PUT", ["connectors", name, "config"]) => {
                created(request, name, herder.put(name, bodies::config(body)?, None, true).await?)
            }
            ("PATCH", ["connectors", name, "config"]) => {
                created(request, name, herder.patch(name, bodies::config(body)?).await?)
            }
            ("GET", ["connectors", name, "status"]) => RestResponse::ok(herder.status(name)?),
            ("GET", ["connectors", name, "tasks"]) => RestResponse::ok(herder.tasks(name)?),
            ("POST", ["connectors", name, "tasks"]) => {
                let tasks = bodies::tasks(body)?;
                self.check_worker(request, "externally setting task configurations")?;
                herder.put_tasks(name, tasks).await?;
                RestResponse::empty(204)
            }
            ("PUT", ["connectors", name, "fence"]) => {
                self.check_worker(request, "exactly-once source connectors")?;
                herder.fence(name).await?;
                RestResponse::empty(204)
            }
            ("GET", ["connectors", name, "tasks", number, "status"]) => RestResponse::ok(
                herder.task_status(&task(name, number, "No status found for task")?)?,
            ),
            ("POST", ["connectors", name, "tasks", number, "restart"]) => {
                herder.restart_task(&task(name, number, "Unknown task:")?).await?;
                RestResponse::empty(204)
            }
            ("POST", ["connectors", name, "restart"]) => {
                let restart = RestartRequest {
                    connector: (*name).to_owned(),
                    include_tasks: request.flag("includeTasks"),
                    only_failed: request.flag("onlyFailed"),
                };
                restarted(name, herder.restart(restart).await?)
            }
            ("PUT", ["connectors", name, state @ ("pause" | "resume" | "stop")]) => {
                let (target, status) = match *state {
                    "pause" => (TargetState::Paused, 202),
                    "resume" => (TargetState::Started, 202),
                    _ => (TargetState::Stopped, 204),
                };
                let has_changed = herder.set_target(name, target).await?;
                RestResponse::empty(status).with_changes(has_changed.then(|| connector(name)))
            }
            ("GET", ["connectors", name, "topics"]) => {
                self.check_tracking("topic.tracking.enable", "Topic tracking is disabled.")?;
                RestResponse::ok(herder.topics(name))
            }
            ("PUT", ["connectors", name, "topics", "reset"]) => {
                self.check_tracking("topic.tracking.enable", "Topic tracking is disabled.")?;
                self.check_tracking(
                    "topic.tracking.allow.reset",
                    "Topic tracking reset is disabled.",
                )?;
                herder.context.statuses.reset_topics(name);
                RestResponse::empty(202)
            }
            ("GET", ["connectors", name, "offsets"]) => {
                RestResponse::ok(herder.offsets(name).await?)
            }
            ("PATCH", ["connectors", name, "offsets"]) => {
                RestResponse::ok(herder.alter_offsets(name, Some(bodies::offsets(body)?)).await?)
            }
            ("DELETE", ["connectors", name, "offsets"]) => {
                RestResponse::ok(herder.alter_offsets(name, None).await?)
            }
            ("GET", ["connector-plugins"]) => {
                let connectors_only = request.parameters("connectorsOnly");
                let with_all =
                    connectors_only.first().is_some_and(|only| !only.eq_ignore_ascii_case("true"));
                RestResponse::ok(herder.context.plugins.list(with_all))
            }
            ("GET", ["connector-plugins", plugin, "config"]) => self.definition(plugin, request)?,
            ("PUT", ["connector-plugins", plugin, "config", "validate"]) => {
                self.validate(plugin, request).await?
            }
            ("GET", ["admin", "loggers"]) => self.loggers.list(),
            ("GET", ["admin", "loggers", logger]) => self.loggers.get(logger)?,
            ("PUT", ["admin", "loggers", logger]) => self.set_logger(logger, request).await?,
            _ => return Err(RestError::not_found("HTTP 404 Not Found")),
        })
    }

    async fn root(&self) -> RestResult<RestResponse> {
        let cluster = self
            .herder
            .admin()
            .describe_cluster(DescribeClusterOptions::default())
            .await
            .map_err(|error| RestError::internal(error.to_string()))?;
        Ok(RestResponse::ok(Json::object([
            ("version", Json::from(VERSION)),
            ("commit", env!("CARGO_PKG_VERSION").into()),
            ("kafka_cluster_id", cluster.cluster_id.into()),
        ])))
    }

    /// Verifies that a request comes from another worker.
    fn check_worker(&self, request: &Request, what: &str) -> RestResult<()> {
        let Some(cluster) = &self.herder.context.config.cluster else {
            let message = format!("Kafka Connect in standalone mode does not support {what}.");
            return Err(RestError::internal(message));
        };
        // Older protocols do not sign requests.
        if cluster.protocol != "sessioned" {
            return Ok(());
        }
        let configs = self.herder.configs();
        check_signature(configs.session_key(), request.signature.as_ref(), &request.body)
    }

    fn check_tracking(&self, key: &str, message: &str) -> RestResult<()> {
        let value = self.herder.context.config.properties.get(key);
        if value.is_some_and(|value| value.trim().eq_ignore_ascii_case("false")) {
            Err(RestError::new(403, message))
        } else {
            Ok(())
        }
    }

    fn definition(&self, plugin: &str, request: &Request) -> RestResult<RestResponse> {
        if let Some(connector) = self.herder.context.plugins.find(plugin) {
            let version = request.parameters("version").into_iter().next().unwrap_or_default();
            if let Some(error) = validation::version_error(connector, &version) {
                return Err(RestError::bad_request(error));
            }
            return Ok(RestResponse::ok(validation::definitions(&validation::definition(
                connector,
            ))));
        }
        match validation::definition_of_step(&self.herder.context.plugins, plugin) {
            Some(keys) => Ok(RestResponse::ok(validation::definitions(&keys))),
            None => Err(RestError::not_found(format!("Unknown plugin {plugin}."))),
        }
    }

    async fn validate(&self, plugin: &str, request: &Request) -> RestResult<RestResponse> {
        const CLASS: &str = "org.apache.kafka.connect.runtime.rest.errors.BadRequestException";
        let submitted = bodies::config(&request.body)?;
        let normal = |name: &str| match name.strip_suffix("Connector") {
            Some(short) if !short.is_empty() => short.to_owned(),
            _ => name.to_owned(),
        };
        let included = submitted
            .iter()
            .rev()
            .find(|(key, _)| key == CONNECTOR_CLASS)
            .and_then(|(_, class)| class.as_deref());
        if let Some(included) =
            included.filter(|included| !normal(included).ends_with(&normal(plugin)))
        {
            return Err(RestError::bad_request(format!(
                "Included connector type {included} does not match request type {plugin}"
            )));
        }
        let validation = self.herder.validate(&submitted).await;
        // Kafka prefixes this message with its exception class, or with two classes for an unknown
        // connector.
        let wrapped = |error: RestError| {
            let classes = match (error.status, included) {
                (500, _) => "org.apache.kafka.common.config.ConfigException: ".to_owned(),
                (_, None) => format!("{CLASS}: "),
                (_, Some(_)) => {
                    format!("{CLASS}: org.apache.kafka.connect.errors.ConnectException: ")
                }
            };
            RestError::internal(format!("{classes}{}", error.message))
        };
        Ok(RestResponse::ok(validation.map_err(wrapped)?.to_json()))
    }

    async fn set_logger(&self, logger: &str, request: &Request) -> RestResult<RestResponse> {
        let level = Loggers::level(&request.body)?;
        let is_for_all =
            request.parameters("scope").iter().any(|scope| scope.eq_ignore_ascii_case("cluster"));
        if is_for_all {
            if !self.herder.set_cluster_logger(logger, &level).await? {
                self.loggers.set(logger, &level);
            }
            let change = Resource::new("logger", logger).with_change("set on all workers");
            return Ok(RestResponse::empty(204).with_changes([change]));
        }
        let changed = self.loggers.set(logger, &level);
        let changes: Vec<_> = changed.iter().map(|name| Resource::new("logger", name)).collect();
        let names = Json::Array(changed.into_iter().map(Json::from).collect());
        Ok(RestResponse::ok(names).with_changes(changes))
    }
}

fn created(request: &Request, name: &str, written: PutResult) -> RestResponse {
    let prefix = if written.is_new { "create, " } else { "" };
    let change = written
        .changed_settings
        .map(|settings| connector(name).with_change(format!("{prefix}{settings}")));
    let response = RestResponse::ok(written.info).with_changes(change);
    if !written.is_new {
        return response;
    }
    let protocol = request.protocol;
    let host = &request.host;
    let location = format!(
        "{protocol}://{host}/connectors/{}",
        utf8_percent_encode(name, LOCATION_ENCODE_SET)
    );
    RestResponse { status: 201, location: Some(location), ..response }
}

fn restarted(name: &str, result: RestartResult) -> RestResponse {
    let own = result.includes_connector.then(|| "restart the connector".to_owned());
    let tasks = result.tasks.iter().map(|task| format!("restart task {task}"));
    let steps: Vec<String> = own.into_iter().chain(tasks).collect();
    let response = match result.status {
        Some(status) => RestResponse { status: 202, ..RestResponse::ok(status) },
        None => RestResponse::empty(204),
    };
    response
        .with_changes((!steps.is_empty()).then(|| connector(name).with_change(steps.join(", "))))
}
