//! Assigns a process's tasks to its threads, keeping tasks on their previous thread as long as the
//! load stays balanced.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::ClientState;
use super::client::{Client, ReplicaRole};
use crate::task::TaskId;

/// A thread's tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ThreadTasks {
    pub active: BTreeSet<TaskId>,
    pub standby: BTreeSet<TaskId>,
}

/// Distributes a process's tasks among its threads. The result is in the order of `state.members`.
pub(super) fn assign(
    state: &ClientState,
    client: &Client,
    stateful: &BTreeSet<TaskId>,
) -> Vec<ThreadTasks> {
    // Each thread's previous tasks, lowest lag first.
    let previous: Vec<Vec<TaskId>> = state
        .members
        .iter()
        .map(|member| {
            let sums = member.subscription.task_offset_sums.keys();
            let mut known: Vec<TaskId> =
                sums.copied().filter(|task| client.lags.contains_key(task)).collect();
            known.sort_by_key(|task| (client.lag(*task), *task));
            known
        })
        .collect();
    let mut threads = Threads { tasks: vec![ThreadTasks::default(); state.members.len()] };
    threads.spread(ReplicaRole::Active, client.active.intersection(stateful).copied(), &previous);
    threads.spread(ReplicaRole::Standby, client.standby.iter().copied(), &previous);
    let none = vec![Vec::new(); previous.len()];
    threads.spread(ReplicaRole::Active, client.active.difference(stateful).copied(), &none);
    threads.tasks
}

struct Threads {
    tasks: Vec<ThreadTasks>,
}

impl Threads {
    fn load(&self, thread: usize) -> usize {
        self.tasks[thread].active.len() + self.tasks[thread].standby.len()
    }

    fn least_loaded(&self) -> usize {
        let threads = 0..self.tasks.len();
        threads.min_by_key(|thread| self.load(*thread)).expect("every process has a thread")
    }

    fn assign(&mut self, role: ReplicaRole, thread: usize, task: TaskId) {
        match role {
            ReplicaRole::Active => self.tasks[thread].active.insert(task),
            ReplicaRole::Standby => self.tasks[thread].standby.insert(task),
        };
    }

    /// Adds tasks so that thread loads differ by at most one, as far as earlier assignments allow.
    fn spread(
        &mut self,
        role: ReplicaRole,
        tasks: impl Iterator<Item = TaskId>,
        previous: &[Vec<TaskId>],
    ) {
        let mut unassigned: BTreeSet<TaskId> = tasks.collect();
        let threads = 0..self.tasks.len();
        let total =
            unassigned.len() + threads.clone().map(|thread| self.load(thread)).sum::<usize>();
        let quota = total / self.tasks.len();
        // Tasks stay with their thread until it has its share.
        let mut skipped: BTreeMap<TaskId, usize> = BTreeMap::new();
        let mut unfilled = VecDeque::new();
        for thread in threads.clone() {
            for task in &previous[thread] {
                if self.load(thread) >= quota {
                    if unassigned.contains(task) {
                        skipped.insert(*task, thread);
                    }
                } else if unassigned.remove(task) {
                    self.assign(role, thread, *task);
                }
            }
            if self.load(thread) < quota {
                unfilled.push_back(thread);
            }
        }
        while let Some(thread) = unfilled.pop_front()
            && let Some(task) = unassigned.pop_first()
        {
            self.assign(role, thread, task);
            if self.load(thread) < quota {
                unfilled.push_back(thread);
            }
        }
        // The remainder gives some threads one extra task each, preferring the task's previous
        // thread.
        let mut at_quota: BTreeSet<usize> =
            threads.filter(|thread| self.load(*thread) == quota).collect();
        for (task, thread) in skipped {
            if unassigned.contains(&task) && at_quota.remove(&thread) {
                unassigned.remove(&task);
                self.assign(role, thread, task);
            }
        }
        for task in unassigned {
            let thread = at_quota.pop_first().unwrap_or_else(|| self.least_loaded());
            self.assign(role, thread, task);
        }
    }
}
