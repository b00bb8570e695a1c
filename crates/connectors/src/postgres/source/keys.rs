//! Keys of the source with Debezium's names and defaults, and their checks. Pure.

use ottla_connect_api::config::{ConfigDef, ConfigType, ConfigValue, Importance, checks, invalid};

use crate::cdc::keys::{common, key, list, low, no_classes, text};
use crate::cdc::marks::PLACEHOLDER;
use crate::postgres::encryption::SslMode;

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

/// All keys.
pub fn definition() -> ConfigDef {
    let own = [
        text(
            "database.hostname",
            "Name or address of the database server, or directory of its unix socket.",
        )
        .importance(Importance::High)
        .check(checks::non_empty),
        key("database.port", ConfigType::Int, "Port of the database server.").or("5432"),
        text("database.user", "User, who needs the right to replicate.")
            .importance(Importance::High)
            .check(checks::non_empty),
        text("database.password", "Password of the user.").or("").importance(Importance::High),
        text("database.dbname", "Database whose tables are read.")
            .importance(Importance::High)
            .check(checks::non_empty),
        low(
            "database.sslmode",
            ConfigType::String,
            "Encryption: disable, allow, prefer, require, verify-ca or verify-full.",
        )
        .or("prefer")
        .check(|name, value| {
            let checked = SslMode::named(&value.to_string());
            checked.map(drop).map_err(|error| invalid(name, &value.to_string(), &error.message))
        }),
        low(
            "database.sslrootcert",
            ConfigType::String,
            "File with the certificates of authorities, in PEM.",
        )
        .or_null(),
        low("database.sslcert", ConfigType::String, "File with the client's certificate, in PEM.")
            .or_null(),
        low("database.sslkey", ConfigType::String, "File with its key: PEM, DER or PKCS 12.")
            .or_null(),
        low("database.sslpassword", ConfigType::String, "Password of the key.").or_null(),
        low(
            "database.sslfactory",
            ConfigType::String,
            "Java class; only the driver's own are served.",
        )
        .or_null(),
        text("plugin.name", "Plugin of logical decoding.")
            .or("pgoutput")
            .check(|name, value| checks::one_of(name, value, &["pgoutput"])),
        text("slot.name", "Replication slot; it is created at the first start.")
            .or("debezium")
            .check(slot_name),
        low("slot.max.retries", ConfigType::Int, "Attempts to read from a slot that is in use.")
            .or("6")
            .check(checks::at_least_zero),
        low("slot.retry.delay.ms", ConfigType::Long, "Pause that counts for each of them.")
            .or("10000")
            .check(checks::at_least_zero),
        low("slot.drop.on.stop", ConfigType::Boolean, "Remove the slot when the task ends.")
            .or("false")
            .check(|name, value| match value {
                ConfigValue::Boolean(true) => Err(invalid(
                    name,
                    "true",
                    "not served: a slot that is removed at each stop loses changes",
                )),
                _ => Ok(()),
            }),
        text("publication.name", "Publication of the tables.").or("dbz_publication"),
        text("publication.autocreate.mode", "Publication that is created if there is none.")
            .or("all_tables")
            .check(|name, value| {
                checks::one_of(name, value, &["all_tables", "filtered", "no_tables", "disabled"])
            }),
        text("snapshot.mode", "When tables are read as a whole.")
            .or("initial")
            .check(|name, value| checks::one_of(name, value, &SNAPSHOT_MODES)),
        low("snapshot.fetch.size", ConfigType::Int, "Rows that are read at once.")
            .or("10240")
            .check(checks::at_least_one),
        list("schema.include.list", "Schemas to read: regular expressions."),
        list("schema.exclude.list", "Schemas to leave out: regular expressions."),
        list("message.prefix.include.list", "Prefixes of messages to read: regular expressions."),
        list(
            "message.prefix.exclude.list",
            "Prefixes of messages to leave out: regular expressions.",
        ),
        text("time.precision.mode", "Form of dates and times.").or("adaptive").check(
            |name, value| {
                let modes = ["adaptive", "adaptive_time_microseconds", "microseconds", "connect"];
                checks::one_of(name, value, &modes)
            },
        ),
        low("interval.handling.mode", ConfigType::String, "Form of intervals.")
            .or("numeric")
            .check(|name, value| checks::one_of(name, value, &["numeric", "string"])),
        low(
            BY_ROOT,
            ConfigType::Boolean,
            "Changes of partitions come as those of their table; decides for a publication that the connector creates.",
        )
        .or_null(),
        low(
            "log.position.check.enable",
            ConfigType::Boolean,
            "Refuse to start where the slot begins behind the last offset, as changes between them are missing.",
        )
        .or("true"),
        low(
            "offset.mismatch.strategy",
            ConfigType::String,
            "Whether a slot that begins behind the last offset counts: trust_slot and trust_greater_lsn go on with it.",
        )
        .or("trust_offset")
        .check(|name, value| {
            let all = ["no_validation", "trust_offset", "trust_slot", "trust_greater_lsn"];
            checks::one_of(name, value, &all)
        }),
        low(
            "lsn.flush.mode",
            ConfigType::String,
            "With manual the server keeps its log until somebody else moves the slot on.",
        )
        .or("connector")
        .check(|name, value| {
            checks::one_of(name, value, &["manual", "connector", "connector_and_driver"])
        }),
        low("flush.lsn.source", ConfigType::Boolean, "Former name: false is lsn.flush.mode=manual.")
            .or("true"),
        low("slot.failover", ConfigType::Boolean, "Create a slot that standbys have, too (17).")
            .or("false"),
        low(
            "slot.stream.params",
            ConfigType::String,
            "Options of the plugin: NAME=VALUE;NAME=VALUE, such as origin=none.",
        )
        .or(""),
        low("snapshot.locking.mode", ConfigType::String, "Tables are always locked as with shared.")
            .or("none")
            .check(|name, value| checks::one_of(name, value, &["none", "shared"])),
        low(
            "replica.identity.autoset.values",
            ConfigType::String,
            "Replica identities that tables get: SCHEMA.TABLE:FULL,SCHEMA.TABLE:INDEX name.",
        )
        .or(""),
        low("hstore.handling.mode", ConfigType::String, "Form of hstore.")
            .or("json")
            .check(|name, value| checks::one_of(name, value, &["json", "map"])),
        low("money.fraction.digits", ConfigType::Int, "Digits of money behind the point.")
            .or("2")
            .check(|name, value| match value {
                ConfigValue::Number(digits @ (..2 | 19..)) => {
                    Err(invalid(name, &digits.to_string(), "it takes 2 to 18 digits"))
                }
                _ => Ok(()),
            }),
        low("topic.naming.strategy", ConfigType::String, "Names of topics: PREFIX.SCHEMA.TABLE.")
            .or("io.debezium.schema.SchemaTopicNamingStrategy")
            .check(|name, value| {
                let known = "io.debezium.schema.SchemaTopicNamingStrategy";
                checks::one_of(name, value, &[known])
            }),
        low("database.connection.factory.class", ConfigType::String, "Java class that connects.")
            .or("")
            .check(no_classes),
        low(
            "read.only",
            ConfigType::Boolean,
            "Incremental snapshots write nothing to the signalling table, and go by places in the log.",
        )
        .or("false"),
        low("include.unknown.datatypes", ConfigType::Boolean, "Columns of other types as bytes.")
            .or("false"),
        low(
            "unavailable.value.placeholder",
            ConfigType::String,
            "Stands for a large value that an update left as it was.",
        )
        .or(PLACEHOLDER),
        low(
            "status.update.interval.ms",
            ConfigType::Int,
            "Time between two reports to the server.",
        )
        .or("10000")
        .check(checks::at_least_one),
    ];
    ConfigDef::new(own.into_iter().chain(common()))
}
