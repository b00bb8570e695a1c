//! The state of a group: its members, target assignment and current assignment.
//!
//! Hard state comes from records and is changed only by [`ModernGroup::apply`]. After compaction,
//! records can appear in any order, so a record with a value creates its member if necessary.
//! Everything is held in persistent maps, so a decision can work on a cheap copy.

use std::sync::Arc;

use imbl::OrdMap;
use ottla_state_machine::Millis;

use super::{GroupEpoch, GroupError, Member, MemberDetails, MemberState, Protocol, SoftState};
use crate::coordinator::GroupCoordinator;
use crate::group::RetentionStart;
use crate::record::{GroupRecord, Record, TargetMetadata};

/// A consumer, share or streams group with its hard and soft state.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(PartialEq))]
pub(crate) struct ModernGroup<P: Protocol> {
    pub(crate) id: String,
    pub(crate) epoch: GroupEpoch,
    /// Hash of the group's topics at the last group epoch.
    pub(crate) metadata_hash: i64,
    pub(crate) target_epoch: GroupEpoch,
    /// Wall-clock time at which the target assignment was computed, or zero if it is unknown or
    /// there is none.
    pub(crate) target_since: Millis,
    /// Wall-clock time at which the last member left. It applies only while the group is empty, and
    /// is `None` if the coordinator at that time did not record it.
    empty_since: Option<Millis>,
    pub(crate) target: OrdMap<String, Arc<P::Target>>,
    pub(crate) members: OrdMap<String, Arc<Member<P::Details>>>,
    /// Member IDs by group instance ID.
    static_members: OrdMap<String, String>,
    /// Hard state specific to this group type.
    pub(crate) details: P,
    pub(crate) soft: SoftState<P>,
}

impl GroupCoordinator {
    /// Looks up a group that must exist and have type `P`.
    pub(crate) fn modern_group<P: Protocol>(
        &self,
        group_id: &str,
    ) -> Result<&ModernGroup<P>, GroupError> {
        let group = self.group(group_id).ok_or_else(|| GroupError::not_found("Group", group_id))?;
        P::downcast(group).ok_or_else(|| GroupError::wrong_type::<P>(group_id))
    }
}

impl<P: Protocol> ModernGroup<P> {
    pub(crate) fn new(id: String) -> Self {
        Self {
            id,
            epoch: GroupEpoch::INITIAL,
            metadata_hash: 0,
            target_epoch: GroupEpoch::INITIAL,
            target_since: 0,
            empty_since: None,
            target: OrdMap::new(),
            members: OrdMap::new(),
            static_members: OrdMap::new(),
            details: P::default(),
            soft: SoftState::default(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Returns true if the group has a newer epoch than its target assignment.
    pub(crate) fn is_assigning(&self) -> bool {
        self.epoch > self.target_epoch
    }

    /// Returns true if every member has its target assignment.
    pub(crate) fn is_reconciled(&self) -> bool {
        self.members.values().all(|member| member.is_reconciled_to(self.target_epoch))
    }

    pub(crate) fn member(&self, member_id: &str) -> Option<&Arc<Member<P::Details>>> {
        self.members.get(member_id)
    }

    pub(crate) fn static_member(&self, instance_id: &str) -> Option<&Arc<Member<P::Details>>> {
        self.member(self.static_members.get(instance_id)?)
    }

    /// Returns a member's target assignment, which is empty if it has none.
    pub(crate) fn target_of(&self, member_id: &str) -> Arc<P::Target> {
        self.target.get(member_id).cloned().unwrap_or_default()
    }

    /// Returns when the retention period starts for offsets of unsubscribed topics, or `None` if the
    /// group became empty at an unknown time.
    pub(crate) fn offset_expiry(&self) -> Option<RetentionStart> {
        if self.is_empty() {
            self.empty_since.map(RetentionStart::SinceEmpty)
        } else {
            Some(RetentionStart::SinceCommit)
        }
    }

    /// Returns the assignment record of a group whose last member left at `wall_time`. Its timestamp
    /// is zero, as in a new group, so that the next member does not wait for the assignment interval.
    pub(crate) fn empty_record(&self, wall_time: Millis) -> P::Record {
        let empty_since = P::HAS_OFFSETS.then_some(wall_time);
        let value = TargetMetadata { epoch: self.epoch.0, timestamp: 0, empty_since };
        P::Record::target_metadata(&self.id, Some(value))
    }

    /// Returns the record that starts the retention period now, if the group became empty at an
    /// unknown time.
    pub(crate) fn start_retention(&self, wall_time: Millis) -> Option<Record> {
        self.offset_expiry().is_none().then(|| self.empty_record(wall_time).into())
    }

    /// Returns the tombstones that delete the group, in an order that Kafka can load. `targets`
    /// lists the members whose target assignments are deleted, and `specific` holds the tombstones
    /// specific to this group type.
    pub(crate) fn tombstones_with<'a>(
        &self,
        targets: impl Iterator<Item = &'a String>,
        specific: impl IntoIterator<Item = P::Record>,
    ) -> Vec<Record> {
        self.members
            .keys()
            .map(|id| P::Record::current_member(&self.id, id, None))
            .chain(targets.map(|id| P::Record::target_member(&self.id, id, None)))
            .chain([P::Record::target_metadata(&self.id, None)])
            .chain(self.members.keys().map(|id| P::Record::member(&self.id, id, None)))
            .chain(specific)
            .chain([P::Record::group(&self.id, None)])
            .map(Into::into)
            .collect()
    }

    /// Applies a record to this group. Returns true if the record deletes the group.
    pub(crate) fn apply(&mut self, record: &P::Record) -> bool {
        P::apply(self, record)
    }

    pub(crate) fn apply_target_metadata(&mut self, value: Option<TargetMetadata>) {
        self.target_epoch = value.map_or(GroupEpoch::NONE, |value| GroupEpoch(value.epoch));
        self.target_since = value.map_or(0, |value| value.timestamp);
        self.empty_since = value.and_then(|value| value.empty_since);
    }

    pub(crate) fn apply_target(&mut self, member_id: &str, target: Option<P::Target>) {
        match target {
            Some(target) => self.target.insert(member_id.to_owned(), Arc::new(target)),
            None => self.target.remove(member_id),
        };
    }

    pub(crate) fn apply_member(
        &mut self,
        member_id: &str,
        value: Option<&<P::Details as MemberDetails>::MetadataValue>,
    ) {
        let known = self.take(member_id);
        // Release the instance ID, unless another member has taken it over.
        if let Some(instance_id) = known.as_ref().and_then(|member| member.instance_id.as_ref())
            && self.static_members.get(instance_id).is_some_and(|id| id == member_id)
        {
            self.static_members.remove(instance_id);
        }
        if let Some(value) = value {
            let mut member = known.unwrap_or_else(|| Member::new(member_id.to_owned()));
            P::Details::read_metadata(&mut member, value);
            self.insert(member);
        } else {
            self.soft.forget(member_id);
        }
    }

    pub(crate) fn apply_current(
        &mut self,
        member_id: &str,
        value: Option<&<P::Details as MemberDetails>::AssignmentValue>,
    ) {
        let known = self.take(member_id);
        if let Some(value) = value {
            let mut member = known.unwrap_or_else(|| Member::new(member_id.to_owned()));
            P::Details::read_assignment(&mut member, value);
            self.insert(member);
        } else if let Some(member) = known {
            self.insert(Member {
                epoch: GroupEpoch::LEAVE,
                previous_epoch: GroupEpoch::LEAVE,
                state: MemberState::Stable,
                assigned: Default::default(),
                revoking: Default::default(),
                ..member
            });
        }
    }

    /// Checks the order of the epochs, and that each instance ID belongs to one member.
    pub(crate) fn check_membership(&self) -> Result<(), String> {
        let Self { epoch, target_epoch, .. } = self;
        if target_epoch > epoch {
            return Err(format!("assignment epoch {target_epoch} is above group epoch {epoch}"));
        }
        for member in self.members.values() {
            if member.epoch > *target_epoch {
                return Err(format!("{member:?} is ahead of assignment epoch {target_epoch}"));
            }
            if let Some(instance_id) = &member.instance_id
                && self.static_members.get(instance_id) != Some(&member.id)
            {
                return Err(format!("{} does not own its instance ID {instance_id}", member.id));
            }
        }
        Ok(())
    }

    /// Removes a member from the group and its indexes. [`ModernGroup::insert`] puts it back.
    fn take(&mut self, member_id: &str) -> Option<Member<P::Details>> {
        let member = Arc::unwrap_or_clone(self.members.remove(member_id)?);
        self.details.unindex(&member);
        Some(member)
    }

    fn insert(&mut self, member: Member<P::Details>) {
        if let Some(instance_id) = &member.instance_id {
            self.static_members.insert(instance_id.clone(), member.id.clone());
        }
        self.details.index(&member);
        self.members.insert(member.id.clone(), Arc::new(member));
    }

    /// Returns a copy of the group without its soft state.
    #[cfg(test)]
    pub(crate) fn hard_state(&self) -> Self {
        Self { soft: SoftState::default(), ..self.clone() }
    }
}
