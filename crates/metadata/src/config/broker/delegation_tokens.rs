//! Delegation token settings: the secret key and token lifetimes.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "delegation.token.expiry.check.interval.ms",
        Kind::Long,
        Some("3600000"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "How often the controller removes delegation tokens that have expired.",
    ),
    key(
        "delegation.token.expiry.time.ms",
        Kind::Long,
        Some("86400000"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "How long a delegation token is valid after it is created or renewed.",
    ),
    key(
        "delegation.token.max.lifetime.ms",
        Kind::Long,
        Some("604800000"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The maximum lifetime of a delegation token, including renewals.",
    ),
    key(
        "delegation.token.secret.key",
        Kind::Password,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The secret used to generate and verify delegation tokens, which must be the same on \
         every node; tokens are disabled if it is not set.",
    ),
];
