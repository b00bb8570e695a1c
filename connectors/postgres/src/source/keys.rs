//! Definitions and validators for the source's settings, with Debezium's names and defaults.
//! Performs no I/O.

use ottla_connect_api::config::{ConfigDef, ConfigType, ConfigValue, Importance, checks, invalid};
use ottla_connectors_cdc::keys::{common, key, list, low, no_classes, one_host, text};
use ottla_connectors_common::placeholders::PLACEHOLDER;

use crate::encryption::SslMode;

pub const BY_ROOT: &str = "publish.via.partition.root";

const SNAPSHOT_MODES: [&str; 6] =
    ["initial", "initial_only", "always", "no_data", "never", "when_needed"];

fn slot_name(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::Text(text) = value else { return Ok(()) };
    let is_valid = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    if !text.is_empty() && text.len() < 64 && text.bytes().all(is_valid) {
        return Ok(());
    }
    Err(invalid(
        name,
        text,
        "Valid replication slot name must contain only digits, lowercase characters and underscores with length <= 63",
    ))
}

/// Returns the definitions of all settings.
pub fn definition() -> ConfigDef {
    let own = [
        text(
            "database.hostname",
            "Hostname or IP address of the database server, or the directory of its Unix socket.",
        )
        .importance(Importance::High)
        .check(checks::non_empty)
        .check(one_host),
        key("database.port", ConfigType::Int, "Database server port.").or("5432"),
        text("database.user", "Database user, which needs the REPLICATION privilege.")
            .importance(Importance::High)
            .check(checks::non_empty),
        text("database.password", "Database password.").or("").importance(Importance::High),
        text("database.dbname", "Database to capture.")
            .importance(Importance::High)
            .check(checks::non_empty),
        low(
            "database.sslmode",
            ConfigType::String,
            "TLS mode: disable, allow, prefer, require, verify-ca or verify-full.",
        )
        .or("prefer")
        .check(|name, value| {
            let checked = SslMode::parse(&value.to_string());
            checked.map(drop).map_err(|error| invalid(name, &value.to_string(), &error.message))
        }),
        low("database.sslrootcert", ConfigType::String, "PEM file with the CA certificates.")
            .or_null(),
        low("database.sslcert", ConfigType::String, "PEM file with the client certificate.")
            .or_null(),
        low(
            "database.sslkey",
            ConfigType::String,
            "File with the client's private key, in PEM, DER or PKCS 12 format.",
        )
        .or_null(),
        low("database.sslpassword", ConfigType::String, "Password for the private key.").or_null(),
        low(
            "database.sslfactory",
            ConfigType::String,
            "SSL socket factory class. Only the driver's LibPQFactory and NonValidatingFactory \
             are supported.",
        )
        .or_null(),
        text("plugin.name", "Logical decoding plugin.")
            .or("pgoutput")
            .check(|name, value| checks::one_of_any_case(name, value, &["pgoutput"])),
        text("slot.name", "Name of the replication slot, which is created on the first start.")
            .or("debezium")
            .check(slot_name),
        low(
            "slot.max.retries",
            ConfigType::Int,
            "Number of retries while the slot is in use by another client.",
        )
        .or("6")
        .check(checks::at_least_zero),
        low(
            "slot.retry.delay.ms",
            ConfigType::Long,
            "Time allowed for each retry while the slot is in use.",
        )
        .or("10000")
        .check(checks::at_least_zero),
        low(
            "slot.drop.on.stop",
            ConfigType::Boolean,
            "Drop the slot when the task stops. Not supported.",
        )
        .or("false")
        .check(|name, value| match value {
            ConfigValue::Boolean(true) => Err(invalid(
                name,
                "true",
                "not supported: dropping the slot on every stop loses changes",
            )),
            _ => Ok(()),
        }),
        text("publication.name", "Publication name.").or("dbz_publication"),
        text("publication.autocreate.mode", "Kind of publication to create if it does not exist.")
            .or("all_tables")
            .check(|name, value| {
                checks::one_of_any_case(
                    name,
                    value,
                    &["all_tables", "filtered", "no_tables", "disabled"],
                )
            }),
        text("snapshot.mode", "When to take a snapshot of the tables.")
            .or("initial")
            .check(|name, value| checks::one_of_any_case(name, value, &SNAPSHOT_MODES)),
        low("snapshot.fetch.size", ConfigType::Int, "Number of rows per fetch during a snapshot.")
            .or("10240")
            .check(checks::at_least_one),
        list("schema.include.list", "Schemas to capture, as regular expressions."),
        list("schema.exclude.list", "Schemas to exclude, as regular expressions."),
        list(
            "message.prefix.include.list",
            "Logical decoding message prefixes to capture, as regular expressions.",
        ),
        list(
            "message.prefix.exclude.list",
            "Logical decoding message prefixes to exclude, as regular expressions.",
        ),
        text("time.precision.mode", "How dates and times are represented.").or("adaptive").check(
            |name, value| {
                let modes = ["adaptive", "adaptive_time_microseconds", "microseconds", "connect"];
                checks::one_of_any_case(name, value, &modes)
            },
        ),
        low("interval.handling.mode", ConfigType::String, "How intervals are represented.")
            .or("numeric")
            .check(|name, value| checks::one_of_any_case(name, value, &["numeric", "string"])),
        low(
            BY_ROOT,
            ConfigType::Boolean,
            "Publish changes to partitions under the name of their root table. Applies only to \
             a publication that the connector creates.",
        )
        .or_null(),
        low(
            "log.position.check.enable",
            ConfigType::Boolean,
            "Fail at startup if the slot starts after the last offset, or if the server's WAL \
             differs from what was read, because changes are then missing.",
        )
        .or("true"),
        low(
            "offset.mismatch.strategy",
            ConfigType::String,
            "How to handle a slot that starts after the last offset: trust_slot and \
             trust_greater_lsn resume from the slot.",
        )
        .or("trust_offset")
        .check(|name, value| {
            let all = ["no_validation", "trust_offset", "trust_slot", "trust_greater_lsn"];
            checks::one_of_any_case(name, value, &all)
        }),
        low(
            "lsn.flush.mode",
            ConfigType::String,
            "With manual, the server retains its WAL until the slot is advanced externally.",
        )
        .or("connector")
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["manual", "connector", "connector_and_driver"])
        }),
        low(
            "flush.lsn.source",
            ConfigType::Boolean,
            "Legacy setting: false is equivalent to lsn.flush.mode=manual, which overrides it.",
        )
        .or("true"),
        low(
            "slot.failover",
            ConfigType::Boolean,
            "Create a failover slot, which is synchronized to standbys (PostgreSQL 17 and later).",
        )
        .or("false"),
        low(
            "slot.stream.params",
            ConfigType::String,
            "Options for the logical decoding plugin: NAME=VALUE;NAME=VALUE, such as origin=none.",
        )
        .or(""),
        low(
            "snapshot.locking.mode",
            ConfigType::String,
            "Has no effect: tables are always locked as in shared mode.",
        )
        .or("none")
        .check(|name, value| checks::one_of_any_case(name, value, &["none", "shared"])),
        low(
            "replica.identity.autoset.values",
            ConfigType::String,
            "Replica identities to set on tables: SCHEMA.TABLE:FULL,SCHEMA.TABLE:INDEX name.",
        )
        .or(""),
        low("hstore.handling.mode", ConfigType::String, "How hstore values are represented.")
            .or("json")
            .check(|name, value| checks::one_of_any_case(name, value, &["json", "map"])),
        low(
            "money.fraction.digits",
            ConfigType::Int,
            "Number of fractional digits in money values.",
        )
        .or("2")
        .check(|name, value| match value {
            ConfigValue::Number(digits @ (..2 | 19..)) => {
                Err(invalid(name, &digits.to_string(), "expected 2 to 18 digits"))
            }
            _ => Ok(()),
        }),
        low(
            "topic.naming.strategy",
            ConfigType::String,
            "Topic naming strategy. Only PREFIX.SCHEMA.TABLE is supported.",
        )
        .or("io.debezium.schema.SchemaTopicNamingStrategy")
        .check(|name, value| {
            let known = "io.debezium.schema.SchemaTopicNamingStrategy";
            checks::one_of(name, value, &[known])
        }),
        low(
            "database.connection.factory.class",
            ConfigType::String,
            "Java class that creates connections.",
        )
        .or("")
        .check(no_classes),
        low(
            "read.only",
            ConfigType::Boolean,
            "Use WAL positions as watermarks for incremental snapshots instead of writing to \
             the signaling table.",
        )
        .or("false"),
        low(
            "include.unknown.datatypes",
            ConfigType::Boolean,
            "Include columns of unknown types as bytes.",
        )
        .or("false"),
        low(
            "unavailable.value.placeholder",
            ConfigType::String,
            "Placeholder for a large (TOAST) value that an update did not change, if its row \
             is gone when the connector looks it up.",
        )
        .or(PLACEHOLDER),
        low(
            "status.update.interval.ms",
            ConfigType::Int,
            "Interval between status updates to the server.",
        )
        .or("10000")
        .check(checks::at_least_one),
    ];
    ConfigDef::new(own.into_iter().chain(common()))
}
