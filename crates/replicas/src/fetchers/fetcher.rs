//! A replica fetcher, which fetches from one leader, appends the records, and truncates diverging
//! logs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_connection::PeerConnection;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::EpochEnd;
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::messages::{FetchRequest, FetchResponse};
use ottla_wire::{ErrorCode, TopicIdPartition};
use tokio::time::Instant;

use super::connections::BrokerConnectionError;
use super::failures::Failures;
use super::followed::{FollowedPartition, FollowedPartitions, Lane, ReadyPartitions};
use super::leader_endpoint::LeaderEndpoint;
use super::manager::Shared;
use super::pacer::{Advance, Pacer};
use super::remote_bootstrap::RemoteBootstrap;
use super::request::fetch_request;
use super::session::{FetchSession, RequestedPartition};
use crate::jobs::FETCH;
use crate::partition::{FetchedRecords, FollowPosition, FollowerError, timestamp};

/// The first Fetch version with topic IDs. Every supported `metadata.version` allows it.
const FETCH_VERSION_MIN: i16 = 13;

/// Maximum fetch wait while replicas catch up. The live fetcher can add a replica that has caught up
/// only to its next request, and a leader does not end the wait when its throttle opens.
const CATCH_UP_WAIT_MAX_MS: i32 = 50;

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
            produced_at: Instant::now(),
        }
    }

    /// Fetches until the task is aborted.
    pub(super) async fn run(mut self) {
        let lane = self.lane;
        let mut pause = Duration::ZERO;
        loop {
            self.followed.hand_over(lane);
            self.failures.clear_where(|id| !self.followed.contains(lane, id));
            if !pause.is_zero() {
                tokio::time::sleep(std::mem::take(&mut pause)).await;
            }
            let sent_at = Instant::now();
            let ReadyPartitions { partitions, next_at, is_catching_up } =
                self.followed.ready(lane, sent_at);
            if partitions.is_empty() {
                if lane == Lane::CatchUp && !is_catching_up {
                    self.reset_connection();
                    self.pacer = Pacer::default();
                }
                self.wait_until(next_at).await;
                self.produced_at = Instant::now();
                continue;
            }
            let followed = Arc::clone(&self.followed);
            let fetched = tokio::select! {
                fetched = self.fetch(&partitions, is_catching_up) => fetched,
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
                    if self.is_paced() {
                        let round_trip = received_at - sent_at;
                        pause =
                            self.pacer.on_response(advance, sent_at, round_trip, Instant::now());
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

    fn is_paced(&self) -> bool {
        self.lane == Lane::CatchUp && self.shared.has_producers() && !self.may_block_producers()
    }

    /// Returns true if the leader may be holding back its high watermarks for this broker. Apache
    /// Kafka and earlier releases do so after a restart, for as long as the previous process counts
    /// as caught up.
    fn may_block_producers(&self) -> bool {
        self.shared.started_at.elapsed() < self.shared.cluster.lag_max
            && self.produced_at.elapsed() >= BLOCKED_AFTER
    }

    async fn back_off(&self) {
        self.wait_until(Some(Instant::now() + self.shared.config.backoff)).await;
    }

    /// Waits until `at`, or until a metadata update changes the partitions.
    async fn wait_until(&self, at: Option<Instant>) {
        let later = async {
            match at {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = later => {}
            () = self.followed.changed(self.lane) => {}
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
        is_catching_up: bool,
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
        let requested =
            |(id, (followed, position)): (&TopicIdPartition, &(FollowedPartition, _))| {
                let leader_epoch = followed.leader_epoch;
                // A leader returns the first batch of a response regardless of the limit (KIP-74).
                let bytes_max = if followed.needs_probe() { 1 } else { config.partition_bytes_max };
                (*id, RequestedPartition { leader_epoch, position: *position, bytes_max })
            };
        let part = self.session.request(partitions.iter().map(requested).collect());
        let mut request = FetchRequest {
            max_wait_ms: config.wait_max_ms,
            min_bytes: config.bytes_min,
            max_bytes: config.response_bytes_max,
            ..fetch_request(&self.shared.cluster, part, version)
        };
        if is_catching_up {
            request.max_wait_ms = request.max_wait_ms.min(CATCH_UP_WAIT_MAX_MS);
        }
        if self.is_paced() {
            request.min_bytes = request.min_bytes.min(1);
            request.max_bytes = request.max_bytes.min(self.pacer.response_bytes_max());
        }
        Ok(connection.call(&request, version, config.request_timeout).await?)
    }

    async fn process_response(
        &mut self,
        partitions: &RequestedPartitions,
        response: FetchResponse,
    ) -> Advance {
        let mut total = Advance::default();
        if response.error_code != ErrorCode::None.code() {
            let code = ErrorCode::from_code(response.error_code);
            tracing::debug!(leader = self.leader.0, code = code.name(), "fetch session ended");
            self.all_failed(partitions, &code.name());
            // A full fetch can replace a lost session at once, but a rejected full fetch is likely
            // to be rejected again.
            let was_incremental = self.session.is_established();
            self.session.on_failure();
            if !was_incremental {
                self.back_off().await;
            }
            return total;
        }
        self.session.on_response(response.session_id);
        if std::mem::take(&mut self.is_failing) {
            tracing::info!(leader = self.leader.0, "fetching from the leader again");
        }
        let mut appended = Vec::new();
        let mut failed = BTreeSet::new();
        for topic in response.responses {
            for data in topic.partitions {
                let id = TopicIdPartition::new(topic.topic_id, data.partition_index);
                let Some((followed, position)) = partitions.get(&id) else { continue };
                let records = data.records.as_ref().and_then(|records| records.bytes());
                let bytes = records.map_or(0, Bytes::len);
                match self.process_partition(id, followed, *position, data).await {
                    Ok(Some(advance)) => {
                        total += advance;
                        if advance.copied > 0 {
                            appended.push(&followed.partition);
                            if self.is_paced() && self.pacer.is_flush_due_after(id, bytes) {
                                followed.partition.request_flush();
                            }
                        }
                    }
                    Ok(None) => {}
                    Err(reason) => {
                        let backoff =
                            self.shared.config.partition_backoff(followed.since.elapsed());
                        let backoff = followed.partition.fetch_backoff(backoff);
                        let retry_at = Instant::now() + backoff;
                        self.followed.back_off(id, followed.leader_epoch, retry_at);
                        self.failures.on_failure(&followed.partition, self.leader, &reason);
                        failed.insert(id);
                    }
                }
            }
        }
        // An incremental response omits unchanged partitions, but never a partition with an error.
        self.failures.clear_where(|id| partitions.contains_key(id) && !failed.contains(id));
        for partition in appended {
            partition.synced().await;
        }
        total
    }

    /// Appends a partition's fetched records or handles its error. Returns `None` if the response
    /// was an error or a diverging epoch.
    ///
    /// # Errors
    /// Returns the reason that the fetch must be retried after a backoff.
    async fn process_partition(
        &self,
        id: TopicIdPartition,
        followed: &FollowedPartition,
        position: FollowPosition,
        data: PartitionData,
    ) -> Result<Option<Advance>, String> {
        let FollowedPartition { partition, leader_epoch, .. } = followed;
        let topic = partition.topic();
        let index = id.partition;
        let now_ms = self.shared.clock.now_ms();
        let outcome = match ErrorCode::from_code(data.error_code) {
            ErrorCode::None if data.diverging_epoch.epoch >= 0 => {
                let epoch = data.diverging_epoch.epoch;
                let end_offset = data.diverging_epoch.end_offset;
                let leader = EpochEnd { leader_epoch: LeaderEpoch(epoch), end_offset };
                let truncated =
                    partition.truncate_to_leader(*leader_epoch, position, leader, now_ms);
                truncated.map(|removed| match removed {
                    0 => tracing::debug!(%topic, partition = index, epoch, end_offset, "the leader's log continues from the local log end offset in a different \
                         epoch"),
                    _ => tracing::info!(%topic, partition = index, epoch, end_offset, from = position.fetch_offset, removed, "truncated the log because it diverges from the leader's log"),
                })
            }
            ErrorCode::None => {
                let records = data.records.as_ref().and_then(|records| records.bytes()).cloned();
                let fetched = FetchedRecords {
                    fetch_offset: position.fetch_offset,
                    records: records.unwrap_or_default(),
                    high_watermark: data.high_watermark,
                    log_start_offset: data.log_start_offset,
                };
                match partition.append_fetched(*leader_epoch, fetched, now_ms) {
                    Ok(log_end) => {
                        let lag_max = self.shared.cluster.lag_max;
                        let produced = self.followed.on_fetched(
                            followed,
                            log_end,
                            data.high_watermark,
                            lag_max,
                        );
                        let copied = (log_end - position.fetch_offset).max(0);
                        return Ok(Some(Advance { copied, produced }));
                    }
                    Err(error) => Err(error),
                }
            }
            code @ (ErrorCode::OffsetMovedToTieredStorage | ErrorCode::OffsetOutOfRange)
                if self.start_remote_bootstrap(followed, position.fetch_offset, code) =>
            {
                return Ok(None);
            }
            ErrorCode::OffsetOutOfRange => match self.leader_bounds(followed).await {
                Ok((start, end)) => {
                    tracing::warn!(%topic, partition = index, from = position.fetch_offset, leader_start = start, leader_end = end, "the fetch offset is out of range on the leader: truncating the local log \
                         to match");
                    partition.handle_out_of_range(*leader_epoch, position, start, end, now_ms)
                }
                Err(detail) => {
                    tracing::debug!(%topic, partition = index, detail, "cannot get the leader's log start and end offsets");
                    return Err(detail);
                }
            },
            ErrorCode::FencedLeaderEpoch => {
                self.followed.wait_for_metadata(id, *leader_epoch);
                return Ok(None);
            }
            code => {
                tracing::debug!(%topic, partition = index, code = code.name(), "the leader rejected a fetch, will retry");
                return Err(code.name().to_owned());
            }
        };
        match outcome {
            Ok(()) => {}
            Err(FollowerError::Cancelled) => self.followed.wait_for_metadata(id, *leader_epoch),
            Err(error) => {
                tracing::warn!(%topic, partition = index, %error, "cannot follow the leader of a partition, will retry");
                return Err(error.to_string());
            }
        }
        Ok(None)
    }

    /// Requests the leader's log start offset and log end offset.
    async fn leader_bounds(&self, followed: &FollowedPartition) -> Result<(i64, i64), String> {
        let connection = self.connection.as_ref().ok_or("the connection is closed")?;
        let leader = LeaderEndpoint { shared: &self.shared, connection, followed };
        let end = leader.offset(timestamp::LATEST).await?;
        let start = leader.offset(timestamp::EARLIEST).await?;
        Ok((start, end))
    }

    /// Starts rebuilding the log from remote storage if the leader's error calls for it. Returns
    /// true if it did.
    fn start_remote_bootstrap(
        &self,
        followed: &FollowedPartition,
        log_end: i64,
        code: ErrorCode,
    ) -> bool {
        let Some(remote) = self.shared.cluster.remote.load_full() else { return false };
        let shared = Arc::clone(&self.shared);
        let followed = followed.clone();
        let start = RemoteBootstrap { remote, shared, leader: self.leader, followed, log_end };
        let is_due = code == ErrorCode::OffsetMovedToTieredStorage || start.skips_copied();
        if is_due {
            start.spawn(Arc::clone(&self.followed));
        }
        is_due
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
