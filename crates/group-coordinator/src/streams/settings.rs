//! A streams group's effective configuration: its overrides, falling back to the broker defaults.

use std::collections::BTreeMap;

use ottla_metadata::config::list_items;

use super::state::Streams;
use crate::config::Config;
use crate::group::{GroupSettings, Metadata};
use crate::modern::Protocol;

/// Names of the settings recorded with each group epoch.
const STANDBY_REPLICAS: &str = "num.standby.replicas";
const RACK_TAGS: &str = "rack.aware.assignment.tags";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StreamsSettings {
    pub(super) common: GroupSettings,
    pub(super) first_assignment_delay_ms: i32,
    pub(super) task_offset_interval_ms: i32,
    pub(super) acceptable_recovery_lag: i64,
    pub(super) standby_replicas: i32,
    /// Client tags that members must have. Kafka 4.4 only checks for their presence.
    pub(super) rack_tags: Vec<String>,
}

impl AsRef<GroupSettings> for StreamsSettings {
    fn as_ref(&self) -> &GroupSettings {
        &self.common
    }
}

impl StreamsSettings {
    pub(super) fn from_config(metadata: &Metadata, group_id: &str, config: &Config) -> Self {
        let defaults = &config.streams;
        let own = |key: &str| metadata.group_value(group_id, key);
        let number = |key: &str, default: i32| {
            own(key).and_then(|value| value.trim().parse().ok()).unwrap_or(default)
        };
        let common = GroupSettings {
            session_timeout_ms: defaults.session_timeout_ms,
            heartbeat_interval_ms: defaults.heartbeat_interval_ms,
            assignment_interval_ms: defaults.assignment_interval_ms,
        };
        let lag = own("streams.acceptable.recovery.lag").and_then(|lag| lag.trim().parse().ok());
        let tags = own("streams.rack.aware.assignment.tags");
        Self {
            common: metadata.settings(Streams::NAME, group_id, config.consumer.broker_id, common),
            first_assignment_delay_ms: number(
                "streams.initial.rebalance.delay.ms",
                defaults.initial_rebalance_delay_ms,
            ),
            task_offset_interval_ms: number(
                "streams.task.offset.interval.ms",
                defaults.task_offset_interval_ms,
            ),
            acceptable_recovery_lag: lag.unwrap_or(defaults.acceptable_recovery_lag),
            standby_replicas: number("streams.num.standby.replicas", defaults.standby_replicas),
            rack_tags: match tags {
                Some(tags) => list_items(tags).map(str::to_owned).collect(),
                None => defaults.rack_tags.clone(),
            },
        }
    }

    /// Returns the settings that require a new assignment when they change.
    pub(super) fn assignment_configs(&self) -> BTreeMap<String, String> {
        let standbys = (STANDBY_REPLICAS.to_owned(), self.standby_replicas.to_string());
        let tags =
            (!self.rack_tags.is_empty()).then(|| (RACK_TAGS.to_owned(), self.rack_tags.join(",")));
        std::iter::once(standbys).chain(tags).collect()
    }
}
