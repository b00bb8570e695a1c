//! Assigns standby replicas to the least loaded clients, spreading them across rack tags if
//! configured (KIP-708).

use std::collections::{BTreeMap, BTreeSet};

use super::AssignmentConfig;
use super::client::{Candidates, Client};
use crate::task::TaskId;

/// Assigns standby replicas for all stateful tasks. Tasks get fewer replicas if there are too few
/// clients.
pub(super) fn assign(clients: &mut [Client], tasks: &BTreeSet<TaskId>, config: &AssignmentConfig) {
    let mut missing: BTreeMap<TaskId, usize> =
        tasks.iter().map(|task| (*task, config.num_standby_replicas)).collect();
    if !config.rack_aware_assignment_tags.is_empty() {
        let tags = Tags::new(clients, &config.rack_aware_assignment_tags);
        for (task, missing) in &mut missing {
            tags.assign(clients, *task, missing);
        }
    }
    let mut candidates = Candidates::new(clients, Client::load);
    for (task, missing) in missing {
        for _ in 0..missing {
            let Some(client) =
                candidates.take(clients, |candidate| !clients[candidate].has_task(task))
            else {
                break;
            };
            clients[client].standby.insert(task);
            candidates.put(client);
        }
    }
}

/// Returns true if load balancing may move a standby replica between these clients.
pub(super) fn may_move(from: &Client, to: &Client, config: &AssignmentConfig) -> bool {
    let is_same = |(key, value): (&String, &String)| to.tags.get(key) == Some(value);
    config.rack_aware_assignment_tags.is_empty() || from.tags.iter().all(is_same)
}

/// Values of the rack tags, such as zones and clusters.
struct Tags<'a> {
    keys: &'a [String],
    /// Number of distinct values for each tag.
    values: BTreeMap<String, usize>,
}

impl<'a> Tags<'a> {
    fn new(clients: &[Client], keys: &'a [String]) -> Self {
        let mut values: BTreeMap<String, BTreeSet<&String>> = BTreeMap::new();
        for (key, value) in clients.iter().flat_map(|client| &client.tags) {
            values.entry(key.clone()).or_default().insert(value);
        }
        let values = values.into_iter().map(|(key, values)| (key, values.len())).collect();
        Self { keys, values }
    }

    /// Assigns replicas to clients that share no tag value with the clients that already host the
    /// task. A tag is ignored once all its values are in use.
    fn assign(&self, clients: &mut [Client], task: TaskId, missing: &mut usize) {
        let Some(mut last) = clients.iter().position(|client| client.active.contains(&task)) else {
            return;
        };
        let mut candidates = Candidates::new(clients, Client::load);
        let mut used_clients = 1;
        let mut used: BTreeMap<&String, BTreeSet<String>> = BTreeMap::new();
        while *missing > 0 {
            for key in self.keys {
                let Some(value) = clients[last].tags.get(key) else { continue };
                if self.values[key] <= used_clients {
                    used.remove(key);
                } else {
                    used.entry(key).or_default().insert(value.clone());
                }
            }
            let shares_tag = |client: &Client| {
                used.iter().any(|(key, values)| {
                    client.tags.get(*key).is_some_and(|value| values.contains(value))
                })
            };
            let fits = |candidate: usize| {
                !clients[candidate].has_task(task) && !shares_tag(&clients[candidate])
            };
            let Some(client) = candidates.take(clients, fits) else { return };
            clients[client].standby.insert(task);
            used_clients += 1;
            *missing -= 1;
            last = client;
        }
    }
}
