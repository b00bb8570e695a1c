//! The preconditions of topic settings.

use super::Enforcement::Warn;
use super::{Entry, Owner, Precondition, Scope, needs};
use crate::config::schema_validation::{EXEMPT_TOPICS, ValidationRules};
use crate::config::{tiering, topic};

const WRITE_MODE: &str = "ottla.iceberg.write.mode";
const PLACEHOLDER: &str = "ottla.iceberg.unavailable.value.placeholder";

const KEY_SWITCH: &str = "confluent.key.schema.validation=true";
const VALUE_SWITCH: &str = "confluent.value.schema.validation=true";

const SET_BOTH: &str = "Set both on the topic, or remove this setting.";

pub(super) static TABLE: &[Precondition] = &[
    // Schema validation.
    Precondition::new(
        Warn,
        &["confluent.*", "redpanda.*", "ottla.schema.*"],
        exempt_topic,
        "Remove the setting.",
    ),
    Precondition::new(
        Warn,
        &[topic::OTTLA_SCHEMA_VALIDATION_MODE.name()],
        validation_mode,
        SET_BOTH,
    )
    .even_for_default(),
    Precondition::new(
        Warn,
        &[
            topic::CONFLUENT_KEY_SUBJECT_NAME_STRATEGY.name(),
            topic::REDPANDA_KEY_SUBJECT_NAME_STRATEGY.name(),
        ],
        |scope, entry| needs(validates_keys(scope) || is_default_strategy(entry), KEY_SWITCH),
        SET_BOTH,
    ),
    Precondition::new(
        Warn,
        &[
            topic::CONFLUENT_VALUE_SUBJECT_NAME_STRATEGY.name(),
            topic::REDPANDA_VALUE_SUBJECT_NAME_STRATEGY.name(),
        ],
        |scope, entry| needs(validates_values(scope) || is_default_strategy(entry), VALUE_SWITCH),
        SET_BOTH,
    ),
    Precondition::new(
        Warn,
        &[
            topic::REDPANDA_KEY_SUBJECT_NAME_STRATEGY.name(),
            topic::REDPANDA_VALUE_SUBJECT_NAME_STRATEGY.name(),
        ],
        overridden_strategy,
        "Use only one of the two names.",
    )
    .even_for_default(),
    // Iceberg tables. The settings that shape the rows must be in place before a table is enabled.
    Precondition::new(
        Warn,
        &[
            topic::OTTLA_ICEBERG_COMMIT_INTERVAL_MS.name(),
            topic::OTTLA_ICEBERG_HOLD_MAX_MS.name(),
            "ottla.iceberg.snapshot.retention.ms",
        ],
        table,
        SET_BOTH,
    ),
    Precondition::new(
        Warn,
        &["ottla.iceberg.avro.legacy.bytes", PLACEHOLDER],
        |scope, _| table_with_columns(scope),
        SET_BOTH,
    ),
    Precondition::new(
        Warn,
        &[WRITE_MODE],
        |scope, entry| table_with_columns(scope).filter(|_| entry.value == "debezium"),
        SET_BOTH,
    ),
    Precondition::new(Warn, &["ottla.iceberg.*"], table, SET_BOTH),
    Precondition::new(
        Warn,
        &[PLACEHOLDER],
        |scope, _| {
            needs(
                ["upsert", "debezium"].contains(&scope.own(WRITE_MODE)),
                "ottla.iceberg.write.mode=upsert or debezium",
            )
        },
        SET_BOTH,
    ),
    Precondition::new(
        Warn,
        &[topic::OTTLA_ICEBERG_MODE.name()],
        |scope, _| needs(scope.may_write_tables(), "a node that writes Iceberg tables"),
        "Set ottla.iceberg.listener or ottla.iceberg.config on a node. Retention and compaction \
         wait for the table for up to ottla.iceberg.hold.max.ms.",
    )
    .urgent(),
    // Snapshots.
    Precondition::new(
        Warn,
        &[topic::OTTLA_REMOTE_SNAPSHOT_ENABLE.name()],
        snapshots,
        "The topic cannot be restored. Enable snapshots on the brokers, or remove the setting.",
    ),
];

fn exempt_topic(scope: &Scope<'_>, _: Entry<'_>) -> Option<String> {
    matches!(scope.owner, Owner::Topic(name) if EXEMPT_TOPICS.contains(&name.as_str()))
        .then(|| "has no effect, because internal topics are never validated".to_owned())
}

fn validates_keys(scope: &Scope<'_>) -> bool {
    ValidationRules::requested(scope.values).is_some_and(|rules| rules.key.is_some())
}

fn validates_values(scope: &Scope<'_>) -> bool {
    ValidationRules::requested(scope.values).is_some_and(|rules| rules.value.is_some())
}

fn validation_mode(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    if entry.value == "value-content" {
        return needs(validates_values(scope), VALUE_SWITCH);
    }
    needs(
        validates_values(scope) || validates_keys(scope),
        &format!("{VALUE_SWITCH} or {KEY_SWITCH}"),
    )
}

/// Returns true for the default strategy, with or without its package.
fn is_default_strategy(entry: Entry<'_>) -> bool {
    entry.value.ends_with("TopicNameStrategy")
}

fn overridden_strategy(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let winner = entry.name.replace("redpanda.", "confluent.");
    let class = scope.own(&winner);
    (!class.is_empty() && class.rsplit('.').next() != entry.value.rsplit('.').next())
        .then(|| format!("has no effect, because {winner} overrides it"))
}

fn table(scope: &Scope<'_>, _: Entry<'_>) -> Option<String> {
    needs(topic::has_table(scope.values), "ottla.iceberg.mode=raw or schema")
}

fn table_with_columns(scope: &Scope<'_>) -> Option<String> {
    needs(scope.own(topic::OTTLA_ICEBERG_MODE.name()) == "schema", "ottla.iceberg.mode=schema")
}

fn snapshots(scope: &Scope<'_>, _: Entry<'_>) -> Option<String> {
    let Owner::Topic(name) = scope.owner else { return None };
    if tiering::snapshot_override(scope.values) != Some(true) {
        return None;
    }
    let is_enabled = tiering::snapshots_enabled(name, Some(scope.values), scope.layers);
    needs(scope.stores_logs(), "remote.log.storage.system.enable=true")
        .or_else(|| needs(is_enabled, "a positive ottla.remote.snapshot.interval.ms"))
}
