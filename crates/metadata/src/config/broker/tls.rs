//! TLS settings: key stores, trust stores, protocol versions, cipher suites and client
//! certificates.
//!
//! A setting prefixed with `listener.name.NAME.` applies to one listener.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// Why Java-specific TLS settings have no effect.
const JAVA: &str = "it selects a Java implementation";

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "ssl.allow.dn.changes",
        Kind::Boolean,
        Some("false"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "Whether a dynamic key store update can change the certificate's distinguished name.",
    ),
    key(
        "ssl.allow.san.changes",
        Kind::Boolean,
        Some("false"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "Whether a dynamic key store update can remove subject alternative names from the \
         certificate.",
    ),
    key(
        "ssl.cipher.suites",
        Kind::List,
        Some(""),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::Full,
        "The enabled TLS cipher suites, by their Java names; empty enables all secure suites.",
    ),
    *SSL_CLIENT_AUTH.entry(),
    key(
        "ssl.enabled.protocols",
        Kind::List,
        Some("TLSv1.2,TLSv1.3"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::Full,
        "The enabled TLS versions.",
    ),
    *SSL_ENDPOINT_IDENTIFICATION_ALGORITHM.entry(),
    key(
        "ssl.engine.factory.class",
        Kind::Class,
        None,
        Rule::OneOf(&["org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"]),
        UpdateMode::PerBroker,
        Effect::Full,
        "The SSL engine factory class; only Kafka's default class is supported.",
    ),
    *SSL_KEY_PASSWORD.entry(),
    key(
        "ssl.keymanager.algorithm",
        Kind::String,
        Some("SunX509"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::None(JAVA),
        "The Java key manager algorithm.",
    ),
    *SSL_KEYSTORE_CERTIFICATE_CHAIN.entry(),
    *SSL_KEYSTORE_KEY.entry(),
    *SSL_KEYSTORE_LOCATION.entry(),
    *SSL_KEYSTORE_PASSWORD.entry(),
    *SSL_KEYSTORE_TYPE.entry(),
    key(
        "ssl.principal.mapping.rules",
        Kind::String,
        Some("DEFAULT"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "Rules that turn the subject of a client's certificate into the name of its principal.",
    ),
    key(
        "ssl.protocol",
        Kind::String,
        Some("TLSv1.3"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::Full,
        "The highest TLS version to use.",
    ),
    key(
        "ssl.provider",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::None(JAVA),
        "The Java security provider for TLS.",
    ),
    key(
        "ssl.secure.random.implementation",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::None(JAVA),
        "Java's source of randomness.",
    ),
    key(
        "ssl.trustmanager.algorithm",
        Kind::String,
        Some("PKIX"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::None(JAVA),
        "The Java trust manager algorithm.",
    ),
    *SSL_TRUSTSTORE_CERTIFICATES.entry(),
    *SSL_TRUSTSTORE_LOCATION.entry(),
    *SSL_TRUSTSTORE_PASSWORD.entry(),
    *SSL_TRUSTSTORE_TYPE.entry(),
];

pub const SSL_CLIENT_AUTH: BrokerSetting<String> = key(
    "ssl.client.auth",
    Kind::String,
    Some("none"),
    Rule::OneOf(&["required", "requested", "none"]),
    UpdateMode::PerBroker,
    Effect::Full,
    "Whether clients must present a certificate. Without a listener prefix, this applies \
     to SSL listeners but not to SASL_SSL listeners.",
)
.typed();

pub const SSL_ENDPOINT_IDENTIFICATION_ALGORITHM: BrokerSetting<String> = key(
    "ssl.endpoint.identification.algorithm",
    Kind::String,
    Some("https"),
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "Whether this node checks the host names of the nodes that it connects to: https, or empty for no check.",
).typed();

pub const SSL_KEY_PASSWORD: BrokerSetting<String> = key(
    "ssl.key.password",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The password of the private key.",
)
.typed();

pub const SSL_KEYSTORE_CERTIFICATE_CHAIN: BrokerSetting<String> = key(
    "ssl.keystore.certificate.chain",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The node's certificate chain, in PEM format.",
)
.typed();

pub const SSL_KEYSTORE_KEY: BrokerSetting<String> = key(
    "ssl.keystore.key",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The node's private key, in PEM format.",
)
.typed();

pub const SSL_KEYSTORE_LOCATION: BrokerSetting<String> = key(
    "ssl.keystore.location",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The file with the node's private key and certificates.",
)
.typed();

pub const SSL_KEYSTORE_PASSWORD: BrokerSetting<String> = key(
    "ssl.keystore.password",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The key store password, which is not used with PEM.",
)
.typed();

pub const SSL_KEYSTORE_TYPE: BrokerSetting<String> = key(
    "ssl.keystore.type",
    Kind::String,
    Some("JKS"),
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The format of the key store: JKS, PKCS12 or PEM.",
)
.typed();

pub const SSL_TRUSTSTORE_CERTIFICATES: BrokerSetting<String> = key(
    "ssl.truststore.certificates",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The trusted certificates, in PEM format.",
)
.typed();

pub const SSL_TRUSTSTORE_LOCATION: BrokerSetting<String> = key(
    "ssl.truststore.location",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The file that contains the trusted certificates.",
)
.typed();

pub const SSL_TRUSTSTORE_PASSWORD: BrokerSetting<String> = key(
    "ssl.truststore.password",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The trust store password, which is not used with PEM.",
)
.typed();

pub const SSL_TRUSTSTORE_TYPE: BrokerSetting<String> = key(
    "ssl.truststore.type",
    Kind::String,
    Some("JKS"),
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The format of the trust store: JKS, PKCS12 or PEM.",
)
.typed();
