//! Settings of signals and incremental snapshots, with Debezium's names and defaults. Pure.
//!
//! A way of signals that cannot be used costs a warning: the connector copies the same without it.

use ottla_connect_api::config::{ConfigKey, ConfigType, Properties, Settings, checks};

use crate::cdc::keys::{low, text};

const TABLE: &str = "signal.data.collection";
const CHANNELS: &str = "signal.enabled.channels";
const TOPIC: &str = "signal.kafka.topic";
const SERVERS: &str = "signal.kafka.bootstrap.servers";
const GROUP: &str = "signal.kafka.groupId";
const CONSUMER: &str = "signal.consumer.";
const CHUNK_SIZE: &str = "incremental.snapshot.chunk.size";
const MARKS: &str = "incremental.snapshot.watermarking.strategy";

/// Keys that both sources have. Each has its own `read.only`.
pub fn keys() -> Vec<ConfigKey> {
    vec![
        text(TABLE, "Table whose new rows are signals, as SCHEMA.TABLE.").or(""),
        low(CHANNELS, ConfigType::List, "Ways of signals: source for the table, kafka for a topic.")
            .or("source"),
        low(TOPIC, ConfigType::String, "Topic of signals; empty for PREFIX-signal.").or(""),
        low(
            SERVERS,
            ConfigType::String,
            "Brokers that have the topic of signals; keys behind signal.consumer. are further settings of its consumer.",
        )
        .or(""),
        low(
            GROUP,
            ConfigType::String,
            "Group whose committed offset in the topic of signals counts until the connector has one of its own.",
        )
        .or("kafka-signal"),
        low(CHUNK_SIZE, ConfigType::Int, "Rows that an incremental snapshot reads at once.")
            .or("1024")
            .check(checks::at_least_one),
        low(
            MARKS,
            ConfigType::String,
            "With insert_insert each chunk leaves two rows in the signalling table, with insert_delete none.",
        )
        .or("insert_insert")
        .check(|name, value| checks::one_of_any_case(name, value, &["insert_insert", "insert_delete"])),
        low(
            "incremental.snapshot.allow.schema.changes",
            ConfigType::Boolean,
            "Columns may change during an incremental snapshot, whatever this says.",
        )
        .or("false"),
    ]
}

/// True for a setting of the consumer of signals.
pub fn is_consumer_key(name: &str) -> bool {
    name.starts_with(CONSUMER)
}

fn unserved_channels(settings: &Settings) -> Vec<String> {
    let channels = settings.list(CHANNELS);
    let others = channels.iter().filter(|item| !["source", "kafka", ""].contains(&item.as_str()));
    others.map(|other| format!("no signals come by {other}: only by source and kafka")).collect()
}

/// Schema and name of a table.
fn parts(text: &str) -> Option<(String, String)> {
    let text = text.replace(['"', '`'], "");
    let (schema, name) = text.split_once('.')?;
    let is_valid = !schema.is_empty() && !name.is_empty() && !text.contains(',');
    is_valid.then(|| (schema.to_owned(), name.to_owned()))
}

/// Values of the keys.
#[derive(Clone)]
pub struct SignalConfig {
    /// Schema and name of the signalling table.
    pub table: Option<(String, String)>,
    /// Rows of the table are signals, and not only marks of windows.
    pub(super) reads_table: bool,
    /// Windows end at places in the log, and nothing is written.
    pub(super) is_read_only: bool,
    pub(super) deletes_marks: bool,
    pub(super) chunk_size: usize,
    pub(super) topic: String,
    /// Settings of the topic's consumer, if it is read.
    pub(super) consumer: Option<Properties>,
    /// Warnings about ways of signals that are asked for in vain.
    pub(super) unused: Vec<String>,
}

impl SignalConfig {
    /// Reads valid settings.
    pub fn new(settings: &Settings, properties: &Properties) -> Self {
        let has = |channel: &str| settings.list(CHANNELS).iter().any(|item| item == channel);
        let prefix = settings.string("topic.prefix");
        let consumer = has("kafka").then(|| consumer(settings, properties, &prefix)).flatten();
        let table = parts(&settings.string(TABLE));
        let mut unused = unserved_channels(settings);
        if has("kafka") && consumer.is_none() {
            unused.push(format!("no signals come by kafka: {SERVERS} is missing"));
        }
        if table.is_none() && !settings.string(TABLE).is_empty() {
            unused.push(format!("no signals come from a table: {TABLE} is one, as SCHEMA.TABLE"));
        }
        SignalConfig {
            unused,
            table,
            reads_table: has("source"),
            is_read_only: settings.flag("read.only"),
            deletes_marks: settings.string(MARKS).eq_ignore_ascii_case("insert_delete"),
            chunk_size: settings.number(CHUNK_SIZE).unwrap_or(1).max(1) as usize,
            topic: match settings.string(TOPIC) {
                topic if topic.is_empty() => format!("{prefix}-signal"),
                topic => topic,
            },
            consumer,
        }
    }

    /// True for the signalling table.
    pub fn is_table(&self, schema: &str, name: &str) -> bool {
        self.table.as_ref().is_some_and(|table| table.0 == schema && table.1 == name)
    }

    /// True if signals can arrive.
    pub fn is_enabled(&self) -> bool {
        self.table.is_some() || self.consumer.is_some()
    }
}

/// Settings of the topic's consumer; `None` if they name no brokers.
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
    // The place in the topic is committed with the progress that its signals have caused.
    consumer.insert("enable.auto.commit".to_owned(), "false".to_owned());
    consumer.retain(|_, value| !value.trim().is_empty());
    consumer.contains_key("bootstrap.servers").then_some(consumer)
}
