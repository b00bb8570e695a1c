//! Keys that both sources have, with Debezium's names and defaults, and their checks. Pure.

use fancy_regex::Regex;
use ottla_connect_api::config::{ConfigKey, ConfigType, ConfigValue, Importance, checks, invalid};

use super::{masks, signals};

pub const KEY_COLUMNS: &str = "message.key.columns";
pub const SELECTS: &str = "snapshot.select.statement.overrides";

/// A key of medium importance.
pub fn key(name: &'static str, kind: ConfigType, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, kind, documentation)
}

/// A key with a text.
pub fn text(name: &'static str, documentation: &'static str) -> ConfigKey {
    key(name, ConfigType::String, documentation)
}

/// A key that few users set.
pub fn low(name: &'static str, kind: ConfigType, documentation: &'static str) -> ConfigKey {
    key(name, kind, documentation).importance(Importance::Low)
}

/// A key with regular expressions.
pub fn list(name: &'static str, documentation: &'static str) -> ConfigKey {
    key(name, ConfigType::List, documentation).or("").check(patterns)
}

/// Refuses the names of Java classes.
pub fn no_classes(name: &str, value: &ConfigValue) -> Result<(), String> {
    match value.to_property().filter(|classes| !classes.is_empty()) {
        Some(classes) => Err(invalid(name, &classes, "Java classes do not run here")),
        None => Ok(()),
    }
}

fn adjustments(name: &str, value: &ConfigValue) -> Result<(), String> {
    checks::one_of(name, value, &["none", "avro", "avro_unicode"])
}

fn patterns(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::List(items) = value else { return Ok(()) };
    items.iter().try_for_each(|item| match Regex::new(item) {
        Ok(_) => Ok(()),
        Err(error) => Err(invalid(name, item, &format!("Invalid regex: {error}"))),
    })
}

/// The common keys.
pub fn common() -> Vec<ConfigKey> {
    let mut keys = vec![
        text("topic.prefix", "First part of the topics' names: PREFIX.SCHEMA.TABLE.")
            .importance(Importance::High)
            .check(checks::non_empty),
        list("table.include.list", "Tables to read, as SCHEMA.TABLE: regular expressions."),
        list("table.exclude.list", "Tables to leave out, as SCHEMA.TABLE: regular expressions."),
        list(
            "column.include.list",
            "Columns to read, as SCHEMA.TABLE.COLUMN: regular expressions.",
        ),
        list(
            "column.exclude.list",
            "Columns to leave out, as SCHEMA.TABLE.COLUMN: regular expressions.",
        ),
        key(
            "tombstones.on.delete",
            ConfigType::Boolean,
            "Write a record without value after a deletion.",
        )
        .or("true"),
        low("skipped.operations", ConfigType::List, "Changes without events: c, u, d, t; or none.")
            .or("t"),
        text("decimal.handling.mode", "Form of decimal numbers.")
            .or("precise")
            .check(|name, value| checks::one_of(name, value, &["precise", "double", "string"])),
        low("binary.handling.mode", ConfigType::String, "Form of binary columns.").or("bytes").check(
            |name, value| {
                checks::one_of(name, value, &["bytes", "base64", "base64-url-safe", "hex"])
            },
        ),
        text(KEY_COLUMNS, "Columns that are keys: SCHEMA.TABLE:COLUMN,COLUMN;...").or(""),
        low(
            SELECTS,
            ConfigType::List,
            "Tables whose rows the first copy reads by a SELECT of its own, which the key with .SCHEMA.TABLE behind it has.",
        )
        .or(""),
        list(
            "snapshot.include.collection.list",
            "Tables of the first copy, as SCHEMA.TABLE: regular expressions; empty for all that are read.",
        ),
        low(
            "snapshot.lock.timeout.ms",
            ConfigType::Long,
            "Longest wait for tables whose definition is being changed.",
        )
        .or("10000")
        .check(checks::at_least_zero),
        low("snapshot.query.mode", ConfigType::String, "Rows of the first copy.")
            .or("select_all")
            .check(|name, value| checks::one_of(name, value, &["select_all"])),
        low(
            "skip.messages.without.change",
            ConfigType::Boolean,
            "Leave out updates that change no column that is read, where the server sends whole old rows.",
        )
        .or("false"),
        low(
            "database.initial.statements",
            ConfigType::String,
            "Statements for each connection but that of the changes; a semicolon within one is doubled.",
        )
        .or(""),
        low("schema.name.adjustment.mode", ConfigType::String, "Names of schemas, as Avro has them.")
            .or("none")
            .check(adjustments),
        low("field.name.adjustment.mode", ConfigType::String, "Names of fields, as Avro has them.")
            .or("none")
            .check(adjustments),
        low("topic.delimiter", ConfigType::String, "Text between the parts of a topic's name.")
            .or("."),
        low("topic.heartbeat.name", ConfigType::String, "Topic of the heartbeats, as a whole.")
            .or(""),
        low("guardrail.collections.max", ConfigType::Int, "Most tables to read; 0 for any number.")
            .or("0")
            .check(checks::at_least_zero),
        low("guardrail.collections.limit.action", ConfigType::String, "What more tables cause.")
            .or("warn")
            .check(|name, value| checks::one_of(name, value, &["warn", "fail"])),
        low("errors.max.retries", ConfigType::Int, "Attempts after a failure that may pass; -1 for any number.")
            .or("-1"),
        low("converters", ConfigType::String, "Java classes that convert columns.")
            .or("")
            .check(no_classes),
        key("heartbeat.interval.ms", ConfigType::Int, "Time between two heartbeats; 0 for none.")
            .or("0")
            .check(checks::at_least_zero),
        low(
            "heartbeat.action.query",
            ConfigType::String,
            "Statement that runs with each heartbeat.",
        )
        .or_null(),
        low("topic.heartbeat.prefix", ConfigType::String, "First part of the heartbeats' topic.")
            .or("__debezium-heartbeat"),
        low("max.batch.size", ConfigType::Int, "Events that are handed over at once.")
            .or("2048")
            .check(checks::at_least_one),
        low(
            "retriable.restart.connector.wait.ms",
            ConfigType::Long,
            "Pause before another attempt.",
        )
        .or("10000")
        .check(checks::at_least_zero),
    ];
    keys.extend(signals::keys());
    keys
}

/// True for a key whose name has a part that is the user's.
pub fn is_open_key(name: &str) -> bool {
    masks::is_key(name)
        || signals::is_consumer_key(name)
        || name.strip_prefix(SELECTS).is_some_and(|rest| rest.starts_with('.'))
}
