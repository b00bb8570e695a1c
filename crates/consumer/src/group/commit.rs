//! Sends OffsetCommit requests, both for group members and for consumers with manual assignment.

use ottla_client_core::admin::{OffsetAndMetadata, TopicOffset};
use ottla_client_core::{ApiError, Cluster, Error, Target};
use ottla_wire::ErrorCode;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::{OffsetCommitRequest, OffsetCommitResponse};

use super::heartbeat::rejoin_reason_of;
use super::{GroupMetadata, Membership, RejoinReason};
use crate::config::GroupProtocol;

/// The first version that uses topic IDs.
const TOPIC_IDS_MIN_VERSION: i16 = 10;

/// Commits offsets. Retriable errors are retried until `default.api.timeout.ms` has passed; missing topics are
/// retriable only with `waits_for_topics`. Offsets of a topic that was deleted and created again are
/// left out.
pub(crate) async fn commit(
    cluster: &Cluster,
    membership: &Membership,
    mut offsets: Vec<TopicOffset>,
    waits_for_topics: bool,
) -> Result<(), Error> {
    let target = membership.target();
    let mut retry = cluster.retry("OffsetCommit");
    while !offsets.is_empty() {
        // With the consumer protocol the member epoch may have changed since the last attempt.
        let metadata = membership.committer().ok_or(Error::CommitFailed)?;
        let Err(error) = attempt(cluster, &target, &metadata, &offsets).await else { break };
        if error.code() == Some(ErrorCode::UnknownTopicId)
            && remove_replaced(cluster, &mut offsets).await
        {
            continue;
        }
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
                    Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId) => {}
                    _ => cluster.invalidate_on_error(&target, &error),
                }
                retry.again(error).await?;
            }
        }
    }
    Ok(())
}

async fn attempt(
    cluster: &Cluster,
    target: &Target,
    metadata: &GroupMetadata,
    offsets: &[TopicOffset],
) -> Result<(), Error> {
    let connection = cluster.connection(target).await?;
    let topics = TopicOffset::by_topic(offsets, &cluster.metadata(), partition);
    let ids: Vec<_> = topics.keys().cloned().collect();
    let version = cluster
        .version_for_offsets::<OffsetCommitRequest>(
            &connection,
            2..=TOPIC_IDS_MIN_VERSION,
            TOPIC_IDS_MIN_VERSION,
            &ids,
        )
        .await?;
    let topics =
        topics.into_iter().map(|((name, topic_id), partitions)| OffsetCommitRequestTopic {
            name: name.to_string(),
            topic_id,
            partitions,
            ..OffsetCommitRequestTopic::default()
        });
    let request = OffsetCommitRequest {
        group_id: metadata.group_id.clone(),
        generation_id_or_member_epoch: metadata.generation,
        member_id: metadata.member_id.clone(),
        group_instance_id: metadata.instance_id.clone().filter(|_| version >= 7),
        topics: topics.collect(),
        ..OffsetCommitRequest::default()
    };
    check(&connection.call(&request, version, cluster.config().request_timeout).await?)
}

fn check(response: &OffsetCommitResponse) -> Result<(), Error> {
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let rejected = partitions.find(|partition| partition.error_code != 0);
    Ok(ApiError::check(rejected.map_or(0, |partition| partition.error_code), None)?)
}

/// Refreshes the metadata, and removes the offsets of topics that were deleted and created again.
/// Returns whether there were any.
async fn remove_replaced(cluster: &Cluster, offsets: &mut Vec<TopicOffset>) -> bool {
    let mut topics: Vec<_> = offsets.iter().map(TopicOffset::topic).collect();
    topics.dedup();
    // If this fails, so does the next commit attempt.
    let replaced = cluster.replaced_topics(&topics).await.unwrap_or_default();
    for (topic, _) in &replaced {
        tracing::warn!(%topic, "offsets of a deleted topic are not committed for the new topic of the same name");
    }
    offsets.retain(|offset| !replaced.contains(&offset.topic()));
    !replaced.is_empty()
}

fn partition(partition_index: i32, committed: &OffsetAndMetadata) -> OffsetCommitRequestPartition {
    OffsetCommitRequestPartition {
        partition_index,
        committed_offset: committed.offset,
        committed_leader_epoch: committed.leader_epoch.unwrap_or(-1),
        committed_metadata: Some(committed.metadata.clone()),
        ..OffsetCommitRequestPartition::default()
    }
}
