//! Settings for principals, failed authentication and externalized secrets.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

const BUILDERS: &[&str] =
    &["org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"];

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "config.providers",
        Kind::List,
        Some(""),
        Rule::Any,
        UpdateMode::ClusterWide,
        Effect::Full,
        "The providers that resolve values such as ${file:/run/secrets/kafka:password} at \
         startup, each defined by config.providers.NAME.class.",
    ),
    *CONNECTION_FAILED_AUTHENTICATION_DELAY_MS.entry(),
    key(
        "principal.builder.class",
        Kind::Class,
        Some("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"),
        Rule::OneOf(BUILDERS),
        UpdateMode::PerBroker,
        Effect::Full,
        "The class that builds principals; only Kafka's default class is supported.",
    ),
];

pub const CONNECTION_FAILED_AUTHENTICATION_DELAY_MS: BrokerSetting<i64> = key(
    "connection.failed.authentication.delay.ms",
    Kind::Int,
    Some("100"),
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long the broker delays its response to a failed authentication.",
)
.typed();
