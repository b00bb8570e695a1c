//! Offset commits by simulated consumers, and a model of the offsets that the log must hold.
//!
//! Transactions follow KIP-447: the member commits the offsets, and the partition's next owner
//! reads them only after the transaction has ended. Producer validation is covered by the
//! transaction simulation.

use std::collections::BTreeMap;

use ottla_wire::ErrorCode;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_wire::messages::offset_fetch_response::OffsetFetchResponsePartition;
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::messages::{OffsetCommitRequest, OffsetFetchRequest, TxnOffsetCommitRequest};
use ottla_wire::records::{EndedTransaction, ProducerIdAndEpoch};

use crate::harness::{GROUP, code};
use crate::{Body, GroupCoordinator, Record, Response};

const COMMIT_VERSION: i16 = 9;
const TRANSACTIONAL_VERSION: i16 = 5;
const FETCH_VERSION: i16 = 7;

/// A member's positions in a topic.
#[derive(Clone, Debug)]
pub(super) struct Commit {
    pub(super) topic: &'static str,
    pub(super) member_id: String,
    pub(super) instance_id: Option<String>,
    pub(super) generation: i32,
    pub(super) positions: BTreeMap<i32, i64>,
}

impl Commit {
    /// Returns the API version and request for a plain commit, or for a transactional commit if
    /// `producer` is set.
    pub(super) fn request(&self, producer: Option<ProducerIdAndEpoch>) -> (i16, Body) {
        match producer {
            None => (COMMIT_VERSION, Body::OffsetCommit(self.plain())),
            Some(producer) => {
                (TRANSACTIONAL_VERSION, Body::TxnOffsetCommit(self.transactional(producer)))
            }
        }
    }

    fn plain(&self) -> OffsetCommitRequest {
        let partition = |(partition, position): (&i32, &i64)| OffsetCommitRequestPartition {
            partition_index: *partition,
            committed_offset: *position,
            ..OffsetCommitRequestPartition::default()
        };
        OffsetCommitRequest {
            group_id: GROUP.to_owned(),
            generation_id_or_member_epoch: self.generation,
            member_id: self.member_id.clone(),
            group_instance_id: self.instance_id.clone(),
            topics: vec![OffsetCommitRequestTopic {
                name: self.topic.to_owned(),
                partitions: self.positions.iter().map(partition).collect(),
                ..OffsetCommitRequestTopic::default()
            }],
            ..OffsetCommitRequest::default()
        }
    }

    fn transactional(&self, producer: ProducerIdAndEpoch) -> TxnOffsetCommitRequest {
        let partition = |(partition, position): (&i32, &i64)| TxnOffsetCommitRequestPartition {
            partition_index: *partition,
            committed_offset: *position,
            ..TxnOffsetCommitRequestPartition::default()
        };
        TxnOffsetCommitRequest {
            transactional_id: format!("id-{}", producer.producer_id),
            group_id: GROUP.to_owned(),
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            generation_id_or_member_epoch: self.generation,
            member_id: self.member_id.clone(),
            group_instance_id: self.instance_id.clone(),
            topics: vec![TxnOffsetCommitRequestTopic {
                name: self.topic.to_owned(),
                partitions: self.positions.iter().map(partition).collect(),
                ..TxnOffsetCommitRequestTopic::default()
            }],
            ..TxnOffsetCommitRequest::default()
        }
    }
}

/// Builds the OffsetFetch request with `require_stable` that a consumer sends before it starts
/// consuming (KIP-447).
pub(super) fn fetch(topic: &str, partitions: impl IntoIterator<Item = i32>) -> (i16, Body) {
    let topic = OffsetFetchRequestTopic {
        name: topic.to_owned(),
        partition_indexes: partitions.into_iter().collect(),
        ..OffsetFetchRequestTopic::default()
    };
    let request = OffsetFetchRequest {
        group_id: GROUP.to_owned(),
        topics: Some(vec![topic]),
        require_stable: true,
        ..OffsetFetchRequest::default()
    };
    (FETCH_VERSION, Body::OffsetFetch(request))
}

/// Returns the fetched offsets by partition, with `None` where an open transaction may change the
/// offset.
pub(super) fn fetched(response: &Response) -> BTreeMap<i32, Option<i64>> {
    let Response::OffsetFetch(response) = response else { panic!("{response:?}") };
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let offset = |partition: &OffsetFetchResponsePartition| match code(partition.error_code) {
        ErrorCode::None => Some(partition.committed_offset.max(0)),
        ErrorCode::UnstableOffsetCommit => None,
        other => panic!("unexpected error {other:?}"),
    };
    partitions.map(|partition| (partition.partition_index, offset(partition))).collect()
}

/// Returns the first partition's error code, which is the same for all partitions.
pub(super) fn error_of(response: &Response) -> ErrorCode {
    match response {
        Response::OffsetCommit(response) => code(response.topics[0].partitions[0].error_code),
        Response::TxnOffsetCommit(response) => code(response.topics[0].partitions[0].error_code),
        other => panic!("expected a commit response: {other:?}"),
    }
}

/// Offsets that a client commits in a transaction.
#[derive(Clone, Debug)]
pub(super) struct Transaction {
    pub(super) positions: BTreeMap<i32, i64>,
    /// Set if the commit was acknowledged. Otherwise the transaction is aborted.
    pub(super) is_acknowledged: bool,
}

impl Transaction {
    /// Returns true if the application decides to commit, as it does for most transactions.
    pub(super) fn is_commit(&self) -> bool {
        self.is_acknowledged && self.positions.values().sum::<i64>() % 4 != 0
    }

    /// Returns the transaction's marker.
    pub(super) fn ended(&self, producer: ProducerIdAndEpoch) -> EndedTransaction {
        EndedTransaction {
            producer,
            is_commit: self.is_commit(),
            coordinator_epoch: 0,
            transaction_version: 0,
        }
    }
}

/// The highest offset that a client knows to be committed, by partition.
#[derive(Debug, Default)]
pub(super) struct AcknowledgedOffsets(BTreeMap<i32, i64>);

impl AcknowledgedOffsets {
    /// Adds acknowledged offsets.
    pub(super) fn add(&mut self, positions: &BTreeMap<i32, i64>) {
        for (partition, position) in positions {
            let known = self.0.entry(*partition).or_insert(0);
            *known = (*known).max(*position);
        }
    }

    /// Checks and adds offsets that a client has fetched, which must not be lost either.
    pub(super) fn read(&mut self, fetched: &BTreeMap<i32, Option<i64>>) {
        for (partition, offset) in fetched {
            let Some(offset) = offset else { continue };
            let known = self.0.entry(*partition).or_insert(0);
            assert!(
                offset >= known,
                "fetched offset {offset} for partition {partition}, but {known} was committed"
            );
            *known = *offset;
        }
    }
}

/// The offsets in the log, read incrementally. After a crash, the log is reread from the start.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    crashes: usize,
    read: usize,
    /// Number of times that the group has been deleted.
    pub(super) incarnations: usize,
    /// The commit record's log position and the committed offset, by partition.
    committed: BTreeMap<i32, (usize, i64)>,
    /// Like `committed`, but for each producer's open transaction.
    pending: BTreeMap<i64, BTreeMap<i32, (usize, i64)>>,
}

impl Ledger {
    /// Reads new records. A change in `crashes` means that the log may have been truncated.
    pub(super) fn read_new_records(&mut self, log: &[Record], crashes: usize) {
        if self.crashes != crashes {
            *self = Self { crashes, ..Self::default() };
        }
        log[self.read..].iter().for_each(|record| self.apply_record(record));
    }

    /// Checks that no offset was lost and that the coordinator's offsets match the log.
    pub(super) fn check(&self, acknowledged: &AcknowledgedOffsets, coordinator: &GroupCoordinator) {
        for (partition, acknowledged) in &acknowledged.0 {
            let kept = self.committed.get(partition).map_or(0, |(_, offset)| *offset);
            assert!(
                kept >= *acknowledged,
                "partition {partition} lost acknowledged offset {acknowledged}"
            );
        }
        let known: Vec<(i32, i64)> =
            coordinator.committed_offsets().map(|each| (each.partition, each.offset)).collect();
        let logged = self.committed.iter().map(|(partition, (_, offset))| (*partition, *offset));
        assert_eq!(
            known,
            logged.collect::<Vec<_>>(),
            "the coordinator's offsets should match the log"
        );
    }

    fn apply_record(&mut self, record: &Record) {
        let log_position = self.read;
        self.read += 1;
        match record {
            Record::GroupMetadata { value: None, .. } => self.incarnations += 1,
            Record::OffsetCommit { key, value: Some(value) } => {
                self.commit(key.partition, (log_position, value.offset));
            }
            Record::TransactionalOffset { producer, key, value: Some(value) } => {
                let written = self.pending.entry(producer.producer_id).or_default();
                written.insert(key.partition, (log_position, value.offset));
            }
            Record::EndTransaction(ended) => {
                let written = self.pending.remove(&ended.producer.producer_id).unwrap_or_default();
                for (partition, written) in written.into_iter().filter(|_| ended.is_commit) {
                    self.commit(partition, written);
                }
            }
            _ => {}
        }
    }

    /// Applies a commit. The later commit in the log wins, and committed offsets must never
    /// decrease.
    fn commit(&mut self, partition: i32, written: (usize, i64)) {
        let before = self.committed.get(&partition).copied();
        if before.is_none_or(|before| before.0 < written.0) {
            let is_later = before.is_none_or(|before| before.1 <= written.1);
            assert!(is_later, "partition {partition} went backward from {before:?} to {written:?}");
            self.committed.insert(partition, written);
        }
    }
}
