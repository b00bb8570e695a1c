//! The assignor's view of each process: its local state and the tasks assigned to it.

use std::collections::{BTreeMap, BTreeSet};

use super::{GroupedTasks, Partition, ProcessId, RUNNING, SubscriptionInfo, UNKNOWN_OFFSET_SUM};
use crate::task::TaskId;

/// A stream thread, as described by its subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Member ID.
    pub id: String,
    /// The partitions that the member currently owns.
    pub owned: Vec<Partition>,
    /// The member's subscription user data.
    pub subscription: SubscriptionInfo,
}

/// An application process and its stream threads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientState {
    /// The process ID that all its threads report.
    pub process_id: ProcessId,
    /// The threads, sorted by member ID.
    pub members: Vec<Member>,
}

impl ClientState {
    /// Groups members by process. All members with an unsupported, newer version are treated as one
    /// process.
    pub fn of_members(members: Vec<Member>) -> Vec<ClientState> {
        let mut clients: BTreeMap<ProcessId, Vec<Member>> = BTreeMap::new();
        for member in members {
            clients.entry(member.subscription.process_id).or_default().push(member);
        }
        let client = |(process_id, mut members): (ProcessId, Vec<Member>)| {
            members.sort_by(|one, other| one.id.cmp(&other.id));
            ClientState { process_id, members }
        };
        clients.into_iter().map(client).collect()
    }
}

/// The role of a task replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplicaRole {
    Active,
    Standby,
}

/// The working state of a process during assignment.
#[derive(Clone, Debug, Default)]
pub(super) struct Client {
    pub threads: usize,
    pub tags: BTreeMap<String, String>,
    /// Lag of each stateful task: records to restore, or [`RUNNING`], or [`UNKNOWN_OFFSET_SUM`].
    pub lags: BTreeMap<TaskId, i64>,
    /// Tasks that were active on this process.
    pub previous_active: BTreeSet<TaskId>,
    /// Tasks for which this process has local state.
    pub known_tasks: BTreeSet<TaskId>,
    pub active: BTreeSet<TaskId>,
    pub standby: BTreeSet<TaskId>,
}

impl Client {
    pub fn new(state: &ClientState, tasks: &GroupedTasks) -> Self {
        let mut sums: BTreeMap<TaskId, i64> = BTreeMap::new();
        for member in &state.members {
            for (task, sum) in &member.subscription.task_offset_sums {
                // A report from the thread running the task overrides one read from a checkpoint.
                sums.entry(*task)
                    .and_modify(|known| {
                        *known = if *known == RUNNING { RUNNING } else { *sum };
                    })
                    .or_insert(*sum);
            }
        }
        let stateful = tasks.tasks.iter().filter(|(_, task)| task.is_stateful());
        let lags = stateful.map(|(id, task)| {
            let sum = sums.get(id).copied().unwrap_or(0);
            (*id, lag(sum, task.end_offset_sum.unwrap_or(0)))
        });
        let tags = state.members.first().map(|member| member.subscription.client_tags.clone());
        Self {
            threads: state.members.len(),
            tags: tags.unwrap_or_default(),
            lags: lags.collect(),
            previous_active: sums
                .iter()
                .filter(|(_, sum)| **sum == RUNNING)
                .map(|(task, _)| *task)
                .collect(),
            known_tasks: sums.into_keys().collect(),
            ..Self::default()
        }
    }

    pub fn tasks(&self, role: ReplicaRole) -> &BTreeSet<TaskId> {
        match role {
            ReplicaRole::Active => &self.active,
            ReplicaRole::Standby => &self.standby,
        }
    }

    pub fn tasks_mut(&mut self, role: ReplicaRole) -> &mut BTreeSet<TaskId> {
        match role {
            ReplicaRole::Active => &mut self.active,
            ReplicaRole::Standby => &mut self.standby,
        }
    }

    /// Returns true if the task is assigned here as active or standby.
    pub fn has_task(&self, task: TaskId) -> bool {
        self.active.contains(&task) || self.standby.contains(&task)
    }

    pub fn lag(&self, task: TaskId) -> i64 {
        self.lags.get(&task).copied().unwrap_or(0)
    }

    pub fn task_count(&self) -> usize {
        self.active.len() + self.standby.len()
    }

    /// Returns the number of tasks per thread.
    pub fn load(&self) -> f64 {
        self.load_with(self.task_count())
    }

    /// Returns the number of active tasks per thread.
    pub fn active_load(&self) -> f64 {
        self.load_with(self.active.len())
    }

    /// Returns the load that the client would have with `tasks` tasks.
    pub fn load_with(&self, tasks: usize) -> f64 {
        tasks as f64 / self.threads as f64
    }
}

fn lag(offset_sum: i64, end_offset_sum: i64) -> i64 {
    match offset_sum {
        RUNNING | UNKNOWN_OFFSET_SUM => offset_sum,
        // The changelog was recreated or truncated, so it must be restored in full.
        sum if sum > end_offset_sum => end_offset_sum,
        sum => end_offset_sum - sum,
    }
}

/// A pool of clients from which the least loaded is chosen first.
pub(super) struct Candidates {
    load: fn(&Client) -> f64,
    available: BTreeSet<usize>,
}

impl Candidates {
    /// Creates a pool of all clients, ranked by `load`.
    pub fn new(clients: &[Client], load: fn(&Client) -> f64) -> Self {
        Self { load, available: (0..clients.len()).collect() }
    }

    /// Removes and returns the least loaded client that satisfies `fits`.
    pub fn take(&mut self, clients: &[Client], fits: impl Fn(usize) -> bool) -> Option<usize> {
        let fitting = self.available.iter().copied().filter(|client| fits(*client));
        let least = fitting.min_by(|one, other| {
            let load = |client: &usize| (self.load)(&clients[*client]);
            load(one).total_cmp(&load(other))
        })?;
        self.available.remove(&least);
        Some(least)
    }

    /// Returns a client to the pool.
    pub fn put(&mut self, client: usize) {
        self.available.insert(client);
    }
}
