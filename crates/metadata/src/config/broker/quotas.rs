//! Quota settings: the sampling windows for client rates, and the connection creation rate.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *CONTROLLER_QUOTA_WINDOW_NUM.entry(),
    *CONTROLLER_QUOTA_WINDOW_SIZE_SECONDS.entry(),
    *MAX_CONNECTION_CREATION_RATE.entry(),
    *QUOTA_WINDOW_NUM.entry(),
    *QUOTA_WINDOW_SIZE_SECONDS.entry(),
];

pub const CONTROLLER_QUOTA_WINDOW_NUM: BrokerSetting<i64> = key(
    "controller.quota.window.num",
    Kind::Int,
    Some("11"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The number of windows for controller mutation quotas, which determines how many \
     partitions a client can create or delete in a burst.",
)
.typed();

pub const CONTROLLER_QUOTA_WINDOW_SIZE_SECONDS: BrokerSetting<i64> = key(
    "controller.quota.window.size.seconds",
    Kind::Int,
    Some("1"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The length of each window for controller mutation quotas.",
)
.typed();

pub const MAX_CONNECTION_CREATION_RATE: BrokerSetting<i64> = key(
    "max.connection.creation.rate",
    Kind::Int,
    Some("2147483647"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum number of new connections that the broker accepts per second.",
)
.typed();

pub const QUOTA_WINDOW_NUM: BrokerSetting<i64> = key(
    "quota.window.num",
    Kind::Int,
    Some("11"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The number of windows over which rates are measured for client quotas.",
)
.typed();

pub const QUOTA_WINDOW_SIZE_SECONDS: BrokerSetting<i64> = key(
    "quota.window.size.seconds",
    Kind::Int,
    Some("1"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The length of each window for client quotas.",
)
.typed();
