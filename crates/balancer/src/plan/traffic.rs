//! The last goal: moving busy leaders off the brokers that receive the most bytes.
//!
//! The leader counts stay even, so a busy partition is usually swapped for a quiet one.

use std::collections::{BTreeMap, BTreeSet};

use super::assignment::{Assignment, Step};
use super::leaders::LeaderRules;
use crate::cluster::{Cluster, Partition};

/// The multiple of the mean above which a broker is overloaded.
const OVERLOAD_RATIO: f64 = 1.1;

/// Bytes per second below which a broker is never overloaded.
const OVERLOAD_BYTES_MIN: f64 = 1024.0;

/// The fraction of its load by which an overloaded broker must exceed the other broker's new load.
const MARGIN: f64 = 0.05;

/// A partition is swapped only for one with at most this fraction of its traffic, because smaller
/// differences come and go.
const QUIET_RATIO: f64 = 0.5;

/// Maximum number of swaps per broker in one plan.
const SWAPS_MAX: usize = 32;

/// A change of leaders that shifts traffic to another broker.
struct Swap {
    busy: Step,
    quiet: Option<Step>,
    bytes: f64,
    /// The higher of the two brokers' loads afterward.
    peak: f64,
}

/// Returns the bytes per second above which a broker is overloaded, given every broker's load.
pub(crate) fn overload_threshold(cluster: &Cluster, loads: &[f64]) -> f64 {
    let serving = cluster.brokers.iter().filter(|broker| broker.is_serving()).count();
    let mean = loads.iter().sum::<f64>() / serving.max(1) as f64;
    (mean * OVERLOAD_RATIO).max(OVERLOAD_BYTES_MIN)
}

impl Assignment<LeaderRules> {
    /// Relieves the overloaded brokers. Returns the partitions whose leaders changed.
    pub fn relieve_traffic(
        &mut self,
        cluster: &Cluster,
        partitions: &[&Partition],
    ) -> BTreeSet<usize> {
        let mut moved = BTreeSet::new();
        let mut loads = cluster.bytes_in();
        let threshold = overload_threshold(cluster, &loads);
        for (broker, _) in cluster.brokers.iter().enumerate().filter(|(_, item)| item.is_overloaded)
        {
            for _ in 0..SWAPS_MAX {
                if loads[broker] <= threshold {
                    break;
                }
                let traffic = |index: usize| {
                    let partition = partitions[index];
                    (!partition.is_resting && !moved.contains(&index)).then_some(partition.bytes_in)
                };
                let Some(swap) = self.best_swap(broker, &loads, traffic) else { break };
                loads[broker] -= swap.bytes;
                loads[swap.busy.to] += swap.bytes;
                for step in [swap.busy].into_iter().chain(swap.quiet) {
                    self.take(step);
                    moved.insert(step.partition);
                }
            }
        }
        moved
    }

    /// Finds the swap that helps `broker` most. `traffic` returns a partition's bytes per second if
    /// its leader may change.
    fn best_swap(
        &self,
        broker: usize,
        loads: &[f64],
        traffic: impl Fn(usize) -> Option<f64>,
    ) -> Option<Swap> {
        let replicas = &self.rules.replicas;
        let hosted = replicas.hosted(broker).iter().flat_map(|topic| replicas.cell(*topic, broker));
        let mut outgoing = Vec::new();
        let mut incoming: BTreeMap<usize, Vec<(Step, f64)>> = BTreeMap::new();
        for &partition in hosted {
            let Some(bytes) = traffic(partition) else { continue };
            let from = self.leader(partition);
            for to in self.targets(partition, from).iter() {
                let step = Step { partition, from, to };
                if from == broker && bytes > 0.0 {
                    outgoing.push((step, bytes));
                } else if to == broker {
                    incoming.entry(from).or_default().push((step, bytes));
                }
            }
        }

        let is_neutral =
            |step: Step| self.is_neutral(self.topic_of(step.partition), step.from, step.to);
        let mut best: Option<Swap> = None;
        for (busy, busy_bytes) in outgoing {
            let keeps_counts = |quiet: Step| {
                self.topic_of(quiet.partition) == self.topic_of(busy.partition)
                    || (is_neutral(busy) && is_neutral(quiet))
            };
            let swaps = incoming.get(&busy.to).into_iter().flatten();
            let swaps = swaps
                .filter(|(quiet, bytes)| *bytes <= busy_bytes * QUIET_RATIO && keeps_counts(*quiet))
                .map(|(quiet, bytes)| (Some(*quiet), busy_bytes - bytes));
            let needs_no_swap =
                is_neutral(busy) && self.totals()[broker] == self.totals()[busy.to] + 1;
            for (quiet, bytes) in
                needs_no_swap.then_some((None, busy_bytes)).into_iter().chain(swaps)
            {
                let raised = loads[busy.to] + bytes;
                let peak = raised.max(loads[broker] - bytes);
                if raised <= loads[broker] * (1.0 - MARGIN)
                    && best.as_ref().is_none_or(|best| peak < best.peak)
                {
                    best = Some(Swap { busy, quiet, bytes, peak });
                }
            }
        }
        best
    }
}
