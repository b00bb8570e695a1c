//! The assignment algorithm, which places active tasks first and then standby tasks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_java::heap::Heap;
use ottla_java::order::{computed_keys, sort_as_hash_map};

use super::process::{Member, Process, Role};
use super::quota::Quota;
use crate::streams::tasks::{TaskId, Tasks};

/// The assignor's input.
pub(in crate::streams) struct GroupSpec<'a> {
    pub(in crate::streams) members: Vec<MemberSpec<'a>>,
    /// Sorted by ID.
    pub(in crate::streams) subtopologies: Vec<SubtopologySpec<'a>>,
    /// Number of standby replicas for each stateful task.
    pub(in crate::streams) standby_replicas: usize,
}

/// A member and its current tasks.
pub(in crate::streams) struct MemberSpec<'a> {
    pub(in crate::streams) id: &'a str,
    pub(in crate::streams) process_id: &'a str,
    pub(in crate::streams) active: Vec<&'a TaskId>,
    pub(in crate::streams) standby: &'a BTreeSet<TaskId>,
    /// The offsets of the member's local state.
    pub(in crate::streams) offsets: &'a BTreeMap<TaskId, i64>,
}

pub(in crate::streams) struct SubtopologySpec<'a> {
    pub(in crate::streams) id: &'a str,
    pub(in crate::streams) tasks: i32,
    pub(in crate::streams) is_stateful: bool,
}

/// Assigns all tasks. Every member is in the result.
pub(in crate::streams) fn assign(spec: &GroupSpec<'_>) -> BTreeMap<String, Tasks> {
    let mut assignor = StickyAssignor::new(spec);
    assignor.assign_active(tasks_of(&spec.subtopologies, |_| true));
    if spec.standby_replicas > 0 {
        let stateful = tasks_of(&spec.subtopologies, |subtopology| subtopology.is_stateful);
        assignor.assign_standby(stateful, spec.standby_replicas);
    }
    assignor.members.into_iter().map(|member| (member.id.to_owned(), member.tasks)).collect()
}

fn tasks_of(
    subtopologies: &[SubtopologySpec<'_>],
    predicate: impl Fn(&SubtopologySpec<'_>) -> bool,
) -> Vec<TaskId> {
    let selected = subtopologies.iter().filter(|subtopology| predicate(subtopology));
    let tasks = selected.flat_map(|subtopology| {
        let id: Arc<str> = Arc::from(subtopology.id);
        (0..subtopology.tasks)
            .map(move |partition| TaskId { subtopology: Arc::clone(&id), partition })
    });
    tasks.collect()
}

struct StickyAssignor<'a> {
    members: Vec<Member<'a>>,
    /// In Java `HashMap` iteration order.
    processes: Vec<Process>,
    active_quota: Quota,
    total_quota: Quota,
    last_owners: BTreeMap<TaskId, usize>,
    /// The members that have state for each task, best candidate first.
    state_holders: BTreeMap<TaskId, Vec<usize>>,
}

impl<'a> StickyAssignor<'a> {
    fn new(spec: &GroupSpec<'a>) -> Self {
        let mut ordered: Vec<&MemberSpec<'a>> = spec.members.iter().collect();
        sort_as_hash_map(&mut ordered, |member| member.id);
        let process_ids =
            computed_keys(ordered.iter().map(|member| member.process_id), ordered.len());
        let process_indexes: BTreeMap<&str, usize> =
            process_ids.iter().enumerate().map(|(position, id)| (*id, position)).collect();
        let mut processes: Vec<Process> = process_ids.iter().map(|_| Process::default()).collect();
        let mut members = Vec::with_capacity(ordered.len());
        for (index, member) in ordered.iter().enumerate() {
            let process = process_indexes[member.process_id];
            processes[process].members.push(index);
            members.push(Member { id: member.id, process, count: 0, tasks: Tasks::default() });
        }
        for process in &mut processes {
            let mut own: Vec<(&str, usize)> =
                process.members.iter().map(|index| (ordered[*index].id, *index)).collect();
            sort_as_hash_map(&mut own, |(id, _)| id);
            process.members = own.into_iter().map(|(_, index)| index).collect();
        }
        let owned = ordered.iter().enumerate();
        let last_owners = owned
            .flat_map(|(index, member)| {
                member.active.iter().map(move |task| ((*task).clone(), index))
            })
            .collect();
        let count =
            |subtopology: &SubtopologySpec<'_>| usize::try_from(subtopology.tasks).unwrap_or(0);
        let active: usize = spec.subtopologies.iter().map(count).sum();
        let stateful = spec.subtopologies.iter().filter(|subtopology| subtopology.is_stateful);
        let standby = stateful.map(count).sum::<usize>().saturating_mul(spec.standby_replicas);
        Self {
            active_quota: Quota::new(active, members.len()),
            total_quota: Quota::new(active.saturating_add(standby), members.len()),
            members,
            processes,
            last_owners,
            state_holders: state_holders(&ordered),
        }
    }

    fn assign_active(&mut self, mut tasks: Vec<TaskId>) {
        tasks.sort_by(|one, other| {
            (one.partition, &one.subtopology).cmp(&(other.partition, &other.subtopology))
        });
        tasks.retain(|task| match self.last_owners.get(task).copied() {
            Some(owner) => !self.keep_active(owner, task),
            None => true,
        });
        tasks.retain(|task| match self.least_loaded_holder(task, false) {
            Some(holder) => !self.keep_active(holder, task),
            None => true,
        });
        tasks.sort();
        let mut by_load = self.processes_by_load();
        for task in tasks {
            let (_, least) = by_load.pop().expect("a member has a process");
            let process = &mut self.processes[least];
            let count = process.add_to_least_loaded(&mut self.members, &task, Role::Active);
            by_load.push(process.load(), least);
            self.active_quota.update(count);
            self.total_quota.update(count);
        }
    }

    /// Assigns an active task to a member, unless the member has reached its quota.
    fn keep_active(&mut self, member: usize, task: &TaskId) -> bool {
        let member = &mut self.members[member];
        if !self.active_quota.has_room(member.count) {
            return false;
        }
        let count = self.processes[member.process].add(member, task, Role::Active);
        self.active_quota.update(count);
        self.total_quota.update(count);
        true
    }

    fn assign_standby(&mut self, mut tasks: Vec<TaskId>, replicas: usize) {
        tasks.sort_by_cached_key(|task| Reverse((task.partition, Arc::clone(&task.subtopology))));
        let mut rest: Vec<(TaskId, usize)> = Vec::with_capacity(tasks.len());
        for task in tasks {
            let kept = (0..replicas).take_while(|_| self.keep_standby(&task)).count();
            rest.push((task, replicas - kept));
        }
        rest.sort_by(|(one, _), (other, _)| other.cmp(one));
        let mut by_load = self.processes_by_load();
        for (task, missing) in rest {
            // The task gets fewer standbys if every process already has a copy.
            (0..missing).take_while(|_| self.add_standby(&mut by_load, &task)).for_each(drop);
        }
    }

    /// Assigns a standby to the task's previous owner, or to a member that has its state.
    fn keep_standby(&mut self, task: &TaskId) -> bool {
        let last_owner = self.last_owners.get(task).copied().filter(|owner| {
            !self.processes[self.members[*owner].process].has(task) && self.has_room(*owner)
        });
        let chosen = last_owner.or_else(|| {
            self.least_loaded_holder(task, true).filter(|holder| self.has_room(*holder))
        });
        let Some(chosen) = chosen else { return false };
        let member = &mut self.members[chosen];
        let count = self.processes[member.process].add(member, task, Role::Standby);
        self.total_quota.update(count);
        true
    }

    fn has_room(&self, member: usize) -> bool {
        self.total_quota.has_room(self.members[member].count)
    }

    /// Assigns a standby to the least loaded process that does not have the task.
    fn add_standby(&mut self, by_load: &mut Heap<f64, usize>, task: &TaskId) -> bool {
        let Some((load, least)) = by_load.pop() else { return false };
        if self.processes[least].has(task) {
            let is_assigned = self.add_standby(by_load, task);
            by_load.push(load, least);
            return is_assigned;
        }
        let process = &mut self.processes[least];
        let count = process.add_to_least_loaded(&mut self.members, task, Role::Standby);
        by_load.push(process.load(), least);
        self.total_quota.update(count);
        true
    }

    /// Among the members with state for the task, returns the one with the lowest process load and
    /// member load. For a standby, its process must not already have the task.
    fn least_loaded_holder(&self, task: &TaskId, is_standby: bool) -> Option<usize> {
        let mut best: Option<(usize, f64, usize)> = None;
        for holder in self.state_holders.get(task)? {
            let member = &self.members[*holder];
            let process = &self.processes[member.process];
            if is_standby && process.has(task) {
                continue;
            }
            let load = process.load();
            if best.is_none_or(|(_, least, count)| load < least && member.count < count) {
                best = Some((*holder, load, member.count));
            }
        }
        best.map(|(holder, _, _)| holder)
    }

    fn processes_by_load(&self) -> Heap<f64, usize> {
        let mut by_load = Heap::default();
        for (index, process) in self.processes.iter().enumerate() {
            by_load.push(process.load(), index);
        }
        by_load
    }
}

/// Ranks the members that have state for each task: standby holders first, then by descending
/// offset.
fn state_holders(members: &[&MemberSpec<'_>]) -> BTreeMap<TaskId, Vec<usize>> {
    let mut holders: BTreeMap<TaskId, Vec<(usize, bool, i64)>> = BTreeMap::new();
    for (index, member) in members.iter().enumerate() {
        for task in member.standby {
            let offset = member.offsets.get(task).copied().unwrap_or(0);
            holders.entry(task.clone()).or_default().push((index, true, offset));
        }
        for (task, offset) in member.offsets {
            if !member.standby.contains(task) {
                holders.entry(task.clone()).or_default().push((index, false, *offset));
            }
        }
    }
    let ranked = holders.into_iter().map(|(task, mut holders)| {
        holders.sort_by_key(|(_, is_standby, offset)| Reverse((*is_standby, *offset)));
        (task, holders.into_iter().map(|(index, ..)| index).collect())
    });
    ranked.collect()
}
