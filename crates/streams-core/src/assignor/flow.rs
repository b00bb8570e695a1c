//! Finds the cheapest assignment of tasks to clients by solving a minimum-cost flow problem.

use std::collections::VecDeque;

/// A directed edge. Edges are stored in pairs: the residual edge of edge `i` is `i ^ 1`.
struct Edge {
    to: usize,
    capacity: i64,
    cost: i64,
}

/// A flow network.
#[derive(Default)]
struct Network {
    edges: Vec<Edge>,
    /// Indexes of each node's outgoing edges.
    outgoing: Vec<Vec<usize>>,
}

/// An assignment problem: tasks, client capacities and costs.
pub(super) struct AssignmentProblem<'a> {
    /// Each task's group. [`group_capacity`](Self::group_capacity) limits how many tasks from the
    /// same group a client gets.
    pub groups: &'a [usize],
    /// Number of tasks that each client gets.
    pub capacities: &'a [i64],
    /// Maps a client and a group size to the maximum number of that group's tasks on the client.
    pub group_capacity: &'a dyn Fn(usize, i64) -> i64,
    /// Cost of assigning a task to a client.
    pub cost: &'a dyn Fn(usize, usize) -> i64,
}

impl AssignmentProblem<'_> {
    /// Returns the client for each task in the cheapest solution, or `None` if the capacities allow
    /// no solution.
    pub fn solve(&self) -> Option<Vec<usize>> {
        let tasks = self.groups.len();
        let clients = self.capacities.len();
        let groups = self.groups.iter().max().map_or(0, |last| last + 1);
        let source = tasks + (groups + 1) * clients;
        let sink = tasks + (groups + 1) * clients + 1;
        let group_node = |group: usize, client: usize| tasks + group * clients + client;
        let mut network = Network::default();
        network.outgoing.resize_with(sink + 1, Vec::new);
        for (task, group) in self.groups.iter().enumerate() {
            network.connect(source, task, 1, 0);
            for client in 0..clients {
                network.connect(task, group_node(*group, client), 1, (self.cost)(task, client));
            }
        }
        for (client, capacity) in self.capacities.iter().enumerate() {
            for group in 0..groups {
                let size = self.groups.iter().filter(|own| **own == group).count() as i64;
                let capacity = (self.group_capacity)(client, size);
                network.connect(group_node(group, client), group_node(groups, client), capacity, 0);
            }
            network.connect(group_node(groups, client), sink, *capacity, 0);
        }
        for _ in 0..tasks {
            if !network.augment(source, sink) {
                return None;
            }
        }
        let client_of = |task: usize| {
            let mut used = network.outgoing[task]
                .iter()
                .map(|edge| (edge, &network.edges[*edge]))
                .filter(|(edge, found)| *edge % 2 == 0 && found.capacity == 0);
            used.next().map(|(_, edge)| (edge.to - tasks) % clients)
        };
        (0..tasks).map(client_of).collect()
    }
}

impl Network {
    fn connect(&mut self, from: usize, to: usize, capacity: i64, cost: i64) {
        self.outgoing[from].push(self.edges.len());
        self.outgoing[to].push(self.edges.len() + 1);
        self.edges.push(Edge { to, capacity, cost });
        self.edges.push(Edge { to: from, capacity: 0, cost: -cost });
    }

    /// Sends one unit of flow along the cheapest augmenting path. Returns false if there is no
    /// path.
    fn augment(&mut self, source: usize, sink: usize) -> bool {
        let mut costs = vec![i64::MAX; self.outgoing.len()];
        let mut predecessors = vec![None; self.outgoing.len()];
        let mut queue = VecDeque::from([source]);
        let mut is_queued = vec![false; self.outgoing.len()];
        costs[source] = 0;
        while let Some(node) = queue.pop_front() {
            is_queued[node] = false;
            for number in &self.outgoing[node] {
                let edge = &self.edges[*number];
                let cost = costs[node] + edge.cost;
                if edge.capacity > 0 && cost < costs[edge.to] {
                    costs[edge.to] = cost;
                    predecessors[edge.to] = Some(*number);
                    if !std::mem::replace(&mut is_queued[edge.to], true) {
                        queue.push_back(edge.to);
                    }
                }
            }
        }
        let mut node = sink;
        while let Some(number) = predecessors[node] {
            self.edges[number].capacity -= 1;
            self.edges[number ^ 1].capacity += 1;
            node = self.edges[number ^ 1].to;
        }
        node == source
    }
}

#[cfg(test)]
mod tests {
    use ottla_sim_support::SimRng;

    use super::*;

    /// Finds the minimum cost by brute force.
    fn brute_force_cost(error: &AssignmentProblem<'_>, chosen: &mut Vec<usize>) -> Option<i64> {
        let tasks = error.groups.len();
        if chosen.len() == tasks {
            let task_count =
                |client: usize| chosen.iter().filter(|own| **own == client).count() as i64;
            let fits = (0..error.capacities.len()).all(|client| {
                let groups = error.groups.iter().max().map_or(0, |last| last + 1);
                task_count(client) <= error.capacities[client]
                    && (0..groups).all(|group| {
                        let own = |task: &usize| error.groups[*task] == group;
                        let size = (0..tasks).filter(own).count() as i64;
                        let taken = (0..tasks).filter(own).filter(|task| chosen[*task] == client);
                        taken.count() as i64 <= (error.group_capacity)(client, size)
                    })
            });
            let cost = chosen.iter().enumerate().map(|(task, client)| (error.cost)(task, *client));
            return fits.then(|| cost.sum());
        }
        let mut best = None;
        for client in 0..error.capacities.len() {
            chosen.push(client);
            let cost = brute_force_cost(error, chosen);
            chosen.pop();
            best = match (best, cost) {
                (Some(best), Some(cost)) => Some(i64::min(best, cost)),
                (best, cost) => best.or(cost),
            };
        }
        best
    }

    #[test]
    fn solutions_are_the_cheapest() {
        for seed in 0..300 {
            let dice = SimRng::new(seed);
            let tasks = 1 + dice.below(5) as usize;
            let clients = 1 + dice.below(3) as usize;
            let groups: Vec<usize> = (0..tasks).map(|_| dice.below(2) as usize).collect();
            let capacities: Vec<i64> = (0..clients).map(|_| dice.below(4) as i64).collect();
            let costs: Vec<i64> = (0..tasks * clients).map(|_| dice.below(10) as i64).collect();
            let limit = 1 + dice.below(4) as i64;
            let error = AssignmentProblem {
                groups: &groups,
                capacities: &capacities,
                group_capacity: &|_, size| size.min(limit),
                cost: &|task, client| costs[task * clients + client],
            };
            let expected = brute_force_cost(&error, &mut Vec::new());
            let found = error.solve().map(|found| {
                let pairs = found.iter().enumerate();
                pairs.map(|(task, client)| (error.cost)(task, *client)).sum::<i64>()
            });
            assert_eq!(found, expected, "seed {seed}");
        }
    }
}
