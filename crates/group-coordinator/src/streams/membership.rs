//! Identifies the sender of a heartbeat as an existing member, a new member or a restarted static
//! member.

use std::sync::Arc;

use ottla_wire::ErrorCode;
use ottla_wire::messages::StreamsGroupHeartbeatRequest;

use super::draft::Draft;
use super::state::{LEAVE_STATIC, Member};
use super::tasks::Tasks;
use crate::consumer::Refusal;
use crate::group::CauseKind;

impl Draft<'_> {
    /// Returns the member's state before this heartbeat, or a new member if it is joining.
    pub(super) fn find_member(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
        reported: Option<&Tasks>,
    ) -> Result<Member, Refusal> {
        let member_id = &request.member_id;
        let joins = request.member_epoch == 0;
        if joins {
            self.check_room(request)?;
        }
        match request.instance_id.as_deref() {
            Some(instance_id) if joins => self.join_static(member_id, instance_id),
            Some(instance_id) => {
                let member = self.known_static(member_id, instance_id)?;
                check_epoch(&member, request.member_epoch, reported)?;
                Ok(Arc::unwrap_or_clone(member))
            }
            None if joins => {
                let known = self.member(member_id).map(Arc::unwrap_or_clone);
                Ok(known.unwrap_or_else(|| Member::new(member_id.clone())))
            }
            None => {
                let member = self.known(member_id)?;
                check_epoch(&member, request.member_epoch, reported)?;
                Ok(Arc::unwrap_or_clone(member))
            }
        }
    }

    /// # Errors
    /// `UNKNOWN_MEMBER_ID`
    pub(super) fn known(&self, member_id: &str) -> Result<Arc<Member>, Refusal> {
        self.member(member_id).ok_or_else(|| {
            let message = format!("Member {member_id} is not a member of group {}.", self.group.id);
            Refusal::new(ErrorCode::UnknownMemberId, message)
        })
    }

    /// Returns the static member that owns an instance ID, checking that its ID is `member_id`.
    pub(super) fn known_static(
        &self,
        member_id: &str,
        instance_id: &str,
    ) -> Result<Arc<Member>, Refusal> {
        let Some(known) = self.group.static_member(instance_id) else {
            let message = format!("Instance id {instance_id} is unknown.");
            return Err(Refusal::new(ErrorCode::UnknownMemberId, message));
        };
        if known.id == member_id {
            return Ok(Arc::clone(known));
        }
        let message = format!(
            "Static member {member_id} with instance id {instance_id} was fenced by member {}.",
            known.id
        );
        Err(Refusal::new(ErrorCode::FencedInstanceId, message))
    }

    fn check_room(&self, request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
        let instance_id = request.instance_id.as_deref();
        let returns = instance_id.is_some_and(|id| self.group.static_member(id).is_some());
        let is_known = returns || self.group.member(&request.member_id).is_some();
        let max = self.config.streams.max_size;
        if is_known || self.group.members.len() < usize::try_from(max).unwrap_or(0) {
            return Ok(());
        }
        let message =
            format!("The streams group has reached its maximum capacity of {max} members.");
        Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message))
    }

    fn join_static(&mut self, member_id: &str, instance_id: &str) -> Result<Member, Refusal> {
        let Some(known) = self.group.static_member(instance_id).cloned() else {
            let member = self.member(member_id).map(Arc::unwrap_or_clone);
            return Ok(member.unwrap_or_else(|| Member::new(member_id.to_owned())));
        };
        if known.epoch != LEAVE_STATIC {
            let message = format!(
                "Static member {member_id} with instance id {instance_id} cannot join the group because the \
                 instance id is owned by {} member.",
                known.id
            );
            return Err(Refusal::new(ErrorCode::UnreleasedInstanceId, message));
        }
        // The new member inherits all of the old member's state, so no rebalance is needed.
        let target = self.group.target_of(&known.id);
        let member =
            Member { id: member_id.to_owned(), epoch: 0, previous_epoch: 0, ..(*known).clone() };
        self.forget_member(&known.id);
        self.write_member(&member);
        self.write_target(member_id, &target);
        self.write_current(&member);
        Ok(member)
    }

    /// Writes the member's record if it changed. Returns true if the change requires a new
    /// assignment.
    pub(super) fn change_member(
        &mut self,
        before: &Member,
        updated: &Member,
        is_static: bool,
    ) -> bool {
        let is_new = self.group.member(&updated.id).is_none();
        if updated == before && !is_new {
            return false;
        }
        self.write_member(updated);
        let is_relevant = !is_static
            || before.topology_epoch != updated.topology_epoch
            || before.rack_id != updated.rack_id
            || before.client_tags != updated.client_tags
            || before.process_id != updated.process_id;
        if is_relevant {
            let kind = if is_new { CauseKind::MemberJoined } else { CauseKind::MemberRejoined };
            self.note_member(kind, updated, "");
        }
        is_relevant
    }
}

/// Validates the member epoch. The previous epoch is also accepted if the member merely missed the
/// response with the new epoch.
fn check_epoch(member: &Member, received: i32, reported: Option<&Tasks>) -> Result<(), Refusal> {
    let known = member.epoch;
    let is_lost_response = received == member.previous_epoch
        && reported.is_some_and(|tasks| tasks.is_within(&member.assigned));
    if received == known || received < known && is_lost_response {
        return Ok(());
    }
    let order = if received > known { "greater" } else { "smaller" };
    let message = format!(
        "The streams group member has a {order} member epoch ({received}) than the one known by the group \
         coordinator ({known}). The member must abandon all its partitions and rejoin."
    );
    Err(Refusal::new(ErrorCode::FencedMemberEpoch, message))
}
