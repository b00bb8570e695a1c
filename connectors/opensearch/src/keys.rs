//! The sink's settings, with each vendor's names and defaults. Performs no I/O.
//!
//! Settings that only tune the Java connectors' buffers and connections are omitted, so the worker
//! logs that they have no effect.

use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, Importance, checks, invalid,
};
use ottla_connectors_common::outbound::TlsKeys;
use ottla_connectors_common::placeholders::PLACEHOLDER;

/// The vendor whose settings and behavior the sink follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vendor {
    Confluent,
    Aiven,
}

impl Vendor {
    /// Returns the definitions of all settings.
    pub fn definition(self) -> ConfigDef {
        let own = match self {
            Vendor::Confluent => [confluent_keys(), confluent_target_keys()],
            Vendor::Aiven => [aiven_keys(), aiven_target_keys()],
        };
        let groups = [connection(), documents()].into_iter().chain(own).chain([self.tls().keys()]);
        ConfigDef::new(groups.flatten())
    }

    /// Returns the TLS settings.
    pub fn tls(self) -> TlsKeys {
        match self {
            Vendor::Confluent => TlsKeys("elastic.https.ssl."),
            Vendor::Aiven => TlsKeys("connection.ssl."),
        }
    }
}

/// Builds a validator that accepts one of the given strings, ignoring case.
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

/// Defines a setting that must be empty, because ignoring it would bypass a proxy or skip
/// authentication.
fn unsupported(name: &'static str, documentation: &'static str) -> ConfigKey {
    text(name, documentation).or_null().importance(Importance::Low).check(|name, value| {
        const REASON: &str =
            "the connector connects directly to connection.url and authenticates with a \
             password or certificate";
        match value {
            ConfigValue::Text(text) if !text.is_empty() => Err(invalid(name, text, REASON)),
            _ => Ok(()),
        }
    })
}

fn connection() -> Vec<ConfigKey> {
    let urls = "URLs of the servers in one cluster. If a server fails, the next is tried.";
    vec![
        ConfigKey::new("connection.url", ConfigType::List, urls)
            .importance(Importance::High)
            .check(checks::filled_list),
        text("connection.username", "Username for basic authentication.").or_null(),
        text("connection.password", "Password for authentication.").or_null(),
        number("connection.timeout.ms", "Connection timeout, which is added to read.timeout.ms.")
            .or("1000")
            .check(checks::at_least_zero),
        number(
            "read.timeout.ms",
            "Response timeout. It is increased while requests keep timing out.",
        )
        .or("3000")
        .check(checks::at_least_one),
        number("batch.size", "Maximum number of records per request.")
            .or("2000")
            .check(checks::at_least_one),
        number(
            "bulk.size.bytes",
            "Maximum size of a request that contains several records, or -1 for no limit.",
        )
        .or("5242880"),
        number(
            "max.retries",
            "Maximum number of retries after a transient failure. Unlimited by default.",
        )
        .or_null(),
        number("retry.backoff.ms", "Initial retry backoff, which doubles after each attempt.")
            .or("100")
            .check(checks::at_least_zero),
    ]
}

fn documents() -> Vec<ConfigKey> {
    vec![
        flag(
            "key.ignore",
            "Use TOPIC+PARTITION+OFFSET as the document ID instead of the record key.",
        )
        .importance(Importance::High),
        list("topic.key.ignore", "Topics for which key.ignore is true."),
        flag(
            "schema.ignore",
            "Leave mappings to the server, and write values as JsonConverter does.",
        ),
        list("topic.schema.ignore", "Topics for which schema.ignore is true."),
        flag(
            "compact.map.entries",
            "Write maps with string keys as objects instead of lists of entries.",
        )
        .or("true"),
        flag("replace.null.with.default", "Whether to replace null with the field's default."),
        text("topic.index.map", "Has no effect. Rename topics with the RegexRouter transform.")
            .or(""),
        flag("drop.invalid.message", "Skip records that cannot be converted to a document."),
        text(
            "unavailable.value.placeholder",
            "Placeholder for a large value that an update did not change. The sink leaves \
             such a field unchanged.",
        )
        .or(PLACEHOLDER)
        .importance(Importance::Low),
    ]
}

fn write_method(name: &'static str) -> ConfigKey {
    text(
        name,
        "Write method: insert replaces the document, and upsert updates only the fields in the \
         record.",
    )
    .or("insert")
    .check(one_of!("insert", "upsert"))
}

fn null_values() -> ConfigKey {
    text(
        "behavior.on.null.values",
        "How to handle a record with a null value: ignore, delete or fail.",
    )
    .check(one_of!("ignore", "delete", "fail"))
}

fn confluent_keys() -> Vec<ConfigKey> {
    vec![
        write_method("write.method"),
        null_values().or("fail"),
        text(
            "behavior.on.malformed.documents",
            "How to handle a document that the server rejects: ignore, warn or fail.",
        )
        .or("fail")
        .check(one_of!("ignore", "warn", "fail")),
        text(
            "external.version.header",
            "Header that contains the document version. Defaults to the record's offset.",
        )
        .or(""),
        flag(
            "use.autogenerated.ids",
            "Let the server generate document IDs. A redelivered record then creates a duplicate.",
        ),
        text(
            "elastic.security.protocol",
            "Set to SSL to use HTTPS for all servers, regardless of their URLs.",
        )
        .or("PLAINTEXT")
        .check(one_of!("PLAINTEXT", "SSL")),
        unsupported("proxy.host", "Must not be set: proxies are not supported."),
        unsupported(
            "kerberos.user.principal",
            "Must not be set: Kerberos authentication is not supported.",
        ),
        unsupported(
            "kerberos.keytab.path",
            "Must not be set: Kerberos authentication is not supported.",
        ),
    ]
}

fn confluent_target_keys() -> Vec<ConfigKey> {
    vec![
        text(
            "data.stream.type",
            "First part of a data stream's name, such as logs; none for indices.",
        )
        .or("none"),
        text("data.stream.dataset", "Second part of a data stream's name; empty for indices.")
            .or(""),
        text(
            "data.stream.namespace",
            "Third part of a data stream's name; ${topic} is replaced with the topic name.",
        )
        .or("${topic}"),
        list(
            "data.stream.timestamp.field",
            "Candidate fields for @timestamp; the first field present is used. If empty, the \
             record's timestamp is used.",
        ),
        text(
            "external.resource.usage",
            "Type of the existing resources to write to: index, datastream, alias_index, \
             alias_datastream or disabled.",
        )
        .or("disabled")
        .check(one_of!(
            "index",
            "datastream",
            "alias_index",
            "alias_datastream",
            "disabled"
        )),
        list(
            "topic.to.external.resource.mapping",
            "Maps topics to existing resources: TOPIC:NAME,…",
        ),
    ]
}

fn aiven_keys() -> Vec<ConfigKey> {
    vec![
        write_method("index.write.method"),
        null_values().or("ignore"),
        text(
            "behavior.on.malformed.documents",
            "How to handle a document that the server rejects: ignore, warn, report or fail.",
        )
        .or("fail")
        .check(one_of!("ignore", "warn", "report", "fail")),
        text(
            "behavior.on.version.conflict",
            "How to handle a record whose ID exists in a data stream, or whose document comes \
             from a recreated topic: ignore, warn, report or fail.",
        )
        .or("warn")
        .check(one_of!("ignore", "warn", "report", "fail")),
        text(
            "key.ignore.id.strategy",
            "Document ID to use with key.ignore: topic.partition.offset, record.key, or none \
             to let the server generate it.",
        )
        .or("topic.partition.offset")
        .check(one_of!("none", "record.key", "topic.partition.offset")),
        text("routing.type", "Part of the record used for shard routing: none, key or value.")
            .or("none")
            .check(one_of!("none", "key", "value")),
        text("routing.type.record.value.path", "JSON Pointer to the field used for shard routing.")
            .or_null(),
        flag("connection.trust.all.certificates", "Accept any server certificate."),
        unsupported("aws.access_key_id", "Must not be set: requests are not signed for AWS."),
        unsupported("aws.sts.role.arn", "Must not be set: requests are not signed for AWS."),
        unsupported("aws.region", "Must not be set: requests are not signed for AWS."),
    ]
}

fn aiven_target_keys() -> Vec<ConfigKey> {
    vec![
        flag("data.stream.enabled", "Write to data streams instead of indices."),
        text(
            "data.stream.prefix",
            "Prefix for data stream names, which have the form PREFIX-TOPIC.",
        )
        .or_null()
        .check(checks::non_empty),
        text(
            "data.stream.timestamp.field",
            "Timestamp field of the documents. A missing @timestamp is filled in from the \
             record's timestamp.",
        )
        .or("@timestamp")
        .check(checks::non_empty),
        text(
            "data.streams.existing.index.template.name",
            "Index template for the data streams. It is created if it does not exist.",
        )
        .or_null(),
        text(
            "existing.resource.type",
            "Type of the existing resources to write to: index, data_stream, index_alias, \
             data_stream_alias or none.",
        )
        .or("none")
        .check(one_of!("index", "data_stream", "index_alias", "data_stream_alias", "none")),
        list(
            "topic.to.existing.resource.mapping",
            "Maps topics to existing resources: TOPIC:NAME,…",
        ),
    ]
}
