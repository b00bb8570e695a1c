//! The settings of a share group, and the ends of a delivery that follow from them.

use std::time::Duration;

use crate::dead_letters::Cause;
use crate::window::{Ending, State};

/// Limits of a share group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// How often a record is given out before it is given up (`share.delivery.count.limit`).
    pub deliveries_max: i16,
    /// Offsets in flight beyond which no new records are acquired (`share.partition.max.record.locks`).
    pub in_flight_max: i64,
    /// Time of a member for the records that it acquires (`share.record.lock.duration.ms`).
    pub lock_duration: Duration,
    /// True when members may ask for more time (`share.renew.acknowledge.enable`).
    pub may_renew: bool,
    /// Pause before a record that was given back is offered again (`share.release.backoff.ms`). Kafka has none.
    pub backoff: Duration,
    /// The pause doubles with each delivery up to this one (`share.release.backoff.max.ms`).
    pub backoff_max: Duration,
    /// True when records that are given up wait for their dead letters.
    pub has_dead_letters: bool,
    /// True when a record waits for the earlier ones of its key (`share.ordering`). Kafka has no such order.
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
    /// The end of a delivery that was neither accepted nor rejected.
    pub(crate) fn released(&self, deliveries: i16) -> Ending {
        match deliveries >= self.deliveries_max {
            true => self.given_up(Cause::DeliveryLimit),
            false => Ending::Available,
        }
    }

    /// The end of a record that is not delivered again.
    pub(crate) fn given_up(&self, cause: Cause) -> Ending {
        if self.has_dead_letters { Ending::Archiving(cause) } else { Ending::Archived }
    }

    /// The state of records whose delivery ends now.
    pub(crate) fn state_after(&self, ending: Ending, deliveries: i16, now: Duration) -> State {
        match ending {
            Ending::Available => {
                let pause = self.pause_after(deliveries);
                State::Available { from: (!pause.is_zero()).then(|| now + pause) }
            }
            Ending::Acknowledged => State::Acknowledged,
            Ending::Archiving(cause) => State::Archiving(cause),
            Ending::Archived => State::Archived,
        }
    }

    fn pause_after(&self, deliveries: i16) -> Duration {
        let doublings = u32::try_from(deliveries - 1).unwrap_or(0);
        let grown = self.backoff.saturating_mul(2_u32.saturating_pow(doublings));
        grown.min(self.backoff_max).max(self.backoff)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest() {
        let pauses = |backoff_ms, backoff_max_ms| {
            let [backoff, backoff_max] = [backoff_ms, backoff_max_ms].map(Duration::from_millis);
            let limits = Limits { backoff, backoff_max, ..Limits::default() };
            [1, 2, 3, 4, i16::MAX].map(|deliveries| limits.pause_after(deliveries).as_millis())
        };
        assert_eq!(pauses(100, 500), [100, 200, 400, 500, 500]);
        assert_eq!(pauses(100, 0), [100; 5]);
        assert_eq!(pauses(0, 500), [0; 5]);
    }
}
