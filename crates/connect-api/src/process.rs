//! The protocol between a worker and a connector that runs as an external program.
//!
//! Each message is one line of JSON. With the argument `describe`, the program prints its
//! description. With `run`, it runs a task: it reads requests from standard input and writes one
//! response per request to standard output. The task stops at the end of the input.
//!
//! | request | response |
//! |---|---|
//! | `{"start":{"config":{…},"offsets":[[PARTITION,OFFSET],…]}}` | `{"started":true}` |
//! | `{"poll":true}`, to a source | `{"records":[…],"ended":[PARTITION,…]}`, once records are available. It may begin with `"passed":[[PARTITION,OFFSET],…],"ends":[[RECORDS,IS_COMMIT],…]` |
//! | `{"put":[…]}`, to a sink | `{"done":true,"refused":[[INDEX,MESSAGE],…]}`; `refused` is optional |
//! | `{"committed":[[PARTITION,OFFSET],…]}`, to a source | `{"done":true}`, or an error to opt out of these notifications |
//!
//! A program opts in to further requests by listing them under `calls` in its description:
//!
//! | `calls` | request | response |
//! |---|---|---|
//! | `assigned` (sink) | `{"assigned":{"given":[[TOPIC,PARTITION],…],"taken":[…]}}` | `{"done":true}` |
//! | `tick` (sink) | `{"tick":true}` | `{"done":true}` |
//! | `committable` (sink) | `{"committable":[[TOPIC,PARTITION,OFFSET],…]}` | `{"done":true,"committable":[…]}` |
//! | `places` (sink) | `{"places":[[TOPIC,PARTITION,OFFSET],…],"put":[…]}`, if a transform changed a record's topic | the same as for `put` |
//! | `acknowledged` (source) | `{"acknowledged":[[PARTITION,OFFSET,[TOPIC,PARTITION,OFFSET]],…]}` | `{"done":true}` |
//! | `transactions` (source) | none; declares that the tasks define transaction boundaries | |
//! | `offset` (source) | the argument `offset`, with the line `[PARTITION,OFFSET]` | `{"done":true}` or `{"refused":MESSAGE}` |
//!
//! With the argument `tasks`, the program reads one line, `{"config":{…},"tasks_max":N}`, and
//! responds with one configuration per task: `{"tasks":[{…},…]}`. If the program does not support
//! this argument, all tasks get the same configuration.
//!
//! Any response can be `{"error":{"message":…,"retriable":false}}`. A record has `topic`, `key` and
//! `value`, plus `partition`, `offset`, `timestamp` and `headers` if they are known. A source
//! record also has `source`, which is `[PARTITION,OFFSET]`. Keys and values use the format of
//! Kafka's `JsonConverter` with schemas enabled.

mod calls;

use crate::config::{ConfigDef, ConfigKey, ConfigType, DefaultValue, Importance, Properties};
use crate::connector::SourceRecord;
use crate::convert::{Converter as _, JsonConverter, parse_keeping_digits};
use crate::data::SchemaAndValue;
use crate::error::ConnectError;
use crate::json::Json;
use crate::record::{ConnectRecord, Header};

pub use calls::{
    Acknowledged, Call, Marks, PLACES, SINK_CALLS, calls_of, committable_line, parse_committable,
    parse_places, source_calls, with_calls, with_places,
};

/// The argument that asks a program to describe its connector.
pub const DESCRIBE: &str = "describe";
/// The argument that asks a program for its task configurations.
pub const TASKS: &str = "tasks";
/// The argument that asks a program to validate a user-supplied offset.
pub const OFFSET: &str = "offset";
/// The argument that asks a program to run a task.
pub const RUN: &str = "run";

/// The description field declaring that `config` lists every setting the connector reads.
const LISTS_ALL_KEYS: &str = "lists_all_keys";

/// A connector's description.
#[derive(Clone, Debug)]
pub struct Description {
    /// The class name by which configurations select the connector.
    pub class: String,
    /// The connector version.
    pub version: String,
    /// True for a source connector, false for a sink connector.
    pub is_source: bool,
    /// Whether the connector supports multiple tasks. Each of the `tasks.max` tasks gets its index
    /// in `task.id`.
    pub has_many_tasks: bool,
    /// Whether a source connector supports exactly-once delivery; `None` if it does not say.
    pub exactly_once: Option<bool>,
    /// The definitions of the connector's settings.
    pub config: ConfigDef,
}

/// A request to a task.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// Starts the task.
    Start {
        /// The task configuration.
        config: Properties,
        /// A source's stored offsets, as pairs of source partition and offset.
        offsets: Vec<(Json, Json)>,
    },
    /// Asks a source task for its next records.
    Poll,
    /// Passes records to a sink task.
    Put(Vec<ConnectRecord>),
}

/// A task's response to a request.
#[derive(Clone, Debug)]
pub enum Answer {
    /// The task has started, or has accepted the records.
    Done,
    /// A source task's response to [`Request::Poll`].
    Records {
        /// The records to write to Kafka.
        records: Vec<SourceRecord>,
        /// The source partitions that have ended, from [`crate::SourceTask::ended_partitions`].
        ended: Vec<Json>,
    },
    /// The request failed.
    Failed(ConnectError),
}

const TYPES: [(ConfigType, &str); 7] = [
    (ConfigType::Boolean, "BOOLEAN"),
    (ConfigType::String, "STRING"),
    (ConfigType::Short, "SHORT"),
    (ConfigType::Int, "INT"),
    (ConfigType::Long, "LONG"),
    (ConfigType::List, "LIST"),
    (ConfigType::Class, "CLASS"),
];
const IMPORTANCES: [(Importance, &str); 3] =
    [(Importance::High, "HIGH"), (Importance::Medium, "MEDIUM"), (Importance::Low, "LOW")];

fn invalid(what: &str) -> ConnectError {
    ConnectError::data(format!("invalid message in the connector program protocol: {what}"))
}

fn text(json: &Json, name: &str) -> Result<String, ConnectError> {
    json.get(name).and_then(Json::as_str).map(str::to_owned).ok_or_else(|| invalid(name))
}

fn flag(json: &Json, name: &str) -> Option<bool> {
    match json.get(name) {
        Some(Json::Boolean(flag)) => Some(*flag),
        _ => None,
    }
}

fn items<'a>(json: &'a Json, name: &str) -> &'a [Json] {
    match json.get(name) {
        Some(Json::Array(items)) => items,
        _ => &[],
    }
}

fn pair(json: &Json) -> Result<(Json, Json), ConnectError> {
    match json {
        Json::Array(pair) if pair.len() == 2 => Ok((pair[0].clone(), pair[1].clone())),
        _ => Err(invalid("expected a two-element array of partition and offset")),
    }
}

impl Description {
    /// Parses the line that a program printed.
    ///
    /// # Errors
    /// Fails if the line is not a valid description.
    pub fn parse(line: &str) -> Result<Description, ConnectError> {
        let json = Json::parse(line.as_bytes()).map_err(|error| invalid(&error))?;
        let kind = text(&json, "type")?;
        if !matches!(kind.as_str(), "source" | "sink") {
            return Err(invalid("type must be source or sink"));
        }
        let keys = items(&json, "config").iter().map(key).collect::<Result<Vec<_>, _>>()?;
        Ok(Description {
            class: text(&json, "class")?,
            version: text(&json, "version")?,
            is_source: kind == "source",
            has_many_tasks: flag(&json, "many_tasks").unwrap_or(false),
            exactly_once: flag(&json, "exactly_once"),
            config: ConfigDef::new(keys),
        })
    }

    /// Returns whether a description line declares that `config` lists every setting the connector
    /// reads.
    pub fn lists_all_keys(line: &str) -> bool {
        Json::parse(line.as_bytes()).is_ok_and(|json| flag(&json, LISTS_ALL_KEYS) == Some(true))
    }

    /// Encodes the description as a line for the worker.
    pub fn line(&self) -> String {
        Json::object(self.members()).to_string()
    }

    /// Encodes the description and declares that `config` lists every setting the connector reads.
    /// The worker then rejects unknown data-exclusion settings.
    pub fn line_with_all_keys(&self) -> String {
        let all = (LISTS_ALL_KEYS, Json::Boolean(true));
        Json::object(self.members().into_iter().chain([all])).to_string()
    }

    fn members(&self) -> Vec<(&'static str, Json)> {
        let key = |key: &ConfigKey| {
            let kind =
                TYPES.iter().find(|(kind, _)| *kind == key.kind).map_or("STRING", |one| one.1);
            let importance =
                IMPORTANCES.iter().find(|(importance, _)| *importance == key.importance);
            let mut members = vec![
                ("name", Json::from(&*key.name)),
                ("type", kind.into()),
                ("importance", importance.map_or("MEDIUM", |one| one.1).into()),
                ("documentation", (&*key.documentation).into()),
            ];
            match &key.default {
                DefaultValue::Required => {}
                DefaultValue::Null => members.push(("default", Json::Null)),
                DefaultValue::Text(text) => members.push(("default", (&**text).into())),
            }
            Json::object(members)
        };
        let mut members = vec![
            ("class", Json::from(self.class.as_str())),
            ("type", if self.is_source { "source" } else { "sink" }.into()),
            ("version", self.version.as_str().into()),
            ("many_tasks", self.has_many_tasks.into()),
        ];
        members.extend(self.exactly_once.map(|flag| ("exactly_once", Json::Boolean(flag))));
        members.push(("config", Json::Array(self.config.keys.iter().map(key).collect())));
        members
    }
}

fn key(json: &Json) -> Result<ConfigKey, ConnectError> {
    let kind = text(json, "type")?;
    let kind = TYPES
        .iter()
        .find(|(_, name)| *name == kind)
        .ok_or_else(|| invalid("unknown setting type"))?;
    let importance = json.get("importance").and_then(Json::as_str);
    let importance = IMPORTANCES.iter().find(|(_, name)| Some(*name) == importance);
    let name = text(json, "name")?;
    let documentation = text(json, "documentation").unwrap_or_default();
    Ok(ConfigKey {
        display_name: name.clone().into(),
        name: name.into(),
        documentation: documentation.into(),
        importance: importance.map_or(Importance::Medium, |one| one.0),
        default: match json.get("default") {
            None => DefaultValue::Required,
            Some(Json::Null) => DefaultValue::Null,
            Some(Json::String(text)) => DefaultValue::Text(text.clone().into()),
            Some(other) => DefaultValue::Text(other.to_string().into()),
        },
        ..ConfigKey::new("", kind.0, "")
    })
}

fn settings(config: &Properties) -> Json {
    Json::object(config.iter().map(|(name, value)| (name, Json::from(value.as_str()))))
}

fn parse_settings(json: Option<&Json>) -> Result<Properties, ConnectError> {
    let Some(Json::Object(config)) = json else { return Err(invalid("config")) };
    let setting = |(name, value): &(String, Json)| Some((name.clone(), value.as_str()?.to_owned()));
    Ok(config.iter().filter_map(setting).collect())
}

/// A request for a program's task configurations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Division {
    /// The connector configuration.
    pub config: Properties,
    /// The maximum number of tasks (`tasks.max`).
    pub tasks_max: usize,
}

impl Division {
    /// Encodes the request as a line for the program.
    pub fn line(&self) -> String {
        let members = [
            ("config", settings(&self.config)),
            ("tasks_max", Json::Integer(self.tasks_max as i64)),
        ];
        Json::object(members).to_string()
    }

    /// Parses the line that the worker sent.
    ///
    /// # Errors
    /// Fails if the line is not a valid request.
    pub fn parse(line: &str) -> Result<Division, ConnectError> {
        let json = Json::parse(line.as_bytes()).map_err(|error| invalid(&error))?;
        let tasks_max =
            json.get("tasks_max").and_then(Json::as_i64).and_then(|max| usize::try_from(max).ok());
        Ok(Division {
            config: parse_settings(json.get("config"))?,
            tasks_max: tasks_max.ok_or_else(|| invalid("tasks_max"))?,
        })
    }

    /// Encodes the program's response.
    pub fn answer(tasks: &Result<Vec<Properties>, ConnectError>) -> String {
        match tasks {
            Ok(tasks) => {
                Json::object([("tasks", Json::Array(tasks.iter().map(settings).collect()))])
            }
            Err(error) => Json::object([("refused", Json::from(error.message.as_str()))]),
        }
        .to_string()
    }

    /// Parses the program's response. Returns `None` if the program does not generate task
    /// configurations.
    ///
    /// # Errors
    /// Fails if the program rejected the configuration.
    pub fn parse_answer(line: &str) -> Option<Result<Vec<Properties>, ConnectError>> {
        let json = Json::parse(line.as_bytes()).ok()?;
        if let Some(message) = json.get("refused").and_then(Json::as_str) {
            return Some(Err(ConnectError::connect(message)));
        }
        match json.get("tasks")? {
            Json::Array(tasks) => {
                Some(tasks.iter().map(|task| parse_settings(Some(task))).collect())
            }
            _ => None,
        }
    }
}

/// Encodes the request that notifies a source program of committed offsets.
pub fn committed_line(offsets: &[(Json, Json)]) -> String {
    let pairs = offsets
        .iter()
        .map(|(partition, offset)| Json::Array(vec![partition.clone(), offset.clone()]));
    Json::object([("committed", Json::Array(pairs.collect()))]).to_string()
}

/// Parses a `committed` request. Returns `None` for any other request.
pub fn parse_committed(line: &str) -> Option<Vec<(Json, Json)>> {
    let json = Json::parse(line.as_bytes()).ok()?;
    json.get("committed")?;
    items(&json, "committed").iter().map(|item| pair(item).ok()).collect()
}

/// Encodes a sink program's response to `put`, listing the rejected records.
pub fn taken_line(rejected: &[(usize, ConnectError)]) -> String {
    let rejection = |(index, error): &(usize, ConnectError)| {
        Json::Array(vec![Json::Integer(*index as i64), error.message.as_str().into()])
    };
    let mut members = vec![("done", Json::Boolean(true))];
    if !rejected.is_empty() {
        members.push(("refused", Json::Array(rejected.iter().map(rejection).collect())));
    }
    Json::object(members).to_string()
}

/// Returns the index and error of each record that a `put` response rejects.
pub fn parse_refused(line: &str) -> Vec<(usize, ConnectError)> {
    let Ok(json) = Json::parse(line.as_bytes()) else { return Vec::new() };
    let rejection = |item: &Json| match item {
        Json::Array(pair) => match pair.as_slice() {
            [Json::Integer(index), Json::String(message)] => {
                Some((usize::try_from(*index).ok()?, ConnectError::data(message.clone())))
            }
            _ => None,
        },
        _ => None,
    };
    items(&json, "refused").iter().filter_map(rejection).collect()
}

/// Encodes and decodes messages.
pub struct Codec(JsonConverter);

impl Default for Codec {
    fn default() -> Self {
        Self::new()
    }
}

impl Codec {
    /// Creates a codec, which caches the most recent schema.
    pub fn new() -> Codec {
        Codec(JsonConverter::with_schemas().keeping_nulls(true))
    }

    /// Encodes a request as one line.
    ///
    /// # Errors
    /// Fails if a record cannot be represented in JSON.
    pub fn request(&self, request: &Request) -> Result<String, ConnectError> {
        Ok(match request {
            Request::Poll => r#"{"poll":true}"#.to_owned(),
            Request::Start { config, offsets } => {
                let offsets = offsets.iter().map(|(partition, offset)| {
                    Json::Array(vec![partition.clone(), offset.clone()])
                });
                let members =
                    [("config", settings(config)), ("offsets", Json::Array(offsets.collect()))];
                Json::object([("start", Json::object(members))]).to_string()
            }
            Request::Put(records) => {
                let records = records.iter().map(|record| self.record(record, None));
                format!("{{\"put\":[{}]}}", records.collect::<Result<Vec<_>, _>>()?.join(","))
            }
        })
    }

    /// Parses a request.
    ///
    /// # Errors
    /// Fails if the line is not a valid request.
    pub fn parse_request(&self, line: &str) -> Result<Request, ConnectError> {
        let json = parse_keeping_digits(line).map_err(|error| invalid(&error))?;
        if json.get("poll").is_some() {
            return Ok(Request::Poll);
        }
        if json.get("put").is_some() {
            let records = items(&json, "put").iter().map(|record| self.parse_record(record));
            return Ok(Request::Put(records.collect::<Result<_, _>>()?));
        }
        let start = json.get("start").ok_or_else(|| invalid("unknown request"))?;
        Ok(Request::Start {
            config: parse_settings(start.get("config"))?,
            offsets: items(start, "offsets").iter().map(pair).collect::<Result<_, _>>()?,
        })
    }

    /// Encodes a response as one line.
    ///
    /// # Errors
    /// Fails if a record cannot be represented in JSON.
    pub fn answer(&self, response: &Answer) -> Result<String, ConnectError> {
        Ok(match response {
            Answer::Done => r#"{"done":true}"#.to_owned(),
            Answer::Failed(error) => {
                let members = [
                    ("message", Json::from(error.message.as_str())),
                    ("retriable", error.is_retriable().into()),
                ];
                Json::object([("error", Json::object(members))]).to_string()
            }
            Answer::Records { records, ended } => {
                let line = |one: &SourceRecord| {
                    self.record(&one.record, Some((&one.partition, &one.offset)))
                };
                let records = records.iter().map(line).collect::<Result<Vec<_>, _>>()?.join(",");
                format!("{{\"records\":[{records}],\"ended\":{}}}", Json::Array(ended.clone()))
            }
        })
    }

    /// Parses a response.
    ///
    /// # Errors
    /// Fails if the line is not a valid response.
    pub fn parse_answer(&self, line: &str) -> Result<Answer, ConnectError> {
        let json = parse_keeping_digits(line).map_err(|error| invalid(&error))?;
        if let Some(error) = json.get("error") {
            let message = text(error, "message")?;
            return Ok(Answer::Failed(match flag(error, "retriable") {
                Some(true) => ConnectError::retriable(message),
                _ => ConnectError::connect(message),
            }));
        }
        if json.get("records").is_none() {
            let is_done = flag(&json, "done").or_else(|| flag(&json, "started")) == Some(true);
            return if is_done { Ok(Answer::Done) } else { Err(invalid("unknown response")) };
        }
        let record = |json: &Json| {
            let source =
                json.get("source").ok_or_else(|| invalid("a record has no source field"))?;
            let (partition, offset) = pair(source)?;
            Ok(SourceRecord { record: self.parse_record(json)?, partition, offset })
        };
        let records =
            items(&json, "records").iter().map(record).collect::<Result<_, ConnectError>>()?;
        Ok(Answer::Records { records, ended: items(&json, "ended").to_vec() })
    }

    fn value(&self, value: &SchemaAndValue) -> Result<String, ConnectError> {
        let bytes = self.0.to_bytes("", value)?;
        Ok(bytes.map_or_else(
            || "null".to_owned(),
            |bytes| String::from_utf8_lossy(&bytes).into_owned(),
        ))
    }

    fn record(
        &self,
        record: &ConnectRecord,
        source: Option<(&Json, &Json)>,
    ) -> Result<String, ConnectError> {
        let mut line = format!("{{\"topic\":{}", Json::from(record.topic.as_str()));
        let numbers = [
            ("partition", record.partition.map(i64::from)),
            ("offset", record.offset),
            ("timestamp", record.timestamp),
        ];
        for (name, number) in numbers {
            if let Some(number) = number {
                line.push_str(&format!(",\"{name}\":{number}"));
            }
        }
        line.push_str(&format!(",\"key\":{}", self.value(&record.key)?));
        line.push_str(&format!(",\"value\":{}", self.value(&record.value)?));
        if !record.headers.is_empty() {
            let header = |header: &Header| {
                Ok(format!("[{},{}]", Json::from(header.key.as_str()), self.value(&header.value)?))
            };
            let headers =
                record.headers.iter().map(header).collect::<Result<Vec<_>, ConnectError>>()?;
            line.push_str(&format!(",\"headers\":[{}]", headers.join(",")));
        }
        if let Some((partition, offset)) = source {
            line.push_str(&format!(",\"source\":[{partition},{offset}]"));
        }
        line.push('}');
        Ok(line)
    }

    fn parse_value(&self, json: Option<&Json>) -> Result<SchemaAndValue, ConnectError> {
        match json {
            None | Some(Json::Null) => Ok(SchemaAndValue::NULL),
            // Programs that do not use schemas may write plain strings.
            Some(Json::String(text)) => Ok(SchemaAndValue::string(text.clone())),
            Some(json) => self.0.read(json),
        }
    }

    fn parse_record(&self, json: &Json) -> Result<ConnectRecord, ConnectError> {
        let number = |name: &str| json.get(name).and_then(Json::as_i64);
        let header = |json: &Json| {
            let (key, value) = pair(json)?;
            let key =
                key.as_str().ok_or_else(|| invalid("a header name must be a string"))?.to_owned();
            Ok(Header { key, value: self.parse_value(Some(&value))? })
        };
        Ok(ConnectRecord {
            topic: text(json, "topic")?,
            partition: number("partition").and_then(|number| number.try_into().ok()),
            offset: number("offset"),
            timestamp: number("timestamp"),
            key: self.parse_value(json.get("key"))?,
            value: self.parse_value(json.get("value"))?,
            headers: items(json, "headers")
                .iter()
                .map(header)
                .collect::<Result<_, ConnectError>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::{Schema, SchemaType, Value};

    #[test]
    fn messages_round_trip() {
        let codec = Codec::new();
        let number = SchemaAndValue::new(Schema::new(SchemaType::Int16), Value::Int16(7));
        let record = ConnectRecord {
            partition: Some(1),
            timestamp: Some(5),
            headers: vec![Header { key: "h".to_owned(), value: number }],
            ..ConnectRecord::new("t", SchemaAndValue::string("a\nb"))
        };
        let requests = [
            Request::Poll,
            Request::Put(vec![record.clone(), record.clone()]),
            Request::Start {
                config: Properties::from([("a".to_owned(), "b".to_owned())]),
                offsets: vec![(Json::from("p"), Json::Integer(3))],
            },
        ];
        for request in requests {
            let line = codec.request(&request).expect("a line");
            assert!(!line.contains('\n'), "{line}");
            assert_eq!(codec.parse_request(&line), Ok(request));
        }
        let partition = Json::from("p");
        let offset = Json::Integer(4);
        let records = vec![SourceRecord { record: record.clone(), partition, offset }];
        let line = codec.answer(&Answer::Records { records, ended: vec![Json::from("q")] });
        let response = codec.parse_answer(&line.expect("a line")).expect("a response");
        let Answer::Records { records, ended } = response else { panic!("expected records") };
        assert_eq!((&records[0].record, ended), (&record, vec![Json::from("q")]));
        let failed =
            codec.answer(&Answer::Failed(ConnectError::retriable("busy"))).expect("a line");
        let Ok(Answer::Failed(error)) = codec.parse_answer(&failed) else { panic!("{failed}") };
        assert!(error.is_retriable() && error.message == "busy");
        assert!(codec.parse_answer("{}").is_err());
    }

    #[test]
    fn more_messages_round_trip() {
        let config = Properties::from([("a".to_owned(), "b".to_owned())]);
        let division = Division { config: config.clone(), tasks_max: 3 };
        assert_eq!(Division::parse(&division.line()), Ok(division));
        let tasks = Ok(vec![config.clone(), config]);
        assert_eq!(Division::parse_answer(&Division::answer(&tasks)), Some(tasks));
        let rejected = Err(ConnectError::connect("no table"));
        assert_eq!(Division::parse_answer(&Division::answer(&rejected)), Some(rejected));
        assert_eq!(Division::parse_answer(r#"{"error":{"message":"unknown request"}}"#), None);
        let offsets = vec![(Json::from("p"), Json::Integer(3))];
        assert_eq!(parse_committed(&committed_line(&offsets)), Some(offsets));
        assert_eq!(parse_committed(r#"{"poll":true}"#), None);
        let rejected = vec![(1, ConnectError::data("too long"))];
        assert_eq!(parse_refused(&taken_line(&rejected)), rejected);
        assert_eq!(taken_line(&[]), r#"{"done":true}"#);
    }

    #[test]
    fn descriptions_round_trip() {
        let line = concat!(
            r#"{"class":"com.acme.Numbers","type":"source","version":"1","many_tasks":true,"exactly_once":true,"#,
            r#""config":[{"name":"topic","type":"STRING","importance":"HIGH","documentation":"Topic."},"#,
            r#"{"name":"end","type":"LONG","importance":"LOW","documentation":"","default":null}]}"#
        );
        assert_eq!(Description::parse(line).expect("valid").line(), line);
        assert!(Description::parse("{}").is_err());
    }
}
