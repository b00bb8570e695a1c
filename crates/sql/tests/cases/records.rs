//! Serializes a test case's records.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ottla_java::decimal::Decimal;
use ottla_sql::Engine;
use ottla_sql::catalog::Source;
use ottla_sql::datum::Datum;
use ottla_sql::formats::codec::{Layout, add_framing, codec};
use ottla_sql::formats::json_text::JsonCodec;
use ottla_sql::formats::{FULL_SCHEMA_NAME, Format, FormatKind, avro, protobuf};
use ottla_sql::json::Json;
use ottla_sql::types::SqlType;

/// A record in a topic.
#[derive(Clone)]
pub struct Record {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub timestamp: i64,
    pub headers: Vec<(String, Option<Bytes>)>,
}

/// Returns the stream or table that uses a topic.
pub fn source_of<'e>(engine: &'e Engine, topic: &str) -> Option<&'e Arc<Source>> {
    engine.catalog.sources.values().find(|source| source.format.topic == topic)
}

/// The key or the value of a source's records.
pub struct Part<'s> {
    pub format: &'s Format,
    pub columns: Vec<(String, SqlType)>,
    pub is_unwrapped: bool,
    pub subject: String,
}

impl<'s> Part<'s> {
    pub fn key(source: &'s Source) -> Self {
        Self {
            format: &source.format.key,
            columns: source
                .key()
                .map(|column| (column.name.clone(), column.kind.clone()))
                .collect(),
            is_unwrapped: source.format.is_key_unwrapped,
            subject: format!("{}-key", source.format.topic),
        }
    }

    pub fn value(source: &'s Source) -> Self {
        Self {
            format: &source.format.value,
            columns: source
                .value()
                .map(|column| (column.name.clone(), column.kind.clone()))
                .collect(),
            is_unwrapped: source.format.is_value_unwrapped,
            subject: format!("{}-value", source.format.topic),
        }
    }

    pub fn layout(&self) -> Layout<'_> {
        Layout { columns: &self.columns, is_unwrapped: self.is_unwrapped, subject: &self.subject }
    }
}

/// Converts JSON to a value whose exact type the schema will determine.
fn datum(json: &Json) -> Datum {
    match json {
        Json::Null => Datum::Null,
        Json::Boolean(value) => Datum::Boolean(*value),
        Json::String(text) => Datum::string(text),
        Json::Array(elements) => Datum::array(elements.iter().map(datum)),
        Json::Object(members) => Datum::Struct(
            members.iter().map(|(name, value)| (name[..].into(), datum(value))).collect(),
        ),
        number => Datum::Decimal(Decimal::parse(&number.to_string()).expect("a number")),
    }
}

/// Converts an input for a format with a schema. Like ksqlDB's test serializers, this omits the
/// members that the schema has no field for.
fn input(engine: &Engine, part: &Part<'_>, json: &Json) -> Datum {
    match (datum(json), codec(part.format, &part.layout(), &engine.schemas)) {
        (Datum::Struct(members), Ok(codec)) => Datum::Struct(
            members.iter().filter(|(name, _)| codec.has_field(name)).cloned().collect(),
        ),
        (value, _) => value,
    }
}

fn plain(json: &Json) -> String {
    json.as_str().map_or_else(|| json.to_string(), str::to_owned)
}

/// Serializes a key or value in its source's format.
pub fn encode(engine: &Engine, part: &Part<'_>, json: &Json) -> Result<Option<Bytes>, String> {
    if *json == Json::Null {
        return Ok(None);
    }
    let schema = || {
        engine
            .schemas
            .latest(&part.subject)
            .ok_or_else(|| format!("there is no schema for {}", part.subject))
    };
    let bytes: Bytes = match part.format.kind {
        FormatKind::None => return Ok(Some(plain(json).into())),
        FormatKind::Json => json.to_string().into(),
        FormatKind::Delimited => plain(json).into(),
        FormatKind::Kafka => match part.columns.first().map(|(_, kind)| kind) {
            Some(kind @ (SqlType::Integer | SqlType::Bigint | SqlType::Double)) => {
                let number: f64 = plain(json).parse().map_err(|_| "not a number")?;
                match kind {
                    SqlType::Integer => Bytes::copy_from_slice(&(number as i32).to_be_bytes()),
                    SqlType::Bigint => {
                        let whole = plain(json).parse().unwrap_or(number as i64);
                        Bytes::copy_from_slice(&whole.to_be_bytes())
                    }
                    _ => Bytes::copy_from_slice(&number.to_be_bytes()),
                }
            }
            _ => plain(json).into(),
        },
        FormatKind::Avro => {
            let schema = schema()?;
            add_framing(schema.id, &avro::encode_with(&schema, &input(engine, part, json))?)
        }
        FormatKind::JsonSr => add_framing(schema()?.id, json.to_string().as_bytes()),
        FormatKind::Protobuf => {
            let schema = schema()?;
            let name = part.format.property(FULL_SCHEMA_NAME);
            add_framing(
                schema.id,
                &protobuf::encode_with(&schema, name, &input(engine, part, json))?,
            )
        }
        FormatKind::ProtobufNosr => {
            let json_text = JsonCodec::new(part.columns.clone(), !matches!(json, Json::Object(_)));
            let row = json_text.parse_row(json.to_string().as_bytes())?;
            let codec = codec(part.format, &part.layout(), &engine.schemas)
                .map_err(|error| error.message)?;
            codec.write(&row)?
        }
    };
    Ok(Some(bytes))
}

/// Returns the headers of a test record.
pub fn headers(record: &Json) -> Vec<(String, Option<Bytes>)> {
    let header = |header: &Json| {
        let value = header.get("VALUE").and_then(Json::as_str);
        let value = value.map(|value| Bytes::from(STANDARD.decode(value).expect("base64")));
        (header.get("KEY").map(plain).unwrap_or_default(), value)
    };
    record.get("headers").map_or(&[][..], Json::elements).iter().map(header).collect()
}

/// Serializes a test record.
pub fn record(engine: &Engine, json: &Json) -> Result<Record, String> {
    let topic = json.get("topic").map(plain).unwrap_or_default();
    let key = json.get("key").unwrap_or(&Json::Null);
    let value = json.get("value").unwrap_or(&Json::Null);
    let (mut key, value) = match source_of(engine, &topic) {
        Some(source) => {
            (encode(engine, &Part::key(source), key)?, encode(engine, &Part::value(source), value)?)
        }
        None => (None, (*value != Json::Null).then(|| plain(value).into())),
    };
    if let (Some(window), Some(bytes)) = (json.get("window"), &key) {
        let end = |name: &str| window.get(name).and_then(Json::as_i64).unwrap_or(0).to_be_bytes();
        let is_session =
            window.get("type").is_some_and(|kind| plain(kind).eq_ignore_ascii_case("session"));
        key = Some(if is_session {
            [&bytes[..], &end("end"), &end("start")].concat().into()
        } else {
            [&bytes[..], &end("start")].concat().into()
        });
    }
    let timestamp = json.get("timestamp").and_then(Json::as_i64).unwrap_or(0);
    Ok(Record { key, value, timestamp, headers: headers(json) })
}
