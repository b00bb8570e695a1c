//! Fetches records and buffers them until a poll returns them. At most one request is in flight per
//! broker.
//!
//! A partition is fetched only when it has no buffered records, so `fetch.max.bytes` bounds the
//! memory used per broker.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::admin::IsolationLevel;
use ottla_client_core::cluster::MetadataImage;
use ottla_client_core::fetch_session::{FetchSession, PartitionFetch};
use ottla_client_core::metrics::ClientKind;
use ottla_client_core::{ApiError, Cluster, Error, Target, TopicPartition};
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::messages::{FetchRequest, FetchResponse};
use ottla_wire::{ErrorCode, Uuid};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Event;
use super::config::{ConsumerConfig, OffsetReset};
use super::fetch_request;
use super::fetched::{CompletedFetch, PollBudget, ReadOptions};
use super::offsets::ResetPolicy;
use super::positions::{Lookup, Position, Positions};
use super::record::ConsumerRecord;

/// Caps the preferred replica lease, since `metadata.max.age.ms` could overflow an `Instant`.
const LEASE_MAX: Duration = Duration::from_hours(24 * 365);

/// A partition in an in-flight request.
#[derive(Clone, Copy)]
struct RequestedPartition {
    fetch: PartitionFetch,
    /// The position version at the time of the request.
    version: u64,
    /// True if the broker is known to be the leader in the requested leader epoch.
    is_leader: bool,
    /// True if the broker must check the position instead of redirecting to a follower.
    needs_validation: bool,
}

/// The outcome of a fetch request.
pub(super) struct FetchOutcome {
    node: i32,
    requested: BTreeMap<TopicPartition, RequestedPartition>,
    response: Result<FetchResponse, Error>,
}

/// An error that occurred after a poll had already collected records. The next poll returns it.
struct DeferredError {
    partition: TopicPartition,
    /// The position version when the error occurred.
    version: u64,
    error: Error,
}

pub(super) struct Fetcher {
    cluster: Cluster,
    events: mpsc::Sender<Event>,
    sessions: HashMap<i32, FetchSession>,
    /// Brokers with a request in flight.
    in_flight: HashSet<i32>,
    completed_fetches: VecDeque<CompletedFetch>,
    deferred_error: Option<DeferredError>,
    options: ReadOptions,
    pub(super) reset_policy: ResetPolicy,
    /// The number of records returned since the last step, for metrics.
    taken: u64,
}

impl Fetcher {
    pub(super) fn new(
        cluster: Cluster,
        config: &ConsumerConfig,
        events: mpsc::Sender<Event>,
    ) -> Self {
        let committed_only = config.isolation == IsolationLevel::ReadCommitted;
        Self {
            cluster,
            events,
            sessions: HashMap::new(),
            in_flight: HashSet::new(),
            completed_fetches: VecDeque::new(),
            deferred_error: None,
            options: ReadOptions {
                check_crcs: config.check_crcs,
                committed_only,
                record_bytes_max: usize::MAX,
            },
            reset_policy: ResetPolicy::new(config.offset_reset),
            taken: 0,
        }
    }

    pub(super) fn limit_record_bytes(&mut self, bytes_max: usize) {
        self.options.record_bytes_max = bytes_max;
    }

    /// Sends a request to each broker that has no request in flight and no buffered records. If one
    /// partition still had buffered records, a long poll for the broker's idle partitions would
    /// delay that partition's next fetch.
    pub(super) fn send(&mut self, positions: &Positions, config: &ConsumerConfig) {
        let taken = std::mem::take(&mut self.taken);
        if let Some(mut meters) = self.cluster.meters() {
            meters.count(ClientKind::Consumer, "fetch.manager.records.consumed", taken);
            let assigned = positions.iter().count();
            meters.set(ClientKind::Consumer, "coordinator.assigned.partitions", assigned);
        }
        let image = self.cluster.metadata();
        let now = Instant::now();
        let mut busy = self.in_flight.clone();
        let mut by_node: BTreeMap<i32, BTreeMap<TopicPartition, RequestedPartition>> =
            BTreeMap::new();
        let waiting: HashMap<&TopicPartition, u64> = self
            .completed_fetches
            .iter()
            .map(|fetched| (&fetched.partition, fetched.version))
            .collect();
        for (key, state) in positions.iter() {
            let Some(position) = state.position_in(image.topic_id(&key.topic)) else { continue };
            let preferred = state.preferred_replica(now).filter(|id| is_online(&image, key, *id));
            let Some(node) = preferred.or_else(|| image.leader(key).ok().map(|node| node.id))
            else {
                continue;
            };
            if state.paused || state.resumes_at.is_some_and(|at| now < at) {
                continue;
            }
            if waiting.get(key) == Some(&state.version) {
                busy.insert(node);
                continue;
            }
            let fetch = partition_fetch(&image, key, position, config.partition_bytes_max);
            let known_epoch =
                image.partition(&key.topic, key.partition).map(|partition| partition.leader_epoch);
            let is_leader = preferred.is_none() && known_epoch == Some(fetch.leader_epoch);
            let requested = RequestedPartition {
                fetch,
                version: state.version,
                is_leader,
                needs_validation: state.needs_validation,
            };
            by_node.entry(node).or_default().insert(key.clone(), requested);
        }
        for (node, requested) in by_node {
            if !busy.contains(&node) {
                self.in_flight.insert(node);
                self.request(node, requested, config);
            }
        }
    }

    /// Buffers a response's records for later polls and handles its errors.
    pub(super) fn handle_response(
        &mut self,
        result: FetchOutcome,
        positions: &mut Positions,
        config: &ConsumerConfig,
    ) -> Result<(), Error> {
        self.in_flight.remove(&result.node);
        let session = self.sessions.entry(result.node).or_default();
        let response = match result.response {
            Ok(response) => response,
            Err(error) => {
                session.handle_error();
                self.cluster.invalidate_metadata();
                // A follower that can't be reached must not hold up its partitions.
                for key in result.requested.keys() {
                    positions.forget_preferred_replica(key);
                }
                return if error.is_retriable() { Ok(()) } else { Err(error) };
            }
        };
        let code = ErrorCode::from_code(response.error_code);
        session.handle_response(code, response.session_id);
        if code.is_error() {
            return if code.is_retriable() || code == ErrorCode::FetchSessionTopicIdError {
                Ok(())
            } else {
                Err(code.into())
            };
        }
        // An incremental response omits a partition that has a valid position and no new records.
        for (key, requested) in &result.requested {
            if requested.needs_validation
                && let Some(state) = positions.get_mut(key)
            {
                state.needs_validation = false;
            }
        }
        let mut first_error = Ok(());
        let mut ends = Vec::new();
        for topic in response.responses {
            let name = topic_name(&topic.topic, topic.topic_id, &result.requested);
            let Some(name) = name else { continue };
            for data in topic.partitions {
                let key = TopicPartition::new(Arc::clone(&name), data.partition_index);
                let Some(requested) = result.requested.get(&key) else { continue };
                if data.error_code == 0 {
                    ends.push((key.clone(), end(&data, config)));
                }
                let taken = self.handle_partition_data(key, *requested, data, positions, config);
                first_error = first_error.and(taken);
            }
        }
        let session = self.sessions.entry(result.node).or_default();
        ends.into_iter().for_each(|(key, end)| session.set_end_offset(key, end));
        for (key, requested) in &result.requested {
            let state = positions.get_mut(key);
            let state = state.filter(|state| state.version == requested.version);
            if let Some(state) = state.filter(|state| state.end.is_none()) {
                state.end = session.end(key);
            }
        }
        first_error
    }

    /// Returns up to `records_max` buffered records and advances the positions past them.
    pub(super) fn take_records(
        &mut self,
        positions: &mut Positions,
        records_max: usize,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        // After a seek, a revocation or a pause, the application is no longer waiting for that
        // record.
        if let Some(deferred) = self.deferred_error.take()
            && let Some(state) = positions.get(&deferred.partition)
            && state.version == deferred.version
            && !state.paused
        {
            return Err(deferred.error);
        }
        let mut records = Vec::new();
        let mut paused = VecDeque::new();
        let mut budget = PollBudget::new(records_max);
        while !budget.is_exhausted() {
            let Some(mut fetched) = self.completed_fetches.pop_front() else { break };
            let state = positions.get(&fetched.partition);
            // Records from before a seek or a revocation are dropped.
            let Some(state) = state.filter(|state| state.version == fetched.version) else {
                continue;
            };
            if state.paused {
                paused.push_back(fetched);
                continue;
            }
            let taken = fetched.take(&mut budget, &mut records);
            if fetched.is_compacted
                && let Some(state) = positions.get_mut(&fetched.partition)
            {
                state.compaction_horizon = state.end.unwrap_or_default();
            }
            match taken {
                Ok((position, done)) => {
                    positions.advance(&fetched.partition, position);
                    if !done {
                        self.completed_fetches.push_front(fetched);
                    }
                }
                // Records before the unreadable one are returned first. The error is kept, because another fetch could
                // place this partition after a busy one again.
                Err(error) if !records.is_empty() => {
                    if let Some(position) = position_after_last(&fetched, &records) {
                        positions.advance(&fetched.partition, position);
                    }
                    self.deferred_error = Some(DeferredError {
                        partition: fetched.partition,
                        version: fetched.version,
                        error,
                    });
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        self.completed_fetches.extend(paused);
        self.taken += records.len() as u64;
        Ok(records)
    }

    /// Closes the fetch sessions, so that brokers can free them immediately.
    pub(super) async fn close(&mut self, config: &ConsumerConfig) {
        let mut requests = tokio::task::JoinSet::new();
        for (node, session) in self.sessions.drain() {
            // Responses arrive in order, so the request would be blocked by an in-flight long poll.
            // In that case, leave the session for the broker to evict.
            let Some(closing) = session.close().filter(|_| !self.in_flight.contains(&node)) else {
                continue;
            };
            let request = FetchRequest { max_wait_ms: 0, ..fetch_request::build(&closing, config) };
            let cluster = self.cluster.clone();
            requests.spawn(async move {
                let versions = fetch_request::closing_versions();
                let build = |version| fetch_request::for_version(&request, version);
                // The broker evicts the session if this fails.
                let _ = cluster.attempt(&Target::Node(node), &versions, &build, None).await;
            });
        }
        while requests.join_next().await.is_some() {}
    }

    fn handle_partition_data(
        &mut self,
        key: TopicPartition,
        requested: RequestedPartition,
        data: PartitionData,
        positions: &mut Positions,
        config: &ConsumerConfig,
    ) -> Result<(), Error> {
        let RequestedPartition { fetch, version, is_leader, .. } = requested;
        let Some(state) = positions.get_mut(&key).filter(|state| state.version == version) else {
            return Ok(());
        };
        let position = state.position_in(fetch.topic_id);
        let position = position.filter(|position| position.offset == fetch.offset);
        let Some(position) = position else { return Ok(()) };
        let mut code = ErrorCode::from_code(data.error_code);
        let has_diverged = data.diverging_epoch.end_offset >= 0;
        if !is_leader && (has_diverged || code == ErrorCode::OffsetOutOfRange) {
            // A follower may lag behind, so only the leader can invalidate a position.
            code = ErrorCode::NotLeaderOrFollower;
            state.needs_validation = true;
            state.resumes_at = Some(Instant::now() + config.client.retry_backoff);
        }
        if code.is_error() && code != ErrorCode::OffsetOutOfRange {
            return self.handle_partition_error(key, code, positions, config);
        }
        state.epoch_rejected_since = None;
        let is_recreated = positions.confirm(&key, position);
        if is_recreated && self.reset_policy.for_lost(&key) == OffsetReset::None {
            // The consumer fails as it would after a restart: the new topic has no committed offset.
            positions.seek(&key, Err(Lookup::Reset(OffsetReset::None)));
            return Ok(());
        }
        if code.is_error() {
            if self.reset_policy.is_manual() {
                return Err(code.into());
            }
            let lookup = Lookup::OutOfRange(position);
            positions.seek(&key, Err(lookup));
            return Ok(());
        }
        if has_diverged {
            if self.reset_policy.is_manual() {
                return Err(Error::Truncated { partition: key, offset: position.offset });
            }
            // The log was truncated below the position, so resume at the end of the last common
            // epoch (KIP-320).
            let common = Position::new(position.topic_id, data.diverging_epoch.end_offset);
            positions.seek(&key, Ok(common));
            return Ok(());
        }
        let Some(state) = positions.get_mut(&key) else { return Ok(()) };
        if data.preferred_read_replica >= 0 {
            let now = Instant::now();
            let expires_at = now + config.client.metadata_max_age.min(LEASE_MAX);
            state.prefer_replica(data.preferred_read_replica, now, expires_at);
        }
        state.end = Some(end(&data, config));
        let records = data.records.and_then(|records| records.bytes().cloned());
        let Some(bytes) = records.filter(|bytes| !bytes.is_empty()) else { return Ok(()) };
        let aborted = data.aborted_transactions.unwrap_or_default();
        let aborted = aborted.iter().map(|entry| (entry.producer_id, entry.first_offset)).collect();
        let fetched =
            CompletedFetch::new(key, state.version, bytes, position, aborted, self.options);
        if fetched.is_truncated_at_start() {
            return Err(Error::Unreadable {
                partition: fetched.partition,
                offset: position.offset,
                detail: "the broker sent a partial batch; increase max.partition.fetch.bytes"
                    .to_owned(),
            });
        }
        self.completed_fetches.push_back(fetched);
        Ok(())
    }

    fn handle_partition_error(
        &self,
        key: TopicPartition,
        code: ErrorCode,
        positions: &mut Positions,
        config: &ConsumerConfig,
    ) -> Result<(), Error> {
        match code {
            code if code.is_retriable() => {
                self.cluster.invalidate_metadata();
                if code == ErrorCode::UnknownLeaderEpoch {
                    self.cluster.metadata_may_be_behind();
                    if let Some(state) = positions.get_mut(&key) {
                        state.handle_unknown_epoch(&key, config.client.retry_backoff);
                    }
                }
                // The partition may have moved off the follower.
                positions.forget_preferred_replica(&key);
                Ok(())
            }
            ErrorCode::TopicAuthorizationFailed => {
                let message = Some(format!("Not authorized to access topics: [{}]", key.topic));
                Err(ApiError { code, message }.into())
            }
            code => Err(code.into()),
        }
    }

    fn request(
        &mut self,
        node: i32,
        requested: BTreeMap<TopicPartition, RequestedPartition>,
        config: &ConsumerConfig,
    ) {
        let expected = requested.iter().map(|(key, one)| (key.clone(), one.fetch)).collect();
        let session_request = self.sessions.entry(node).or_default().request(expected);
        let versions = fetch_request::versions(&session_request);
        let mut request = fetch_request::build(&session_request, config);
        if requested.values().any(|partition| partition.needs_validation) {
            // A leader redirects a consumer with a rack before it checks for a diverging epoch.
            request.rack_id.clear();
        }
        let cluster = self.cluster.clone();
        let events = self.events.clone();
        tokio::spawn(async move {
            let build = |version| fetch_request::for_version(&request, version);
            let attempt = cluster.attempt(&Target::Node(node), &versions, &build, None).await;
            if attempt.is_err() {
                tokio::time::sleep(cluster.config().retry_backoff).await;
            }
            let response = attempt.map(|(response, _)| response);
            // Sending fails only after the consumer was dropped.
            let _ = events.send(Event::Fetched(FetchOutcome { node, requested, response })).await;
        });
    }
}

/// Returns the offset after the last record that the consumer may read.
fn end(data: &PartitionData, config: &ConsumerConfig) -> i64 {
    match config.isolation {
        IsolationLevel::ReadCommitted if data.last_stable_offset >= 0 => data.last_stable_offset,
        _ => data.high_watermark,
    }
}

fn is_online(image: &MetadataImage, key: &TopicPartition, node: i32) -> bool {
    let partition = image.partition(&key.topic, key.partition);
    let is_offline = partition.is_some_and(|partition| partition.offline.contains(&node));
    image.nodes.contains_key(&node) && !is_offline
}

fn partition_fetch(
    image: &MetadataImage,
    key: &TopicPartition,
    position: Position,
    bytes_max: i32,
) -> PartitionFetch {
    let known = image.partition(&key.topic, key.partition).map_or(-1, |p| p.leader_epoch);
    // A leader whose epoch is older than the position's has been replaced without knowing it.
    // Sending the newer epoch makes it reject the fetch instead of treating the position as beyond
    // the log end.
    let leader_epoch =
        if known < 0 { known } else { known.max(position.leader_epoch.unwrap_or(-1)) };
    PartitionFetch {
        topic_id: image.topic_id(&key.topic),
        offset: position.offset,
        bytes_max,
        leader_epoch,
        last_fetched_epoch: position.leader_epoch.filter(|_| leader_epoch >= 0).unwrap_or(-1),
    }
}

fn position_after_last(fetched: &CompletedFetch, records: &[ConsumerRecord]) -> Option<Position> {
    let key = &fetched.partition;
    let is_in_partition =
        |record: &&ConsumerRecord| record.topic == key.topic && record.partition == key.partition;
    let last = records.iter().rfind(is_in_partition)?;
    Some(Position {
        offset: last.offset + 1,
        leader_epoch: last.leader_epoch,
        topic_id: fetched.topic_id(),
    })
}

/// Returns the name of a topic in a response. Since version 13, responses carry only the topic ID.
fn topic_name(
    name: &str,
    topic_id: Uuid,
    requested: &BTreeMap<TopicPartition, RequestedPartition>,
) -> Option<Arc<str>> {
    let known = requested.iter().find(|(key, requested)| {
        if name.is_empty() { requested.fetch.topic_id == topic_id } else { *key.topic == *name }
    });
    known.map(|(key, _)| Arc::clone(&key.topic))
}
