//! Runs the test driver's task and simulates its topics.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use crate::config::StreamsConfig;
use crate::error::Result;
use crate::record::Header;
use crate::task::{InputRecord, ProducerRecord, PunctuationType, Task};
use crate::topology::{TaskOptions, Topology};

/// A record's serialized key and value.
pub(super) type RawPair = (Option<Bytes>, Option<Bytes>);

/// The task with its topics.
pub(super) struct DriverState {
    pub task: Task,
    pub now: i64,
    offsets: BTreeMap<Arc<str>, i64>,
    /// Output records that the test has not read yet.
    pub output: BTreeMap<Arc<str>, VecDeque<ProducerRecord>>,
}

impl DriverState {
    pub fn new(topology: &Topology, config: &StreamsConfig, now: i64) -> Result<Self> {
        let options = TaskOptions { wall_clock: now, ..TaskOptions::default() };
        let task = topology.start(config, &options)?;
        Ok(Self { task, now, offsets: BTreeMap::new(), output: BTreeMap::new() })
    }

    /// Writes a record to a topic and processes it to completion.
    pub fn pipe(
        &mut self,
        topic: &str,
        record: RawPair,
        timestamp: i64,
        headers: Vec<Header>,
    ) -> Result<()> {
        self.feed(topic.into(), record, timestamp, headers)?;
        self.run()
    }

    fn feed(
        &mut self,
        topic: Arc<str>,
        (key, value): RawPair,
        timestamp: i64,
        headers: Vec<Header>,
    ) -> Result<()> {
        let next = self.offsets.entry(topic.clone()).or_default();
        let offset = *next;
        *next += 1;
        let record = InputRecord { topic, partition: 0, offset, timestamp, key, value, headers };
        if self.task.reads_globally(&record.topic) {
            return self.task.update_global(record);
        }
        self.task.add_record(record)
    }

    fn run(&mut self) -> Result<()> {
        self.capture()?;
        self.process_buffered()?;
        while self.task.has_batch_stages() {
            self.task.tick_stages()?;
            if self.task.wants_commit() || self.task.has_deferred() {
                self.task.commit()?;
            }
            self.capture()?;
            if !self.process_buffered()? && !self.task.has_work() && !self.task.has_deferred() {
                break;
            }
        }
        Ok(())
    }

    /// Processes records until none is ready. Returns true if there were any.
    fn process_buffered(&mut self) -> Result<bool> {
        let mut has_processed = false;
        while self.task.process()? {
            self.task.punctuate(PunctuationType::StreamTime)?;
            self.task.commit()?;
            self.capture()?;
            has_processed = true;
        }
        Ok(has_processed)
    }

    /// Collects the output, and feeds back the records for topics that the topology reads.
    fn capture(&mut self) -> Result<()> {
        let mut records = self.task.take_produced();
        records.extend(std::iter::from_fn(|| self.task.take_next_round()).flatten());
        for record in records {
            let topic = record.topic.clone();
            self.output.entry(topic.clone()).or_default().push_back(record.clone());
            if self.task.reads(&topic) || self.task.reads_globally(&topic) {
                let timestamp = record.timestamp.unwrap_or(self.now);
                self.feed(topic, (record.key, record.value), timestamp, record.headers)?;
            }
        }
        Ok(())
    }

    /// Advances the wall clock and runs the punctuations that are due.
    pub fn advance(&mut self, milliseconds: i64) -> Result<()> {
        self.now += milliseconds;
        self.task.set_time(self.now);
        self.task.punctuate(PunctuationType::WallClockTime)?;
        self.task.commit()?;
        self.run()
    }
}
