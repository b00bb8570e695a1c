//! The third goal: moving replicas out of directories that are above their limit.
//!
//! The largest logs move first, and moves within the broker come before moves to other brokers.

use std::cmp::Reverse;

use ottla_wire::TopicPartition;

use super::assignment::Step;
use super::{DirectoryMove, Goal, Planner};
use crate::blocker::{Blocker, Cause};
use crate::cluster::Directory;

/// If a directory's logs take up less of its volume than this, moving them makes no difference.
const NEGLIGIBLE_LOAD: f64 = 0.01;

/// A log that stays in its directory unless the plan moves it.
#[derive(Clone, Copy)]
struct Log {
    partition: usize,
    bytes: i64,
}

impl Planner<'_> {
    pub(super) fn relieve_disks(&mut self) {
        let cluster = self.cluster;
        for (broker, known) in cluster.brokers.iter().enumerate() {
            let is_fenced_for_space =
                known.departure.is_none() && known.fencing_directory().is_some();
            for (index, directory) in known.directories.iter().enumerate() {
                if (known.is_serving() || is_fenced_for_space) && directory.load().is_some() {
                    self.relieve_directory(broker, index, directory);
                }
            }
        }
    }

    fn relieve_directory(&mut self, broker: usize, index: usize, directory: &Directory) {
        let space = &self.replicas.rules.space;
        let over_limit = space.excess(broker, index, directory, self.goals.disk_max_load);
        if over_limit <= 0 {
            return;
        }
        let over_ceiling = space.excess_over_ceiling(broker, index, directory);
        let mut logs = self.staying_logs(broker, directory);
        let staying_bytes: i64 = logs.iter().map(|log| log.bytes).sum();
        let mut freed =
            directory.logs.values().sum::<i64>() - staying_bytes + directory.deleting_bytes;
        if freed >= over_limit {
            return;
        }
        logs.sort_by_key(|log| Reverse(log.bytes));
        for relocate in [Self::move_within_broker, Self::move_to_other_broker] {
            logs.retain(|log| {
                let may_move = self.is_movable[log.partition]
                    && !self.partitions[log.partition].is_resting
                    && log.bytes > 0;
                let has_moved = freed < over_ceiling && may_move && relocate(self, broker, *log);
                if has_moved {
                    freed += log.bytes;
                    self.is_movable[log.partition] = false;
                }
                !has_moved
            });
        }
        if freed >= over_limit {
            return;
        }
        let broker = self.cluster.brokers[broker].id;
        let total = directory.total_bytes.unwrap_or(1) as f64;
        if (staying_bytes as f64) < total * NEGLIGIBLE_LOAD {
            self.plan.shared_directories.push((broker, directory.path.clone()));
            return;
        }
        let load = self.goals.disk_max_load + over_limit as f64 / total;
        let percent = (load * 100.0).round() as u32;
        self.plan.blockers.push(Blocker {
            partition: logs.first().map(|log| self.partitions[log.partition].key.clone()),
            broker,
            cause: Cause::DirectoryFull { path: directory.path.clone(), percent },
        });
    }

    /// Returns the logs in a directory that are not already on their way out.
    fn staying_logs(&self, broker: usize, directory: &Directory) -> Vec<Log> {
        let directories = &self.cluster.brokers[broker].directories;
        let staying = |(key, bytes): (&TopicPartition, &i64)| {
            let partition = self.partitions.binary_search_by(|item| item.key.cmp(key)).ok()?;
            let is_held = self.replicas.slots(partition).current.contains(&broker);
            let is_copied = directories.iter().any(|other| other.future_logs.contains_key(key));
            (is_held && !is_copied).then_some(Log { partition, bytes: *bytes })
        };
        directory.logs.iter().filter_map(staying).collect()
    }

    fn move_within_broker(&mut self, broker: usize, log: Log) -> bool {
        let known = &self.cluster.brokers[broker];
        let space = &mut self.replicas.rules.space;
        let open = known.directories.iter().enumerate().filter(|(_, item)| !item.is_cordoned);
        let excesses =
            open.map(|(index, item)| (space.excess_over_ceiling(broker, index, item), index));
        let Some((_, index)) = excesses.min().filter(|(excess, _)| excess + log.bytes <= 0) else {
            return false;
        };
        space.fill_directory(broker, known, index, log.bytes);
        self.plan.directory_moves.push(DirectoryMove {
            partition: self.partitions[log.partition].key.clone(),
            broker: known.id,
            directory: known.directories[index].path.clone(),
            bytes: log.bytes,
        });
        true
    }

    fn move_to_other_broker(&mut self, from: usize, Log { partition, .. }: Log) -> bool {
        let rules = &self.replicas.rules;
        if rules.space.is_crowded {
            return false;
        }
        let destinations = rules.destinations(partition, self.replicas.slots(partition), from);
        let measured =
            destinations.filter(|broker| !self.cluster.brokers[broker].directories.is_empty());
        let Some(to) = self.best_broker(partition, &measured, &[]) else { return false };
        self.replicas.take(Step { partition, from, to });
        self.purposes.insert(partition, Goal::Disks);
        true
    }
}
