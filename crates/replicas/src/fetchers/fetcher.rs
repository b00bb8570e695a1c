//! A replica fetcher, which fetches from one leader.

mod response;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connection::PeerConnection;
use ottla_ids::NodeId;
use ottla_wire::TopicIdPartition;
use ottla_wire::messages::{FetchRequest, FetchResponse};
use tokio::time::Instant;

use super::background::BackgroundSteps;
use super::connections::BrokerConnectionError;
use super::failures::Failures;
use super::followed::{FollowedPartition, FollowedPartitions, Lane};
use super::manager::Shared;
use super::pacer::Pacer;
use super::request::fetch_request;
use super::session::{FetchSession, RequestedPartition};
use crate::jobs::FETCH;
use crate::partition::FollowPosition;

/// The first Fetch version with topic IDs. Every supported `metadata.version` allows it.
const FETCH_VERSION_MIN: i16 = 13;

/// Maximum fetch wait while replicas catch up or are busy. A fetcher can add a replica only to its
/// next request, and a leader does not end the wait when its throttle opens.
const SHORT_WAIT_MS: i32 = 50;

/// Time after which an idle fetcher examines a busy replica again, in case its flush has failed.
const BUSY_RECHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Time without a commit after which producers may be waiting for a replica that catches up.
const BLOCKED_AFTER: Duration = Duration::from_millis(100);

/// A fetcher for one leader.
pub(super) struct Fetcher {
    leader: NodeId,
    lane: Lane,
    client_id: String,
    followed: Arc<FollowedPartitions>,
    shared: Arc<Shared>,
    connection: Option<PeerConnection>,
    session: FetchSession,
    is_failing: bool,
    failures: Failures,
    pacer: Pacer,
    background: BackgroundSteps,
    /// When the high watermark of one of this fetcher's partitions last advanced, or when it last
    /// had nothing to fetch.
    produced_at: Instant,
}

type RequestedPartitions = BTreeMap<TopicIdPartition, (FollowedPartition, FollowPosition)>;

impl Fetcher {
    pub(super) fn new(
        leader: NodeId,
        number: usize,
        lane: Lane,
        followed: Arc<FollowedPartitions>,
        shared: Arc<Shared>,
    ) -> Self {
        let client_id = format!("broker-{}-fetcher-{number}", shared.cluster.broker_id);
        Self {
            leader,
            lane,
            client_id,
            followed,
            failures: Failures::new(shared.jobs.job(&FETCH)),
            shared,
            connection: None,
            session: FetchSession::default(),
            is_failing: false,
            pacer: Pacer::default(),
            background: BackgroundSteps::new(),
            produced_at: Instant::now(),
        }
    }

    /// Fetches until the task is aborted.
    pub(super) async fn run(mut self) {
        let lane = self.lane;
        let mut pause = Duration::ZERO;
        let mut partitions = RequestedPartitions::new();
        loop {
            while let Some(finished) = self.background.next_quick().await {
                self.on_step_finished(finished);
            }
            let sent_at = Instant::now();
            let changes = self.followed.take_changes(lane, sent_at);
            for (id, fetch) in changes.partitions {
                self.update_request(&mut partitions, id, fetch);
            }
            self.failures.clear_where(|id| !self.followed.contains(lane, id));
            if !pause.is_zero() {
                tokio::time::sleep(std::mem::take(&mut pause)).await;
                continue;
            }
            if partitions.is_empty() {
                if lane == Lane::CatchUp && !changes.is_catching_up {
                    self.reset_connection();
                    self.pacer = Pacer::default();
                }
                let recheck_at = changes.has_busy.then(|| sent_at + BUSY_RECHECK_INTERVAL);
                self.wait_for_work(changes.next_at.into_iter().chain(recheck_at).min()).await;
                self.produced_at = Instant::now();
                continue;
            }
            let expects_more =
                changes.is_catching_up || changes.has_busy || !self.background.is_empty();
            let followed = Arc::clone(&self.followed);
            let fetched = tokio::select! {
                fetched = self.fetch(&partitions, expects_more) => fetched,
                // Abandon the request, because the leader may be down and never respond.
                () = wait_until_empty(&followed, lane) => {
                    self.reset_connection();
                    continue;
                }
            };
            match fetched {
                Ok(response) => {
                    let received_at = Instant::now();
                    let advance = self.process_response(&partitions, response).await;
                    if advance.produced > 0 {
                        self.produced_at = received_at;
                        self.shared.on_produced(received_at);
                    }
                    if self.is_paced(&partitions) {
                        let round_trip = received_at - sent_at;
                        pause = self.pacer.on_response(
                            advance,
                            received_at,
                            round_trip,
                            Instant::now(),
                        );
                    }
                }
                Err(error) => {
                    self.report(&error);
                    self.all_failed(&partitions, &error);
                    self.reset_connection();
                    self.back_off().await;
                }
            }
        }
    }

    /// Sets a partition's position in the following requests, or leaves the partition out.
    fn update_request(
        &mut self,
        partitions: &mut RequestedPartitions,
        id: TopicIdPartition,
        fetch: Option<(FollowedPartition, FollowPosition)>,
    ) {
        let Some((followed, position)) = fetch else {
            self.session.set(id, None);
            partitions.remove(&id);
            return;
        };
        let leader_epoch = followed.leader_epoch;
        // A leader returns the first batch of a response regardless of the limit (KIP-74).
        let bytes_max =
            if followed.needs_probe() { 1 } else { self.shared.config.partition_bytes_max };
        self.session.set(id, Some(RequestedPartition { leader_epoch, position, bytes_max }));
        partitions.insert(id, (followed, position));
    }

    /// Returns true if the copy yields to producers. A throttle takes the place of the pacing.
    fn is_paced(&self, partitions: &RequestedPartitions) -> bool {
        let throttle = &self.shared.cluster.throttles.follower;
        self.copies_beside_producers()
            && !partitions.iter().all(|(id, (followed, _))| {
                throttle.limits(followed.partition.topic(), id.partition)
            })
    }

    fn copies_beside_producers(&self) -> bool {
        self.lane == Lane::CatchUp && self.shared.has_producers() && !self.may_block_producers()
    }

    /// Returns true if the leader may be holding back its high watermarks for this broker. Apache
    /// Kafka does so after a restart, for as long as the previous process counts as caught up.
    fn may_block_producers(&self) -> bool {
        self.shared.started_at.elapsed() < self.shared.cluster.lag_max
            && self.produced_at.elapsed() >= BLOCKED_AFTER
    }

    /// Waits for the fetch backoff, or until a metadata update changes the partitions.
    async fn back_off(&self) {
        let changed = self.followed.changed(self.lane);
        let _ = tokio::time::timeout(self.shared.config.backoff, changed).await;
    }

    /// Waits until `at`, or until a partition may have become ready.
    async fn wait_for_work(&mut self, at: Option<Instant>) {
        let later = async {
            match at {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = later => {}
            () = self.followed.changed(self.lane) => {}
            () = self.followed.replica_changed(self.lane) => {}
            Some(finished) = self.background.next() => self.on_step_finished(finished),
        }
    }

    fn reset_connection(&mut self) {
        self.connection = None;
        self.session.on_failure();
    }

    fn report(&mut self, error: &BrokerConnectionError) {
        let leader = self.leader;
        let was_failing = self.is_failing;
        self.is_failing = true;
        if was_failing {
            tracing::debug!(leader = leader.0, %error, "still cannot fetch from the leader");
        } else {
            tracing::warn!(leader = leader.0, %error, "cannot fetch from the leader of partitions, will retry");
        }
    }

    fn all_failed(&mut self, partitions: &RequestedPartitions, error: &dyn std::fmt::Display) {
        for (followed, _) in partitions.values() {
            self.failures.on_failure(&followed.partition, self.leader, error);
        }
    }

    async fn fetch(
        &mut self,
        partitions: &RequestedPartitions,
        expects_more: bool,
    ) -> Result<FetchResponse, BrokerConnectionError> {
        let connection = match self.connection.as_ref().filter(|open| !open.is_expired()) {
            Some(connection) => connection.clone(),
            None => {
                let opened = self.shared.connections.open(self.leader, &self.client_id).await?;
                self.connection.insert(opened).clone()
            }
        };
        let level = self.shared.cluster.image().metadata_version().unwrap_or_default();
        let version = connection
            .newest_version::<FetchRequest>(&(FETCH_VERSION_MIN..=level.fetch_version()))?;
        let config = &self.shared.config;
        let part = self.session.request();
        let mut request = FetchRequest {
            max_wait_ms: config.wait_max_ms,
            min_bytes: config.bytes_min,
            max_bytes: config.response_bytes_max,
            ..fetch_request(&self.shared.cluster, part, version)
        };
        if expects_more {
            request.max_wait_ms = request.max_wait_ms.min(SHORT_WAIT_MS);
        }
        if self.is_paced(partitions) {
            request.min_bytes = request.min_bytes.min(1);
            request.max_bytes = request.max_bytes.min(self.pacer.response_bytes_max());
        }
        Ok(connection.call(&request, version, config.request_timeout).await?)
    }
}

/// Waits until a fetcher has no partitions left.
async fn wait_until_empty(followed: &FollowedPartitions, lane: Lane) {
    while !followed.is_empty(lane) {
        followed.changed(lane).await;
    }
}

#[cfg(test)]
mod tests {
    use ottla_connection::Tcp;
    use ottla_wire::ErrorCode;

    use super::*;
    use crate::fetchers::connections::{BrokerConnections, BrokerListener};
    use crate::fetchers::manager::FetcherConfig;
    use crate::fixture::Fixture;

    #[tokio::test(start_paused = true)]
    async fn a_lost_session_is_retried_at_once_and_a_rejected_full_fetch_after_a_backoff() {
        let fixture = Fixture::new();
        let partitions = fixture.partitions();
        let config = FetcherConfig {
            fetchers: 1,
            backoff: Duration::from_millis(50),
            backoff_min: Duration::ZERO,
            wait_max_ms: 0,
            bytes_min: 1,
            partition_bytes_max: 1,
            response_bytes_max: 1,
            request_timeout: Duration::ZERO,
        };
        let cluster = Arc::clone(&partitions.cluster);
        let connections =
            BrokerConnections::new(Arc::clone(&cluster), BrokerListener::default(), Arc::new(Tcp));
        let shared = Shared {
            config,
            connections: Arc::new(connections),
            cluster,
            clock: fixture.clock.clone(),
            jobs: partitions.jobs().clone(),
            started_at: Instant::now(),
            produced_at: parking_lot::Mutex::default(),
        };
        let mut fetcher = Fetcher::new(NodeId(2), 0, Lane::Live, Arc::default(), Arc::new(shared));
        fetcher.session.on_response(77);
        for (error, delay) in [
            (ErrorCode::FetchSessionIdNotFound, Duration::ZERO),
            (ErrorCode::UnknownServerError, config.backoff),
        ] {
            let start = Instant::now();
            let response = FetchResponse { error_code: error.code(), ..FetchResponse::default() };
            fetcher.process_response(&RequestedPartitions::new(), response).await;
            assert_eq!(start.elapsed(), delay);
        }
    }
}
