//! Kafka's share coordinator settings.

use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::broker::{
    SHARE_COORDINATOR_COLD_PARTITION_SNAPSHOT_INTERVAL_MS,
    SHARE_COORDINATOR_SNAPSHOT_UPDATE_RECORDS_PER_SNAPSHOT,
};
use ottla_state_machine::Millis;
use ottla_time::MonotonicMillis;

/// Share coordinator configuration. The defaults match Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// `share.coordinator.snapshot.update.records.per.snapshot`
    pub updates_per_snapshot: i32,
    /// `share.coordinator.cold.partition.snapshot.interval.ms`
    pub cold_snapshot_interval_ms: i32,
}

impl Default for Config {
    fn default() -> Self {
        Self { updates_per_snapshot: 500, cold_snapshot_interval_ms: 300_000 }
    }
}

impl Config {
    /// Reads the configuration from a broker's settings.
    #[must_use]
    pub fn from_config(values: &BrokerValues) -> Self {
        Self {
            updates_per_snapshot: values
                .int(SHARE_COORDINATOR_SNAPSHOT_UPDATE_RECORDS_PER_SNAPSHOT),
            cold_snapshot_interval_ms: values
                .int(SHARE_COORDINATOR_COLD_PARTITION_SNAPSHOT_INTERVAL_MS),
        }
    }

    pub(crate) fn next_cold_check(&self, now: MonotonicMillis) -> MonotonicMillis {
        now.saturating_add(Millis::from(self.cold_snapshot_interval_ms))
    }
}
