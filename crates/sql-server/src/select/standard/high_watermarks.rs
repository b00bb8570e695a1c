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
    partitions: BTreeMap<TopicPartition, Watched>,
    /// At most one request, which is canceled when the set is dropped.
    request: JoinSet<Vec<(TopicPartition, Listed)>>,
    requested_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct Listed {
    offset: i64,
    /// The wall-clock time at which the request started.
    time_ms: i64,
}

struct Watched {
    latest: Listed,
    /// The listing to reach next. A consumer that always lags would never reach the latest one.
    awaited: Listed,
    /// The time of the last listing that the consumer has reached.
    confirmed_ms: i64,
}

impl Watched {
    fn new() -> Self {
        let unknown = Listed { offset: 0, time_ms: i64::MIN };
        Self { latest: unknown, awaited: unknown, confirmed_ms: i64::MIN }
    }

    fn on_position(&mut self, position: i64) {
        for listed in [self.awaited, self.latest] {
            if position >= listed.offset {
                self.confirmed_ms = listed.time_ms;
                self.awaited = self.latest;
            }
        }
        if self.latest.offset <= self.awaited.offset {
            // The awaited offset may no longer exist if the topic was recreated.
            self.awaited = self.latest;
        }
    }
}

impl HighWatermarks {
    /// Includes a topic's partitions in the next requests.
    pub fn watch(&mut self, topic: &str, partitions: i32) {
        for partition in 0..partitions {
            self.partitions
                .entry(TopicPartition::new(topic, partition))
                .or_insert_with(Watched::new);
        }
    }

    /// Takes the last response, and starts the next request if it is due.
    pub fn refresh(&mut self, admin: &Admin, cluster: &Cluster, time_ms: i64) {
        if let Some(Ok(listed)) = self.request.try_join_next() {
            for (partition, latest) in listed {
                self.partitions.entry(partition).or_insert_with(Watched::new).latest = latest;
            }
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
        self.partitions.get(partition).map(|watched| watched.latest.offset)
    }

    /// Returns the time as of which each partition is fully read, given the consumer's positions.
    pub fn confirmed_times(
        &mut self,
        mut position: impl FnMut(&TopicPartition) -> Option<i64>,
    ) -> impl Iterator<Item = (&TopicPartition, i64)> {
        self.partitions.iter_mut().map(move |(partition, watched)| {
            if let Some(position) = position(partition) {
                watched.on_position(position);
            }
            (partition, watched.confirmed_ms)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listing_is_confirmed_only_when_the_consumer_reaches_it() {
        let mut watched = Watched::new();
        let mut confirm = |offset, time_ms, position| {
            watched.latest = Listed { offset, time_ms };
            watched.on_position(position);
            watched.confirmed_ms
        };
        assert_eq!(confirm(10, 100, 0), i64::MIN);
        assert_eq!(confirm(20, 200, 9), i64::MIN);
        assert_eq!(confirm(30, 300, 10), 100, "a lagging consumer makes progress");
        assert_eq!(confirm(2, 400, 0), 100, "the topic was recreated");
        assert_eq!(confirm(4, 500, 2), 400);
        assert_eq!(confirm(4, 600, 4), 600);
    }
}
