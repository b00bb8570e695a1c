//! Confirms up to which wall-clock time a consumer has read its partitions.
//!
//! A lag of 0 does not prove that. The consumer takes the end offset from its last fetch, which is
//! old while the leader is unavailable or another partition has buffered records. Under
//! `read_committed`, it also excludes everything after the start of an open transaction. The high
//! watermarks are therefore listed in the background. Once the reader has reached such an offset,
//! it has read every record that existed when the request started.
//!
//! Such a record could also be in a new partition. Each request therefore refreshes the consumer's
//! metadata, so that the partition count that the reader sees is at least as recent as the
//! confirmation.
//!
//! A complete partition can still lack records that producers are retrying. A confirmation
//! therefore also says when the partition's leader last changed or was slow to respond.
//!
//! Stream threads and SQL's push queries both use this module.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Cluster, TopicPartition, Uuid};
use ottla_streams_core::task::batch::Confirmation;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Minimum time between the starts of two requests.
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);
/// A request that takes this long has waited for a leader that failed.
const SLOW_REQUEST: Duration = Duration::from_secs(3);

/// Tracks how complete a consumer's input is. This API is for the SQL server, and is not stable.
#[derive(Default)]
pub struct Completeness {
    watched: BTreeMap<TopicPartition, Watched>,
    /// The leaders of all partitions that have ever been confirmed.
    leaders: BTreeMap<TopicPartition, Leader>,
    /// At most one request, which is canceled when the set is dropped.
    request: JoinSet<Response>,
    requested_at: Option<Instant>,
}

struct Response {
    listings: Vec<(TopicPartition, Listing)>,
    /// The requested partitions, if the request was slow.
    delayed: Vec<TopicPartition>,
}

#[derive(Clone, Copy)]
struct Listing {
    offset: i64,
    /// The wall-clock time at which the request started.
    time_ms: i64,
}

struct Watched {
    latest: Listing,
    /// The listing to reach next. A reader that always lags would never reach the latest one.
    awaited: Listing,
    /// The time of the last listing that the reader has reached.
    complete_at: i64,
}

#[derive(Default)]
struct Leader {
    /// The topic's ID and the leader's node ID, once the metadata has had the partition.
    identity: Option<(Uuid, Option<i32>)>,
    failed_at: Option<i64>,
}

impl Completeness {
    /// Sets the partitions whose high watermarks are listed.
    pub fn watch(&mut self, partitions: BTreeSet<TopicPartition>) {
        if self.watched.keys().any(|partition| !partitions.contains(partition)) {
            // The pending request may be waiting for a partition that no longer exists.
            self.request = JoinSet::new();
            self.watched.retain(|partition, _| partitions.contains(partition));
        }
        for partition in partitions {
            self.watched.entry(partition).or_insert_with(Watched::new);
        }
    }

    /// Takes the last response, and starts the next request if it is due. `cluster` must be the
    /// consumer's.
    pub fn refresh(&mut self, admin: &Admin, cluster: &Cluster, runtime: &Handle) {
        let now_ms = cluster.now_ms();
        if let Some(Ok(response)) = self.request.try_join_next() {
            self.on_response(response, now_ms);
        }
        let image = cluster.metadata();
        for (key, leader) in &mut self.leaders {
            if let Some(topic) = image.topic(&key.topic)
                && let Some(partition) = image.partition(&key.topic, key.partition)
            {
                leader.on_metadata(topic.topic_id, partition.leader, now_ms);
            }
        }
        let is_due = self.requested_at.is_none_or(|at| at.elapsed() >= REQUEST_INTERVAL);
        if is_due && !self.watched.is_empty() && self.request.is_empty() {
            self.requested_at = Some(Instant::now());
            let partitions = self.watched.keys().cloned().collect();
            let request = list(admin.clone(), cluster.clone(), partitions, now_ms);
            self.request.spawn_on(request, runtime);
        }
    }

    /// Returns the last high watermark of a watched partition, which is 0 before the first response.
    pub fn high_watermark(&self, partition: &TopicPartition) -> Option<i64> {
        self.watched.get(partition).map(|watched| watched.latest.offset)
    }

    /// Confirms each watched partition, given the offset of the next record that the reader needs.
    pub fn confirm(
        &mut self,
        mut position: impl FnMut(&TopicPartition) -> Option<i64>,
    ) -> Vec<(TopicPartition, Confirmation)> {
        let confirm = |(partition, watched): (&TopicPartition, &mut Watched)| {
            if let Some(position) = position(partition) {
                watched.on_position(position);
            }
            let leader_failed_at = self.leaders.get(partition).and_then(|leader| leader.failed_at);
            (partition.clone(), Confirmation { complete_at: watched.complete_at, leader_failed_at })
        };
        self.watched.iter_mut().map(confirm).collect()
    }

    fn on_response(&mut self, response: Response, now_ms: i64) {
        // The first request for a new topic can be slow without a failure.
        for partition in response.delayed {
            if let Some(leader) = self.leaders.get_mut(&partition) {
                leader.failed_at = Some(now_ms);
            }
        }
        for (partition, listing) in response.listings {
            if let Some(watched) = self.watched.get_mut(&partition) {
                watched.latest = listing;
                self.leaders.entry(partition).or_default();
            }
        }
    }
}

impl Watched {
    fn new() -> Self {
        let unknown = Listing { offset: 0, time_ms: i64::MIN };
        Self { latest: unknown, awaited: unknown, complete_at: i64::MIN }
    }

    fn on_position(&mut self, position: i64) {
        for listing in [self.awaited, self.latest] {
            if position >= listing.offset {
                self.complete_at = listing.time_ms;
                self.awaited = self.latest;
            }
        }
        if self.latest.offset <= self.awaited.offset {
            // The awaited offset may no longer exist if the log was truncated or recreated.
            self.awaited = self.latest;
        }
    }
}

impl Leader {
    fn on_metadata(&mut self, topic_id: Uuid, node: Option<i32>, now_ms: i64) {
        match self.identity.replace((topic_id, node)) {
            Some((old_id, _)) if old_id != topic_id => self.failed_at = None,
            Some((_, old_node)) if old_node != node => self.failed_at = Some(now_ms),
            _ => {}
        }
    }
}

/// Lists high watermarks. A partition that fails has no listing, so it waits for the next request.
async fn list(
    admin: Admin,
    cluster: Cluster,
    partitions: Vec<TopicPartition>,
    time_ms: i64,
) -> Response {
    let started_at = Instant::now();
    let queries: Vec<_> = partitions.iter().map(|key| (key.clone(), OffsetSpec::Latest)).collect();
    let mut names: Vec<&str> = queries.iter().map(|(key, _)| &*key.topic).collect();
    names.dedup();
    let refresh = cluster.refresh(Topics::Named { names: &names, create: false });
    let offsets = admin.list_offsets(&queries, IsolationLevel::ReadUncommitted);
    let offsets = match tokio::try_join!(offsets, refresh) {
        Ok((offsets, _)) => offsets,
        Err(error) => {
            tracing::debug!(%error, "cannot list the end offsets of source topics, will retry");
            Vec::new()
        }
    };
    let listings = offsets
        .into_iter()
        .filter_map(|(key, found)| Some((key, Listing { offset: found.ok()?.offset, time_ms })));
    let is_slow = started_at.elapsed() >= SLOW_REQUEST;
    Response {
        listings: listings.collect(),
        delayed: if is_slow { partitions } else { Vec::new() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listing_is_confirmed_only_when_the_reader_reaches_it() {
        let mut watched = Watched::new();
        let mut confirm = |offset, time_ms, position| {
            watched.latest = Listing { offset, time_ms };
            watched.on_position(position);
            watched.complete_at
        };
        assert_eq!(confirm(10, 100, 0), i64::MIN);
        assert_eq!(confirm(20, 200, 9), i64::MIN);
        assert_eq!(confirm(30, 300, 10), 100, "a lagging reader makes progress");
        assert_eq!(confirm(2, 400, 0), 100, "the topic was recreated");
        assert_eq!(confirm(4, 500, 2), 400);
        assert_eq!(confirm(4, 600, 4), 600);
    }

    #[test]
    fn a_new_leader_is_a_failure_but_a_new_topic_is_not() {
        let mut leader = Leader::default();
        let mut failed_at = |topic, node, now_ms| {
            leader.on_metadata(Uuid::from_bytes([topic; 16]), node, now_ms);
            leader.failed_at
        };
        assert_eq!(failed_at(1, Some(1), 100), None);
        assert_eq!(failed_at(1, Some(1), 200), None);
        assert_eq!(failed_at(1, None, 300), Some(300));
        assert_eq!(failed_at(1, Some(2), 400), Some(400));
        assert_eq!(failed_at(2, Some(3), 500), None);
    }
}
