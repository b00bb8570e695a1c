//! The assignment of preferred leaders.
//!
//! Leadership moves among a partition's replicas, which copies nothing. With unequal racks or mixed
//! replication factors, the replica sets can make even leaders impossible. A broker that leads too
//! few partitions then receives a replica to lead, and gives up a follower in exchange.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::assignment::{Assignment, Rules, Slots, Step};
use super::broker_set::BrokerSet;
use super::level::Scope;
use super::replicas::ReplicaRules;
use crate::cluster::{Cluster, Partition};

/// Maximum number of partitions that one plan examines in vain for exchanges.
const EXCHANGE_WORK_MAX: usize = 1_000_000;

#[derive(Debug)]
pub(super) struct LeaderRules {
    pub replicas: Assignment<ReplicaRules>,
    /// Whether each partition's leader may change.
    is_free: Vec<bool>,
    serving: BrokerSet,
}

/// Replica moves that keep the replicas even and let a broker lead one more partition.
struct Exchange {
    /// Gives the broker a replica, which it will lead.
    gain: Step,
    /// Takes a follower from the broker, unless the replicas are even without that.
    loss: Option<Step>,
}

impl LeaderRules {
    /// Creates the assignment in which each partition is led by its first replica.
    pub fn assign(
        cluster: &Cluster,
        replicas: Assignment<ReplicaRules>,
        is_free: Vec<bool>,
    ) -> Assignment<Self> {
        let partitions = 0..is_free.len();
        let first = |partition| replicas.slots(partition).original.first().copied();
        let holders: Vec<Option<usize>> = partitions.clone().map(first).collect();
        let changed = partitions.filter(|partition| replicas.has_changed(*partition));
        let successions: Vec<Step> = changed
            .map(|partition| {
                let slots = replicas.slots(partition);
                Step { partition, from: slots.original[0], to: ordered(slots)[0] }
            })
            .filter(|step| step.from != step.to)
            .collect();
        let all = BrokerSet::full(cluster.brokers.len());
        let serving = all.filter(|broker| cluster.brokers[broker].is_serving());
        let rules = Self { replicas, is_free, serving };
        let mut leaders = Assignment::new(cluster, holders.into_iter(), rules);
        successions.into_iter().for_each(|step| leaders.take(step));
        leaders
    }
}

impl Rules for LeaderRules {
    fn receivers(&self) -> &BrokerSet {
        &self.serving
    }

    fn targets(&self, partition: usize, _slots: Slots<'_>, from: usize) -> BrokerSet {
        let mut targets = BrokerSet::empty(self.replicas.broker_count());
        if self.is_free[partition] {
            for &broker in self.replicas.slots(partition).current {
                if broker != from && self.serving.contains(broker) {
                    targets.insert(broker);
                }
            }
        }
        targets
    }
}

impl Assignment<LeaderRules> {
    /// Returns a partition's new replica list, or `None` if it needs neither a reassignment nor an
    /// election.
    pub fn new_replicas(&self, index: usize, partition: &Partition) -> Option<Vec<usize>> {
        if !self.rules.replicas.has_changed(index) && !self.has_changed(index) {
            let preferred = partition.replicas.first()?;
            let needs_election = self.rules.is_free[index]
                && partition.leader != Some(*preferred)
                && partition.in_sync.contains(preferred)
                && !partition.offline.contains(preferred)
                && self.rules.serving.contains(self.leader(index));
            if !needs_election {
                return None;
            }
        }
        let mut replicas = ordered(self.rules.replicas.slots(index));
        let position = replicas.iter().position(|broker| *broker == self.leader(index));
        replicas[..=position.expect("the leader is one of the replicas")].rotate_right(1);
        Some(replicas.to_vec())
    }

    pub fn leader(&self, partition: usize) -> usize {
        self.slots(partition).current[0]
    }

    /// Exchanges replicas wherever that makes the leaders more even.
    pub fn exchange_replicas(&mut self) {
        let mut work_left = EXCHANGE_WORK_MAX;
        loop {
            let mut has_exchanged = false;
            for topic in 0..self.topic_count() {
                while self.can_be_uneven(topic)
                    && self.exchange(Scope::Topic(topic), &mut work_left)
                {
                    self.level(Scope::Topic(topic));
                    has_exchanged = true;
                }
            }
            if has_exchanged {
                self.level(Scope::Totals);
            }
            while self.exchange(Scope::Totals, &mut work_left) {
                has_exchanged = true;
            }
            if !has_exchanged {
                return;
            }
            self.even_out();
        }
    }

    /// Makes one exchange between two brokers whose leader counts differ by at least two.
    fn exchange(&mut self, scope: Scope, work_left: &mut usize) -> bool {
        let loads = self.loads(scope);
        let mut sinks: Vec<usize> = self.rules.replicas.rules.receivers().iter().collect();
        let Some(lowest) = sinks.iter().map(|broker| loads[*broker]).min() else { return false };
        let mut sources: Vec<usize> =
            (0..loads.len()).filter(|broker| loads[*broker] > lowest + 1).collect();
        sources.sort_by_key(|broker| Reverse(loads[*broker]));
        sinks.sort_by_key(|broker| loads[*broker]);

        let work_before = *work_left;
        for from in sources {
            for &to in sinks.iter().take_while(|to| loads[**to] + 1 < loads[from]) {
                let topics = match scope {
                    Scope::Topic(topic) => vec![topic],
                    Scope::Totals => self.hosted(from).iter().copied().collect(),
                };
                let topics = topics.into_iter();
                let exchanges = topics
                    .filter(|topic| self.count(*topic, from) > self.count(*topic, to))
                    .filter_map(|topic| self.find_exchange(topic, from, to, work_left));
                if let Some(exchange) = exchanges.min_by_key(|item| self.exchange_cost(item)) {
                    *work_left = work_before;
                    self.rules.replicas.take(exchange.gain);
                    exchange.loss.into_iter().for_each(|step| self.rules.replicas.take(step));
                    self.take(Step { partition: exchange.gain.partition, from, to });
                    return true;
                }
                if *work_left == 0 {
                    return false;
                }
            }
        }
        false
    }

    /// Finds the cheapest exchange that passes the leadership of one of a topic's partitions.
    fn find_exchange(
        &self,
        topic: usize,
        leader: usize,
        to: usize,
        work_left: &mut usize,
    ) -> Option<Exchange> {
        let replicas = &self.rules.replicas;
        let led = self.cell(topic, leader);
        *work_left = work_left.saturating_sub(led.len());
        // The cheapest way to replace a replica on each broker.
        let mut gains: BTreeMap<usize, Step> = BTreeMap::new();
        for &partition in led.iter().filter(|partition| self.rules.is_free[**partition]) {
            for &from in replicas.slots(partition).current {
                let step = Step { partition, from, to };
                let is_cheaper = |known: &Step| replicas.cost(step) < replicas.cost(*known);
                if replicas.targets(partition, from).contains(to)
                    && gains.get(&from).is_none_or(is_cheaper)
                {
                    gains.insert(from, step);
                }
            }
        }
        let exchanges = gains.into_values().filter_map(|gain| self.complete(gain, work_left));
        exchanges.min_by_key(|exchange| self.exchange_cost(exchange))
    }

    /// Finds the move that keeps the replicas even after `gain`.
    fn complete(&self, gain: Step, work_left: &mut usize) -> Option<Exchange> {
        let replicas = &self.rules.replicas;
        let topic = replicas.topic_of(gain.partition);
        let is_neutral = replicas.is_neutral(topic, gain.from, gain.to);
        if is_neutral && replicas.totals()[gain.from] == replicas.totals()[gain.to] + 1 {
            return Some(Exchange { gain, loss: None });
        }
        let mut topics = vec![topic];
        if is_neutral && *work_left > 0 {
            let hosted = replicas.hosted(gain.to);
            *work_left = work_left.saturating_sub(hosted.len());
            let is_spare = |other: &usize| replicas.is_neutral(*other, gain.to, gain.from);
            topics.extend(hosted.iter().copied().filter(is_spare));
        }
        let hosted = topics.into_iter().flat_map(|topic| replicas.cell(topic, gain.to));
        let followed = hosted.copied().filter(|partition| self.leader(*partition) != gain.to);
        let losses = followed
            .filter(|partition| replicas.targets(*partition, gain.to).contains(gain.from))
            .map(|partition| Step { partition, ..gain.reversed() });
        let loss = losses.min_by_key(|step| replicas.cost(*step))?;
        Some(Exchange { gain, loss: Some(loss) })
    }

    fn exchange_cost(&self, exchange: &Exchange) -> i64 {
        let steps = [exchange.gain].into_iter().chain(exchange.loss);
        steps.map(|step| self.rules.replicas.cost(step)).sum()
    }
}

/// Returns a partition's replicas with each remaining replica in its original position.
fn ordered(Slots { original, current }: Slots<'_>) -> SmallVec<usize, 4> {
    let mut added = current.iter().copied().filter(|broker| !original.contains(broker));
    let replica = |broker: &usize| {
        if current.contains(broker) {
            *broker
        } else {
            added.next().expect("a plan keeps the replication factor")
        }
    };
    original.iter().map(replica).collect()
}
