//! Handles LeaveGroup for all group types.
//!
//! - Up to v2, a request names one member, whose error is the top-level error of the response.
//! - v3 removes several members at once and can identify static members by instance ID, which is
//!   how administrators remove them.
//! - v5 adds a reason.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::leave_group_request::MemberIdentity;
use ottla_wire::messages::leave_group_response::MemberResponse;
use ottla_wire::messages::{LeaveGroupRequest, LeaveGroupResponse};

use super::{ClassicGroup, ClassicGroupState, Draft};
use crate::coordinator::GroupCoordinator;
use crate::group::{CauseKind, Group};
use crate::request::{Caller, Response};

const FIRST_VERSION_WITH_MEMBERS: i16 = 3;

impl GroupCoordinator {
    pub(crate) fn leave_group(
        &self,
        token: Token,
        caller: &Caller,
        request: LeaveGroupRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let members = leaving_members(caller, request.member_id, request.members);
        let (results, decision) = match self.group(&request.group_id) {
            None | Some(Group::Share(_) | Group::Streams(_)) => {
                let unknown = members.iter().map(|_| Err(ErrorCode::UnknownMemberId));
                (unknown.collect(), Decision::nothing())
            }
            Some(Group::Classic(group)) => self.leave_classic_group(group, &members, now),
            Some(Group::Consumer(group)) => self.leave_as_classic(group, &members, now),
        };
        decision.and_answer(token, leave_response(caller, &members, &results))
    }

    /// Removes members. Results are in the same order as `members`.
    fn leave_classic_group(
        &self,
        group: &ClassicGroup,
        members: &[MemberIdentity],
        now: MonotonicMillis,
    ) -> (Vec<Result<(), ErrorCode>>, Decision<Self>) {
        let mut draft = self.draft(group.clone(), now);
        let results = draft.leave(members);
        (results, draft.into_decision())
    }
}

/// Returns the leaving members in the batched format of v3 and later.
fn leaving_members(
    caller: &Caller,
    member_id: String,
    members: Vec<MemberIdentity>,
) -> Vec<MemberIdentity> {
    match caller.api_version {
        ..FIRST_VERSION_WITH_MEMBERS => vec![MemberIdentity { member_id, ..Default::default() }],
        _ => members,
    }
}

/// Builds a response with a top-level error.
pub(crate) fn leave_error_response(error: ErrorCode) -> Response {
    Response::LeaveGroup(LeaveGroupResponse {
        error_code: error.code(),
        ..LeaveGroupResponse::default()
    })
}

/// Builds a response with a result for each member.
fn leave_response(
    caller: &Caller,
    members: &[MemberIdentity],
    results: &[Result<(), ErrorCode>],
) -> Response {
    let responses = members.iter().zip(results).map(|(member, left)| response_for(member, *left));
    let members: Vec<MemberResponse> = responses.collect();
    if caller.api_version < FIRST_VERSION_WITH_MEMBERS {
        let error_code = members.first().map_or(0, |member| member.error_code);
        return Response::LeaveGroup(LeaveGroupResponse {
            error_code,
            ..LeaveGroupResponse::default()
        });
    }
    Response::LeaveGroup(LeaveGroupResponse { members, ..LeaveGroupResponse::default() })
}

fn response_for(member: &MemberIdentity, left: Result<(), ErrorCode>) -> MemberResponse {
    MemberResponse {
        member_id: member.member_id.clone(),
        group_instance_id: member.group_instance_id.clone(),
        error_code: left.err().unwrap_or(ErrorCode::None).code(),
        ..MemberResponse::default()
    }
}

impl Draft<'_> {
    fn leave(&mut self, members: &[MemberIdentity]) -> Vec<Result<(), ErrorCode>> {
        let results: Vec<_> = members.iter().map(|member| self.leave_one(member)).collect();
        if results.iter().any(Result::is_ok) && self.group.state != ClassicGroupState::Empty {
            self.rebalance();
        }
        results
    }

    fn leave_one(&mut self, member: &MemberIdentity) -> Result<(), ErrorCode> {
        let instance_id = member.group_instance_id.as_deref();
        let member_id = if member.member_id.is_empty() {
            let known = instance_id.and_then(|id| self.group.static_members.get(id));
            known.cloned().ok_or(ErrorCode::UnknownMemberId)?
        } else if self.group.pending_joins.contains_key(&member.member_id) {
            member.member_id.clone()
        } else {
            self.group.validate_member(&member.member_id, instance_id)?.id.clone()
        };
        let reason = member.reason.as_deref().unwrap_or_default();
        if self.group.member(&member_id).is_some() {
            self.add_member_cause(CauseKind::MemberLeft, &member_id, reason);
        }
        self.remove_member(&member_id);
        Ok(())
    }
}
