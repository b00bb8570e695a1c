//! A bounded cache of the facts that the registry has confirmed. Negative answers are not cached,
//! because a schema may be registered at any moment.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_registry::framing::SchemaId;
use tokio::time::Instant;

use crate::schema::Schema;

/// The limit on the estimated memory of all entries.
pub(crate) const CACHE_BYTES_MAX: usize = 64 << 20;

/// The estimated memory of an entry without its subject and schema.
const ENTRY_BYTES: usize = 256;

/// The minimum time between attempts to refresh an entry.
const REFRESH_BACKOFF: Duration = Duration::from_secs(1);

/// A question to the registry about a schema ID.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Query {
    pub kind: QueryKind,
    pub subject: String,
    pub id: SchemaId,
}

impl Query {
    /// Asks whether the ID is registered under the subject for a topic's `key` or `value` field.
    pub(crate) fn for_topic(topic: &str, field: &str, id: SchemaId) -> Self {
        Self { kind: QueryKind::Registration, subject: [topic, "-", field].concat(), id }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum QueryKind {
    /// Whether the ID is registered under the subject.
    Registration,
    /// The schema with this ID in the context of the subject, which may be empty.
    Schema,
}

/// A positive answer to a [`Query`] of the same kind.
#[derive(Clone)]
pub(crate) enum Fact {
    Registration,
    Schema(Arc<Schema>),
}

/// A cached fact.
#[derive(Clone)]
pub(crate) struct Entry {
    pub fact: Fact,
    /// The time from which using the entry starts a refresh in the background.
    pub refresh_at: Instant,
    /// The time from which the entry is used only if the registry does not answer.
    pub expires_at: Instant,
}

pub(crate) struct Cache {
    entries: HashMap<Query, Entry, foldhash::fast::RandomState>,
    bytes: usize,
    bytes_max: usize,
    ttl: Duration,
}

impl Cache {
    pub(crate) fn new(bytes_max: usize, ttl: Duration) -> Self {
        Self { entries: HashMap::default(), bytes: 0, bytes_max, ttl }
    }

    pub(crate) fn get(&self, query: &Query) -> Option<&Entry> {
        self.entries.get(query)
    }

    /// Returns true if the caller should refresh the entry, and postpones the next attempt.
    pub(crate) fn claim_refresh(&mut self, query: &Query, now: Instant) -> bool {
        let due = self.entries.get_mut(query).filter(|entry| entry.refresh_at <= now);
        due.map(|entry| entry.refresh_at = now + REFRESH_BACKOFF).is_some()
    }

    /// Stores a fact that was true at `confirmed_at`.
    pub(crate) fn insert(&mut self, query: Query, fact: Fact, confirmed_at: Instant) {
        self.remove(&query);
        let entry = Entry {
            fact,
            refresh_at: confirmed_at + self.ttl / 2,
            expires_at: confirmed_at + self.ttl,
        };
        let bytes = entry_bytes(&query, &entry);
        if self.bytes + bytes > self.bytes_max {
            // Freeing a quarter at once keeps the cost of sorting low.
            self.shrink_to((self.bytes_max / 4 * 3).saturating_sub(bytes));
        }
        self.bytes += bytes;
        self.entries.insert(query, entry);
    }

    /// Evicts the oldest entries. They are the least recently used, because use refreshes an entry.
    fn shrink_to(&mut self, bytes_max: usize) {
        let entries = self.entries.iter();
        let mut oldest: Vec<_> =
            entries.map(|(key, entry)| (entry.expires_at, key.clone())).collect();
        oldest.sort_unstable_by_key(|(expires_at, _)| *expires_at);
        for (_, query) in oldest {
            if self.bytes <= bytes_max {
                break;
            }
            self.remove(&query);
        }
    }

    pub(crate) fn remove(&mut self, query: &Query) {
        if let Some(entry) = self.entries.remove(query) {
            self.bytes -= entry_bytes(query, &entry);
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::new(self.bytes_max, self.ttl);
    }

    /// Returns the estimated memory of all entries.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

fn entry_bytes(query: &Query, entry: &Entry) -> usize {
    let schema = match &entry.fact {
        Fact::Registration => 0,
        Fact::Schema(schema) => schema.estimated_bytes(),
    };
    ENTRY_BYTES + query.subject.len() + schema
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_cache_evicts_the_entries_that_were_confirmed_first() {
        let query = |id| Query {
            kind: QueryKind::Registration,
            subject: String::new(),
            id: SchemaId::Id(id),
        };
        let mut cache = Cache::new(100 * ENTRY_BYTES, Duration::from_secs(30));
        let mut now = Instant::now();
        for id in 1..1_000 {
            now += Duration::from_millis(1);
            cache.insert(query(0), Fact::Registration, now);
            cache.insert(query(id), Fact::Registration, now);
            assert!(cache.get(&query(0)).is_some() && cache.get(&query(id)).is_some());
            assert!(cache.entries.len() <= 100);
            assert_eq!(cache.bytes(), cache.entries.len() * ENTRY_BYTES);
        }
        assert!(cache.get(&query(950)).is_some() && cache.get(&query(1)).is_none());
    }
}
