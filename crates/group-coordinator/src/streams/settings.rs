//! A streams group's effective configuration: its overrides, falling back to the broker defaults.

use std::collections::BTreeMap;

use ottla_metadata::config::{group, list_items};

use super::state::Streams;
use crate::config::Config;
use crate::group::{GroupSettings, Metadata};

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
        let own = |setting| metadata.group_value(group_id, setting);
        let number = |setting, default: i32| {
            own(setting).and_then(|value| value.trim().parse().ok()).unwrap_or(default)
        };
        let common = GroupSettings {
            session_timeout_ms: defaults.session_timeout_ms,
            heartbeat_interval_ms: defaults.heartbeat_interval_ms,
            assignment_interval_ms: defaults.assignment_interval_ms,
        };
        let lag =
            own(group::STREAMS_ACCEPTABLE_RECOVERY_LAG).and_then(|lag| lag.trim().parse().ok());
        let tags = metadata.group_value(group_id, group::STREAMS_RACK_AWARE_ASSIGNMENT_TAGS);
        Self {
            common: metadata.settings::<Streams>(group_id, config.consumer.broker_id, common),
            first_assignment_delay_ms: number(
                group::STREAMS_INITIAL_REBALANCE_DELAY_MS,
                defaults.initial_rebalance_delay_ms,
            ),
            task_offset_interval_ms: number(
                group::STREAMS_TASK_OFFSET_INTERVAL_MS,
                defaults.task_offset_interval_ms,
            ),
            acceptable_recovery_lag: lag.unwrap_or(defaults.acceptable_recovery_lag),
            standby_replicas: number(
                group::STREAMS_NUM_STANDBY_REPLICAS,
                defaults.standby_replicas,
            ),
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
