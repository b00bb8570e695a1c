//! Recent measurements and moves, which keep the goals that depend on bytes from overreacting.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_time::MonotonicTime;
use ottla_wire::TopicPartition;

use super::{Actions, Round};
use crate::cluster::Cluster;
use crate::plan::{Goal, overload_threshold};
use crate::status::Mode;

/// The number of consecutive measurements in which a broker must be overloaded.
const OVERLOADED_ROUNDS_MIN: u32 = 10;

/// How long a partition that was moved for its size or traffic is not moved for either again.
const REST: Duration = Duration::from_hours(1);

/// The period over which a leader reports traffic. A new leader reports too little until it passes.
const TRAFFIC_WINDOW: Duration = Duration::from_mins(1);

/// How long the files of a removed log may stay on disk: twice the default `file.delete.delay.ms`.
const DELETION_DELAY: Duration = Duration::from_mins(2);

/// A broker and the path of one of its directories.
type DirectoryKey = (NodeId, String);

#[derive(Debug, Default)]
pub(super) struct History {
    /// The number of consecutive measurements in which each broker was overloaded.
    overloads: BTreeMap<NodeId, u32>,
    /// Traffic is ignored before this time.
    settled_at: MonotonicTime,
    /// When each partition's rest ends.
    rests: BTreeMap<TopicPartition, MonotonicTime>,
    /// The logs in each directory that was above its limit in the last round.
    full_directories: BTreeMap<DirectoryKey, BTreeMap<TopicPartition, i64>>,
    /// Bytes that have left those directories, and when they are certain to be deleted.
    deletions: Vec<(DirectoryKey, i64, MonotonicTime)>,
}

impl History {
    /// Marks the overloaded brokers, the resting partitions and the bytes that await deletion.
    pub fn mark(&mut self, cluster: &mut Cluster, round: Round<'_>) {
        self.rests.retain(|_, end| round.now < *end);
        for partition in cluster.partitions_mut() {
            partition.is_resting = self.rests.contains_key(&partition.key);
        }
        self.mark_deletions(cluster, round);
        if round.settings.mode != Mode::Continuous {
            self.overloads.clear();
        } else if round.has_traffic && round.now >= self.settled_at {
            self.mark_overloads(cluster);
        }
    }

    /// Records a round's actions. `is_calm` is true if no leader is about to change.
    pub fn record(&mut self, actions: &Actions, is_calm: bool, now: MonotonicTime) {
        if !is_calm {
            self.overloads.clear();
            self.settled_at = now.saturating_add(TRAFFIC_WINDOW);
        }
        let moves = actions.starts.iter().map(|(item, _)| item);
        let for_bytes = moves.filter(|item| matches!(item.goal, Goal::Disks | Goal::Traffic));
        let keys = for_bytes
            .map(|item| &item.partition)
            .chain(actions.directory_moves.iter().map(|item| &item.partition));
        self.rests.extend(keys.map(|key| (key.clone(), now.saturating_add(REST))));
    }

    fn mark_overloads(&mut self, cluster: &mut Cluster) {
        let loads = cluster.bytes_in();
        let threshold = overload_threshold(cluster, &loads);
        let previous = std::mem::take(&mut self.overloads);
        for (broker, load) in cluster.brokers.iter_mut().zip(loads) {
            if load > threshold {
                let count = previous.get(&broker.id).map_or(1, |count| count.saturating_add(1));
                self.overloads.insert(broker.id, count);
                broker.is_overloaded = count >= OVERLOADED_ROUNDS_MIN;
            }
        }
    }

    fn mark_deletions(&mut self, cluster: &mut Cluster, round: Round<'_>) {
        self.deletions.retain(|(_, _, end)| round.now < *end);
        let previous = std::mem::take(&mut self.full_directories);
        for broker in &mut cluster.brokers {
            for directory in &mut broker.directories {
                let key = (broker.id, directory.path.clone());
                let before = previous.get(&key).into_iter().flatten();
                let removed = before.filter(|(log, _)| !directory.logs.contains_key(log));
                let bytes: i64 = removed.map(|(_, bytes)| bytes).sum();
                if bytes > 0 {
                    let end = round.now.saturating_add(DELETION_DELAY);
                    self.deletions.push((key.clone(), bytes, end));
                }
                let own = self.deletions.iter().filter(|(other, _, _)| *other == key);
                directory.deleting_bytes = own.map(|(_, bytes, _)| bytes).sum();
                if directory.load().is_some_and(|load| load > round.settings.disk_max_load) {
                    self.full_directories.insert(key, directory.logs.clone());
                }
            }
        }
    }
}
