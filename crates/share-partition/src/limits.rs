//! A share group's settings, and the delivery outcomes that they determine.

use std::time::Duration;

use ottla_time::{ExponentialBackoff, MonotonicTime};

use crate::dead_letters::DeadLetterCause;
use crate::window::{DeliveryOutcome, RecordState};

/// A share group's limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of delivery attempts per record (`share.delivery.count.limit`).
    pub deliveries_max: i16,
    /// Number of in-flight offsets at which no new records are acquired
    /// (`share.partition.max.record.locks`).
    pub in_flight_max: i64,
    /// Duration of an acquisition lock (`share.record.lock.duration.ms`).
    pub lock_duration: Duration,
    /// Whether members may renew their locks (`share.renew.acknowledge.enable`).
    pub may_renew: bool,
    /// Delay before a released record is redelivered (`share.release.backoff.ms`). Kafka has no
    /// such delay.
    pub backoff: Duration,
    /// Upper limit for the backoff, which doubles with each delivery
    /// (`share.release.backoff.max.ms`).
    pub backoff_max: Duration,
    /// Whether records go to a dead-letter queue before they are archived.
    pub has_dead_letters: bool,
    /// Whether a record waits for earlier records with the same key (`share.ordering`). Kafka has
    /// no such ordering.
    pub is_ordered: bool,
}

impl Default for Limits {
    /// Kafka's defaults.
    fn default() -> Self {
        Self {
            deliveries_max: 5,
            in_flight_max: 2_000,
            lock_duration: Duration::from_secs(30),
            may_renew: true,
            backoff: Duration::ZERO,
            backoff_max: Duration::ZERO,
            has_dead_letters: false,
            is_ordered: false,
        }
    }
}

impl Limits {
    /// Returns the outcome of a delivery that was neither accepted nor rejected.
    pub(crate) fn released(&self, deliveries: i16) -> DeliveryOutcome {
        if deliveries >= self.deliveries_max {
            self.undeliverable(DeadLetterCause::DeliveryLimit)
        } else {
            DeliveryOutcome::Available
        }
    }

    /// Returns the outcome for a record that the group gives up on.
    pub(crate) fn undeliverable(&self, cause: DeadLetterCause) -> DeliveryOutcome {
        if self.has_dead_letters {
            DeliveryOutcome::Archiving(cause)
        } else {
            DeliveryOutcome::Dropped(cause)
        }
    }

    /// Returns the new state of records whose delivery ends at `now`.
    pub(crate) fn state_after(
        &self,
        ending: DeliveryOutcome,
        deliveries: i16,
        now: MonotonicTime,
    ) -> RecordState {
        match ending {
            DeliveryOutcome::Available => {
                let backoff = self.backoff_after(deliveries);
                RecordState::Available { from: (!backoff.is_zero()).then(|| now + backoff) }
            }
            DeliveryOutcome::Acknowledged => RecordState::Acknowledged,
            DeliveryOutcome::Archiving(cause) => RecordState::Archiving(cause),
            DeliveryOutcome::Dropped(_) | DeliveryOutcome::Archived => RecordState::Archived,
        }
    }

    fn backoff_after(&self, deliveries: i16) -> Duration {
        let backoff = ExponentialBackoff::new(self.backoff, self.backoff_max.max(self.backoff));
        backoff.delay_after(u32::try_from(deliveries).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_the_maximum() {
        let backoffs = |backoff_ms, backoff_max_ms| {
            let [backoff, backoff_max] = [backoff_ms, backoff_max_ms].map(Duration::from_millis);
            let limits = Limits { backoff, backoff_max, ..Limits::default() };
            [1, 2, 3, 4, i16::MAX].map(|deliveries| limits.backoff_after(deliveries).as_millis())
        };
        assert_eq!(backoffs(100, 500), [100, 200, 400, 500, 500]);
        assert_eq!(backoffs(100, 0), [100; 5]);
        assert_eq!(backoffs(0, 500), [0; 5]);
    }
}
