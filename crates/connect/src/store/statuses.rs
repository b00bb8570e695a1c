//! Connector and task statuses, and the topics they have used.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use ottla_connect_api::json::Json;
use ottla_connect_warnings::{Kind, Warning};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::TaskId;

/// Connector or task state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    Unassigned,
    Running,
    Paused,
    Stopped,
    Failed,
    Restarting,
}

const STATES: [(RunState, &str); 6] = [
    (RunState::Unassigned, "UNASSIGNED"),
    (RunState::Running, "RUNNING"),
    (RunState::Paused, "PAUSED"),
    (RunState::Stopped, "STOPPED"),
    (RunState::Failed, "FAILED"),
    (RunState::Restarting, "RESTARTING"),
];

impl RunState {
    /// Returns the name used in responses.
    pub fn name(self) -> &'static str {
        STATES.iter().find(|(state, _)| *state == self).map_or("", |(_, name)| name)
    }

    fn from_name(name: &str) -> Option<RunState> {
        STATES.iter().find(|(_, known)| *known == name).map(|(state, _)| *state)
    }
}

/// Status of a connector or a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub state: RunState,
    /// Cause of a failure.
    pub trace: Option<String>,
    /// The worker's `host:port`.
    pub worker_id: String,
    /// The group generation in which the status was written.
    pub generation: i32,
    pub version: Option<String>,
    /// Always empty for a connector. Kafka's workers neither write nor read this field.
    pub warnings: Vec<Warning>,
}

impl Status {
    /// Returns the warnings as they appear in records and responses, or `None` if there are none.
    pub fn warnings_json(&self) -> Option<Json> {
        let warnings = self.warnings.iter().map(warning_to_json);
        (!self.warnings.is_empty()).then(|| Json::Array(warnings.collect()))
    }

    /// Returns whether this status comes from a worker that took the task over from `other`'s.
    fn supersedes(&self, other: &Status) -> bool {
        self.worker_id != other.worker_id && self.generation > other.generation
    }

    fn to_json(&self) -> Json {
        let mut members = vec![
            ("state", Json::from(self.state.name())),
            ("trace", Json::text_or_null(self.trace.as_deref())),
            ("worker_id", self.worker_id.as_str().into()),
            ("generation", i64::from(self.generation).into()),
            ("version", Json::text_or_null(self.version.as_deref())),
        ];
        members.extend(self.warnings_json().map(|warnings| ("warnings", warnings)));
        Json::object(members)
    }

    fn from_json(json: &Json) -> Option<Status> {
        let text = |name: &str| json.get(name).and_then(Json::as_str).map(str::to_owned);
        let warnings = json.get("warnings").map(Json::elements).unwrap_or_default();
        Some(Status {
            state: RunState::from_name(json.get("state")?.as_str()?)?,
            trace: text("trace"),
            worker_id: text("worker_id")?,
            generation: json.get("generation")?.as_i64()? as i32,
            version: text("version"),
            warnings: warnings.iter().filter_map(warning_from_json).collect(),
        })
    }
}

fn warning_to_json(warning: &Warning) -> Json {
    let since = warning.since.duration_since(UNIX_EPOCH).unwrap_or_default();
    Json::object([
        ("kind", Json::from(warning.kind.name())),
        ("message", warning.message.as_str().into()),
        ("count", (warning.count as i64).into()),
        ("since", (since.as_millis() as i64).into()),
    ])
}

fn warning_from_json(json: &Json) -> Option<Warning> {
    let number = |name: &str| u64::try_from(json.get(name)?.as_i64()?).ok();
    let kind = json.get("kind")?.as_str()?;
    Some(Warning {
        kind: Kind::ALL.into_iter().find(|known| known.name() == kind)?,
        message: json.get("message")?.as_str()?.to_owned(),
        count: number("count")?,
        since: UNIX_EPOCH.checked_add(Duration::from_millis(number("since")?))?,
    })
}

#[derive(Default)]
struct StatusCache {
    connectors: BTreeMap<String, Status>,
    tasks: BTreeMap<TaskId, Status>,
    /// The last status written for each task that is running or paused on this worker.
    own_tasks: BTreeMap<TaskId, Status>,
    topics: BTreeMap<String, BTreeSet<String>>,
}

/// A status topic record.
pub type StatusRecord = (String, Option<Json>);

/// The maximum number of records queued for the status topic.
pub const STATUSES_MAX: usize = 10_000;

/// The number of queued records at which updates that can wait are held back.
const CONGESTED_AT: usize = 100;

/// All statuses. In distributed mode, an update is written to the status topic and takes effect
/// when it is read back.
#[derive(Default)]
pub struct StatusStore {
    cache: Mutex<StatusCache>,
    /// Records for the status topic.
    log: Option<mpsc::Sender<StatusRecord>>,
}

impl StatusStore {
    /// Creates a store that writes to the status topic.
    pub fn with_log(log: mpsc::Sender<StatusRecord>) -> Self {
        Self { cache: Mutex::default(), log: Some(log) }
    }

    fn write(&self, key: String, value: Option<Json>) {
        if let Some(log) = &self.log
            && let Err(error) = log.try_send((key, value))
        {
            tracing::warn!(%error, "cannot write to the status topic");
        }
    }

    /// Returns whether records are piling up because the status topic cannot be written.
    pub fn is_congested(&self) -> bool {
        self.log.as_ref().is_some_and(|log| log.max_capacity() - log.capacity() >= CONGESTED_AT)
    }

    /// Returns a connector's status.
    pub fn connector(&self, name: &str) -> Option<Status> {
        self.cache.lock().connectors.get(name).cloned()
    }

    /// Returns the statuses of a connector's tasks.
    pub fn tasks(&self, connector: &str) -> Vec<(usize, Status)> {
        let known = self.cache.lock();
        let tasks = known.tasks.iter().filter(|(id, _)| id.connector == connector);
        tasks.map(|(id, status)| (id.task, status.clone())).collect()
    }

    /// Returns the statuses of a worker's tasks.
    pub fn tasks_on(&self, worker_id: &str) -> Vec<(TaskId, Status)> {
        let known = self.cache.lock();
        let tasks = known.tasks.iter().filter(|(_, status)| status.worker_id == worker_id);
        tasks.map(|(id, status)| (id.clone(), status.clone())).collect()
    }

    /// Sets a connector's status.
    pub fn set_connector(&self, name: &str, status: Status) {
        self.write(format!("status-connector-{name}"), Some(status.to_json()));
        if self.log.is_none() {
            self.cache.lock().connectors.insert(name.to_owned(), status);
        }
    }

    /// Sets a task's status.
    pub fn set_task(&self, id: &TaskId, status: Status) {
        let mut known = self.cache.lock();
        self.write(format!("status-task-{id}"), Some(status.to_json()));
        if self.log.is_none() {
            known.tasks.insert(id.clone(), status);
        } else if matches!(status.state, RunState::Running | RunState::Paused) {
            known.own_tasks.insert(id.clone(), status);
        } else {
            known.own_tasks.remove(id);
        }
    }

    /// Sets a task's status, unless another worker has already taken the task over.
    pub fn set_task_if_owned(&self, id: &TaskId, status: Status) {
        let is_taken =
            self.cache.lock().tasks.get(id).is_some_and(|known| known.supersedes(&status));
        if is_taken {
            self.cache.lock().own_tasks.remove(id);
        } else {
            self.set_task(id, status);
        }
    }

    /// Removes the status of a local task, even if its final status has not been read back yet.
    pub fn remove_task(&self, id: &TaskId) {
        self.cache.lock().tasks.remove(id);
        self.write(format!("status-task-{id}"), None);
    }

    /// Removes the statuses of tasks numbered `count` or higher.
    pub fn remove_tasks(&self, connector: &str, count: usize) {
        let mut known = self.cache.lock();
        known.tasks.retain(|id, _| {
            let is_removed = id.connector == connector && id.task >= count;
            if is_removed {
                self.write(format!("status-task-{id}"), None);
            }
            !is_removed
        });
    }

    /// Removes a connector's status, task statuses and active topics.
    pub fn remove_connector(&self, name: &str) {
        self.remove_tasks(name, 0);
        self.reset_topics(name);
        if self.cache.lock().connectors.remove(name).is_some() {
            self.write(format!("status-connector-{name}"), None);
        }
    }

    /// Returns the topics that a connector has used.
    pub fn topics(&self, connector: &str) -> Vec<String> {
        let known = self.cache.lock();
        known
            .topics
            .get(connector)
            .map(|topics| topics.iter().cloned().collect())
            .unwrap_or_default()
    }

    /// Returns the connectors that are known to use a topic.
    pub fn connectors_of(&self, topic: &str) -> Vec<String> {
        let known = self.cache.lock();
        let users = known.topics.iter().filter(|(_, topics)| topics.contains(topic));
        users.map(|(connector, _)| connector.clone()).collect()
    }

    /// True if a connector is known to use a topic.
    pub fn has_topic(&self, id: &TaskId, topic: &str) -> bool {
        let known = self.cache.lock();
        known.topics.get(&id.connector).is_some_and(|topics| topics.contains(topic))
    }

    /// Records that a task has used a topic.
    pub fn add_topic(&self, id: &TaskId, topic: &str, now_ms: i64) {
        let mut known = self.cache.lock();
        known.topics.entry(id.connector.clone()).or_default().insert(topic.to_owned());
        let value = Json::object([
            ("name", Json::from(topic)),
            ("connector", id.connector.as_str().into()),
            ("task", (id.task as i64).into()),
            ("discoverTimestamp", now_ms.into()),
        ]);
        let key = format!("status-topic-{topic}:connector-{}", id.connector);
        self.write(key, Some(Json::object([("topic", value)])));
    }

    /// Clears a connector's active topics.
    pub fn reset_topics(&self, connector: &str) {
        for topic in self.cache.lock().topics.remove(connector).unwrap_or_default() {
            self.write(format!("status-topic-{topic}:connector-{connector}"), None);
        }
    }

    /// Applies a record from the status topic.
    pub fn apply(&self, key: &str, value: Option<&Json>) {
        let status = value.and_then(Status::from_json);
        let mut known = self.cache.lock();
        if let Some(name) = key.strip_prefix("status-connector-") {
            match status {
                Some(status) => known.connectors.insert(name.to_owned(), status),
                None => known.connectors.remove(name),
            };
        } else if let Some((name, task)) =
            key.strip_prefix("status-task-").and_then(|id| id.rsplit_once('-'))
        {
            let Ok(task) = task.parse() else { return };
            let id = TaskId::new(name, task);
            // The writes of a former owner arrive late if it was cut off from the brokers.
            if let (Some(own), Some(status)) = (known.own_tasks.get(&id), &status)
                && own.supersedes(status)
            {
                self.write(key.to_owned(), Some(own.to_json()));
            }
            match status {
                Some(status) => known.tasks.insert(id, status),
                None => known.tasks.remove(&id),
            };
        } else if let Some((topic, name)) =
            key.strip_prefix("status-topic-").and_then(|id| id.split_once(":connector-"))
        {
            let topics = known.topics.entry(name.to_owned()).or_default();
            match value {
                Some(_) => topics.insert(topic.to_owned()),
                None => topics.remove(topic),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(state: RunState, worker_id: &str, generation: i32) -> Status {
        let worker_id = worker_id.to_owned();
        Status { state, trace: None, worker_id, generation, version: None, warnings: Vec::new() }
    }

    #[test]
    fn a_running_task_restores_its_status_only_after_a_former_owners_write() {
        for (state, other_generation, expected) in [
            (RunState::Running, 1, "this"),
            (RunState::Running, 3, "other"),
            (RunState::Unassigned, 1, "other"),
        ] {
            let (log, mut written) = mpsc::channel(10);
            let this = StatusStore::with_log(log.clone());
            let other = StatusStore::with_log(log);
            let id = TaskId::new("c", 0);
            this.set_task(&id, status(state, "this", 2));
            other.set_task(&id, status(RunState::Running, "other", other_generation));
            while let Ok((key, value)) = written.try_recv() {
                this.apply(&key, value.as_ref());
                other.apply(&key, value.as_ref());
            }
            assert_eq!(other.tasks("c")[0].1.worker_id, expected);
        }
    }
}
