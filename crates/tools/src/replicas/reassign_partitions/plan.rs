//! Parses reassignment files and formats the tool's JSON output. Performs no I/O.

use ottla_client::TopicPartition;
use serde_json::Value;

use super::error::ReassignCommandError;
use crate::json::{array, expected, field, integer, object, text};

/// Lets the broker choose the log directory.
const ANY: &str = "any";

/// The replicas of each partition, with the preferred leader first.
pub(super) type Assignments = Vec<(TopicPartition, Vec<i32>)>;

/// A partition's replica on a broker, displayed as `topic-0-1` as in Kafka.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Replica {
    pub(super) partition: TopicPartition,
    pub(super) broker: i32,
}

impl Replica {
    /// Returns a sort key that orders by broker, then by partition.
    pub(super) fn sort_key(&self) -> (i32, TopicPartition) {
        (self.broker, self.partition.clone())
    }
}

impl std::fmt::Display for Replica {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}-{}", self.partition, self.broker)
    }
}

/// The contents of a `--reassignment-json-file`, in file order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) assignments: Assignments,
    /// Replicas with a specific target log directory.
    pub(super) directories: Vec<(Replica, String)>,
}

impl Plan {
    /// Parses the contents of a file.
    pub(super) fn read(source: &str) -> Result<Self, ReassignCommandError> {
        let file: Value = serde_json::from_str(source).map_err(|error| malformed(&error))?;
        let mut plan = Self::default();
        let Some(listed) = versioned(&file, "partitions").map_err(ReassignCommandError::Failed)?
        else {
            return Ok(plan);
        };
        for entry in array(listed).map_err(ReassignCommandError::Failed)? {
            plan.add(entry).map_err(ReassignCommandError::Failed)?;
        }
        Ok(plan)
    }

    fn add(&mut self, entry: &Value) -> Result<(), String> {
        let entry = object(entry)?;
        let topic = text(field(entry, "topic")?)?;
        let key = TopicPartition::new(topic, integer(field(entry, "partition")?)?);
        let replicas: Vec<i32> =
            array(field(entry, "replicas")?)?.iter().map(integer).collect::<Result<_, _>>()?;
        let directories: Vec<String> = match entry.get("log_dirs") {
            None => vec![ANY.to_owned(); replicas.len()],
            Some(listed) => array(listed)?
                .iter()
                .map(|item| {
                    item.as_str().map(str::to_owned).ok_or_else(|| expected("String", item))
                })
                .collect::<Result<_, _>>()?,
        };
        if replicas.len() != directories.len() {
            return Err(format!(
                "Size of replicas list {replicas:?} is different from size of log dirs list [{}] for \
                 partition {key}",
                directories.join(", ")
            ));
        }
        let placed = replicas.iter().zip(directories).filter(|(_, directory)| directory != ANY);
        self.directories.extend(placed.map(|(broker, directory)| {
            (Replica { partition: key.clone(), broker: *broker }, directory)
        }));
        self.assignments.push((key, replicas));
        Ok(())
    }

    /// Rejects plans that are empty or contain empty replica lists or duplicates.
    pub(super) fn check(&self) -> Result<(), ReassignCommandError> {
        if self.assignments.is_empty() {
            return Err(ReassignCommandError::failed(
                "Partition reassignment list cannot be empty",
            ));
        }
        if self.assignments.iter().any(|(_, replicas)| replicas.is_empty()) {
            return Err(ReassignCommandError::failed("Partition replica list cannot be empty"));
        }
        let keys: Vec<&TopicPartition> = self.assignments.iter().map(|(key, _)| key).collect();
        let duplicates = find_duplicates(&keys);
        if !duplicates.is_empty() {
            let duplicates = join(&duplicates, ",");
            let message =
                format!("Partition reassignment contains duplicate topic partitions: {duplicates}");
            return Err(ReassignCommandError::Failed(message));
        }
        let entries: Vec<String> = self
            .assignments
            .iter()
            .filter_map(|(key, replicas)| {
                let duplicates = find_duplicates(replicas);
                let message =
                    || format!("{key} contains multiple entries for {}", join(&duplicates, ","));
                (!duplicates.is_empty()).then(message)
            })
            .collect();
        if entries.is_empty() {
            return Ok(());
        }
        Err(ReassignCommandError::Failed(format!(
            "Partition replica lists may not contain duplicate entries: {}",
            entries.join(". ")
        )))
    }

    /// Returns the partitions, sorted by name.
    pub(super) fn keys(&self) -> Vec<TopicPartition> {
        let mut keys: Vec<_> = self.assignments.iter().map(|(key, _)| key.clone()).collect();
        keys.sort();
        keys.dedup();
        keys
    }
}

/// Parses the topics in a `--topics-to-move-json-file`.
pub(super) fn topics(source: &str) -> Result<Vec<String>, ReassignCommandError> {
    let file: Value = serde_json::from_str(source).map_err(|error| malformed(&error))?;
    let listed = versioned(&file, "topics").map_err(ReassignCommandError::Failed)?;
    let entries = listed.map_or(Ok(&[][..]), array).map_err(ReassignCommandError::Failed)?;
    let name = |entry: &Value| text(field(object(entry)?, "topic")?).map(str::to_owned);
    entries.iter().map(name).collect::<Result<_, _>>().map_err(ReassignCommandError::Failed)
}

/// Returns the `list` field after checking that the file is version 1, the only version.
fn versioned<'a>(file: &'a Value, list: &str) -> Result<Option<&'a Value>, String> {
    let file = object(file)?;
    let version = file.get("version").map_or(Ok(1), integer)?;
    if version != 1 {
        return Err(format!("Not supported version field value {version}"));
    }
    Ok(file.get(list))
}

/// Returns the items that appear more than once.
pub(super) fn find_duplicates<T: PartialEq + Clone>(items: &[T]) -> Vec<T> {
    let mut duplicates: Vec<T> = Vec::new();
    for (index, item) in items.iter().enumerate() {
        if items[..index].contains(item) && !duplicates.contains(item) {
            duplicates.push(item.clone());
        }
    }
    duplicates
}

pub(super) fn join<T: ToString>(items: &[T], separator: &str) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(separator)
}

/// Formats assignments as a reassignment file, sorted by partition, including each replica's log
/// directory if it is known.
pub(super) fn to_json(assignments: &Assignments, directories: &[(Replica, String)]) -> String {
    let mut sorted: Vec<&(TopicPartition, Vec<i32>)> = assignments.iter().collect();
    sorted.sort();
    let directory = |key: &TopicPartition, broker: i32| {
        let is_match = |(replica, _): &&(Replica, String)| {
            replica.broker == broker && replica.partition == *key
        };
        let found = directories.iter().find(is_match).map(|(_, directory)| directory.as_str());
        Value::from(found.unwrap_or(ANY)).to_string()
    };
    let entries: Vec<String> = sorted
        .iter()
        .map(|(key, replicas)| {
            let topic = Value::from(&*key.topic);
            let log_dirs: Vec<String> =
                replicas.iter().map(|broker| directory(key, *broker)).collect();
            format!(
                "{{\"topic\":{topic},\"partition\":{},\"replicas\":[{}],\"log_dirs\":[{}]}}",
                key.partition,
                join(replicas, ","),
                log_dirs.join(",")
            )
        })
        .collect();
    format!("{{\"version\":1,\"partitions\":[{}]}}", entries.join(","))
}

/// Reports a syntax error, formatting its location as the Apache tool's parser does.
fn malformed(error: &serde_json::Error) -> ReassignCommandError {
    let line = error.line();
    let column = error.column();
    let message = error.to_string();
    let problem = message.split(" at line ").next().unwrap_or_default();
    ReassignCommandError::failed(format!(
        "{problem}\n at [Source: REDACTED (`StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION` disabled); line: {line}, column: {column}]"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_message(result: Result<Plan, ReassignCommandError>) -> String {
        match result.and_then(|plan| plan.check().map(|()| plan)) {
            Err(ReassignCommandError::Failed(message)) => message,
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn printed_plans_can_be_read_again() {
        let assignments =
            vec![(TopicPartition::new("b", 0), vec![2]), (TopicPartition::new("a", 1), vec![1, 2])];
        let replica = Replica { partition: TopicPartition::new("b", 0), broker: 2 };
        let json = to_json(&assignments, &[(replica, "/x".to_owned())]);
        assert_eq!(
            json,
            "{\"version\":1,\"partitions\":[\
             {\"topic\":\"a\",\"partition\":1,\"replicas\":[1,2],\"log_dirs\":[\"any\",\"any\"]},\
             {\"topic\":\"b\",\"partition\":0,\"replicas\":[2],\"log_dirs\":[\"/x\"]}]}"
        );
        let plan = Plan::read(&json).expect("valid");
        assert_eq!(plan.assignments.len(), 2);
        assert!(plan.directories.len() == 1 && plan.check().is_ok());
    }

    #[test]
    fn invalid_plans_return_kafkas_error_message() {
        let item = r#"{"topic":"a","partition":0,"replicas":[1],"log_dirs":["/x"]}"#;
        let plan = Plan::read(&format!(r#"{{"partitions":[{item}]}}"#)).expect("valid");
        assert_eq!(plan.directories[0].0.to_string(), "a-0-1");
        for (entries, expected) in [
            (String::new(), "Partition reassignment list cannot be empty"),
            (
                format!("{item},{item}"),
                "Partition reassignment contains duplicate topic partitions: a-0",
            ),
            (
                r#"{"topic":"a","partition":0,"replicas":[]}"#.to_owned(),
                "Partition replica list cannot be empty",
            ),
            (
                r#"{"topic":"a","partition":0,"replicas":[1,2,1]}"#.to_owned(),
                "Partition replica lists may not contain duplicate entries: a-0 contains multiple entries for 1",
            ),
            (
                r#"{"topic":"a","partition":0,"replicas":[1],"log_dirs":[]}"#.to_owned(),
                "Size of replicas list [1] is different from size of log dirs list [] for partition a-0",
            ),
            (r#"{"topic":"a"}"#.to_owned(), "No such field exists: `partition`"),
        ] {
            let text = format!(r#"{{"version":1,"partitions":[{entries}]}}"#);
            assert_eq!(error_message(Plan::read(&text)), expected, "{text}");
        }
        assert_eq!(
            error_message(Plan::read(r#"{"version":2}"#)),
            "Not supported version field value 2"
        );
        assert_eq!(topics(r#"{"topics":[{"topic":"a"}]}"#).expect("valid"), ["a"]);
    }
}
