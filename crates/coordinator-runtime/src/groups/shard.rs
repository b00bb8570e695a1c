//! The shard for a `__consumer_offsets` partition. Transactional offset commits are written in
//! batches with their producer's ID, and transaction outcomes are written as control records.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use ottla_group_coordinator::{
    Body, Caller, Config, GroupCoordinator, GroupCounters, Metadata, Record, Request, Response,
    TopicChanges,
};
use ottla_metadata::MetadataImage;
use ottla_state_machine::Answer;
use ottla_wire::codec::EncodeError;
use ottla_wire::records::{
    self, BatchHeader, EndTransactionMarker, EndedTransaction, ProducerIdAndEpoch,
};
use parking_lot::Mutex;

use super::snapshot::GroupsSnapshot;
use crate::{BatchType, CoordinatorShard};

/// The shard type for group coordinators.
#[derive(Debug)]
pub struct GroupShard {
    config: Config,
    /// The metadata that newly loaded shards start with.
    metadata: Mutex<Metadata>,
    /// Counters from dropped shards.
    retired: Mutex<GroupCounters>,
}

impl GroupShard {
    pub(super) fn new(config: Config) -> Self {
        let metadata = Mutex::new(Metadata::new(Arc::new(MetadataImage::empty())));
        Self { config, metadata, retired: Mutex::new(GroupCounters::default()) }
    }

    /// Returns the counters from dropped shards.
    pub(super) fn retired(&self) -> GroupsSnapshot {
        GroupsSnapshot { counters: *self.retired.lock(), ..GroupsSnapshot::default() }
    }

    /// Stores a metadata change, and returns the new metadata for shards that are already loaded.
    pub(super) fn advance(&self, image: &Arc<MetadataImage>, topics: TopicChanges) -> Metadata {
        let mut metadata = self.metadata.lock();
        *metadata = metadata.next(Arc::clone(image), topics);
        metadata.clone()
    }
}

impl CoordinatorShard for GroupShard {
    type Machine = GroupCoordinator;

    const NAME: &'static str = "group";

    fn reject_invalid(&self, request: &Request) -> Option<Response> {
        request.reject_invalid(&self.config)
    }

    fn new_machine(&self) -> GroupCoordinator {
        GroupCoordinator::new(self.config.clone(), self.metadata.lock().clone())
    }

    /// The batch header identifies the record's transaction.
    fn decode(
        header: &BatchHeader,
        record: records::Record,
    ) -> Result<Option<Record>, Box<dyn Error + Send + Sync>> {
        let producer_id = header.producer_id;
        let producer_epoch = header.producer_epoch;
        let producer = ProducerIdAndEpoch { producer_id, producer_epoch };
        if header.attributes.is_control() {
            if !header.has_producer_id() {
                return Ok(None);
            }
            let marker =
                EndTransactionMarker::read(record.key.as_deref(), record.value.as_deref())?;
            let EndTransactionMarker { is_commit, coordinator_epoch } = marker;
            let ended =
                EndedTransaction { producer, is_commit, coordinator_epoch, transaction_version: 0 };
            return Ok(Some(Record::EndTransaction(ended)));
        }
        let Some(key) = record.key else { return Ok(None) };
        let decoded = Record::decode(key, record.value)?;
        let is_transactional = header.is_transactional();
        Ok(Some(if is_transactional { decoded.in_transaction(producer) } else { decoded }))
    }

    fn encode(record: &Record) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        record.encode()
    }

    /// Kafka's group coordinator writes sequence 0 even though it is not an idempotent producer.
    const PLAIN: BatchType = BatchType::Plain { base_sequence: 0 };

    /// The records from a single operation all belong to the same transaction, or to none.
    fn batch_type(first: &Record) -> BatchType {
        match first {
            Record::EndTransaction(ended) => BatchType::Marker(*ended),
            Record::TransactionalOffset { producer, .. } => BatchType::Transaction(*producer),
            _ => Self::PLAIN,
        }
    }

    fn must_share_batch(first: &Record, second: &Record) -> bool {
        group_id(first) == group_id(second)
    }

    fn transactional_record(request: &Request) -> Option<Record> {
        match &request.body {
            Body::TxnOffsetCommit(request) => {
                let producer_id = request.producer_id;
                let producer_epoch = request.producer_epoch;
                let producer = ProducerIdAndEpoch { producer_id, producer_epoch };
                let key = Default::default();
                let value = Some(Default::default());
                Some(Record::TransactionalOffset { producer, key, value })
            }
            Body::EndTransaction(ended) => Some(Record::EndTransaction(*ended)),
            _ => None,
        }
    }

    fn first_command() -> Option<Request> {
        Some(Request { caller: Caller::default(), body: Body::ForgetMissingTopics })
    }

    fn retire(&self, machine: &GroupCoordinator) {
        self.retired.lock().add(machine.counters());
    }

    fn unload(machine: &GroupCoordinator) -> Vec<Answer<Response>> {
        machine.unload()
    }
}

fn group_id(record: &Record) -> Option<&str> {
    match record {
        Record::OffsetCommit { key, .. } | Record::TransactionalOffset { key, .. } => {
            Some(&key.group)
        }
        Record::GroupMetadata { key, .. } => Some(&key.group),
        Record::Consumer(record) => Some(record.group_id()),
        Record::Share(record) => Some(record.group_id()),
        Record::Streams(record) => Some(record.group_id()),
        Record::EndTransaction(_) | Record::Unknown { .. } => None,
    }
}
