//! Optional task calls, in addition to the requests that carry records. A program lists the calls
//! it supports in its description, so a program built against an earlier release never receives
//! them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{invalid, items, pair};
use crate::connector::{RecordPosition, SinkOffsets, SinkPartition, SourceTask, TransactionEnd};
use crate::error::ConnectError;
use crate::json::Json;
use crate::record::ConnectRecord;

/// The description field that lists the supported calls.
const CALLS: &str = "calls";
/// The calls that sinks support.
pub const SINK_CALLS: [&str; 4] = [ASSIGNED, TICK, COMMITTABLE, PLACES];

const ASSIGNED: &str = "assigned";
const TICK: &str = "tick";
const COMMITTABLE: &str = "committable";
const ACKNOWLEDGED: &str = "acknowledged";
/// The call name with which a sink asks for the original positions of its records.
pub const PLACES: &str = "places";
/// The prefix of a response that carries [`Marks`].
const MARKED: &str = "{\"passed\":";

/// A record's source partition, source offset and Kafka position. The position is `None` if the
/// record was skipped.
pub type Acknowledged = (Json, Json, Option<RecordPosition>);

/// A call to one of a task's methods.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Call {
    /// `SinkTask::assigned`
    Assigned {
        /// The partitions newly assigned to the task.
        given: Vec<SinkPartition>,
        /// The partitions revoked from the task.
        taken: Vec<SinkPartition>,
    },
    /// `SinkTask::tick`
    Tick,
    /// `SinkTask::committable`
    Committable(SinkOffsets),
    /// `SourceTask::acknowledged`
    Acknowledged(Vec<Acknowledged>),
}

impl Call {
    /// Returns the name under which a description lists the call.
    pub fn name(&self) -> &'static str {
        match self {
            Call::Assigned { .. } => ASSIGNED,
            Call::Tick => TICK,
            Call::Committable(_) => COMMITTABLE,
            Call::Acknowledged(_) => ACKNOWLEDGED,
        }
    }

    /// Encodes the call as one line.
    pub fn line(&self) -> String {
        let content = match self {
            Call::Assigned { given: assigned, taken: revoked } => {
                Json::object([("given", partitions(assigned)), ("taken", partitions(revoked))])
            }
            Call::Tick => Json::Boolean(true),
            Call::Committable(reached) => offsets(reached),
            Call::Acknowledged(records) => Json::Array(records.iter().map(acknowledged).collect()),
        };
        Json::object([(self.name(), content)]).to_string()
    }

    /// Parses a call. Returns `None` for any other request.
    pub fn parse(line: &str) -> Option<Result<Call, ConnectError>> {
        let starts =
            |name: &&&str| line.strip_prefix("{\"").is_some_and(|rest| rest.starts_with(**name));
        let name = [ASSIGNED, TICK, COMMITTABLE, ACKNOWLEDGED].iter().find(starts)?;
        let json = match Json::parse(line.as_bytes()) {
            Ok(json) => json,
            Err(error) => return Some(Err(invalid(&error))),
        };
        let content = json.get(name)?;
        Some(match *name {
            ASSIGNED => parse_partitions(items(content, "given")).and_then(|assigned| {
                Ok(Call::Assigned {
                    given: assigned,
                    taken: parse_partitions(items(content, "taken"))?,
                })
            }),
            TICK => Ok(Call::Tick),
            COMMITTABLE => parse_offsets(content).map(Call::Committable),
            _ => items(&json, name)
                .iter()
                .map(parse_acknowledged)
                .collect::<Result<_, _>>()
                .map(Call::Acknowledged),
        })
    }
}

/// Returns the calls that a source program supports.
pub fn source_calls(wants_positions: bool, chooses_transactions: bool) -> Vec<&'static str> {
    let positions = wants_positions.then_some(ACKNOWLEDGED);
    let transactions = chooses_transactions.then_some("transactions");
    [super::OFFSET].into_iter().chain(positions).chain(transactions).collect()
}

/// Offsets and transaction boundaries that accompany the records in a poll response.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Marks {
    /// `SourceTask::passed_offsets`
    pub passed: Vec<(Json, Json)>,
    /// `SourceTask::transaction_ends`
    pub ends: Vec<TransactionEnd>,
}

impl Marks {
    /// Collects the marks for the records that `task` has just returned.
    pub fn of(task: &mut dyn SourceTask) -> Marks {
        Marks { passed: task.passed_offsets(), ends: task.transaction_ends() }
    }

    /// Adds the marks to an encoded poll response.
    pub fn added_to(&self, response: &str) -> String {
        let Some(rest) = response.strip_prefix('{').filter(|_| *self != Marks::default()) else {
            return response.to_owned();
        };
        let passed = self
            .passed
            .iter()
            .map(|(partition, offset)| Json::Array(vec![partition.clone(), offset.clone()]));
        let ends = self.ends.iter().map(|end| {
            Json::Array(vec![Json::Integer(end.records as i64), Json::Boolean(end.is_commit)])
        });
        let passed = Json::Array(passed.collect());
        let ends = Json::Array(ends.collect());
        format!("{MARKED}{passed},\"ends\":{ends},{rest}")
    }

    /// Parses the marks in a poll response. Most responses have none and are not parsed a second
    /// time.
    ///
    /// # Errors
    /// Fails if the marks are malformed.
    pub fn parse(response: &str) -> Result<Marks, ConnectError> {
        if !response.starts_with(MARKED) {
            return Ok(Marks::default());
        }
        let json = Json::parse(response.as_bytes()).map_err(|error| invalid(&error))?;
        let end = |item: &Json| match list(item) {
            [Json::Integer(records), Json::Boolean(is_commit)] => {
                let records = usize::try_from(*records).map_err(|_| invalid("ends"))?;
                Ok(TransactionEnd { records, is_commit: *is_commit })
            }
            _ => Err(invalid("ends")),
        };
        Ok(Marks {
            passed: items(&json, "passed").iter().map(pair).collect::<Result<_, _>>()?,
            ends: items(&json, "ends").iter().map(end).collect::<Result<_, _>>()?,
        })
    }
}

/// Adds the supported calls to an encoded description.
pub fn with_calls(description: &str, calls: &[&str]) -> String {
    let calls = Json::Array(calls.iter().map(|call| Json::from(*call)).collect());
    let rest = description.trim_end().strip_suffix('}').unwrap_or(description);
    format!("{rest},\"{CALLS}\":{calls}}}")
}

/// Returns the calls listed in an encoded description.
pub fn calls_of(description: &str) -> BTreeSet<String> {
    let Ok(json) = Json::parse(description.as_bytes()) else { return BTreeSet::new() };
    items(&json, CALLS).iter().filter_map(|call| Some(call.as_str()?.to_owned())).collect()
}

/// Encodes the response to [`Call::Committable`].
pub fn committable_line(committable: &SinkOffsets) -> String {
    Json::object([("done", Json::Boolean(true)), (COMMITTABLE, offsets(committable))]).to_string()
}

/// Parses the offsets in a `committable` response.
///
/// # Errors
/// Fails if the offsets are missing or malformed.
pub fn parse_committable(line: &str) -> Result<SinkOffsets, ConnectError> {
    let json = Json::parse(line.as_bytes()).map_err(|error| invalid(&error))?;
    parse_offsets(json.get(COMMITTABLE).ok_or_else(|| invalid(COMMITTABLE))?)
}

fn partition(key: &SinkPartition) -> Vec<Json> {
    vec![Json::from(&*key.topic), Json::Integer(key.partition.into())]
}

fn partitions(keys: &[SinkPartition]) -> Json {
    Json::Array(keys.iter().map(|key| Json::Array(partition(key))).collect())
}

fn offsets(offsets: &SinkOffsets) -> Json {
    let item = |(key, offset): (&SinkPartition, &i64)| {
        let mut item = partition(key);
        item.push(Json::Integer(*offset));
        Json::Array(item)
    };
    Json::Array(offsets.iter().map(item).collect())
}

fn list(json: &Json) -> &[Json] {
    match json {
        Json::Array(items) => items,
        _ => &[],
    }
}

fn parse_partition(json: &Json) -> Result<SinkPartition, ConnectError> {
    let number = |json: &Json| i32::try_from(json.as_i64()?).ok();
    let [topic, partition, ..] = list(json) else { return Err(invalid("partition")) };
    let partition = topic.as_str().zip(number(partition));
    let (topic, partition) = partition.ok_or_else(|| invalid("partition"))?;
    Ok(SinkPartition { topic: Arc::from(topic), partition })
}

fn parse_partitions(items: &[Json]) -> Result<Vec<SinkPartition>, ConnectError> {
    items.iter().map(parse_partition).collect()
}

fn parse_offsets(json: &Json) -> Result<SinkOffsets, ConnectError> {
    let item = |item: &Json| {
        let offset = list(item).get(2).and_then(Json::as_i64).ok_or_else(|| invalid("offset"))?;
        Ok((parse_partition(item)?, offset))
    };
    list(json).iter().map(item).collect()
}

/// Adds the records' original positions to an encoded `put` request if a transform changed any of
/// them.
pub fn with_places(
    request: &str,
    records: &[ConnectRecord],
    positions: &[RecordPosition],
) -> String {
    let is_same = |(record, position): (&ConnectRecord, &RecordPosition)| {
        *record.topic == *position.topic
            && (record.partition, record.offset)
                == (Some(position.partition), Some(position.offset))
    };
    match request.strip_prefix('{') {
        Some(rest) if !records.iter().zip(positions).all(is_same) => {
            format!(
                "{{\"{PLACES}\":{},{rest}",
                Json::Array(positions.iter().map(position_to_json).collect())
            )
        }
        _ => request.to_owned(),
    }
}

/// Returns the original positions of the records in a `put` request.
///
/// # Errors
/// Fails if the positions are missing or malformed.
pub fn parse_places(
    request: &str,
    records: &[ConnectRecord],
) -> Result<Vec<RecordPosition>, ConnectError> {
    if !request.starts_with(&format!("{{\"{PLACES}\"")) {
        let own = |record: &ConnectRecord| {
            let (partition, offset) = record.partition.zip(record.offset)?;
            Some(RecordPosition { topic: Arc::from(record.topic.as_str()), partition, offset })
        };
        return records.iter().map(|record| own(record).ok_or_else(|| invalid(PLACES))).collect();
    }
    let json = Json::parse(request.as_bytes()).map_err(|error| invalid(&error))?;
    let positions: Vec<RecordPosition> =
        items(&json, PLACES).iter().map(parse_position).collect::<Result<_, _>>()?;
    if positions.len() == records.len() { Ok(positions) } else { Err(invalid(PLACES)) }
}

fn position_to_json(position: &RecordPosition) -> Json {
    let partition = Json::Integer(position.partition.into());
    let offset = Json::Integer(position.offset);
    Json::Array(vec![Json::from(&*position.topic), partition, offset])
}

fn parse_position(json: &Json) -> Result<RecordPosition, ConnectError> {
    let SinkPartition { topic, partition } = parse_partition(json)?;
    let offset = list(json).get(2).and_then(Json::as_i64).ok_or_else(|| invalid("offset"))?;
    Ok(RecordPosition { topic, partition, offset })
}

fn acknowledged((partition, offset, position): &Acknowledged) -> Json {
    let position = position.as_ref().map_or(Json::Null, position_to_json);
    Json::Array(vec![partition.clone(), offset.clone(), position])
}

fn parse_acknowledged(json: &Json) -> Result<Acknowledged, ConnectError> {
    let items = list(json);
    let (partition, offset) = pair(&Json::Array(items.iter().take(2).cloned().collect()))?;
    let position = match items.get(2) {
        None | Some(Json::Null) => None,
        Some(position) => Some(parse_position(position)?),
    };
    Ok((partition, offset, position))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_round_trip() {
        let key = |partition| SinkPartition { topic: Arc::from("t"), partition };
        let reached = SinkOffsets::from([(key(0), 7), (key(1), 9)]);
        let position = RecordPosition { topic: Arc::from("t"), partition: 3, offset: 4 };
        let acknowledged = |position| (Json::from("p"), Json::Integer(2), position);
        for call in [
            Call::Assigned { given: vec![key(0), key(1)], taken: vec![key(2)] },
            Call::Tick,
            Call::Committable(reached.clone()),
            Call::Acknowledged(vec![acknowledged(None), acknowledged(Some(position))]),
        ] {
            assert_eq!(Call::parse(&call.line()), Some(Ok(call)));
        }
        assert_eq!(Call::parse(r#"{"put":[]}"#), None);
        assert!(Call::parse(r#"{"committable":[["t"]]}"#).is_some_and(|call| call.is_err()));
        assert_eq!(parse_committable(&committable_line(&reached)), Ok(reached));
    }

    #[test]
    fn rerouted_records_carry_their_positions() {
        let mut record = ConnectRecord::new("t", crate::data::SchemaAndValue::string("a"));
        record.partition = Some(1);
        record.offset = Some(7);
        let position = RecordPosition { topic: Arc::from("t"), partition: 1, offset: 7 };
        let line = |record: &ConnectRecord| {
            let records = std::slice::from_ref(record);
            let request = crate::process::Request::Put(records.to_vec());
            let request = crate::process::Codec::new().request(&request).expect("a line");
            let line = with_places(&request, records, std::slice::from_ref(&position));
            assert_eq!(Call::parse(&line), None);
            assert_eq!(parse_places(&line, records), Ok(vec![position.clone()]));
            line
        };
        assert!(line(&record).starts_with(r#"{"put""#), "nothing has changed");
        record.topic = "other".to_owned();
        assert!(line(&record).starts_with(r#"{"places":[["t",1,7]],"put""#));
    }

    #[test]
    fn marks_round_trip_with_records() {
        let response = r#"{"records":[],"ended":[]}"#;
        assert_eq!(Marks::default().added_to(response), response);
        assert_eq!(Marks::parse(response), Ok(Marks::default()));
        let marks = Marks {
            passed: vec![(Json::from("p"), Json::Integer(3))],
            ends: vec![TransactionEnd { records: 2, is_commit: false }],
        };
        let marked = marks.added_to(response);
        assert_eq!(Marks::parse(&marked), Ok(marks));
        assert!(crate::process::Codec::new().parse_answer(&marked).is_ok(), "{marked}");
    }

    #[test]
    fn descriptions_name_calls() {
        let line = with_calls(r#"{"class":"a"}"#, &SINK_CALLS);
        assert_eq!(line, r#"{"class":"a","calls":["assigned","tick","committable","places"]}"#);
        assert!(SINK_CALLS.iter().all(|call| calls_of(&line).contains(*call)));
        assert!(calls_of(r#"{"class":"a"}"#).is_empty());
    }
}
