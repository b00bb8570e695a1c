//! The invariant that a partition has at most one owner.

use imbl::OrdMap;

use super::group::ConsumerGroup;
use super::member::Member;

impl ConsumerGroup {
    /// Asserts that a member gains only free partitions, and only in the assignment epoch. The
    /// partitions that it already has are exempt, because a classic leader may have assigned them.
    pub(in crate::consumer) fn assert_may_assign(&self, before: &Member, next: &Member) {
        for (topic, partitions) in &next.assigned {
            let assigned = before.assigned.get(topic);
            for partition in partitions.keys() {
                if assigned.is_some_and(|assigned| assigned.contains_key(partition)) {
                    continue;
                }
                assert_eq!(next.epoch, self.target_epoch, "{next:?} gains {topic}-{partition}");
                assert!(
                    !self.is_owned_by_other(*topic, *partition, &next.id),
                    "{next:?} gains {topic}-{partition}, which another member owns"
                );
            }
        }
    }

    /// Checks that no partition has two owners and that the owner index matches the members.
    pub(crate) fn check_owners(&self) -> Result<(), String> {
        let mut owners = OrdMap::new();
        for (id, member) in &self.members {
            for partition in member.owned() {
                if let Some(other) = owners.insert(partition, id.as_str().into()) {
                    return Err(format!("both {id} and {other} own {partition:?}"));
                }
            }
        }
        if self.details.owners != owners {
            return Err(format!("the owners are {:?}, expected {owners:?}", self.details.owners));
        }
        Ok(())
    }
}
