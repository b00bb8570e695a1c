//! Tracks remote reads in progress and caches their records until they are fetched.
//!
//! A read is not canceled when the fetch that started it completes. Otherwise, an object store
//! slower than `remote.fetch.max.wait.ms` would never deliver any records. Read-ahead grows with
//! each chunk and uses only memory that no waiting consumer needs.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_log::ReadOptions;
use ottla_wire::TopicIdPartition;
use tokio::time::Instant;

use super::chunk::{Chunk, ChunkSlice};

/// Memory limit for all chunks, including reads in progress. An oversized first batch can exceed
/// its reservation. Read-ahead may use half of the limit.
const CACHE_BYTES_MAX: usize = 128 << 20;
/// Size of a read triggered by a cache miss.
const FIRST_BYTES: usize = 1 << 20;
/// Maximum size of a read-ahead.
const READ_AHEAD_BYTES_MAX: usize = 8 << 20;
/// Minimum accounted size of a chunk, which bounds the number of chunks.
const CHUNK_BYTES_MIN: usize = 64 << 10;
/// How long a chunk is protected from eviction for the fetch that requested it.
const RESERVED: Duration = Duration::from_secs(10);
/// Idle time after which a chunk is dropped.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// The origin of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChunkSource {
    pub partition: TopicIdPartition,
    /// Part of the cache key because an unclean election can change the record at an offset.
    pub leader_epoch: LeaderEpoch,
    /// True for `read_committed`.
    pub has_aborted: bool,
}

/// A read for which the cache has reserved memory. It must be completed with [`Cache::finish`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PendingRead {
    pub source: ChunkSource,
    pub offset: i64,
    pub bytes_max: usize,
}

/// Limits on starting new reads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub reads_max: usize,
    /// No read-ahead starts while this many reads are in progress.
    pub reads_ahead_max: usize,
    /// The local log start offset, at which read-ahead stops.
    pub local_start: i64,
}

/// A chunk's priority for staying cached, from lowest to highest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CachePriority {
    /// The chunk was fetched to its end, but another consumer may still want it.
    Consumed,
    /// The chunk was read ahead or partly fetched.
    Prefetched,
    /// A fetch requested the chunk and has not received any of it.
    Requested,
}

#[derive(Debug)]
struct Entry {
    /// `None` while the read is in progress.
    chunk: Option<Chunk>,
    bytes_max: usize,
    priority: CachePriority,
    used_at: Instant,
}

impl Entry {
    fn bytes(&self) -> usize {
        self.chunk.as_ref().map_or(self.bytes_max, Chunk::bytes).max(CHUNK_BYTES_MIN)
    }
}

/// Chunks, keyed by the offset they were read from.
#[derive(Debug, Default)]
pub(super) struct Cache {
    entries: BTreeMap<(ChunkSource, i64), Entry>,
    bytes: usize,
    reads: usize,
}

impl Cache {
    /// Returns the cached records for a fetch, if any, and a read to start for this fetch or as
    /// read-ahead.
    pub fn fetch(
        &mut self,
        source: ChunkSource,
        options: &ReadOptions,
        limits: Limits,
        now: Instant,
    ) -> (Option<ChunkSlice>, Option<PendingRead>) {
        let offset = options.start_offset;
        let Some(Entry { chunk: Some(chunk), bytes_max, priority, used_at }) =
            self.entry_containing(source, offset)
        else {
            let read = PendingRead { source, offset, bytes_max: FIRST_BYTES };
            return (None, self.begin(read, CachePriority::Requested, limits.reads_max, now));
        };
        let part = chunk.part(options);
        *used_at = now;
        if !part.records.is_empty() {
            *priority =
                if part.is_last { CachePriority::Consumed } else { CachePriority::Prefetched };
        }
        let bytes_max = (*bytes_max * 4).min(READ_AHEAD_BYTES_MAX);
        let next = PendingRead { source, offset: chunk.next_offset(), bytes_max };
        if next.offset >= limits.local_start || self.entry_containing(source, next.offset).is_some()
        {
            return (Some(part), None);
        }
        (Some(part), self.begin(next, CachePriority::Prefetched, limits.reads_ahead_max, now))
    }

    /// Completes a read. If it produced no chunk, the next fetch starts a new read.
    pub fn finish(&mut self, read: PendingRead, chunk: Option<Chunk>, now: Instant) {
        let Some(entry) = self.remove((read.source, read.offset)) else { return };
        self.reads -= 1;
        if chunk.is_some() {
            self.insert(read, Entry { chunk, used_at: now, ..entry });
        }
    }

    /// Drops idle chunks.
    pub fn expire(&mut self, now: Instant) {
        self.entries.retain(|_, entry| entry.chunk.is_none() || now - entry.used_at < IDLE_MAX);
        self.bytes = self.entries.values().map(Entry::bytes).sum();
    }

    /// Returns the number of reads in progress.
    pub fn reads(&self) -> usize {
        self.reads
    }

    fn entry_containing(&mut self, source: ChunkSource, offset: i64) -> Option<&mut Entry> {
        let before = self.entries.range_mut((source, i64::MIN)..=(source, offset)).rev();
        let mut entries = before.map(|(_, entry)| entry);
        entries.find(|entry| entry.chunk.as_ref().is_some_and(|chunk| offset < chunk.next_offset()))
    }

    fn begin(
        &mut self,
        read: PendingRead,
        priority: CachePriority,
        reads_max: usize,
        now: Instant,
    ) -> Option<PendingRead> {
        let may_begin = !self.entries.contains_key(&(read.source, read.offset))
            && self.reads < reads_max
            && self.make_room(read.bytes_max, priority, now);
        may_begin.then(|| {
            self.reads += 1;
            self.insert(
                read,
                Entry { chunk: None, bytes_max: read.bytes_max, priority, used_at: now },
            );
            read
        })
    }

    /// Evicts lower-priority chunks until `bytes` fit. Returns false if that is not possible.
    fn make_room(&mut self, bytes: usize, priority: CachePriority, now: Instant) -> bool {
        let bytes_max = if priority == CachePriority::Requested {
            CACHE_BYTES_MAX
        } else {
            CACHE_BYTES_MAX / 2
        };
        while self.bytes + bytes > bytes_max {
            let evictable = self.entries.iter().filter(|(_, entry)| {
                entry.chunk.is_some()
                    && (entry.priority < priority || now - entry.used_at > RESERVED)
            });
            let first = evictable.min_by_key(|(_, entry)| (entry.priority, entry.used_at));
            let Some((&key, _)) = first else { return false };
            self.remove(key);
        }
        true
    }

    fn insert(&mut self, read: PendingRead, entry: Entry) {
        self.bytes += entry.bytes();
        self.entries.insert((read.source, read.offset), entry);
    }

    fn remove(&mut self, key: (ChunkSource, i64)) -> Option<Entry> {
        self.entries.remove(&key).inspect(|entry| self.bytes -= entry.bytes())
    }
}

#[cfg(test)]
mod tests {
    use ottla_log::Isolation;
    use ottla_tiered::RemoteRecords;
    use ottla_wire::Uuid;

    use super::*;
    use crate::fixture::batch;

    const LIMITS: Limits = Limits { reads_max: 110, reads_ahead_max: 10, local_start: 100 };
    const FIRST: ReadOptions = ReadOptions {
        start_offset: 0,
        max_bytes: 1,
        min_one_batch: true,
        isolation: Isolation::HighWatermark,
    };

    fn source(index: i32) -> ChunkSource {
        ChunkSource {
            partition: TopicIdPartition::new(Uuid::ZERO, index),
            leader_epoch: LeaderEpoch(0),
            has_aborted: false,
        }
    }

    #[test]
    fn more_consumers_than_fit_are_all_served_within_the_bound() {
        let mut cache = Cache::default();
        let now = Instant::now();
        let records = batch(&[&"x".repeat(FIRST_BYTES - 1000)]);
        let read = RemoteRecords { records, aborted_transactions: None };
        let mut unserved: Vec<i32> = (0..500).collect();
        for _ in 0..20 {
            let mut started = Vec::new();
            unserved.retain(|index| {
                let (part, read) = cache.fetch(source(*index), &FIRST, LIMITS, now);
                started.extend(read);
                assert!(cache.bytes <= CACHE_BYTES_MAX && cache.reads <= LIMITS.reads_max);
                part.is_none()
            });
            for each in started {
                cache.finish(each, Chunk::new(read.clone()).filter(|_| each.offset == 0), now);
            }
        }
        assert_eq!(unserved, [0; 0]);
        cache.expire(now + IDLE_MAX);
        assert_eq!((cache.bytes, cache.entries.len()), (0, 0));
    }

    #[test]
    fn read_begins_once_and_a_larger_one_follows_its_fetch() {
        let mut cache = Cache::default();
        let now = Instant::now();
        let source = source(0);
        let first = PendingRead { source, offset: 0, bytes_max: FIRST_BYTES };
        assert_eq!(cache.fetch(source, &FIRST, LIMITS, now), (None, Some(first)));
        assert_eq!(cache.fetch(source, &FIRST, LIMITS, now), (None, None));
        let read = RemoteRecords { records: batch(&["a", "b"]), aborted_transactions: None };
        cache.finish(first, Chunk::new(read), now);
        let at_the_end = Limits { local_start: 2, ..LIMITS };
        assert!(matches!(cache.fetch(source, &FIRST, at_the_end, now), (Some(_), None)));
        let ahead = PendingRead { source, offset: 2, bytes_max: 4 * FIRST_BYTES };
        assert_eq!(cache.fetch(source, &FIRST, LIMITS, now).1, Some(ahead));
    }
}
