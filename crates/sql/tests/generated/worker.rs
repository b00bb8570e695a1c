//! Runs one task as a stream thread does, and crashes it.
//!
//! Views run exactly once, so a task's output becomes visible together with its offsets.
//! A task that crashes loses its stores, and restores them from their changelogs.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use ottla_client::wire::murmur2::partition_for_key;
use ottla_sim_support::SimRng;
use ottla_streams_core::task::{InputRecord, ProducerRecord, PunctuationType, Task, TaskId};
use ottla_streams_core::topology::{PartitionCounts, TaskOptions, TaskPartitions};
use ottla_streams_core::{Result, StreamsConfig, Topology};

use crate::topics::{Partition, Topics};

/// The flush boundaries at which a task crashes.
#[derive(Clone, Copy, Debug)]
pub enum Crashes {
    OneIn(u64),
    /// Only the boundary with this index.
    At(u64),
}

/// The state that all tasks share.
pub struct Cluster {
    pub rng: SimRng,
    pub now: i64,
    /// The broker that does not answer. It leads every third partition.
    pub frozen_broker: Option<i32>,
    pub topics: Topics,
    pub partition_counts: Arc<PartitionCounts>,
    /// `None` while the query settles, when boundaries are no longer counted.
    pub crashes: Option<Crashes>,
    /// The number of flush boundaries that tasks have reached.
    pub boundaries: u64,
}

impl Cluster {
    /// Returns true if the task crashes at the flush boundary that it has reached.
    fn crashes_now(&mut self) -> bool {
        let Some(schedule) = self.crashes else { return false };
        let crashes = match schedule {
            Crashes::OneIn(count) => self.rng.one_in(count),
            Crashes::At(boundary) => boundary == self.boundaries,
        };
        self.boundaries += 1;
        crashes
    }
}

/// How much of its available work a task does in one turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    Random,
    Full,
}

pub struct Worker {
    pub id: TaskId,
    pub task: Task,
    topology: Topology,
    config: StreamsConfig,
    partitions: TaskPartitions,
    /// The next offset to fetch.
    positions: BTreeMap<Partition, usize>,
    /// The committed offset and partition time.
    committed: BTreeMap<Partition, (usize, i64)>,
    uncommitted: BTreeMap<Partition, Vec<InputRecord>>,
}

impl Worker {
    pub fn new(
        id: TaskId,
        topology: Topology,
        config: StreamsConfig,
        partitions: TaskPartitions,
        cluster: &Cluster,
    ) -> Result<Self> {
        let mut task = new_task(id, &topology, &config, cluster)?;
        task.init()?;
        Ok(Self {
            id,
            task,
            topology,
            config,
            partitions,
            positions: BTreeMap::new(),
            committed: BTreeMap::new(),
            uncommitted: BTreeMap::new(),
        })
    }

    /// Fetches, processes, ticks, and perhaps commits.
    pub fn turn(&mut self, cluster: &mut Cluster, pace: Pace) -> Result<()> {
        let rng = &cluster.rng;
        let limit = || match pace {
            Pace::Random => rng.pick(&[0, 1, 3, 20, usize::MAX, usize::MAX]),
            Pace::Full => usize::MAX,
        };
        self.task.set_time(cluster.now);
        for partition in &self.partitions.sources {
            if cluster.frozen_broker == Some(partition.1 % 3) {
                continue;
            }
            let position = self.positions.entry(partition.clone()).or_default();
            let (records, lag) = cluster.topics.fetch(partition, position, limit());
            for record in records {
                if !cluster.topics.is_removed(partition, record.offset) {
                    self.task.add_record(record.clone())?;
                }
            }
            let is_known = pace == Pace::Full || !rng.one_in(8);
            self.task.set_lag(&partition.0, is_known.then_some(lag));
        }
        for _ in 0..limit() {
            if !self.task.process()? {
                break;
            }
        }
        self.task.punctuate(PunctuationType::WallClockTime)?;
        if pace == Pace::Full || self.task.wants_commit() || rng.one_in(2) {
            return self.commit(cluster);
        }
        let records = self.task.take_produced();
        self.send(records, cluster);
        if !self.uncommitted.is_empty() && cluster.crashes_now() {
            self.restart(cluster)?;
        }
        Ok(())
    }

    fn commit(&mut self, cluster: &mut Cluster) -> Result<()> {
        let offsets = self.task.commit()?;
        let mut has_output = !self.uncommitted.is_empty();
        let mut round = Some(self.task.take_produced());
        while let Some(records) = round {
            has_output |= !records.is_empty();
            self.send(records, cluster);
            round = self.task.take_next_round();
        }
        if has_output && cluster.crashes_now() {
            return self.restart(cluster);
        }
        for record in mem::take(&mut self.uncommitted).into_values().flatten() {
            cluster.topics.append(record);
        }
        for (partition, offset) in offsets {
            let time = self.task.partition_time(&partition.0);
            self.committed.insert(partition, (offset as usize, time));
        }
        if has_output && cluster.crashes_now() {
            return self.restart(cluster);
        }
        Ok(())
    }

    fn send(&mut self, records: Vec<ProducerRecord>, cluster: &Cluster) {
        for record in records {
            let count = cluster.partition_counts[&record.topic];
            let hashed = record.partition_by.as_ref().or(record.key.as_ref());
            let partition = record.partition.unwrap_or_else(|| match hashed {
                Some(key) => partition_for_key(key, count),
                None => cluster.rng.below(count as u64) as i32,
            });
            assert!(partition < count, "{record:?} goes to a topic with {count} partitions");
            let ProducerRecord { topic, key, value, timestamp, headers, .. } = record;
            let timestamp = timestamp.unwrap_or(cluster.now);
            assert!(timestamp >= 0, "a producer rejects the timestamp {timestamp} for {topic}");
            let queue = self.uncommitted.entry((topic.clone(), partition)).or_default();
            queue.push(InputRecord { topic, partition, offset: 0, timestamp, key, value, headers });
        }
    }

    /// Returns the keys and values that remain in the task's changelogs.
    pub fn state<'t>(&self, topics: &'t Topics) -> Vec<(&'t Bytes, &'t Bytes)> {
        let logs = self.partitions.changelogs.values().flat_map(|changelog| topics.log(changelog));
        let latest: BTreeMap<_, _> = logs.map(|record| (&record.key, &record.value)).collect();
        latest.into_iter().filter_map(|(key, value)| key.as_ref().zip(value.as_ref())).collect()
    }

    pub fn restart(&mut self, cluster: &Cluster) -> Result<()> {
        self.uncommitted.clear();
        self.positions.clear();
        self.task = new_task(self.id, &self.topology, &self.config, cluster)?;
        for (store, changelog) in &self.partitions.changelogs {
            for record in cluster.topics.compacted(changelog, &cluster.rng) {
                self.task.restore(store, record)?;
            }
        }
        for (partition, (offset, time)) in &self.committed {
            self.positions.insert(partition.clone(), *offset);
            self.task.set_partition_time(&partition.0, *time);
        }
        self.task.init()
    }
}

fn new_task(
    id: TaskId,
    topology: &Topology,
    config: &StreamsConfig,
    cluster: &Cluster,
) -> Result<Task> {
    let options = TaskOptions { id, wall_clock: cluster.now, ..TaskOptions::default() };
    let mut task = topology.task(config, &options)?;
    let counts = Arc::clone(&cluster.partition_counts);
    task.count_partitions_by(Arc::new(move |topic| Ok(counts[topic])));
    Ok(task)
}
