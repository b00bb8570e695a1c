//! Counts the failed rows of a view's task, and publishes the count in the view's failure topic.
//!
//! A task writes its count in the transaction that has the rest of its output, and only if the count
//! has changed. The topic is compacted, and the view's count is the sum over its keys. Any server can
//! therefore tell whether the view has failed, also while its tasks are paused or being restored.
//!
//! A task without a store has only rows that are never retracted. It counts from zero after each
//! start, under a new key. No committed key is used twice, because it holds an offset that the same
//! transaction consumes.
//!
//! # Stored encoding
//!
//! A count is eight big-endian bytes, followed by the cause in UTF-8. It is the value of these keys:
//! - In the topic, the text `TASK` or `TASK INPUT OFFSET`, where `TASK` is the name of the stage and
//!   the task's partition.
//! - In the store, [`TOTAL_KEY`] for the task, and for a row, [`ROW_PREFIX`] and its [`RowId`] as
//!   eight big-endian bytes. The rows that are never retracted share the ID 0.
//!
//! The value of [`REJECTIONS_KEY`] has the part of the task's count that its topic has rejected.

use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_streams_core::Result;
use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::{BatchContext, OutputRecord};

use super::entries::malformed_state;
use super::failure::{FailedRows, Failure, FailureChanges, RowId};
use super::operator::State;
use super::state::MemoryState;
use crate::processing_errors::ErrorReporter;

/// Ends the name of a failure topic.
pub const FAILURE_TOPIC_SUFFIX: &str = "-failed-rows-changelog";
const CHANGES_BYTES_MAX: usize = 16 << 20;
/// These are in the stage's own namespace.
const TOTAL_KEY: [u8; 3] = [0, 0, 4];
const ROW_PREFIX: [u8; 3] = [0, 0, 5];
const REJECTIONS_KEY: [u8; 3] = [0, 0, 7];

impl FailedRows {
    /// Reads the value of a record in a failure topic.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (count, message) = bytes.split_first_chunk()?;
        let message = str::from_utf8(message).ok()?.to_owned();
        Some(Self { count: i64::from_be_bytes(*count), message })
    }

    fn encode(&self) -> Vec<u8> {
        [&self.count.to_be_bytes(), self.message.as_bytes()].concat()
    }

    fn load(state: &mut dyn State, key: &[u8]) -> Result<Self> {
        let Some(stored) = state.get(key)? else { return Ok(Self::default()) };
        Self::decode(&stored).ok_or_else(malformed_state)
    }

    fn store(&self, state: &mut dyn State, key: &[u8]) -> Result<()> {
        state.put(key, (self.count != 0).then(|| self.encode()).as_deref())
    }
}

/// The failed rows of one task.
pub(crate) struct FailureLog {
    stage: String,
    /// The stage's output for the failure topic.
    output: usize,
    reporting: Option<(String, ErrorReporter)>,
    changes: FailureChanges,
    /// Replaces the store of a task that has none.
    memory: Option<MemoryState>,
    /// The input and the offset of the first record that such a task has consumed.
    start: Option<(usize, i64)>,
    /// The number of failed rows in the store.
    stored: i64,
    /// The number of a table's keys whose rows are rejected, including the changes.
    rejections: i64,
    /// The keys of a table whose rows have been rejected since the last commit.
    rejected: BTreeSet<RowId>,
    /// The keys whose stored rejections have been retracted since the last commit.
    retracted: BTreeSet<RowId>,
}

impl FailureLog {
    pub(super) fn new(
        stage: String,
        output: usize,
        has_store: bool,
        reporting: Option<(String, ErrorReporter)>,
    ) -> Self {
        Self {
            stage,
            output,
            reporting,
            changes: FailureChanges::default(),
            memory: (!has_store).then(MemoryState::default),
            start: None,
            stored: 0,
            rejections: 0,
            rejected: BTreeSet::new(),
            retracted: BTreeSet::new(),
        }
    }

    pub(super) fn restore(&mut self, state: &mut dyn State) -> Result<()> {
        if self.memory.is_none() {
            self.stored = FailedRows::load(state, &TOTAL_KEY)?.count;
            self.rejections = FailedRows::load(state, &REJECTIONS_KEY)?.count;
        }
        Ok(())
    }

    /// Must be called with each batch of records that the task has consumed.
    pub(super) fn on_consumed(&mut self, input: usize, records: &[InputRecord]) {
        if self.start.is_none() {
            self.start = records.first().map(|first| (input, first.offset));
        }
    }

    pub fn add(&mut self, failure: Failure<'_>, records: &[InputRecord]) {
        assert!(failure.id.is_none() || self.memory.is_none(), "a table's rows need a store");
        self.changes.add(failure, records, self.reporting.as_ref());
    }

    /// Counts a key of a table whose latest change cannot be written.
    pub fn reject(&mut self, key: &[u8], message: &str) {
        let id = key_id(key);
        assert!(self.rejected.insert(id), "a key's earlier rejection is retracted first");
        self.rejections += 1;
        self.add(Failure::retractable(message, id, 1), &[]);
    }

    /// Retracts a key's rejection, because the key has changed again. Returns false if it has none.
    pub fn retract_rejection(&mut self, key: &[u8], state: &mut dyn State) -> Result<bool> {
        if self.stored == 0 && self.rejected.is_empty() {
            return Ok(false);
        }
        let id = key_id(key);
        let is_rejected = self.rejected.remove(&id)
            || state.get(&row_key(id))?.is_some() && self.retracted.insert(id);
        if is_rejected {
            self.rejections = (self.rejections - 1).max(0);
            self.add(Failure::retractable("", id, -1), &[]);
        }
        Ok(is_rejected)
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Returns true if the last save has left failed rows that no write has caused.
    pub(super) fn has_uncomputed_rows(&self) -> bool {
        self.stored > self.rejections
    }

    /// Returns true if the task should commit, to free the memory of the changes.
    pub(super) fn is_full(&self) -> bool {
        self.changes.memory_bytes() > CHANGES_BYTES_MAX
    }

    /// Adds the changes to the store and to the topic. The dataflow must have been flushed.
    pub(super) fn save(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        self.rejected.clear();
        self.retracted.clear();
        if self.changes.is_empty() {
            return Ok(());
        }
        let mut key = format!("{} {}", self.stage, context.partition());
        if self.memory.is_some() {
            let (input, offset) =
                self.start.expect("only a record can fail in a task without a store");
            key = format!("{key} {input} {offset}");
        }
        let state: &mut dyn State = match &mut self.memory {
            Some(memory) => memory,
            None => context,
        };
        let mut total = FailedRows::load(state, &TOTAL_KEY)?;
        for (id, change) in self.changes.take(self.reporting.as_ref()) {
            let key = row_key(id.unwrap_or(RowId(0)));
            let mut rows = FailedRows::load(state, &key)?;
            // A volatile function can fail only for the retraction of a row.
            let count = change.count.max(-rows.count);
            rows.add(count, &change.message);
            rows.store(state, &key)?;
            total.count = total.count.saturating_add(count);
        }
        let first = state.scan(&ROW_PREFIX, &ROW_PREFIX, 1)?.pop();
        assert_eq!(first.is_some(), total.count > 0, "the total is the sum over the rows");
        total.message = match first {
            Some((_, stored)) => FailedRows::decode(&stored).ok_or_else(malformed_state)?.message,
            None => String::new(),
        };
        total.store(state, &TOTAL_KEY)?;
        FailedRows { count: self.rejections, message: String::new() }
            .store(state, &REJECTIONS_KEY)?;
        if self.memory.is_none() {
            self.stored = total.count;
        }
        let record = OutputRecord {
            partition: Some(0),
            key: Some(Bytes::from(key)),
            value: Some(total.encode().into()),
            timestamp: context.now(),
            ..OutputRecord::default()
        };
        context.send_with_state(self.output, record).map(drop)
    }
}

/// No encoded value starts with the added byte, so an operator's row has another ID.
fn key_id(key: &[u8]) -> RowId {
    RowId::new(&[&[u8::MAX], key])
}

fn row_key(id: RowId) -> Vec<u8> {
    [&ROW_PREFIX[..], &id.0.to_be_bytes()].concat()
}
