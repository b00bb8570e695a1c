//! Records and bytes of topics.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::{join_all, try_join};
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::cluster::{MetadataImage, TopicMetadata};
use ottla_client::{Admin, Error, TopicPartition};

use crate::patience::{by_leader, within};

/// True for topics of Kafka itself, and for those in which the registry, SQL and Connect keep their state by default.
#[must_use]
pub fn is_internal(topic: &TopicMetadata) -> bool {
    const OF_SERVERS: [&str; 4] =
        ["_schemas", "connect-configs", "connect-offsets", "connect-status"];
    topic.is_internal
        || OF_SERVERS.contains(&&*topic.name)
        || ["__", "_confluent"].iter().any(|prefix| topic.name.starts_with(prefix))
}

/// Partitions of a topic that have a leader. A request for another one would wait for its election.
pub fn led_partitions(topic: &TopicMetadata) -> impl Iterator<Item = TopicPartition> {
    let led = topic.partitions.iter().filter(|partition| partition.leader.is_some());
    led.map(|partition| TopicPartition::new(Arc::clone(&topic.name), partition.partition))
}

/// Log start offset up to high watermark, of each partition whose leader tells both.
///
/// # Errors
/// The cluster does not answer.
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

/// As [`offsets`], of the partitions whose leaders answer in time.
pub async fn offsets_in_time(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> BTreeMap<TopicPartition, Range<i64>> {
    let shares = by_leader(admin, partitions.to_vec(), |partition| partition);
    let asking = shares.values().map(|share| within("ListOffsets", offsets(admin, share)));
    join_all(asking).await.into_iter().flatten().flatten().collect()
}

/// Bytes of the largest replica of these partitions, or of all, on the brokers that answer in time. Empty for a user
/// who may not describe the cluster.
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

/// Sums figures of partitions by topic.
pub fn by_topic(
    figures: impl IntoIterator<Item = (TopicPartition, i64)>,
) -> HashMap<Arc<str>, i64> {
    let mut sums = HashMap::new();
    for (partition, figure) in figures {
        *sums.entry(partition.topic).or_default() += figure;
    }
    sums
}
