//! Connectors and their tasks, by the REST interface of Kafka Connect.
//!
//! # Layout
//! - `trace`: the cause of a failure, and its records
//! - [`configuration`]: checks and changes of a connector's settings; [`secrets`]: values that are not shown

pub mod configuration;
pub mod secrets;
mod trace;

use std::collections::BTreeSet;

use futures_util::future::try_join;
use ottla_http_client::{Method, escaped};
use serde_json::Value;

pub use self::trace::{FailedRecords, Failure};
use super::{Service, ServiceError, elements, text};

/// Connect's words for states.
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
    /// Status of the connector itself, which runs even if all its tasks have failed.
    pub status: Status,
    pub tasks: Vec<Task>,
    /// Consumer group of a sink.
    pub group: Option<String>,
    /// Topics that a sink names in its configuration. For others see [`used_topics`].
    pub topics: Vec<String>,
    /// Topic for the records that a sink passes over.
    pub dead_letters: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Task {
    pub id: i64,
    pub status: Status,
}

/// Status of a connector or a task.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// Connect's word, such as [`RUNNING`].
    pub state: String,
    pub worker: String,
    pub failure: Option<Failure>,
}

/// An order to a connector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Restarts it with all its tasks.
    Restart,
    Pause,
    Resume,
    Stop,
    /// Removes the offsets of a stopped connector.
    ResetOffsets,
    Delete,
}

impl Connector {
    /// One word for connector and tasks: [`FAILED`] if any has failed, else that of the first which does not run.
    #[must_use]
    pub fn state(&self) -> &str {
        let states = || self.statuses().map(|(_, status)| status.state.as_str());
        let failed = states().find(|state| *state == FAILED);
        failed.or_else(|| states().find(|state| *state != RUNNING)).unwrap_or(RUNNING)
    }

    /// Failures, each with the id of its task; that of the connector itself has none.
    pub fn failures(&self) -> impl Iterator<Item = (Option<i64>, &Failure)> {
        self.statuses().filter_map(|(task, status)| Some((task, status.failure.as_ref()?)))
    }

    /// Topics that a sink reads, with those that it has `used`. One that it has failed on at once is not tracked yet.
    #[must_use]
    pub fn read_topics(&self, used: &[String]) -> Vec<String> {
        let failed = self.failures().flat_map(|(_, failure)| &failure.records);
        let all = self.topics.iter().chain(used).chain(failed.map(|records| &records.topic));
        all.cloned().collect::<BTreeSet<_>>().into_iter().collect()
    }

    fn statuses(&self) -> impl Iterator<Item = (Option<i64>, &Status)> {
        let tasks = self.tasks.iter().map(|task| (Some(task.id), &task.status));
        std::iter::once((None, &self.status)).chain(tasks)
    }

    fn read(name: &str, status: &Value, info: &Value) -> Self {
        let setting = |key: &str| {
            info["config"][key].as_str().map(str::trim).filter(|value| !value.is_empty())
        };
        let task = |task: &Value| Task {
            id: task["id"].as_i64().unwrap_or_default(),
            status: Status::read(task),
        };
        let kind = info["type"].as_str().or(status["type"].as_str()).unwrap_or("unknown");
        let of_sink = |key: &str| setting(key).filter(|_| kind == "sink");
        let group = of_sink("consumer.override.group.id").map(str::to_owned);
        let topics = of_sink("topics").into_iter().flat_map(|topics| topics.split(','));
        Self {
            name: name.to_owned(),
            kind: kind.to_owned(),
            class: setting("connector.class").unwrap_or_default().to_owned(),
            status: Status::read(&status["connector"]),
            tasks: elements(&status["tasks"]).map(task).collect(),
            group: group.or_else(|| (kind == "sink").then(|| format!("connect-{name}"))),
            topics: topics
                .map(str::trim)
                .filter(|one| !one.is_empty())
                .map(str::to_owned)
                .collect(),
            dead_letters: of_sink("errors.deadletterqueue.topic.name").map(str::to_owned),
        }
    }
}

impl Status {
    fn read(status: &Value) -> Self {
        let state = status["state"].as_str().unwrap_or(UNASSIGNED);
        let failure = (state == FAILED).then(|| Failure::read(&text(&status["trace"])));
        Self { state: state.to_owned(), worker: text(&status["worker_id"]), failure }
    }
}

impl Order {
    /// Method and path of the request.
    #[must_use]
    pub fn request(self, connector: &str) -> (Method, String) {
        let (method, step) = match self {
            Self::Restart => (Method::POST, "/restart?includeTasks=true"),
            Self::Pause => (Method::PUT, "/pause"),
            Self::Resume => (Method::PUT, "/resume"),
            Self::Stop => (Method::PUT, "/stop"),
            Self::ResetOffsets => (Method::DELETE, "/offsets"),
            Self::Delete => (Method::DELETE, ""),
        };
        (method, path(connector, step))
    }
}

/// All connectors by name, from one request.
///
/// # Errors
/// The worker does not answer, or refuses.
pub async fn connectors(service: &Service) -> Result<Vec<Connector>, ServiceError> {
    let answer = service.get("/connectors?expand=status&expand=info").await?;
    let named = answer.as_object().ok_or_else(|| service.unreadable("it has no connectors"))?;
    let mut connectors: Vec<_> = named
        .iter()
        .map(|(name, one)| Connector::read(name, &one["status"], &one["info"]))
        .collect();
    connectors.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(connectors)
}

/// One connector.
///
/// # Errors
/// As [`connectors`], or there is no such connector.
pub async fn connector(service: &Service, name: &str) -> Result<Connector, ServiceError> {
    // A connector has its status a moment after it was created.
    let status = async { super::found(service.get(&path(name, "/status")).await) };
    let (info, status) = try_join(service.get(&path(name, "")), status).await?;
    Ok(Connector::read(name, &status.unwrap_or_default(), &info))
}

/// Topics that a connector has read or written so far, unless its configuration names them. None where the worker does
/// not track them.
pub async fn used_topics(service: &Service, connector: &Connector) -> Vec<String> {
    if !connector.topics.is_empty() {
        return Vec::new();
    }
    let answer = service.get(&path(&connector.name, "/topics")).await.unwrap_or_default();
    elements(&answer[&connector.name]["topics"]).map(text).collect()
}

/// Partitions of a connector with their offsets, both as JSON.
///
/// # Errors
/// As [`connector`].
pub async fn offsets(service: &Service, name: &str) -> Result<Vec<(String, String)>, ServiceError> {
    let answer = service.get(&path(name, "/offsets")).await?;
    let pair = |pair: &Value| (pair["partition"].to_string(), pair["offset"].to_string());
    let mut offsets: Vec<_> = elements(&answer["offsets"]).map(pair).collect();
    offsets.sort();
    Ok(offsets)
}

/// Gives an order. Workers carry most of them out after they have answered.
///
/// # Errors
/// As [`connector`].
pub async fn order(service: &Service, name: &str, order: Order) -> Result<(), ServiceError> {
    let (method, path) = order.request(name);
    service.send(method, &path, None).await.map(drop)
}

/// Path of a connector, and of a `step` below it.
#[must_use]
pub fn path(name: &str, step: &str) -> String {
    format!("/connectors/{}{step}", escaped(name))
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
        let sink = Connector::read("out", &status, &info);
        assert_eq!((sink.state(), sink.group.as_deref()), (FAILED, Some("connect-out")));
        assert_eq!(sink.topics, ["a", "b"]);
        let failures: Vec<_> = sink.failures().map(|(task, one)| (task, &*one.cause)).collect();
        assert_eq!(failures, [(Some(1), "no")]);
        assert_eq!(Connector::read("new", &Value::Null, &info).state(), UNASSIGNED);
    }
}
