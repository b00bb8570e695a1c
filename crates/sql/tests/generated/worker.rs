//! Runs tasks as a stream thread does, and crashes them.
//!
//! Views run exactly once, so a thread's output becomes visible together with its offsets.
//! A thread that crashes loses its stores, and restores them from their changelogs.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use bytes::Bytes;
use ottla_client::wire::murmur2::partition_for_key;
use ottla_sim_support::SimRng;
use ottla_sql::engine::PersistentQuery;
use ottla_streams_core::task::batch::{OutputEnds, ReadPosition};
use ottla_streams_core::task::{InputRecord, ProducerRecord, PunctuationType, Task, TaskId};
use ottla_streams_core::topology::{PartitionCounts, TaskOptions, TaskPartitions};
use ottla_streams_core::{Result, StreamsConfig, Topology};

use crate::cut_log::CutLog;
use crate::disks::Disks;
use crate::topics::{Partition, Topics};

/// The number of times that a thread with several tasks runs its loop in one turn.
const LOOPS_MAX: usize = 8;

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
    pub cuts: CutLog,
    /// Each application's committed offsets and partition times.
    pub offsets: BTreeMap<String, BTreeMap<Partition, (usize, i64)>>,
    /// The transactions that have written to a view's topic.
    pub publications: Vec<Publication>,
    pub partition_counts: Arc<PartitionCounts>,
    /// `None` while the query settles, when boundaries are no longer counted.
    pub crashes: Option<Crashes>,
    /// The number of flush boundaries that tasks have reached.
    pub boundaries: u64,
    /// If set, the stores have snapshots, and this counts the entries that are read from them.
    pub disk_reads: Option<Arc<AtomicUsize>>,
}

/// A committed transaction of a view.
pub struct Publication {
    pub topic: Arc<str>,
    /// The offsets of its records in each partition of the view's topic.
    pub written: BTreeMap<i32, Range<i64>>,
    /// The view's committed offsets after it.
    pub read: BTreeMap<Partition, (usize, i64)>,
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

/// A thread.
pub struct Worker {
    pub tasks: Vec<RunningTask>,
    config: StreamsConfig,
    sink_topic: Arc<str>,
    uncommitted: BTreeMap<Partition, Vec<InputRecord>>,
}

pub struct RunningTask {
    pub id: TaskId,
    pub task: Task,
    disks: Disks,
    topology: Topology,
    partitions: TaskPartitions,
    /// The next offset to fetch, and the compaction horizon.
    positions: BTreeMap<Partition, (usize, i64)>,
}

impl Worker {
    /// Starts tasks from their last commits.
    pub fn new(
        query: &PersistentQuery,
        tasks: impl IntoIterator<Item = (TaskId, TaskPartitions)>,
        cluster: &Cluster,
    ) -> Result<Self> {
        let config = query.config.clone();
        let start = |(id, partitions): (TaskId, TaskPartitions)| {
            let topology = query.topology.subtopology(id.subtopology as usize);
            let topology = topology.expect("every task has a subtopology");
            RunningTask::start(id, topology, partitions, &config, cluster)
        };
        let tasks = tasks.into_iter().map(start).collect::<Result<_>>()?;
        Ok(Self {
            tasks,
            config,
            sink_topic: query.sink_topic[..].into(),
            uncommitted: BTreeMap::new(),
        })
    }

    /// Gives each task a turn, and perhaps commits. Repeats that while the tasks have work.
    pub fn turn(&mut self, cluster: &mut Cluster, pace: Pace) -> Result<()> {
        for _ in 0..if self.tasks.len() == 1 { 1 } else { LOOPS_MAX } {
            for index in 0..self.tasks.len() {
                let records = self.tasks[index].turn(cluster, pace)?;
                self.send(records, cluster);
            }
            let wants_commit = self.tasks.iter().any(|one| one.task.wants_commit());
            if pace == Pace::Full || wants_commit || cluster.rng.one_in(2) {
                self.commit(cluster)?;
            } else if !self.uncommitted.is_empty() && cluster.crashes_now() {
                self.restart(cluster)?;
            }
            let has_work = self.tasks.iter_mut().any(|one| one.task.has_work());
            if !has_work || pace == Pace::Random && cluster.rng.one_in(8) {
                break;
            }
        }
        Ok(())
    }

    fn commit(&mut self, cluster: &mut Cluster) -> Result<()> {
        let mut offsets = BTreeMap::new();
        for index in 0..self.tasks.len() {
            let task = &mut self.tasks[index].task;
            for (partition, offset) in task.commit()? {
                let time = task.partition_time(&partition.0);
                offsets.insert(partition, (offset as usize, time));
            }
            let mut round = Some(task.take_produced());
            while let Some(records) = round {
                self.send(records, cluster);
                round = self.tasks[index].task.take_next_round();
            }
        }
        let has_output = !self.uncommitted.is_empty();
        if has_output && cluster.crashes_now() {
            return self.restart(cluster);
        }
        let ends = self.append(offsets, cluster);
        if has_output && cluster.crashes_now() {
            return self.restart(cluster);
        }
        self.tasks.iter_mut().try_for_each(|one| {
            one.disks.save(&mut one.task)?;
            one.task.committed(&ends)
        })
    }

    /// Makes a transaction visible.
    fn append(
        &mut self,
        offsets: BTreeMap<Partition, (usize, i64)>,
        cluster: &mut Cluster,
    ) -> OutputEnds {
        let topics = &mut cluster.topics;
        let mut written = BTreeMap::new();
        for (partition, records) in mem::take(&mut self.uncommitted) {
            let start = topics.log(&partition).len() as i64;
            records.into_iter().for_each(|record| topics.append(record));
            if partition.0 == self.sink_topic {
                topics.append_marker(&partition);
                written.insert(partition.1, start..topics.log(&partition).len() as i64);
            }
        }
        let read = cluster.offsets.entry(self.config.application_id().to_owned()).or_default();
        read.extend(offsets);
        let topic = self.sink_topic.clone();
        let is_listed = self.tasks.iter().any(|one| one.task.topic_to_list().is_some());
        let partitions = 0..cluster.partition_counts[&topic];
        let known = partitions.filter(|index| is_listed || written.contains_key(index));
        let ends = known.map(|index| (index, topics.log(&(topic.clone(), index)).len() as i64));
        let ends = OutputEnds::from([(topic.clone(), ends.collect())]);
        if !written.is_empty() {
            cluster.publications.push(Publication { topic, written, read: read.clone() });
        }
        ends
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

    pub fn restart(&mut self, cluster: &Cluster) -> Result<()> {
        self.uncommitted.clear();
        // All tasks close before any starts again.
        let close = |one: RunningTask| (one.id, one.topology, one.partitions);
        for (id, topology, partitions) in Vec::from_iter(self.tasks.drain(..).map(close)) {
            self.tasks.push(RunningTask::start(id, topology, partitions, &self.config, cluster)?);
        }
        Ok(())
    }
}

impl RunningTask {
    fn start(
        id: TaskId,
        topology: Topology,
        partitions: TaskPartitions,
        config: &StreamsConfig,
        cluster: &Cluster,
    ) -> Result<Self> {
        let mut task = new_task(id, &topology, config, cluster)?;
        let disks = cluster.disk_reads.as_ref().map(|reads| Disks::attach(&mut task, reads));
        for (store, changelog) in &partitions.changelogs {
            for record in cluster.topics.compacted(changelog, &cluster.rng) {
                task.restore(store, record)?;
            }
        }
        task.read_topics(&partitions.sources.iter().map(|(topic, _)| topic.clone()).collect());
        let mut positions = BTreeMap::new();
        let committed = cluster.offsets.get(config.application_id()).into_iter().flatten();
        for (partition, (offset, time)) in
            committed.filter(|(key, _)| partitions.sources.contains(key))
        {
            positions.insert(partition.clone(), (*offset, 0));
            task.set_partition_time(&partition.0, *time);
        }
        task.init()?;
        Ok(Self { id, task, disks: disks.unwrap_or_default(), topology, partitions, positions })
    }

    /// Fetches, processes and ticks. Returns the output.
    fn turn(&mut self, cluster: &Cluster, pace: Pace) -> Result<Vec<ProducerRecord>> {
        let Cluster { rng, topics, .. } = cluster;
        let limit = || match pace {
            Pace::Random => rng.pick(&[0, 1, 3, 20, usize::MAX, usize::MAX]),
            Pace::Full => usize::MAX,
        };
        self.task.set_time(cluster.now);
        for partition in &self.partitions.sources {
            let (position, horizon) = self.positions.entry(partition.clone()).or_default();
            let mut end = None;
            if cluster.frozen_broker != Some(partition.1 % 3) {
                let (records, lag) = topics.fetch(partition, position, limit());
                for record in records {
                    if topics.is_removed(partition, record.offset) {
                        *horizon = topics.log(partition).len() as i64;
                    } else {
                        self.task.add_record(record)?;
                    }
                }
                let lag = (pace == Pace::Full || !rng.one_in(8)).then_some(lag);
                self.task.set_lag(&partition.0, lag);
                end = lag.map(|lag| *position as i64 + lag);
            }
            let fetched = ReadPosition {
                offset: *position as i64,
                end,
                compaction_horizon: *horizon,
                topic_id: None,
            };
            self.task.set_fetched(&partition.0, Some(fetched));
        }
        for _ in 0..limit() {
            if !self.task.process()? {
                break;
            }
        }
        self.task.punctuate(PunctuationType::WallClockTime)?;
        Ok(self.task.take_produced())
    }

    /// Returns the keys and values that remain in the task's changelogs.
    pub fn state<'t>(&self, topics: &'t Topics) -> Vec<(&'t Bytes, &'t Bytes)> {
        let logs = self.partitions.changelogs.values().flat_map(|changelog| topics.log(changelog));
        let latest: BTreeMap<_, _> = logs.map(|record| (&record.key, &record.value)).collect();
        latest.into_iter().filter_map(|(key, value)| key.as_ref().zip(value.as_ref())).collect()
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
