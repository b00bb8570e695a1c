//! Pure. Keys of the sink, with the names and defaults of each vendor.
//!
//! Keys that only tune the originals' buffers and connections are not listed, so the worker's log names them.

use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, Importance, checks, invalid,
};

use crate::cdc::marks::PLACEHOLDER;
use crate::outbound::TlsKeys;

/// Maker of the original whose keys and habits count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vendor {
    Confluent,
    Aiven,
}

impl Vendor {
    /// All keys.
    pub fn definition(self) -> ConfigDef {
        let own = match self {
            Vendor::Confluent => [of_confluent(), targets_of_confluent()],
            Vendor::Aiven => [of_aiven(), targets_of_aiven()],
        };
        let groups = [connection(), documents()].into_iter().chain(own).chain([self.tls().keys()]);
        ConfigDef::new(groups.flatten())
    }

    /// Keys of TLS.
    pub fn tls(self) -> TlsKeys {
        match self {
            Vendor::Confluent => TlsKeys("elastic.https.ssl."),
            Vendor::Aiven => TlsKeys("connection.ssl."),
        }
    }
}

/// Rule for a key that has one of these texts, in capitals or not.
macro_rules! one_of {
    ($($choice:literal),+) => {
        |name, value| checks::one_of_any_case(name, value, &[$($choice),+])
    };
}

fn text(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::String, documentation)
}

fn flag(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Boolean, documentation).or("false")
}

fn list(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::List, documentation).or("")
}

fn number(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Long, documentation).importance(Importance::Low)
}

/// A key that is refused unless it is empty: without it, requests would take another way or lack their login.
fn refused(name: &'static str, documentation: &'static str) -> ConfigKey {
    text(name, documentation).or_null().importance(Importance::Low).check(|name, value| {
        const REASON: &str =
            "the connector goes straight to connection.url, and logs in by password or certificate";
        match value {
            ConfigValue::Text(text) if !text.is_empty() => Err(invalid(name, text, REASON)),
            _ => Ok(()),
        }
    })
}

fn connection() -> Vec<ConfigKey> {
    let urls = "Servers of one cluster; the next one is asked when one fails.";
    vec![
        ConfigKey::new("connection.url", ConfigType::List, urls)
            .importance(Importance::High)
            .check(checks::filled_list),
        text("connection.username", "User for the basic login.").or_null(),
        text("connection.password", "Password of the user.").or_null(),
        number("connection.timeout.ms", "Time for connecting, which is added to read.timeout.ms.")
            .or("1000")
            .check(checks::at_least_zero),
        number("read.timeout.ms", "Time for an answer; it grows while requests time out.")
            .or("3000")
            .check(checks::at_least_one),
        number("batch.size", "Most records in one request.").or("2000").check(checks::at_least_one),
        number("bulk.size.bytes", "Most bytes in a request of several records; -1 for any number.")
            .or("5242880"),
        number(
            "max.retries",
            "Attempts after a failure that may pass; without it, they never end.",
        )
        .or_null(),
        number("retry.backoff.ms", "First pause before another attempt; it doubles.")
            .or("100")
            .check(checks::at_least_zero),
    ]
}

fn documents() -> Vec<ConfigKey> {
    vec![
        flag("key.ignore", "Name documents TOPIC+PARTITION+OFFSET, and not by their records' keys.")
            .importance(Importance::High),
        list("topic.key.ignore", "Topics for which key.ignore is true."),
        flag("schema.ignore", "Leave mappings to the server, and write values as JsonConverter does."),
        list("topic.schema.ignore", "Topics for which schema.ignore is true."),
        flag("compact.map.entries", "Write maps with text keys as objects, and not as lists of entries.")
            .or("true"),
        flag("replace.null.with.default", "Write a field's default for null.").or("true"),
        flag("drop.invalid.message", "Skip records that no document can be made of."),
        text(
            "unavailable.value.placeholder",
            "Stands for a large value that an update left as it was; an upsert leaves its field alone.",
        )
        .or(PLACEHOLDER)
        .importance(Importance::Low),
    ]
}

fn write_method(name: &'static str) -> ConfigKey {
    text(
        name,
        "Way to write: insert replaces a document, upsert changes the record's fields in it.",
    )
    .or("insert")
    .check(one_of!("insert", "upsert"))
}

fn null_values() -> ConfigKey {
    text("behavior.on.null.values", "Answer to a record without value: ignore, delete or fail.")
        .check(one_of!("ignore", "delete", "fail"))
}

fn of_confluent() -> Vec<ConfigKey> {
    vec![
        write_method("write.method"),
        null_values().or("fail"),
        text(
            "behavior.on.malformed.documents",
            "Answer to a document that the server refuses: ignore, warn or fail.",
        )
        .or("fail")
        .check(one_of!("ignore", "warn", "fail")),
        text(
            "external.version.header",
            "Header with a document's version, in place of the offset.",
        )
        .or(""),
        flag(
            "use.autogenerated.ids",
            "Let the server name documents; a repeated record is there twice.",
        ),
        text("elastic.security.protocol", "SSL for HTTPS to all servers, whatever their URLs say.")
            .or("PLAINTEXT")
            .check(one_of!("PLAINTEXT", "SSL")),
        refused("proxy.host", "Refused: no proxy is used."),
        refused("kerberos.user.principal", "Refused: there is no login by Kerberos."),
        refused("kerberos.keytab.path", "Refused: there is no login by Kerberos."),
    ]
}

fn targets_of_confluent() -> Vec<ConfigKey> {
    vec![
        text("data.stream.type", "First part of a data stream's name, such as logs; none for indices.")
            .or("none"),
        text("data.stream.dataset", "Second part of a data stream's name; empty for indices.").or(""),
        text("data.stream.namespace", "Third part of a data stream's name; ${topic} is the topic's.")
            .or("${topic}"),
        list(
            "data.stream.timestamp.field",
            "Fields of which the first that is there becomes @timestamp; empty for the record's time.",
        ),
        text(
            "external.resource.usage",
            "Kind of the targets that exist already: index, datastream, alias_index, alias_datastream or disabled.",
        )
        .or("disabled")
        .check(one_of!("index", "datastream", "alias_index", "alias_datastream", "disabled")),
        list("topic.to.external.resource.mapping", "Targets that exist already: TOPIC:NAME,…"),
    ]
}

fn of_aiven() -> Vec<ConfigKey> {
    vec![
        write_method("index.write.method"),
        null_values().or("ignore"),
        text(
            "behavior.on.malformed.documents",
            "Answer to a document that the server refuses: ignore, warn, report or fail.",
        )
        .or("fail")
        .check(one_of!("ignore", "warn", "report", "fail")),
        text(
            "behavior.on.version.conflict",
            "Answer to a record that is older than its document, and no repetition: ignore, warn, report or fail.",
        )
        .or("warn")
        .check(one_of!("ignore", "warn", "report", "fail")),
        text(
            "key.ignore.id.strategy",
            "Id of a document with key.ignore: topic.partition.offset, record.key, or none for the server's own.",
        )
        .or("topic.partition.offset")
        .check(one_of!("none", "record.key", "topic.partition.offset")),
        text("routing.type", "Part of a record that chooses the shard: none, key or value.")
            .or("none")
            .check(one_of!("none", "key", "value")),
        text("routing.type.record.value.path", "JSON Pointer to the field that chooses the shard.")
            .or_null(),
        flag("connection.trust.all.certificates", "Accept any certificate of a server."),
        refused("aws.access_key_id", "Refused: requests are not signed for AWS."),
        refused("aws.sts.role.arn", "Refused: requests are not signed for AWS."),
        refused("aws.region", "Refused: requests are not signed for AWS."),
    ]
}

fn targets_of_aiven() -> Vec<ConfigKey> {
    vec![
        flag("data.stream.enabled", "Write to data streams in place of indices."),
        text("data.stream.prefix", "Beginning of a data stream's name, which is PREFIX-TOPIC.")
            .or_null()
            .check(checks::non_empty),
        text(
            "data.stream.timestamp.field",
            "Field with the time of a document; a missing @timestamp becomes the record's time.",
        )
        .or("@timestamp")
        .check(checks::non_empty),
        text(
            "data.streams.existing.index.template.name",
            "Index template of the data streams, which is made if it is missing.",
        )
        .or_null(),
        text(
            "existing.resource.type",
            "Kind of the targets that exist already: index, data_stream, index_alias, data_stream_alias or none.",
        )
        .or("none")
        .check(one_of!("index", "data_stream", "index_alias", "data_stream_alias", "none")),
        list("topic.to.existing.resource.mapping", "Targets that exist already: TOPIC:NAME,…"),
    ]
}
