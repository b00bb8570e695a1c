//! Topic record counts, and the features and states of topics.

pub mod controller;
pub mod features;

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::{join_all, try_join};
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::cluster::TopicMetadata;
use ottla_client::{Admin, Error, TopicPartition};

use crate::timeouts::{by_leader, with_timeout};

/// Returns true for Kafka's internal topics, the audit log, and the default state topics of the
/// registry, SQL and Connect.
#[must_use]
pub fn is_internal(topic: &TopicMetadata) -> bool {
    topic.is_internal || has_internal_name(&topic.name)
}

/// Returns true if a topic's name alone shows that it [is internal](is_internal).
#[must_use]
pub fn has_internal_name(name: &str) -> bool {
    const SERVICE_TOPICS: [&str; 5] =
        [ottla_audit::TOPIC, "_schemas", "connect-configs", "connect-offsets", "connect-status"];
    SERVICE_TOPICS.contains(&name)
        || ["__", "_confluent"].iter().any(|prefix| name.starts_with(prefix))
}

/// Returns all of a topic's partitions.
pub fn all_partitions(topic: &TopicMetadata) -> impl Iterator<Item = TopicPartition> {
    let indexes = topic.partitions.iter().map(|partition| partition.partition);
    indexes.map(|index| TopicPartition::new(Arc::clone(&topic.name), index))
}

/// Returns the partitions that have a leader. A request for a leaderless partition would block
/// until an election.
pub fn online_partitions(topic: &TopicMetadata) -> impl Iterator<Item = TopicPartition> {
    let led = topic.partitions.iter().filter(|partition| partition.leader.is_some());
    led.map(|partition| TopicPartition::new(Arc::clone(&topic.name), partition.partition))
}

/// Returns the range from log start offset to high watermark for each partition whose leader
/// reports both.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, Range<i64>>, Error> {
    let fetch = |spec| async move {
        let queries: Vec<_> =
            partitions.iter().map(|partition| (partition.clone(), spec)).collect();
        let results = admin.list_offsets(&queries, IsolationLevel::ReadUncommitted).await?;
        let reported =
            results.into_iter().filter_map(|(key, response)| Some((key, response.ok()?.offset)));
        Ok::<HashMap<_, _>, Error>(reported.collect())
    };
    let (starts, ends) = try_join(fetch(OffsetSpec::Earliest), fetch(OffsetSpec::Latest)).await?;
    let range = |(partition, start): (TopicPartition, i64)| {
        let end = *ends.get(&partition)?;
        Some((partition, start..end.max(start)))
    };
    Ok(starts.into_iter().filter_map(range).collect())
}

/// Like [`offsets`], but omits partitions whose leaders do not respond in time.
pub async fn offsets_with_timeout(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> BTreeMap<TopicPartition, Range<i64>> {
    let batches = by_leader(admin, partitions.to_vec(), |partition| partition);
    let requests = batches.values().map(|batch| with_timeout("ListOffsets", offsets(admin, batch)));
    join_all(requests).await.into_iter().flatten().flatten().collect()
}

/// Sums per-partition values by topic.
pub fn sum_by_topic(
    values: impl IntoIterator<Item = (TopicPartition, i64)>,
) -> HashMap<Arc<str>, i64> {
    let mut sums = HashMap::new();
    for (partition, value) in values {
        *sums.entry(partition.topic).or_default() += value;
    }
    sums
}
