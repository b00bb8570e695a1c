//! SASL settings, both for authenticating clients and for authenticating this node to other nodes.
//!
//! A setting prefixed with `listener.name.NAME.` applies to one listener. With
//! `listener.name.NAME.MECHANISM.`, it applies to one mechanism on that listener.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::{BrokerSetting, List};

/// Why the token refresh settings have no effect.
const LOGIN: &str = "a token is renewed when a connection needs it";

const CLIENT_HANDLERS: &[&str] = &[
    "org.apache.kafka.common.security.authenticator.SaslClientCallbackHandler",
    "org.apache.kafka.common.security.kerberos.KerberosClientCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.internals.OAuthBearerSaslClientCallbackHandler",
];

const LOGIN_HANDLERS: &[&str] = &[
    "org.apache.kafka.common.security.authenticator.AbstractLogin$DefaultLoginCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
];

const LOGINS: &[&str] = &[
    "org.apache.kafka.common.security.authenticator.DefaultLogin",
    "org.apache.kafka.common.security.kerberos.KerberosLogin",
    "org.apache.kafka.common.security.oauthbearer.internals.OAuthBearerRefreshingLogin",
];

const RETRIEVERS: &[&str] = &[
    "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever",
    "org.apache.kafka.common.security.oauthbearer.ClientCredentialsJwtRetriever",
    "org.apache.kafka.common.security.oauthbearer.FileJwtRetriever",
];

const VALIDATORS: &[&str] = &[
    "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
    "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator",
    "org.apache.kafka.common.security.oauthbearer.ClientJwtValidator",
];

const SERVER_HANDLERS: &[&str] = &[
    "org.apache.kafka.common.security.authenticator.SaslServerCallbackHandler",
    "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler",
    "org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler",
];

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *CONNECTIONS_MAX_REAUTH_MS.entry(),
    key(
        "sasl.client.callback.handler.class",
        Kind::Class,
        None,
        Rule::OneOf(CLIENT_HANDLERS),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The SASL client callback handler used to authenticate to other nodes; only Kafka's \
         built-in classes are supported.",
    ),
    *SASL_ENABLED_MECHANISMS.entry(),
    *SASL_JAAS_CONFIG.entry(),
    key(
        "sasl.login.callback.handler.class",
        Kind::Class,
        None,
        Rule::OneOf(LOGIN_HANDLERS),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The callback handler that obtains the token this node uses to authenticate to other \
         nodes.",
    ),
    key(
        "sasl.login.class",
        Kind::Class,
        None,
        Rule::OneOf(LOGINS),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The SASL login class; only Kafka's built-in classes are supported.",
    ),
    key(
        "sasl.login.connect.timeout.ms",
        Kind::Int,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The timeout for connecting to the token issuer.",
    ),
    key(
        "sasl.login.read.timeout.ms",
        Kind::Int,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The timeout for a response from the token issuer.",
    ),
    key(
        "sasl.login.refresh.buffer.seconds",
        Kind::Short,
        Some("300"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::None(LOGIN),
        "The minimum time before expiration at which a token is refreshed.",
    ),
    key(
        "sasl.login.refresh.min.period.seconds",
        Kind::Short,
        Some("60"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::None(LOGIN),
        "The minimum time to wait before refreshing a token.",
    ),
    key(
        "sasl.login.refresh.window.factor",
        Kind::Double,
        Some("0.8"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::None(LOGIN),
        "The fraction of a token's lifetime after which it is refreshed.",
    ),
    key(
        "sasl.login.refresh.window.jitter",
        Kind::Double,
        Some("0.05"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::None(LOGIN),
        "The maximum random jitter added to sasl.login.refresh.window.factor, as a fraction of \
         the token's lifetime.",
    ),
    key(
        "sasl.login.retry.backoff.max.ms",
        Kind::Long,
        Some("10000"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The maximum backoff before retrying a request to the token issuer.",
    ),
    key(
        "sasl.login.retry.backoff.ms",
        Kind::Long,
        Some("100"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The initial backoff before retrying a request to the token issuer.",
    ),
    *SASL_MECHANISM_CONTROLLER_PROTOCOL.entry(),
    *SASL_MECHANISM_INTER_BROKER_PROTOCOL.entry(),
    key(
        "sasl.oauthbearer.allow.unverified.audience",
        Kind::Boolean,
        Some("false"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "Whether tokens for any audience are accepted.",
    ),
    key(
        "sasl.oauthbearer.allow.unverified.issuer",
        Kind::Boolean,
        Some("false"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "Whether tokens from any issuer are accepted.",
    ),
    key(
        "sasl.oauthbearer.client.credentials.client.id",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The OAuth client ID that this node uses to request a token.",
    ),
    key(
        "sasl.oauthbearer.client.credentials.client.secret",
        Kind::Password,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The OAuth client secret that this node uses to request a token.",
    ),
    key(
        "sasl.oauthbearer.clock.skew.seconds",
        Kind::Int,
        Some("30"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The allowed clock skew between the token issuer and this node.",
    ),
    key(
        "sasl.oauthbearer.expected.audience",
        Kind::List,
        Some(""),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The accepted token audiences.",
    ),
    key(
        "sasl.oauthbearer.expected.issuer",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The issuer that tokens must come from.",
    ),
    key(
        "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        Kind::Long,
        Some("3600000"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "How often the issuer's keys are fetched.",
    ),
    key(
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
        Kind::Long,
        Some("10000"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The maximum backoff before retrying a failed JWKS request.",
    ),
    key(
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
        Kind::Long,
        Some("100"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The initial backoff before retrying a failed JWKS request.",
    ),
    key(
        "sasl.oauthbearer.jwks.endpoint.url",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The http, https or file URL of the issuer's JSON Web Key Set (JWKS); a listener with a \
         key set accepts only signed tokens.",
    ),
    key(
        "sasl.oauthbearer.jwt.retriever.class",
        Kind::Class,
        Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"),
        Rule::OneOf(RETRIEVERS),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The class that retrieves this node's tokens.",
    ),
    key(
        "sasl.oauthbearer.jwt.validator.class",
        Kind::Class,
        Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"),
        Rule::OneOf(VALIDATORS),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The class that validates tokens; only Kafka's built-in classes are supported.",
    ),
    key(
        "sasl.oauthbearer.scope",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The scope that this node requests for its token.",
    ),
    key(
        "sasl.oauthbearer.scope.claim.name",
        Kind::String,
        Some("scope"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The claim that contains a token's scopes.",
    ),
    *SASL_OAUTHBEARER_SUB_CLAIM_NAME.entry(),
    key(
        "sasl.oauthbearer.token.endpoint.url",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The http, https or file URL from which this node obtains its tokens.",
    ),
    *SASL_SERVER_CALLBACK_HANDLER_CLASS.entry(),
    *SASL_SERVER_MAX_RECEIVE_SIZE.entry(),
];

pub const CONNECTIONS_MAX_REAUTH_MS: BrokerSetting<i64> = key(
    "connections.max.reauth.ms",
    Kind::Long,
    Some("0"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The time after which a client must reauthenticate on an open connection; 0 means never.",
)
.typed();

pub const SASL_ENABLED_MECHANISMS: BrokerSetting<List> = key(
    "sasl.enabled.mechanisms",
    Kind::List,
    Some("GSSAPI"),
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The SASL mechanisms that clients can use: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, \
     OAUTHBEARER, GSSAPI.",
)
.typed();

pub const SASL_JAAS_CONFIG: BrokerSetting<String> = key(
    "sasl.jaas.config",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The JAAS login module and users for a mechanism, set as \
     listener.name.NAME.MECHANISM.sasl.jaas.config.",
)
.typed();

pub const SASL_MECHANISM_CONTROLLER_PROTOCOL: BrokerSetting<String> = key(
    "sasl.mechanism.controller.protocol",
    Kind::String,
    Some("GSSAPI"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The SASL mechanism that this node uses to authenticate to controllers.",
)
.typed();

pub const SASL_MECHANISM_INTER_BROKER_PROTOCOL: BrokerSetting<String> = key(
    "sasl.mechanism.inter.broker.protocol",
    Kind::String,
    Some("GSSAPI"),
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The SASL mechanism that this node uses to authenticate to other brokers.",
)
.typed();

pub const SASL_OAUTHBEARER_SUB_CLAIM_NAME: BrokerSetting<String> = key(
    "sasl.oauthbearer.sub.claim.name",
    Kind::String,
    Some("sub"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The claim that contains a token's principal name.",
)
.typed();

pub const SASL_SERVER_CALLBACK_HANDLER_CLASS: BrokerSetting<String> = key(
    "sasl.server.callback.handler.class",
    Kind::Class,
    None,
    Rule::OneOf(SERVER_HANDLERS),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The callback handler that verifies credentials; OAuthBearerValidatorCallbackHandler \
     accepts only signed tokens, and is the default for a listener with a key set.",
)
.typed();

pub const SASL_SERVER_MAX_RECEIVE_SIZE: BrokerSetting<i64> = key(
    "sasl.server.max.receive.size",
    Kind::Int,
    Some("524288"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum size of a request before authentication completes.",
)
.typed();
