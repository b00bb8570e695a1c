//! The free space on a broker's volumes once the running moves have finished.
//!
//! Several directories can share a volume. Brokers do not report which do, so directories with the
//! same total size and nearly the same free space are assumed to. A wrong guess understates the
//! space, and only until the directories differ.

use crate::cluster::{Broker, Cluster, Directory};

/// The space of a directory whose volume is unknown. Sums of it do not overflow.
pub(crate) const UNLIMITED: i64 = 1 << 55;

/// No move uses the last 1% of a volume, up to this many bytes.
const MARGIN_MAX: i64 = 1 << 30;

/// The volumes of one broker. The methods take the index of a directory.
#[derive(Clone, Debug)]
pub(crate) struct Volumes {
    /// The index in `volumes` for each directory.
    indexes: Vec<usize>,
    volumes: Vec<Volume>,
    /// The directories that accept replicas, but only the first on each volume.
    open: Vec<usize>,
}

#[derive(Clone, Debug)]
struct Volume {
    usable: i64,
    margin: i64,
    /// The bytes of logs that do not exist yet, and are assumed to go to another volume.
    uncertain: i64,
}

impl Volumes {
    /// Returns the volumes of each broker, in the order of the brokers.
    pub fn of_cluster(cluster: &Cluster) -> Vec<Self> {
        let mut all: Vec<Self> = cluster.brokers.iter().map(Self::of_broker).collect();
        for partition in cluster.partitions() {
            for id in partition.target_replicas().filter(|id| partition.adding.contains(id)) {
                let broker = cluster.broker_index(id);
                let bytes = cluster.bytes_to_copy(partition, id);
                let mut directories = cluster.brokers[broker].directories.iter();
                match directories.position(|item| item.logs.contains_key(&partition.key)) {
                    Some(directory) => all[broker].fill(directory, bytes),
                    None => all[broker].expect_log(bytes),
                }
            }
        }
        all
    }

    fn of_broker(broker: &Broker) -> Self {
        let mut own = Self { indexes: Vec::new(), volumes: Vec::new(), open: Vec::new() };
        for (index, directory) in broker.directories.iter().enumerate() {
            let mut earlier = broker.directories[..index].iter();
            let shared = earlier.position(|other| share_volume(directory, other));
            let volume = shared.map_or(own.volumes.len(), |other| own.indexes[other]);
            if shared.is_none() {
                own.volumes.push(Volume {
                    usable: directory.usable_bytes.unwrap_or(UNLIMITED),
                    margin: (directory.total_bytes.unwrap_or(0) / 100).min(MARGIN_MAX),
                    uncertain: 0,
                });
            }
            own.indexes.push(volume);
            if !directory.is_cordoned && own.open().all(|other| own.indexes[other] != volume) {
                own.open.push(index);
            }
            let copies = broker.directory_moves();
            let incoming = copies.filter(|(key, _)| directory.future_logs.contains_key(key));
            own.fill(index, incoming.map(|(_, left)| left).sum());
        }
        own
    }

    /// Accounts for a log that the broker has not created yet, probably on its emptiest volume.
    fn expect_log(&mut self, bytes: i64) {
        let Some(directory) = self.emptiest() else { return };
        self.fill(directory, bytes);
        for (index, volume) in self.volumes.iter_mut().enumerate() {
            if index != self.indexes[directory] {
                volume.uncertain += bytes;
            }
        }
    }

    /// Iterates over one directory for each volume that accepts replicas.
    pub fn open(&self) -> impl ExactSizeIterator<Item = usize> {
        self.open.iter().copied()
    }

    /// Returns the directory with the most spare bytes among those that accept replicas.
    pub fn emptiest(&self) -> Option<usize> {
        self.open().max_by_key(|directory| self.spare(*directory))
    }

    /// Returns the size of the largest log that fits on the broker.
    pub fn largest_fit(&self) -> i64 {
        self.emptiest().map_or(UNLIMITED, |directory| self.spare(directory))
    }

    /// Returns the free bytes.
    pub fn usable(&self, directory: usize) -> i64 {
        self.volume(directory).usable
    }

    /// Returns the bytes that moves may use, wherever the logs that do not exist yet are created.
    pub fn certain_spare(&self, directory: usize) -> i64 {
        self.spare(directory) - self.volume(directory).uncertain
    }

    /// Accounts for bytes that will be written to a directory.
    pub fn fill(&mut self, directory: usize, bytes: i64) {
        self.volumes[self.indexes[directory]].usable -= bytes;
    }

    /// Returns the bytes that moves may use.
    fn spare(&self, directory: usize) -> i64 {
        self.usable(directory) - self.volume(directory).margin
    }

    fn volume(&self, directory: usize) -> &Volume {
        &self.volumes[self.indexes[directory]]
    }
}

/// A broker measures its directories one after the other, so writes can make their figures differ.
fn share_volume(left: &Directory, right: &Directory) -> bool {
    let usable = |directory: &Directory| directory.usable_bytes.unwrap_or(UNLIMITED);
    left.total_bytes == right.total_bytes
        && (usable(left) - usable(right)).abs() <= left.total_bytes.unwrap_or(0) / 1000
}
