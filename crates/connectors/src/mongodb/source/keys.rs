//! Pure. Keys of the source, with the names and defaults of the original.

use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, ConfigValue, checks};

use crate::keys::{flag, number, text};
use crate::mongodb::bson::Style;
use crate::mongodb::client::connection_keys;
use crate::mongodb::keys::Classes;

pub const FORMATTERS: Classes<Style> = Classes {
    package: "com.mongodb.kafka.connect.source.json.formatter",
    served: &[
        ("DefaultJson", Style::Legacy),
        ("ExtendedJson", Style::Canonical),
        ("SimplifiedJson", Style::Simplified),
    ],
};

const MAPPERS: Classes<()> = Classes {
    package: "com.mongodb.kafka.connect.source.topic.mapping",
    served: &[("DefaultTopicMapper", ())],
};

pub fn definition() -> ConfigDef {
    ConfigDef::new([stream_keys(), startup_keys(), record_keys(), connection_keys()].concat())
}

fn switch(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Boolean, documentation)
}

/// One of these texts, or none.
fn choice(name: &str, value: &ConfigValue, choices: &[&str]) -> Result<(), String> {
    match value.to_property().unwrap_or_default().is_empty() {
        true => Ok(()),
        false => checks::one_of_any_case(name, value, choices),
    }
}

fn stream_keys() -> Vec<ConfigKey> {
    vec![
        text("database", "Database to watch; without it, all on the servers of connection.uri."),
        text("collection", "Collection to watch; without it, all of the database."),
        text("pipeline", "JSON array of aggregation stages that filter or change the events.").or("[]"),
        text("collation", "JSON object with the collation of the pipeline."),
        text("change.stream.full.document", "Document in the event of an update: updateLookup, whenAvailable or required."),
        text("change.stream.full.document.before.change", "Document as it was before a change: whenAvailable or required."),
        flag("change.stream.show.expanded.events", "Include events about collections and indexes."),
        number("batch.size", "Most events in one answer of the server; 0 for poll.max.batch.size.").or("0"),
        number("poll.max.batch.size", "Most records in one batch.").or("1000").check(checks::at_least_one),
        number("poll.await.time.ms", "Longest wait of the server for an event.").or("5000").check(checks::at_least_one),
        number("heartbeat.interval.ms", "Time between heartbeats while no event comes; 0 for none.").or("0"),
        text("heartbeat.topic.name", "Topic of the heartbeats.").or("__mongodb_heartbeats").check(checks::non_empty),
        text("offset.partition.name", "Name under which the offset is kept, in place of hosts, database and collection."),
        text("mongo.errors.tolerance", "In place of errors.tolerance for events that do not fit the schema; all also goes on when the oplog has lost the offset.")
            .check(|name, value| choice(name, value, &["none", "all"])),
        text("mongo.errors.deadletterqueue.topic.name", "Topic for events that do not fit the schema, in place of errors.deadletterqueue.topic.name."),
    ]
}

fn startup_keys() -> Vec<ConfigKey> {
    vec![
        text("startup.mode", "Beginning without an offset: latest, timestamp or copy_existing.")
            .check(|name, value| choice(name, value, &["latest", "timestamp", "copy_existing"])),
        text(
            "startup.mode.timestamp.start.at.operation.time",
            "Beginning for timestamp: seconds since 1970, ISO 8601, or a timestamp in extended JSON.",
        ),
        text(
            "startup.mode.copy.existing.pipeline",
            "JSON array of aggregation stages that filter or change the documents of the copy.",
        ),
        text(
            "startup.mode.copy.existing.namespace.regex",
            "Regular expression that finds a part of each DATABASE.COLLECTION to copy.",
        ),
        switch(
            "startup.mode.copy.existing.allow.disk.use",
            "Let the server use temporary files for the copy.",
        )
        .or("true"),
        flag("copy.existing", "Older form of startup.mode=copy_existing."),
        text("copy.existing.pipeline", "Older name of startup.mode.copy.existing.pipeline."),
        text(
            "copy.existing.namespace.regex",
            "Older name of startup.mode.copy.existing.namespace.regex.",
        ),
        switch(
            "copy.existing.allow.disk.use",
            "Older name of startup.mode.copy.existing.allow.disk.use.",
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
        text("topic.prefix", "Part of each topic's name before database and collection."),
        text("topic.suffix", "Part of each topic's name behind them."),
        text("topic.separator", "Text between the parts of a topic's name.").or("."),
        text(
            "topic.namespace.map",
            "JSON object with topics for DATABASE.COLLECTION, DATABASE, /EXPRESSION and *.",
        ),
        text("topic.mapper", "Class that names topics, which must be DefaultTopicMapper.")
            .check(|name, value| MAPPERS.check(name, value)),
        flag(
            "publish.full.document.only",
            "The value is the document in place of the event; events without one are left out.",
        ),
        flag(
            "publish.full.document.only.tombstone.on.delete",
            "Events without a document then have a null value.",
        ),
        switch(
            "change.stream.document.key.as.key",
            "The key is the document's key in place of the resume token.",
        )
        .or("true"),
        format("output.format.key", "Form of keys: json, bson or schema."),
        format("output.format.value", "Form of values: json, bson or schema."),
        text(
            "output.json.formatter",
            "Class for the style of JSON: DefaultJson, ExtendedJson or SimplifiedJson.",
        )
        .check(|name, value| FORMATTERS.check(name, value)),
        text(
            "output.schema.key",
            "Avro schema of keys, whose fields are paths in the event; without it, the resume token.",
        ),
        text(
            "output.schema.value",
            "Avro schema of values; without it, the event with its documents as JSON.",
        ),
        flag("output.schema.infer.value", "Infer the schema of each value from its fields."),
    ]
}
