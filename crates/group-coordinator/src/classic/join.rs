//! Handles JoinGroup for all group types. The response is sent when the join phase ends.
//!
//! - v1 adds the rebalance timeout.
//! - v4 issues an ID to a new dynamic member and requires it to rejoin with that ID, so that a lost
//!   response does not leave an orphaned member (KIP-394).
//! - v5 adds static members (KIP-345).
//! - v9 lets a restarted static leader skip the assignment (KIP-814).

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::JoinGroupRequest;

use super::rebalance::{failed_join, join_reply, join_response, new_group_record};
use super::{ClassicGroup, ClassicGroupState, Draft, Member, PendingRequest};
use crate::config::{Config, NEW_MEMBER_JOIN_TIMEOUT_MS};
use crate::consumer::{ConsumerGroup, JoinOutcome};
use crate::coordinator::GroupCoordinator;
use crate::group::{CauseKind, Group};
use crate::record::Record;
use crate::request::{Caller, Response};

/// First version in which a dynamic member must join with an ID issued by the coordinator.
const FIRST_VERSION_WITH_REQUIRED_MEMBER_ID: i16 = 4;

/// A JoinGroup request and the destination of its response.
pub(super) struct Join<'a> {
    pub(super) waiting: PendingRequest,
    pub(super) caller: &'a Caller,
    pub(super) request: &'a JoinGroupRequest,
}

impl Join<'_> {
    /// Returns the reason supplied by the client (KIP-800).
    pub(super) fn reason(&self) -> &str {
        self.request.reason.as_deref().unwrap_or_default()
    }
}

/// The error code and member ID to return for a rejected join.
pub(super) struct JoinError(ErrorCode, String);

impl GroupCoordinator {
    pub(crate) fn join_group(
        &self,
        token: Token,
        caller: &Caller,
        request: &JoinGroupRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let waiting = PendingRequest { token, api_version: caller.api_version };
        match self.group(&request.group_id) {
            Some(Group::Consumer(group)) if !group.is_empty() => {
                self.join_consumer(waiting, group, caller, request, now)
            }
            Some(Group::Share(_)) => reject_join(waiting, "", ErrorCode::InconsistentGroupProtocol),
            Some(Group::Streams(group)) if !group.is_empty() => {
                reject_join(waiting, "", ErrorCode::InconsistentGroupProtocol)
            }
            known if !request.member_id.is_empty() && !matches!(known, Some(Group::Classic(_))) => {
                reject_join(waiting, &request.member_id, ErrorCode::UnknownMemberId)
            }
            Some(Group::Classic(group)) => {
                self.join_classic_group(waiting, caller, request, group.clone(), now)
            }
            Some(group) => {
                let tombstones = self.group_tombstones(group);
                self.join_new_group(waiting, caller, request, tombstones, now)
            }
            None => self.join_new_group(waiting, caller, request, Vec::new(), now),
        }
    }

    fn join_new_group(
        &self,
        waiting: PendingRequest,
        caller: &Caller,
        request: &JoinGroupRequest,
        mut records: Vec<Record>,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let group = ClassicGroup::empty(request.group_id.clone(), Some(self.wall_time(now)));
        let mut decision = self.join_classic_group(waiting, caller, request, group, now);
        if decision.records.is_empty() {
            records.push(new_group_record(&request.group_id, self.wall_time(now)));
        }
        records.append(&mut decision.records);
        decision.records = records;
        decision
    }

    fn join_consumer(
        &self,
        waiting: PendingRequest,
        group: &ConsumerGroup,
        caller: &Caller,
        request: &JoinGroupRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        match self.join_consumer_group(group, caller, request, now) {
            Ok((decision, JoinOutcome::Response(response))) => {
                let reply = join_reply(waiting, response);
                decision.and_answer(reply.token, reply.response)
            }
            Ok((_, JoinOutcome::MemberId(member_id))) => {
                reject_join(waiting, &member_id, ErrorCode::MemberIdRequired)
            }
            Err(error) => reject_join(waiting, "", error),
        }
    }

    fn join_classic_group(
        &self,
        waiting: PendingRequest,
        caller: &Caller,
        request: &JoinGroupRequest,
        group: ClassicGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = self.draft(group, now);
        if let Err(JoinError(error, member_id)) = draft.join(&Join { waiting, caller, request }) {
            draft.respond_to_join(waiting, failed_join(&member_id, error));
        }
        draft.into_decision()
    }
}

/// Validates the JoinGroup request fields that do not depend on the group.
pub(crate) fn validate_join(config: &Config, request: &JoinGroupRequest) -> Result<(), ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    let allowed = config.group_min_session_timeout_ms..=config.group_max_session_timeout_ms;
    if allowed.contains(&request.session_timeout_ms) {
        Ok(())
    } else {
        Err(ErrorCode::InvalidSessionTimeout)
    }
}

/// Rejects a JoinGroup request.
fn reject_join(
    waiting: PendingRequest,
    member_id: &str,
    error: ErrorCode,
) -> Decision<GroupCoordinator> {
    let response = join_reply(waiting, failed_join(member_id, error));
    Decision::answer(response.token, response.response)
}

pub(crate) fn join_error_response(caller: &Caller, member_id: &str, error: ErrorCode) -> Response {
    join_response(caller.api_version, failed_join(member_id, error))
}

impl Draft<'_> {
    fn join(&mut self, join: &Join) -> Result<(), JoinError> {
        let request = join.request;
        let error = |error| JoinError(error, request.member_id.clone());
        if !self.has_capacity_for(&request.member_id) {
            self.remove_member(&request.member_id);
            self.try_complete_join();
            return Err(JoinError(ErrorCode::GroupMaxSizeReached, String::new()));
        }
        let names = request.protocols.iter().map(|protocol| protocol.name.as_str());
        if !self.group.supports(&request.protocol_type, names) {
            return Err(error(ErrorCode::InconsistentGroupProtocol));
        }
        if request.member_id.is_empty() {
            self.join_without_id(join);
            return Ok(());
        }
        if self.group.pending_joins.contains_key(&request.member_id) {
            if request.group_instance_id.is_some() {
                // Only dynamic members are issued an ID before they join.
                return Err(JoinError(ErrorCode::UnknownServerError, String::new()));
            }
            self.add_member(join, request.member_id.clone());
            return Ok(());
        }
        self.join_with_id(join).map_err(error)
    }

    /// Returns true if the member can join without exceeding `group.max.size`. During a rebalance,
    /// only members that have rejoined are counted, so lowering the limit evicts the last members
    /// to rejoin.
    fn has_capacity_for(&self, member_id: &str) -> bool {
        let members_max = self.config.members_max();
        let member = self.group.member(member_id);
        match self.group.state {
            ClassicGroupState::Empty => true,
            ClassicGroupState::PreparingRebalance => {
                member.is_some_and(|member| member.awaiting_join.is_some())
                    || self.group.awaiting_joins < members_max
            }
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => {
                member.is_some() || self.group.members.len() < members_max
            }
        }
    }

    fn join_without_id(&mut self, join: &Join) {
        let instance_id = join.request.group_instance_id.as_deref();
        let member_id = new_member_id(join.caller, instance_id);
        match instance_id {
            Some(instance_id) => match self.group.static_members.get(instance_id).cloned() {
                Some(known) => self.replace_static_member(join, &known, member_id),
                None => self.add_member(join, member_id),
            },
            None if join.caller.api_version >= FIRST_VERSION_WITH_REQUIRED_MEMBER_ID => {
                let until = self.deadline_after(join.request.session_timeout_ms);
                self.group.expect_join(member_id.clone(), until);
                let response = failed_join(&member_id, ErrorCode::MemberIdRequired);
                self.respond_to_join(join.waiting, response);
            }
            None => self.add_member(join, member_id),
        }
    }

    fn join_with_id(&mut self, join: &Join) -> Result<(), ErrorCode> {
        let request = join.request;
        let instance_id = request.group_instance_id.as_deref();
        let member = self.group.validate_member(&request.member_id, instance_id)?;
        let is_leader = self.group.is_leader(&request.member_id);
        let has_changed = !member.matches(request);
        match self.group.state {
            ClassicGroupState::Empty => return Err(ErrorCode::UnknownMemberId),
            ClassicGroupState::PreparingRebalance => self.rejoin(join),
            // The metadata is unchanged, so the member lost the response and the generation is
            // still valid.
            ClassicGroupState::CompletingRebalance if !has_changed => {
                let response = self.group.join_success(&request.member_id);
                self.respond_to_join(join.waiting, response);
            }
            // This shortcut is for followers only: the leader also rejoins to trigger a rebalance
            // when topic metadata that only it watches has changed.
            ClassicGroupState::Stable if !has_changed && !is_leader => {
                let response = self.group.join_success(&request.member_id);
                self.respond_to_join(join.waiting, response);
            }
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => {
                self.add_member_cause(CauseKind::MemberRejoined, &request.member_id, join.reason());
                self.rejoin(join);
            }
        }
        Ok(())
    }

    fn rejoin(&mut self, join: &Join) {
        let Some(mut member) = self.group.take(&join.request.member_id) else { return };
        member.rejoin(join.caller, join.request);
        let displaced = member.awaiting_join.replace(join.waiting);
        self.group.insert(member);
        if let Some(waiting) = displaced {
            // The superseded request would otherwise never get a response. A client that is still
            // waiting for it will rejoin.
            let error = failed_join(&join.request.member_id, ErrorCode::RebalanceInProgress);
            self.respond_to_join(waiting, error);
        }
        self.rebalance();
    }

    fn add_member(&mut self, join: &Join, member_id: String) {
        if self.group.state == ClassicGroupState::PreparingRebalance && self.group.initial_rebalance
        {
            self.group.new_member_added = true;
        }
        if self.group.members.is_empty() {
            self.group.protocol_type = Some(join.request.protocol_type.clone());
        }
        let mut member = Member::from_join_request(member_id, join.caller, join.request);
        self.add_cause(CauseKind::MemberJoined.with_member(
            &member.id,
            &member.client_id,
            &member.client_host,
            join.reason(),
        ));
        member.awaiting_join = Some(join.waiting);
        member.session_deadline = Some(self.deadline_after(NEW_MEMBER_JOIN_TIMEOUT_MS));
        self.group.insert(member);
        self.rebalance();
    }
}

/// Generates a unique member ID from the instance ID or client ID and a random UUID.
fn new_member_id(caller: &Caller, instance_id: Option<&str>) -> String {
    const VERSION: u128 = 0xf << 76;
    const VARIANT: u128 = 0b11 << 62;
    let bits = (caller.random & !VERSION & !VARIANT) | (4 << 76) | (0b10 << 62);
    let hex = format!("{bits:032x}");
    format!(
        "{}-{}-{}-{}-{}-{}",
        instance_id.unwrap_or(&caller.client_id),
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..]
    )
}
