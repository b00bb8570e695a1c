//! Requests that fail as a whole if any of their items fails.

use std::collections::HashMap;

use ottla_client::admin::{IsolationLevel, OffsetSpec, TopicDescription, TopicRef};
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};

/// Describes a topic, including the user's authorized operations.
///
/// # Errors
/// Fails if the topic does not exist, the user may not describe it, or no broker responds.
pub async fn describe_topic(admin: &Admin, topic: &str) -> Result<TopicDescription, Error> {
    const PARTITIONS_PER_RESPONSE: i32 = 2000;
    let topics = [TopicRef::Name(topic.to_owned())];
    let described = admin.describe_topics(&topics, PARTITIONS_PER_RESPONSE).await?;
    let (_, described) = described.into_iter().next().ok_or(ErrorCode::UnknownTopicOrPartition)?;
    Ok(described?)
}

/// Returns a share group's start offsets, or the first error of any partition.
pub(super) async fn start_offsets(
    admin: &Admin,
    group: &str,
) -> Result<HashMap<TopicPartition, Option<i64>>, Error> {
    let mut offsets = HashMap::new();
    for (partition, offset) in admin.list_share_group_offsets(group, None).await? {
        offsets.insert(partition, offset?.map(|offset| offset.start_offset));
    }
    Ok(offsets)
}

/// Returns one offset for each partition, in the same order, or the first error of any partition.
pub(super) async fn offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
    isolation: IsolationLevel,
) -> Result<Vec<i64>, Error> {
    let queries: Vec<_> = partitions.iter().map(|key| (key.clone(), spec)).collect();
    let mut results: HashMap<_, _> =
        admin.list_offsets(&queries, isolation).await?.into_iter().collect();
    let mut offsets = Vec::new();
    for partition in partitions {
        offsets.push(results.remove(partition).ok_or(ErrorCode::UnknownTopicOrPartition)??.offset);
    }
    Ok(offsets)
}
