//! Tracks the load of members that share a process.

use std::collections::BTreeSet;

use ottla_java::heap::Heap;

use crate::streams::tasks::{TaskId, Tasks};

/// A member with its new tasks.
#[derive(Debug)]
pub(super) struct Member<'a> {
    pub(super) id: &'a str,
    pub(super) process: usize,
    pub(super) count: usize,
    pub(super) tasks: Tasks,
}

/// A process and the tasks of all its members. It never holds two copies of a task.
#[derive(Debug, Default)]
pub(super) struct Process {
    /// Indexes of the process's members, in Java `HashMap` iteration order.
    pub(super) members: Vec<usize>,
    tasks: BTreeSet<TaskId>,
    count: usize,
    /// Members ordered by task count. Reset to `None` when a task is assigned to a specific member.
    by_load: Option<Heap<usize, usize>>,
}

/// Role in which a task is assigned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Active,
    Standby,
}

impl Process {
    /// Returns the average number of tasks per member.
    pub(super) fn load(&self) -> f64 {
        self.count as f64 / self.members.len() as f64
    }

    pub(super) fn has(&self, task: &TaskId) -> bool {
        self.tasks.contains(task)
    }

    /// Assigns a task to a member of this process and returns the member's new task count.
    pub(super) fn add(&mut self, member: &mut Member<'_>, task: &TaskId, role: Role) -> usize {
        self.by_load = None;
        self.give(member, task, role)
    }

    /// Assigns a task to the member with the fewest tasks and returns the member's new task count.
    pub(super) fn add_to_least_loaded(
        &mut self,
        members: &mut [Member<'_>],
        task: &TaskId,
        role: Role,
    ) -> usize {
        let mut by_load = self.by_load.take().unwrap_or_else(|| {
            let mut heap = Heap::default();
            self.members.iter().for_each(|index| heap.push(members[*index].count, *index));
            heap
        });
        let (_, least) = by_load.pop().expect("a process has members");
        let count = self.give(&mut members[least], task, role);
        by_load.push(count, least);
        self.by_load = Some(by_load);
        count
    }

    fn give(&mut self, member: &mut Member<'_>, task: &TaskId, role: Role) -> usize {
        self.count += 1;
        self.tasks.insert(task.clone());
        member.count += 1;
        match role {
            Role::Active => member.tasks.active.insert(task.clone()),
            Role::Standby => member.tasks.standby.insert(task.clone()),
        };
        member.count
    }
}
