//! Builds the Redis commands for a record. Performs no I/O.

use std::borrow::Cow;

use ottla_connect_api::ConnectError;
use ottla_connect_api::convert::JsonConverter;
use ottla_connect_api::data::{Schema, Value, long_decimal, long_number};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connectors_common::placeholders::{PLACEHOLDER, Placeholders};
use redis::{Cmd, cmd};

use crate::config::{SinkConfig, TIME_TO_LIVE, Target};
use crate::values::{Text, field_text, key_text, text};

/// A record's commands, which all write to the same key.
pub struct Commands {
    pub key: Vec<u8>,
    pub list: Vec<Cmd>,
}

impl Commands {
    fn push(&mut self, name: &str, arguments: &[&[u8]]) {
        let mut command = cmd(name);
        for argument in arguments {
            command.arg(*argument);
        }
        self.list.push(command);
    }
}

/// Builds the commands for a record. The list is empty if the record changes nothing.
///
/// # Errors
/// Fails if the key or value is incompatible with the Redis data type.
pub fn commands(
    config: &SinkConfig,
    placeholders: &Placeholders,
    record: &ConnectRecord,
) -> Result<Commands, ConnectError> {
    let key = key(config, record)?;
    let mut commands = Commands { key: key.clone(), list: Vec::new() };
    let key: &[u8] = &key;
    let value = &record.value.value;
    if value.is_null() || config.target == Target::Deletion {
        match config.target {
            Target::Stream | Target::TimeSeries => {}
            Target::List(_) => commands.push("LREM", &[key, b"0", &member(record)?]),
            Target::Set => commands.push("SREM", &[key, &member(record)?]),
            Target::SortedSet => commands.push("ZREM", &[key, &member(record)?]),
            _ => commands.push("DEL", &[key]),
        }
        return Ok(commands);
    }
    match config.target {
        Target::Hash => write_hash(&mut commands, key, &fields(config, value, Some(placeholders))?),
        Target::Stream => write_entry(&mut commands, key, &fields(config, value, None)?)?,
        Target::String => match value {
            Value::String(_) | Value::Bytes(_) => commands.push("SET", &[key, &text(value)]),
            _ => {
                return Err(type_error(
                    "value",
                    "a string or bytes, as produced by StringConverter or ByteArrayConverter",
                ));
            }
        },
        Target::Json => write_json(&mut commands, key, config, placeholders, record)?,
        Target::List(command) => commands.push(command, &[key, &member(record)?]),
        Target::Set => commands.push("SADD", &[key, &member(record)?]),
        Target::SortedSet => commands.push("ZADD", &[key, &number(value)?, &member(record)?]),
        // Without ON_DUPLICATE, a sample redelivered after a crash would be rejected.
        Target::TimeSeries => commands
            .push("TS.ADD", &[key, &time(record)?, &number(value)?, b"ON_DUPLICATE", b"LAST"]),
        Target::Deletion => {}
    }
    if let Some(seconds) = time_to_live(record).or(config.time_to_live_seconds) {
        commands.push("EXPIRE", &[key, seconds.to_string().as_bytes()]);
    }
    Ok(commands)
}

fn key(config: &SinkConfig, record: &ConnectRecord) -> Result<Vec<u8>, ConnectError> {
    let mut key = config.keyspace.replace("${topic}", &record.topic).into_bytes();
    if config.target.is_keyed() {
        if !key.is_empty() {
            key.extend_from_slice(config.separator.as_bytes());
        }
        key.extend_from_slice(&member(record)?);
    }
    Ok(key)
}

/// Returns the record key, for use as a collection member or as the suffix of a Redis key.
fn member(record: &ConnectRecord) -> Result<Text<'_>, ConnectError> {
    match &record.key.value {
        Value::Null => Err(type_error("key", "non-null")),
        key => key_text(key),
    }
}

fn is_integer(value: &Value) -> bool {
    matches!(value, Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_))
}

fn number(value: &Value) -> Result<Text<'_>, ConnectError> {
    if matches!(value, Value::Int64(whole) if *whole as f64 as i128 != i128::from(*whole)) {
        ottla_connect_warnings::warn(
            "scores",
            "Redis stores scores and samples as doubles, so it rounds integers beyond 2^53",
        );
    }
    if is_integer(value)
        || matches!(value, Value::Float32(_) | Value::Float64(_) | Value::Decimal(_))
        || long_number::text(value).is_some()
        || long_decimal::variable(value).is_some()
    {
        field_text(None, value)
    } else {
        Err(type_error("value", "a number"))
    }
}

fn time(record: &ConnectRecord) -> Result<Text<'_>, ConnectError> {
    match &record.key.value {
        Value::Date(ms) => Ok(Cow::Owned(ms.to_string().into_bytes())),
        key if is_integer(key) => Ok(text(key)),
        _ => Err(type_error("key", "a whole number of milliseconds")),
    }
}

/// Replaces a document, or sets its fields one by one if the record lacks an unchanged value.
fn write_json(
    commands: &mut Commands,
    key: &[u8],
    config: &SinkConfig,
    placeholders: &Placeholders,
    record: &ConnectRecord,
) -> Result<(), ConnectError> {
    let value = &record.value.value;
    if matches!(value, Value::String(_) | Value::Bytes(_)) {
        commands.push("JSON.SET", &[key, b"$", &text(value)]);
        return Ok(());
    }
    let converter = JsonConverter::without_schemas(false)
        .with_plain_variable_decimals()
        .keeping_nulls(!config.fills_defaults);
    let json = converter.to_json(record.value.schema.as_deref(), value)?;
    let is_sent = |(name, member): &&(String, Json)| match value {
        Value::Struct(row) => !row
            .schema
            .field(name)
            .is_some_and(|(index, schema)| placeholders.is_placeholder(schema, &row.values[index])),
        _ => member.as_str() != Some(PLACEHOLDER),
    };
    let sent = Vec::from_iter(json.members().iter().filter(is_sent));
    if sent.len() == json.members().len() {
        commands.push("JSON.SET", &[key, b"$", json.to_string().as_bytes()]);
        return Ok(());
    }
    commands.push("JSON.SET", &[key, b"$", b"{}", b"NX"]);
    for (name, member) in sent {
        let path = format!("$[{}]", Json::from(name.as_str()));
        commands.push("JSON.SET", &[key, path.as_bytes(), member.to_string().as_bytes()]);
    }
    Ok(())
}

/// Returns the fields of a struct or map, except for unavailable-value placeholders (`placeholders`). Null
/// becomes `None`.
fn fields<'a>(
    config: &SinkConfig,
    value: &'a Value,
    placeholders: Option<&Placeholders>,
) -> Result<Vec<(Text<'a>, Option<Text<'a>>)>, ConnectError> {
    let present = |schema: Option<&'a Schema>, value: &'a Value| {
        let default = schema.filter(|_| config.fills_defaults && value.is_null());
        let value = default.and_then(|schema| schema.default.as_ref()).unwrap_or(value);
        (!value.is_null()).then(|| field_text(schema, value)).transpose()
    };
    match value {
        Value::Struct(row) => {
            let sent = row.fields().filter(|(field, value)| {
                !placeholders
                    .is_some_and(|placeholders| placeholders.is_placeholder(&field.schema, value))
            });
            sent.map(|(field, value)| {
                Ok((Cow::Borrowed(field.name.as_bytes()), present(Some(&field.schema), value)?))
            })
            .collect()
        }
        Value::Map(entries) => {
            let sent = entries
                .iter()
                .filter(|(_, value)| placeholders.is_none() || value.as_str() != Some(PLACEHOLDER));
            sent.map(|(name, value)| Ok((text(name), present(None, value)?))).collect()
        }
        _ => Err(type_error("value", "a struct or a map, such as an Avro record or a JSON object")),
    }
}

/// Redis has no null, so null fields are removed.
fn write_hash(commands: &mut Commands, key: &[u8], fields: &[(Text<'_>, Option<Text<'_>>)]) {
    let mut written = vec![key];
    let mut removed = vec![key];
    for (name, value) in fields {
        match value {
            Some(value) => written.extend([&name[..], &value[..]]),
            None => removed.push(&name[..]),
        }
    }
    for (command, arguments) in [("HSET", written), ("HDEL", removed)] {
        if arguments.len() > 1 {
            commands.push(command, &arguments);
        }
    }
}

fn write_entry(
    commands: &mut Commands,
    key: &[u8],
    fields: &[(Text<'_>, Option<Text<'_>>)],
) -> Result<(), ConnectError> {
    let pairs = fields.iter().filter_map(|(name, value)| Some([&name[..], value.as_deref()?]));
    let arguments: Vec<&[u8]> = [key, &b"*"[..]].into_iter().chain(pairs.flatten()).collect();
    if arguments.len() == 2 {
        return Err(type_error(
            "value",
            "a struct or map with at least one field that is not null",
        ));
    }
    commands.push("XADD", &arguments);
    Ok(())
}

/// Returns the TTL in seconds from the record's header. A header that is not a positive number is
/// ignored.
fn time_to_live(record: &ConnectRecord) -> Option<i64> {
    let mut headers = record.headers.iter().filter(|header| header.key == TIME_TO_LIVE);
    let seconds = headers
        .find_map(|header| String::from_utf8_lossy(&text(&header.value.value)).parse::<i64>().ok());
    seconds.filter(|seconds| *seconds > 0)
}

fn type_error(part: &str, expected: &str) -> ConnectError {
    ConnectError::data(format!("For this redis.type the {part} of a record must be {expected}"))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Properties;
    use ottla_connect_api::data::{Field, SchemaAndValue, SchemaType, Struct, logical};

    use super::*;
    use crate::config::definition;

    /// Returns the commands for a record from the topic `t` as words, or the error message.
    fn words(settings: &str, key: Value, value: Value) -> String {
        let pairs = settings.split(' ').filter_map(|pair| pair.split_once('='));
        let name = |key: &str| {
            if key.starts_with("replace.") { key.to_owned() } else { format!("redis.{key}") }
        };
        let properties: Properties =
            pairs.map(|(key, value)| (name(key), value.to_owned())).collect();
        let record = ConnectRecord {
            key: SchemaAndValue { schema: None, value: key },
            ..ConnectRecord::new("t", SchemaAndValue { schema: None, value })
        };
        let config = definition()
            .parse(&properties)
            .and_then(|settings| SinkConfig::new(&properties, &settings));
        match config.and_then(|config| commands(&config, &Placeholders::new(PLACEHOLDER), &record))
        {
            Ok(commands) => {
                let bytes = commands.list.iter().flat_map(Cmd::get_packed_command).collect();
                let bytes = String::from_utf8(bytes).expect("valid UTF-8");
                let is_size = |line: &&str| line.len() > 1 && line.starts_with(['*', '$']);
                bytes.lines().filter(|line| !is_size(line)).collect::<Vec<_>>().join(" ")
            }
            Err(error) => error.message,
        }
    }

    #[test]
    fn fields_are_written_according_to_their_schemas() {
        let count =
            Schema { default: Some(Value::Int32(7)), ..Schema::optional(SchemaType::Int32) };
        let fields =
            vec![Field::new("a", Schema::logical(logical::DECIMAL, 1)), Field::new("b", count)];
        let values = vec![Value::Bytes(vec![15].into()), Value::Null];
        let row = Value::Struct(Struct { schema: Schema::structure(fields).into(), values });
        assert_eq!(words("", Value::Null, row.clone()), "XADD t * a 1.5");
        assert_eq!(words("replace.null.with.default=true", Value::Null, row), "XADD t * a 1.5 b 7");
    }

    #[test]
    fn a_variable_scale_decimal_is_a_number() {
        let parts = [("scale", SchemaType::Int32), ("value", SchemaType::Bytes)];
        let parts = parts.map(|(name, kind)| Field::new(name, Schema::new(kind)));
        let schema = Schema::structure(parts.into()).named("io.debezium.data.VariableScaleDecimal");
        let values = vec![Value::Int32(1), Value::Bytes(vec![15].into())];
        let number = Value::Struct(Struct { schema: schema.clone().into(), values });
        assert_eq!(words("type=ZSET", Value::Int32(7), number.clone()), "ZADD t 1.5 7");
        let schema = Schema::structure(vec![Field::new("a", schema)]).into();
        let row = Value::Struct(Struct { schema, values: vec![number] });
        assert_eq!(words("type=JSON", Value::Int32(7), row), r#"JSON.SET t:7 $ {"a":1.5}"#);
    }

    #[test]
    fn settings_and_records_choose_the_commands() {
        let text = |text: &str| Value::String(text.to_owned());
        let row = || Value::Map(vec![(text("a"), Value::Int64(1)), (text("b"), Value::Null)]);
        let marked = Value::Map(vec![(text("a"), Value::Int64(1)), (text("b"), text(PLACEHOLDER))]);
        for (settings, key, value, expected) in [
            ("", Value::Null, row(), "XADD t * a 1"),
            ("type=HASH key.ttl=9", text("k"), row(), "HSET t:k a 1 HDEL t:k b EXPIRE t:k 9"),
            ("type=HASH", Value::Int32(7), marked.clone(), "HSET t:7 a 1"),
            // `words` leaves out the path of the field, which begins with a dollar sign.
            ("type=JSON", Value::Int32(7), marked, "JSON.SET t:7 $ {} NX JSON.SET t:7 1"),
            (
                "",
                Value::Null,
                Value::Map(vec![(text("at"), Value::Date(1050))]),
                "XADD t * at Thu Jan 01 00:00:01.050 UTC 1970",
            ),
            ("type=JSON keyspace=", text("k"), row(), r#"JSON.SET k $ {"a":1,"b":null}"#),
            (
                "command=JSONSET key=x${topic} separator=/",
                text("k"),
                text("[]"),
                "JSON.SET xt/k $ []",
            ),
            (
                "command=TSADD",
                Value::Int64(5),
                Value::Float64(1.5),
                "TS.ADD t 5 1.5 ON_DUPLICATE LAST",
            ),
            ("command=SET", text("k"), text("v"), "SET t:k v"),
            ("type=SET", text("k"), text("v"), "SADD t k"),
            ("command=DEL key.ttl=9", text("k"), text("v"), "DEL t:k"),
            ("type=LIST push.direction=LEFT", text("k"), text("v"), "LPUSH t k"),
            ("type=TIMESERIES", Value::Int64(5), Value::Null, ""),
        ] {
            assert_eq!(words(settings, key, value), expected, "{settings}");
        }
        for (settings, key, value, reason) in [
            ("type=HASH", Value::Null, row(), "non-null"),
            ("type=HASH", Value::Array(vec![Value::Bytes("a".into())]), row(), "no string form"),
            ("type=HASH", Value::Date(1500), row(), "would be lost"),
            ("type=STRING", text("k"), row(), "a string or bytes"),
            ("type=TIMESERIES", text("k"), Value::Int64(1), "milliseconds"),
            ("", Value::Null, Value::Map(Vec::new()), "at least one field that is not null"),
            ("type=SET command=SET", text("k"), text("v"), "contradict"),
            ("cluster=true multiexec=true", text("k"), row(), "one slot"),
        ] {
            let message = words(settings, key, value);
            assert!(message.contains(reason), "{settings}: {message}");
        }
    }
}
