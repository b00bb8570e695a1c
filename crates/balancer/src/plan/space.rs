//! Disk space, including the bytes that are on their way in.
//!
//! Optional moves fill a directory only up to a ceiling a little below its limit, so that they do
//! not cause the moves that relieve it. A broker whose sizes are unknown has unlimited space.

use std::collections::BTreeMap;

use super::Goals;
use super::broker_set::BrokerSet;
use crate::cluster::{Broker, Cluster, Directory};
use crate::volumes::{UNLIMITED, Volumes};

/// The ceiling as a fraction of the limit.
const CEILING_RATIO: f64 = 0.975;

/// How much fuller than the emptiest broker a broker may get when all are above the ceiling.
const CROWDED_MARGIN: f64 = 0.01;

#[derive(Debug)]
pub(super) struct Space {
    /// The size of each partition.
    sizes: Vec<i64>,
    largest: i64,
    /// The load up to which optional moves fill a directory.
    ceiling: f64,
    /// Whether the ceiling was raised because every broker is above the usual one.
    pub is_crowded: bool,
    /// Each broker's volumes once the running moves have finished.
    volumes: Vec<Volumes>,
    /// The same once the replicas that the plan adds have been copied too.
    planned: Vec<Volumes>,
    /// The directory in `planned` of each of those replicas, by broker and partition. Brokers with
    /// one volume have no entries.
    places: BTreeMap<(usize, usize), usize>,
    /// Each broker's free bytes below the ceiling, in its best directory.
    room: Vec<i64>,
    /// The bytes that the plan moves to each broker.
    reserved: Vec<i64>,
    /// Includes every broker that lacks room for some partition.
    tight: BrokerSet,
}

impl Space {
    pub fn new(cluster: &Cluster, goals: Goals) -> Self {
        let sizes: Vec<i64> = cluster.partitions().map(|item| cluster.size(item)).collect();
        let broker_count = cluster.brokers.len();
        let usual_ceiling = goals.disk_max_load * CEILING_RATIO;
        // If all disks are nearly full, evening out still helps, as long as it favors the emptiest.
        let open = cluster.brokers.iter().filter(|broker| broker.is_open());
        let directories = open.flat_map(|broker| &broker.directories);
        let loads = directories.filter(|item| !item.is_cordoned).filter_map(Directory::load);
        let emptiest = loads.min_by(f64::total_cmp).filter(|load| *load >= usual_ceiling);
        // The limit is worth protecting only while some directory is still below it.
        let protects_limit =
            goals.relieves_disks && emptiest.is_none_or(|load| load < goals.disk_max_load);
        let highest = if protects_limit { goals.disk_max_load } else { CEILING_RATIO };
        let volumes = Volumes::of_cluster(cluster);
        let mut space = Self {
            largest: sizes.iter().copied().max().unwrap_or(0),
            sizes,
            ceiling: emptiest.map_or(usual_ceiling, |load| (load + CROWDED_MARGIN).min(highest)),
            is_crowded: emptiest.is_some(),
            planned: volumes.clone(),
            volumes,
            places: BTreeMap::new(),
            room: vec![0; broker_count],
            reserved: vec![0; broker_count],
            tight: BrokerSet::empty(broker_count),
        };
        for (index, broker) in cluster.brokers.iter().enumerate() {
            space.update(index, broker);
        }
        space
    }

    /// Returns whether a partition fits on a broker at all.
    pub fn fits(&self, broker: usize, partition: usize) -> bool {
        self.sizes[partition] <= self.planned[broker].largest_fit()
    }

    /// Returns whether a partition fits below a broker's ceiling.
    pub fn has_room(&self, broker: usize, partition: usize) -> bool {
        self.reserved[broker] + self.sizes[partition] <= self.room[broker]
    }

    pub fn is_full(&self, broker: usize) -> bool {
        self.room[broker] < 0
    }

    /// Removes the brokers that have no room for a partition.
    pub fn remove_full(&self, brokers: &mut BrokerSet, partition: usize) {
        let full = self.tight.iter().filter(|broker| !self.has_room(*broker, partition));
        full.for_each(|broker| brokers.remove(broker));
    }

    pub fn reserve(&mut self, broker: usize, partition: usize) {
        self.reserved[broker] += self.sizes[partition];
        let planned = &mut self.planned[broker];
        if let Some(index) = planned.emptiest() {
            planned.fill(index, self.sizes[partition]);
            if planned.open().len() > 1 {
                self.places.insert((broker, partition), index);
            }
        }
        self.update_tight(broker);
    }

    pub fn release(&mut self, broker: usize, partition: usize) {
        self.reserved[broker] -= self.sizes[partition];
        let planned = &mut self.planned[broker];
        if let Some(index) = self.places.remove(&(broker, partition)).or(planned.emptiest()) {
            planned.fill(index, -self.sizes[partition]);
        }
    }

    /// Returns the bytes by which a directory exceeds a load. The result is negative if it is below.
    pub fn excess(&self, broker: usize, index: usize, directory: &Directory, load: f64) -> i64 {
        let total = directory.total_bytes.unwrap_or(0);
        ((1.0 - load) * total as f64) as i64 - self.volumes[broker].usable(index)
    }

    /// Returns the bytes by which a directory exceeds the ceiling.
    pub fn excess_over_ceiling(&self, broker: usize, index: usize, directory: &Directory) -> i64 {
        self.excess(broker, index, directory, self.ceiling)
    }

    /// Accounts for bytes that move to one of a broker's directories from another.
    pub fn fill_directory(&mut self, broker: usize, known: &Broker, index: usize, bytes: i64) {
        self.volumes[broker].fill(index, bytes);
        self.planned[broker].fill(index, bytes);
        self.update(broker, known);
    }

    fn update(&mut self, broker: usize, known: &Broker) {
        let volumes = &self.volumes[broker];
        let room =
            |index: usize| -self.excess_over_ceiling(broker, index, &known.directories[index]);
        let room = volumes.open().map(room).max().unwrap_or(UNLIMITED);
        self.room[broker] = room.min(volumes.largest_fit());
        self.update_tight(broker);
    }

    fn update_tight(&mut self, broker: usize) {
        if self.reserved[broker] + self.largest > self.room[broker] {
            self.tight.insert(broker);
        }
    }
}
