//! Connector configurations, target states and task configurations. The state changes only through
//! [`Configs::apply`], which takes records in the format of Kafka's config topic. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;

use super::TaskId;

/// A config topic record as key and value. A `None` value is a tombstone.
pub type ConfigRecord = (String, Option<Json>);

/// The connector state that a user has requested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TargetState {
    #[default]
    Started,
    Paused,
    Stopped,
}

impl TargetState {
    /// Parses the `initial_state` of a new connector, ignoring case.
    pub fn from_initial_state(name: &str) -> Option<Self> {
        match name.to_uppercase().as_str() {
            "RUNNING" => Some(Self::Started),
            "PAUSED" => Some(Self::Paused),
            "STOPPED" => Some(Self::Stopped),
            _ => None,
        }
    }
}

/// A request to restart a connector and its tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestartRequest {
    pub connector: String,
    pub include_tasks: bool,
    pub only_failed: bool,
}

/// The effect of applying a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A connector was created or reconfigured.
    Connector(String),
    Removed(String),
    /// A connector's tasks have changed.
    Tasks(String),
    Target(String),
    Restart(RestartRequest),
    Logger {
        name: String,
        level: String,
    },
}

/// All connectors on a worker or in a group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Configs {
    connectors: BTreeMap<String, Properties>,
    targets: BTreeMap<String, TargetState>,
    tasks: BTreeMap<String, Vec<Properties>>,
    /// Task configurations awaiting their commit record.
    pending: BTreeMap<TaskId, Properties>,
    /// The number of task commit records read so far, by connector.
    generations: BTreeMap<String, u64>,
    /// The latest task count record for each source, used for zombie fencing.
    task_counts: BTreeMap<String, usize>,
    /// Connectors whose task configurations are newer than their task count record.
    pending_fencing: BTreeSet<String>,
    session_key: Option<SessionKey>,
}

/// Key with which workers sign requests to each other.
#[derive(Clone, PartialEq, Eq)]
pub struct SessionKey {
    pub key: Vec<u8>,
    pub algorithm: String,
    /// Milliseconds since 1970.
    pub created_at: i64,
}

/// Omits the key material, which must never be logged.
impl std::fmt::Debug for SessionKey {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "SessionKey({}, created at {})", self.algorithm, self.created_at)
    }
}

impl Configs {
    /// Iterates over the names of all connectors.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.connectors.keys().map(String::as_str)
    }

    /// Returns a connector's configuration.
    pub fn connector(&self, name: &str) -> Option<&Properties> {
        self.connectors.get(name)
    }

    /// Returns a connector's target state.
    pub fn target(&self, name: &str) -> TargetState {
        self.targets.get(name).copied().unwrap_or_default()
    }

    /// Returns a connector's task configurations.
    pub fn tasks(&self, name: &str) -> &[Properties] {
        self.tasks.get(name).map_or(&[], Vec::as_slice)
    }

    /// Returns a counter that increases with every task commit, even if the configurations are
    /// unchanged.
    pub fn generation(&self, name: &str) -> u64 {
        self.generations.get(name).copied().unwrap_or_default()
    }

    /// Returns true if producers from earlier tasks may still be able to write.
    pub fn is_fencing_due(&self, name: &str) -> bool {
        self.pending_fencing.contains(name)
    }

    /// Returns how many task producers must be fenced, or `None` if no transactional tasks have
    /// run.
    pub fn tasks_to_fence(&self, name: &str) -> Option<usize> {
        self.task_counts.get(name).copied()
    }

    /// Returns the key for signing requests between workers.
    pub fn session_key(&self) -> Option<&SessionKey> {
        self.session_key.as_ref()
    }

    /// Applies a record. Returns `None` if the worker does not need to react.
    pub fn apply(&mut self, key: &str, value: Option<&Json>) -> Option<Change> {
        if let Some(name) = key.strip_prefix("connector-") {
            return self.apply_connector(name, value);
        }
        if let Some(name) = key.strip_prefix("target-state-") {
            return self.apply_target(name, value);
        }
        if let Some((name, number)) =
            key.strip_prefix("task-").and_then(|task| task.rsplit_once('-'))
        {
            if let Some(properties) = value.and_then(parse_properties) {
                self.pending.insert(TaskId::new(name, number.parse().ok()?), properties);
            }
            return None;
        }
        if let Some(name) = key.strip_prefix("commit-") {
            return self.apply_commit(name, value?);
        }
        if let Some(name) = key.strip_prefix("restart-connector-") {
            let flag =
                |name: &str| value.and_then(|value| value.get(name)) == Some(&Json::Boolean(true));
            value?;
            return Some(Change::Restart(RestartRequest {
                connector: name.to_owned(),
                include_tasks: flag("include-tasks"),
                only_failed: flag("only-failed"),
            }));
        }
        if let Some(name) = key.strip_prefix("tasks-fencing-") {
            let count = usize::try_from(value?.get("task-count")?.as_i64()?).ok()?;
            self.task_counts.insert(name.to_owned(), count);
            self.pending_fencing.remove(name);
            return None;
        }
        if key == "session-key" {
            self.session_key = Some(parse_session_key(value?)?);
            return None;
        }
        let name = key.strip_prefix("logger-cluster-")?;
        let level = value?.get("level")?.as_str()?.to_owned();
        Some(Change::Logger { name: name.to_owned(), level })
    }

    fn apply_connector(&mut self, name: &str, value: Option<&Json>) -> Option<Change> {
        match value.and_then(parse_properties) {
            Some(properties) => {
                self.connectors.insert(name.to_owned(), properties);
                Some(Change::Connector(name.to_owned()))
            }
            None => {
                self.connectors.remove(name)?;
                self.targets.remove(name);
                self.tasks.remove(name);
                self.pending.retain(|task, _| task.connector != name);
                Some(Change::Removed(name.to_owned()))
            }
        }
    }

    fn apply_target(&mut self, name: &str, value: Option<&Json>) -> Option<Change> {
        // Kafka before 3.5 has no stopped state and reads only the `state` field.
        let state = value.and_then(|value| value.get("state.v2").or_else(|| value.get("state")));
        let target = match state.and_then(Json::as_str) {
            Some("PAUSED") => TargetState::Paused,
            Some("STOPPED") => TargetState::Stopped,
            _ => TargetState::Started,
        };
        if self.targets.insert(name.to_owned(), target).unwrap_or_default() == target {
            return None;
        }
        self.connectors.contains_key(name).then(|| Change::Target(name.to_owned()))
    }

    /// Activates the pending task configurations, unless compaction has removed some of them.
    fn apply_commit(&mut self, name: &str, value: &Json) -> Option<Change> {
        let count = usize::try_from(value.get("tasks")?.as_i64()?).ok()?;
        let committed: Option<Vec<Properties>> =
            (0..count).map(|task| self.pending.remove(&TaskId::new(name, task))).collect();
        self.pending.retain(|task, _| task.connector != name);
        if !self.connectors.contains_key(name) {
            return None;
        }
        self.tasks.insert(name.to_owned(), committed?);
        *self.generations.entry(name.to_owned()).or_default() += 1;
        self.pending_fencing.insert(name.to_owned());
        Some(Change::Tasks(name.to_owned()))
    }
}

fn parse_session_key(value: &Json) -> Option<SessionKey> {
    let key = BASE64.decode(value.get("key")?.as_str()?).ok()?;
    let algorithm = value.get("algorithm")?.as_str()?.to_owned();
    Some(SessionKey { key, algorithm, created_at: value.get("creation-timestamp")?.as_i64()? })
}

fn parse_properties(value: &Json) -> Option<Properties> {
    let Json::Object(members) = value.get("properties")? else { return None };
    let text = |(name, value): &(String, Json)| Some((name.clone(), value.as_str()?.to_owned()));
    Some(members.iter().filter_map(text).collect())
}

/// Builders for config records.
pub mod records {
    use base64::Engine as _;

    use super::{BASE64, ConfigRecord, Json, Properties, RestartRequest, SessionKey, TargetState};

    /// Converts a configuration to a JSON object.
    pub fn properties(properties: &Properties) -> Json {
        Json::object(properties.iter().map(|(name, value)| (name, value.as_str().into())))
    }

    /// Builds a connector configuration record, or a tombstone for `None`.
    pub fn connector(name: &str, config: Option<&Properties>) -> ConfigRecord {
        let value = config.map(|config| Json::object([("properties", properties(config))]));
        (format!("connector-{name}"), value)
    }

    /// Builds a target state record, or a tombstone for `None`.
    pub fn target(name: &str, target: Option<TargetState>) -> ConfigRecord {
        let value = target.map(|target| {
            let (old, new) = match target {
                TargetState::Started => ("STARTED", "STARTED"),
                TargetState::Paused => ("PAUSED", "PAUSED"),
                TargetState::Stopped => ("PAUSED", "STOPPED"),
            };
            Json::object([("state", old.into()), ("state.v2", Json::from(new))])
        });
        (format!("target-state-{name}"), value)
    }

    /// Builds a connector's task configuration records, followed by the commit record.
    pub fn tasks(name: &str, tasks: &[Properties]) -> Vec<ConfigRecord> {
        let task = |(number, config): (usize, &Properties)| {
            let value = Json::object([("properties", properties(config))]);
            (format!("task-{name}-{number}"), Some(value))
        };
        let commit = Json::object([("tasks", Json::Integer(tasks.len() as i64))]);
        let commit = (format!("commit-{name}"), Some(commit));
        tasks.iter().enumerate().map(task).chain([commit]).collect()
    }

    /// Builds a task count record, which says how many producers to fence before the next
    /// generation of tasks starts.
    pub fn task_count(name: &str, count: usize) -> ConfigRecord {
        let value = Json::object([("task-count", Json::Integer(count as i64))]);
        (format!("tasks-fencing-{name}"), Some(value))
    }

    /// Builds a session key record.
    pub fn session_key(key: &SessionKey) -> ConfigRecord {
        let value = Json::object([
            ("key", Json::from(BASE64.encode(&key.key))),
            ("algorithm", key.algorithm.as_str().into()),
            ("creation-timestamp", key.created_at.into()),
        ]);
        ("session-key".to_owned(), Some(value))
    }

    /// Builds a restart request record.
    pub fn restart(request: &RestartRequest) -> ConfigRecord {
        let value = Json::object([
            ("include-tasks", request.include_tasks.into()),
            ("only-failed", Json::from(request.only_failed)),
        ]);
        (format!("restart-connector-{}", request.connector), Some(value))
    }

    /// Builds a record that sets a log level on all workers.
    pub fn logger(name: &str, level: &str) -> ConfigRecord {
        (format!("logger-cluster-{name}"), Some(Json::object([("level", Json::from(level))])))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(pairs: &[(&str, &str)]) -> Properties {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    fn apply_all(
        configs: &mut Configs,
        records: impl IntoIterator<Item = ConfigRecord>,
    ) -> Vec<Change> {
        let changes =
            records.into_iter().filter_map(|(key, value)| configs.apply(&key, value.as_ref()));
        changes.collect()
    }

    #[test]
    fn task_configs_take_effect_on_commit() {
        let mut configs = Configs::default();
        let own = config(&[("a", "1")]);
        apply_all(&mut configs, [records::connector("x-1", Some(&own))]);
        let mut tasks = records::tasks("x-1", &[own.clone(), config(&[("b", "2")])]);
        let commit = tasks.pop().expect("a commit");
        assert_eq!(apply_all(&mut configs, tasks), []);
        assert!(configs.tasks("x-1").is_empty());
        assert_eq!(apply_all(&mut configs, [commit.clone()]), [Change::Tasks("x-1".to_owned())]);
        assert_eq!(configs.tasks("x-1").len(), 2);
        // A commit whose tasks are gone changes nothing.
        assert_eq!(apply_all(&mut configs, [commit]), []);
        assert_eq!(configs.tasks("x-1").len(), 2);
    }

    #[test]
    fn new_tasks_wait_for_the_count_of_the_old_ones() {
        let mut configs = Configs::default();
        let own = config(&[("a", "1")]);
        apply_all(&mut configs, [records::connector("x", Some(&own))]);
        assert!(!configs.is_fencing_due("x"));
        apply_all(&mut configs, records::tasks("x", &[own.clone(), own.clone()]));
        assert_eq!((configs.is_fencing_due("x"), configs.tasks_to_fence("x")), (true, None));
        apply_all(&mut configs, [records::task_count("x", 2)]);
        assert_eq!((configs.is_fencing_due("x"), configs.tasks_to_fence("x")), (false, Some(2)));
        let generation = configs.generation("x");
        apply_all(&mut configs, records::tasks("x", &[own]));
        assert_eq!((configs.is_fencing_due("x"), configs.tasks_to_fence("x")), (true, Some(2)));
        assert_eq!(configs.generation("x"), generation + 1);
        let key = SessionKey { key: vec![1, 2], algorithm: "HmacSHA256".to_owned(), created_at: 7 };
        apply_all(&mut configs, [records::session_key(&key)]);
        assert_eq!(configs.session_key(), Some(&key));
    }

    #[test]
    fn targets_may_come_before_their_connector() {
        let mut configs = Configs::default();
        let records = [
            records::target("x", Some(TargetState::Stopped)),
            records::connector("x", Some(&config(&[]))),
            records::target("x", Some(TargetState::Started)),
            records::target("x", Some(TargetState::Started)),
        ];
        let changes = apply_all(&mut configs, records);
        assert_eq!(changes, [Change::Connector("x".to_owned()), Change::Target("x".to_owned())]);
        let removed =
            apply_all(&mut configs, [records::connector("x", None), records::target("x", None)]);
        assert_eq!(removed, [Change::Removed("x".to_owned())]);
        assert_eq!(configs.names().count(), 0);
    }
}
