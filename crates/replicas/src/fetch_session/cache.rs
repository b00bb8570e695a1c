//! The broker's fetch session cache. This module performs no I/O.
//!
//! A session that has been idle for ten minutes expires, because its fetcher may be gone.
//!
//! When the cache is full, a new session evicts a session that has been idle for two minutes, or a
//! smaller session that is at least two minutes old. A follower's session can also evict a
//! consumer's. If nothing can be evicted, the request is served without a session.
//!
//! The total number of cached partitions is also limited. A session that would exceed the limit is
//! not created, and a session that grows past it is dropped.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;

use super::session::Session;
use super::{NO_SESSION, TopicKey};

/// The idle time or age after which a session can be evicted.
pub const EVICTION_MS: i64 = 120_000;

/// The idle time after which a session expires. It exceeds the default `max.poll.interval.ms`.
pub(super) const EXPIRATION_MS: i64 = 600_000;

/// Maximum number of partitions across all sessions, enough for 1,000 fetchers with 1,000
/// partitions each. Unit tests use a limit that they reach quickly.
pub(super) const PARTITIONS_MAX: usize = if cfg!(test) { 20_000 } else { 1_000_000 };

/// A session's priority for staying cached. Followers outrank consumers, and larger sessions
/// outrank smaller sessions.
type EvictionRank = (bool, usize, i32);

#[derive(Debug)]
struct Slot {
    session: Arc<Mutex<Session>>,
    privileged: bool,
    created_ms: i64,
    used_ms: i64,
    size: usize,
}

impl Slot {
    fn eviction_rank(&self, id: i32) -> EvictionRank {
        (self.privileged, self.size, id)
    }
}

#[derive(Debug, Default)]
pub(super) struct Slots {
    sessions: HashMap<i32, Slot>,
    by_use: BTreeSet<(i64, i32)>,
    evictable_by_all: BTreeSet<EvictionRank>,
    evictable_by_followers: BTreeSet<EvictionRank>,
    partitions: usize,
    evictions: u64,
}

/// The fetch session cache.
#[derive(Debug)]
pub struct FetchSessions {
    slots_max: usize,
    pub(super) slots: Mutex<Slots>,
}

/// Metrics equivalent to those of Kafka's `FetchSessionCache`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionCounts {
    pub sessions: usize,
    pub partitions: usize,
    pub evictions: u64,
}

impl FetchSessions {
    /// Creates a cache of at most `slots_max` sessions
    /// (`max.incremental.fetch.session.cache.slots`).
    #[must_use]
    pub fn new(slots_max: usize) -> Self {
        Self { slots_max, slots: Mutex::default() }
    }

    /// Returns the session, cached partition and eviction counts.
    #[must_use]
    pub fn counts(&self) -> SessionCounts {
        let slots = self.slots.lock();
        SessionCounts {
            sessions: slots.sessions.len(),
            partitions: slots.partitions,
            evictions: slots.evictions,
        }
    }

    /// Removes the sessions that have been idle for too long. A fetcher that returns opens a new one.
    pub fn expire(&self, now_ms: i64) {
        let mut slots = self.slots.lock();
        let idle = slots.by_use.iter().take_while(|(used_ms, _)| now_ms - used_ms > EXPIRATION_MS);
        let mut expired: Vec<_> = idle.filter_map(|(_, id)| Some((*id, slots.get(*id)?))).collect();
        // Any reference besides the slot's and this one belongs to a request that is still waiting.
        expired.retain(|(id, session)| Arc::strong_count(session) == 2 && slots.remove(*id));
        // Freeing large sessions must not delay other fetches.
        drop(slots);
    }

    /// Inserts a session and returns its ID, or [`NO_SESSION`] if the cache is full.
    pub(super) fn insert(
        &self,
        session: Session,
        privileged: bool,
        now_ms: i64,
        mut random: impl FnMut() -> u64,
    ) -> i32 {
        let mut slots = self.slots.lock();
        let size = session.len();
        while slots.sessions.len() >= self.slots_max || slots.partitions + size > PARTITIONS_MAX {
            if size > PARTITIONS_MAX || !slots.evict(privileged, size, now_ms) {
                return NO_SESSION;
            }
        }
        let id = loop {
            // Use 31 random bits so that the ID is positive.
            let id = (random() >> 33) as i32;
            if id != NO_SESSION && !slots.sessions.contains_key(&id) {
                break id;
            }
        };
        let session = Arc::new(Mutex::new(session));
        let slot = Slot { session, privileged, created_ms: now_ms, used_ms: now_ms, size };
        slots.by_use.insert((now_ms, id));
        if !privileged {
            slots.evictable_by_followers.insert(slot.eviction_rank(id));
        }
        slots.partitions += size;
        slots.sessions.insert(id, slot);
        id
    }
}

impl Slots {
    pub(super) fn get(&self, id: i32) -> Option<Arc<Mutex<Session>>> {
        self.sessions.get(&id).map(|slot| Arc::clone(&slot.session))
    }

    pub(super) fn remove(&mut self, id: i32) -> bool {
        let Some(slot) = self.sessions.remove(&id) else { return false };
        self.by_use.remove(&(slot.used_ms, id));
        self.evictable_by_all.remove(&slot.eviction_rank(id));
        self.evictable_by_followers.remove(&slot.eviction_rank(id));
        self.partitions -= slot.size;
        true
    }

    /// Updates a session's last-used time and size. A session that has grown too large is dropped,
    /// and its fetcher must create a new one.
    pub(super) fn touch(&mut self, id: i32, size: usize, now_ms: i64) {
        let Some(slot) = self.sessions.get_mut(&id) else { return };
        self.by_use.remove(&(slot.used_ms, id));
        self.evictable_by_all.remove(&slot.eviction_rank(id));
        self.evictable_by_followers.remove(&slot.eviction_rank(id));
        self.partitions = self.partitions - slot.size + size;
        let has_grown_too_large = size > slot.size && self.partitions > PARTITIONS_MAX;
        slot.used_ms = now_ms;
        slot.size = size;
        self.by_use.insert((now_ms, id));
        let is_old = now_ms - slot.created_ms > EVICTION_MS;
        if is_old {
            self.evictable_by_all.insert(slot.eviction_rank(id));
        }
        if is_old || !slot.privileged {
            self.evictable_by_followers.insert(slot.eviction_rank(id));
        }
        if has_grown_too_large {
            self.remove(id);
            self.evictions += 1;
        }
    }

    fn evict(&mut self, privileged: bool, size: usize, now_ms: i64) -> bool {
        let Some(&(used_ms, idle)) = self.by_use.first() else { return false };
        let victim = if now_ms - used_ms > EVICTION_MS {
            Some(idle)
        } else {
            let evictable =
                if privileged { &self.evictable_by_followers } else { &self.evictable_by_all };
            evictable.first().filter(|least| (privileged, size, 0) >= **least).map(|&(_, _, id)| id)
        };
        let Some(victim) = victim else { return false };
        self.remove(victim);
        self.evictions += 1;
        true
    }
}

impl TopicKey {
    /// Returns true if the topic is identified by ID.
    #[must_use]
    pub fn is_id(&self) -> bool {
        matches!(self, Self::Id(_))
    }
}
