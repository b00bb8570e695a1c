//! AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter, and the `kraft.version` upgrade that enables
//! them.
//!
//! A new voter set takes effect as soon as it is appended. If two sets differ by one voter, every
//! majority of one set overlaps every majority of the other, so they cannot elect different
//! leaders. The leader therefore changes one voter at a time, and only after the previous change is
//! committed. It also waits until it has committed a record in its own epoch, which fences any
//! uncommitted change from an earlier leader.

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::update_raft_voter_response::CurrentLeader;
use ottla_wire::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, ApiVersionsRequest, ApiVersionsResponse,
    RemoveRaftVoterRequest, RemoveRaftVoterResponse, ResponseBody, UpdateRaftVoterRequest,
    UpdateRaftVoterResponse,
};

use crate::event::{Destination, SendError, Token};
use crate::leading::quorum_records;
use crate::quorum::Quorum;
use crate::replica::{Endpoints, ReplicaKey, endpoints_from};
use crate::state::EpochState;
use crate::voter_set::{VersionRange, Voter, VoterSet};

/// The feature whose level decides whether voters can change.
const KRAFT_VERSION: &str = "kraft.version";
const SOFTWARE_NAME: &str = "ottla";

/// A voter change in progress.
#[derive(Clone, Debug)]
pub(crate) struct VoterChange {
    pub kind: ChangeKind,
    /// The request's token, until the response is sent.
    pub token: Option<Token>,
    pub until: MonotonicMillis,
    /// Offset of the voters record, once it is appended.
    pub offset: Option<i64>,
}

#[derive(Clone, Debug)]
pub(crate) enum ChangeKind {
    Add { new_voter: ReplicaKey, endpoints: Endpoints, waits_for_commit: bool, correlation_id: u64 },
    Remove,
}

type VoterChangeError = (ErrorCode, Option<String>);

impl Quorum {
    /// Asks a replica for its versions, and then makes it a voter.
    pub(crate) fn on_add_voter(&mut self, request: &AddRaftVoterRequest, token: Token) {
        match self.begin_adding(request, token) {
            Ok(()) => {}
            Err((code, message)) => self.respond(token, add_response(code, message)),
        }
    }

    fn begin_adding(
        &mut self,
        request: &AddRaftVoterRequest,
        token: Token,
    ) -> Result<(), VoterChangeError> {
        self.check_cluster(request.cluster_id.as_deref())?;
        self.check_leader_request(self.epoch).map_err(|code| (code, None))?;
        let new_voter =
            ReplicaKey { id: NodeId(request.voter_id), directory_id: request.voter_directory_id };
        if !new_voter.id.is_valid() || new_voter.directory_id.is_zero() {
            let message = "Add voter request didn't include a valid voter";
            return Err((ErrorCode::InvalidRequest, Some(message.to_owned())));
        }
        let endpoints = endpoints_from!(request.listeners);
        let Some(address) = endpoints.get(&self.config.listener).cloned() else {
            let message = format!(
                "Add voter request didn't include the endpoint for the default listener {}",
                self.config.listener
            );
            return Err((ErrorCode::InvalidRequest, Some(message)));
        };
        let voters = self.changeable_voters("adding")?;
        if voters.get(new_voter.id).is_some() {
            let voters = format_voters(voters);
            let message = format!(
                "The voter id for {new_voter} is already part of the set of voters {voters}."
            );
            return Err((ErrorCode::DuplicateVoter, Some(message)));
        }
        if self.peers.busy_until(new_voter.id, self.now).is_some() {
            let message = format!("New voter {new_voter} is not ready to receive requests");
            return Err((ErrorCode::RequestTimedOut, Some(message)));
        }
        let versions = ApiVersionsRequest {
            client_software_name: SOFTWARE_NAME.to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..ApiVersionsRequest::default()
        };
        let to = Destination { id: new_voter.id, address };
        let correlation_id = self.send(to, |_| versions.into());
        let waits_for_commit = request.ack_when_committed;
        self.set_voter_change(VoterChange {
            kind: ChangeKind::Add { new_voter, endpoints, waits_for_commit, correlation_id },
            token: Some(token),
            until: self.now + self.config.timeouts.request_ms,
            offset: None,
        });
        Ok(())
    }

    /// Handles a new voter's ApiVersions response and adds the voter.
    pub(crate) fn on_new_voter_versions(
        &mut self,
        correlation_id: u64,
        response: Result<&ApiVersionsResponse, SendError>,
    ) -> bool {
        let EpochState::Leader(leader) = &mut self.state else { return true };
        let is_expected = |change: &mut VoterChange| {
            matches!(change.kind, ChangeKind::Add { correlation_id: expected, .. } if expected == correlation_id)
                && change.offset.is_none()
        };
        let Some(mut change) = leader.voter_change.take_if(is_expected) else { return true };
        let ChangeKind::Add { new_voter, endpoints, waits_for_commit, .. } = change.kind.clone()
        else {
            return true;
        };
        let added = self.voters_with_new_voter(new_voter, endpoints, response);
        let voters = match added {
            Ok(voters) => voters,
            Err((code, message)) => {
                self.finish_voter_change(change, code, message);
                return response.is_ok();
            }
        };
        if !waits_for_commit && let Some(token) = change.token.take() {
            self.respond(token, add_response(ErrorCode::None, None));
        }
        self.append_change(change, &voters);
        true
    }

    /// Returns the voter set including the new voter, if that voter is compatible and caught up.
    fn voters_with_new_voter(
        &self,
        new_voter: ReplicaKey,
        endpoints: Endpoints,
        response: Result<&ApiVersionsResponse, SendError>,
    ) -> Result<VoterSet, VoterChangeError> {
        let versions =
            response.ok().filter(|response| response.error_code == 0).ok_or_else(|| {
                let message =
                    "Aborted add voter operation for since API_VERSIONS returned an error";
                (ErrorCode::RequestTimedOut, Some(message.to_owned()))
            })?;
        let feature =
            versions.supported_features.iter().find(|feature| feature.name == KRAFT_VERSION);
        let kraft_versions = feature.map_or(VersionRange::default(), |feature| VersionRange {
            min: feature.min_version,
            max: feature.max_version,
        });
        let level = self.log.kraft_version();
        if !kraft_versions.contains(level) {
            let message = format!(
                "Aborted add voter operation for {new_voter} since the {KRAFT_VERSION} range (min: {}, max: {}) \
                 doesn't support the finalized version {level}",
                kraft_versions.min, kraft_versions.max
            );
            return Err((ErrorCode::InvalidRequest, Some(message)));
        }
        let is_caught_up = match &self.state {
            EpochState::Leader(leader) => leader.is_caught_up(new_voter, self.now),
            _ => false,
        };
        let voters = self.log.voters().with(Voter { key: new_voter, endpoints, kraft_versions });
        voters.filter(|_| is_caught_up).ok_or_else(|| {
            let message =
                format!("Aborted add voter operation for {new_voter} since it is lagging behind");
            (ErrorCode::RequestTimedOut, Some(message))
        })
    }

    /// Removes a voter. A leader that removes itself leads until the change is committed.
    pub(crate) fn on_remove_voter(&mut self, request: &RemoveRaftVoterRequest, token: Token) {
        match self.checked_removal(request) {
            Ok(voters) => {
                let until = self.now + self.config.timeouts.request_ms;
                let kind = ChangeKind::Remove;
                let change = VoterChange { kind, token: Some(token), until, offset: None };
                self.append_change(change, &voters);
            }
            Err((code, message)) => self.respond(token, remove_response(code, message)),
        }
    }

    fn checked_removal(
        &self,
        request: &RemoveRaftVoterRequest,
    ) -> Result<VoterSet, VoterChangeError> {
        self.check_cluster(request.cluster_id.as_deref())?;
        self.check_leader_request(self.epoch).map_err(|code| (code, None))?;
        let voter =
            ReplicaKey { id: NodeId(request.voter_id), directory_id: request.voter_directory_id };
        if !voter.id.is_valid() || voter.directory_id.is_zero() {
            let message = "Remove voter request didn't include a valid voter";
            return Err((ErrorCode::InvalidRequest, Some(message.to_owned())));
        }
        let voters = self.changeable_voters("removing")?;
        voters.without(voter).ok_or_else(|| {
            let message = format!(
                "Cannot remove voter {voter} from the set of voters {}",
                format_voters(voters)
            );
            (ErrorCode::VoterNotFound, Some(message))
        })
    }

    /// Applies the endpoints and versions that a voter reports for itself.
    pub(crate) fn on_update_voter(
        &mut self,
        request: &UpdateRaftVoterRequest,
        listener: &str,
    ) -> UpdateRaftVoterResponse {
        let code = self.update_voter(request).err().unwrap_or(ErrorCode::None);
        let leader = self.leader_info(listener);
        let (host, port) = leader
            .address
            .map(|address| (address.host, i32::from(address.port)))
            .unwrap_or_default();
        UpdateRaftVoterResponse {
            error_code: code.code(),
            current_leader: CurrentLeader {
                leader_id: leader.id.0,
                leader_epoch: leader.epoch.0,
                host,
                port,
                ..CurrentLeader::default()
            },
            ..UpdateRaftVoterResponse::default()
        }
    }

    fn update_voter(&mut self, request: &UpdateRaftVoterRequest) -> Result<(), ErrorCode> {
        if self.is_other_cluster(request.cluster_id.as_deref()) {
            return Err(ErrorCode::InconsistentClusterId);
        }
        self.check_leader_request(LeaderEpoch(request.current_leader_epoch))?;
        let feature = &request.k_raft_version_feature;
        let min = feature.min_supported_version;
        let max = feature.max_supported_version;
        let voter = Voter {
            key: ReplicaKey {
                id: NodeId(request.voter_id),
                directory_id: request.voter_directory_id,
            },
            endpoints: endpoints_from!(request.listeners),
            kraft_versions: VersionRange { min, max },
        };
        let is_complete = voter.key.id.is_valid()
            && !voter.key.directory_id.is_zero()
            && voter.endpoints.get(&self.config.listener).is_some()
            && (0..=max).contains(&min);
        if !is_complete {
            return Err(ErrorCode::InvalidRequest);
        }
        let level = self.log.kraft_version();
        let key = voter.key;
        let now = self.now;
        if level == 0 {
            // The log cannot store voter details yet, so the leader keeps them in memory for the
            // upgrade.
            let EpochState::Leader(leader) = &mut self.state else {
                return Err(ErrorCode::NotLeaderOrFollower);
            };
            if leader.voter_change.is_some() || leader.high_watermark.is_none() {
                return Err(ErrorCode::RequestTimedOut);
            }
            let described = leader.described_voters.as_ref().ok_or(ErrorCode::RequestTimedOut)?;
            if !voter.kraft_versions.contains(level) {
                return Err(ErrorCode::InvalidRequest);
            }
            let described = described.described(voter).ok_or(ErrorCode::VoterNotFound)?;
            leader.described_voters = Some(described);
        } else {
            let voters = self.changeable_voters("updating").map_err(|(code, _)| code)?;
            if !voter.kraft_versions.contains(level) {
                return Err(ErrorCode::InvalidRequest);
            }
            let voters = voters.updated(voter).ok_or(ErrorCode::VoterNotFound)?;
            self.append_voters(&voters);
        }
        if let EpochState::Leader(leader) = &mut self.state {
            leader.record_contact(key, now);
        }
        Ok(())
    }

    /// Checks whether `kraft.version` can be raised to `version`, before
    /// [`Event::UpgradeKRaftVersion`] is sent.
    ///
    /// # Errors
    /// Returns a message for the administrator.
    ///
    /// [`Event::UpgradeKRaftVersion`]: crate::Event::UpgradeKRaftVersion
    pub fn check_kraft_version(&self, version: i16) -> Result<(), String> {
        let level = self.log.kraft_version();
        let upgrade =
            format!("Invalid upgrade of {KRAFT_VERSION} from version {level} to {version}");
        let EpochState::Leader(leader) = &self.state else {
            return Err(
                "Upgrade kraft version failed because the replica is not the current leader"
                    .to_owned(),
            );
        };
        if version == level {
            return Ok(());
        }
        if version < level {
            return Err(format!("{upgrade} because the new version is a downgrade"));
        }
        let Some(voters) = leader.described_voters.as_ref().filter(|_| version == 1) else {
            return Err(upgrade);
        };
        let supports = |voter: &Voter| {
            voter.kraft_versions.contains(version) && !voter.key.directory_id.is_zero()
        };
        if voters.iter().all(supports) {
            Ok(())
        } else {
            Err(format!(
                "Invalid upgrade of {KRAFT_VERSION} to {version} because not all of the voters support it"
            ))
        }
    }

    /// Appends the new version and the voter set, which now includes directory IDs.
    pub(crate) fn upgrade_kraft_version(&mut self, version: i16) {
        if version <= self.log.kraft_version() || self.check_kraft_version(version).is_err() {
            return;
        }
        let EpochState::Leader(leader) = &mut self.state else { return };
        if let Some(voters) = leader.described_voters.take() {
            self.append_control(&quorum_records(version, &voters));
        }
    }

    /// Completes a change whose voters record is committed. A leader that is no longer a voter then
    /// resigns.
    pub(crate) fn commit_voter_change(&mut self, high_watermark: i64) {
        let is_settled = self.log.voters_offset().is_none_or(|offset| offset < high_watermark);
        let is_voter = self.is_voter();
        let EpochState::Leader(leader) = &mut self.state else { return };
        leader.is_resigning |= is_settled && !is_voter;
        let is_committed =
            |change: &mut VoterChange| change.offset.is_some_and(|offset| offset < high_watermark);
        if let Some(change) = leader.voter_change.take_if(is_committed) {
            self.finish_voter_change(change, ErrorCode::None, None);
        }
    }

    /// Fails a voter change that has timed out. Returns the deadline of the change still in
    /// progress, if any.
    pub(crate) fn expire_voter_change(&mut self) -> MonotonicMillis {
        let now = self.now;
        let EpochState::Leader(leader) = &mut self.state else { return MonotonicMillis::MAX };
        if let Some(change) = leader.voter_change.take_if(|change| change.until <= now) {
            self.finish_voter_change(change, ErrorCode::RequestTimedOut, None);
            return MonotonicMillis::MAX;
        }
        leader.voter_change.as_ref().map_or(MonotonicMillis::MAX, |change| change.until)
    }

    /// Responds to the voter change request, unless a response was already sent.
    pub(crate) fn finish_voter_change(
        &mut self,
        change: VoterChange,
        code: ErrorCode,
        message: Option<String>,
    ) {
        let Some(token) = change.token else { return };
        let response: ResponseBody = match change.kind {
            ChangeKind::Add { .. } => add_response(code, message).into(),
            ChangeKind::Remove => remove_response(code, message).into(),
        };
        self.respond(token, response);
    }

    fn append_change(&mut self, mut change: VoterChange, voters: &VoterSet) {
        // Set the offset first, because the append itself may commit the change.
        change.offset = Some(self.next_control_offset());
        self.set_voter_change(change);
        self.append_voters(voters);
    }

    fn next_control_offset(&self) -> i64 {
        match &self.state {
            EpochState::Leader(leader) => leader.accumulator.end.unwrap_or(self.log.end()),
            _ => self.log.end(),
        }
    }

    fn set_voter_change(&mut self, change: VoterChange) {
        if let EpochState::Leader(leader) = &mut self.state {
            leader.voter_change = Some(change);
        }
    }

    /// Returns the voter set if it can be changed now.
    fn changeable_voters(&self, action: &str) -> Result<&VoterSet, VoterChangeError> {
        let timed_out = |message: String| Err((ErrorCode::RequestTimedOut, Some(message)));
        let EpochState::Leader(leader) = &self.state else {
            return Err((ErrorCode::NotLeaderOrFollower, None));
        };
        if leader.voter_change.is_some() {
            return timed_out(
                "Request timed out waiting for leader to handle previous voter change request"
                    .to_owned(),
            );
        }
        let Some(high_watermark) = leader.high_watermark else {
            return timed_out(
                "Request timed out waiting for leader to establish HWM and fence previous voter changes"
                    .to_owned(),
            );
        };
        let level = self.log.kraft_version();
        if level == 0 {
            let message = format!(
                "Cluster doesn't support {action} voter because the {KRAFT_VERSION} feature is {level}"
            );
            return Err((ErrorCode::UnsupportedVersion, Some(message)));
        }
        match self.log.voters_offset() {
            Some(offset) if offset < high_watermark => Ok(self.log.voters()),
            offset => {
                let offset =
                    offset.map_or("Optional.empty".to_owned(), |at| format!("Optional[{at}]"));
                timed_out(format!(
                    "Request timed out waiting for voters to commit the latest voter change at {offset} with \
                     HWM {high_watermark}"
                ))
            }
        }
    }

    fn check_cluster(&self, cluster_id: Option<&str>) -> Result<(), VoterChangeError> {
        match cluster_id.filter(|id| *id != self.config.cluster_id) {
            None => Ok(()),
            Some(id) => {
                let own = &self.config.cluster_id;
                let message =
                    format!("The given id \"{id}\" doesn't match the cluster id \"{own}\"");
                Err((ErrorCode::InconsistentClusterId, Some(message)))
            }
        }
    }
}

/// Falls back to the error code's default message, as Kafka does.
fn message_of(code: ErrorCode, message: Option<String>) -> Option<String> {
    message.or_else(|| (code != ErrorCode::None).then(|| code.message().to_owned()))
}

fn add_response(code: ErrorCode, message: Option<String>) -> AddRaftVoterResponse {
    AddRaftVoterResponse {
        error_code: code.code(),
        error_message: message_of(code, message),
        ..AddRaftVoterResponse::default()
    }
}

fn remove_response(code: ErrorCode, message: Option<String>) -> RemoveRaftVoterResponse {
    RemoveRaftVoterResponse {
        error_code: code.code(),
        error_message: message_of(code, message),
        ..RemoveRaftVoterResponse::default()
    }
}

fn format_voters(voters: &VoterSet) -> String {
    let keys: Vec<String> = voters.iter().map(|voter| voter.key.to_string()).collect();
    format!("[{}]", keys.join(", "))
}
