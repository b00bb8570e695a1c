//! Rack-aware assignment (KIP-925). Swaps tasks between clients to reduce cross-rack traffic
//! without changing any client's task count.

use std::collections::{BTreeMap, BTreeSet};

use super::client::{Client, ReplicaRole};
use super::flow::AssignmentProblem;
use super::{AssignmentConfig, GroupedTasks, Partition, ProcessId, standby};
use crate::task::TaskId;

/// Maximum number of rounds of standby swaps.
const STANDBY_ROUNDS: usize = 10;

/// `rack.aware.assignment.strategy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum RackAwareStrategy {
    /// Ignore racks.
    #[default]
    None,
    /// Minimize cross-rack traffic.
    MinTraffic,
    /// Minimize cross-rack traffic while keeping each subtopology's tasks spread across the
    /// clients.
    BalanceSubtopology,
}

/// Client and partition racks, and the cost weights for rack-aware assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RackAwareness {
    /// `rack.aware.assignment.strategy`.
    pub strategy: RackAwareStrategy,
    /// `rack.aware.assignment.traffic_cost`: the cost of reading a partition from another rack.
    /// `None` means 10.
    pub traffic_cost: Option<i64>,
    /// `rack.aware.assignment.non_overlap_cost`: the cost of moving a task. `None` means 1.
    pub non_overlap_cost: Option<i64>,
    /// The `client.rack` for each client that has one.
    pub of_processes: BTreeMap<ProcessId, String>,
    /// The replica racks of each partition. A partition is omitted if any of its replicas has no
    /// rack.
    pub of_partitions: BTreeMap<Partition, BTreeSet<String>>,
}

/// The racks for all clients and tasks in an assignment.
pub(super) struct Racks<'a> {
    config: &'a AssignmentConfig,
    tasks: &'a GroupedTasks,
    /// The rack of each client, by client index.
    clients: Vec<&'a str>,
}

impl<'a> Racks<'a> {
    /// Returns `None` if rack awareness is disabled or the rack of any client or partition is
    /// unknown.
    pub fn new(
        config: &'a AssignmentConfig,
        tasks: &'a GroupedTasks,
        clients: &[ProcessId],
    ) -> Option<Self> {
        let racks = &config.racks;
        if racks.strategy == RackAwareStrategy::None {
            return None;
        }
        let rack = |client: &ProcessId| racks.of_processes.get(client).map(String::as_str);
        let clients = clients.iter().map(rack).collect::<Option<Vec<_>>>()?;
        let is_known = |partition: &Partition| racks.of_partitions.contains_key(partition);
        let has_standbys = config.num_standby_replicas > 0;
        let is_complete = tasks.tasks.values().all(|task| {
            task.partitions.iter().all(is_known)
                && (!has_standbys || task.changelogs.iter().all(is_known))
        });
        is_complete.then_some(Self { config, tasks, clients })
    }

    /// Returns the cross-rack traffic cost of running a task on a client.
    fn cost(&self, task: TaskId, role: ReplicaRole, client: usize, traffic: i64) -> i64 {
        let task = &self.tasks.tasks[&task];
        let is_remote = |partition: &&Partition| {
            !self.config.racks.of_partitions[*partition].contains(self.clients[client])
        };
        let remote = match role {
            ReplicaRole::Active => task.partitions.iter().filter(is_remote).count(),
            ReplicaRole::Standby => task.changelogs.iter().filter(is_remote).count(),
        };
        remote as i64 * traffic
    }

    /// Redistributes active tasks to minimize the total cost.
    pub fn move_active(&self, clients: &mut [Client], tasks: &BTreeSet<TaskId>, is_stateful: bool) {
        let (traffic, move_cost) = if is_stateful { self.stateful_costs() } else { (1, 0) };
        let tasks: Vec<TaskId> = tasks.iter().copied().collect();
        let is_balanced = self.config.racks.strategy == RackAwareStrategy::BalanceSubtopology;
        let subtopologies: BTreeSet<i32> = tasks.iter().map(|task| task.subtopology).collect();
        let group = |task: &TaskId| {
            if is_balanced {
                subtopologies.iter().position(|id| *id == task.subtopology).unwrap_or(0)
            } else {
                0
            }
        };
        let groups: Vec<usize> = tasks.iter().map(group).collect();
        let own =
            |client: &Client| tasks.iter().filter(|task| client.active.contains(task)).count();
        let capacities: Vec<i64> = clients.iter().map(|client| own(client) as i64).collect();
        let all = tasks.len().max(1) as i64;
        let error = AssignmentProblem {
            groups: &groups,
            capacities: &capacities,
            // A client's share of each group is proportional to its share of all tasks, rounded up.
            group_capacity: &|client, size| (capacities[client] * size + all - 1) / all,
            cost: &|task, client| {
                let moves = !clients[client].active.contains(&tasks[task]);
                let cost = self.cost(tasks[task], ReplicaRole::Active, client, traffic);
                cost + i64::from(moves) * move_cost
            },
        };
        let Some(found) = error.solve() else { return };
        let moved: BTreeSet<TaskId> = tasks.iter().copied().collect();
        clients.iter_mut().for_each(|client| client.active.retain(|task| !moved.contains(task)));
        for (task, client) in tasks.into_iter().zip(found) {
            clients[client].active.insert(task);
        }
    }

    /// Swaps standby replicas between pairs of clients to reduce the cost.
    pub fn move_standby(&self, clients: &mut [Client]) {
        for _ in 0..STANDBY_ROUNDS {
            let mut has_moved = false;
            for one in 0..clients.len() {
                for other in one + 1..clients.len() {
                    if self.clients[one] != self.clients[other] {
                        has_moved |= self.swap(clients, [one, other]);
                    }
                }
            }
            if !has_moved {
                return;
            }
        }
    }

    /// Swaps standby replicas between two clients. Returns true if any replica moved.
    fn swap(&self, clients: &mut [Client], pair: [usize; 2]) -> bool {
        let movable = |from: usize, to: usize| -> Vec<TaskId> {
            let from = &clients[from];
            let to = &clients[to];
            let own = from.standby.iter().filter(|task| !to.has_task(**task));
            own.filter(|_| standby::may_move(from, to, self.config)).copied().collect()
        };
        let [own, others] = [movable(pair[0], pair[1]), movable(pair[1], pair[0])];
        if own.is_empty() || others.is_empty() {
            return false;
        }
        let capacities = [own.len() as i64, others.len() as i64];
        let mut tasks = [own, others].concat();
        tasks.sort_unstable();
        let (traffic, move_cost) = self.stateful_costs();
        let error = AssignmentProblem {
            groups: &vec![0; tasks.len()],
            capacities: &capacities,
            group_capacity: &|client, _| capacities[client],
            cost: &|task, side| {
                let task = tasks[task];
                let client = pair[side];
                let moves = !clients[client].standby.contains(&task);
                let cost = self.cost(task, ReplicaRole::Standby, client, traffic);
                cost + i64::from(moves) * move_cost
            },
        };
        let Some(found) = error.solve() else { return false };
        let mut has_moved = false;
        for (task, side) in tasks.into_iter().zip(found) {
            if clients[pair[side]].standby.insert(task) {
                clients[pair[1 - side]].standby.remove(&task);
                has_moved = true;
            }
        }
        has_moved
    }

    fn stateful_costs(&self) -> (i64, i64) {
        let racks = &self.config.racks;
        (racks.traffic_cost.unwrap_or(10), racks.non_overlap_cost.unwrap_or(1))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::assignor::GroupedTask;

    /// Assigns the tasks of two subtopologies to two clients in racks `a` and `b`. `rack` gives the
    /// rack of each task's partitions.
    fn assigned(strategy: RackAwareStrategy, rack: impl Fn(TaskId) -> &'static str) -> Vec<Client> {
        let mut tasks = GroupedTasks::default();
        let mut config = AssignmentConfig::default();
        let processes = [ProcessId([1; 16]), ProcessId([2; 16])];
        config.racks.strategy = strategy;
        config.racks.of_processes =
            processes.into_iter().zip(["a", "b"].map(str::to_owned)).collect();
        for id in (0..2).flat_map(|part| (0..4).map(move |partition| TaskId::new(part, partition)))
        {
            let partition: Partition = (Arc::from(format!("in-{}", id.subtopology)), id.partition);
            let racks = BTreeSet::from([rack(id).to_owned()]);
            config.racks.of_partitions.insert(partition.clone(), racks);
            let task = GroupedTask { partitions: vec![partition], ..GroupedTask::default() };
            tasks.tasks.insert(id, task);
        }
        let all: BTreeSet<TaskId> = tasks.tasks.keys().copied().collect();
        let mut clients = vec![Client::default(), Client::default()];
        all.iter().enumerate().for_each(|(index, task)| {
            clients[index % 2].active.insert(*task);
        });
        let racks = Racks::new(&config, &tasks, &processes).expect("all racks are known");
        racks.move_active(&mut clients, &all, true);
        clients
    }

    #[test]
    fn tasks_move_to_the_rack_of_their_partitions() {
        let rack = |task: TaskId| if task.partition < 2 { "a" } else { "b" };
        let clients = assigned(RackAwareStrategy::MinTraffic, rack);
        assert!(clients[0].active.iter().all(|task| task.partition < 2), "{:?}", clients[0].active);
        assert_eq!(clients.map_len(), [4, 4]);
    }

    #[test]
    fn balance_strategy_keeps_subtopologies_spread() {
        let rack = |task: TaskId| if task.subtopology == 0 { "a" } else { "b" };
        let count = |clients: &[Client]| {
            clients[0].active.iter().filter(|task| task.subtopology == 0).count()
        };
        assert_eq!(count(&assigned(RackAwareStrategy::MinTraffic, rack)), 4);
        assert_eq!(count(&assigned(RackAwareStrategy::BalanceSubtopology, rack)), 2);
    }

    trait Lengths {
        fn map_len(&self) -> [usize; 2];
    }

    impl Lengths for Vec<Client> {
        fn map_len(&self) -> [usize; 2] {
            [self[0].active.len(), self[1].active.len()]
        }
    }
}
