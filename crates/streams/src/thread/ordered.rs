//! Task scheduling that preserves timestamp order across repartition topics
//! (`ottla.repartition.keep.order`).
//!
//! Each partition of a repartition topic merges the records from all tasks that write to it. If
//! those tasks work through a backlog independently, the first task advances the reader's stream
//! time so far that the other tasks' records are dropped as late. Two rules prevent this within a
//! thread:
//!
//! 1. The tasks that write to a repartition topic process their records in a single merged
//!    timestamp order.
//! 2. The reader of a repartition topic does not run ahead on its other inputs. A partition is
//!    treated as lagging while written records are in flight, and the topic's watermark is the
//!    lowest timestamp that its writers have yet to process.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;

use futures_util::FutureExt as _;
use ottla_client::{Consumer, TopicPartition};
use ottla_streams_core::Result;
use ottla_streams_core::task::{ProducerRecord, Task};
use ottla_streams_core::topology::SubtopologyTopics;
use parking_lot::Mutex;

use super::output::RecordCollector;
use super::stages::{Stage, stages};
use super::tasks::{RECORDS_PER_TURN, TaskManager, TaskRole, Turn};
use crate::state_dir::Positions;

/// For each repartition topic, the smallest timestamp that its writers have yet to process.
type Watermarks = BTreeMap<Arc<str>, i64>;

/// Scheduling state for a thread that preserves timestamp order.
pub(super) struct OrderedScheduler {
    stages: Vec<Stage>,
    /// Repartition topics whose last record had timestamp 0, which gives it priority over the
    /// reader's other input.
    with_priority: BTreeSet<Arc<str>>,
    /// The offset after the last written record, for each partition where the consumer has not yet
    /// reached it.
    in_flight: Positions,
    /// True if the last turn processed a record. If not, the tasks are waiting for new records or
    /// for a timeout.
    pub has_progressed: bool,
}

/// A thread's clients and tasks, borrowed for one turn.
pub(super) struct TurnContext<'a> {
    pub tasks: &'a Mutex<TaskManager>,
    pub consumer: &'a mut Consumer,
    pub output: &'a mut RecordCollector,
}

impl OrderedScheduler {
    /// Returns `None` for a topology without repartition topics.
    pub fn new(subtopologies: &[SubtopologyTopics]) -> Option<Self> {
        let stages = stages(subtopologies);
        stages.iter().any(|stage| !stage.outputs.is_empty()).then(|| Self {
            stages,
            with_priority: BTreeSet::new(),
            in_flight: Positions::new(),
            has_progressed: true,
        })
    }

    /// Forgets the written offsets, because the records were aborted or their topic was deleted.
    pub fn clear_in_flight(&mut self) {
        self.in_flight.clear();
    }

    /// Gives each subtopology a turn and sends the records it produces.
    pub async fn process(&mut self, context: TurnContext<'_>, now: i64) -> Result<Turn> {
        let TurnContext { tasks, consumer, output } = context;
        let mut turn = Turn::default();
        let mut watermarks = Watermarks::new();
        for stage in &self.stages {
            self.in_flight.extend(output.take_acknowledged());
            self.in_flight.retain(|partition, end| is_before(consumer, partition, *end));
            let prepare = |task: &mut Task, partition: &TopicPartition| {
                let lag =
                    consumer.lag(partition).filter(|_| !self.in_flight.contains_key(partition));
                task.set_lag(&partition.topic, lag);
                task.set_watermark(&partition.topic, watermarks.get(&partition.topic).copied());
                task.set_time(now);
            };
            let mut produced = Vec::new();
            let earliest =
                process_stage(&mut tasks.lock(), stage, prepare, &mut turn, &mut produced)?;
            let mut has_written = false;
            for topic in &stage.outputs {
                if let Some(last) = produced.iter().rfind(|record| record.topic == *topic) {
                    has_written = true;
                    if last.timestamp == Some(0) {
                        self.with_priority.insert(Arc::clone(topic));
                    } else {
                        self.with_priority.remove(topic);
                    }
                }
                if let Some(earliest) = earliest {
                    let own = if self.with_priority.contains(topic) { i64::MIN } else { earliest };
                    let watermark = watermarks.entry(Arc::clone(topic)).or_insert(own);
                    *watermark = own.min(*watermark);
                }
            }
            output.send(&mut produced).await?;
            if has_written {
                // The acknowledged offsets tell the readers which partitions have records in
                // flight.
                output.flush().await?;
            }
        }
        self.has_progressed = turn.processed > 0;
        Ok(turn)
    }
}

/// Returns true if `partition` is assigned to the consumer and its position is before `offset`.
fn is_before(consumer: &mut Consumer, partition: &TopicPartition, offset: i64) -> bool {
    match consumer.position(partition).now_or_never() {
        Some(Ok(position)) => position < offset,
        // Another thread reads the partition.
        Some(Err(_)) => false,
        None => true,
    }
}

/// Runs a stage's tasks for one turn. Returns the lowest timestamp in their remaining input.
fn process_stage(
    tasks: &mut TaskManager,
    stage: &Stage,
    prepare: impl Fn(&mut Task, &TopicPartition),
    turn: &mut Turn,
    produced: &mut Vec<ProducerRecord>,
) -> Result<Option<i64>> {
    let mut running = Vec::new();
    let mut is_restoring = false;
    for local in tasks.in_subtopology(stage.subtopology) {
        is_restoring |= local.role == TaskRole::Restoring;
        if local.role == TaskRole::Running {
            for partition in &local.partitions {
                prepare(&mut local.task, partition);
            }
            running.push(&mut local.task);
        }
    }
    if stage.outputs.is_empty() {
        for task in &mut running {
            turn.process(task)?;
        }
    } else if !is_restoring {
        turn.processed += process_merged(&mut running, produced)?;
    }
    for task in &mut running {
        turn.punctuate(task)?;
        produced.append(&mut task.take_produced());
    }
    let earliest = running.iter().filter_map(|task| task.earliest_timestamp());
    Ok(earliest.chain(is_restoring.then_some(i64::MIN)).min())
}

/// Processes records from several tasks in timestamp order, until a task has to wait or has used up
/// its share of the turn. Returns the number of records processed.
fn process_merged(tasks: &mut [&mut Task], produced: &mut Vec<ProducerRecord>) -> Result<u64> {
    let mut next = BinaryHeap::new();
    for (index, task) in tasks.iter_mut().enumerate() {
        // Starts the `max.task.idle.ms` timer for all tasks at once.
        task.is_ready();
        next.extend(task.earliest_timestamp().map(|timestamp| Reverse((timestamp, index))));
    }
    let mut counts = vec![0; tasks.len()];
    let mut processed = 0;
    let mut spare = Vec::new();
    while let Some(Reverse((_, index))) = next.pop() {
        let task = &mut *tasks[index];
        if !task.process()? {
            break;
        }
        processed += 1;
        counts[index] += 1;
        task.exchange_produced(&mut spare);
        produced.append(&mut spare);
        if counts[index] == RECORDS_PER_TURN {
            break;
        }
        next.extend(task.earliest_timestamp().map(|timestamp| Reverse((timestamp, index))));
    }
    Ok(processed)
}
