//! Removes unnecessary moves from an even assignment.
//!
//! Leveling takes the first path that it finds, which can leave more moves than necessary. This
//! module treats the assignment as a minimum-cost flow, in which an uneven topic costs more than
//! uneven totals, and those cost more than any number of moves. It cancels negative cycles until
//! none is left, which proves that the number of moves is minimal.
//!
//! The work is limited. Large plans need this least, because nearly all of their paths are direct.

use super::assignment::{Assignment, Rules, Step};

/// Maximum product of slots and brokers in the topics that are considered.
const SIZE_MAX: usize = 100_000;

/// Maximum number of edges that are visited in total.
const WORK_MAX: usize = 10_000_000;

/// The weights of the squared counts. A cycle has too few edges to outweigh either with moves.
const TOTAL_WEIGHT: i64 = 1 << 18;
const TOPIC_WEIGHT: i64 = 1 << 38;

/// An edge of the residual graph, which has one node for each broker, one that joins the brokers,
/// and one for each broker in each topic.
struct Edge {
    from: usize,
    to: usize,
    cost: i64,
    step: Option<Step>,
}

impl<R: Rules> Assignment<R> {
    pub fn shorten(&mut self) {
        if self.is_untouched() {
            return;
        }
        let all: Vec<usize> = (0..self.topic_count()).collect();
        let touched: Vec<usize> = self.touched().iter().copied().collect();
        let sized = [all, touched].map(|topics| (self.size(&topics), topics));
        let Some((size, topics)) = sized.into_iter().find(|(size, _)| *size <= SIZE_MAX) else {
            return;
        };
        let node_count = (topics.len() + 1) * self.broker_count() + 1;
        let mut work_left = WORK_MAX;
        while let Some(steps) = negative_cycle(node_count, &self.edges(&topics), &mut work_left) {
            if !self.try_steps(&steps) {
                return;
            }
            work_left = work_left.saturating_sub(size);
        }
    }

    fn size(&self, topics: &[usize]) -> usize {
        let cells = topics.iter().flat_map(|topic| self.cells(*topic));
        cells.map(|cell| cell.partitions.len()).sum::<usize>() * self.broker_count()
    }

    fn edges(&self, topics: &[usize]) -> Vec<Edge> {
        let broker_count = self.broker_count();
        let hub = broker_count;
        let mut edges = Vec::new();
        for (broker, total) in self.totals().iter().enumerate() {
            edges.extend(count_edges(broker, hub, *total, TOTAL_WEIGHT));
        }
        for (index, &topic) in topics.iter().enumerate() {
            let node = |broker| hub + 1 + index * broker_count + broker;
            for (broker, count) in self.counts(topic).into_iter().enumerate() {
                edges.extend(count_edges(node(broker), broker, count, TOPIC_WEIGHT));
            }
            for cell in self.cells(topic) {
                let mut cheapest: Vec<Option<Edge>> = (0..broker_count).map(|_| None).collect();
                for &partition in &cell.partitions {
                    for to in self.targets(partition, cell.broker).iter() {
                        let step = Step { partition, from: cell.broker, to };
                        let cost = self.cost(step);
                        if cheapest[to].as_ref().is_none_or(|known| cost < known.cost) {
                            let from = node(cell.broker);
                            cheapest[to] =
                                Some(Edge { from, to: node(to), cost, step: Some(step) });
                        }
                    }
                }
                edges.extend(cheapest.into_iter().flatten());
            }
        }
        edges
    }
}

/// Returns the edges that raise and lower a count, whose cost is the change in its square.
fn count_edges(
    inner: usize,
    outer: usize,
    count: usize,
    weight: i64,
) -> impl Iterator<Item = Edge> {
    let count = count as i64;
    let raise = Edge { from: inner, to: outer, cost: weight * (2 * count + 1), step: None };
    let lower = Edge { from: outer, to: inner, cost: weight * (1 - 2 * count), step: None };
    [raise].into_iter().chain((count > 0).then_some(lower))
}

/// Returns the steps on a negative cycle, found with the Bellman-Ford algorithm.
fn negative_cycle(node_count: usize, edges: &[Edge], work_left: &mut usize) -> Option<Vec<Step>> {
    let mut distances = vec![0_i64; node_count];
    let mut arrivals: Vec<Option<&Edge>> = vec![None; node_count];
    loop {
        *work_left = work_left.checked_sub(edges.len())?;
        let mut has_improved = false;
        for edge in edges {
            let distance = distances[edge.from].saturating_add(edge.cost);
            if distance < distances[edge.to] {
                distances[edge.to] = distance;
                arrivals[edge.to] = Some(edge);
                has_improved = true;
            }
        }
        if !has_improved {
            return None;
        }
        // Any cycle among the best arrivals is negative.
        if let Some(start) = node_on_cycle(&arrivals) {
            let mut steps = Vec::new();
            let mut node = start;
            while let Some(edge) = arrivals[node] {
                steps.extend(edge.step);
                node = edge.from;
                if node == start {
                    break;
                }
            }
            steps.reverse();
            return Some(steps);
        }
    }
}

fn node_on_cycle(arrivals: &[Option<&Edge>]) -> Option<usize> {
    let mut walks = vec![None; arrivals.len()];
    for start in 0..arrivals.len() {
        let mut next = Some(start);
        while let Some(node) = next {
            match walks[node] {
                Some(walk) if walk == start => return Some(node),
                Some(_) => break,
                None => walks[node] = Some(start),
            }
            next = arrivals[node].map(|edge| edge.from);
        }
    }
    None
}
