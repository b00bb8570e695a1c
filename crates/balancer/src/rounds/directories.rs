//! Chooses the directories of new replicas, and holds back the moves that fit in none.
//!
//! By default, a broker picks the directory with the fewest partitions, which can be its fullest. The
//! balancer overrides that choice only if one of the directories could run short of space.

use std::collections::BTreeMap;

use ottla_ids::NodeId;

use crate::cluster::Cluster;
use crate::plan::{DirectoryMove, Move, Plan};
use crate::volumes::Volumes;

/// The directories of the replicas that one round adds.
pub(super) struct NewLogs<'c> {
    cluster: &'c Cluster,
    disk_max_load: f64,
    /// Each broker's volumes without the new replicas.
    before: Vec<Volumes>,
    /// Each broker's volumes with the new replicas.
    after: Vec<Volumes>,
    chosen: Vec<DirectoryMove>,
}

impl<'c> NewLogs<'c> {
    pub fn new(cluster: &'c Cluster, plan: &Plan, disk_max_load: f64) -> Self {
        let mut before = Volumes::of_cluster(cluster);
        for item in &plan.directory_moves {
            let broker = cluster.broker_index(item.broker);
            let mut directories = cluster.brokers[broker].directories.iter();
            let index = directories.position(|directory| directory.path == item.directory);
            before[broker].fill(index.expect("the plan is for this snapshot"), item.bytes);
        }
        Self { cluster, disk_max_load, after: before.clone(), before, chosen: Vec::new() }
    }

    /// Reserves space for the replicas that a move adds. Returns false if one of them does not fit,
    /// in which case the move must not start.
    pub fn reserve(&mut self, item: &Move) -> bool {
        let bytes = self.cluster.size(self.cluster.partition(&item.partition));
        let mut places = Vec::new();
        for broker in item.added().map(|id| self.cluster.broker_index(id)) {
            let volumes = &self.after[broker];
            let fitting = volumes.open().filter(|index| bytes <= volumes.certain_spare(*index));
            match fitting.max_by_key(|index| self.room(volumes, broker, *index)) {
                Some(index) => places.push((broker, index)),
                // The broker's directories are unknown.
                None if volumes.emptiest().is_none() => {}
                None => return false,
            }
        }
        for (broker, index) in places {
            self.after[broker].fill(index, bytes);
            let known = &self.cluster.brokers[broker];
            self.chosen.push(DirectoryMove {
                partition: item.partition.clone(),
                broker: known.id,
                directory: known.directories[index].path.clone(),
                bytes,
            });
        }
        true
    }

    /// Returns the directories to request.
    pub fn into_requests(self) -> Vec<DirectoryMove> {
        let mut incoming: BTreeMap<NodeId, i64> = BTreeMap::new();
        for item in &self.chosen {
            *incoming.entry(item.broker).or_default() += item.bytes;
        }
        incoming.retain(|id, bytes| !self.may_choose(self.cluster.broker_index(*id), *bytes));
        self.chosen.into_iter().filter(|item| incoming.contains_key(&item.broker)).collect()
    }

    /// Returns whether it does no harm if a broker puts all of `bytes` in any one directory.
    fn may_choose(&self, broker: usize, bytes: i64) -> bool {
        let volumes = &self.before[broker];
        let rooms = || volumes.open().map(|index| self.room(volumes, broker, index));
        let fits_anywhere = volumes.open().all(|index| bytes <= volumes.certain_spare(index));
        let are_alike = rooms().all(|room| bytes <= room) || rooms().all(|room| room < 0);
        volumes.open().len() == 1 || (fits_anywhere && are_alike)
    }

    /// Returns a directory's free bytes below its limit.
    fn room(&self, volumes: &Volumes, broker: usize, index: usize) -> i64 {
        let total = self.cluster.brokers[broker].directories[index].total_bytes.unwrap_or(0);
        volumes.usable(index) - ((1.0 - self.disk_max_load) * total as f64) as i64
    }
}
