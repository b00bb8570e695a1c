//! The times that a task's operators and stores have observed.
//!
//! Whether a record is late depends on the latest timestamp that reached the operator or store. That
//! time can trail the task's stream time, because a filter may drop records and the inputs advance
//! independently. Each time is therefore committed with the offsets, and a new task resumes from it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use super::context::ProcessorContext;
use crate::error::Result;
use crate::hash::murmur3;
use crate::store::StoreInstance;

/// The times of a task's operators and stores. The keys are hashes of their names, because brokers
/// limit the size of an offset's metadata.
pub type ObservedTimes = BTreeMap<u32, i64>;

/// The meaning of a time. Together with a store name, it identifies the time. The numbers are
/// stored, so they must not change.
#[derive(Clone, Copy)]
pub(crate) enum TimeKind {
    /// The latest entry time that the store has seen.
    Store = 0,
    /// The latest timestamp that the store's operator has seen.
    Operator = 1,
    /// The timestamp from which a stream join looks for unmatched records.
    OldestUnmatched = 2,
}

impl TimeKind {
    fn key(self, store: &str) -> u32 {
        let [hash, _] = murmur3(&[&[self as u8], store.as_bytes()].concat());
        let [a, b, c, d, ..] = hash.to_le_bytes();
        u32::from_le_bytes([a, b, c, d])
    }
}

/// A mutable timestamp that only its own task updates. Clones share the value.
#[derive(Clone)]
pub(crate) struct TimeCell(Arc<AtomicI64>);

impl TimeCell {
    pub fn new(time: i64) -> Self {
        Self(Arc::new(AtomicI64::new(time)))
    }

    pub fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }

    pub fn set(&self, time: i64) {
        self.0.store(time, Ordering::Relaxed);
    }

    /// Advances to `time` if that is later, and returns the resulting time.
    pub fn advance(&self, time: i64) -> i64 {
        self.0.fetch_max(time, Ordering::Relaxed).max(time)
    }
}

/// The times of a task, before and after it is initialized.
#[derive(Default)]
pub(crate) struct TaskTimes {
    /// The times of the last commit. Empty once the operators and stores have taken them over.
    committed: ObservedTimes,
    /// True if the task resumes from a commit, which a standby task never does.
    has_commit: bool,
    operators: Vec<(u32, TimeCell)>,
    /// The keys and indexes of the stores that have a time.
    stores: Vec<(u32, usize)>,
}

impl TaskTimes {
    /// Merges in committed times, keeping the later time for each key.
    pub(super) fn add_committed(&mut self, committed: &ObservedTimes) {
        self.has_commit = true;
        for (key, time) in committed {
            let known = self.committed.entry(*key).or_insert(*time);
            *known = (*known).max(*time);
        }
    }

    /// Returns the time that restoration may advance a store to. After a crash under at-least-once,
    /// the changelog is ahead of the last commit. Its later records must not expire the windows that
    /// the replayed input still needs. The same holds for offsets that were rewound, which have no
    /// stream time.
    pub(super) fn restoration_limit(&self, store: &StoreInstance, stream_time: i64) -> i64 {
        if !self.has_commit || !store.has_time() {
            return i64::MAX;
        }
        match self.committed.get(&TimeKind::Store.key(&store.name)) {
            Some(time) => *time,
            None if stream_time < 0 => -1,
            None => i64::MAX,
        }
    }

    /// Drops the committed times, including those of operators that the topology no longer has.
    pub(super) fn finish_resuming(&mut self) {
        self.committed.clear();
    }
}

impl ProcessorContext<'_> {
    /// Sets `cell` to its committed time and includes it in later commits. Returns false if no time
    /// was committed.
    pub(crate) fn resume_time(&mut self, kind: TimeKind, store: &str, cell: &TimeCell) -> bool {
        let key = kind.key(store);
        let times = &mut self.state.times;
        times.operators.push((key, cell.clone()));
        times.committed.get(&key).inspect(|time| cell.set(**time)).is_some()
    }

    /// Resumes the time of an operator that writes the records it sees to the windowed store
    /// `written`. Kafka Streams commits only the stream time, in which case the
    /// latest stored record stands in for the operator's time.
    pub(crate) fn resume_operator_time(
        &mut self,
        store: &str,
        cell: &TimeCell,
        written: usize,
    ) -> Result<()> {
        let stream_time = self.state.stream_time;
        if !self.resume_time(TimeKind::Operator, store, cell) && stream_time >= 0 {
            cell.advance(self.slot(written).latest_record()?.unwrap_or(-1).min(stream_time));
        }
        Ok(())
    }

    /// Resumes the stores' times. Restoration must be complete, because a versioned store would
    /// skip changelog records that are older than its history retention.
    pub(super) fn resume_store_times(&mut self) -> Result<()> {
        let state = &mut *self.state;
        for (index, store) in state.stores.iter_mut().enumerate() {
            if store.is_global || !store.has_time() {
                continue;
            }
            let key = TimeKind::Store.key(&store.name);
            state.times.stores.push((key, index));
            let committed = state.times.committed.get(&key).copied();
            store.is_ahead = store.rows.observed_time > committed.unwrap_or(state.stream_time);
            let time = match committed {
                Some(time) => Some(time),
                None if state.stream_time >= 0 => store.latest_entry()?,
                None => None,
            };
            store.observe(time.unwrap_or(-1));
        }
        Ok(())
    }
}

impl super::TaskState {
    pub(super) fn observed_times(&self) -> ObservedTimes {
        let TaskTimes { committed, operators, stores, .. } = &self.times;
        let mut times = committed.clone();
        times.extend(operators.iter().map(|(key, cell)| (*key, cell.get())));
        times.extend(stores.iter().map(|(key, id)| (*key, self.stores[*id].rows.observed_time)));
        times
    }
}
