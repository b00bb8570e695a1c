//! A redo journal that makes the commits of a stateful stage atomic without transactions.
//!
//! # Protocol
//!
//! Under at-least-once, the task holds its changelog records and its `send_with_state` records. A
//! commit writes in rounds, each of which starts after everything earlier is acknowledged:
//!
//! 0. The records that were not held.
//! 1. The journal, to the state store's changelog: the held records in chunks, and then a marker.
//! 2. The held records.
//! 3. An empty marker, and tombstones for the chunks.
//!
//! Only then are the offsets committed and the stores written to the local disk.
//!
//! Restoration treats the journal as ordinary rows. If a starting task finds chunks that match the
//! marker, it applies their records to its stores, and sends them again ahead of all other output.
//! It ignores any other chunks. Its first commit deletes what it found.
//!
//! # Why it is safe
//!
//! - No held record is sent before the journal is complete, and the journal stays complete until all
//!   held records are acknowledged. A new owner therefore ends up with all of a commit or none of it.
//! - A complete journal is always that of the latest commit whose records may have been sent, so
//!   applying it again never reverts a later write.
//! - Recovered records belong to round 0 of the next commit. They are acknowledged before the journal
//!   is overwritten or deleted, so a crash during recovery only repeats the recovery.
//! - The marker has a hash of the content. A lost chunk, or a mix of chunks from two commits, makes
//!   the journal incomplete, whichever records of a round have arrived.
//! - Compaction keeps the last value of each key, which is all that recovery reads. The marker is
//!   emptied instead of deleted because tombstones expire, and a standby that stopped with a journal
//!   on its disk could miss one.
//! - An active task never adds the journal to its store. It saves only changelog positions that
//!   follow round 3, where there is no journal. A standby saves the journal with its position.
//! - Under exactly-once nothing is held, but a journal from an earlier at-least-once run is
//!   recovered and deleted in the first transaction.
//!
//! The state can be ahead of the committed offsets, and recovery repeats output, so a stage must
//! recognize repeated input. The brokers do not fence a former owner that is still writing. The
//! runtime therefore sends rounds 1 to 3 only while its group membership is confirmed.
//!
//! # Stored format
//!
//! The marker's key is `FF 00`. Its value is empty, or the version (one byte), the number of chunks
//! (big-endian `u32`) and the 128-bit MurmurHash3 of their concatenation. A chunk's key is `FF 01`
//! and its index (big-endian `u32`). `journal_format` defines the concatenated content.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use super::journal_format::{Decoder, Encoder, RecordView};
use crate::error::{Error, ErrorKind, Result};
use crate::hash::murmur3;
use crate::store::StoreInstance;
use crate::task::ProducerRecord;

/// The first byte of the journal's keys.
pub(super) const RESERVED_PREFIX: u8 = 0xFF;
const MARKER_KEY: Bytes = Bytes::from_static(&[RESERVED_PREFIX, 0]);
const VERSION: u8 = 1;
/// Tests use small chunks, so that a few records span several of them.
const CHUNK_BYTES: usize = if cfg!(test) { 128 } else { 256 * 1024 };
/// Round 2 is split into rounds of this size, because small records are much larger when decoded.
const ROUND_RECORDS_MAX: usize = 16 * 1024;

/// A task's held records and the remaining rounds of its commit.
pub(crate) struct Journal {
    /// Index of the store whose changelog holds the journal.
    pub store: usize,
    changelog: Arc<str>,
    partition: i32,
    held: Encoder,
    /// The keys of the chunks that the next round 3 deletes.
    chunk_keys: BTreeSet<Bytes>,
    /// True if the changelog has any part of a journal.
    needs_clearing: bool,
    rounds: VecDeque<Round>,
}

enum Round {
    Journal(Vec<ProducerRecord>),
    Held(Decoder),
}

impl Journal {
    pub fn new(store: usize, changelog: Arc<str>, partition: i32) -> Self {
        Self {
            store,
            changelog,
            partition,
            held: Encoder::default(),
            chunk_keys: BTreeSet::new(),
            needs_clearing: false,
            rounds: VecDeque::new(),
        }
    }

    /// Removes the journal from a restored store. Returns its records if it is complete.
    pub fn recover(&mut self, store: &mut StoreInstance) -> Result<Vec<ProducerRecord>> {
        let marker = store.rows.get(&MARKER_KEY)?.unwrap_or_default();
        let count = match marker[..] {
            [] => 0,
            [VERSION, a, b, c, d, ..] => u32::from_be_bytes([a, b, c, d]),
            _ => return Err(self.unreadable()),
        };
        let end = chunk_key(count);
        let mut content = Vec::new();
        for row in store.rows.range((Bound::Excluded(MARKER_KEY), Bound::Unbounded)) {
            let (key, chunk) = row?;
            if key < end {
                content.extend_from_slice(&chunk);
            }
            self.chunk_keys.insert(key);
        }
        self.needs_clearing = !marker.is_empty() || !self.chunk_keys.is_empty();
        store.rows.set(&MARKER_KEY, None);
        self.chunk_keys.iter().for_each(|key| store.rows.set(key, None));
        if marker != encode_marker(count, &content) {
            return Ok(Vec::new());
        }
        Decoder::new(content.into()).read(usize::MAX).ok_or_else(|| self.unreadable())
    }

    /// Holds a record until the next commit.
    pub fn hold(&mut self, record: &RecordView<'_>) {
        self.held.push(record);
    }

    pub fn held_bytes(&self) -> usize {
        self.held.size()
    }

    /// Queues rounds 1 to 3 for the held records.
    pub fn commit(&mut self) {
        let content = std::mem::take(&mut self.held).finish();
        if !content.is_empty() {
            let mut records = Vec::new();
            let mut count = 0;
            for chunk in content.chunks(CHUNK_BYTES) {
                records.push(self.record(chunk_key(count), Some(content.slice_ref(chunk))));
                self.chunk_keys.insert(chunk_key(count));
                count += 1;
            }
            records.push(self.record(MARKER_KEY, Some(encode_marker(count, &content))));
            self.rounds.extend([Round::Journal(records), Round::Held(Decoder::new(content))]);
            self.needs_clearing = true;
        }
        if std::mem::take(&mut self.needs_clearing) {
            let mut records = vec![self.record(MARKER_KEY, Some(Bytes::new()))];
            let keys = std::mem::take(&mut self.chunk_keys);
            records.extend(keys.into_iter().map(|key| self.record(key, None)));
            self.rounds.push_back(Round::Journal(records));
        }
    }

    pub fn has_rounds(&self) -> bool {
        !self.rounds.is_empty()
    }

    pub fn take_next_round(&mut self) -> Option<Vec<ProducerRecord>> {
        match self.rounds.pop_front()? {
            Round::Journal(records) => Some(records),
            Round::Held(mut decoder) => {
                let records = decoder.read(ROUND_RECORDS_MAX).expect("this task encoded them");
                if !decoder.is_finished() {
                    self.rounds.push_front(Round::Held(decoder));
                }
                Some(records)
            }
        }
    }

    fn record(&self, key: Bytes, value: Option<Bytes>) -> ProducerRecord {
        ProducerRecord {
            topic: Arc::clone(&self.changelog),
            partition: Some(self.partition),
            partition_by: None,
            key: Some(key),
            value,
            timestamp: None,
            headers: Vec::new(),
        }
    }

    fn unreadable(&self) -> Error {
        let message =
            format!("the changelog {} has a journal in an unknown format", self.changelog);
        Error::new(ErrorKind::ProcessorState, message)
    }
}

fn chunk_key(index: u32) -> Bytes {
    [&[RESERVED_PREFIX, 1][..], &index.to_be_bytes()].concat().into()
}

fn encode_marker(chunk_count: u32, content: &[u8]) -> Bytes {
    let [first, second] = murmur3(content).map(|half| half.to_be_bytes());
    [&[VERSION][..], &chunk_count.to_be_bytes(), &first, &second].concat().into()
}
