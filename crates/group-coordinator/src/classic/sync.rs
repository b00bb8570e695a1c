//! Handles SyncGroup for all group types.
//!
//! Followers wait for the leader's assignment, which is committed before any member receives it.
//! Version 3 adds static members. Version 5 requires the protocol type and name (KIP-559).

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{SyncGroupRequest, SyncGroupResponse};

use super::member::detached;
use super::rebalance::failed_sync;
use super::{ClassicGroup, ClassicGroupState, Draft, Member, PendingRequest};
use crate::coordinator::GroupCoordinator;
use crate::group::Group;
use crate::request::{Caller, Response};

/// First version in which a member must specify the protocol that it expects the group to use.
const FIRST_VERSION_WITH_REQUIRED_PROTOCOL: i16 = 5;

impl GroupCoordinator {
    pub(crate) fn sync_group(
        &self,
        token: Token,
        caller: &Caller,
        request: &SyncGroupRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        match self.group(&request.group_id).filter(|group| !group.is_empty()) {
            None | Some(Group::Share(_) | Group::Streams(_)) => {
                reject_sync(token, ErrorCode::UnknownMemberId)
            }
            Some(Group::Classic(group)) => {
                self.sync_classic_group(token, caller, group, request, now)
            }
            Some(Group::Consumer(group)) => self
                .sync_consumer_group(token, group, request, now)
                .unwrap_or_else(|error| reject_sync(token, error)),
        }
    }

    fn sync_classic_group(
        &self,
        token: Token,
        caller: &Caller,
        group: &ClassicGroup,
        request: &SyncGroupRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        if let Err(error) = group.validate_sync(request) {
            return reject_sync(token, error);
        }
        let mut draft = self.draft(group.clone(), now);
        draft.sync(PendingRequest { token, api_version: caller.api_version }, request);
        draft.into_decision()
    }
}

/// Rejects a SyncGroup request.
fn reject_sync(token: Token, error: ErrorCode) -> Decision<GroupCoordinator> {
    Decision::answer(token, sync_error_response(error))
}

pub(crate) fn sync_error_response(error: ErrorCode) -> Response {
    Response::SyncGroup(failed_sync(error))
}

/// Validates the SyncGroup request fields that do not depend on the group.
pub(crate) fn validate_sync(caller: &Caller, request: &SyncGroupRequest) -> Result<(), ErrorCode> {
    if caller.api_version >= FIRST_VERSION_WITH_REQUIRED_PROTOCOL
        && (request.protocol_type.is_none() || request.protocol_name.is_none())
    {
        return Err(ErrorCode::InconsistentGroupProtocol);
    }
    if request.group_id.is_empty() { Err(ErrorCode::InvalidGroupId) } else { Ok(()) }
}

fn differ(requested: &Option<String>, known: &Option<String>) -> bool {
    requested.is_some() && known.is_some() && requested != known
}

impl Draft<'_> {
    fn sync(&mut self, waiting: PendingRequest, request: &SyncGroupRequest) {
        self.group.pending_syncs.remove(&request.member_id);
        if self.group.pending_syncs.is_empty() {
            self.group.sync_deadline = None;
        }
        if self.group.state == ClassicGroupState::Stable {
            if let Some(member) = self.group.member(&request.member_id) {
                let response = self.group.sync_success(member);
                self.respond_to_sync(waiting, response);
            }
            return;
        }
        let mut displaced = None;
        self.group.update(&request.member_id, |member| {
            displaced = member.awaiting_sync.replace(waiting);
        });
        if let Some(displaced) = displaced {
            // The superseded request would otherwise never get a response. A client that is still
            // waiting for it will rejoin.
            self.respond_to_sync(displaced, failed_sync(ErrorCode::RebalanceInProgress));
        }
        if self.group.is_leader(&request.member_id) {
            self.assign(request);
        }
    }

    /// Installs the leader's assignment. Members that it omits get an empty assignment.
    fn assign(&mut self, request: &SyncGroupRequest) {
        let assignments: BTreeMap<&str, &Bytes> = request
            .assignments
            .iter()
            .map(|assignment| (assignment.member_id.as_str(), &assignment.assignment))
            .collect();
        let member_ids: Vec<String> = self.group.members.keys().cloned().collect();
        for member_id in &member_ids {
            let assignment = assignments.get(member_id.as_str()).map(|bytes| detached(bytes));
            self.group.update(member_id, |member| {
                member.assignment = assignment.unwrap_or_default();
            });
        }
        self.write_group();
        self.group.transition_to(ClassicGroupState::Stable, self.wall_time);
        self.end_rebalance();
        for member_id in &member_ids {
            self.send_assignment(member_id);
        }
    }

    fn send_assignment(&mut self, member_id: &str) {
        let deadline = self.session_deadline(member_id);
        let mut waiting = None;
        self.group.update(member_id, |member| {
            waiting = member.awaiting_sync.take();
            if waiting.is_some() {
                member.session_deadline = deadline;
            }
        });
        if let (Some(waiting), Some(member)) = (waiting, self.group.member(member_id)) {
            let response = self.group.sync_success(member);
            self.respond_to_sync(waiting, response);
        }
    }
}

impl ClassicGroup {
    fn validate_sync(&self, request: &SyncGroupRequest) -> Result<(), ErrorCode> {
        self.validate_member(&request.member_id, request.group_instance_id.as_deref())?;
        if request.generation_id != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        if differ(&request.protocol_type, &self.protocol_type)
            || differ(&request.protocol_name, &self.protocol)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        match self.state {
            ClassicGroupState::PreparingRebalance => Err(ErrorCode::RebalanceInProgress),
            _ => Ok(()),
        }
    }

    fn sync_success(&self, member: &Member) -> SyncGroupResponse {
        SyncGroupResponse {
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            assignment: member.assignment.clone(),
            ..SyncGroupResponse::default()
        }
    }
}
