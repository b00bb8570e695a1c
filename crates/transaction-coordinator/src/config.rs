//! Kafka's transaction coordinator settings.

use ottla_metadata::config::{BrokerValues, broker};
use ottla_state_machine::Millis;
use ottla_time::MonotonicMillis;

/// Transaction settings. The defaults match Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// `transaction.max.timeout.ms`
    pub max_timeout_ms: i32,
    /// `transactional.id.expiration.ms`
    pub id_expiration_ms: i32,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`
    pub abort_interval_ms: i32,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`
    pub expiry_interval_ms: i32,
    /// `transaction.two.phase.commit.enable` (KIP-939)
    pub two_phase_commit: bool,
    /// The `transaction.version` feature level at the time the coordinator is loaded.
    pub transaction_version: i16,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_timeout_ms: 900_000,
            id_expiration_ms: 604_800_000,
            abort_interval_ms: 10_000,
            expiry_interval_ms: 3_600_000,
            two_phase_commit: false,
            transaction_version: 2,
        }
    }
}

impl Config {
    /// Reads the configuration from a broker's settings. `transaction_version` is the
    /// `transaction.version` feature level.
    #[must_use]
    pub fn from_config(values: &BrokerValues, transaction_version: i16) -> Self {
        Self {
            max_timeout_ms: values.int(broker::TRANSACTION_MAX_TIMEOUT_MS),
            id_expiration_ms: values.int(broker::TRANSACTIONAL_ID_EXPIRATION_MS),
            abort_interval_ms: values
                .int(broker::TRANSACTION_ABORT_TIMED_OUT_TRANSACTION_CLEANUP_INTERVAL_MS),
            expiry_interval_ms: values
                .int(broker::TRANSACTION_REMOVE_EXPIRED_TRANSACTION_CLEANUP_INTERVAL_MS),
            two_phase_commit: values.flag(broker::TRANSACTION_TWO_PHASE_COMMIT_ENABLE),
            transaction_version,
        }
    }

    pub(crate) fn next_abort_check(&self, now: MonotonicMillis) -> MonotonicMillis {
        now.saturating_add(Millis::from(self.abort_interval_ms))
    }

    pub(crate) fn next_expiry_check(&self, now: MonotonicMillis) -> MonotonicMillis {
        now.saturating_add(Millis::from(self.expiry_interval_ms))
    }
}
