//! Runs a multi-partition topology without a cluster. The SQL tests also include this file.
//!
//! Each partition has a task, and records are routed as a producer would route them. Each record is
//! fully processed before the next, so the result order does not depend on the partition count.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_client::wire::murmur2::partition_for_key;
use ottla_streams_core::task::{InputRecord, ProducerRecord, PunctuationType, Task, TaskId};
use ottla_streams_core::topology::TaskOptions;
use ottla_streams_core::{Result, StreamsConfig, Topology};

/// Runs the inputs with one partition and with four. Returns the results, or describes their first difference.
///
/// An input with an explicit partition goes to that partition, modulo the partition count. Results
/// are compared after `normalize`.
pub fn compare(
    topology: &Topology,
    config: &StreamsConfig,
    inputs: &[ProducerRecord],
    normalize: impl Fn(ProducerRecord) -> ProducerRecord,
) -> std::result::Result<Vec<ProducerRecord>, String> {
    let run = |partitions| {
        run(topology, config, inputs, partitions)
            .map(|results| results.into_iter().map(&normalize).collect::<Vec<_>>())
            .map_err(|error| format!("fails with {partitions} partitions: {error:?}"))
    };
    let one = run(1)?;
    let four = run(4)?;
    match (0..one.len().max(four.len())).find(|index| one.get(*index) != four.get(*index)) {
        None => Ok(one),
        Some(index) => Err(format!(
            "{} results with four partitions and {} with one; result {index} is {:?} instead of {:?}",
            four.len(),
            one.len(),
            four.get(index),
            one.get(index)
        )),
    }
}

/// Returns the records that the topology writes to non-internal topics.
fn run(
    topology: &Topology,
    config: &StreamsConfig,
    inputs: &[ProducerRecord],
    partitions: i32,
) -> Result<Vec<ProducerRecord>> {
    let internal = topology.internal_topic_configs(config)?;
    let mut tasks = Vec::new();
    for partition in 0..partitions {
        let options = TaskOptions { id: TaskId::new(0, partition), ..TaskOptions::default() };
        let mut task = topology.start(config, &options)?;
        task.count_partitions_by(Arc::new(move |_| Ok(partitions)));
        tasks.push(task);
    }
    let mut cluster = Cluster { tasks, partitions, offsets: BTreeMap::new(), keyless: 0 };
    let mut results = Vec::new();
    for input in inputs {
        let mut waiting = VecDeque::from([input.clone()]);
        while let Some(record) = waiting.pop_front() {
            for produced in cluster.deliver(record)? {
                if !internal.contains_key(&produced.topic) {
                    results.push(ProducerRecord { partition: None, ..produced.clone() });
                }
                waiting.push_back(produced);
            }
        }
    }
    Ok(results)
}

struct Cluster {
    tasks: Vec<Task>,
    partitions: i32,
    /// The next offset for each topic, shared by all its partitions.
    offsets: BTreeMap<Arc<str>, i64>,
    /// Counter for distributing keyless records round-robin.
    keyless: i32,
}

impl Cluster {
    /// Processes a record in its partition's task and returns the task's output.
    fn deliver(&mut self, record: ProducerRecord) -> Result<Vec<ProducerRecord>> {
        let partition = self.partition_of(&record);
        let ProducerRecord { topic, key, value, timestamp, headers, .. } = record;
        let next = self.offsets.entry(topic.clone()).or_default();
        let offset = *next;
        *next += 1;
        let timestamp = timestamp.unwrap_or_default();
        let input = InputRecord { topic, partition, offset, timestamp, key, value, headers };
        for task in &mut self.tasks {
            if task.reads_globally(&input.topic) {
                task.update_global(input.clone())?;
            }
        }
        let task = &mut self.tasks[partition as usize];
        if task.reads(&input.topic) {
            task.add_record(input)?;
            while task.process()? {
                task.punctuate(PunctuationType::StreamTime)?;
                task.commit()?;
            }
        }
        Ok(task.take_produced())
    }

    fn partition_of(&mut self, record: &ProducerRecord) -> i32 {
        match (record.partition, record.partition_by.as_ref().or(record.key.as_ref())) {
            (Some(partition), _) => partition % self.partitions,
            (None, Some(key)) => partition_for_key(key, self.partitions),
            (None, None) => {
                self.keyless += 1;
                self.keyless % self.partitions
            }
        }
    }
}
