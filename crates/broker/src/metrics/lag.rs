//! Consumer lag metrics, which each group's coordinator reports.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_coordinator_runtime::{GroupsSnapshot, OffsetSnapshot, consumer_lag};
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_replicas::timestamp;
use ottla_wire::TopicPartition;
use tokio::time::timeout;

use crate::api::groups::end_offsets::list_offsets;
use crate::broker::Broker;

/// How long a scrape waits for another broker. Prometheus gives up after 10 seconds by default.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// The log start offsets and high watermarks of the consumed partitions without a local in-sync replica.
pub(crate) struct RemoteOffsets(BTreeMap<TopicPartition, Range<i64>>);

impl RemoteOffsets {
    /// Asks the leaders, and omits the partitions of those that do not respond in time.
    pub(crate) async fn fetch(broker: &Broker, snapshots: &[GroupsSnapshot]) -> Self {
        let lookups = remote_partitions(broker, snapshots)
            .into_values()
            .map(|partitions| timeout(LEADER_TIMEOUT, offset_ranges(broker, partitions)));
        Self(join_all(lookups).await.into_iter().flatten().flatten().collect())
    }

    fn lag(&self, topic: &str, index: i32, committed: Option<i64>) -> Option<i64> {
        let range = self.0.get(&TopicPartition::new(topic, index))?;
        Some(range.end.saturating_sub(committed.unwrap_or(range.start)).max(0))
    }
}

/// Returns the consumed partitions without a local in-sync replica, by leader.
fn remote_partitions(
    broker: &Broker,
    snapshots: &[GroupsSnapshot],
) -> BTreeMap<NodeId, Vec<(TopicPartition, LeaderEpoch)>> {
    let image = broker.image();
    let names: BTreeSet<_> = by_group_and_topic(snapshots).into_keys().map(|key| key.1).collect();
    let mut by_leader: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
    for name in names {
        let Some(topic) = image.topics.by_name(name) else { continue };
        for (&index, partition) in topic.partitions.iter() {
            if !partition.isr.contains(&broker.node_id) {
                let request = (TopicPartition::new(name, index), LeaderEpoch::NONE);
                by_leader.entry(partition.leader).or_default().push(request);
            }
        }
    }
    by_leader
}

async fn offset_ranges(
    broker: &Broker,
    partitions: Vec<(TopicPartition, LeaderEpoch)>,
) -> Vec<(TopicPartition, Range<i64>)> {
    let starts = list_offsets(broker, partitions.clone(), timestamp::EARLIEST).await;
    let ends = list_offsets(broker, partitions, timestamp::LATEST).await;
    let ranges = starts.into_iter().zip(ends.into_values());
    ranges.filter_map(|((name, start), end)| Some((name, start.ok()?.0..end.ok()?.0))).collect()
}

/// A group's committed offsets in one topic.
#[derive(Default)]
struct TopicOffsets<'a> {
    by_partition: BTreeMap<i32, &'a OffsetSnapshot>,
    /// The sum of the known lags, or `None` if none is known.
    lag: Option<i64>,
}

/// Returns an entry for every topic in which a group has an offset or a subscription.
fn by_group_and_topic(snapshots: &[GroupsSnapshot]) -> BTreeMap<(&str, &str), TopicOffsets<'_>> {
    let mut topics: BTreeMap<(&str, &str), TopicOffsets<'_>> = BTreeMap::new();
    for snapshot in snapshots {
        for committed in &snapshot.offsets {
            let offsets = topics.entry((&committed.group, &committed.topic)).or_default();
            offsets.by_partition.insert(committed.partition, committed);
        }
        for (group, topic) in &snapshot.subscriptions {
            topics.entry((group, topic)).or_default();
        }
    }
    topics
}

/// Writes the lag in every partition of the topics in which a group has an offset or a subscription.
pub(crate) fn write(
    metrics: &mut MetricsWriter<'_>,
    broker: &Broker,
    snapshots: &[GroupsSnapshot],
    remote: &RemoteOffsets,
) -> fmt::Result {
    let labels = |group: &str, topic: &str, index: i32| {
        [("group", group.to_owned()), ("topic", topic.to_owned()), ("partition", index.to_string())]
    };
    let help = "Offset that a group has committed";
    let offsets = snapshots.iter().flat_map(|snapshot| &snapshot.offsets);
    let offsets = offsets.map(|it| (labels(&it.group, &it.topic, it.partition), it.offset));
    metrics.gauges("kafka_consumergroup_current_offset", help, offsets)?;

    let image = broker.image();
    let mut topics = by_group_and_topic(snapshots);
    let mut lags = Vec::new();
    for (&(group, topic), offsets) in &mut topics {
        let Some(known) = image.topics.by_name(topic) else { continue };
        for (&index, partition) in known.partitions.iter() {
            let committed = offsets.by_partition.get(&index).map(|committed| committed.offset);
            let lag = if partition.isr.contains(&broker.node_id) {
                consumer_lag(&broker.replicas, topic, index, committed)
            } else {
                remote.lag(topic, index, committed)
            };
            if let Some(lag) = lag {
                offsets.lag = Some(offsets.lag.unwrap_or(0).saturating_add(lag));
                lags.push((group, topic, index, lag));
            }
        }
    }
    let help = "Records after a group's committed offset, or all records if it has none";
    let lags =
        lags.into_iter().map(|(group, topic, index, lag)| (labels(group, topic, index), lag));
    metrics.gauges("kafka_consumergroup_lag", help, lags)?;

    let by_topic =
        || topics.iter().map(|(&(group, topic), it)| ([("group", group), ("topic", topic)], it));
    let help = "Total lag of a group on a topic, in records";
    let sums = by_topic().filter_map(|(labels, offsets)| Some((labels, offsets.lag?)));
    metrics.gauges("kafka_consumergroup_lag_sum", help, sums)?;
    let help = "Records per second that a group consumed from a topic over the last minute";
    // The rate of a group that never commits is unknown, because it may be reading anyway.
    let rates = by_topic().filter_map(|(labels, offsets)| {
        let rates = offsets.by_partition.values().map(|committed| committed.rate_millis);
        Some((labels, rates.reduce(i64::saturating_add)? as f64 / 1e3))
    });
    metrics.gauges("ottla_consumergroup_consumption_rate", help, rates)
}
