//! Settings for signals and incremental snapshots, with Debezium's names and defaults. Performs no
//! I/O.
//!
//! An unusable signal channel only causes a warning, because the connector captures the same
//! changes without it.

use ottla_connect_api::config::{ConfigKey, ConfigType, Properties, Settings, checks};

use crate::keys::{low, text};

const TABLE: &str = "signal.data.collection";
const CHANNELS: &str = "signal.enabled.channels";
const TOPIC: &str = "signal.kafka.topic";
const SERVERS: &str = "signal.kafka.bootstrap.servers";
const GROUP: &str = "signal.kafka.groupId";
const CONSUMER: &str = "signal.consumer.";
const CHUNK_SIZE: &str = "incremental.snapshot.chunk.size";
const WATERMARK_STRATEGY: &str = "incremental.snapshot.watermarking.strategy";

/// Returns the settings shared by both sources. Each source defines `read.only` itself.
pub fn keys() -> Vec<ConfigKey> {
    vec![
        text(TABLE, "Signaling table, as SCHEMA.TABLE. Each inserted row is a signal.").or(""),
        low(
            CHANNELS,
            ConfigType::List,
            "Enabled signal channels: source for the signaling table, kafka for a topic.",
        )
        .or("source"),
        low(TOPIC, ConfigType::String, "Signal topic; empty for PREFIX-signal.").or(""),
        low(
            SERVERS,
            ConfigType::String,
            "Bootstrap servers for the signal topic. Settings with the prefix signal.consumer. \
             are passed to its consumer.",
        )
        .or(""),
        low(
            GROUP,
            ConfigType::String,
            "Consumer group whose committed offset in the signal topic applies until the \
             connector has stored its own.",
        )
        .or("kafka-signal"),
        low(CHUNK_SIZE, ConfigType::Int, "Number of rows per incremental snapshot chunk.")
            .or("1024")
            .check(checks::at_least_one),
        low(
            WATERMARK_STRATEGY,
            ConfigType::String,
            "With insert_insert, each chunk leaves two rows in the signaling table; with \
             insert_delete, it leaves none.",
        )
        .or("insert_insert")
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["insert_insert", "insert_delete"])
        }),
        low(
            "incremental.snapshot.allow.schema.changes",
            ConfigType::Boolean,
            "Has no effect: schema changes are always allowed during an incremental snapshot.",
        )
        .or("false"),
    ]
}

/// Returns true if `name` is a setting for the signal consumer.
pub fn is_consumer_key(name: &str) -> bool {
    name.starts_with(CONSUMER)
}

fn unsupported_channels(settings: &Settings) -> Vec<String> {
    let channels = settings.list(CHANNELS);
    let others = channels.iter().filter(|item| !["source", "kafka", ""].contains(&item.as_str()));
    others
        .map(|other| format!("the signal channel {other} is not supported: use source or kafka"))
        .collect()
}

/// Splits a qualified table name into schema and name.
fn parts(text: &str) -> Option<(String, String)> {
    let text = text.replace(['"', '`'], "");
    let (schema, name) = text.split_once('.')?;
    let is_valid = !schema.is_empty() && !name.is_empty() && !text.contains(',');
    is_valid.then(|| (schema.to_owned(), name.to_owned()))
}

/// Values of the signal settings.
#[derive(Clone)]
pub struct SignalConfig {
    /// Schema and name of the signaling table.
    pub table: Option<(String, String)>,
    /// Whether the table is used for signals as well as for watermarks.
    pub(super) reads_table: bool,
    /// Whether windows close at log positions, so that nothing is written to the database.
    pub(super) is_read_only: bool,
    pub(super) deletes_watermarks: bool,
    pub(super) chunk_size: usize,
    pub(super) topic: String,
    /// Signal consumer settings, if the `kafka` channel is in use.
    pub(super) consumer: Option<Properties>,
    /// Warnings about signal channels that are configured but unusable.
    pub(super) unused: Vec<String>,
}

impl SignalConfig {
    /// Reads validated settings.
    pub fn new(settings: &Settings, properties: &Properties) -> Self {
        let has = |channel: &str| settings.list(CHANNELS).iter().any(|item| item == channel);
        let prefix = settings.string("topic.prefix");
        let consumer = has("kafka").then(|| consumer(settings, properties, &prefix)).flatten();
        let table = parts(&settings.string(TABLE));
        let mut unused = unsupported_channels(settings);
        if has("kafka") && consumer.is_none() {
            unused.push(format!("the signal channel kafka is disabled: {SERVERS} is missing"));
        }
        if table.is_none() && !settings.string(TABLE).is_empty() {
            unused.push(format!(
                "the signaling table is ignored: {TABLE} must name a single table, as SCHEMA.TABLE"
            ));
        }
        SignalConfig {
            unused,
            table,
            reads_table: has("source"),
            is_read_only: settings.flag("read.only"),
            deletes_watermarks: settings
                .string(WATERMARK_STRATEGY)
                .eq_ignore_ascii_case("insert_delete"),
            chunk_size: settings.number(CHUNK_SIZE).unwrap_or(1).max(1) as usize,
            topic: match settings.string(TOPIC) {
                topic if topic.is_empty() => format!("{prefix}-signal"),
                topic => topic,
            },
            consumer,
        }
    }

    /// Returns true if this is the signaling table.
    pub fn is_table(&self, schema: &str, name: &str) -> bool {
        self.table.as_ref().is_some_and(|table| table.0 == schema && table.1 == name)
    }

    /// Returns true if signals can be received.
    pub fn is_enabled(&self) -> bool {
        self.table.is_some() || self.consumer.is_some()
    }
}

/// Builds the signal consumer's settings. Returns `None` if no bootstrap servers are configured.
fn consumer(settings: &Settings, properties: &Properties, prefix: &str) -> Option<Properties> {
    let mut consumer = Properties::from([
        ("bootstrap.servers".to_owned(), settings.string(SERVERS)),
        ("group.id".to_owned(), settings.string(GROUP)),
        ("client.id".to_owned(), format!("{prefix}-signals")),
        ("auto.offset.reset".to_owned(), "earliest".to_owned()),
    ]);
    consumer.extend(
        properties.iter().filter_map(|(key, value)| {
            Some((key.strip_prefix(CONSUMER)?.to_owned(), value.clone()))
        }),
    );
    // The topic offset is stored in the source offset, together with the effects of its signals.
    consumer.insert("enable.auto.commit".to_owned(), "false".to_owned());
    consumer.retain(|_, value| !value.trim().is_empty());
    consumer.contains_key("bootstrap.servers").then_some(consumer)
}
