//! Handles members that leave permanently, leave temporarily or time out.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::draft::Draft;
use super::heartbeat::{StreamsHeartbeat, not_a_streams_group};
use super::state::{LEAVE_STATIC, Member};
use super::tasks::Owned;
use crate::consumer::Refusal;
use crate::coordinator::GroupCoordinator;
use crate::group::{CauseKind, Group};
use crate::request::Response;

impl GroupCoordinator {
    pub(super) fn leave_streams_group(
        &self,
        token: Token,
        request: &StreamsGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, Refusal> {
        let group_id = &request.group_id;
        let group = match self.group(group_id) {
            Some(Group::Streams(group)) => group,
            Some(_) => return Err(not_a_streams_group(group_id)),
            None => {
                let message = format!("Group {group_id} not found.");
                return Err(Refusal::new(ErrorCode::GroupIdNotFound, message));
            }
        };
        let mut draft = Draft::new(self, now, group.clone());
        let member = match &request.instance_id {
            Some(instance_id) => draft.known_static(&request.member_id, instance_id)?,
            None => draft.known(&request.member_id)?,
        };
        if request.shutdown_application {
            draft.group.soft.shutdown_by.get_or_insert_with(|| member.id.clone());
        }
        if request.instance_id.is_some() && request.member_epoch == LEAVE_STATIC {
            draft.leave_for_a_while(&member);
        } else {
            draft.note_member(CauseKind::MemberLeft, &member, "");
            draft.fence(&member.id);
        }
        let response = StreamsGroupHeartbeatResponse {
            member_id: request.member_id.clone(),
            member_epoch: request.member_epoch,
            ..StreamsGroupHeartbeatResponse::default()
        };
        let heartbeat = StreamsHeartbeat { response, missing_topics: Vec::new() };
        let response = Response::StreamsGroupHeartbeat(Box::new(heartbeat));
        Ok(draft.into_decision().and_answer(token, response))
    }
}

impl Draft<'_> {
    /// Marks a static member as having left temporarily. Until its session expires, its tasks are
    /// reserved for the next member with the same instance ID.
    fn leave_for_a_while(&mut self, member: &Member) {
        let active = member.assigned.active.keys().map(|task| (task.clone(), 0)).collect();
        self.write_current(&Member {
            epoch: LEAVE_STATIC,
            assigned: Owned { active, ..member.assigned.clone() },
            revoking: Owned::default(),
            ..member.clone()
        });
    }

    /// Removes a member. Its tasks are reassigned on the next heartbeat from another member.
    pub(super) fn fence(&mut self, member_id: &str) {
        self.forget_member(member_id);
        let configs = self.group.assignment_configs.clone();
        self.write_epoch(self.group.metadata_hash, self.group.validated_topology, &configs);
        if self.group.is_empty() {
            // Nothing is left to assign. Use timestamp zero, as in a new group, so that the next
            // member does not wait for the assignment interval.
            self.write_target_epoch(0);
        }
    }
}
