//! Definitions and validators for the source's settings, with Debezium's names and defaults.
//! Performs no I/O.

use ottla_connect_api::config::{ConfigDef, ConfigType, ConfigValue, Importance, checks, invalid};
use ottla_connectors_cdc::keys::{self, common, key, list, low, text};

use crate::client::{SslMode, is_driver_key};

pub const LOCKING: &str = "snapshot.locking.mode";
pub const HISTORY_TOPIC: &str = "schema.history.internal.kafka.topic";
pub const HISTORY_SERVERS: &str = "schema.history.internal.kafka.bootstrap.servers";
pub const HISTORY_PRODUCER: &str = "schema.history.internal.producer.";
pub const HISTORY_CONSUMER: &str = "schema.history.internal.consumer.";
pub const ONLY_TABLES: &str = "schema.history.internal.store.only.captured.tables.ddl";
pub const ONLY_DATABASES: &str = "schema.history.internal.store.only.captured.databases.ddl";
pub const INCONSISTENT: &str = "inconsistent.schema.handling.mode";
pub const UNSIGNED: &str = "bigint.unsigned.handling.mode";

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
            Err(invalid(name, &id.to_string(), "expected a number from 1 to 4294967295"))
        }
        _ => Ok(()),
    }
}

fn ssl_mode(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::Text(mode) = value else { return Ok(()) };
    SslMode::from_name(mode).map(drop).map_err(|error| invalid(name, mode, &error.message))
}

/// Returns the definitions of all settings.
pub fn definition() -> ConfigDef {
    use ConfigType::{Boolean, Int, Long, String};
    let needed = |name, documentation| {
        text(name, documentation).importance(Importance::High).check(checks::non_empty)
    };
    let own = [
        needed("database.hostname", "Hostname or IP address of the database server.").check(keys::one_host),
        key("database.port", Int, "Database server port.").or("3306"),
        needed("database.user", "Database user, which needs the SELECT, RELOAD, REPLICATION SLAVE and REPLICATION \
             CLIENT privileges."),
        text("database.password", "Database password.").or("").importance(Importance::High),
        key("database.server.id", Long, "Server ID of the connector, which must be unique among the server's replicas.")
            .importance(Importance::High)
            .check(server_id),
        low("database.ssl.mode", String, "TLS mode: disabled, preferred, required, verify_ca or verify_identity, or their \
             MariaDB equivalents.")
            .or("preferred")
            .check(ssl_mode),
        low("database.ssl.keystore", String, "Key store file with the client's key and certificate.").or_null(),
        low("database.ssl.keystore.password", String, "Key store password.").or_null(),
        low("database.ssl.truststore", String, "Trust store file with the CA certificates.").or_null(),
        low("database.ssl.truststore.password", String, "Trust store password.").or_null(),
        low("connect.timeout.ms", Int, "Connection timeout.").or("30000").check(checks::at_least_one),
        needed(HISTORY_TOPIC, "Topic that stores the schema history with unlimited retention. It is created if it \
             does not exist."),
        needed(
            HISTORY_SERVERS,
            "Bootstrap servers for the schema history topic. Settings with the prefix \
             schema.history.internal.producer. or schema.history.internal.consumer. are passed \
             to its clients.",
        ),
        low("schema.history.internal", String, "Schema history implementation. Only a Kafka topic is supported.")
            .or(HISTORY)
            .check(|name, value| checks::one_of(name, value, &[HISTORY])),
        low(ONLY_TABLES, Boolean, "Store and publish schema changes only for captured tables.").or("false"),
        low(ONLY_DATABASES, Boolean, "Store and publish schema changes only for captured databases.").or("false"),
        key("include.schema.changes", Boolean, "Publish schema changes to the topic PREFIX.").or("true"),
        low("include.query", Boolean, "Include the original SQL statement, with all its values, in change events if the \
             server logs it.")
            .or("false"),
        list("database.include.list", "Databases to capture, as regular expressions."),
        list("database.exclude.list", "Databases to exclude, as regular expressions."),
        low("table.ignore.builtin", Boolean, "Exclude the server's system databases.").or("true"),
        text("snapshot.mode", "When to take a snapshot of the tables. With recovery, only definitions missing from \
             the schema history are read.")
            .or("initial")
            .check(|name, value| checks::one_of_any_case(name, value, &SNAPSHOT_MODES)),
        text(LOCKING, "How long a snapshot blocks writers: while it reads the table definitions (minimal), \
             until it ends (extended), or not at all (none).")
            .or("minimal")
            .check(|name, value| checks::one_of_any_case(name, value, &["minimal", "extended", "none"])),
        text("time.precision.mode", "How dates and times are represented.")
            .or("adaptive_time_microseconds")
            .check(|name, value| checks::one_of_any_case(name, value, &["adaptive_time_microseconds", "microseconds", "connect"])),
        low(UNSIGNED, String, "How BIGINT UNSIGNED is represented: precise for a decimal, or long for an int64 in \
             which values of 2^63 and above become negative. By default it is an int64, and such values cannot be converted.")
            .or_null()
            .check(|name, value| match value {
                ConfigValue::Null => Ok(()),
                _ => checks::one_of_any_case(name, value, &["long", "precise"]),
            }),
        list("gtid.source.includes", "GTID sources to include, as regular expressions that match a server UUID or domain."),
        list("gtid.source.excludes", "GTID sources to exclude, as regular expressions."),
        low("gtid.source.filter.dml.events", Boolean, "Skip row changes from excluded GTID sources.").or("true"),
        low(INCONSISTENT, String, "How to handle rows whose table definition is unknown or does not match: fail, warn or \
             skip.")
            .or("fail")
            .check(keys::failure_handling),
        low("read.only", Boolean, "Run incremental snapshots without writing to the signaling table. Not supported.")
            .or("false")
            .check(|name, value| match value.to_string().as_str() {
                "true" => Err(invalid(name, "true", "not supported: incremental snapshots write watermarks to the table in \
                     signal.data.collection")),
                _ => Ok(()),
            }),
        low("topic.naming.strategy", String, "Topic naming strategy. Only PREFIX.DATABASE.TABLE is supported.")
            .or(NAMING)
            .check(|name, value| checks::one_of(name, value, &[NAMING])),
    ];
    ConfigDef::new(own.into_iter().chain(common()))
}

/// Returns the JDBC driver property that a setting passes through, if any.
pub fn driver_property(key: &str) -> Option<&str> {
    let name = key.strip_prefix("database.").or_else(|| key.strip_prefix("driver."))?;
    let is_own = ["user", "password"].contains(&name) || name.starts_with("ssl.");
    (!is_own && is_driver_key(&format!("connection.{name}"))).then_some(name)
}

/// Returns true if the setting's name contains a user-defined part.
pub fn is_dynamic_key(name: &str) -> bool {
    keys::is_dynamic_key(name)
        || [HISTORY_PRODUCER, HISTORY_CONSUMER].iter().any(|prefix| name.starts_with(prefix))
        || driver_property(name).is_some()
}
