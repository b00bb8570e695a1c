//! Computes a member's fair share of tasks.

/// The remaining tasks and members. A member that reaches its quota is subtracted, along with its
/// tasks.
#[derive(Debug)]
pub(super) struct Quota {
    tasks: usize,
    members: usize,
    per_member: usize,
}

impl Quota {
    pub(super) fn new(tasks: usize, members: usize) -> Self {
        Self { tasks, members, per_member: share(tasks, members) }
    }

    /// Returns true if a member with this many tasks is below its quota.
    pub(super) fn has_room(&self, tasks: usize) -> bool {
        tasks < self.per_member
    }

    /// Updates the quota after a member's task count has reached `tasks`.
    pub(super) fn update(&mut self, tasks: usize) {
        if tasks == self.per_member {
            self.members = self.members.saturating_sub(1);
            self.tasks = self.tasks.saturating_sub(tasks);
            self.per_member = share(self.tasks, self.members);
        }
    }
}

fn share(tasks: usize, members: usize) -> usize {
    if members == 0 { 0 } else { tasks.div_ceil(members) }
}
