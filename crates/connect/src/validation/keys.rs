//! The settings common to all connectors.

use std::borrow::Cow;

use ottla_connect_api::config::Width::{Long, Medium, Short};
use ottla_connect_api::config::{
    ConfigKey, ConfigType, ConfigValue, DefaultValue, Importance, Properties, checks, invalid,
};
use ottla_connect_api::convert::CONVERTERS;

use crate::plugins::VERSION;

pub(crate) const CONNECTOR_CLASS: &str = "connector.class";

pub(crate) const TOPIC_CREATION_GROUPS: &str = "topic.creation.groups";

const COMMON: &str = "Common";
const ERRORS: &str = "Error Handling";

/// A source's setting groups, in display order.
pub const SOURCE_GROUPS: [&str; 7] = [
    COMMON,
    "Transforms",
    "Predicates",
    ERRORS,
    "Topic Creation",
    "Exactly Once Support",
    "offsets.topic",
];
/// A sink's setting groups, in display order.
pub const SINK_GROUPS: [&str; 4] = [COMMON, "Transforms", "Predicates", ERRORS];

fn key(
    name: &'static str,
    kind: ConfigType,
    importance: Importance,
    documentation: &'static str,
) -> ConfigKey {
    ConfigKey::new(name, kind, documentation).importance(importance)
}

/// Defines a plugin version setting. Each plugin has exactly one version.
pub fn version(name: impl Into<Cow<'static, str>>, default: bool) -> ConfigKey {
    let key = key(
        "",
        ConfigType::String,
        Importance::Low,
        "Version of the plugin. Each plugin has exactly one version.",
    );
    let default = if default { DefaultValue::Text(VERSION.into()) } else { DefaultValue::Null };
    let recommended =
        if default == DefaultValue::Null { Vec::new() } else { vec![VERSION.to_owned()] };
    ConfigKey { name: name.into(), default, recommended, ..key }
}

/// Defines a converter setting. The default comes from `worker`, or is null if `worker` is `None`.
fn converter(
    name: &'static str,
    documentation: &'static str,
    order: i32,
    label: &'static str,
    worker: Option<&Properties>,
) -> ConfigKey {
    let default = worker.map(|worker| match worker.get(name) {
        Some(class) => super::class_of(class).into(),
        None => Cow::Borrowed("org.apache.kafka.connect.storage.SimpleHeaderConverter"),
    });
    let is_for_headers = name.starts_with("header");
    let classes = CONVERTERS.iter().filter(|plugin| plugin.is_for_records || is_for_headers);
    let recommended = match worker {
        Some(_) => classes.map(|plugin| plugin.class.to_owned()).collect(),
        None => Vec::new(),
    };
    let key = key(name, ConfigType::Class, Importance::Low, documentation)
        .shown(COMMON, order, Short, label);
    ConfigKey {
        default: default.map_or(DefaultValue::Null, DefaultValue::Text),
        recommended,
        ..key
    }
}

fn aliases(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::List(items) = value else { return Ok(()) };
    let is_repeated = |(index, item): (usize, &String)| items[..index].contains(item);
    if items.iter().enumerate().any(is_repeated) {
        Err(invalid(name, &value.to_string(), "Duplicate alias provided."))
    } else {
        Ok(())
    }
}

/// Accepts a non-empty name without control characters, which would break URLs and log lines.
fn connector_name(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::Text(text) = value else { return Ok(()) };
    let controls = text.chars().filter(|character| character.is_control());
    let codes: Vec<String> = controls.map(|character| (character as u32).to_string()).collect();
    let reason = match (text.is_empty(), codes.is_empty()) {
        (true, _) => "String may not be empty".to_owned(),
        (false, true) => return Ok(()),
        (false, false) => format!(
            "String may not contain control sequences but had the following ASCII chars: {}",
            codes.join(", ")
        ),
    };
    Err(invalid(name, text, &reason))
}

/// Returns the settings common to sources and sinks.
fn shared(worker: Option<&Properties>) -> Vec<ConfigKey> {
    use ConfigType::{Boolean, Int, List, Long as LongType, String};
    use Importance::{High, Low, Medium as Some};
    let has_defaults = worker.is_some();
    let version = |name, order, label| {
        ConfigKey { importance: Low, ..version(name, has_defaults) }
            .shown(COMMON, order, Short, label)
    };
    vec![
        key("name", String, High, "Name of the connector, unique in the cluster.")
            .check(connector_name)
            .shown(COMMON, 1, Medium, "Connector name"),
        key(CONNECTOR_CLASS, String, High, "Class name or alias of the connector.").shown(
            COMMON,
            2,
            Long,
            "Connector class",
        ),
        ConfigKey {
            importance: Some,
            default: DefaultValue::Text(VERSION.into()),
            width: Medium,
            ..version("connector.plugin.version", 3, "Connector version")
        },
        key("tasks.max", Int, High, "Maximum number of tasks for this connector.")
            .or("1")
            .check(checks::at_least_one)
            .shown(COMMON, 4, Short, "Tasks max"),
        key(
            "tasks.max.enforce",
            Boolean,
            Low,
            "Fail a connector that generates more tasks than tasks.max.",
        )
        .or("true")
        .shown(COMMON, 5, Short, "Enforce tasks max"),
        converter("key.converter", "Converter for record keys.", 6, "Key converter class", worker),
        version("key.converter.plugin.version", 7, "Key converter version"),
        converter(
            "value.converter",
            "Converter for record values.",
            8,
            "Value converter class",
            worker,
        ),
        version("value.converter.plugin.version", 9, "Value converter version"),
        converter(
            "header.converter",
            "Converter for record headers.",
            10,
            "Header converter class",
            worker,
        ),
        version("header.converter.plugin.version", 11, "Header converter version"),
        key(
            "transforms",
            List,
            Low,
            "Aliases of the transforms, in the order in which they apply.",
        )
        .or("")
        .check(aliases)
        .shown("Transforms", 12, Long, "Transforms"),
        key("predicates", List, Low, "Aliases of the predicates that transforms refer to.")
            .or("")
            .check(aliases)
            .shown("Predicates", 13, Long, "Predicates"),
        key(
            "config.action.reload",
            String,
            Low,
            "Action to take when a config provider's value changes: none or restart.",
        )
        .or("restart")
        .check(|name, value| checks::one_of(name, value, &["none", "restart"]))
        .shown(COMMON, 14, Medium, "Reload Action"),
        key(
            "errors.retry.timeout",
            LongType,
            Some,
            "How long to retry a failed operation, in milliseconds. Use -1 to retry \
             indefinitely or 0 to disable retries. If it is not set, the task waits \
             indefinitely for an unavailable schema registry.",
        )
        .or("0")
        .shown(ERRORS, 1, Medium, "Retry Timeout for Errors"),
        key(
            "errors.retry.delay.max.ms",
            LongType,
            Some,
            "Maximum delay between retries, in milliseconds.",
        )
        .or("60000")
        .shown(ERRORS, 2, Medium, "Maximum Delay Between Retries for Errors"),
        key(
            "errors.tolerance",
            String,
            Some,
            "none: an error fails the task. all: the failed record is skipped.",
        )
        .or("none")
        .check(|name, value| checks::one_of(name, value, &["none", "all"]))
        .shown(ERRORS, 3, Short, "Error Tolerance"),
        key("errors.log.enable", Boolean, Some, "Log each error with the operation that failed.")
            .or("false")
            .shown(ERRORS, 4, Short, "Log Errors"),
        key(
            "errors.log.include.messages",
            Boolean,
            Some,
            "Include the failed record in the error log: its topic, partition and offset for a \
             sink, or its contents for a source.",
        )
        .or("false")
        .shown(ERRORS, 5, Short, "Log Error Details"),
    ]
}

/// Returns the settings common to all sources.
pub fn source_keys(worker: Option<&Properties>) -> Vec<ConfigKey> {
    const ONCE: &str = "Exactly Once Support";
    let mut keys = shared(worker);
    keys.extend([
        key(
            TOPIC_CREATION_GROUPS,
            ConfigType::List,
            Importance::Low,
            "Names of the topic creation groups, each with its own topic settings.",
        )
        .or("")
        .check(aliases)
        .shown("Topic Creation", 1, Long, "Topic Creation Groups"),
        key(
            "exactly.once.support",
            ConfigType::String,
            Importance::Medium,
            "If set to required, the connector is rejected unless it can provide exactly-once \
             semantics.",
        )
        .or("requested")
        .check(|name, value| checks::one_of_any_case(name, value, &["REQUIRED", "REQUESTED"]))
        .shown(ONCE, 2, Short, "Exactly once support"),
        key(
            "transaction.boundary",
            ConfigType::String,
            Importance::Medium,
            "When to commit a transaction: poll, interval or connector.",
        )
        .or("poll")
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["INTERVAL", "POLL", "CONNECTOR"])
        })
        .shown(ONCE, 3, Short, "Transaction Boundary"),
        key(
            "transaction.boundary.interval.ms",
            ConfigType::Long,
            Importance::Low,
            "Interval between commits if transaction.boundary=interval.",
        )
        .or_null()
        .shown(ONCE, 4, Short, "Transaction boundary interval"),
        key(
            "offsets.storage.topic",
            ConfigType::String,
            Importance::Low,
            "Topic for this connector's offsets.",
        )
        .or_null()
        .check(checks::non_empty)
        .shown("offsets.topic", 1, Long, "Offsets topic"),
    ]);
    keys
}

/// Returns the settings common to all sinks.
pub fn sink_keys(worker: Option<&Properties>) -> Vec<ConfigKey> {
    let mut keys = shared(worker);
    keys.extend([
        key("topics", ConfigType::List, Importance::High, "Topics to read.")
            .or("")
            .check(checks::distinct)
            .shown(COMMON, 4, Long, "Topics"),
        key(
            "topics.regex",
            ConfigType::String,
            Importance::High,
            "Regular expression that matches the topics to read.",
        )
        .or("")
        .check(checks::regex)
        .shown(COMMON, 4, Long, "Topics regex"),
        key(
            "errors.deadletterqueue.topic.name",
            ConfigType::String,
            Importance::Medium,
            "Dead-letter queue topic for failed records. Leave empty to disable.",
        )
        .or("")
        .shown(ERRORS, 6, Medium, "Dead Letter Queue Topic Name"),
        key(
            "errors.deadletterqueue.topic.replication.factor",
            ConfigType::Short,
            Importance::Medium,
            "Replication factor used to create the dead-letter queue topic.",
        )
        .or("3")
        .shown(ERRORS, 7, Medium, "Dead Letter Queue Topic Replication Factor"),
        key(
            "errors.deadletterqueue.context.headers.enable",
            ConfigType::Boolean,
            Importance::Medium,
            "Add headers that say where and why a record failed.",
        )
        .or("false")
        .shown(ERRORS, 8, Medium, "Enable Error Context Headers"),
    ]);
    keys
}

/// Merges definitions for `GET /connector-plugins/P/config`. The connector's own settings take
/// precedence over the common settings.
pub fn merged(own: Vec<ConfigKey>, shared: Vec<ConfigKey>) -> Vec<ConfigKey> {
    let is_own = |key: &ConfigKey| own.iter().any(|one| one.name == key.name);
    let shared: Vec<ConfigKey> = shared.into_iter().filter(|key| !is_own(key)).collect();
    own.into_iter().chain(shared).collect()
}
