//! The trait that adapts each coordinator type to the runtime.

use std::error::Error;
use std::ops::Range;

use bytes::Bytes;
use ottla_state_machine::{Answer, Machine};
use ottla_wire::codec::EncodeError;
use ottla_wire::records::{BatchHeader, EndedTransaction, ProducerIdAndEpoch, Record};

use super::runtime::ShardContext;

pub type RequestOf<S> = <<S as CoordinatorShard>::Machine as Machine>::Request;
pub type ResponseOf<S> = <<S as CoordinatorShard>::Machine as Machine>::Response;
pub type RecordOf<S> = <<S as CoordinatorShard>::Machine as Machine>::Record;

/// A coordinator type: its state machine, its record format and its background work.
pub trait CoordinatorShard: Send + Sync + Sized + 'static {
    type Machine: Machine<Request: Send, Response: Send + Sync> + Send + Sync + 'static;

    /// The name used in log lines and metrics.
    const NAME: &'static str;

    /// Returns an error response if the request is invalid regardless of coordinator state. This
    /// runs before the shard is looked up. The group state machine relies on it and does not repeat
    /// the checks.
    fn reject_invalid(&self, _request: &RequestOf<Self>) -> Option<ResponseOf<Self>> {
        None
    }

    /// Creates the state machine for an empty log.
    fn new_machine(&self) -> Self::Machine;

    /// Decodes a log record. Returns `None` if the record should be ignored.
    ///
    /// # Errors
    /// Fails if the record is malformed. The loader then skips it, as Kafka does, so that one bad
    /// record cannot make all of a partition's groups unavailable.
    fn decode(
        header: &BatchHeader,
        record: Record,
    ) -> Result<Option<RecordOf<Self>>, Box<dyn Error + Send + Sync>>;

    /// Encodes a record's key and value.
    ///
    /// # Errors
    /// Fails if a string or list is too long for its schema.
    fn encode(record: &RecordOf<Self>) -> Result<(Bytes, Option<Bytes>), EncodeError>;

    /// The batch type for decisions that can share a batch.
    const PLAIN: BatchType = BatchType::Plain { base_sequence: -1 };

    /// Returns a decision's batch type, based on its first record.
    fn batch_type(_first: &RecordOf<Self>) -> BatchType {
        Self::PLAIN
    }

    /// Returns true if two consecutive records of a decision must be written atomically. A decision
    /// that exceeds `max.message.bytes` is split between records that need not be.
    fn must_share_batch(_first: &RecordOf<Self>, _second: &RecordOf<Self>) -> bool {
        true
    }

    /// Returns a sample record if `request` is a transactional write. The log uses it to validate
    /// the producer before the request is processed, because a decision cannot be rolled back.
    fn transactional_record(_request: &RequestOf<Self>) -> Option<RecordOf<Self>> {
        None
    }

    /// Called when the records in the offset range `newly` have been committed, including records
    /// written before the shard was loaded.
    fn on_commit(_context: &ShardContext<Self>, _machine: &Self::Machine, _offsets: Range<i64>) {}

    /// Returns an internal request to process immediately after loading.
    fn first_command() -> Option<RequestOf<Self>> {
        None
    }

    /// Called when a state machine is dropped, so that its counters can be preserved.
    fn retire(&self, _machine: &Self::Machine) {}

    /// Returns responses for the requests that are still waiting for a decision when the shard
    /// loses leadership.
    fn unload(_machine: &Self::Machine) -> Vec<Answer<ResponseOf<Self>>> {
        Vec::new()
    }
}

/// The type of batch that holds a decision's records.
#[derive(Clone, Copy, Debug)]
pub enum BatchType {
    /// May be shared with other decisions.
    Plain { base_sequence: i32 },
    /// A batch in this producer's transaction.
    Transaction(ProducerIdAndEpoch),
    /// The control batch that ends a transaction; the decision has no other record.
    Marker(EndedTransaction),
}
