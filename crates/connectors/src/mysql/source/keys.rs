//! Keys of the source with Debezium's names and defaults, and their checks. Pure.

use ottla_connect_api::config::{ConfigDef, ConfigType, ConfigValue, Importance, checks, invalid};

use crate::cdc::keys::{self, common, key, list, low, text};
use crate::mysql::client::{SslMode, is_driver_key};

pub const LOCKING: &str = "snapshot.locking.mode";
pub const HISTORY_TOPIC: &str = "schema.history.internal.kafka.topic";
pub const HISTORY_SERVERS: &str = "schema.history.internal.kafka.bootstrap.servers";
pub const HISTORY_PRODUCER: &str = "schema.history.internal.producer.";
pub const HISTORY_CONSUMER: &str = "schema.history.internal.consumer.";
pub const ONLY_TABLES: &str = "schema.history.internal.store.only.captured.tables.ddl";
pub const ONLY_DATABASES: &str = "schema.history.internal.store.only.captured.databases.ddl";
pub const INCONSISTENT: &str = "inconsistent.schema.handling.mode";
pub const UNREADABLE: &str = "event.processing.failure.handling.mode";

const HISTORY: &str = "io.debezium.storage.kafka.history.KafkaSchemaHistory";
const NAMING: &str = "io.debezium.schema.DefaultTopicNamingStrategy";

const SNAPSHOT_MODES: [&str; 9] = [
    "initial",
    "initial_only",
    "always",
    "when_needed",
    "no_data",
    "schema_only",
    "recovery",
    "schema_only_recovery",
    "never",
];

fn server_id(name: &str, value: &ConfigValue) -> Result<(), String> {
    match value {
        ConfigValue::Number(id) if *id == 0 || u32::try_from(*id).is_err() => {
            Err(invalid(name, &id.to_string(), "it is a number from 1 to 4294967295"))
        }
        _ => Ok(()),
    }
}

fn ssl_mode(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::Text(mode) = value else { return Ok(()) };
    SslMode::named(mode).map(drop).map_err(|error| invalid(name, mode, &error.message))
}

fn handling(name: &str, value: &ConfigValue) -> Result<(), String> {
    checks::one_of(name, value, &["fail", "warn", "skip", "ignore"])
}

/// All keys.
pub fn definition() -> ConfigDef {
    use ConfigType::{Boolean, Int, Long, String};
    let needed = |name, documentation| {
        text(name, documentation).importance(Importance::High).check(checks::non_empty)
    };
    let own = [
        needed("database.hostname", "Name or address of the database server."),
        key("database.port", Int, "Port of the database server.").or("3306"),
        needed("database.user", "User, who needs the rights SELECT, RELOAD, REPLICATION SLAVE and REPLICATION CLIENT."),
        text("database.password", "Password of the user.").or("").importance(Importance::High),
        key("database.server.id", Long, "Number of the connector as a replica, which no other replica of the server has.")
            .importance(Importance::High)
            .check(server_id),
        low("database.ssl.mode", String, "Encryption: disabled, preferred, required, verify_ca or verify_identity, or MariaDB's names for them.")
            .or("preferred")
            .check(ssl_mode),
        low("database.ssl.keystore", String, "File with the client's key and certificate.").or_null(),
        low("database.ssl.keystore.password", String, "Password of the key store.").or_null(),
        low("database.ssl.truststore", String, "File with the certificates of authorities.").or_null(),
        low("database.ssl.truststore.password", String, "Password of the trust store.").or_null(),
        low("connect.timeout.ms", Int, "Longest wait for a connection.").or("30000").check(checks::at_least_one),
        needed(HISTORY_TOPIC, "Topic that keeps the definitions of tables for ever; it is created if it is missing."),
        needed(
            HISTORY_SERVERS,
            "Brokers that have this topic; keys behind schema.history.internal.producer. and .consumer. are further settings of its clients.",
        ),
        low("schema.history.internal", String, "Kind of the schema history, which is always a topic.")
            .or(HISTORY)
            .check(|name, value| checks::one_of(name, value, &[HISTORY])),
        low(ONLY_TABLES, Boolean, "Keep and publish the definitions of those tables alone that are read.").or("false"),
        low(ONLY_DATABASES, Boolean, "Keep and publish definitions in those databases alone that are read.").or("false"),
        key("include.schema.changes", Boolean, "Write changes of definitions to the topic PREFIX.").or("true"),
        low("include.query", Boolean, "Events have the statement of their change, with all its values, where the server logs it.")
            .or("false"),
        list("database.include.list", "Databases to read: regular expressions."),
        list("database.exclude.list", "Databases to leave out: regular expressions."),
        low("table.ignore.builtin", Boolean, "Leave out the server's own databases.").or("true"),
        text("snapshot.mode", "When tables are read as a whole; recovery reads definitions that the history lacks.")
            .or("initial")
            .check(|name, value| checks::one_of(name, value, &SNAPSHOT_MODES)),
        text(LOCKING, "Writers wait while the copy reads definitions (minimal), until it ends (extended), or not at all (none).")
            .or("minimal")
            .check(|name, value| checks::one_of(name, value, &["minimal", "extended", "none"])),
        text("time.precision.mode", "Form of dates and times.")
            .or("adaptive_time_microseconds")
            .check(|name, value| checks::one_of(name, value, &["adaptive_time_microseconds", "microseconds", "connect"])),
        low("bigint.unsigned.handling.mode", String, "Form of BIGINT UNSIGNED; with long, values from 2^63 on are negative.")
            .or("long")
            .check(|name, value| checks::one_of(name, value, &["long", "precise"])),
        list("gtid.source.includes", "Servers whose transactions count, by UUID or domain: regular expressions."),
        list("gtid.source.excludes", "Servers whose transactions do not count: regular expressions."),
        low("gtid.source.filter.dml.events", Boolean, "Leave out the rows of transactions that do not count.").or("true"),
        low(INCONSISTENT, String, "Rows of a table whose definition is unknown or does not fit: fail, warn or skip.")
            .or("fail")
            .check(handling),
        low(UNREADABLE, String, "Rows of the log that have no place in an event: fail, warn or skip.")
            .or("fail")
            .check(handling),
        low("read.only", Boolean, "Incremental snapshots without writes to the signalling table; refused.")
            .or("false")
            .check(|name, value| match value.to_string().as_str() {
                "true" => Err(invalid(name, "true", "not served: incremental snapshots mark their chunks in the table of signal.data.collection")),
                _ => Ok(()),
            }),
        low("topic.naming.strategy", String, "Names of topics: PREFIX.DATABASE.TABLE.")
            .or(NAMING)
            .check(|name, value| checks::one_of(name, value, &[NAMING])),
    ];
    ConfigDef::new(own.into_iter().chain(common()))
}

/// Property of the JDBC driver that a key passes on.
pub fn driver_property(key: &str) -> Option<&str> {
    let name = key.strip_prefix("database.").or_else(|| key.strip_prefix("driver."))?;
    let is_own = ["user", "password"].contains(&name) || name.starts_with("ssl.");
    (!is_own && is_driver_key(&format!("connection.{name}"))).then_some(name)
}

/// True for a key whose name has a part that is the user's.
pub fn is_open_key(name: &str) -> bool {
    keys::is_open_key(name)
        || [HISTORY_PRODUCER, HISTORY_CONSUMER].iter().any(|prefix| name.starts_with(prefix))
        || driver_property(name).is_some()
}
