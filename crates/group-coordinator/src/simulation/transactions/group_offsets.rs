//! Simulates a group's offset commits on a coordinator. A real log mirrors the coordinator's
//! partition and validates producer state.

use std::collections::{BTreeMap, BTreeSet};

use ottla_log::{Verification, VerificationGuard};
use ottla_wire::ErrorCode;
use ottla_wire::messages::TxnOffsetCommitRequest;
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::records::{EndedTransaction, ProducerIdAndEpoch};

use super::partition_log::{PartitionLog, ProducerBatch};
use super::producer::Tag;
use crate::harness::{GROUP, Harness, code};
use crate::{Body, Config, Record, Response};

/// Result of an offset commit.
pub(super) enum WriteOutcome {
    Done,
    /// The broker crashed or is waiting for replication, so the commit may or may not be in the
    /// log.
    Unknown,
    Rejected(ErrorCode),
}

pub(super) struct GroupOffsets {
    pub(super) harness: Harness,
    /// A real partition log that mirrors the records and validates their producers.
    mirror: PartitionLog,
    /// Number of the coordinator's records that have been appended to `mirror`.
    mirrored: usize,
    crashes: usize,
    /// Summary of these records.
    ledger: Ledger,
}

/// Transactions in the log.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub(super) open: BTreeMap<i64, BTreeSet<(u64, Tag)>>,
    pub(super) committed: BTreeSet<Tag>,
    pub(super) aborted: BTreeSet<Tag>,
    /// The last committed transaction for each transactional ID. Its number is also that ID's
    /// committed offset.
    latest: BTreeMap<u64, Tag>,
}

impl GroupOffsets {
    pub(super) fn new() -> Self {
        let harness = Harness::new(Config::default());
        let mut mirror = PartitionLog::new(harness.now.0);
        mirror.lags = true;
        Self { harness, mirror, mirrored: 0, crashes: 0, ledger: Ledger::default() }
    }

    pub(super) fn advance(&mut self, duration_ms: i32) {
        self.harness.advance(duration_ms);
        self.mirror.set_now(self.harness.now.0);
        self.sync_mirror();
    }

    pub(super) fn depose(&mut self, kept: usize) {
        self.harness.change_leader(kept);
        self.sync_mirror();
    }

    /// Returns the mirrored partition log.
    pub(super) fn log(&self) -> &PartitionLog {
        &self.mirror
    }

    /// Returns a guard for verification with the transaction coordinator, or `None` if the
    /// transaction is already open on this partition.
    pub(super) fn verify(&mut self, producer: ProducerIdAndEpoch) -> Option<VerificationGuard> {
        self.mirror.verify(&sent(producer), false)
    }

    /// Commits the transaction's number as the offset for its transactional ID.
    pub(super) fn write(
        &mut self,
        producer: ProducerIdAndEpoch,
        written: (u64, Tag),
        guard: Option<VerificationGuard>,
    ) -> WriteOutcome {
        let verification = Verification::Required(guard);
        if let Err(code) = self.mirror.would_append(&sent(producer), verification) {
            return WriteOutcome::Rejected(code);
        }
        let (id, tag) = written;
        let token = self.harness.send_request(5, Body::TxnOffsetCommit(commit(producer, id, tag)));
        self.sync_mirror();
        match self.harness.take_response(token) {
            None => WriteOutcome::Unknown,
            Some(Response::TxnOffsetCommit(response)) => {
                match code(response.topics[0].partitions[0].error_code) {
                    ErrorCode::None => WriteOutcome::Done,
                    code => WriteOutcome::Rejected(code),
                }
            }
            Some(other) => panic!("expected a commit response: {other:?}"),
        }
    }

    /// Writes a marker. Returns false if the outcome is unknown.
    pub(super) fn write_marker(&mut self, ended: EndedTransaction) -> Result<bool, ErrorCode> {
        self.mirror.would_mark(ended)?;
        let token = self.harness.send_request(0, Body::EndTransaction(ended));
        self.sync_mirror();
        Ok(self.harness.take_response(token).is_some())
    }

    /// Brings the broker's log up to date: drops truncated records and appends new ones.
    fn sync_mirror(&mut self) {
        if self.harness.crashes > self.crashes {
            self.crashes = self.harness.crashes;
            self.mirrored = self.mirrored.min(self.harness.leader_change_offset);
            self.mirror.truncate(self.mirrored as i64);
            self.ledger = Ledger::default();
            self.harness.log[..self.mirrored].iter().for_each(|record| self.ledger.apply(record));
        }
        for record in &self.harness.log[self.mirrored..] {
            append_to_mirror(&mut self.mirror, record);
            self.ledger.apply(record);
        }
        let has_new_records = self.mirrored < self.harness.log.len();
        self.mirrored = self.harness.log.len();
        if has_new_records {
            self.check_offsets();
        }
    }

    pub(super) fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Checks that each committed offset comes from the last committed transaction.
    fn check_offsets(&self) {
        let committed: BTreeMap<u64, Tag> = self
            .harness
            .machine()
            .committed_offsets()
            .map(|each| (each.partition as u64, each.offset as Tag))
            .collect();
        assert_eq!(committed, self.ledger.latest);
    }

    /// Checks that no transaction is open.
    pub(super) fn check_quiescent(&self) {
        let open = &self.ledger.open;
        assert!(open.is_empty(), "open transactions remain: {open:?}");
        let machine = self.harness.machine();
        assert_eq!(
            machine.offsets().pending().for_group(GROUP).next(),
            None,
            "open transactions remain"
        );
    }
}

impl Ledger {
    fn apply(&mut self, record: &Record) {
        match record {
            Record::TransactionalOffset { producer, key, value: Some(value) } => {
                let written = (key.partition as u64, value.offset as Tag);
                self.open.entry(producer.producer_id).or_default().insert(written);
            }
            Record::EndTransaction(ended) => self.end(ended),
            other => assert!(matches!(other, Record::GroupMetadata { .. }), "{other:?}"),
        }
    }

    fn end(&mut self, ended: &EndedTransaction) {
        for (id, tag) in self.open.remove(&ended.producer.producer_id).unwrap_or_default() {
            if !ended.is_commit {
                self.aborted.insert(tag);
                continue;
            }
            let before = self.latest.insert(id, tag);
            assert!(before <= Some(tag), "id {id} went back from {before:?} to {tag}");
            self.committed.insert(tag);
        }
    }
}

/// Appends a record to the broker's log, which must accept it.
fn append_to_mirror(mirror: &mut PartitionLog, record: &Record) {
    let result = match record {
        Record::EndTransaction(ended) => mirror.write_marker(*ended),
        Record::TransactionalOffset { producer, .. } => {
            mirror.append_for_coordinator(&sent(*producer))
        }
        _ => {
            let none = sent(ProducerIdAndEpoch::NONE);
            mirror.append_for_coordinator(&ProducerBatch { is_transactional: false, ..none })
        }
    };
    result.unwrap_or_else(|code| {
        panic!("the log rejected coordinator record {record:?} with {code:?}")
    });
}

/// Describes a batch that the coordinator writes on behalf of a producer.
fn sent(producer: ProducerIdAndEpoch) -> ProducerBatch {
    ProducerBatch { producer, sequence: -1, is_transactional: true, message: 0 }
}

/// Builds a commit that uses the transaction number as the offset and the transactional ID as the
/// partition.
fn commit(producer: ProducerIdAndEpoch, id: u64, tag: Tag) -> TxnOffsetCommitRequest {
    let partition = TxnOffsetCommitRequestPartition {
        partition_index: id as i32,
        committed_offset: tag as i64,
        ..TxnOffsetCommitRequestPartition::default()
    };
    TxnOffsetCommitRequest {
        group_id: GROUP.to_owned(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        generation_id_or_member_epoch: -1,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: "topic".to_owned(),
            partitions: vec![partition],
            ..TxnOffsetCommitRequestTopic::default()
        }],
        ..TxnOffsetCommitRequest::default()
    }
}
