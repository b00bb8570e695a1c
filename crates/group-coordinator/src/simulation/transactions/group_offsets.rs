//! Simulates a group's offsets with a coordinator and a real log of the same partition, which
//! validates producers.

use std::collections::{BTreeMap, BTreeSet};

use ottla_log::{Verification, VerificationGuard};
use ottla_wire::ErrorCode;
use ottla_wire::messages::TxnOffsetCommitRequest;
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::records::{EndedTransaction, ProducerIdAndEpoch};

use super::partition_log::{PartitionLog, Sent};
use super::producer::Tag;
use crate::harness::{GROUP, Harness, code};
use crate::{Body, Config, Record, Response};

/// Result of an offset commit.
pub(super) enum Write {
    Done,
    /// The broker crashed or is waiting for replication, so the commit may or may not be in the
    /// log.
    Unknown,
    Refused(ErrorCode),
}

pub(super) struct GroupOffsets {
    pub(super) harness: Harness,
    /// A real partition log that mirrors the records and validates their producers.
    judge: PartitionLog,
    /// Number of the coordinator's records that have been appended to `judge`.
    judged: usize,
    crashes: usize,
    /// Summary of these records.
    account: Account,
}

/// Transactions in the log.
#[derive(Debug, Default)]
pub(super) struct Account {
    pub(super) open: BTreeMap<i64, BTreeSet<(u64, Tag)>>,
    pub(super) committed: BTreeSet<Tag>,
    pub(super) aborted: BTreeSet<Tag>,
    /// Last committed transaction of each transactional id, which is also its committed offset.
    latest: BTreeMap<u64, Tag>,
}

impl GroupOffsets {
    pub(super) fn new() -> Self {
        let harness = Harness::new(Config::default());
        let mut judge = PartitionLog::new(harness.now.0);
        judge.lags = true;
        Self { harness, judge, judged: 0, crashes: 0, account: Account::default() }
    }

    pub(super) fn pass(&mut self, duration_ms: i32) {
        self.harness.pass(duration_ms);
        self.judge.set_now(self.harness.now.0);
        self.judge_log();
    }

    pub(super) fn depose(&mut self, kept: usize) {
        self.harness.depose(kept);
        self.judge_log();
    }

    /// Returns the mirrored partition log.
    pub(super) fn log(&self) -> &PartitionLog {
        &self.judge
    }

    /// Returns a guard for verification with the transaction coordinator, or `None` if the
    /// transaction is already open on this partition.
    pub(super) fn verify(&mut self, producer: ProducerIdAndEpoch) -> Option<VerificationGuard> {
        self.judge.verify(&sent(producer), false)
    }

    /// Commits the transaction's number as the offset of its transactional id.
    pub(super) fn write(
        &mut self,
        producer: ProducerIdAndEpoch,
        written: (u64, Tag),
        guard: Option<VerificationGuard>,
    ) -> Write {
        let verification = Verification::Required(guard);
        if let Err(code) = self.judge.would_append(&sent(producer), verification) {
            return Write::Refused(code);
        }
        let (id, tag) = written;
        let token = self.harness.ask(5, Body::TxnOffsetCommit(commit(producer, id, tag)));
        self.judge_log();
        match self.harness.answer(token) {
            None => Write::Unknown,
            Some(Response::TxnOffsetCommit(response)) => {
                match code(response.topics[0].partitions[0].error_code) {
                    ErrorCode::None => Write::Done,
                    code => Write::Refused(code),
                }
            }
            Some(other) => panic!("expected a commit response: {other:?}"),
        }
    }

    /// Writes a marker. Returns false if the outcome is unknown.
    pub(super) fn mark(&mut self, ended: EndedTransaction) -> Result<bool, ErrorCode> {
        self.judge.would_mark(ended)?;
        let token = self.harness.ask(0, Body::EndTransaction(ended));
        self.judge_log();
        Ok(self.harness.answer(token).is_some())
    }

    /// Brings the broker's log up to date: drops truncated records and appends new ones.
    fn judge_log(&mut self) {
        if self.harness.crashes > self.crashes {
            self.crashes = self.harness.crashes;
            self.judged = self.judged.min(self.harness.cut);
            self.judge.cut(self.judged as i64);
            self.account = Account::default();
            self.harness.log[..self.judged].iter().for_each(|record| self.account.take_in(record));
        }
        for record in &self.harness.log[self.judged..] {
            judge(&mut self.judge, record);
            self.account.take_in(record);
        }
        let has_news = self.judged < self.harness.log.len();
        self.judged = self.harness.log.len();
        if has_news {
            self.check_offsets();
        }
    }

    pub(super) fn account(&self) -> &Account {
        &self.account
    }

    /// Checks that each committed offset is that of the last committed transaction.
    fn check_offsets(&self) {
        let committed: BTreeMap<u64, Tag> = self
            .harness
            .machine()
            .committed_offsets()
            .map(|each| (each.partition as u64, each.offset as Tag))
            .collect();
        assert_eq!(committed, self.account.latest);
    }

    /// Checks that no transaction is open.
    pub(super) fn check_rest(&self) {
        let open = &self.account.open;
        assert!(open.is_empty(), "open transactions remain: {open:?}");
        let machine = self.harness.machine();
        assert_eq!(
            machine.offsets().pending().of_group(GROUP).next(),
            None,
            "open transactions remain"
        );
    }
}

impl Account {
    fn take_in(&mut self, record: &Record) {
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
fn judge(judge: &mut PartitionLog, record: &Record) {
    let judged = match record {
        Record::EndTransaction(ended) => judge.mark(*ended),
        Record::TransactionalOffset { producer, .. } => {
            judge.append_for_coordinator(&sent(*producer))
        }
        _ => {
            let none = sent(ProducerIdAndEpoch::NONE);
            judge.append_for_coordinator(&Sent { is_transactional: false, ..none })
        }
    };
    judged.unwrap_or_else(|code| {
        panic!("the log rejected coordinator record {record:?} with {code:?}")
    });
}

/// Describes a batch that the coordinator writes on behalf of a producer.
fn sent(producer: ProducerIdAndEpoch) -> Sent {
    Sent { producer, sequence: -1, is_transactional: true, message: 0 }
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
