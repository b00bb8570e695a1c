//! Tracks unresponsive brokers for `partitioner.availability.timeout.ms`. Performs no I/O.

use std::collections::HashMap;

use super::batch::Millis;

/// Tracks how long each broker has been unable to accept requests while batches were waiting for
/// it.
#[derive(Debug, Default)]
pub(super) struct Availability {
    stalled_since: HashMap<i32, Millis>,
}

impl Availability {
    /// Records that a batch is waiting for `broker`, or that a request to it failed.
    pub(super) fn mark_stalled(&mut self, broker: i32, now: Millis) {
        self.stalled_since.entry(broker).or_insert(now);
    }

    /// Records that `broker` responded.
    pub(super) fn mark_responsive(&mut self, broker: i32) {
        self.stalled_since.remove(&broker);
    }

    /// Clears brokers that have no batches, because no request is left that could show that they
    /// have recovered.
    pub(super) fn retain(&mut self, has_batches: impl Fn(i32) -> bool) {
        self.stalled_since.retain(|broker, _| has_batches(*broker));
    }

    /// Returns false if `broker` has stalled for longer than `timeout`.
    pub(super) fn is_available(&self, broker: i32, now: Millis, timeout: Millis) -> bool {
        self.stalled_since.get(&broker).is_none_or(|since| now.saturating_sub(*since) <= timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_are_unavailable_from_the_timeout_until_they_respond() {
        let mut availability = Availability::default();
        availability.mark_stalled(1, 100);
        availability.mark_stalled(1, 150);
        assert!(availability.is_available(1, 200, 100) && !availability.is_available(1, 201, 100));
        assert!(availability.is_available(2, 201, 100));
        availability.mark_responsive(1);
        assert!(availability.is_available(1, 201, 100));
        availability.mark_stalled(1, 300);
        availability.retain(|_| false);
        assert!(availability.is_available(1, 999, 100));
    }
}
