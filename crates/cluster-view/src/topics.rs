//! Record counts and sizes of topics.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::{join_all, try_join};
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::cluster::{MetadataImage, TopicMetadata};
use ottla_client::{Admin, Error, TopicPartition};

use crate::timeouts::{by_leader, within};

/// Returns true for Kafka's internal topics and for the default state topics of the registry, SQL
/// and Connect.
#[must_use]
pub fn is_internal(topic: &TopicMetadata) -> bool {
    const OF_SERVERS: [&str; 4] =
        ["_schemas", "connect-configs", "connect-offsets", "connect-status"];
    topic.is_internal
        || OF_SERVERS.contains(&&*topic.name)
        || ["__", "_confluent"].iter().any(|prefix| topic.name.starts_with(prefix))
}

/// Returns the partitions that have a leader. A request for a leaderless partition would block
/// until an election.
pub fn led_partitions(topic: &TopicMetadata) -> impl Iterator<Item = TopicPartition> {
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
    let ask = |spec| async move {
        let queries: Vec<_> =
            partitions.iter().map(|partition| (partition.clone(), spec)).collect();
        let answers = admin.list_offsets(&queries, IsolationLevel::ReadUncommitted).await?;
        let told = answers.into_iter().filter_map(|(key, answer)| Some((key, answer.ok()?.offset)));
        Ok::<HashMap<_, _>, Error>(told.collect())
    };
    let (starts, ends) = try_join(ask(OffsetSpec::Earliest), ask(OffsetSpec::Latest)).await?;
    let range = |(partition, start): (TopicPartition, i64)| {
        let end = *ends.get(&partition)?;
        Some((partition, start..end.max(start)))
    };
    Ok(starts.into_iter().filter_map(range).collect())
}

/// Like [`offsets`], but omits partitions whose leaders do not respond in time.
pub async fn offsets_in_time(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> BTreeMap<TopicPartition, Range<i64>> {
    let shares = by_leader(admin, partitions.to_vec(), |partition| partition);
    let asking = shares.values().map(|share| within("ListOffsets", offsets(admin, share)));
    join_all(asking).await.into_iter().flatten().flatten().collect()
}

/// Returns the size in bytes of each partition's largest replica, from the brokers that respond in
/// time. `None` selects all partitions. The result is empty if the user may not describe the
/// cluster.
pub async fn sizes(
    admin: &Admin,
    image: &MetadataImage,
    partitions: Option<&[TopicPartition]>,
) -> HashMap<TopicPartition, i64> {
    let brokers: Vec<i32> = image.nodes.keys().copied().collect();
    let asking = brokers
        .chunks(1)
        .map(|one| within("DescribeLogDirs", admin.describe_log_dirs(one, partitions)));
    let answers = join_all(asking).await.into_iter().flatten().flatten();
    let directories = answers.filter_map(|(_, answer)| answer.ok()).flatten();
    let mut sizes = HashMap::new();
    for replica in directories.filter_map(|(_, found)| found.ok()).flat_map(|found| found.replicas)
    {
        let size: &mut i64 = sizes.entry(replica.partition).or_default();
        *size = replica.size.max(*size);
    }
    sizes
}

/// Sums per-partition values by topic.
pub fn by_topic(
    figures: impl IntoIterator<Item = (TopicPartition, i64)>,
) -> HashMap<Arc<str>, i64> {
    let mut sums = HashMap::new();
    for (partition, figure) in figures {
        *sums.entry(partition.topic).or_default() += figure;
    }
    sums
}
