//! Paces a catch-up fetcher so that its copying does not delay producers. This module performs no
//! I/O.
//!
//! While producers are active, responses are small, and each one is followed by a pause that is
//! proportional to the time that appending it took. A slow disk or CPU therefore slows the copy
//! without a configured rate. Time on the network is not load, and causes no pause. The copy must
//! still finish, so the pacing is relaxed step by step, and finally lifted, if the replicas do not
//! gain on their leader fast enough.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_wire::TopicIdPartition;
use tokio::time::Instant;

/// Smallest response size limit.
const RESPONSE_BYTES_MIN: u128 = 256 * 1024;

/// Response size per millisecond of round-trip time. Small responses would leave a distant leader's
/// link unused.
const BYTES_PER_ROUND_TRIP_MS: u128 = 128 * 1024;

/// The pause as a multiple of the time taken to append a response.
const PAUSE_FACTOR: u32 = 3;
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Interval at which the progress is reviewed and the round-trip time is measured again.
const REVIEW_INTERVAL: Duration = Duration::from_millis(500);

/// The replicas must copy this many times as many records as producers add.
const SPEED_RATIO_MIN: i64 = 3;

/// The boost at which there is no pacing.
const BOOST_MAX: u32 = 4;

/// A copy is flushed in steps of this size. The kernel would otherwise write it back in one burst,
/// which saturates the disk and stalls appends.
const FLUSH_BYTES: usize = 4 << 20;

/// The offsets by which replicas and their leader have advanced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Advance {
    pub copied: i64,
    pub produced: i64,
}

impl std::ops::AddAssign for Advance {
    fn add_assign(&mut self, other: Self) {
        self.copied = self.copied.saturating_add(other.copied);
        self.produced = self.produced.saturating_add(other.produced);
    }
}

/// The pacing state of one catch-up fetcher.
#[derive(Debug, Default)]
pub(super) struct Pacer {
    /// Each step doubles the response size and halves the pause.
    boost: u32,
    reviewed_at: Option<Instant>,
    /// Progress since the last review.
    advance: Advance,
    /// The fastest request since the last review.
    round_trip: Option<Duration>,
    unflushed_bytes: BTreeMap<TopicIdPartition, usize>,
}

impl Pacer {
    /// Returns the size limit for the next response.
    pub(super) fn response_bytes_max(&self) -> i32 {
        if self.boost == BOOST_MAX {
            return i32::MAX;
        }
        let in_transit = self.round_trip.unwrap_or_default().as_millis() * BYTES_PER_ROUND_TRIP_MS;
        i32::try_from(in_transit.max(RESPONSE_BYTES_MIN << self.boost)).unwrap_or(i32::MAX)
    }

    /// Records a response that has been appended by `now`, and returns the pause before the next
    /// request.
    pub(super) fn on_response(
        &mut self,
        advance: Advance,
        received_at: Instant,
        round_trip: Duration,
        now: Instant,
    ) -> Duration {
        self.advance += advance;
        // The leader has delayed an empty response, for example because of its throttle.
        if advance.copied == 0 {
            return Duration::ZERO;
        }
        self.round_trip = Some(self.round_trip.map_or(round_trip, |known| known.min(round_trip)));
        if now >= *self.reviewed_at.get_or_insert(now) + REVIEW_INTERVAL {
            self.review(now);
        }
        if self.boost == BOOST_MAX {
            return Duration::ZERO;
        }
        ((now - received_at) * PAUSE_FACTOR).min(PAUSE_MAX) / (1 << self.boost)
    }

    /// Counts bytes that were appended to a replica, and returns true if it should now be flushed.
    pub(super) fn is_flush_due_after(&mut self, id: TopicIdPartition, bytes: usize) -> bool {
        let unflushed = self.unflushed_bytes.remove(&id).unwrap_or(0) + bytes;
        if unflushed < FLUSH_BYTES {
            self.unflushed_bytes.insert(id, unflushed);
        }
        unflushed >= FLUSH_BYTES
    }

    fn review(&mut self, now: Instant) {
        let Advance { copied, produced } = self.advance;
        let required = produced.saturating_mul(SPEED_RATIO_MIN);
        let mut boost = self.boost;
        if copied < required && boost < BOOST_MAX {
            boost += 1;
            tracing::debug!(copied, produced, boost, "speeding up replicas that catch up slowly");
        } else if copied / 4 > required {
            // One step changes the speed by a factor of up to four.
            boost = boost.saturating_sub(1);
        }
        self.boost = boost;
        self.reviewed_at = Some(now);
        self.advance = Advance::default();
        self.round_trip = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: i64 = 1_000_000;

    /// Copies 1 GB of one-byte records to a disk that takes 200 MB/s, while producers add `rate` bytes per
    /// second. Returns the seconds taken and the fraction of that time spent in pauses.
    fn copy(rate: i64, latency: Duration) -> (f64, f64) {
        let mut pacer = Pacer::default();
        let start = Instant::now();
        let mut now = start;
        let mut pause = Duration::ZERO;
        let mut paused = Duration::ZERO;
        let mut lag = 1000 * MB;
        while lag > 0 {
            assert!(now - start < Duration::from_secs(600), "the copy should finish");
            let copied = i64::from(pacer.response_bytes_max()).min(10 * MB);
            let append = Duration::from_nanos(5 * copied.unsigned_abs());
            let micros =
                i64::try_from((pause + latency + append).as_micros()).expect("a short time");
            let produced = rate * micros / 1_000_000;
            let received_at = now + pause + latency;
            now = received_at + append;
            pause = pacer.on_response(Advance { copied, produced }, received_at, latency, now);
            paused += pause;
            lag += produced - copied;
        }
        ((now - start).as_secs_f64(), paused.div_duration_f64(now - start))
    }

    #[test]
    fn copy_leaves_most_of_the_time_to_producers() {
        let (_, paused) = copy(MB, Duration::ZERO);
        assert!((0.7..0.8).contains(&paused), "{paused}");
    }

    #[test]
    fn copy_finishes_when_producers_need_nearly_the_whole_disk() {
        let (seconds, _) = copy(190 * MB, Duration::ZERO);
        assert!(seconds < 130.0, "{seconds} s, against 100 s without pacing");
    }

    #[test]
    fn distant_leader_sends_larger_responses() {
        let (seconds, _) = copy(0, Duration::from_millis(30));
        assert!(seconds < 40.0, "{seconds}");
    }

    #[test]
    fn each_replica_is_flushed_in_steps() {
        let mut pacer = Pacer::default();
        let flushes = [0, 1, 0, 0, 1, 0].map(|index| {
            pacer.review(Instant::now());
            let id = TopicIdPartition::new(ottla_wire::Uuid::default(), index);
            pacer.is_flush_due_after(id, FLUSH_BYTES / 2)
        });
        assert_eq!(flushes, [false, false, true, false, true, true]);
    }
}
