//! The follower side of replication. A follower fetches the leader's log, or a snapshot if the
//! leader no longer has the required records.

use bytes::Bytes;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::add_raft_voter_request;
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::messages::fetch_snapshot_request::{PartitionSnapshot, SnapshotId, TopicSnapshot};
use ottla_wire::messages::update_raft_voter_request::{self, KRaftVersionFeature};
use ottla_wire::messages::{
    AddRaftVoterRequest, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse,
    RemoveRaftVoterRequest, RequestBody, UpdateRaftVoterRequest, UpdateRaftVoterResponse,
    fetch_snapshot_response,
};
use ottla_wire::records::{BatchView, BatchViews};
use ottla_wire::{ErrorCode, Uuid};

use crate::event::{Destination, Effect, QuorumError};
use crate::log_index::LogPosition;
use crate::messages::{PARTITION, TOPIC, TOPIC_ID, only};
use crate::quorum::{Poll, Quorum};
use crate::replica::endpoints_into;
use crate::state::{EpochState, Follower, SnapshotDownload};

/// How long the leader may hold a fetch when it has nothing new.
const FETCH_WAIT_MS: i32 = 500;
/// Bootstrap server node IDs count down from here.
const FIRST_BOOTSTRAP_ID: i32 = -2;

impl Quorum {
    /// Fetches, and looks for another leader when that fails for too long.
    pub(crate) fn poll_follower(&mut self) -> Poll {
        let EpochState::Follower(follower) = &self.state else { return Poll::Again };
        let fetch_deadline = follower.fetch_deadline;
        let update_at = follower.update_at;
        let leader = follower.leader;
        if fetch_deadline <= self.now {
            if self.can_be_candidate() {
                self.become_prospective()
            } else {
                self.become_unattached(self.epoch, Some(leader))
            }
            return Poll::Again;
        }
        if update_at <= self.now {
            let is_done = match self.voter_request() {
                Some(request) => {
                    self.leader_destination().is_some_and(|to| self.try_send(to, |_| request))
                }
                None => true,
            };
            let next = self.now + self.config.timeouts.fetch_ms;
            if let EpochState::Follower(follower) = &mut self.state
                && is_done
            {
                follower.update_at = next;
            }
        }
        let next = self.fetch_from_best_node();
        let update_at = match &self.state {
            EpochState::Follower(follower) if follower.update_at > self.now => follower.update_at,
            _ => MonotonicMillis::MAX,
        };
        Poll::Until(next.min(fetch_deadline).min(update_at))
    }

    /// Discovers the leader by sending a fetch to a bootstrap server. Returns when to try again.
    pub(crate) fn fetch_from_bootstrap_server(&mut self) -> MonotonicMillis {
        // A concurrent fetch could return the same records twice.
        if let Some(until) = self.peers.next_timeout(self.now) {
            return until;
        }
        let servers = self.bootstrap_servers();
        let count = i64::try_from(servers.len()).unwrap_or(i64::MAX);
        let first = usize::try_from(self.jitter.below(count)).unwrap_or(0);
        let later = servers.iter().skip(first);
        let earlier = servers.iter().take(first);
        let now = self.now;
        let ready = later.chain(earlier).find(|to| self.peers.busy_until(to.id, now).is_none());
        if let Some(to) = ready.cloned() {
            self.try_send(to, Self::fetch_request);
            return self.peers.next_timeout(now).unwrap_or(MonotonicMillis::MAX);
        }
        let next = servers.iter().filter_map(|to| self.peers.busy_until(to.id, now)).min();
        next.unwrap_or(MonotonicMillis::MAX)
    }

    /// Returns the configured bootstrap servers and known voters, excluding this replica.
    fn bootstrap_servers(&self) -> Vec<Destination> {
        let listener = &self.config.listener;
        let own = self.config.endpoints.get(listener);
        let configured = self
            .config
            .bootstrap_servers
            .iter()
            .zip(0..)
            .map(|(address, index)| (NodeId(FIRST_BOOTSTRAP_ID - index), address));
        let voters = self
            .log
            .static_voters()
            .iter()
            .chain(self.log.voters().iter())
            .filter_map(|voter| Some((voter.key.id, voter.endpoints.get(listener)?)));
        let mut servers: Vec<Destination> = Vec::new();
        for (id, address) in configured.chain(voters) {
            if Some(address) != own && servers.iter().all(|known| known.address != *address) {
                servers.push(Destination { id, address: address.clone() });
            }
        }
        servers
    }

    /// Fetches from the leader. While it is unresponsive, tries a bootstrap server, which may know
    /// a newer leader.
    fn fetch_from_best_node(&mut self) -> MonotonicMillis {
        let Some(to) = self.leader_destination() else { return self.fetch_from_bootstrap_server() };
        let leader = to.id;
        let now = self.now;
        if self.peers.is_timed_out(leader, now) {
            self.peers.back_off(leader, now);
        }
        if self.peers.is_backing_off(leader, now) {
            let ready_at = self.peers.busy_until(leader, now).unwrap_or(now);
            return self.fetch_from_bootstrap_server().min(ready_at);
        }
        if let Some(until) = self.peers.next_timeout(now) {
            return until;
        }
        self.try_send(to, |quorum| match &quorum.state {
            EpochState::Follower(Follower { download: Some(download), .. }) => {
                quorum.fetch_snapshot_request(download).into()
            }
            _ => quorum.fetch_request(),
        });
        self.peers.next_timeout(now).unwrap_or(MonotonicMillis::MAX)
    }

    fn leader_destination(&self) -> Option<Destination> {
        let EpochState::Follower(follower) = &self.state else { return None };
        let address = follower.endpoints.get(&self.config.listener)?.clone();
        Some(Destination { id: follower.leader, address })
    }

    fn fetch_request(&self) -> RequestBody {
        let end = self.end();
        let partition = FetchPartition {
            partition: PARTITION,
            current_leader_epoch: self.epoch.0,
            fetch_offset: end.offset,
            last_fetched_epoch: end.epoch.0,
            replica_directory_id: self.config.replica.directory_id,
            high_watermark: self.high_watermark.unwrap_or(-1),
            ..FetchPartition::default()
        };
        let topic = FetchTopic {
            topic: TOPIC.to_owned(),
            topic_id: TOPIC_ID,
            partitions: vec![partition],
            ..FetchTopic::default()
        };
        let replica_state =
            ReplicaState { replica_id: self.config.replica.id.0, ..ReplicaState::default() };
        let request = FetchRequest {
            cluster_id: Some(self.config.cluster_id.clone()),
            replica_state,
            max_wait_ms: FETCH_WAIT_MS,
            max_bytes: self.config.timeouts.fetch_bytes_max,
            topics: vec![topic],
            ..FetchRequest::default()
        };
        request.into()
    }

    fn fetch_snapshot_request(&self, download: &SnapshotDownload) -> FetchSnapshotRequest {
        let snapshot_id = SnapshotId {
            end_offset: download.id.offset,
            epoch: download.id.epoch.0,
            ..SnapshotId::default()
        };
        let partition = PartitionSnapshot {
            partition: PARTITION,
            current_leader_epoch: self.epoch.0,
            snapshot_id,
            position: download.position,
            replica_directory_id: self.config.replica.directory_id,
            ..PartitionSnapshot::default()
        };
        let topic = TopicSnapshot {
            name: TOPIC.to_owned(),
            partitions: vec![partition],
            ..TopicSnapshot::default()
        };
        FetchSnapshotRequest {
            cluster_id: Some(self.config.cluster_id.clone()),
            replica_id: self.config.replica.id.0,
            max_bytes: self.config.timeouts.fetch_snapshot_bytes_max,
            topics: vec![topic],
            ..FetchSnapshotRequest::default()
        }
    }

    /// Handles a fetch response by appending its records, truncating the log, or starting a
    /// snapshot download.
    pub(crate) fn on_fetch_response(&mut self, response: &FetchResponse) -> bool {
        let partition = only(&response.responses).and_then(|topic| only(&topic.partitions));
        let Some(partition) = partition.filter(|_| response.error_code == 0) else { return false };
        let current = &partition.current_leader;
        let outcome = self.response_info(
            partition.error_code,
            NodeId(current.leader_id),
            LeaderEpoch(current.leader_epoch),
            &response.node_endpoints,
        );
        if let Some(is_success) = self.handle_common_response(outcome) {
            return is_success;
        }
        let EpochState::Follower(follower) = &mut self.state else { return true };
        let snapshot = LogPosition {
            epoch: LeaderEpoch(partition.snapshot_id.epoch),
            offset: partition.snapshot_id.end_offset,
        };
        let is_success = if partition.diverging_epoch.epoch >= 0 {
            let epoch = partition.diverging_epoch.epoch;
            let offset = partition.diverging_epoch.end_offset;
            self.truncate(LogPosition { epoch: LeaderEpoch(epoch), offset })
        } else if snapshot.epoch > self.epoch {
            // A restart would adopt the snapshot's epoch, which the leader has not reached.
            false
        } else if snapshot.epoch.is_valid() && snapshot.offset >= 0 {
            follower.download = Some(SnapshotDownload::new(snapshot));
            true
        } else {
            self.append_fetched(partition)
        };
        if is_success {
            self.record_successful_fetch();
        }
        is_success
    }

    fn truncate(&mut self, diverging: LogPosition) -> bool {
        let offset = self.log.truncation_offset(diverging);
        if let Some(high_watermark) = self.high_watermark.filter(|committed| offset < *committed) {
            let leader = self.leader_id().unwrap_or(NodeId::NONE);
            let epoch = self.epoch;
            self.fail(QuorumError::CommittedRecordsLost { leader, epoch, offset, high_watermark });
            return false;
        }
        self.log.truncate(offset);
        self.effects.push(Effect::Truncate(offset));
        true
    }

    /// Appends the fetched batches up to the first invalid batch. Returns false if the very first
    /// batch is invalid.
    fn append_fetched(&mut self, partition: &PartitionData) -> bool {
        let records = partition
            .records
            .as_ref()
            .and_then(|records| records.bytes())
            .cloned()
            .unwrap_or_default();
        let mut good = 0;
        for batch in BatchViews::new(&records) {
            let Ok(batch) = batch else { break };
            let epoch = batch.header().partition_leader_epoch;
            let follows = (self.end().epoch..=self.epoch).contains(&LeaderEpoch(epoch))
                && batch.check_crc().is_ok();
            if !follows || self.log.append(&batch).is_err() {
                break;
            }
            good += batch.bytes().len();
        }
        if good > 0 {
            self.effects.push(Effect::Append(records.slice(..good)));
            // The next fetch acknowledges these records as durable. An observer may have become a
            // voter by then.
            if self.config.is_controller || self.is_voter() {
                self.effects.push(Effect::Flush);
            }
        }
        if partition.high_watermark >= 0 {
            self.commit(partition.high_watermark.min(self.log.end()));
        }
        good > 0 || records.is_empty()
    }

    fn record_successful_fetch(&mut self) {
        self.search.end();
        let fetch_deadline = self.now + self.config.timeouts.silent_leader_ms;
        if let EpochState::Follower(follower) = &mut self.state {
            follower.fetch_deadline = fetch_deadline;
            follower.has_fetched = true;
        }
    }

    /// Writes a chunk of the leader's snapshot. Once complete, the snapshot replaces the log.
    pub(crate) fn on_fetch_snapshot_response(&mut self, response: &FetchSnapshotResponse) -> bool {
        let partition = only(&response.topics).and_then(|topic| only(&topic.partitions));
        let Some(partition) = partition.filter(|_| response.error_code == 0) else { return false };
        let current = &partition.current_leader;
        let is_gone = partition.error_code == ErrorCode::SnapshotNotFound.code();
        let error = if is_gone { 0 } else { partition.error_code };
        let outcome = self.response_info(
            error,
            NodeId(current.leader_id),
            LeaderEpoch(current.leader_epoch),
            &response.node_endpoints,
        );
        if let Some(is_success) = self.handle_common_response(outcome) {
            return is_success;
        }
        let EpochState::Follower(follower) = &mut self.state else { return true };
        let id = LogPosition {
            epoch: LeaderEpoch(partition.snapshot_id.epoch),
            offset: partition.snapshot_id.end_offset,
        };
        let download = follower.download.take();
        let expected = |download: &SnapshotDownload| {
            !is_gone && download.id == id && download.position == partition.position
        };
        // On a mismatch, drop the download. The next fetch returns the leader's current snapshot
        // ID.
        if let Some(download) = download.filter(expected) {
            self.write_snapshot(download, partition);
        }
        self.record_successful_fetch();
        true
    }

    fn write_snapshot(
        &mut self,
        mut download: SnapshotDownload,
        partition: &fetch_snapshot_response::PartitionSnapshot,
    ) {
        let bytes: Bytes = partition
            .unaligned_records
            .as_ref()
            .and_then(|records| records.bytes())
            .cloned()
            .unwrap_or_default();
        let id = download.id;
        let position = download.position;
        download.position += i64::try_from(bytes.len()).unwrap_or(i64::MAX);
        // The voter set and version are in the first batch, which may span several chunks.
        if BatchView::first(&download.head).is_err() {
            download.head.extend_from_slice(&bytes);
        }
        self.effects.push(Effect::WriteSnapshot { id, position, bytes });
        if download.position < partition.size {
            if let EpochState::Follower(follower) = &mut self.state {
                follower.download = Some(download);
            }
            return;
        }
        let size = u64::try_from(partition.size).unwrap_or(0);
        let first = BatchView::first(&download.head);
        let is_installed = first.is_ok_and(|first| self.log.replace(id, size, &first).is_ok());
        if is_installed {
            self.effects.push(Effect::InstallSnapshot(id));
            self.commit(id.offset);
        }
    }

    /// Returns a request that corrects this replica's entry in the voter set, if needed.
    fn voter_request(&self) -> Option<RequestBody> {
        let EpochState::Follower(follower) = &self.state else { return None };
        let voters = self.log.voters();
        let level = self.log.kraft_version();
        let own = self.config.replica;
        if self.is_voter() {
            let is_due = match level {
                0 => !follower.has_updated,
                _ => voters.is_outdated(&self.config.local_voter()),
            };
            return is_due.then(|| self.update_voter_request().into());
        }
        if level == 0 || !self.config.is_controller || !self.config.auto_join {
            return None;
        }
        // After a disk replacement, the old directory is still a voter and must be removed first.
        Some(match voters.get(own.id) {
            Some(old) => self.remove_voter_request(old.key.directory_id).into(),
            None => self.add_voter_request().into(),
        })
    }

    fn update_voter_request(&self) -> UpdateRaftVoterRequest {
        UpdateRaftVoterRequest {
            cluster_id: Some(self.config.cluster_id.clone()),
            current_leader_epoch: self.epoch.0,
            voter_id: self.config.replica.id.0,
            voter_directory_id: self.config.replica.directory_id,
            listeners: endpoints_into!(self.config.endpoints, update_raft_voter_request::Listener),
            k_raft_version_feature: KRaftVersionFeature {
                min_supported_version: self.config.kraft_versions.min,
                max_supported_version: self.config.kraft_versions.max,
                ..KRaftVersionFeature::default()
            },
            ..UpdateRaftVoterRequest::default()
        }
    }

    fn add_voter_request(&self) -> AddRaftVoterRequest {
        AddRaftVoterRequest {
            cluster_id: Some(self.config.cluster_id.clone()),
            timeout_ms: i32::try_from(self.config.timeouts.request_ms).unwrap_or(i32::MAX),
            voter_id: self.config.replica.id.0,
            voter_directory_id: self.config.replica.directory_id,
            listeners: endpoints_into!(self.config.endpoints, add_raft_voter_request::Listener),
            // While it waits for the response, this replica cannot fetch, and so cannot help commit
            // the change.
            ack_when_committed: false,
            ..AddRaftVoterRequest::default()
        }
    }

    fn remove_voter_request(&self, directory_id: Uuid) -> RemoveRaftVoterRequest {
        RemoveRaftVoterRequest {
            cluster_id: Some(self.config.cluster_id.clone()),
            voter_id: self.config.replica.id.0,
            voter_directory_id: directory_id,
            ..RemoveRaftVoterRequest::default()
        }
    }

    /// Records that the leader has this voter's endpoints.
    pub(crate) fn on_update_voter_response(&mut self, response: &UpdateRaftVoterResponse) -> bool {
        let current = &response.current_leader;
        let endpoints: [ottla_wire::messages::vote_response::NodeEndpoint; 0] = [];
        // Before the upgrade an older leader has no use for the addresses.
        let is_rejected = response.error_code != ErrorCode::UnsupportedVersion.code();
        let error = if is_rejected { response.error_code } else { 0 };
        let outcome = self.response_info(
            error,
            NodeId(current.leader_id),
            LeaderEpoch(current.leader_epoch),
            &endpoints,
        );
        if let Some(is_success) = self.handle_common_response(outcome) {
            return is_success;
        }
        if let EpochState::Follower(follower) = &mut self.state {
            follower.has_updated = true;
        }
        self.record_successful_fetch();
        true
    }

    /// Handles the response to an auto-join attempt, and schedules another attempt in case it is
    /// needed.
    pub(crate) fn on_voter_change_response(&mut self, error_code: i16) -> bool {
        let settled = [
            ErrorCode::None,
            ErrorCode::RequestTimedOut,
            ErrorCode::DuplicateVoter,
            ErrorCode::VoterNotFound,
        ];
        let next = self.now + self.config.timeouts.fetch_ms;
        if let EpochState::Follower(follower) = &mut self.state {
            follower.update_at = next;
        }
        settled.iter().any(|code| code.code() == error_code)
    }
}
