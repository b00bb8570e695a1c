//! Assigns all active tasks to one thread (`ottla.assignment.single.thread`).
//!
//! A thread can keep timestamp order across repartition topics only among its own tasks. The other
//! processes hold the standby replicas, and one of them takes over if the thread leaves the group.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::client::Client;
use super::threads::ThreadTasks;
use super::{AssignmentConfig, ClientState, GroupedTasks, Member, RUNNING};
use crate::hash::murmur3;
use crate::task::TaskId;

/// Gives all tasks to the process that already runs the most partitions, or else to the one that has
/// the least to restore. The next processes get all stateful tasks as standbys.
///
/// With a spread key, the process whose hash is highest is preferred. Returns true if that process
/// only has standbys, because it must first restore the state.
pub(super) fn assign(
    states: &[&ClientState],
    clients: &mut [Client],
    tasks: &GroupedTasks,
    stateful: &BTreeSet<TaskId>,
    config: &AssignmentConfig,
) -> bool {
    let mut ranked: Vec<_> = states.iter().zip(clients).collect();
    ranked.sort_by_key(|(state, client)| {
        (Reverse(state.members.iter().map(owned_count).max()), records_to_restore(client))
    });
    let mut is_warming_up = false;
    if let Some(key) = &config.spread_key {
        let hash =
            |index: &usize| murmur3(&[key.as_bytes(), &ranked[*index].0.process_id.0].concat());
        let preferred = (0..ranked.len()).max_by_key(hash).expect("the group has a member");
        let lag = records_to_restore(ranked[preferred].1);
        is_warming_up = preferred > 0 && lag > config.acceptable_recovery_lag.cast_unsigned();
        ranked[usize::from(is_warming_up)..=preferred].rotate_right(1);
    }
    let standby_count = config.num_standby_replicas.max(is_warming_up.into());
    let mut ranked = ranked.into_iter().map(|(_, client)| client);
    ranked.next().expect("the group has a member").active = tasks.tasks.keys().copied().collect();
    ranked.take(standby_count).for_each(|client| client.standby.clone_from(stateful));
    is_warming_up
}

/// Gives a process's tasks to the thread that already runs the most partitions. The result is in the
/// order of `state.members`.
pub(super) fn assign_threads(state: &ClientState, client: &Client) -> Vec<ThreadTasks> {
    let mut threads = vec![ThreadTasks::default(); state.members.len()];
    let members = state.members.iter().zip(&mut threads);
    let chosen = members.min_by_key(|(member, _)| Reverse(owned_count(member)));
    let (_, thread) = chosen.expect("every process has a thread");
    *thread = ThreadTasks { active: client.active.clone(), standby: client.standby.clone() };
    threads
}

fn owned_count(member: &Member) -> usize {
    member.owned.len()
}

fn records_to_restore(client: &Client) -> u64 {
    // An unknown lag is negative, and counts as the highest.
    let lags = client.lags.values().filter(|lag| **lag != RUNNING);
    lags.map(|lag| lag.cast_unsigned()).fold(0, u64::saturating_add)
}
