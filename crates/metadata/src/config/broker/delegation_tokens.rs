//! Delegation token settings: the secret key and token lifetimes.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *DELEGATION_TOKEN_EXPIRY_CHECK_INTERVAL_MS.entry(),
    *DELEGATION_TOKEN_EXPIRY_TIME_MS.entry(),
    *DELEGATION_TOKEN_MAX_LIFETIME_MS.entry(),
    *DELEGATION_TOKEN_SECRET_KEY.entry(),
];

pub const DELEGATION_TOKEN_EXPIRY_CHECK_INTERVAL_MS: BrokerSetting<i64> = key(
    "delegation.token.expiry.check.interval.ms",
    Kind::Long,
    Some("3600000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often the controller removes delegation tokens that have expired.",
)
.typed();

pub const DELEGATION_TOKEN_EXPIRY_TIME_MS: BrokerSetting<i64> = key(
    "delegation.token.expiry.time.ms",
    Kind::Long,
    Some("86400000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a delegation token is valid after it is created or renewed.",
)
.typed();

pub const DELEGATION_TOKEN_MAX_LIFETIME_MS: BrokerSetting<i64> = key(
    "delegation.token.max.lifetime.ms",
    Kind::Long,
    Some("604800000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum lifetime of a delegation token, including renewals.",
)
.typed();

pub const DELEGATION_TOKEN_SECRET_KEY: BrokerSetting<String> = key(
    "delegation.token.secret.key",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The secret used to generate and verify delegation tokens, which must be the same on \
     every node; tokens are disabled if it is not set.",
)
.typed();
