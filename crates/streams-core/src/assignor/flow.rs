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
    leaving: Vec<Vec<usize>>,
}

/// An assignment problem: tasks, client capacities and costs.
pub(super) struct Problem<'a> {
    /// The group of each task. [`group_capacity`](Self::group_capacity) limits how many tasks of
    /// one group a client gets.
    pub groups: &'a [usize],
    /// Number of tasks that each client gets.
    pub capacities: &'a [i64],
    /// Maps a client and a group size to the maximum number of that group's tasks on the client.
    pub group_capacity: &'a dyn Fn(usize, i64) -> i64,
    /// Cost of assigning a task to a client.
    pub cost: &'a dyn Fn(usize, usize) -> i64,
}

impl Problem<'_> {
    /// Returns the client of each task in the cheapest solution, or `None` if the capacities allow
    /// no solution.
    pub fn solve(&self) -> Option<Vec<usize>> {
        let tasks = self.groups.len();
        let clients = self.capacities.len();
        let groups = self.groups.iter().max().map_or(0, |last| last + 1);
        let source = tasks + (groups + 1) * clients;
        let sink = tasks + (groups + 1) * clients + 1;
        let of_group = |group: usize, client: usize| tasks + group * clients + client;
        let mut network = Network::default();
        network.leaving.resize_with(sink + 1, Vec::new);
        for (task, group) in self.groups.iter().enumerate() {
            network.connect(source, task, 1, 0);
            for client in 0..clients {
                network.connect(task, of_group(*group, client), 1, (self.cost)(task, client));
            }
        }
        for (client, capacity) in self.capacities.iter().enumerate() {
            for group in 0..groups {
                let size = self.groups.iter().filter(|own| **own == group).count() as i64;
                let capacity = (self.group_capacity)(client, size);
                network.connect(of_group(group, client), of_group(groups, client), capacity, 0);
            }
            network.connect(of_group(groups, client), sink, *capacity, 0);
        }
        for _ in 0..tasks {
            if !network.send_one(source, sink) {
                return None;
            }
        }
        let client_of = |task: usize| {
            let mut used = network.leaving[task]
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
        self.leaving[from].push(self.edges.len());
        self.leaving[to].push(self.edges.len() + 1);
        self.edges.push(Edge { to, capacity, cost });
        self.edges.push(Edge { to: from, capacity: 0, cost: -cost });
    }

    /// Sends one unit of flow along the cheapest augmenting path. Returns false if there is no
    /// path.
    fn send_one(&mut self, source: usize, sink: usize) -> bool {
        let mut costs = vec![i64::MAX; self.leaving.len()];
        let mut arrivals = vec![None; self.leaving.len()];
        let mut waiting = VecDeque::from([source]);
        let mut is_waiting = vec![false; self.leaving.len()];
        costs[source] = 0;
        while let Some(node) = waiting.pop_front() {
            is_waiting[node] = false;
            for number in &self.leaving[node] {
                let edge = &self.edges[*number];
                let cost = costs[node] + edge.cost;
                if edge.capacity > 0 && cost < costs[edge.to] {
                    costs[edge.to] = cost;
                    arrivals[edge.to] = Some(*number);
                    if !std::mem::replace(&mut is_waiting[edge.to], true) {
                        waiting.push_back(edge.to);
                    }
                }
            }
        }
        let mut node = sink;
        while let Some(number) = arrivals[node] {
            self.edges[number].capacity -= 1;
            self.edges[number ^ 1].capacity += 1;
            node = self.edges[number ^ 1].to;
        }
        node == source
    }
}

#[cfg(test)]
mod tests {
    use ottla_sim::Dice;

    use super::*;

    /// Finds the minimum cost by brute force.
    fn least(problem: &Problem<'_>, chosen: &mut Vec<usize>) -> Option<i64> {
        let tasks = problem.groups.len();
        if chosen.len() == tasks {
            let of = |client: usize| chosen.iter().filter(|own| **own == client).count() as i64;
            let fits = (0..problem.capacities.len()).all(|client| {
                let groups = problem.groups.iter().max().map_or(0, |last| last + 1);
                of(client) <= problem.capacities[client]
                    && (0..groups).all(|group| {
                        let own = |task: &usize| problem.groups[*task] == group;
                        let size = (0..tasks).filter(own).count() as i64;
                        let taken = (0..tasks).filter(own).filter(|task| chosen[*task] == client);
                        taken.count() as i64 <= (problem.group_capacity)(client, size)
                    })
            });
            let cost =
                chosen.iter().enumerate().map(|(task, client)| (problem.cost)(task, *client));
            return fits.then(|| cost.sum());
        }
        let mut best = None;
        for client in 0..problem.capacities.len() {
            chosen.push(client);
            let cost = least(problem, chosen);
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
            let dice = Dice::new(seed);
            let tasks = 1 + dice.below(5) as usize;
            let clients = 1 + dice.below(3) as usize;
            let groups: Vec<usize> = (0..tasks).map(|_| dice.below(2) as usize).collect();
            let capacities: Vec<i64> = (0..clients).map(|_| dice.below(4) as i64).collect();
            let costs: Vec<i64> = (0..tasks * clients).map(|_| dice.below(10) as i64).collect();
            let limit = 1 + dice.below(4) as i64;
            let problem = Problem {
                groups: &groups,
                capacities: &capacities,
                group_capacity: &|_, size| size.min(limit),
                cost: &|task, client| costs[task * clients + client],
            };
            let expected = least(&problem, &mut Vec::new());
            let found = problem.solve().map(|found| {
                let pairs = found.iter().enumerate();
                pairs.map(|(task, client)| (problem.cost)(task, *client)).sum::<i64>()
            });
            assert_eq!(found, expected, "seed {seed}");
        }
    }
}
