//! Records, with their headers and context, as they flow through a topology.

use std::sync::atomic::{AtomicUsize, Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use crate::error::{Error, Result};
use crate::value::Value;

/// A header key and its nullable value.
pub type Header = (String, Option<Bytes>);

/// A record's headers. Clones share the same list, so a change is visible through all of them.
#[derive(Clone, Debug, Default)]
pub struct Headers(Arc<SharedHeaders>);

#[derive(Debug, Default)]
struct SharedHeaders {
    /// Number of headers. Lets the common empty case skip the lock.
    count: AtomicUsize,
    pairs: Mutex<Vec<Header>>,
}

impl Headers {
    /// Creates headers from key-value pairs, keeping their order.
    pub fn new(pairs: Vec<Header>) -> Self {
        let count = AtomicUsize::new(pairs.len());
        Self(Arc::new(SharedHeaders { count, pairs: Mutex::new(pairs) }))
    }

    fn pairs(&self) -> MutexGuard<'_, Vec<Header>> {
        self.0.pairs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn modify(&self, change: impl FnOnce(&mut Vec<Header>)) {
        let mut pairs = self.pairs();
        change(&mut pairs);
        self.0.count.store(pairs.len(), Ordering::Release);
    }

    fn is_empty(&self) -> bool {
        self.0.count.load(Ordering::Acquire) == 0
    }

    /// Appends a header, even if its key is already present.
    pub fn add(&self, key: impl Into<String>, value: Option<Bytes>) {
        self.modify(|pairs| pairs.push((key.into(), value)));
    }

    /// Removes all headers with this key.
    pub fn remove(&self, key: &str) {
        self.modify(|pairs| pairs.retain(|(name, _)| name != key));
    }

    /// Removes all headers with one of these keys.
    pub fn remove_all(&self, keys: &[&str]) {
        if !self.is_empty() {
            self.modify(|pairs| pairs.retain(|(name, _)| !keys.contains(&name.as_str())));
        }
    }

    /// Returns a copy of the current headers.
    pub fn to_vec(&self) -> Vec<Header> {
        if self.is_empty() { Vec::new() } else { self.pairs().clone() }
    }

    #[inline]
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Returns the size in bytes, as Kafka estimates it for cache accounting.
    pub(crate) fn size(&self) -> usize {
        if self.is_empty() {
            return 0;
        }
        let size = |(key, value): &Header| key.len() + value.as_ref().map_or(0, Bytes::len);
        self.pairs().iter().map(size).sum()
    }
}

/// A record passed between processors.
#[derive(Clone, Debug)]
pub struct Record {
    /// Key, or null.
    pub key: Option<Value>,
    /// Value, or null.
    pub value: Option<Value>,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// Headers, shared by all records derived from the same input record.
    pub headers: Headers,
}

impl Record {
    /// Creates a record with no headers.
    pub fn new(key: Option<Value>, value: Option<Value>, timestamp: i64) -> Self {
        Self { key, value, timestamp, headers: Headers::default() }
    }

    /// Replaces the value.
    #[must_use]
    #[inline]
    pub fn with_value(mut self, value: Option<Value>) -> Self {
        self.value = value;
        self
    }

    /// Replaces the key.
    #[must_use]
    #[inline]
    pub fn with_key(mut self, key: Option<Value>) -> Self {
        self.key = key;
        self
    }

    /// Replaces the timestamp.
    #[must_use]
    #[inline]
    pub fn with_timestamp(mut self, timestamp: i64) -> Self {
        self.timestamp = timestamp;
        self
    }
}

/// The topic, partition and offset of the record being processed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordMetadata {
    /// Topic; `None` in a punctuation.
    pub topic: Option<Arc<str>>,
    /// Partition; -1 in a punctuation.
    pub partition: i32,
    /// Offset; -1 in a punctuation.
    pub offset: i64,
}

/// The context of the record being processed.
#[derive(Clone, Debug)]
pub(crate) struct RecordContext {
    pub timestamp: i64,
    pub headers: Headers,
    pub metadata: RecordMetadata,
    /// The raw source record, kept for the dead-letter queue.
    pub raw: Option<Arc<RawRecord>>,
}

/// Returns the combined size of a serialized record's key, value and headers.
pub(crate) fn content_bytes(
    key: Option<&Bytes>,
    value: Option<&Bytes>,
    headers: &[Header],
) -> usize {
    let length = |part: Option<&Bytes>| part.map_or(0, Bytes::len);
    let headers = headers.iter().map(|(key, value)| key.len() + length(value.as_ref()));
    length(key) + length(value) + headers.sum::<usize>()
}

/// Rejects negative timestamps.
pub(crate) fn check_timestamp(timestamp: i64) -> Result<()> {
    if timestamp < 0 {
        return Err(Error::argument(format!(
            "Invalid timestamp: {timestamp}. Timestamp should always be non-negative or null."
        )));
    }
    Ok(())
}

/// The serialized key and value of a source record.
#[derive(Clone, Debug, Default)]
pub(crate) struct RawRecord {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
}

impl RecordContext {
    /// Creates the context for a punctuation, which has no source record.
    pub fn for_punctuation(timestamp: i64) -> Self {
        let metadata = RecordMetadata { topic: None, partition: -1, offset: -1 };
        Self { timestamp, headers: Headers::default(), metadata, raw: None }
    }

    /// Returns true if the context has the record's timestamp and shares its headers.
    #[inline]
    pub fn matches(&self, record: &Record) -> bool {
        self.timestamp == record.timestamp && self.headers.is_same(&record.headers)
    }

    /// Turns this into the context of another record. Allocations that nothing else refers to are
    /// reused.
    #[inline]
    pub fn replace_content(&mut self, headers: Vec<Header>, raw: RawRecord) {
        // Without weak references, only this owner could raise a count of 1.
        let is_blank = Arc::strong_count(&self.headers.0) == 1 && {
            // See the changes of a thread that has just dropped its clone.
            fence(Ordering::Acquire);
            self.headers.is_empty()
        };
        if !is_blank || !headers.is_empty() {
            self.headers = Headers::new(headers);
        }
        match self.raw.as_mut().and_then(Arc::get_mut) {
            Some(unshared) => *unshared = raw,
            None => self.raw = Some(Arc::new(raw)),
        }
    }

    /// Copies the raw record out of its fetch buffer, so that a long-lived cache entry does not
    /// keep the whole buffer alive.
    pub fn for_cache(mut self) -> Self {
        let copy = |bytes: &Option<Bytes>| bytes.as_deref().map(Bytes::copy_from_slice);
        self.raw = self
            .raw
            .map(|raw| Arc::new(RawRecord { key: copy(&raw.key), value: copy(&raw.value) }));
        self
    }

    /// Returns a copy without the raw source record.
    pub fn without_source(&self) -> Self {
        let Self { timestamp, headers, metadata, .. } = self;
        Self {
            timestamp: *timestamp,
            headers: headers.clone(),
            metadata: metadata.clone(),
            raw: None,
        }
    }

    /// Returns the size in bytes, as Kafka estimates it.
    pub fn size(&self) -> usize {
        let topic = self.metadata.topic.as_ref().map_or(0, |topic| topic.len());
        8 + 8 + 4 + topic + self.headers.size()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reused_context_shares_nothing_with_the_previous_record() {
        let raw = |key: &'static str| RawRecord { key: Some(key.into()), value: None };
        let mut context = RecordContext::for_punctuation(0);
        context.replace_content(Vec::new(), raw("first"));
        let cached = context.clone();
        context.replace_content(Vec::new(), raw("second"));
        context.headers.add("added", None);
        assert_eq!(cached.headers.to_vec(), []);
        assert_eq!(cached.raw.expect("a source record").key, raw("first").key);

        context.replace_content(Vec::new(), raw("third"));
        assert_eq!(context.headers.to_vec(), []);
        context.replace_content(vec![("read".to_owned(), None)], raw("fourth"));
        assert_eq!(context.headers.to_vec().len(), 1);
        assert_eq!(context.raw.expect("a source record").key, raw("fourth").key);
    }
}
