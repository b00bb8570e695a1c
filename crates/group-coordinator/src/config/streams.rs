//! Broker settings for streams groups.

use ottla_metadata::config::{BrokerValues, broker, list_items};

/// Streams group settings (KIP-1071).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsConfig {
    /// `group.streams.session.timeout.ms`
    pub session_timeout_ms: i32,
    /// `group.streams.heartbeat.interval.ms`
    pub heartbeat_interval_ms: i32,
    /// `group.streams.max.size`
    pub max_size: i32,
    /// `group.streams.initial.rebalance.delay.ms`
    pub initial_rebalance_delay_ms: i32,
    /// `group.streams.assignment.interval.ms`. A dynamic per-broker or cluster-wide value overrides
    /// it.
    pub assignment_interval_ms: i32,
    /// `group.streams.num.standby.replicas`
    pub standby_replicas: i32,
    /// `group.streams.rack.aware.assignment.tags`
    pub rack_tags: Vec<String>,
    /// Kafka's internal setting `group.streams.task.offset.interval.ms`.
    pub task_offset_interval_ms: i32,
    /// Kafka's internal setting `group.streams.acceptable.recovery.lag`.
    pub acceptable_recovery_lag: i64,
}

impl Default for StreamsConfig {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            max_size: i32::MAX,
            initial_rebalance_delay_ms: 3_000,
            assignment_interval_ms: 1_000,
            standby_replicas: 0,
            rack_tags: Vec::new(),
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
        }
    }
}

impl StreamsConfig {
    pub(super) fn from_config(values: &BrokerValues) -> Self {
        let tags =
            values.text(broker::GROUP_STREAMS_RACK_AWARE_ASSIGNMENT_TAGS).unwrap_or_default();
        Self {
            session_timeout_ms: values.int(broker::GROUP_STREAMS_SESSION_TIMEOUT_MS),
            heartbeat_interval_ms: values.int(broker::GROUP_STREAMS_HEARTBEAT_INTERVAL_MS),
            max_size: values.int(broker::GROUP_STREAMS_MAX_SIZE),
            initial_rebalance_delay_ms: values
                .int(broker::GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS),
            assignment_interval_ms: values.int(broker::GROUP_STREAMS_ASSIGNMENT_INTERVAL_MS),
            standby_replicas: values.int(broker::GROUP_STREAMS_NUM_STANDBY_REPLICAS),
            rack_tags: list_items(&tags).map(str::to_owned).collect(),
            ..Self::default()
        }
    }
}
