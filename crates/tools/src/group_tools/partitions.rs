//! Looks up partitions, their log offsets and a group's committed offsets.

use std::collections::HashMap;

use ottla_client::TopicPartition;
use ottla_client::admin::{
    Admin, CommittedOffset, IsolationLevel, OffsetSpec, PartitionDescription, TopicRef,
};

use super::error::GroupCommandError;

/// The maximum number of partitions per describe response.
const PAGE_SIZE: i32 = 2_000;

/// Returns the partitions of each topic. Errors, including an unknown topic, are converted with
/// `fail`.
pub(crate) async fn describe(
    admin: &Admin,
    topics: impl Iterator<Item = &str>,
    fail: fn(ottla_client::Error) -> GroupCommandError,
) -> Result<Vec<(String, Vec<PartitionDescription>)>, GroupCommandError> {
    let mut names: Vec<TopicRef> = topics.map(|topic| TopicRef::Name(topic.to_owned())).collect();
    names.sort();
    names.dedup();
    let mut described = Vec::new();
    for (_, topic) in admin.describe_topics(&names, PAGE_SIZE).await.map_err(fail)? {
        let topic = topic.map_err(|error| fail(error.into()))?;
        described.push((topic.name, topic.partitions));
    }
    Ok(described)
}

/// Lists offsets for the given partitions. Fails if any of them cannot be retrieved.
pub(crate) async fn offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<HashMap<TopicPartition, i64>, GroupCommandError> {
    let queries: Vec<_> = partitions.iter().map(|key| (key.clone(), spec)).collect();
    let results = admin
        .list_offsets(&queries, IsolationLevel::ReadUncommitted)
        .await
        .map_err(GroupCommandError::wrapped)?;
    let mut offsets = HashMap::new();
    for (key, response) in results {
        offsets.insert(key, response.map_err(GroupCommandError::wrapped)?.offset);
    }
    Ok(offsets)
}

/// Returns a group's committed offsets by partition.
pub(crate) async fn committed(
    admin: &Admin,
    group: &str,
) -> Result<HashMap<TopicPartition, CommittedOffset>, GroupCommandError> {
    let results =
        admin.list_group_offsets(group, None).await.map_err(GroupCommandError::wrapped)?;
    let mut committed = HashMap::new();
    for (key, response) in results {
        if let Some(offset) = response.map_err(GroupCommandError::wrapped)? {
            committed.insert(key, offset);
        }
    }
    Ok(committed)
}

/// Parses `topic:0,1,2`.
pub(crate) fn parse(argument: &str) -> Result<Vec<TopicPartition>, GroupCommandError> {
    let parts: Vec<&str> = argument.trim_end_matches(':').split(':').collect();
    let [topic, partitions] = parts[..] else {
        return Err(GroupCommandError::Usage(format!(
            "Invalid topic arg '{argument}', expected topic name and partitions"
        )));
    };
    let partition = |text: &str| {
        let index = text.parse().map_err(|_| {
            GroupCommandError::Usage(format!(
                "Invalid partition '{text}' specified in topic arg '{argument}''"
            ))
        });
        index.map(|index| TopicPartition::new(topic, index))
    };
    partitions.trim_end_matches(',').split(',').map(partition).collect()
}
