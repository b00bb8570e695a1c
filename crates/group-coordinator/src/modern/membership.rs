//! Identifies the sender of a request, and adds, replaces and removes members.

use std::sync::Arc;

use ottla_wire::ErrorCode;

use super::{Draft, GroupEpoch, GroupError, Member, MemberDetails, ModernGroup, Protocol};

impl<P: Protocol> ModernGroup<P> {
    /// Returns an existing member. If `instance_id` is set, the member must own that instance ID.
    pub(crate) fn known_member(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<&Arc<Member<P::Details>>, GroupError> {
        let Some(instance_id) = instance_id else {
            return self
                .member(member_id)
                .ok_or_else(|| GroupError::unknown_member(&self.id, member_id));
        };
        let Some(known) = self.static_member(instance_id) else {
            let message = format!("Instance id {instance_id} is unknown.");
            return Err(GroupError::new(ErrorCode::UnknownMemberId, message));
        };
        if known.id == member_id {
            return Ok(known);
        }
        let message = format!(
            "Static member {member_id} with instance id {instance_id} was fenced by member {}.",
            known.id
        );
        Err(GroupError::new(ErrorCode::FencedInstanceId, message))
    }

    /// Returns a copy of a member, or a new member if the ID is unknown.
    pub(crate) fn member_or_new(&self, member_id: &str) -> Member<P::Details> {
        match self.member(member_id) {
            Some(member) => Member::clone(member),
            None => Member::new(member_id.to_owned()),
        }
    }

    /// Rejects a new member if the group already has `max` members. A static member that replaces
    /// another does not make the group larger (KAFKA-20601).
    pub(crate) fn check_capacity(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        max: i32,
    ) -> Result<(), GroupError> {
        let has_room = self.members.len() < usize::try_from(max).unwrap_or(0);
        let is_known_instance = instance_id.is_some_and(|id| self.static_member(id).is_some());
        if has_room || is_known_instance || self.members.contains_key(member_id) {
            return Ok(());
        }
        let message =
            format!("The {} group has reached its maximum capacity of {max} members.", P::NAME);
        Err(GroupError::new(ErrorCode::GroupMaxSizeReached, message))
    }
}

impl<P: Protocol> Draft<'_, P> {
    /// Returns the member's state before this heartbeat, or a new member if it is joining.
    ///
    /// The member may have missed the response with its current epoch. Its previous epoch is
    /// therefore also accepted, if `owns_only_assigned` confirms that it claims nothing outside its
    /// current assignment.
    pub(crate) fn find_member(
        &mut self,
        member_id: &str,
        instance_id: Option<&str>,
        epoch: GroupEpoch,
        owns_only_assigned: impl FnOnce(&Member<P::Details>) -> bool,
    ) -> Result<Member<P::Details>, GroupError> {
        if epoch == GroupEpoch::JOIN {
            return self.join(member_id, instance_id);
        }
        let member = self.group.known_member(member_id, instance_id)?;
        let is_previous = epoch < member.epoch && epoch == member.previous_epoch;
        if epoch == member.epoch || (is_previous && owns_only_assigned(member)) {
            Ok(Member::clone(member))
        } else {
            Err(GroupError::fenced_epoch::<P>(member, epoch))
        }
    }

    fn join(
        &mut self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<Member<P::Details>, GroupError> {
        if let Some(instance_id) = instance_id
            && let Some(known) = self.group.static_member(instance_id).cloned()
        {
            // Classic members cannot announce that they are leaving temporarily.
            if known.epoch == GroupEpoch::LEAVE_STATIC || known.uses_classic_protocol() {
                return Ok(self.replace_static(&known, member_id));
            }
            let message = format!(
                "Static member {member_id} with instance id {instance_id} cannot join the group \
                 because the instance id is owned by {} member.",
                known.id
            );
            return Err(GroupError::new(ErrorCode::UnreleasedInstanceId, message));
        }
        Ok(self.group.member_or_new(member_id))
    }

    /// Replaces a static member with `member_id` and returns the new member. It inherits all of the
    /// old member's state, so no rebalance is needed.
    pub(crate) fn replace_static(
        &mut self,
        known: &Member<P::Details>,
        member_id: &str,
    ) -> Member<P::Details> {
        let target = self.group.target_of(&known.id);
        let member = Member {
            id: member_id.to_owned(),
            epoch: GroupEpoch::JOIN,
            previous_epoch: GroupEpoch::JOIN,
            ..known.clone()
        };
        self.delete_member(&known.id);
        self.write_member(&member);
        self.write_target(member_id, &target);
        self.write_current(&member);
        member
    }

    /// Writes a member's metadata if it is new or has changed. Returns true if it was written.
    pub(crate) fn update_member(
        &mut self,
        before: &Member<P::Details>,
        updated: &Member<P::Details>,
    ) -> bool {
        let has_changed = updated != before || !self.group.members.contains_key(&updated.id);
        if has_changed {
            self.write_member(updated);
        }
        has_changed
    }

    /// Marks a static member as having left temporarily. Until its session expires, `reserved` is
    /// kept for the next member with the same instance ID.
    pub(crate) fn leave_temporarily(
        &mut self,
        member: &Member<P::Details>,
        reserved: <P::Details as MemberDetails>::Owned,
    ) {
        self.write_current(&Member {
            epoch: GroupEpoch::LEAVE_STATIC,
            assigned: reserved,
            revoking: Default::default(),
            ..member.clone()
        });
    }

    /// Removes members and then calls `bump_epoch`, which must write the next group epoch. The next
    /// heartbeat from a remaining member triggers the new assignment.
    pub(crate) fn remove_members(
        &mut self,
        member_ids: impl IntoIterator<Item: AsRef<str>>,
        bump_epoch: impl FnOnce(&mut Self),
    ) {
        for member_id in member_ids {
            self.delete_member(member_id.as_ref());
        }
        bump_epoch(self);
        if self.group.is_empty() {
            self.write(self.group.empty_record(self.wall_time));
        }
    }
}
