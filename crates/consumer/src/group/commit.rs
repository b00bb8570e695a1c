//! Sends OffsetCommit requests, both for group members and for consumers with manual assignment.

use ottla_client_core::admin::OffsetAndMetadata;
use ottla_client_core::cluster::{MetadataImage, Topics};
use ottla_client_core::{ApiError, Cluster, Error, TopicPartition, by_topic};
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::{OffsetCommitRequest, OffsetCommitResponse};
use ottla_wire::{ErrorCode, Uuid};

use super::heartbeat::rejoin_reason_of;
use super::{Membership, RejoinReason};
use crate::config::GroupProtocol;

/// The first version that uses topic IDs, which prevents committing offsets to a topic that was
/// recreated with the same name. Used only if all topic IDs are known.
const TOPIC_IDS_MIN_VERSION: i16 = 10;

/// Commits offsets. Retriable errors are retried until `default.api.timeout.ms` has passed; missing topics are
/// retriable only with `waits_for_topics`.
pub(crate) async fn commit(
    cluster: &Cluster,
    membership: &Membership,
    offsets: &[(TopicPartition, OffsetAndMetadata)],
    waits_for_topics: bool,
) -> Result<(), Error> {
    if offsets.is_empty() {
        return Ok(());
    }
    let target = membership.target();
    let mut topics: Vec<OffsetCommitRequestTopic> = by_topic(offsets.iter().cloned(), partition)
        .into_iter()
        .map(|(name, partitions)| OffsetCommitRequestTopic {
            name,
            partitions,
            ..OffsetCommitRequestTopic::default()
        })
        .collect();
    let mut retry = cluster.retry("OffsetCommit");
    loop {
        // With the consumer protocol the member epoch may have changed since the last attempt.
        let metadata = membership.committer().ok_or(Error::CommitFailed)?;
        let max_version = if fill_topic_ids(&mut topics, &cluster.metadata()) {
            TOPIC_IDS_MIN_VERSION
        } else {
            TOPIC_IDS_MIN_VERSION - 1
        };
        let build = |version| OffsetCommitRequest {
            group_id: metadata.group_id.clone(),
            generation_id_or_member_epoch: metadata.generation,
            member_id: metadata.member_id.clone(),
            group_instance_id: metadata.instance_id.clone().filter(|_| version >= 7),
            topics: topics.clone(),
            ..OffsetCommitRequest::default()
        };
        let attempt = cluster.attempt(&target, &(2..=max_version), &build, None).await;
        let checked = attempt.and_then(|(response, _)| check(&response));
        let Err(error) = checked else { return Ok(()) };
        let is_classic = membership.protocol == GroupProtocol::Classic;
        match rejoin_reason_of(&error) {
            Some(reason) if is_classic => {
                membership.require_rejoin(&metadata, reason);
                return Err(if reason == RejoinReason::UnknownMember {
                    Error::CommitFailed
                } else {
                    error
                });
            }
            // The next heartbeat fails with the same error and ends the membership.
            Some(_) => return Err(Error::CommitFailed),
            None if error.code() == Some(ErrorCode::StaleMemberEpoch) => {
                // The heartbeat response with the new epoch is on its way, unless the member was fenced.
                if membership.metadata().generation < 0 {
                    return Err(Error::CommitFailed);
                }
                retry.pause(error).await?;
            }
            None => {
                match error.code() {
                    Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId)
                        if !waits_for_topics =>
                    {
                        return Err(error);
                    }
                    Some(ErrorCode::UnknownTopicOrPartition) => {}
                    Some(ErrorCode::UnknownTopicId) => refresh_topic_ids(cluster, &topics).await,
                    _ => cluster.invalidate_on_error(&target, &error),
                }
                retry.again(error).await?;
            }
        }
    }
}

fn check(response: &OffsetCommitResponse) -> Result<(), Error> {
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let rejected = partitions.find(|partition| partition.error_code != 0);
    Ok(ApiError::check(rejected.map_or(0, |partition| partition.error_code), None)?)
}

/// Fills in topic IDs from the metadata and returns whether all of them are known.
fn fill_topic_ids(topics: &mut [OffsetCommitRequestTopic], image: &MetadataImage) -> bool {
    for topic in &mut *topics {
        topic.topic_id = image.topic(&topic.name).map_or(Uuid::ZERO, |known| known.topic_id);
    }
    topics.iter().all(|topic| topic.topic_id != Uuid::ZERO)
}

/// Requests metadata for unknown topic IDs. If that fails, so does the next commit attempt.
async fn refresh_topic_ids(cluster: &Cluster, topics: &[OffsetCommitRequestTopic]) {
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    if let Err(error) = cluster.refresh_once(Topics::Named { names: &names, create: false }).await {
        tracing::debug!(%error, "metadata request for topic ids failed");
    }
}

fn partition(partition_index: i32, committed: OffsetAndMetadata) -> OffsetCommitRequestPartition {
    OffsetCommitRequestPartition {
        partition_index,
        committed_offset: committed.offset,
        committed_leader_epoch: committed.leader_epoch.unwrap_or(-1),
        committed_metadata: Some(committed.metadata),
        ..OffsetCommitRequestPartition::default()
    }
}
