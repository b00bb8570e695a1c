//! Joins a classic group of any protocol type: JoinGroup, assignment by the group leader, then
//! SyncGroup.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client_core::{ApiError, Cluster, Error};
use ottla_wire::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_wire::messages::join_group_response::JoinGroupResponseMember;
use ottla_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_wire::messages::{
    JoinGroupRequest, JoinGroupResponse, SyncGroupRequest, SyncGroupResponse,
};
use ottla_wire::{ErrorCode, Message};

use super::{GroupMetadata, GroupPeer, GroupProtocolHandler, Heartbeats, Membership, RejoinReason};

/// Extra time allowed for a JoinGroup or SyncGroup response beyond the rebalance timeout.
const JOIN_RESPONSE_GRACE: Duration = Duration::from_secs(5);

/// The session timeout with which a new member asks for its member ID (KIP-394). If the member never
/// uses the ID, because it crashed or the response was lost, the group's rebalances wait until this
/// timeout expires. It is the lowest value that brokers accept by default.
const MEMBER_ID_TIMEOUT: Duration = Duration::from_secs(6);

/// The first version of JoinGroup in which a new dynamic member is only issued an ID.
const MEMBER_ID_REQUIRED_VERSION: i16 = 4;

/// A member's timeouts and heartbeat interval.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupTiming {
    pub(crate) session_timeout: Duration,
    pub(crate) heartbeat_interval: Duration,
    pub(crate) rebalance_timeout: Duration,
    pub(crate) request_timeout: Duration,
}

/// The state needed to join a group.
pub(crate) struct GroupJoin {
    pub(crate) cluster: Cluster,
    pub(crate) membership: Arc<Membership>,
    pub(crate) protocol_type: String,
    pub(crate) timing: GroupTiming,
    /// The reason for a rebalance that the member requested (KIP-800).
    pub(crate) reason: Option<String>,
}

/// Result of a join.
#[derive(Debug)]
pub(crate) struct JoinedGroup {
    pub(crate) protocol: String,
    pub(crate) leader_id: String,
    pub(crate) metadata: GroupMetadata,
    pub(crate) assignment: Bytes,
}

/// Returns whether the error means that the coordinator does not recognize the member or its
/// generation.
pub(crate) fn is_removal(error: &Error) -> bool {
    matches!(error.code(), Some(ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration))
}

impl GroupJoin {
    /// Joins the group, with retries. Fails on a non-retriable error, or if the coordinator has
    /// [removed](is_removal) the member, which must then rejoin as a new member.
    pub(crate) async fn join(
        &self,
        handler: &mut dyn GroupProtocolHandler,
    ) -> Result<JoinedGroup, Error> {
        let mut retry = self.cluster.retry_within("JoinGroup", Duration::MAX);
        let session_timeout = self.timing.session_timeout;
        let metadata = self.membership.metadata();
        let is_new = metadata.member_id.is_empty() && metadata.instance_id.is_none();
        let mut id_timeout =
            if is_new { session_timeout.min(MEMBER_ID_TIMEOUT) } else { session_timeout };
        loop {
            let error = match self.attempt(handler, id_timeout).await {
                Ok(joined) => return Ok(joined),
                Err(error) => error,
            };
            match error.code() {
                // `MEMBER_ID_REQUIRED` comes with the member ID for the next attempt (KIP-394).
                Some(ErrorCode::MemberIdRequired | ErrorCode::RebalanceInProgress) => continue,
                // The broker requires a longer timeout, or the ID expired before it was used.
                Some(ErrorCode::InvalidSessionTimeout | ErrorCode::UnknownMemberId)
                    if id_timeout < session_timeout =>
                {
                    id_timeout = session_timeout;
                    self.membership.mark_joined(String::new(), -1);
                    continue;
                }
                _ if is_removal(&error) => {
                    self.membership.mark_joined(String::new(), -1);
                    return Err(error);
                }
                _ => {}
            }
            self.cluster.invalidate_on_error(&self.membership.target(), &error);
            match error {
                Error::Timeout { last: Some(last), .. } => retry.again(*last).await?,
                error => retry.again(error).await?,
            }
        }
    }

    async fn attempt(
        &self,
        handler: &mut dyn GroupProtocolHandler,
        id_timeout: Duration,
    ) -> Result<JoinedGroup, Error> {
        let response = self.join_group(handler.protocols(), id_timeout).await?;
        let protocol = response.protocol_name.unwrap_or_default();
        let member_id = response.member_id;
        let leader_id = response.leader;
        self.membership.mark_joined(member_id.clone(), response.generation_id);
        let metadata = self.membership.metadata();
        let assignments = if leader_id == member_id {
            let members = response.members.into_iter().map(peer).collect();
            let heartbeats = Heartbeats {
                cluster: self.cluster.clone(),
                membership: Arc::clone(&self.membership),
                timing: self.timing,
                poll_interval_max: None,
            };
            let leading = async {
                if response.skip_assignment {
                    return handler.resume_leadership(members).await.map(|()| BTreeMap::new());
                }
                handler.assign(&protocol, &member_id, members).await
            };
            tokio::select! {
                biased;
                assignments = leading => assignments?,
                // The heartbeats stop only if the member is no longer in the group.
                () = heartbeats.run(|| {}) => return Err(match self.membership.rejoin_reason() {
                    Some(RejoinReason::Fenced) => ErrorCode::FencedInstanceId.into(),
                    _ => ErrorCode::UnknownMemberId.into(),
                }),
            }
        } else {
            BTreeMap::new()
        };
        let synced = self.sync_group(&metadata, &protocol, assignments).await?;
        Ok(JoinedGroup { protocol, leader_id, metadata, assignment: synced.assignment })
    }

    /// Sends JoinGroup. `id_timeout` is the session timeout if the request only asks for a member ID.
    async fn join_group(
        &self,
        protocols: Vec<(String, Bytes)>,
        id_timeout: Duration,
    ) -> Result<JoinGroupResponse, Error> {
        let metadata = self.membership.metadata();
        let protocols: Vec<JoinGroupRequestProtocol> = protocols
            .into_iter()
            .map(|(name, metadata)| JoinGroupRequestProtocol {
                name,
                metadata,
                ..JoinGroupRequestProtocol::default()
            })
            .collect();
        let session_timeout = |version| {
            let asks_for_id =
                metadata.member_id.is_empty() && version >= MEMBER_ID_REQUIRED_VERSION;
            if asks_for_id { id_timeout } else { self.timing.session_timeout }
        };
        let build = |version| JoinGroupRequest {
            group_id: metadata.group_id.clone(),
            session_timeout_ms: millis(session_timeout(version)),
            rebalance_timeout_ms: millis(self.timing.rebalance_timeout),
            member_id: metadata.member_id.clone(),
            group_instance_id: metadata.instance_id.clone().filter(|_| version >= 5),
            protocol_type: self.protocol_type.clone(),
            protocols: protocols.clone(),
            reason: self.reason.clone().filter(|_| version >= 8),
            ..JoinGroupRequest::default()
        };
        let versions = <JoinGroupRequest as Message>::VERSIONS;
        let target = self.membership.target();
        let attempt = self.cluster.attempt(&target, &versions, &build, self.response_timeout());
        let (response, _) = attempt.await?;
        if ErrorCode::from_code(response.error_code) == ErrorCode::MemberIdRequired {
            self.membership.mark_joined(response.member_id.clone(), -1);
        }
        ApiError::check(response.error_code, None)?;
        Ok(response)
    }

    async fn sync_group(
        &self,
        metadata: &GroupMetadata,
        protocol: &str,
        assignments: BTreeMap<String, Bytes>,
    ) -> Result<SyncGroupResponse, Error> {
        let assignments: Vec<SyncGroupRequestAssignment> = assignments
            .into_iter()
            .map(|(member_id, assignment)| SyncGroupRequestAssignment {
                member_id,
                assignment,
                ..SyncGroupRequestAssignment::default()
            })
            .collect();
        let build = |version| SyncGroupRequest {
            group_id: metadata.group_id.clone(),
            generation_id: metadata.generation,
            member_id: metadata.member_id.clone(),
            group_instance_id: metadata.instance_id.clone().filter(|_| version >= 3),
            protocol_type: Some(self.protocol_type.clone()),
            protocol_name: Some(protocol.to_owned()),
            assignments: assignments.clone(),
            ..SyncGroupRequest::default()
        };
        let versions = <SyncGroupRequest as Message>::VERSIONS;
        let target = self.membership.target();
        let attempt = self.cluster.attempt(&target, &versions, &build, self.response_timeout());
        let (response, _) = attempt.await?;
        ApiError::check(response.error_code, None)?;
        Ok(response)
    }

    /// Returns the timeout for JoinGroup and SyncGroup, both of which wait for the other members.
    fn response_timeout(&self) -> Option<Duration> {
        let rebalance_timeout = self.timing.rebalance_timeout.saturating_add(JOIN_RESPONSE_GRACE);
        Some(self.timing.request_timeout.max(rebalance_timeout))
    }
}

fn peer(member: JoinGroupResponseMember) -> GroupPeer {
    GroupPeer {
        member_id: member.member_id,
        instance_id: member.group_instance_id,
        metadata: member.metadata,
    }
}

fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
