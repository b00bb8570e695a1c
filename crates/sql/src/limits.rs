//! Topic limits on record size and timestamp. Brokers reject a record that is too large or too far
//! in the future, and a query that kept retrying that record would never reach the next.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

/// Size of a record batch header.
const BATCH_HEADER_BYTES: usize = 61;
/// Maximum per-record overhead: four single-byte fields and three lengths of up to ten bytes each.
const RECORD_HEADER_BYTES_MAX: usize = 34;

/// A topic's known limits. They may change while queries run.
#[derive(Debug)]
pub struct TopicLimits {
    /// Maximum size of a record batch.
    bytes: AtomicI64,
    /// How far a record's timestamp may be in the future, in milliseconds.
    future_ms_max: AtomicI64,
}

impl Default for TopicLimits {
    fn default() -> Self {
        Self { bytes: AtomicI64::new(i64::MAX), future_ms_max: AtomicI64::new(i64::MAX) }
    }
}

/// Looks up a topic's limits.
pub type LimitsLookup = Arc<dyn Fn(&str) -> Arc<TopicLimits> + Send + Sync>;

/// Limits for all topics that a query writes to, including its internal topics.
#[derive(Clone)]
pub(crate) struct QueryLimits {
    lookup: LimitsLookup,
    /// Set once the query's topology has been built.
    all: Arc<OnceLock<Vec<Arc<TopicLimits>>>>,
}

impl QueryLimits {
    pub fn new(lookup: LimitsLookup) -> Self {
        Self { lookup, all: Arc::default() }
    }

    /// Returns a topic's limits.
    pub fn for_topic(&self, topic: &str) -> Arc<TopicLimits> {
        (self.lookup)(topic)
    }

    /// Sets the topics that the query writes to.
    pub fn set_topics<'t>(&self, topics: impl IntoIterator<Item = &'t str>) {
        self.all.get_or_init(|| topics.into_iter().map(|topic| self.for_topic(topic)).collect());
    }

    /// Returns the reason if any of the topics would reject this timestamp at time `now`.
    pub fn timestamp_error(&self, timestamp: i64, now: i64) -> Option<String> {
        self.all.get()?.iter().find_map(|limits| limits.timestamp_error(timestamp, now))
    }
}

impl TopicLimits {
    /// Sets the maximum batch size in bytes, and how many milliseconds a timestamp may be in the
    /// future.
    pub fn set(&self, bytes: i64, future_ms_max: i64) {
        self.bytes.store(bytes, Ordering::Relaxed);
        self.future_ms_max.store(future_ms_max, Ordering::Relaxed);
    }

    /// Returns the reason if the topic would reject this timestamp at time `now`.
    pub fn timestamp_error(&self, timestamp: i64, now: i64) -> Option<String> {
        let future_ms_max = self.future_ms_max.load(Ordering::Relaxed);
        (timestamp.saturating_sub(now) > future_ms_max).then(|| {
            format!(
                "the timestamp {timestamp} is more than {future_ms_max} ms in the future, which \
                 exceeds message.timestamp.after.max.ms"
            )
        })
    }

    /// Returns the reason if the topic would reject a record with these key and value sizes.
    pub fn size_error(&self, key: Option<usize>, value: Option<usize>) -> Option<String> {
        let bytes_max = self.bytes.load(Ordering::Relaxed);
        // Most records are far from the limit: their exact size does not matter.
        let content = key.unwrap_or(0).saturating_add(value.unwrap_or(0));
        let longest = content.saturating_add(BATCH_HEADER_BYTES + RECORD_HEADER_BYTES_MAX);
        if i64::try_from(longest).is_ok_and(|longest| longest <= bytes_max) {
            return None;
        }
        let part = |bytes: Option<usize>| bytes.unwrap_or(0) + length_bytes(bytes.unwrap_or(0));
        // The attributes, timestamp delta, offset delta and header count take one byte each.
        let record = 4 + part(key) + part(value);
        let size = BATCH_HEADER_BYTES + length_bytes(record) + record;
        (i64::try_from(size).unwrap_or(i64::MAX) > bytes_max)
            .then(|| format!("the result is {size} bytes, but the topic's limit is {bytes_max}"))
    }
}

/// Returns the size of a length encoded as a zigzag varint.
fn length_bytes(length: usize) -> usize {
    let bits = usize::BITS - (length << 1).leading_zeros();
    bits.div_ceil(7).max(1) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_limits_reject_nothing() {
        let limits = TopicLimits::default();
        assert_eq!(limits.timestamp_error(i64::MAX, 0), None);
        assert_eq!(limits.size_error(None, Some(usize::MAX / 4)), None);
    }

    #[test]
    fn records_beyond_the_limits_are_rejected() {
        let limits = TopicLimits::default();
        limits.set(100, 10);
        assert_eq!(limits.timestamp_error(15, 5), None);
        assert!(limits.timestamp_error(16, 5).is_some());
        // The batch header takes 61 bytes, and the record overhead is 1 + 4 + 1 + 1 bytes.
        assert_eq!(limits.size_error(None, Some(32)), None);
        assert!(limits.size_error(None, Some(33)).is_some());
        assert!(limits.size_error(Some(1), Some(32)).is_some());
        assert_eq!([0, 63, 64, 8191, 8192].map(length_bytes), [1, 1, 2, 2, 3]);
    }
}
