//! Keeps tasks with their previous owners. Used for sticky assignment, and as a fallback until the
//! next rebalance when lags are unknown.

use std::collections::BTreeSet;

use super::RUNNING;
use super::client::{Candidates, Client, ReplicaRole};
use crate::task::TaskId;

/// Assigns tasks to their previous owners, and the remaining tasks to the least loaded clients.
pub(super) fn assign(
    clients: &mut [Client],
    stateful: &BTreeSet<TaskId>,
    stateless: &BTreeSet<TaskId>,
    num_standby_replicas: usize,
) {
    for task in stateful.iter().chain(stateless) {
        assign_task(clients, ReplicaRole::Active, *task, |client| {
            client.previous_active.contains(task)
        });
    }
    for task in stateful {
        for _ in 0..num_standby_replicas {
            assign_task(clients, ReplicaRole::Standby, *task, |client| {
                client.known_tasks.contains(task) && client.lag(*task) != RUNNING
            });
        }
    }
}

/// Assigns a task to its least loaded previous owner, or else to the least loaded client.
fn assign_task(
    clients: &mut [Client],
    role: ReplicaRole,
    task: TaskId,
    was_owner: impl Fn(&Client) -> bool,
) {
    let mut candidates = Candidates::new(clients, Client::load);
    let chosen = candidates
        .take(clients, |candidate| {
            !clients[candidate].has_task(task) && was_owner(&clients[candidate])
        })
        .or_else(|| candidates.take(clients, |candidate| !clients[candidate].has_task(task)));
    if let Some(client) = chosen {
        clients[client].tasks_mut(role).insert(task);
    }
}
