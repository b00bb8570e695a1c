//! The settings of Debezium's JDBC sink, and their translation to Confluent's.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, Properties, checks, invalid,
};
use ottla_connectors_common::keys::{flag, is_set_to, number, text};
use ottla_connectors_common::zone::Zone;

use super::events::{EventReader, Handling};
use crate::database::{Database, TIME_ZONE, Vendor, is_driver_key};
use crate::sink::config::{self, ROUNDING, SinkConfig};
use crate::sink::fields::FieldFilter;

/// Settings that have the same definition in both connectors.
const SHARED: [&str; 5] = [
    "connection.url",
    "connection.password",
    "insert.mode",
    "unavailable.value.placeholder",
    ROUNDING,
];

/// Debezium's names for Confluent's settings. A later name overrides an earlier one.
const TRANSLATED: [(&str, &str); 10] = [
    ("connection.username", "connection.user"),
    ("table.name.format", "table.name.format"),
    ("collection.name.format", "table.name.format"),
    ("database.time_zone", TIME_ZONE),
    ("use.time.zone", TIME_ZONE),
    ("primary.key.fields", "pk.fields"),
    ("batch.size", "batch.size"),
    ("replace.null.with.default", "replace.null.with.default"),
    ("flush.max.retries", "max.retries"),
    ("flush.retry.delay.ms", "retry.backoff.ms"),
];

/// Returns the definitions of all settings.
pub fn definition() -> ConfigDef {
    let list = |name, text| ConfigKey::new(name, ConfigType::List, text).or("");
    let strategy =
        |name| text(name, "Only Debezium's default strategy is supported.").check(default_strategy);
    let mut keys = config::definition(Vendor::Confluent).keys;
    keys.retain(|key| SHARED.contains(&&*key.name));
    keys.extend([
        text("connection.username", "Database user."),
        text(
            "collection.name.format",
            "Table name; ${topic} if not set. ${topic} is replaced by the topic name with \
             underscores for dots, and ${source.FIELD} by a field of the event's source.",
        )
        .check(checks::non_empty),
        text("table.name.format", "Former name of collection.name.format.")
            .check(checks::non_empty),
        text(
            "primary.key.mode",
            "Primary key: none, kafka, record_key, record_value or record_header.",
        )
        .or("none")
        .check(|name, value| {
            let modes = ["none", "kafka", "record_key", "record_value", "record_header"];
            checks::one_of_any_case(name, value, &modes)
        }),
        list("primary.key.fields", "Primary key fields; empty for all."),
        flag("delete.enabled", "Apply delete events and tombstones."),
        flag("truncate.enabled", "Apply truncate events. The connector then runs one task."),
        text(
            "schema.evolution",
            "basic creates tables and columns; none and validate-only do not.",
        )
        .or("none")
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["none", "validate-only", "basic"])
        }),
        flag("quote.identifiers", "Keep the case of table and column names."),
        list("field.include.list", "Fields to write, as FIELD or TOPIC:FIELD; empty for all."),
        list("field.exclude.list", "Fields to leave out, as FIELD or TOPIC:FIELD."),
        flag("replace.null.with.default", "Replace null with the field's default value."),
        text("use.time.zone", "Time zone of the columns that store no zone; UTC if not set.")
            .check(zone),
        text("database.time_zone", "Former name of use.time.zone.").check(zone),
        number("batch.size", "Maximum number of records per batch.").or("500"),
        number(
            "flush.max.retries",
            "Maximum number of retries after a retriable error; unlimited if not set.",
        ),
        number("flush.retry.delay.ms", "Backoff before a retry.").or("1000"),
        strategy("collection.naming.strategy"),
        strategy("table.naming.strategy"),
        strategy("column.naming.strategy"),
        text(
            "dialect.postgres.postgis.schema",
            "Must be public. PostGIS is found through the search path.",
        )
        .or("public")
        .check(|name, value| {
            let hint = "hint: add the schema to currentSchema in connection.url instead";
            checks::one_of(name, value, &["public"]).map_err(|error| format!("{error}; {hint}"))
        }),
    ]);
    ConfigDef::new(keys)
}

fn zone(name: &str, value: &ConfigValue) -> Result<(), String> {
    value.to_property().map_or(Ok(()), |zone| Zone::parse(name, &zone).map(drop))
}

fn default_strategy(name: &str, value: &ConfigValue) -> Result<(), String> {
    match value.to_property() {
        Some(class)
            if !(class.starts_with("io.debezium.") && class.contains(".naming.Default")) =>
        {
            let reason = "only the default strategy is supported; hint: rename with a transform";
            Err(invalid(name, &class, reason))
        }
        _ => Ok(()),
    }
}

/// Returns the settings that conflict with other settings, each with a message.
pub fn conflicts(properties: &Properties) -> Vec<(String, String)> {
    let Ok(settings) = definition().parse(properties) else { return Vec::new() };
    let has_mode = |mode| is_set_to(&settings, "primary.key.mode", mode);
    let has_items = |name| !settings.list(name).is_empty();
    let mut conflicts = Vec::new();
    let mut add = |name: &str, text| conflicts.push((name.to_owned(), format!("{name} {text}")));
    if settings.flag("delete.enabled") && (has_mode("none") || has_mode("kafka")) {
        add(
            "delete.enabled",
            "requires primary.key.mode record_key, record_value or record_header",
        );
    }
    if !is_set_to(&settings, "insert.mode", "insert") && has_mode("none") {
        add("insert.mode", "must be insert if primary.key.mode is none");
    }
    if has_items("field.include.list") && has_items("field.exclude.list") {
        add("field.exclude.list", "cannot be combined with field.include.list");
    }
    conflicts
}

/// Reads the settings.
///
/// # Errors
/// A value is invalid, or two settings conflict.
pub fn read(properties: &Properties) -> Result<(Database, SinkConfig), ConnectError> {
    let definition = definition();
    let settings = definition.parse(properties)?;
    if let Some((_, message)) = conflicts(properties).pop() {
        return Err(ConnectError::config(message));
    }
    let mut translated = properties.clone();
    let worker_keys = ["name", "topics", "transforms", "errors.tolerance"];
    translated.retain(|key, _| {
        SHARED.contains(&key.as_str()) || worker_keys.contains(&key.as_str()) || is_driver_key(key)
    });
    for (name, target) in TRANSLATED {
        let key = definition.keys.iter().find(|key| key.name == name).expect("it is defined above");
        if let Some(value) = key.value_in(properties).0.to_property() {
            translated.insert(target.to_owned(), value);
        }
    }
    // The event reader turns the headers into the record's key.
    let key_from_headers = is_set_to(&settings, "primary.key.mode", "record_header");
    let key_mode = if key_from_headers {
        "record_key".to_owned()
    } else {
        settings.string("primary.key.mode")
    };
    translated.insert("pk.mode".to_owned(), key_mode);

    let (database, mut config) = config::read(Vendor::Confluent, &translated)?;
    let handling = |name| {
        if settings.flag(name) {
            Handling::Apply
        } else if properties.contains_key(name) {
            Handling::Ignore
        } else {
            Handling::Warn
        }
    };
    config.debezium = Some(EventReader {
        deletes: handling("delete.enabled"),
        truncates: handling("truncate.enabled"),
        key_from_headers,
    });
    config.deletes = settings.flag("delete.enabled");
    config.auto_create = is_set_to(&settings, "schema.evolution", "basic");
    config.auto_evolve = config.auto_create;
    config.folds_case = !settings.flag("quote.identifiers");
    config.fields = FieldFilter {
        included: settings.list("field.include.list").to_vec(),
        excluded: settings.list("field.exclude.list").to_vec(),
    };
    Ok((database, config))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(settings: &str) -> Result<SinkConfig, ConnectError> {
        let all = format!("connection.url=jdbc:mysql://h/d connection.username=u {settings}");
        let pairs = all.split(' ').filter_map(|pair| pair.split_once('='));
        Ok(read(&pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())?.1)
    }

    #[test]
    fn current_names_override_former_names() {
        let table = |settings| config(settings).expect("valid").table("a.b");
        assert_eq!(table(""), "a_b");
        assert_eq!(table("table.name.format=s.${topic}"), "s.a_b");
        assert_eq!(table("table.name.format=old collection.name.format=new"), "new");
    }

    #[test]
    fn conflicting_and_unsupported_settings_are_rejected_by_name() {
        for settings in [
            "delete.enabled=true",
            "insert.mode=upsert",
            "field.exclude.list=a field.include.list=b",
            "column.naming.strategy=com.acme.Names",
            "database.time_zone=Atlantis",
        ] {
            let error = config(settings).expect_err(settings);
            assert!(error.message.contains(settings.split('=').next().unwrap()), "{error}");
        }
    }
}
