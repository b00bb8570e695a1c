//! Serves Fetch and FetchSnapshot on the leader.
//!
//! A fetch offset acknowledges that the replica has synced all earlier records. Version 17 adds
//! directory IDs. Version 18 adds the follower's high watermark, so that the leader can respond
//! immediately when its own high watermark is higher.

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_wire::ErrorCode;
use ottla_wire::messages::fetch_request::FetchPartition;
use ottla_wire::messages::fetch_response::{
    EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
    SnapshotId,
};
use ottla_wire::messages::fetch_snapshot_request::PartitionSnapshot;
use ottla_wire::messages::fetch_snapshot_response as snapshot_response;
use ottla_wire::messages::{
    FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse,
};

use crate::event::{Effect, Payload, Token};
use crate::leader::{PARKED_FETCHES_MAX, ParkedFetch};
use crate::log_index::{BOOTSTRAP_SNAPSHOT, FetchPosition, LogPosition};
use crate::messages::{PARTITION, TOPIC, TOPIC_ID, only};
use crate::quorum::Quorum;
use crate::replica::ReplicaKey;
use crate::state::EpochState;

/// The first versions whose responses include the leader's address.
const FETCH_ENDPOINTS_FROM: i16 = 16;
const SNAPSHOT_ENDPOINTS_FROM: i16 = 1;

impl Quorum {
    /// Responds with records, or parks the request until records are available.
    pub(crate) fn on_fetch(
        &mut self,
        request: &FetchRequest,
        token: Token,
        version: i16,
        listener: String,
    ) {
        let error_response =
            |code: ErrorCode| FetchResponse { error_code: code.code(), ..FetchResponse::default() };
        if self.is_other_cluster(request.cluster_id.as_deref()) {
            return self.respond(token, error_response(ErrorCode::InconsistentClusterId));
        }
        let is_metadata = |topic_id, name: &str| topic_id == TOPIC_ID || name == TOPIC;
        let topic = only(&request.topics).filter(|topic| is_metadata(topic.topic_id, &topic.topic));
        let partition = topic.and_then(|topic| only(&topic.partitions));
        let Some(partition) = partition.filter(|only| only.partition == PARTITION) else {
            return self.respond(token, error_response(ErrorCode::InvalidRequest));
        };
        let fetch = ParkedFetch {
            token,
            version,
            listener,
            position: LogPosition {
                epoch: LeaderEpoch(partition.last_fetched_epoch),
                offset: partition.fetch_offset,
            },
            bytes_max: request.max_bytes,
            until: self.now + i64::from(request.max_wait_ms),
        };
        let id = NodeId(request.replica_state.replica_id.max(request.replica_id));
        let replica = ReplicaKey { id, directory_id: partition.replica_directory_id };
        if let Err(code) = self.check_fetch(partition, request.max_wait_ms, id) {
            return self.reject_fetch(fetch, code);
        }
        let position = self.log.check(fetch.position);
        if position == FetchPosition::Valid && replica.id.is_valid() {
            let end = self.log.end();
            let now = self.now;
            if let EpochState::Leader(leader) = &mut self.state {
                leader.record_fetch(replica, fetch.position.offset, end, now);
            }
            self.advance_high_watermark();
        }
        let EpochState::Leader(leader) = &mut self.state else {
            return self.reject_fetch(fetch, ErrorCode::NotLeaderOrFollower);
        };
        let is_empty = position == FetchPosition::Valid
            && fetch.position.offset >= self.log.end()
            && leader.high_watermark.unwrap_or(-1) <= partition.high_watermark;
        if is_empty && fetch.until > self.now {
            leader.parked.push(fetch);
            if leader.parked.len() > PARKED_FETCHES_MAX {
                let oldest = leader.parked.remove(0);
                self.complete_fetch(oldest);
            }
            return;
        }
        self.complete_fetch(fetch);
    }

    fn check_fetch(
        &self,
        request: &FetchPartition,
        max_wait_ms: i32,
        replica: NodeId,
    ) -> Result<(), ErrorCode> {
        let is_valid = max_wait_ms >= 0
            && request.fetch_offset >= 0
            && (0..=request.current_leader_epoch).contains(&request.last_fetched_epoch);
        if !is_valid {
            return Err(ErrorCode::InvalidRequest);
        }
        self.check_leader_request(LeaderEpoch(request.current_leader_epoch))?;
        if replica == self.config.replica.id { Err(ErrorCode::InvalidRequest) } else { Ok(()) }
    }

    /// Responds to all parked fetches after an append or a high watermark advance.
    pub(crate) fn complete_parked_fetches(&mut self) {
        let EpochState::Leader(leader) = &mut self.state else { return };
        for fetch in std::mem::take(&mut leader.parked) {
            self.complete_fetch(fetch);
        }
    }

    /// Responds to the parked fetches whose wait time has expired.
    pub(crate) fn complete_expired_fetches(&mut self) {
        let now = self.now;
        let EpochState::Leader(leader) = &mut self.state else { return };
        let expired: Vec<_> = leader.parked.extract_if(.., |fetch| fetch.until <= now).collect();
        for fetch in expired {
            self.complete_fetch(fetch);
        }
    }

    /// Responds to a fetch with an error.
    pub(crate) fn reject_fetch(&mut self, fetch: ParkedFetch, code: ErrorCode) {
        let partition = PartitionData {
            error_code: code.code(),
            high_watermark: -1,
            ..PartitionData::default()
        };
        self.send_fetch_response(&fetch, partition, None);
    }

    fn complete_fetch(&mut self, fetch: ParkedFetch) {
        let high_watermark = match &self.state {
            EpochState::Leader(leader) => leader.high_watermark.unwrap_or(-1),
            _ => -1,
        };
        let mut partition = PartitionData { high_watermark, ..PartitionData::default() };
        let mut payload = None;
        match self.log.check(fetch.position) {
            FetchPosition::Valid if fetch.position.offset < self.log.end() => {
                let offset = fetch.position.offset;
                let bytes_max = fetch.bytes_max;
                payload = Some(Payload::Log { offset, bytes_max });
            }
            FetchPosition::Valid => {}
            FetchPosition::Diverging(LogPosition { epoch, offset }) => {
                partition.diverging_epoch = EpochEndOffset {
                    epoch: epoch.0,
                    end_offset: offset,
                    ..EpochEndOffset::default()
                };
            }
            FetchPosition::Snapshot(LogPosition { epoch, offset }) => {
                partition.snapshot_id =
                    SnapshotId { epoch: epoch.0, end_offset: offset, ..SnapshotId::default() };
            }
        }
        self.send_fetch_response(&fetch, partition, payload);
    }

    fn send_fetch_response(
        &mut self,
        fetch: &ParkedFetch,
        partition: PartitionData,
        payload: Option<Payload>,
    ) {
        let leader = self.leader_info(&fetch.listener);
        let partition = PartitionData {
            partition_index: PARTITION,
            log_start_offset: self.log.start(),
            current_leader: LeaderIdAndEpoch {
                leader_id: leader.id.0,
                leader_epoch: leader.epoch.0,
                ..LeaderIdAndEpoch::default()
            },
            records: Some(bytes::Bytes::new().into()),
            ..partition
        };
        let topic = FetchableTopicResponse {
            topic: TOPIC.to_owned(),
            topic_id: TOPIC_ID,
            partitions: vec![partition],
            ..FetchableTopicResponse::default()
        };
        let address = leader.address.filter(|_| fetch.version >= FETCH_ENDPOINTS_FROM);
        let endpoint = address.map(|address| NodeEndpoint {
            node_id: leader.id.0,
            host: address.host,
            port: i32::from(address.port),
            ..NodeEndpoint::default()
        });
        let response = FetchResponse {
            responses: vec![topic],
            node_endpoints: endpoint.into_iter().collect(),
            ..FetchResponse::default()
        };
        self.effects.push(Effect::Respond {
            token: fetch.token,
            response: response.into(),
            payload,
        });
    }

    /// Responds with a chunk of a snapshot.
    pub(crate) fn on_fetch_snapshot(
        &mut self,
        request: &FetchSnapshotRequest,
        version: i16,
        listener: &str,
    ) -> (FetchSnapshotResponse, Option<Payload>) {
        let error_response = |code: ErrorCode| {
            (
                FetchSnapshotResponse {
                    error_code: code.code(),
                    ..FetchSnapshotResponse::default()
                },
                None,
            )
        };
        if self.is_other_cluster(request.cluster_id.as_deref()) {
            return error_response(ErrorCode::InconsistentClusterId);
        }
        let Some((topic, requested)) =
            only(&request.topics).and_then(|topic| Some((topic, only(&topic.partitions)?)))
        else {
            return error_response(ErrorCode::InvalidRequest);
        };
        let is_metadata = topic.name == TOPIC && requested.partition == PARTITION;
        let payload = if is_metadata {
            self.snapshot_chunk(requested, request.max_bytes)
        } else {
            Err(ErrorCode::UnknownTopicOrPartition)
        };
        if payload.is_ok() {
            let id = NodeId(request.replica_id);
            let directory_id = requested.replica_directory_id;
            let now = self.now;
            if let EpochState::Leader(leader) = &mut self.state {
                leader.record_contact(ReplicaKey { id, directory_id }, now);
            }
        }
        let leader = self.leader_info(listener);
        let mut partition = snapshot_response::PartitionSnapshot {
            index: requested.partition,
            error_code: payload.as_ref().err().copied().unwrap_or(ErrorCode::None).code(),
            unaligned_records: Some(bytes::Bytes::new().into()),
            ..snapshot_response::PartitionSnapshot::default()
        };
        if is_metadata {
            partition.current_leader.leader_id = leader.id.0;
            partition.current_leader.leader_epoch = leader.epoch.0;
        }
        if let Ok((size, _)) = payload {
            partition.snapshot_id.end_offset = requested.snapshot_id.end_offset;
            partition.snapshot_id.epoch = requested.snapshot_id.epoch;
            partition.size = size;
            partition.position = requested.position;
        }
        let topic = snapshot_response::TopicSnapshot {
            name: topic.name.clone(),
            partitions: vec![partition],
            ..snapshot_response::TopicSnapshot::default()
        };
        let address = leader.address.filter(|_| version >= SNAPSHOT_ENDPOINTS_FROM);
        let endpoint = address.map(|address| snapshot_response::NodeEndpoint {
            node_id: leader.id.0,
            host: address.host,
            port: address.port,
            ..snapshot_response::NodeEndpoint::default()
        });
        let response = FetchSnapshotResponse {
            topics: vec![topic],
            node_endpoints: endpoint.into_iter().collect(),
            ..FetchSnapshotResponse::default()
        };
        (response, payload.ok().map(|(_, payload)| payload))
    }

    /// Returns a snapshot's size and the requested chunk.
    fn snapshot_chunk(
        &self,
        request: &PartitionSnapshot,
        bytes_max: i32,
    ) -> Result<(i64, Payload), ErrorCode> {
        self.check_leader_request(LeaderEpoch(request.current_leader_epoch))?;
        let id = LogPosition {
            epoch: LeaderEpoch(request.snapshot_id.epoch),
            offset: request.snapshot_id.end_offset,
        };
        let size = self.log.snapshot_bytes(id).filter(|_| id != BOOTSTRAP_SNAPSHOT);
        let size =
            size.and_then(|size| i64::try_from(size).ok()).ok_or(ErrorCode::SnapshotNotFound)?;
        let position = request.position;
        if !(0..size).contains(&position) {
            return Err(ErrorCode::PositionOutOfRange);
        }
        let bytes = i32::try_from(size - position).unwrap_or(i32::MAX).min(bytes_max);
        Ok((size, Payload::Snapshot { id, position, bytes }))
    }
}
