//! Handles OffsetCommit.
//!
//! - v2 to v4 carry a retention time.
//! - v6 adds leader epochs.
//! - v7 adds static members.
//! - v9 returns `GROUP_ID_NOT_FOUND` instead of `ILLEGAL_GENERATION` for an unknown group.
//! - v10 uses topic IDs.
//!
//! A consumer with manually assigned partitions commits with generation -1, and its group does not
//! have to exist.

use ottla_state_machine::{Decision, Millis, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use ottla_wire::messages::{OffsetCommitRequest, OffsetCommitResponse, OffsetCommitValue};

use crate::coordinator::{GroupCoordinator, SoftStateUpdate};
use crate::group::{CommitPermit, Group, GroupCounters};
use crate::record::Record;
use crate::request::{Caller, Response};

const FIRST_VERSION_WITH_NOT_FOUND: i16 = 9;

impl GroupCoordinator {
    pub(crate) fn commit_offsets(
        &self,
        token: Token,
        caller: &Caller,
        request: OffsetCommitRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let permitted = self
            .validate_commit(caller, &request)
            .and_then(|permit| self.check_partitions(&permit, &request.topics).map(|()| permit));
        let permit = match permitted {
            Ok(permit) => permit,
            Err(error) => {
                return Decision::answer(
                    token,
                    build_response(error_topics(request.topics, error)),
                );
            }
        };
        let committed_at = self.wall_time(now);
        let expires_at = match request.retention_time_ms {
            -1 => -1,
            retention_ms => committed_at.saturating_add(retention_ms),
        };
        let mut decision = Decision::nothing();
        decision.touches.extend(self.soft_state_update(&permit, &request.group_id, now));
        let OffsetCommitRequest { group_id, topics, .. } = request;
        let (records, topics) =
            self.commit(&group_id, topics, CommitTimes { committed_at, expires_at });
        let counters =
            GroupCounters { offset_commits: records.len() as u64, ..GroupCounters::default() };
        decision.touches.extend(SoftStateUpdate::add_counters(counters));
        decision.records = records;
        decision.and_answer(token, build_response(topics))
    }

    /// Returns the records and per-partition responses for a validated commit.
    pub(super) fn commit(
        &self,
        group_id: &str,
        topics: Vec<OffsetCommitRequestTopic>,
        times: CommitTimes,
    ) -> (Vec<Record>, Vec<OffsetCommitResponseTopic>) {
        let mut records = Vec::new();
        let mut results = Vec::with_capacity(topics.len());
        for topic in topics {
            let history = self.metadata().mirror_history(&topic.name);
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for partition in &topic.partitions {
                let metadata = partition.committed_metadata.as_deref().unwrap_or_default();
                if self.is_too_large(metadata) {
                    partitions.push(outcome(partition, ErrorCode::OffsetMetadataTooLarge));
                    continue;
                }
                partitions.push(outcome(partition, ErrorCode::None));
                let index = partition.partition_index;
                let stored = || self.offsets().get(group_id, &topic.name, index);
                let stamp = history.stamp_commit(partition, stored);
                let value = OffsetCommitValue {
                    offset: partition.committed_offset,
                    leader_epoch: partition.committed_leader_epoch,
                    metadata: metadata.to_owned(),
                    commit_timestamp: times.committed_at,
                    expire_timestamp: times.expires_at,
                    topic_id: topic.topic_id,
                    unknown_tagged_fields: stamp.into_iter().collect(),
                };
                records.push(Record::offset(group_id, &topic.name, index, value));
            }
            results.push(response_topic(topic, partitions));
        }
        (records, results)
    }

    fn validate_commit(
        &self,
        caller: &Caller,
        request: &OffsetCommitRequest,
    ) -> Result<CommitPermit<'_>, ErrorCode> {
        match self.group(&request.group_id) {
            Some(group) => group.validate_commit(request, caller.api_version),
            None if request.generation_id_or_member_epoch < 0 => Ok(CommitPermit::default()),
            None if caller.api_version >= FIRST_VERSION_WITH_NOT_FOUND => {
                Err(ErrorCode::GroupIdNotFound)
            }
            None => Err(ErrorCode::IllegalGeneration),
        }
    }

    /// Validates all partitions. The whole request fails if it includes any partition that the
    /// member may not commit. Partitions with oversized metadata are skipped here and rejected
    /// individually.
    pub(super) fn check_partitions(
        &self,
        permit: &CommitPermit<'_>,
        topics: &[OffsetCommitRequestTopic],
    ) -> Result<(), ErrorCode> {
        for topic in topics {
            let topic_id = self.metadata().id_of(&topic.name);
            for partition in &topic.partitions {
                let metadata = partition.committed_metadata.as_deref().unwrap_or_default();
                if !self.is_too_large(metadata) {
                    permit.check(&topic.name, topic_id, partition.partition_index)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the soft state change for a commit, which creates a simple group or renews the
    /// member's session.
    fn soft_state_update(
        &self,
        permit: &CommitPermit<'_>,
        group_id: &str,
        now: MonotonicMillis,
    ) -> Option<SoftStateUpdate> {
        match (self.group(group_id), permit.session) {
            (None, _) => Some(SoftStateUpdate::put_group(Group::simple(group_id.to_owned(), None))),
            (Some(_), Some(member)) => Some(SoftStateUpdate::renew_session(group_id, member, now)),
            (Some(_), None) => None,
        }
    }

    /// Checks the metadata size limit, which Kafka measures in Java characters (UTF-16 code units).
    fn is_too_large(&self, metadata: &str) -> bool {
        let units_max = usize::try_from(self.config().offset_metadata_max_bytes).unwrap_or(0);
        metadata.len() > units_max && metadata.encode_utf16().count() > units_max
    }
}

/// The wall-clock time of a commit and its explicit expiration time (-1 if it has none).
#[derive(Clone, Copy)]
pub(super) struct CommitTimes {
    pub(super) committed_at: Millis,
    pub(super) expires_at: Millis,
}

fn build_response(topics: Vec<OffsetCommitResponseTopic>) -> Response {
    Response::OffsetCommit(OffsetCommitResponse { topics, ..OffsetCommitResponse::default() })
}

/// Builds a response with the same error for every partition.
pub(super) fn error_topics(
    topics: Vec<OffsetCommitRequestTopic>,
    error: ErrorCode,
) -> Vec<OffsetCommitResponseTopic> {
    let reject = |topic: OffsetCommitRequestTopic| {
        let partitions =
            topic.partitions.iter().map(|partition| outcome(partition, error)).collect();
        response_topic(topic, partitions)
    };
    topics.into_iter().map(reject).collect()
}

fn response_topic(
    topic: OffsetCommitRequestTopic,
    partitions: Vec<OffsetCommitResponsePartition>,
) -> OffsetCommitResponseTopic {
    OffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions,
        ..OffsetCommitResponseTopic::default()
    }
}

fn outcome(
    partition: &OffsetCommitRequestPartition,
    error: ErrorCode,
) -> OffsetCommitResponsePartition {
    OffsetCommitResponsePartition {
        partition_index: partition.partition_index,
        error_code: error.code(),
        ..OffsetCommitResponsePartition::default()
    }
}
