//! The effective configuration of a streams group: its overrides, falling back to the broker
//! defaults.

use std::collections::BTreeMap;

use ottla_metadata::config::list_items;

use crate::config::Config;
use crate::group::Metadata;

/// Names of the settings that are recorded with each group epoch.
const STANDBY_REPLICAS: &str = "num.standby.replicas";
const RACK_TAGS: &str = "rack.aware.assignment.tags";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StreamsSettings {
    pub(super) session_timeout_ms: i32,
    pub(super) heartbeat_interval_ms: i32,
    pub(super) assignment_interval_ms: i32,
    pub(super) first_assignment_delay_ms: i32,
    pub(super) task_offset_interval_ms: i32,
    pub(super) acceptable_recovery_lag: i64,
    pub(super) standby_replicas: i32,
    /// Client tags that members must have. Kafka 4.4 only checks for their presence.
    pub(super) rack_tags: Vec<String>,
}

impl StreamsSettings {
    pub(super) fn of(metadata: &Metadata, group_id: &str, config: &Config) -> Self {
        let defaults = &config.streams;
        let own = |key: &str| metadata.group_value(group_id, key);
        let number = |key: &str, default: i32| {
            own(key).and_then(|value| value.trim().parse().ok()).unwrap_or(default)
        };
        let interval_ms = metadata.broker_number(
            config.consumer.broker_id,
            "group.streams.assignment.interval.ms",
            defaults.assignment_interval_ms,
        );
        let lag = own("streams.acceptable.recovery.lag").and_then(|lag| lag.trim().parse().ok());
        let tags = own("streams.rack.aware.assignment.tags");
        Self {
            session_timeout_ms: number("streams.session.timeout.ms", defaults.session_timeout_ms),
            heartbeat_interval_ms: number(
                "streams.heartbeat.interval.ms",
                defaults.heartbeat_interval_ms,
            ),
            assignment_interval_ms: number("streams.assignment.interval.ms", interval_ms),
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
