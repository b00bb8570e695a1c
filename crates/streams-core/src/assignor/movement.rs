//! Keeps tasks on caught-up clients while their target clients restore them as warm-up replicas.

use std::collections::BTreeSet;

use super::client::{Candidates, Client, ReplicaRole};
use super::high_availability::CaughtUp;
use crate::task::TaskId;

/// A task replica whose target client lags behind another client.
struct Movement {
    task: TaskId,
    client: usize,
}

/// Working state for redirecting tasks to more caught-up clients.
struct Movements<'a> {
    clients: &'a mut [Client],
    caught_up: &'a CaughtUp,
    candidates: Candidates,
    warmups_left: usize,
    /// The warm-up replicas created so far, as (client, task).
    warmups: BTreeSet<(usize, TaskId)>,
}

/// Reassigns tasks from lagging target clients to more caught-up clients, leaving up to
/// `warmups_max` warm-up replicas on the targets. Returns true if any task was reassigned.
pub(super) fn keep_where_caught_up(
    clients: &mut [Client],
    caught_up: &CaughtUp,
    warmups_max: usize,
) -> bool {
    let candidates = Candidates::new(clients, Client::load);
    let mut movements = Movements {
        clients,
        caught_up,
        candidates,
        warmups_left: warmups_max,
        warmups: BTreeSet::new(),
    };
    let active = movements.move_active();
    movements.candidates = Candidates::new(movements.clients, Client::load);
    let standby = movements.move_standby();
    active + standby > 0
}

impl Movements<'_> {
    fn move_active(&mut self) -> usize {
        let due = self.pending_movements(ReplicaRole::Active);
        for Movement { task, client } in &due {
            let complete = &self.caught_up[task];
            let caught_up = |candidate: usize| complete.contains(&candidate);
            let has_standby = |candidate: usize| self.clients[candidate].standby.contains(task);
            let with_standby = |candidate: usize| caught_up(candidate) && has_standby(candidate);
            let best = self
                .candidates
                .take(self.clients, with_standby)
                .or_else(|| self.candidates.take(self.clients, caught_up))
                .or_else(|| self.most_caught_up(*task, *client, |_| true));
            // `due` only returns tasks for which a better client exists.
            let Some(best) = best else { continue };
            self.clients[*client].active.remove(task);
            if self.clients[best].standby.remove(task) {
                self.clients[*client].standby.insert(*task);
            } else if self.try_take_warmup() {
                self.clients[*client].standby.insert(*task);
                self.warmups.insert((*client, *task));
            }
            self.clients[best].active.insert(*task);
            self.candidates.put(best);
            self.candidates.put(*client);
        }
        due.len()
    }

    fn move_standby(&mut self) -> usize {
        let mut moved = 0;
        for Movement { task, client } in self.pending_movements(ReplicaRole::Standby) {
            let complete = &self.caught_up[&task];
            let caught_up = |candidate: usize| complete.contains(&candidate);
            let is_free = |candidate: usize| !self.clients[candidate].has_task(task);
            let best = self
                .candidates
                .take(self.clients, |candidate| caught_up(candidate) && is_free(candidate))
                .or_else(|| self.most_caught_up(task, client, is_free));
            let Some(best) = best else { continue };
            self.clients[best].standby.insert(task);
            if !self.try_take_warmup() {
                self.clients[client].standby.remove(&task);
            }
            self.candidates.put(best);
            self.candidates.put(client);
            moved += 1;
        }
        moved
    }

    /// Returns the replicas that lag behind another client, starting with the tasks that have the
    /// fewest caught-up clients.
    fn pending_movements(&self, role: ReplicaRole) -> Vec<Movement> {
        let mut due = Vec::new();
        for (client, state) in self.clients.iter().enumerate() {
            let tasks = state
                .tasks(role)
                .iter()
                .copied()
                .filter(|task| !self.warmups.contains(&(client, *task)));
            due.extend(
                tasks
                    .filter(|task| self.is_lagging(*task, client))
                    .map(|task| Movement { task, client }),
            );
        }
        due.sort_by_key(|movement| (self.caught_up[&movement.task].len(), movement.task));
        due
    }

    fn is_lagging(&self, task: TaskId, client: usize) -> bool {
        let least = self.clients.iter().map(|candidate| candidate.lag(task)).min();
        !self.caught_up[&task].contains(&client) && least < Some(self.clients[client].lag(task))
    }

    /// Returns the client with the lowest lag that satisfies `fits`, if it ranks ahead of `client`.
    fn most_caught_up(
        &self,
        task: TaskId,
        client: usize,
        fits: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        let rank = |candidate: usize| (self.clients[candidate].lag(task), candidate);
        let better = (0..self.clients.len())
            .filter(|candidate| rank(*candidate) < rank(client) && fits(*candidate));
        better.min_by_key(|candidate| rank(*candidate))
    }

    fn try_take_warmup(&mut self) -> bool {
        let is_left = self.warmups_left > 0;
        self.warmups_left = self.warmups_left.saturating_sub(1);
        is_left
    }
}
