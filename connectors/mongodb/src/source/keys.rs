//! The source's settings, with the names and defaults of MongoDB's official connector. Performs no
//! I/O.

use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, ConfigValue, checks};
use ottla_connectors_common::keys::{flag, number, text};

use crate::bson::Style;
use crate::client::connection_keys;
use crate::keys::Classes;

pub const FORMATTERS: Classes<Style> = Classes {
    package: "com.mongodb.kafka.connect.source.json.formatter",
    supported: &[
        ("DefaultJson", Style::Legacy),
        ("ExtendedJson", Style::Canonical),
        ("SimplifiedJson", Style::Simplified),
    ],
};

const MAPPERS: Classes<()> = Classes {
    package: "com.mongodb.kafka.connect.source.topic.mapping",
    supported: &[("DefaultTopicMapper", ())],
};

pub fn definition() -> ConfigDef {
    ConfigDef::new([stream_keys(), startup_keys(), record_keys(), connection_keys()].concat())
}

fn switch(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Boolean, documentation)
}

/// Accepts one of `choices` or an empty value.
fn choice(name: &str, value: &ConfigValue, choices: &[&str]) -> Result<(), String> {
    if value.to_property().unwrap_or_default().is_empty() {
        Ok(())
    } else {
        checks::one_of_any_case(name, value, choices)
    }
}

fn stream_keys() -> Vec<ConfigKey> {
    vec![
        text(
            "database",
            "Database to watch. Defaults to all databases in the deployment given by connection.uri.",
        ),
        text("collection", "Collection to watch. Defaults to all collections in the database."),
        text("pipeline", "JSON array of aggregation stages that filter or change the events.")
            .or("[]"),
        text("collation", "JSON object with the collation of the pipeline."),
        text(
            "change.stream.full.document",
            "Whether update events include the full document: updateLookup, whenAvailable or \
             required.",
        ),
        text(
            "change.stream.full.document.before.change",
            "Whether events include the document as it was before the change: whenAvailable or \
             required.",
        ),
        flag("change.stream.show.expanded.events", "Include events about collections and indexes."),
        number(
            "batch.size",
            "Maximum number of events per server response, or 0 to use poll.max.batch.size.",
        )
        .or("0"),
        number("poll.max.batch.size", "Maximum number of records per batch.")
            .or("1000")
            .check(checks::at_least_one),
        number("poll.await.time.ms", "Maximum time that the server waits for new events.")
            .or("5000")
            .check(checks::at_least_one),
        number(
            "heartbeat.interval.ms",
            "Interval between heartbeats while there are no events, or 0 to disable heartbeats.",
        )
        .or("0"),
        text("heartbeat.topic.name", "Topic for heartbeats.")
            .or("__mongodb_heartbeats")
            .check(checks::non_empty),
        text(
            "offset.partition.name",
            "Name under which the offset is stored. By default, it is derived from the hosts, \
             database and collection.",
        ),
        text(
            "mongo.errors.tolerance",
            "Overrides errors.tolerance for events that do not match the schema. With all, the \
             task also continues if its offset is no longer in the oplog.",
        )
        .check(|name, value| choice(name, value, &["none", "all"])),
        text(
            "mongo.errors.deadletterqueue.topic.name",
            "Topic for events that do not match the schema. Overrides \
             errors.deadletterqueue.topic.name.",
        ),
    ]
}

fn startup_keys() -> Vec<ConfigKey> {
    vec![
        text(
            "startup.mode",
            "Where to start if there is no stored offset: latest, timestamp or copy_existing.",
        )
        .check(|name, value| choice(name, value, &["latest", "timestamp", "copy_existing"])),
        text(
            "startup.mode.timestamp.start.at.operation.time",
            "Start time for startup.mode=timestamp: epoch seconds, ISO 8601, or a timestamp in \
             Extended JSON.",
        ),
        text(
            "startup.mode.copy.existing.pipeline",
            "JSON array of aggregation stages that filter or change documents during the \
             initial snapshot.",
        ),
        text(
            "startup.mode.copy.existing.namespace.regex",
            "Regular expression that selects the namespaces to copy. It may match any part of \
             DATABASE.COLLECTION.",
        ),
        switch(
            "startup.mode.copy.existing.allow.disk.use",
            "Let the server use temporary files for the initial snapshot.",
        )
        .or("true"),
        flag("copy.existing", "Legacy form of startup.mode=copy_existing."),
        text("copy.existing.pipeline", "Legacy alias for startup.mode.copy.existing.pipeline."),
        text(
            "copy.existing.namespace.regex",
            "Legacy alias for startup.mode.copy.existing.namespace.regex.",
        ),
        switch(
            "copy.existing.allow.disk.use",
            "Legacy alias for startup.mode.copy.existing.allow.disk.use.",
        )
        .or("true"),
    ]
}

fn record_keys() -> Vec<ConfigKey> {
    let format = |name, documentation| {
        let key = text(name, documentation).or("json");
        key.check(|name, value| checks::one_of_any_case(name, value, &["json", "bson", "schema"]))
    };
    vec![
        text("topic.prefix", "Prefix for topic names, placed before the database and collection."),
        text("topic.suffix", "Suffix for topic names, placed after the database and collection."),
        text("topic.separator", "Separator between the parts of a topic name.").or("."),
        text(
            "topic.namespace.map",
            "JSON object that maps DATABASE.COLLECTION, DATABASE, /EXPRESSION or * to a topic.",
        ),
        text("topic.mapper", "Class that names topics, which must be DefaultTopicMapper.")
            .check(|name, value| MAPPERS.check(name, value)),
        flag(
            "publish.full.document.only",
            "Publish only the document instead of the whole event. Events without a document \
             are skipped.",
        ),
        flag(
            "publish.full.document.only.tombstone.on.delete",
            "With publish.full.document.only, publish a tombstone for events without a document.",
        ),
        switch(
            "change.stream.document.key.as.key",
            "Use the document key as the record key, instead of the resume token.",
        )
        .or("true"),
        format("output.format.key", "Key format: json, bson or schema."),
        format("output.format.value", "Value format: json, bson or schema."),
        text(
            "output.json.formatter",
            "JSON formatter class: DefaultJson, ExtendedJson or SimplifiedJson.",
        )
        .check(|name, value| FORMATTERS.check(name, value)),
        text(
            "output.schema.key",
            "Avro schema for keys, whose field names are paths in the event. By default, the \
             key holds the resume token.",
        ),
        text(
            "output.schema.value",
            "Avro schema for values. By default, the value is the event with its documents as \
             JSON strings.",
        ),
        flag("output.schema.infer.value", "Infer the schema of each value from its fields."),
    ]
}
