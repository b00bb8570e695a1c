//! The rules for placing replicas: cordons, racks, storage features and disk space.
//!
//! A partition's replicas are spread across racks as evenly as possible. A replica may therefore
//! move within its rack, or to a rack that has fewer replicas of the partition.

use ottla_ids::NodeId;

use super::Goals;
use super::assignment::{Rules, Slots, Step};
use super::broker_set::BrokerSet;
use super::space::Space;
use crate::cluster::{Cluster, Storage};

#[derive(Debug)]
pub(super) struct ReplicaRules {
    /// Whether each partition's existing replicas may move. New replicas can always be redirected.
    pub is_free: Vec<bool>,
    pub space: Space,
    /// Each broker's rack, identified by the rack's first broker.
    racks: Vec<usize>,
    /// The brokers in each broker's rack.
    rack_members: Vec<BrokerSet>,
    open: BrokerSet,
    open_for_tiered: BrokerSet,
    open_for_diskless: BrokerSet,
    /// The storage of each partition.
    storage: Vec<Storage>,
}

impl ReplicaRules {
    pub fn new(cluster: &Cluster, goals: Goals) -> Self {
        let brokers = &cluster.brokers;
        let all = BrokerSet::full(brokers.len());
        let rack = |broker: usize| {
            let name = brokers[broker].rack.as_ref();
            let is_mate = |other: &usize| name.is_some() && brokers[*other].rack.as_ref() == name;
            (0..broker).find(is_mate).unwrap_or(broker)
        };
        let racks: Vec<usize> = all.iter().map(rack).collect();
        let open = all.filter(|broker| brokers[broker].is_open() && !brokers[broker].is_faulty);
        let storage: Vec<Storage> = cluster
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|_| topic.storage))
            .collect();
        Self {
            is_free: vec![false; storage.len()],
            space: Space::new(cluster, goals),
            rack_members: racks
                .iter()
                .map(|own| all.filter(|other| racks[other] == *own))
                .collect(),
            racks,
            open_for_tiered: open.filter(|broker| brokers[broker].supports_tiering),
            open_for_diskless: open.filter(|broker| brokers[broker].supports_diskless),
            open,
            storage,
        }
    }

    /// Returns the brokers that could host a new replica, regardless of racks and disk space.
    pub fn candidates(&self, partition: usize, slots: Slots<'_>) -> BrokerSet {
        let mut candidates = match self.storage[partition] {
            Storage::Local => self.open.clone(),
            Storage::Tiered => self.open_for_tiered.clone(),
            Storage::Diskless => self.open_for_diskless.clone(),
        };
        slots.original.iter().chain(slots.current).for_each(|broker| candidates.remove(*broker));
        candidates
    }

    /// Returns the brokers that could host a new replica instead of `from`, without breaking an
    /// earlier goal.
    pub fn destinations(&self, partition: usize, slots: Slots<'_>, from: usize) -> BrokerSet {
        let mut destinations = self.candidates(partition, slots);
        self.space.remove_full(&mut destinations, partition);
        self.remove_crowded_racks(&mut destinations, slots.current, from);
        destinations
    }

    /// Returns how many of `holders` are in the same rack as `broker`.
    pub fn rack_count(&self, holders: &[usize], broker: usize) -> usize {
        holders.iter().filter(|holder| self.racks[**holder] == self.racks[broker]).count()
    }

    /// Returns the brokers that would accept replicas if their disks had room.
    pub fn full_brokers(&self, cluster: &Cluster) -> Vec<NodeId> {
        let full = self.open.iter().filter(|broker| self.space.is_full(*broker));
        full.map(|broker| cluster.brokers[broker].id).collect()
    }

    fn remove_crowded_racks(&self, brokers: &mut BrokerSet, holders: &[usize], from: usize) {
        let own_count = self.rack_count(holders, from);
        for &holder in holders {
            if self.racks[holder] != self.racks[from]
                && self.rack_count(holders, holder) >= own_count
            {
                *brokers -= &self.rack_members[holder];
            }
        }
    }
}

impl Rules for ReplicaRules {
    fn receivers(&self) -> &BrokerSet {
        &self.open
    }

    fn targets(&self, partition: usize, slots: Slots<'_>, from: usize) -> BrokerSet {
        let is_free = self.is_free[partition];
        if !is_free && slots.original.contains(&from) {
            return BrokerSet::empty(self.racks.len());
        }
        let mut targets = self.destinations(partition, slots, from);
        if is_free && slots.current != slots.original {
            // Undoing a move needs no space, and is possible even on a cordoned broker.
            let left = slots.original.iter().filter(|broker| !slots.current.contains(broker));
            left.for_each(|broker| targets.insert(*broker));
            self.remove_crowded_racks(&mut targets, slots.current, from);
        }
        targets
    }

    fn observe(&mut self, step: Step, original: &[usize]) {
        // A replica that leaves its original broker frees no space until it has been copied.
        if !original.contains(&step.from) {
            self.space.release(step.from, step.partition);
        }
        if !original.contains(&step.to) {
            self.space.reserve(step.to, step.partition);
        }
    }
}
