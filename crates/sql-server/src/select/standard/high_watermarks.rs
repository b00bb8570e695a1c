//! Lists the high watermarks of a push query's partitions in the background.
//!
//! The consumer's lag excludes everything after the start of an open transaction, and is outdated
//! while a leader is unavailable. A partition is therefore fully read only once the consumer has
//! reached its high watermark, and only as of the time when that offset was requested. Each
//! request also refreshes the consumer's metadata, because a record could be in a new partition.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Cluster, TopicPartition};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Minimum time between the starts of two requests.
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(super) struct HighWatermarks {
    partitions: BTreeMap<TopicPartition, Listed>,
    /// At most one request, which is canceled when the set is dropped.
    request: JoinSet<Vec<(TopicPartition, Listed)>>,
    requested_at: Option<Instant>,
}

struct Listed {
    offset: i64,
    /// The wall-clock time at which the request started.
    time_ms: i64,
}

impl HighWatermarks {
    /// Includes a topic's partitions in the next requests.
    pub fn watch(&mut self, topic: &str, partitions: i32) {
        for partition in 0..partitions {
            let unknown = Listed { offset: 0, time_ms: i64::MIN };
            self.partitions.entry(TopicPartition::new(topic, partition)).or_insert(unknown);
        }
    }

    /// Takes the last response, and starts the next request if it is due.
    pub fn refresh(&mut self, admin: &Admin, cluster: &Cluster, time_ms: i64) {
        if let Some(Ok(listed)) = self.request.try_join_next() {
            self.partitions.extend(listed);
        }
        let is_due = self.requested_at.is_none_or(|at| at.elapsed() >= REQUEST_INTERVAL);
        if !is_due || self.partitions.is_empty() || !self.request.is_empty() {
            return;
        }
        self.requested_at = Some(Instant::now());
        let admin = admin.clone();
        let cluster = cluster.clone();
        let queries: Vec<_> =
            self.partitions.keys().map(|key| (key.clone(), OffsetSpec::Latest)).collect();
        self.request.spawn(async move {
            let mut names: Vec<&str> = queries.iter().map(|(key, _)| &*key.topic).collect();
            names.dedup();
            let refresh = cluster.refresh(Topics::Named { names: &names, create: false });
            let list = admin.list_offsets(&queries, IsolationLevel::ReadUncommitted);
            // A partition that fails keeps its old time, so the query waits for the next request.
            let Ok((listed, _)) = tokio::try_join!(list, refresh) else { return Vec::new() };
            listed
                .into_iter()
                .filter_map(|(key, found)| {
                    Some((key, Listed { offset: found.ok()?.offset, time_ms }))
                })
                .collect()
        });
    }

    pub fn get(&self, partition: &TopicPartition) -> Option<i64> {
        self.partitions.get(partition).map(|listed| listed.offset)
    }

    /// Returns the time of each topic's oldest high watermark.
    pub fn times(&self) -> BTreeMap<&str, i64> {
        let mut times = BTreeMap::new();
        for (partition, listed) in &self.partitions {
            let oldest = times.entry(&*partition.topic).or_insert(i64::MAX);
            *oldest = listed.time_ms.min(*oldest);
        }
        times
    }
}
