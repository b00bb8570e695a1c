//! Definitions and validators for the settings shared by both sources, with Debezium's names and
//! defaults. Performs no I/O.

use fancy_regex::Regex;
use ottla_connect_api::config::{
    ConfigKey, ConfigType, ConfigValue, Importance, Settings, checks, invalid,
};
use ottla_connectors_common::regex::lenient_pattern;

use crate::filters::split_patterns;
use crate::{masks, metadata, signals};

/// The setting for events that cannot be processed.
pub const PROCESSING_FAILURES: &str = "event.processing.failure.handling.mode";
/// The setting for values that cannot be converted.
pub const CONVERTING_FAILURES: &str = "event.converting.failure.handling.mode";
pub(crate) const KEY_COLUMNS: &str = "message.key.columns";
pub(crate) const KEY_ORDER: &str = "message.key.columns.order";
pub(crate) const POST_PROCESSORS: &str = "post.processors";
pub(crate) const SELECTS: &str = "snapshot.select.statement.overrides";

/// Defines a setting of medium importance.
pub fn key(name: &'static str, kind: ConfigType, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, kind, documentation)
}

/// Defines a string setting.
pub fn text(name: &'static str, documentation: &'static str) -> ConfigKey {
    key(name, ConfigType::String, documentation)
}

/// Defines a setting of low importance.
pub fn low(name: &'static str, kind: ConfigType, documentation: &'static str) -> ConfigKey {
    key(name, kind, documentation).importance(Importance::Low)
}

/// Defines a setting that holds a list of regular expressions.
pub fn list(name: &'static str, documentation: &'static str) -> ConfigKey {
    key(name, ConfigType::List, documentation).or("").check(patterns)
}

/// Rejects Java class names.
pub fn no_classes(name: &str, value: &ConfigValue) -> Result<(), String> {
    match value.to_property().filter(|classes| !classes.is_empty()) {
        Some(classes) => Err(invalid(name, &classes, "Java classes are not supported")),
        None => Ok(()),
    }
}

/// Accepts a failure handling mode or null.
pub fn failure_handling(name: &str, value: &ConfigValue) -> Result<(), String> {
    if *value == ConfigValue::Null {
        return Ok(());
    }
    checks::one_of_any_case(name, value, &["fail", "warn", "skip", "ignore"])
}

/// Returns the value of an enumerated setting in lowercase, because Debezium accepts any case.
pub fn mode(settings: &Settings, name: &str) -> String {
    settings.string(name).to_ascii_lowercase()
}

/// Accepts a single host.
pub fn one_host(name: &str, value: &ConfigValue) -> Result<(), String> {
    match value.to_property().filter(|host| host.contains(',') && !host.starts_with('/')) {
        Some(hosts) => Err(invalid(name, &hosts, "only one host is supported")),
        None => Ok(()),
    }
}

fn adjustments(name: &str, value: &ConfigValue) -> Result<(), String> {
    checks::one_of_any_case(name, value, &["none", "avro", "avro_unicode"])
}

fn patterns(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::List(items) = value else { return Ok(()) };
    split_patterns(&items.join(",")).iter().try_for_each(|item| {
        match Regex::new(&lenient_pattern(item)) {
            Ok(_) => Ok(()),
            Err(error) => Err(invalid(name, item, &format!("Invalid regex: {error}"))),
        }
    })
}

/// Returns the shared settings.
pub fn common() -> Vec<ConfigKey> {
    let mut keys = vec![
        text("topic.prefix", "Prefix of the topic names, which have the form PREFIX.SCHEMA.TABLE.")
            .importance(Importance::High)
            .check(checks::non_empty),
        list(
            "table.include.list",
            "Tables to capture, as regular expressions that match SCHEMA.TABLE.",
        ),
        list(
            "table.exclude.list",
            "Tables to exclude, as regular expressions that match SCHEMA.TABLE.",
        ),
        list(
            "column.include.list",
            "Columns to capture, as regular expressions that match SCHEMA.TABLE.COLUMN.",
        ),
        list(
            "column.exclude.list",
            "Columns to exclude, as regular expressions that match SCHEMA.TABLE.COLUMN.",
        ),
        key(
            "tombstones.on.delete",
            ConfigType::Boolean,
            "Write a tombstone after each delete event.",
        )
        .or("true"),
        low(
            "skipped.operations",
            ConfigType::List,
            "Operations to skip: any of c, u, d and t, or none. If it is not set, a truncation \
             produces a delete for each row instead of a truncate event.",
        )
        .or(""),
        text("decimal.handling.mode", "How decimal values are represented.").or("precise").check(
            |name, value| checks::one_of_any_case(name, value, &["precise", "double", "string"]),
        ),
        low("binary.handling.mode", ConfigType::String, "How binary values are represented.")
            .or("bytes")
            .check(|name, value| {
                checks::one_of_any_case(name, value, &["bytes", "base64", "base64-url-safe", "hex"])
            }),
        text(KEY_COLUMNS, "Custom key columns: SCHEMA.TABLE:COLUMN,COLUMN;...").or(""),
        text(
            KEY_ORDER,
            "Order of the custom key columns: listed, as in Debezium, or table. If it is not set, \
             a new connector uses the listed order, and an existing connector keeps its order.",
        )
        .or("")
        .check(|name, value| checks::one_of_any_case(name, value, &["", "listed", "table"])),
        low(
            SELECTS,
            ConfigType::List,
            "Tables that the initial snapshot reads with a custom SELECT. To set the \
             statement, append .SCHEMA.TABLE to the name of this setting.",
        )
        .or(""),
        list(
            "snapshot.include.collection.list",
            "Tables to include in the initial snapshot, as regular expressions that match \
             SCHEMA.TABLE; empty for all captured tables.",
        ),
        low(
            "snapshot.lock.timeout.ms",
            ConfigType::Long,
            "Maximum time to wait for a lock on a table that is being altered.",
        )
        .or("10000")
        .check(checks::at_least_zero),
        low("snapshot.query.mode", ConfigType::String, "Which rows the initial snapshot selects.")
            .or("select_all")
            .check(|name, value| checks::one_of_any_case(name, value, &["select_all"])),
        low(
            "skip.messages.without.change",
            ConfigType::Boolean,
            "Skip updates that change no captured column. Requires the server to send complete \
             old rows.",
        )
        .or("false"),
        low(
            "database.initial.statements",
            ConfigType::String,
            "Statements to run on every connection except the replication connection. Double a \
             semicolon to use it within a statement.",
        )
        .or(""),
        low(
            "schema.name.adjustment.mode",
            ConfigType::String,
            "How schema names are adjusted for Avro.",
        )
        .or("none")
        .check(adjustments),
        low(
            "field.name.adjustment.mode",
            ConfigType::String,
            "How field names are adjusted for Avro.",
        )
        .or("none")
        .check(adjustments),
        low("topic.delimiter", ConfigType::String, "Delimiter between the parts of a topic name.")
            .or("."),
        low("topic.heartbeat.name", ConfigType::String, "Full name of the heartbeat topic.").or(""),
        low(
            "guardrail.collections.max",
            ConfigType::Int,
            "Maximum number of captured tables; 0 for no limit.",
        )
        .or("0")
        .check(checks::at_least_zero),
        low(
            "guardrail.collections.limit.action",
            ConfigType::String,
            "Action to take when the table limit is exceeded.",
        )
        .or("warn")
        .check(|name, value| checks::one_of_any_case(name, value, &["warn", "fail"])),
        low(
            "errors.max.retries",
            ConfigType::Int,
            "Maximum number of retries after a retriable error; -1 for no limit.",
        )
        .or("-1"),
        low("converters", ConfigType::String, "Java classes that convert columns.")
            .or("")
            .check(no_classes),
        low(POST_PROCESSORS, ConfigType::String, "Has no effect, because Java classes cannot run.")
            .or(""),
        low(
            CONVERTING_FAILURES,
            ConfigType::String,
            "How to handle a value that cannot be converted: fail, warn or skip. With warn or \
             skip, an optional value outside the key becomes null, and otherwise the row is \
             skipped. Defaults to event.processing.failure.handling.mode, then errors.tolerance.",
        )
        .or_null()
        .check(failure_handling),
        low(
            PROCESSING_FAILURES,
            ConfigType::String,
            "How to handle a change that cannot be converted to an event: fail, warn or skip.",
        )
        .or_null()
        .check(failure_handling),
        key(
            "heartbeat.interval.ms",
            ConfigType::Int,
            "Interval between heartbeats; 0 disables them.",
        )
        .or("0")
        .check(checks::at_least_zero),
        low(
            "heartbeat.action.query",
            ConfigType::String,
            "Statement that runs with each heartbeat.",
        )
        .or_null(),
        low("topic.heartbeat.prefix", ConfigType::String, "Prefix of the heartbeat topic name.")
            .or("__debezium-heartbeat"),
        low("max.batch.size", ConfigType::Int, "Maximum number of events per batch.")
            .or("2048")
            .check(checks::at_least_one),
        low(
            "retriable.restart.connector.wait.ms",
            ConfigType::Long,
            "Maximum backoff before a retry.",
        )
        .or("10000")
        .check(checks::at_least_zero),
    ];
    keys.extend(signals::keys());
    keys.extend(metadata::keys());
    keys
}

/// Returns true if the setting's name contains a user-defined part.
pub fn is_dynamic_key(name: &str) -> bool {
    masks::is_key(name)
        || signals::is_consumer_key(name)
        || name.strip_prefix(SELECTS).is_some_and(|rest| rest.starts_with('.'))
}
