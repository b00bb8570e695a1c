//! Settings for the schema registry that the broker validates produced records against.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// Defines a setting of the registry client, which has no default and is read at startup.
const fn client(name: &'static str, kind: Kind, rule: Rule, doc: &'static str) -> BrokerKey {
    key(name, kind, None, rule, UpdateMode::ReadOnly, Effect::Full, doc)
}

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    client(
        "confluent.basic.auth.credentials.source",
        Kind::String,
        Rule::OneOf(&["URL", "USER_INFO", "SASL_INHERIT"]),
        "The source of the username and password for the schema registry; defaults to USER_INFO \
         if confluent.basic.auth.user.info is set, and otherwise to URL.",
    ),
    client(
        "confluent.basic.auth.user.info",
        Kind::Password,
        Rule::Any,
        "The credentials for the schema registry, as username:password.",
    ),
    client(
        "confluent.bearer.auth.credentials.source",
        Kind::String,
        Rule::OneOf(&["STATIC_TOKEN"]),
        "The source of the bearer token for the schema registry; defaults to STATIC_TOKEN if \
         confluent.bearer.auth.token is set.",
    ),
    client(
        "confluent.bearer.auth.token",
        Kind::Password,
        Rule::Any,
        "The bearer token for the schema registry.",
    ),
    *CONFLUENT_SCHEMA_REGISTRY_URL.entry(),
    client(
        "confluent.ssl.cipher.suites",
        Kind::String,
        Rule::Any,
        "The comma-separated cipher suites for connections to the schema registry.",
    ),
    client(
        "confluent.ssl.enabled.protocols",
        Kind::String,
        Rule::Any,
        "The comma-separated TLS versions for connections to the schema registry.",
    ),
    client(
        "confluent.ssl.endpoint.identification.algorithm",
        Kind::String,
        Rule::Any,
        "Whether the schema registry's host name is verified: https, which is the default, or \
         an empty string to skip the check.",
    ),
    client(
        "confluent.ssl.key.password",
        Kind::Password,
        Rule::Any,
        "The password of the private key for connections to the schema registry.",
    ),
    client(
        "confluent.ssl.keystore.certificate.chain",
        Kind::String,
        Rule::Any,
        "The client certificate chain for the schema registry, in PEM format.",
    ),
    client(
        "confluent.ssl.keystore.key",
        Kind::Password,
        Rule::Any,
        "The private key for connections to the schema registry, in PEM format.",
    ),
    client(
        "confluent.ssl.keystore.location",
        Kind::String,
        Rule::Any,
        "The key store with the client certificate for the schema registry.",
    ),
    client(
        "confluent.ssl.keystore.password",
        Kind::Password,
        Rule::Any,
        "The password of confluent.ssl.keystore.location.",
    ),
    client(
        "confluent.ssl.keystore.type",
        Kind::String,
        Rule::Any,
        "The format of the key store for the schema registry: JKS, PKCS12 or PEM.",
    ),
    client(
        "confluent.ssl.protocol",
        Kind::String,
        Rule::Any,
        "The highest TLS version for connections to the schema registry.",
    ),
    client(
        "confluent.ssl.truststore.certificates",
        Kind::String,
        Rule::Any,
        "The CA certificates for the schema registry, in PEM format.",
    ),
    client(
        "confluent.ssl.truststore.location",
        Kind::String,
        Rule::Any,
        "The trust store with the CA certificates for the schema registry; defaults to the \
         system trust store.",
    ),
    client(
        "confluent.ssl.truststore.password",
        Kind::Password,
        Rule::Any,
        "The password of confluent.ssl.truststore.location.",
    ),
    client(
        "confluent.ssl.truststore.type",
        Kind::String,
        Rule::Any,
        "The format of the trust store for the schema registry: JKS, PKCS12 or PEM.",
    ),
    *OTTLA_SCHEMA_VALIDATION_CACHE_TTL_MS.entry(),
];

pub const CONFLUENT_SCHEMA_REGISTRY_URL: BrokerSetting<String> = client(
    "confluent.schema.registry.url",
    Kind::String,
    Rule::Any,
    "The comma-separated URLs of the schema registry that produced records are validated \
     against; defaults to the registry that runs alongside the broker.",
)
.typed();

pub const OTTLA_SCHEMA_VALIDATION_CACHE_TTL_MS: BrokerSetting<i64> = key(
    "ottla.schema.validation.cache.ttl.ms",
    Kind::Long,
    Some("30000"),
    Rule::AtLeast(100),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long the broker trusts that a schema is registered before it asks the registry \
     again; while the registry is unavailable, cached schemas do not expire.",
)
.typed();
