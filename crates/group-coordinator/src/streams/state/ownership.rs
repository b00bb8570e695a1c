//! The invariants that an active task has at most one owner, and that at most one member of a
//! process holds a task in any role.

use std::collections::BTreeMap;

use imbl::OrdMap;

use super::group::StreamsGroup;
use super::member::Member;

impl StreamsGroup {
    /// Asserts that a member gains only free active tasks, and only in the assignment epoch.
    pub(in crate::streams) fn assert_may_assign(&self, before: &Member, next: &Member) {
        for task in next.assigned.active.keys() {
            if !before.assigned.active.contains_key(task) {
                assert_eq!(next.epoch, self.target_epoch, "{next:?} gains {task:?}");
                assert_eq!(self.owner_process(task), None, "{next:?} gains {task:?}");
            }
        }
    }

    /// Checks both invariants, and that the owner index matches the members.
    pub(crate) fn check_owners(&self) -> Result<(), String> {
        let mut owners = OrdMap::new();
        let mut holders = BTreeMap::new();
        for (id, member) in &self.members {
            let process = &member.details.process_id;
            for owned in [&member.assigned, &member.revoking] {
                for task in owned.active.keys() {
                    if let Some(other) = owners.insert(task.clone(), id.as_str().into()) {
                        return Err(format!("both {id} and {other} own {task:?}"));
                    }
                }
                for task in owned.active.keys().chain(&owned.standby).chain(&owned.warmup) {
                    if holders.insert((process, task), id).is_some_and(|other| other != id) {
                        return Err(format!("two members of process {process} hold {task:?}"));
                    }
                }
            }
        }
        if self.details.owners != owners {
            return Err(format!("the owners are {:?}, expected {owners:?}", self.details.owners));
        }
        Ok(())
    }
}
