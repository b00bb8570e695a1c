//! EventRouter, which turns the rows of an outbox table into application messages and routes them
//! to topics by type.

use std::sync::Arc;

use fancy_regex::Regex;

use super::payload::{PayloadReader, Typeless};
use super::{event, field, mode, operation, row, unsupported_setting};
use crate::config::{ConfigDef, ConfigKey, ConfigType, ConfigValue, Properties, checks, invalid};
use crate::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use crate::error::ConnectError;
use crate::record::{ConnectRecord, Header};
use crate::transform::Transform;
use crate::transform::routers::{expand, whole_match};
use crate::transform::side::Side;

const NULLS: &str = "table.json.payload.null.behavior";
const EMPTY_ARRAYS: &str = "table.json.payload.empty.array.behavior";

pub fn config() -> ConfigDef {
    let key = |name, text| ConfigKey::new(name, ConfigType::String, text);
    let flag = |name, text| ConfigKey::new(name, ConfigType::Boolean, text).or("false");
    ConfigDef::new([
        key(
            "table.field.event.id",
            "Column that contains the event ID, which is written as a header.",
        )
        .or("id"),
        key("table.field.event.key", "Column that contains the record key.").or("aggregateid"),
        key("table.field.event.payload", "Column that contains the record value.").or("payload"),
        key(
            "table.field.event.timestamp",
            "Column that contains the timestamp in milliseconds. Defaults to the time of the \
             change event.",
        )
        .or(""),
        key("route.by.field", "Column whose value determines the topic.").or("aggregatetype"),
        key("route.topic.regex", "Regular expression applied to the value of route.by.field.")
            .or("(?<routedByValue>.*)")
            .check(checks::regex),
        key("route.topic.replacement", "Name of the topic.").or("outbox.event.${routedByValue}"),
        ConfigKey::new(
            "table.fields.additional.placement",
            ConfigType::List,
            "Additional columns: COLUMN:header:NAME, COLUMN:envelope:NAME, COLUMN:partition.",
        )
        .or("")
        .check(placements),
        key(
            "table.field.additional.missing",
            "How to handle a missing additional column: error or ignore.",
        )
        .or("error")
        .check(|name, value| checks::one_of_any_case(name, value, &["error", "ignore"])),
        key(
            "table.fields.additional.error.on.missing",
            "Superseded by table.field.additional.missing: true or false.",
        )
        .or("true"),
        flag("table.expand.json.payload", "Whether to parse the payload as JSON."),
        key(
            NULLS,
            "How to handle nulls in a JSON payload: ignore or optional_bytes. If it is not set, they \
             are kept without a type.",
        )
        .or_null()
        .check(|name, value| unset_or(name, value, &["ignore", "optional_bytes"])),
        key(
            EMPTY_ARRAYS,
            "How to handle empty arrays in a JSON payload: ignore or optional_string. If it is not \
             set, they are kept without a type.",
        )
        .or_null()
        .check(|name, value| unset_or(name, value, &["ignore", "optional_string"])),
        flag("route.tombstone.on.empty.payload", "Write a tombstone for an empty payload."),
        key(
            "table.op.invalid.behavior",
            "How to handle an update to the outbox table: warn, error or fatal.",
        )
        .or("warn")
        .check(|name, value| checks::one_of_any_case(name, value, &["warn", "error", "fatal"])),
        unsupported_setting("table.field.event.schema.version"),
    ])
}

fn unset_or(name: &str, value: &ConfigValue, choices: &[&str]) -> Result<(), String> {
    match value {
        ConfigValue::Null => Ok(()),
        _ => checks::one_of_any_case(name, value, choices),
    }
}

/// Where an additional column goes in the output record.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Placement {
    Header(String),
    Envelope(String),
    Partition,
}

fn placement(item: &str) -> Option<(String, Placement)> {
    let mut parts = item.split(':').map(str::trim);
    let column = parts.next().filter(|column| !column.is_empty())?.to_owned();
    let placement_name = parts.next()?;
    let name = parts.next().unwrap_or(&column).to_owned();
    let placement = match placement_name.to_ascii_lowercase().as_str() {
        "header" => Placement::Header(name),
        "envelope" => Placement::Envelope(name),
        "partition" => Placement::Partition,
        _ => return None,
    };
    parts.next().is_none().then_some((column, placement))
}

fn placements(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::List(items) = value else { return Ok(()) };
    let wrong = items.iter().find(|item| !item.is_empty() && placement(item).is_none());
    match wrong {
        Some(item) => Err(invalid(name, item, "expected the form COLUMN:header:NAME")),
        None => Ok(()),
    }
}

struct Outbox {
    id: String,
    key: String,
    payload: String,
    timestamp: String,
    route: String,
    regex: Regex,
    replacement: String,
    additional_fields: Vec<(String, Placement)>,
    needs_all: bool,
    /// Reads JSON in the payload.
    json: Option<PayloadReader>,
    has_tombstones: bool,
    rejects_updates: bool,
}

pub fn create(_side: Side, properties: &Properties) -> Result<Box<dyn Transform>, ConnectError> {
    let settings = config().parse(properties)?;
    let typeless = |name| match settings.text(name) {
        None => Typeless::Marked,
        Some(choice) if choice.eq_ignore_ascii_case("ignore") => Typeless::Omitted,
        Some(_) => Typeless::Typed,
    };
    Ok(Box::new(Outbox {
        id: settings.string("table.field.event.id"),
        key: settings.string("table.field.event.key"),
        payload: settings.string("table.field.event.payload"),
        timestamp: settings.string("table.field.event.timestamp"),
        route: settings.string("route.by.field"),
        regex: whole_match(&settings.string("route.topic.regex"))?,
        replacement: settings.string("route.topic.replacement"),
        additional_fields: settings
            .list("table.fields.additional.placement")
            .iter()
            .filter_map(|item| placement(item))
            .collect(),
        needs_all: mode(&settings, "table.field.additional.missing") == "error"
            && mode(&settings, "table.fields.additional.error.on.missing") != "false",
        json: settings.flag("table.expand.json.payload").then(|| PayloadReader {
            nulls: typeless(NULLS),
            empty_arrays: typeless(EMPTY_ARRAYS),
        }),
        has_tombstones: settings.flag("route.tombstone.on.empty.payload"),
        rejects_updates: mode(&settings, "table.op.invalid.behavior") == "fatal",
    }))
}

fn part(found: (&Schema, &Value)) -> SchemaAndValue {
    SchemaAndValue::new(found.0.clone(), found.1.clone())
}

/// Returns a timestamp column in milliseconds, or `None` if it is null.
fn time_ms(name: &str, schema: &Schema, value: &Value) -> Result<Option<i64>, ConnectError> {
    let unit = match schema.name.as_deref() {
        Some("io.debezium.time.MicroTimestamp") => 1_000,
        Some("io.debezium.time.NanoTimestamp") => 1_000_000,
        _ => 1,
    };
    match value {
        Value::Null => Ok(None),
        Value::Int64(time) | Value::Date(time) => Ok(Some(time.div_euclid(unit))),
        other => Err(ConnectError::data(format!(
            "column {name} must contain a numeric timestamp, found {}: use the type \
             timestamp without time zone",
            other.java_class()
        ))),
    }
}

/// Returns the message's schema name, which is the row's schema name with the route inserted.
fn message_name(row: &Schema, route: &str) -> String {
    match row.name.as_deref().map(|name| (name, name.rsplit_once('.'))) {
        Some((_, Some((before, last)))) => format!("{before}.{route}.{last}"),
        Some((name, None)) => format!("{route}.{name}"),
        None => route.to_owned(),
    }
}

impl Outbox {
    fn message(
        &self,
        event: &Struct,
        row: &Struct,
        mut record: ConnectRecord,
    ) -> Result<ConnectRecord, ConnectError> {
        let missing =
            |name: &str| ConnectError::data(format!("Unable to find field {name} in event"));
        let column = |name: &str| field(row, name).ok_or_else(|| missing(name));
        let route = match column(&self.route)?.1 {
            Value::Null => {
                let message =
                    format!("column {} is null, so the topic cannot be determined", self.route);
                return Err(ConnectError::data(message));
            }
            route => route.to_string(),
        };
        let found = self
            .regex
            .captures(route.as_str())
            .map_err(|error| ConnectError::data(error.to_string()))?;
        record.topic = match found {
            Some(captures) => expand(&self.replacement, &captures)?,
            None => route.clone(),
        };
        let payload = part(column(&self.payload)?);
        let payload = match &self.json {
            Some(json) => json.read(&self.payload, payload),
            None => payload,
        };
        record.key = part(column(&self.key)?);
        let own = match self.timestamp.as_str() {
            "" => None,
            name => {
                let (schema, value) = column(name)?;
                time_ms(name, schema, value)?
            }
        };
        let changed = event.get("ts_ms").and_then(|time| match time {
            Value::Int64(ms) => Some(*ms),
            _ => None,
        });
        record.timestamp = own.or(changed).or(record.timestamp);
        record.headers.push(Header { key: "id".to_owned(), value: part(column(&self.id)?) });
        let is_empty = payload.value.is_null()
            || payload.value.as_str().is_some_and(|text| text.trim().is_empty());
        let mut fields = vec![("payload".to_owned(), payload)];
        for (name, placement) in &self.additional_fields {
            let found = match field(row, name) {
                Some(found) => part(found),
                None if self.needs_all => return Err(missing(name)),
                None => continue,
            };
            match placement {
                Placement::Header(name) => {
                    record.headers.push(Header { key: name.clone(), value: found })
                }
                Placement::Envelope(name) => fields.push((name.clone(), found)),
                Placement::Partition => {
                    record.partition = match found.value {
                        Value::Null => None,
                        Value::Int32(partition) => Some(partition),
                        Value::Int16(partition) => Some(partition.into()),
                        other => {
                            return Err(ConnectError::data(format!(
                                "{name} is not a valid partition: {}",
                                other.java_class()
                            )));
                        }
                    };
                }
            }
        }
        let has_envelope = self
            .additional_fields
            .iter()
            .any(|(_, placement)| matches!(placement, Placement::Envelope(_)));
        record.value = if is_empty && self.has_tombstones {
            SchemaAndValue::NULL
        } else if has_envelope {
            let schema = |part: &SchemaAndValue| {
                part.schema.clone().unwrap_or_else(|| Schema::optional(SchemaType::String).into())
            };
            let own = fields.iter().map(|(name, part)| Field::new(name.clone(), schema(part)));
            let schema = Schema::structure(own.collect());
            let schema = Arc::new(schema.named(&message_name(&row.schema, &route)));
            let values = fields.into_iter().map(|(_, part)| part.value).collect();
            SchemaAndValue {
                value: Value::Struct(Struct { schema: Arc::clone(&schema), values }),
                schema: Some(schema),
            }
        } else {
            fields.remove(0).1
        };
        Ok(record)
    }
}

impl Transform for Outbox {
    fn apply(&self, record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        // Applications clean up their outbox rows, so deletes and their tombstones are not
        // messages.
        if record.value.value.is_null() {
            return Ok(None);
        }
        let Some(found) = event(&record).cloned() else { return Ok(Some(record)) };
        match (operation(&found), row(&found, "after")) {
            ("c" | "r", Some(row)) => self.message(&found, row, record).map(Some),
            ("u", _) if self.rejects_updates => Err(ConnectError::data(format!(
                "Unexpected update message received in {}",
                record.topic
            ))),
            // The row was already published when it was inserted.
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{create, row_record};
    use super::*;

    const CLASS: &str = "io.debezium.transforms.outbox.EventRouter";
    const COLUMNS: [&str; 5] = ["id", "aggregatetype", "aggregateid", "type", "payload"];

    fn written(payload: &str) -> ConnectRecord {
        row_record(
            "s.public.outbox",
            &COLUMNS,
            "c",
            None,
            Some(&["e1", "order", "7", "OrderMade", payload]),
        )
    }

    fn routed(pairs: &[(&str, &str)], record: ConnectRecord) -> Option<ConnectRecord> {
        create(CLASS, pairs).expect("valid").apply(record).expect("the transform succeeds")
    }

    #[test]
    fn rows_become_messages_on_the_topic_of_their_kind() {
        let message = routed(&[], written("{\"n\":1}")).expect("a message");
        assert_eq!(message.topic, "outbox.event.order");
        assert_eq!((message.key.value.to_string(), message.timestamp), ("7".to_owned(), Some(7)));
        assert_eq!(message.value.value, Value::String("{\"n\":1}".to_owned()));
        assert_eq!(
            (message.headers[0].key.as_str(), message.headers[0].value.value.as_str()),
            ("id", Some("e1"))
        );
        let more = [
            ("table.fields.additional.placement", "type:header:eventType,id:envelope"),
            ("table.expand.json.payload", "true"),
            ("route.topic.replacement", "app.${routedByValue}"),
        ];
        let message = routed(&more, written("{\"n\":1,\"list\":[1.5]}")).expect("a message");
        assert_eq!(message.topic, "app.order");
        assert_eq!(message.value.value.to_string(), "Struct{payload=Struct{n=1,list=[1.5]},id=e1}");
        assert_eq!(message.headers[1].key, "eventType");
        let tombstone = routed(&[("route.tombstone.on.empty.payload", "true")], written(""));
        assert_eq!(tombstone.expect("a tombstone").value, SchemaAndValue::NULL);
    }

    #[test]
    fn columns_without_a_value_and_times_of_any_unit_are_understood() {
        let mut record = written("x");
        let Value::Struct(event) = &mut record.value.value else { panic!("expected an event") };
        let Value::Struct(row) = &mut event.values[1] else { panic!("expected a row") };
        let mut schema = (*row.schema).clone();
        let time = Schema::optional(SchemaType::Int64).named("io.debezium.time.MicroTimestamp");
        schema.fields[3] = Field::new("type", time);
        row.schema = Arc::new(schema);
        row.values[2] = Value::Null;
        row.values[3] = Value::Int64(1_709_210_096_123_456);
        let at = [
            ("table.field.event.timestamp", "type"),
            ("table.fields.additional.placement", "aggregateid:partition,id:envelope"),
        ];
        let message = routed(&at, record.clone()).expect("a message");
        assert_eq!(message.timestamp, Some(1_709_210_096_123));
        assert_eq!(
            (message.key.value, message.partition),
            (Value::Null, None),
            "the row's key and partition are not inherited"
        );
        let name = message.value.schema.and_then(|schema| schema.name.clone());
        assert_eq!(name.as_deref(), Some("s.public.outbox.order.Value"));
        let by_null = create(CLASS, &[("route.by.field", "aggregateid")]).expect("valid");
        assert!(by_null.apply(record).is_err(), "a null route must not produce a topic name");
    }

    #[test]
    fn nulls_and_empty_arrays_are_omitted_only_on_request() {
        let expand = ("table.expand.json.payload", "true");
        let all = r#"{"a":null,"b":[],"c":1}"#;
        for (pairs, expected, untyped_count) in [
            (&[expand][..], all, 2),
            (&[expand, (NULLS, "optional_bytes"), (EMPTY_ARRAYS, "optional_string")], all, 0),
            (&[expand, (NULLS, "ignore"), (EMPTY_ARRAYS, "ignore")], r#"{"c":1}"#, 0),
        ] {
            let SchemaAndValue { schema, value } = routed(pairs, written(all)).unwrap().value;
            let converter = crate::convert::JsonConverter::without_schemas(false);
            assert_eq!(converter.to_json(schema.as_deref(), &value).unwrap().to_string(), expected);
            let fields = &schema.as_ref().unwrap().fields;
            assert_eq!(fields.iter().filter(|one| one.schema.is_untyped()).count(), untyped_count);
        }
    }

    #[test]
    fn updates_and_deletes_produce_no_message() {
        let row = ["e1", "order", "7", "OrderMade", "x"];
        let deletion = row_record("s.public.outbox", &COLUMNS, "d", Some(&row), None);
        let update = || row_record("s.public.outbox", &COLUMNS, "u", Some(&row), Some(&row));
        let tombstone = ConnectRecord { value: SchemaAndValue::NULL, ..deletion.clone() };
        for record in [deletion, tombstone, update()] {
            assert_eq!(routed(&[], record), None);
        }
        let strict = create(CLASS, &[("table.op.invalid.behavior", "fatal")]).expect("valid");
        assert!(strict.apply(update()).is_err());
        assert!(create(CLASS, &[("table.fields.additional.placement", "type:cookie")]).is_err());
    }
}
