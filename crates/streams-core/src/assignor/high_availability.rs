//! Assigns tasks to processes in the same way as Kafka Streams' `HighAvailabilityTaskAssignor`
//! (KIP-441).
//!
//! Tasks are first spread evenly, ignoring local state. If a stateful task's target process is not
//! caught up, the task runs on a process that is, while the target restores it as a warm-up
//! replica. A later probing rebalance completes the move.

use std::collections::{BTreeMap, BTreeSet};

use super::client::{Candidates, Client, ReplicaRole};
use super::racks::Racks;
use super::{AssignmentConfig, RUNNING, movement, standby};
use crate::task::TaskId;

/// The indexes of the caught-up clients for each task. Clients are ordered by process ID.
pub(super) type CaughtUp = BTreeMap<TaskId, BTreeSet<usize>>;

/// Assigns all tasks. Returns true if a probing rebalance is needed because some targets are not
/// caught up.
pub(super) fn assign(
    clients: &mut [Client],
    stateful: &BTreeSet<TaskId>,
    stateless: &BTreeSet<TaskId>,
    config: &AssignmentConfig,
    racks: Option<&Racks<'_>>,
) -> bool {
    for (task, client) in stateful.iter().zip((0..clients.len()).cycle()) {
        clients[client].active.insert(*task);
    }
    balance(clients, ReplicaRole::Active, |_, _| true);
    if let Some(racks) = racks {
        racks.move_active(clients, stateful, true);
    }
    if config.num_standby_replicas > 0 {
        standby::assign(clients, stateful, config);
        balance(clients, ReplicaRole::Standby, |from, to| standby::may_move(from, to, config));
        if let Some(racks) = racks {
            racks.move_standby(clients);
        }
    }
    let caught_up = caught_up(clients, stateful, config.acceptable_recovery_lag);
    let is_probing =
        movement::keep_where_caught_up(clients, &caught_up, config.max_warmup_replicas);
    let mut candidates = Candidates::new(clients, Client::active_load);
    for task in stateless {
        if let Some(client) = candidates.take(clients, |_| true) {
            clients[client].active.insert(*task);
            candidates.put(client);
        }
    }
    if let Some(racks) = racks {
        racks.move_active(clients, stateless, false);
    }
    is_probing
}

/// Moves tasks to less loaded clients until no move makes the load more even.
fn balance(clients: &mut [Client], role: ReplicaRole, may_move: impl Fn(&Client, &Client) -> bool) {
    loop {
        let mut has_moved = false;
        for from in 0..clients.len() {
            for to in (0..clients.len()).filter(|to| *to != from) {
                for task in clients[from].tasks(role).clone() {
                    if !evens_load(&clients[from], &clients[to]) {
                        break;
                    }
                    if clients[to].has_task(task) || !may_move(&clients[from], &clients[to]) {
                        continue;
                    }
                    clients[from].tasks_mut(role).remove(&task);
                    clients[to].tasks_mut(role).insert(task);
                    has_moved = true;
                }
            }
        }
        if !has_moved {
            return;
        }
    }
}

/// Returns true if moving one task from `from` to `to` makes the load more even.
fn evens_load(from: &Client, to: &Client) -> bool {
    let difference = from.load() - to.load();
    if difference <= 0.0 {
        return false;
    }
    let afterwards = from.load_with(from.task_count() - 1) - to.load_with(to.task_count() + 1);
    (0.0..difference).contains(&afterwards)
}

/// Returns the clients that are within the acceptable lag for each task.
fn caught_up(clients: &[Client], stateful: &BTreeSet<TaskId>, acceptable_lag: i64) -> CaughtUp {
    let is_caught_up = |client: &Client, task: TaskId| {
        let lag = client.lag(task);
        lag == RUNNING || acceptable_lag == i64::MAX || (0..=acceptable_lag).contains(&lag)
    };
    let for_task = |task: &TaskId| {
        let all = clients.iter().enumerate();
        let caught_up = all.filter(|(_, client)| is_caught_up(client, *task));
        (*task, caught_up.map(|(number, _)| number).collect())
    };
    stateful.iter().map(for_task).collect()
}
