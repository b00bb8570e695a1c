//! Handles TxnOffsetCommit and the transaction markers that commit or abort its offsets.
//!
//! - v3 adds the member ID and generation.
//! - v4 and v5 implement KIP-890.
//! - v6 uses topic IDs, which the broker resolves, and adds two error codes (KIP-1319).
//!
//! This module validates only the group member. The transaction coordinator and the log validate
//! the producer. The records are the same as for OffsetCommit, but are written in a transactional
//! batch and remain pending until the marker arrives.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::offset_commit_response::OffsetCommitResponseTopic;
use ottla_wire::messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic;
use ottla_wire::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use ottla_wire::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use ottla_wire::records::{EndedTransaction, ProducerIdAndEpoch};

use super::commit::{CommitTimes, error_topics};
use crate::coordinator::{GroupCoordinator, SoftStateUpdate};
use crate::group::{Group, GroupCounters};
use crate::record::Record;
use crate::request::{Caller, Response};

/// First version in which producers understand `GROUP_ID_NOT_FOUND` and `STALE_MEMBER_EPOCH`
/// (KIP-1319). Older producers get `ILLEGAL_GENERATION` for both.
const FIRST_VERSION_WITH_GROUP_ERRORS: i16 = 6;

impl GroupCoordinator {
    pub(crate) fn commit_transactional_offsets(
        &self,
        token: Token,
        caller: &Caller,
        mut request: TxnOffsetCommitRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let topics: Vec<_> = std::mem::take(&mut request.topics).into_iter().map(plain).collect();
        let mut decision = Decision::nothing();
        match self.validate_transactional_commit(&request, &topics) {
            Ok(update) => decision.touches.extend(update),
            Err(error) => {
                let error = match error {
                    ErrorCode::GroupIdNotFound | ErrorCode::StaleMemberEpoch
                        if caller.api_version < FIRST_VERSION_WITH_GROUP_ERRORS =>
                    {
                        ErrorCode::IllegalGeneration
                    }
                    error => error,
                };
                return Decision::answer(token, build_response(error_topics(topics, error)));
            }
        }
        let TxnOffsetCommitRequest { group_id, producer_id, producer_epoch, .. } = request;
        let producer = ProducerIdAndEpoch { producer_id, producer_epoch };
        let times = CommitTimes { committed_at: self.wall_time(now), expires_at: -1 };
        let (records, topics) = self.commit(&group_id, topics, times);
        let counters =
            GroupCounters { offset_commits: records.len() as u64, ..GroupCounters::default() };
        decision.touches.extend(SoftStateUpdate::add_counters(counters));
        let in_transaction = |record: Record| record.in_transaction(producer);
        decision.records = records.into_iter().map(in_transaction).collect();
        decision.and_answer(token, build_response(topics))
    }

    fn validate_transactional_commit(
        &self,
        request: &TxnOffsetCommitRequest,
        topics: &[OffsetCommitRequestTopic],
    ) -> Result<Option<SoftStateUpdate>, ErrorCode> {
        let Some(group) = self.group(&request.group_id) else {
            return match request.generation_id_or_member_epoch {
                ..0 => Ok(Some(SoftStateUpdate::put_group(Group::simple(
                    request.group_id.clone(),
                    None,
                )))),
                0.. => Err(ErrorCode::GroupIdNotFound),
            };
        };
        let permit = group.validate_transactional_commit(request)?;
        self.check_partitions(&permit, topics)?;
        Ok(None)
    }

    pub(crate) fn end_transaction(&self, token: Token, ended: EndedTransaction) -> Decision<Self> {
        let mut decision = Decision::answer(token, Response::TransactionEnded);
        decision.records.push(Record::EndTransaction(ended));
        decision
    }
}

/// Converts a topic's partitions to the OffsetCommit format.
fn plain(topic: TxnOffsetCommitRequestTopic) -> OffsetCommitRequestTopic {
    let partitions = topic.partitions.into_iter().map(|partition| OffsetCommitRequestPartition {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        committed_metadata: partition.committed_metadata,
        ..OffsetCommitRequestPartition::default()
    });
    OffsetCommitRequestTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
        ..OffsetCommitRequestTopic::default()
    }
}

fn build_response(topics: Vec<OffsetCommitResponseTopic>) -> Response {
    let transactional = |topic: OffsetCommitResponseTopic| TxnOffsetCommitResponseTopic {
        partitions: topic
            .partitions
            .into_iter()
            .map(|partition| TxnOffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: partition.error_code,
                ..TxnOffsetCommitResponsePartition::default()
            })
            .collect(),
        name: topic.name,
        topic_id: topic.topic_id,
        ..TxnOffsetCommitResponseTopic::default()
    };
    let topics = topics.into_iter().map(transactional).collect();
    Response::TxnOffsetCommit(TxnOffsetCommitResponse {
        topics,
        ..TxnOffsetCommitResponse::default()
    })
}

#[cfg(test)]
mod tests;
