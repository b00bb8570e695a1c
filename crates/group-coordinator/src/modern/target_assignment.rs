//! Bumps the group epoch when topics change, and updates the target and current assignments.

use std::collections::{BTreeMap, BTreeSet};

use ottla_state_machine::Millis;
use ottla_wire::Uuid;

use super::{Draft, GroupEpoch, Member, Protocol, TopicProtocol};
use crate::group::CauseKind;
use crate::record::GroupRecord;

/// Assigned partitions by topic. Topics with no partitions are omitted.
pub(crate) type Assignment = BTreeMap<Uuid, BTreeSet<i32>>;

/// Converts the partition lists in a record.
pub(crate) fn read_partitions<'a>(
    topics: impl Iterator<Item = (Uuid, &'a Vec<i32>)>,
) -> Assignment {
    topics
        .filter(|(_, partitions)| !partitions.is_empty())
        .map(|(topic, partitions)| (topic, partitions.iter().copied().collect()))
        .collect()
}

/// The result of [`Draft::update_target_with`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TargetUpdate {
    UpToDate,
    /// A new assignment is needed, but the assignment interval has not elapsed.
    Delayed,
}

impl<P: Protocol> Draft<'_, P> {
    /// Returns true if topics may have changed since the group last checked them.
    pub(crate) fn is_metadata_stale(&self) -> bool {
        let topics_changed = self.metadata.topics_changed();
        let metadata_checked = self.group.soft.metadata_checked;
        metadata_checked
            .is_none_or(|(version, epoch)| version < topics_changed || self.group.epoch < epoch)
    }

    pub(crate) fn mark_metadata_checked(&mut self) {
        self.group.soft.metadata_checked = Some((self.metadata.version(), self.group.epoch));
    }

    /// Computes a new target assignment with `assign` if the group has a new epoch and the
    /// assignment interval has elapsed. Only the targets that changed are written.
    pub(crate) fn update_target_with(
        &mut self,
        assign: impl FnOnce(&Self) -> BTreeMap<String, P::Target>,
    ) -> TargetUpdate {
        if !self.group.is_assigning() {
            return TargetUpdate::UpToDate;
        }
        if !self.may_assign() {
            return TargetUpdate::Delayed;
        }
        for (member_id, target) in assign(self) {
            if self.group.target.get(&member_id).is_none_or(|known| **known != target) {
                self.write_target(&member_id, &target);
            }
        }
        self.write_target_epoch(self.wall_time);
        TargetUpdate::UpToDate
    }

    fn may_assign(&self) -> bool {
        let interval_ms = Millis::from(self.settings().as_ref().assignment_interval_ms);
        let since = self.group.target_since;
        // Zero means there is no assignment. A future timestamp means that the wall clock was set
        // back.
        since == 0 || !(0..interval_ms).contains(&self.wall_time.saturating_sub(since))
    }

    /// Writes a member's current assignment if reconciliation has changed it.
    pub(crate) fn update_current(
        &mut self,
        before: &Member<P::Details>,
        next: &Member<P::Details>,
    ) {
        if next != before {
            self.write_current(next);
            self.update_revocation_timer(next);
        }
    }
}

impl<P: TopicProtocol> Draft<'_, P> {
    /// Returns the current hash of the subscribed topics.
    pub(crate) fn topics_hash(&self) -> i64 {
        self.metadata.hash_of(&P::subscribed_topics(&self.group))
    }

    pub(crate) fn write_epoch(&mut self, epoch: GroupEpoch, metadata_hash: i64) {
        // An upgraded group starts at the classic group's generation, which can have any value.
        assert!(
            epoch >= self.group.epoch || self.group.epoch == GroupEpoch::INITIAL,
            "the epoch of group {} must not decrease from {} to {epoch}",
            self.group.id,
            self.group.epoch
        );
        let value = P::group_record(epoch, metadata_hash);
        self.write(P::Record::group(&self.group.id, Some(value)));
    }

    pub(crate) fn bump_epoch(&mut self) {
        self.write_epoch(self.group.epoch.next(), self.topics_hash());
    }

    /// Bumps the group epoch if `force` is set or the subscribed topics have changed since the last
    /// bump.
    pub(crate) fn update_epoch(&mut self, force: bool) {
        let hash = self.topics_hash();
        if force || hash != self.group.metadata_hash {
            if !force {
                let reason = "topics were created or deleted, or partitions were added";
                self.add_cause(CauseKind::TopicsChanged, reason);
            }
            self.write_epoch(self.group.epoch.next(), hash);
        }
        self.mark_metadata_checked();
    }
}
