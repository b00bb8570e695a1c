//! Batch stages: processors that receive many undecoded records at a time.
//!
//! A stage is a subtopology with one source for each input, one processor, and one sink for each
//! output. Its tasks are assigned, restored and committed like any other task. The SQL engine is the
//! only intended user, and this API is not stable.

mod context;
mod journal;
mod journal_format;
mod run;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::InputRecord;
use crate::config::StreamsConfig;
use crate::dsl::AutoOffsetReset;
use crate::error::Result;
use crate::record::Header;
use crate::store::StoreBuilder;

pub use context::BatchContext;
pub(crate) use context::{Output, StageLayout};
pub(crate) use journal::Journal;
pub(super) use run::InputState;
pub(crate) use run::Stage;

/// Maximum number of records in a batch.
pub const RECORDS_MAX: usize = 4096;
/// The setting that raises [`message_bytes_max`].
pub const MESSAGE_BYTES_SETTING: &str = "topic.max.message.bytes";
/// A state entry or a repartition record can combine several input records of 1 MB each.
const MESSAGE_BYTES_MIN: usize = 8 << 20;

/// Returns the `max.message.bytes` that the internal topics of batch stages must have.
pub fn message_bytes_max(config: &StreamsConfig) -> Result<usize> {
    let configured = config.number(MESSAGE_BYTES_SETTING)?.unwrap_or(0);
    Ok(usize::try_from(configured).unwrap_or(0).max(MESSAGE_BYTES_MIN))
}

/// The logic of a batch stage. Each task has its own instance.
pub trait BatchProcessor: Send {
    /// Called once after the stores have been restored.
    fn init(&mut self, context: &mut BatchContext<'_>) -> Result<()>;

    /// Receives up to [`RECORDS_MAX`] records (and about 1 MB) of one input partition. Returns the
    /// number of leading records that it consumed. If that is 0, the input is blocked, and is
    /// offered again after other input or the next tick.
    fn process(
        &mut self,
        context: &mut BatchContext<'_>,
        input: usize,
        records: &[InputRecord],
    ) -> Result<usize>;

    /// Called in every turn, also when there is no input. Returns true if it has more work.
    fn tick(&mut self, context: &mut BatchContext<'_>) -> Result<bool>;

    /// Writes all state and output that result from the consumed records. Called before a commit.
    fn flush(&mut self, context: &mut BatchContext<'_>) -> Result<()>;

    /// Returns true if data has been processed since the last flush, so that its results may not
    /// have left the task. Heartbeats are not data.
    fn has_deferred(&self) -> bool;

    /// Returns true if the processor uses [`BatchContext::confirmation`].
    fn needs_completeness(&self) -> bool {
        false
    }

    /// Returns true while the confirmation must be kept up to date, which costs requests.
    fn awaits_completeness(&self) -> bool {
        self.needs_completeness()
    }

    /// Returns an output for which the next commit must find the end offsets of all partitions.
    fn output_to_list(&self) -> Option<usize> {
        None
    }

    /// Called when a transaction has been committed, and the stores have been written to disk.
    fn committed(&mut self, _context: &mut BatchContext<'_>, _ends: &OutputEnds) -> Result<()> {
        Ok(())
    }
}

/// The end offsets after a transaction, by topic and partition. They include the partitions that it
/// wrote to, with its markers, and the [listed](BatchProcessor::output_to_list) ones.
///
/// An offset is [`UNKNOWN_END`] if the broker did not report it.
pub type OutputEnds = BTreeMap<Arc<str>, BTreeMap<i32, i64>>;

/// See [`OutputEnds`].
pub const UNKNOWN_END: i64 = -1;

/// How far an input partition has been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadPosition {
    /// The first offset that may have an unread record.
    pub offset: i64,
    /// The last stable offset at the last fetch.
    pub end: Option<i64>,
    /// Compaction may have removed a record that was passed, in favor of any before this offset.
    pub compaction_horizon: i64,
    /// The ID of the topic that the offsets belong to, if the brokers have reported one.
    pub topic_id: Option<u128>,
}

/// The result of checking an input partition with its leader. Times are wall-clock times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confirmation {
    /// All records that existed at this time have been consumed, including those of open
    /// transactions.
    pub complete_at: i64,
    /// When the leader last failed or changed. Producers may still be retrying older records.
    pub leader_failed_at: Option<i64>,
}

/// The definition of a batch stage.
#[derive(Clone)]
pub struct BatchStage {
    /// The name of the processor node.
    pub name: String,
    /// The input topics, each with its override of `auto.offset.reset`.
    pub inputs: Vec<(String, Option<AutoOffsetReset>)>,
    /// The output topics.
    pub outputs: Vec<String>,
    /// The name of the stage's persistent store of raw bytes. A stage that has such a store commits
    /// atomically under both processing guarantees.
    pub state: Option<String>,
    /// Additional ordinary stores.
    pub stores: Vec<StoreBuilder>,
    /// Creates the processor for each task.
    pub supplier: Arc<dyn Fn() -> Box<dyn BatchProcessor> + Send + Sync>,
}

/// A serialized record for one of a stage's outputs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutputRecord {
    /// The destination partition. `None` partitions by key.
    pub partition: Option<i32>,
    /// The bytes to hash for partitioning. `None` hashes the key.
    pub partition_by: Option<Bytes>,
    /// Key, or null.
    pub key: Option<Bytes>,
    /// Value, or null.
    pub value: Option<Bytes>,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// The record's headers.
    pub headers: Vec<Header>,
}
