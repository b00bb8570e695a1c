//! The rules that a record must meet to be written to a topic. Brokers and producers reject other
//! records, and a query that kept retrying such a record would never reach the next.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use ottla_streams_core::record::Header;

/// Size of a record batch header.
const BATCH_HEADER_BYTES: usize = 61;
/// Maximum per-record overhead: four single-byte fields and three lengths of up to ten bytes each.
const RECORD_HEADER_BYTES_MAX: usize = 34;

/// Maximum per-record overhead that a producer assumes in addition to the record's size.
const PRODUCER_OVERHEAD_BYTES: i64 = 21;

/// The values of a topic's `compression.type`. With the first, the broker keeps the producer's codec.
const TOPIC_CODECS: [&str; 6] = ["producer", UNCOMPRESSED, "gzip", "snappy", "lz4", "zstd"];
const UNCOMPRESSED: &str = "uncompressed";

/// A record is about to expire when less than this fraction of its topic's retention is left.
const REMAINING_RETENTION_DIVISOR: i64 = 10;

/// A topic's known limits. They may change while queries run.
#[derive(Debug)]
pub struct TopicLimits {
    /// Maximum size of a record batch, after compression.
    bytes: AtomicI64,
    /// How far a record's timestamp may be in the future, in milliseconds.
    future_ms_max: AtomicI64,
    /// How far a record's timestamp may be in the past, in milliseconds.
    past_ms_max: AtomicI64,
    /// The age of a timestamp at which retention deletes its record, in milliseconds.
    retention_ms: AtomicI64,
    is_compacted: AtomicBool,
    /// Whether the broker validates the content of keys against their schema.
    validates_keys: AtomicBool,
    /// Whether the broker validates the content of values against their schema.
    validates_values: AtomicBool,
    /// The index of the topic's `compression.type` in [`TOPIC_CODECS`].
    codec: AtomicUsize,
}

impl Default for TopicLimits {
    fn default() -> Self {
        Self {
            bytes: AtomicI64::new(i64::MAX),
            future_ms_max: AtomicI64::new(i64::MAX),
            past_ms_max: AtomicI64::new(i64::MAX),
            retention_ms: AtomicI64::new(i64::MAX),
            is_compacted: AtomicBool::new(false),
            validates_keys: AtomicBool::new(false),
            validates_values: AtomicBool::new(false),
            codec: AtomicUsize::new(0),
        }
    }
}

impl TopicLimits {
    /// Sets the maximum batch size in bytes, and how many milliseconds a timestamp may be in the
    /// future.
    pub fn set(&self, bytes: i64, future_ms_max: i64) {
        self.bytes.store(bytes, Ordering::Relaxed);
        self.future_ms_max.store(future_ms_max, Ordering::Relaxed);
    }

    /// Sets how many milliseconds a timestamp may be in the past.
    pub fn set_past_ms_max(&self, past_ms_max: i64) {
        self.past_ms_max.store(past_ms_max, Ordering::Relaxed);
    }

    /// Sets the age of a timestamp at which its record is deleted, if timestamps decide that.
    pub fn set_retention_ms(&self, retention_ms: Option<i64>) {
        self.retention_ms.store(retention_ms.unwrap_or(i64::MAX), Ordering::Relaxed);
    }

    /// Sets whether the topic is compacted, and therefore requires keys.
    pub fn set_compacted(&self, is_compacted: bool) {
        self.is_compacted.store(is_compacted, Ordering::Relaxed);
    }

    /// Sets whether the broker validates the content of keys and of values against their schemas.
    pub fn set_validated(&self, keys: bool, values: bool) {
        self.validates_keys.store(keys, Ordering::Relaxed);
        self.validates_values.store(values, Ordering::Relaxed);
    }

    /// Sets the topic's `compression.type`.
    pub fn set_codec(&self, name: &str) {
        let index = TOPIC_CODECS.iter().position(|codec| *codec == name);
        self.codec.store(index.unwrap_or(0), Ordering::Relaxed);
    }

    /// Returns the codec that the broker converts batches to, unless it keeps the producer's.
    fn codec(&self) -> Option<&'static str> {
        let index = self.codec.load(Ordering::Relaxed);
        (index > 0).then(|| TOPIC_CODECS[index])
    }

    /// Returns the reason if this timestamp is too far in the future at time `now`.
    fn future_error(&self, timestamp: i64, now: i64) -> Option<String> {
        let future_ms_max = self.future_ms_max.load(Ordering::Relaxed);
        (timestamp.saturating_sub(now) > future_ms_max).then(|| {
            format!(
                "the timestamp {timestamp} is more than {future_ms_max} ms in the future, which \
                 exceeds message.timestamp.after.max.ms"
            )
        })
    }

    /// Returns the reason if this timestamp is too far in the past at time `now`.
    fn past_error(&self, timestamp: i64, now: i64) -> Option<String> {
        let past_ms_max = self.past_ms_max.load(Ordering::Relaxed);
        (now.saturating_sub(timestamp) > past_ms_max).then(|| {
            format!(
                "the timestamp {timestamp} is more than {past_ms_max} ms in the past, which \
                 exceeds message.timestamp.before.max.ms"
            )
        })
    }
}

/// Looks up a topic's limits.
pub type LimitsLookup = Arc<dyn Fn(&str) -> Arc<TopicLimits> + Send + Sync>;

/// Returns the size of data after compression with the named codec, or `None` if it is unknown.
pub type CompressedSize = fn(&str, &[u8]) -> Option<usize>;

/// The settings of a query's producer that affect which records can be written.
#[derive(Clone, Debug)]
pub(crate) struct ProducerLimits {
    /// Maximum size of a record batch, before compression.
    bytes_max: i64,
    /// The `compression.type` and its size function, if batches are compressed.
    compression: Option<(Arc<str>, CompressedSize)>,
}

impl Default for ProducerLimits {
    fn default() -> Self {
        Self { bytes_max: i64::MAX, compression: None }
    }
}

impl ProducerLimits {
    /// Reads the limits from a query's settings, which `setting` looks up.
    pub fn new<'s>(
        setting: impl Fn(&str) -> Option<&'s str>,
        compressed_size: Option<CompressedSize>,
    ) -> Self {
        let setting =
            |key: &str| setting(&format!("producer.{key}")).or_else(|| setting(key)).map(str::trim);
        let bytes =
            |key, default: i64| setting(key).and_then(|text| text.parse().ok()).unwrap_or(default);
        let bytes_max = bytes("max.request.size", 1 << 20).min(bytes("buffer.memory", 32 << 20));
        let codec = setting("compression.type").filter(|codec| *codec != "none");
        Self {
            bytes_max: bytes_max.saturating_sub(PRODUCER_OVERHEAD_BYTES),
            compression: codec.map(Arc::from).zip(compressed_size),
        }
    }
}

/// Limits for all topics that a query writes to, including its internal topics.
#[derive(Clone)]
pub(crate) struct QueryLimits {
    lookup: LimitsLookup,
    producer: ProducerLimits,
    /// Set once the query's topology has been built.
    all: Arc<OnceLock<Vec<Arc<TopicLimits>>>>,
}

impl QueryLimits {
    pub fn new(lookup: LimitsLookup, producer: ProducerLimits) -> Self {
        Self { lookup, producer, all: Arc::default() }
    }

    /// Returns the limits for the query's records in a topic.
    pub fn for_topic(&self, topic: &str) -> RecordLimits {
        RecordLimits { topic: (self.lookup)(topic), producer: self.producer.clone() }
    }

    /// Sets the topics that the query writes to.
    pub fn set_topics<'t>(&self, topics: impl IntoIterator<Item = &'t str>) {
        self.all.get_or_init(|| topics.into_iter().map(|topic| (self.lookup)(topic)).collect());
    }

    /// Returns the reason if this timestamp is too far in the future for any of the topics.
    pub fn timestamp_error(&self, timestamp: i64, now: i64) -> Option<String> {
        self.all.get()?.iter().find_map(|limits| limits.future_error(timestamp, now))
    }
}

/// The properties of a record that its topic may reject, and the wall-clock time.
#[derive(Clone, Copy)]
pub(crate) struct RecordOutline<'a> {
    pub key_bytes: Option<usize>,
    pub value_bytes: Option<usize>,
    pub headers: &'a [Header],
    pub timestamp: i64,
    pub now: i64,
}

/// The limits for the records that one query writes to one topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecordLimits {
    topic: Arc<TopicLimits>,
    producer: ProducerLimits,
}

impl RecordLimits {
    /// Returns true if the broker validates the content of keys.
    pub fn validates_keys(&self) -> bool {
        self.topic.validates_keys.load(Ordering::Relaxed)
    }

    /// Returns true if the broker validates the content of values.
    pub fn validates_values(&self) -> bool {
        self.topic.validates_values.load(Ordering::Relaxed)
    }

    /// Returns the reason if the producer or the broker would reject a row or a tombstone. `content`
    /// returns the record's key and value.
    pub fn rejection(
        &self,
        record: &RecordOutline<'_>,
        content: &dyn Fn() -> Vec<u8>,
    ) -> Option<String> {
        if record.key_bytes.is_none() && self.topic.is_compacted.load(Ordering::Relaxed) {
            return Some("the key is null, but the topic is compacted".to_owned());
        }
        let RecordOutline { key_bytes, value_bytes, headers, timestamp, now } = *record;
        self.topic
            .future_error(timestamp, now)
            .or_else(|| self.topic.past_error(timestamp, now))
            .or_else(|| self.size_error(key_bytes, value_bytes, headers))
            .or_else(|| self.compressed_size_error(record, content))
    }

    /// Returns the topic's retention if a record with this timestamp is about to expire.
    pub fn expiring_retention_ms(&self, timestamp: i64, now: i64) -> Option<i64> {
        let retention_ms = self.topic.retention_ms.load(Ordering::Relaxed);
        let lifetime_ms = retention_ms - retention_ms / REMAINING_RETENTION_DIVISOR;
        let is_expiring = now.saturating_sub(timestamp) > lifetime_ms;
        is_expiring.then_some(retention_ms)
    }

    /// Returns the reason if a record with these key and value sizes is too large before compression.
    pub fn size_error(
        &self,
        key: Option<usize>,
        value: Option<usize>,
        headers: &[Header],
    ) -> Option<String> {
        let mut bytes_max = self.producer.bytes_max;
        if self.producer.compression.is_none() || self.topic.codec() == Some(UNCOMPRESSED) {
            bytes_max = bytes_max.min(self.topic.bytes.load(Ordering::Relaxed));
        }
        let size = batch_bytes(key, value, headers);
        (i64::try_from(size).unwrap_or(i64::MAX) > bytes_max)
            .then(|| format!("the result is {size} bytes, but the topic's limit is {bytes_max}"))
    }

    fn compressed_size_error(
        &self,
        record: &RecordOutline<'_>,
        content: &dyn Fn() -> Vec<u8>,
    ) -> Option<String> {
        let (codec, compressed_size) = self.producer.compression.as_ref()?;
        let bytes_max =
            usize::try_from(self.topic.bytes.load(Ordering::Relaxed)).unwrap_or(usize::MAX);
        // The margin covers the codec's framing, and the record's framing around the content.
        let with_margin = |size: usize| size.saturating_add(size / 64 + RECORD_HEADER_BYTES_MAX);
        if with_margin(batch_bytes(record.key_bytes, record.value_bytes, record.headers))
            <= bytes_max
        {
            return None;
        }
        // The broker checks a batch as it arrives, and again after converting it.
        let converted =
            self.topic.codec().filter(|other| ![&**codec, UNCOMPRESSED].contains(other));
        let content = content();
        let sizes =
            converted.into_iter().chain([&**codec]).map(|codec| compressed_size(codec, &content));
        let size = with_margin(batch_bytes(None, sizes.max().flatten(), record.headers));
        (size > bytes_max).then(|| {
            format!("the result is about {size} bytes after compression, but the topic's limit is {bytes_max}")
        })
    }
}

/// Returns the size of an uncompressed batch with one record.
fn batch_bytes(key: Option<usize>, value: Option<usize>, headers: &[Header]) -> usize {
    let part = |bytes: Option<usize>| bytes.unwrap_or(0) + length_bytes(bytes.unwrap_or(0));
    let header = |(name, value): &Header| {
        part(Some(name.len())) + part(value.as_ref().map(|value| value.len()))
    };
    let header_bytes = length_bytes(headers.len()) + headers.iter().map(header).sum::<usize>();
    // The attributes, timestamp delta and offset delta take one byte each.
    let record = 3 + part(key) + part(value) + header_bytes;
    BATCH_HEADER_BYTES + length_bytes(record) + record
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
        let limits = RecordLimits::default();
        assert_eq!(limits.topic.future_error(i64::MAX, 0), None);
        assert_eq!(limits.size_error(None, Some(usize::MAX / 8), &[]), None);
    }

    #[test]
    fn records_beyond_the_limits_are_rejected() {
        let limits = RecordLimits::default();
        limits.topic.set(100, 10);
        assert_eq!(limits.topic.future_error(15, 5), None);
        assert!(limits.topic.future_error(16, 5).is_some());
        // The batch header takes 61 bytes, and the record overhead is 1 + 4 + 1 + 1 bytes.
        assert_eq!(limits.size_error(None, Some(32), &[]), None);
        assert!(limits.size_error(None, Some(33), &[]).is_some());
        assert!(limits.size_error(Some(1), Some(32), &[]).is_some());
        assert!(limits.size_error(None, Some(30), &[("a".to_owned(), None)]).is_some());
        assert_eq!([0, 63, 64, 8191, 8192].map(length_bytes), [1, 1, 2, 2, 3]);
    }
}
