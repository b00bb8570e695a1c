//! Manages connectors and their tasks through the Kafka Connect REST API.

pub(crate) mod config_topic;
pub mod configuration;
pub mod secrets;
pub(crate) mod status_topic;
mod trace;

use std::collections::BTreeSet;

use futures_util::future::try_join;
use ottla_http_client::{Method, escaped};
use serde_json::Value;

pub use self::trace::{FailedRecords, Failure};
use super::{Service, ServiceError, elements, text};
use crate::records::{HIDDEN_REASON, Masks};

/// The protocol type of a group of workers.
pub(crate) const CONNECT_PROTOCOL: &str = "connect";

/// Kafka Connect's state names.
pub const RUNNING: &str = "RUNNING";
pub const FAILED: &str = "FAILED";
pub const PAUSED: &str = "PAUSED";
pub const STOPPED: &str = "STOPPED";
const UNASSIGNED: &str = "UNASSIGNED";

/// A connector with its tasks.
#[derive(Clone, Debug, Default)]
pub struct Connector {
    pub name: String,
    /// `source`, `sink` or `unknown`.
    pub kind: String,
    pub class: String,
    /// Status of the connector instance, which can be running even if all its tasks have failed.
    pub status: Status,
    pub tasks: Vec<Task>,
    /// A sink's consumer group.
    pub group: Option<String>,
    /// Topics listed in a sink's configuration. For other topics, see [`active_topics`].
    pub topics: Vec<String>,
    /// A sink's dead-letter queue topic.
    pub dead_letter_topic: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Task {
    pub id: i64,
    pub status: Status,
}

/// Status of a connector or a task.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// Connect's state name, such as [`RUNNING`].
    pub state: String,
    pub worker: String,
    pub failure: Option<Failure>,
    /// Only tasks on Ottla's workers have warnings.
    pub warnings: Vec<Warning>,
}

/// Something that a task is retrying, has skipped or cannot deliver.
#[derive(Clone, Debug)]
pub struct Warning {
    pub kind: WarningKind,
    pub message: String,
    pub count: u64,
    pub since_ms: i64,
}

/// The effect of a warning on the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WarningKind {
    Retrying,
    Skipped,
    Condition,
}

/// An action on a connector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectorAction {
    /// Restarts the connector and all its tasks.
    Restart,
    Pause,
    Resume,
    Stop,
    /// Removes a stopped connector's offsets.
    ResetOffsets,
    Delete,
}

impl Connector {
    /// Returns the combined state of the connector and its tasks: [`FAILED`] if any has failed,
    /// otherwise the state of the first that is not running.
    #[must_use]
    pub fn state(&self) -> &str {
        let states = || self.statuses().map(|(_, status)| status.state.as_str());
        let failed = states().find(|state| *state == FAILED);
        failed.or_else(|| states().find(|state| *state != RUNNING)).unwrap_or(RUNNING)
    }

    /// Returns all failures with their task IDs. The ID is `None` for the connector itself.
    pub fn failures(&self) -> impl Iterator<Item = (Option<i64>, &Failure)> {
        self.statuses().filter_map(|(task, status)| Some((task, status.failure.as_ref()?)))
    }

    /// Returns all warnings with their task IDs.
    pub fn warnings(&self) -> impl Iterator<Item = (i64, &Warning)> {
        self.tasks
            .iter()
            .flat_map(|task| task.status.warnings.iter().map(|warning| (task.id, warning)))
    }

    /// Returns a sink's input topics: configured topics, `used` topics, and topics named in
    /// failures. The worker does not track a topic on which the sink failed immediately.
    #[must_use]
    pub fn read_topics(&self, used: &[String]) -> Vec<String> {
        let failed = self.failures().flat_map(|(_, failure)| &failure.records);
        let all = self.topics.iter().chain(used).chain(failed.map(|records| &records.topic));
        all.cloned().collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Hides the messages of a sink's tasks if they may quote a masked record.
    pub fn hide_reasons(&mut self, masks: &Masks) {
        // The inputs are unknown with `topics.regex`, and for a connector from the status topic.
        let has_unknown_inputs = self.kind != "source" && self.topics.is_empty();
        if masks.is_empty() || !has_unknown_inputs && !masks.covers_any(&self.read_topics(&[])) {
            return;
        }
        for status in self.tasks.iter_mut().map(|task| &mut task.status) {
            let failure =
                status.failure.iter_mut().flat_map(|one| [&mut one.cause, &mut one.trace]);
            let warnings = status.warnings.iter_mut().map(|warning| &mut warning.message);
            failure.chain(warnings).for_each(|text| HIDDEN_REASON.clone_into(text));
        }
    }

    fn statuses(&self) -> impl Iterator<Item = (Option<i64>, &Status)> {
        let tasks = self.tasks.iter().map(|task| (Some(task.id), &task.status));
        std::iter::once((None, &self.status)).chain(tasks)
    }

    fn from_json(name: &str, status: &Value, info: &Value) -> Self {
        let setting = |key: &str| {
            info["config"][key].as_str().map(str::trim).filter(|value| !value.is_empty())
        };
        let task = |task: &Value| Task {
            id: task["id"].as_i64().unwrap_or_default(),
            status: Status::from_json(task),
        };
        let kind = info["type"].as_str().or(status["type"].as_str()).unwrap_or("unknown");
        let sink_setting = |key: &str| setting(key).filter(|_| kind == "sink");
        let group = sink_setting("consumer.override.group.id").map(str::to_owned);
        let topics = sink_setting("topics").into_iter().flat_map(|topics| topics.split(','));
        Self {
            name: name.to_owned(),
            kind: kind.to_owned(),
            class: setting("connector.class").unwrap_or_default().to_owned(),
            status: Status::from_json(&status["connector"]),
            tasks: elements(&status["tasks"]).map(task).collect(),
            group: group.or_else(|| (kind == "sink").then(|| format!("connect-{name}"))),
            topics: topics
                .map(str::trim)
                .filter(|item| !item.is_empty())
                .map(str::to_owned)
                .collect(),
            dead_letter_topic: sink_setting("errors.deadletterqueue.topic.name").map(str::to_owned),
        }
    }
}

impl Status {
    fn from_json(status: &Value) -> Self {
        let state = status["state"].as_str().unwrap_or(UNASSIGNED);
        let failure = (state == FAILED).then(|| Failure::read(&text(&status["trace"])));
        let warnings = elements(&status["warnings"]).map(Warning::from_json).collect();
        Self { state: state.to_owned(), worker: text(&status["worker_id"]), failure, warnings }
    }
}

impl Warning {
    fn from_json(warning: &Value) -> Self {
        Self {
            kind: match warning["kind"].as_str() {
                Some("retrying") => WarningKind::Retrying,
                Some("skipped") => WarningKind::Skipped,
                _ => WarningKind::Condition,
            },
            message: secrets::without_secrets(&text(&warning["message"])),
            count: warning["count"].as_u64().unwrap_or(1),
            since_ms: warning["since"].as_i64().unwrap_or_default(),
        }
    }
}

impl ConnectorAction {
    /// Returns the HTTP method and path for this action.
    #[must_use]
    pub fn request(self, connector: &str) -> (Method, String) {
        let (method, suffix) = match self {
            Self::Restart => (Method::POST, "/restart?includeTasks=true"),
            Self::Pause => (Method::PUT, "/pause"),
            Self::Resume => (Method::PUT, "/resume"),
            Self::Stop => (Method::PUT, "/stop"),
            Self::ResetOffsets => (Method::DELETE, "/offsets"),
            Self::Delete => (Method::DELETE, ""),
        };
        (method, path(connector, suffix))
    }
}

/// Fetches all connectors in one request, sorted by name.
///
/// # Errors
/// Fails if the worker does not respond or rejects the request.
pub async fn connectors(service: &Service) -> Result<Vec<Connector>, ServiceError> {
    let response = service.get("/connectors?expand=status&expand=info").await?;
    let named =
        response.as_object().ok_or_else(|| service.invalid_response("it has no connectors"))?;
    let mut connectors: Vec<_> = named
        .iter()
        .map(|(name, item)| Connector::from_json(name, &item["status"], &item["info"]))
        .collect();
    connectors.sort_by(|item, other| item.name.cmp(&other.name));
    Ok(connectors)
}

/// Fetches one connector.
///
/// # Errors
/// Same as [`connectors`]. Also fails if the connector does not exist.
pub async fn connector(service: &Service, name: &str) -> Result<Connector, ServiceError> {
    // A newly created connector briefly has no status.
    let status = async { super::optional(service.get(&path(name, "/status")).await) };
    let (info, status) = try_join(service.get(&path(name, "")), status).await?;
    Ok(Connector::from_json(name, &status.unwrap_or_default(), &info))
}

/// Returns the topics that a connector has read or written so far. The list is empty if the
/// configuration already lists the topics, or if the worker does not track topics.
pub async fn active_topics(service: &Service, connector: &Connector) -> Vec<String> {
    if !connector.topics.is_empty() {
        return Vec::new();
    }
    let response = service.get(&path(&connector.name, "/topics")).await.unwrap_or_default();
    elements(&response[&connector.name]["topics"]).map(text).collect()
}

/// Returns a connector's partitions and offsets, both as JSON.
///
/// # Errors
/// Same as [`connector`].
pub async fn offsets(service: &Service, name: &str) -> Result<Vec<(String, String)>, ServiceError> {
    let response = service.get(&path(name, "/offsets")).await?;
    let pair = |pair: &Value| (pair["partition"].to_string(), pair["offset"].to_string());
    let mut offsets: Vec<_> = elements(&response["offsets"]).map(pair).collect();
    offsets.sort();
    Ok(offsets)
}

/// Requests an action. Workers perform most actions asynchronously, after responding.
///
/// # Errors
/// Same as [`connector`].
pub async fn perform(
    service: &Service,
    name: &str,
    action: ConnectorAction,
) -> Result<(), ServiceError> {
    let (method, path) = action.request(name);
    service.send(method, &path, None).await.map(drop)
}

/// Returns a connector's URL path, with `suffix` appended.
#[must_use]
pub fn path(name: &str, suffix: &str) -> String {
    format!("/connectors/{}{suffix}", escaped(name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_running_connector_with_a_failed_task_has_failed() {
        let tasks =
            json!([{"id": 0, "state": "PAUSED"}, {"id": 1, "state": "FAILED", "trace": "a.B: no"}]);
        let status = json!({"connector": {"state": "RUNNING"}, "tasks": tasks});
        let info = json!({"type": "sink", "config": {"topics": "a, b,"}});
        let sink = Connector::from_json("out", &status, &info);
        assert_eq!((sink.state(), sink.group.as_deref()), (FAILED, Some("connect-out")));
        assert_eq!(sink.topics, ["a", "b"]);
        let failures: Vec<_> = sink.failures().map(|(task, item)| (task, &*item.cause)).collect();
        assert_eq!(failures, [(Some(1), "no")]);
        assert_eq!(Connector::from_json("new", &Value::Null, &info).state(), UNASSIGNED);
    }
}
