//! Feeds the rows and heartbeats of a repartition topic into a dataflow.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::BatchContext;
use ottla_streams_core::{Error, ErrorKind, Result};

use super::message::{Body, Message, read_row};
use super::{Demand, SEQUENCE_KEY};
use crate::batch::BatchBuilder;
use crate::executor::dataflow::{Dataflow, Host};
use crate::executor::distribution::partition_for;
use crate::executor::operator::State;
use crate::executor::physical::{Content, PhysicalPlan, Stage};
use crate::executor::progress::{Frontier, Progress};
use crate::executor::state::Counter;
use crate::executor::status::{Heartbeat, Holder, SourcePartition};

pub(in crate::executor) struct Inbox {
    plan: Arc<PhysicalPlan>,
    /// Indexed by shuffle.
    channels: Vec<Channel>,
    /// The last sequence number of each sender.
    sequences: BTreeMap<i32, Counter>,
    demand: Arc<Demand>,
}

/// The receiving end of a shuffle.
struct Channel {
    rows: BatchBuilder,
    /// The sender of each row, if the rows are upserts.
    origins: Vec<u32>,
    known_at: i64,
    /// Each sender's last heartbeat.
    heartbeats: BTreeMap<i32, Heartbeat>,
    senders: i32,
    /// `None` if the senders are stateful tasks, which can hold rows back even while they are idle.
    frontier: Option<Frontier>,
}

/// The records that [`Inbox::receive`] has consumed.
#[derive(Default)]
pub(in crate::executor) struct Received {
    pub records: usize,
    pub has_rows: bool,
    /// The numbers of the barriers.
    pub barriers: Vec<i64>,
    /// Whether a sender of these rows has more input waiting.
    pub has_backlog: bool,
}

impl Inbox {
    pub fn new(plan: Arc<PhysicalPlan>, demand: Arc<Demand>) -> Self {
        let channels = plan.shuffles.iter().map(|shuffle| Channel {
            rows: BatchBuilder::new(&plan.steps[shuffle.receiver].columns),
            origins: Vec::new(),
            known_at: i64::MIN,
            heartbeats: BTreeMap::new(),
            senders: 1,
            frontier: (plan.steps[shuffle.sender].stage != Stage::Main).then(Frontier::default),
        });
        Self { channels: channels.collect(), sequences: BTreeMap::new(), plan, demand }
    }

    /// Asks all senders for a heartbeat, if any operator waits for them.
    pub fn request_heartbeats(&self, context: &mut BatchContext<'_>) {
        let plan = &self.plan;
        if !plan.shuffles.iter().any(|shuffle| plan.steps[shuffle.sender].needs_progress) {
            return;
        }
        // The request must not wait in the topic of a lookup join. Those topics are sorted first.
        let shuffle = plan.shuffles.iter().position(|shuffle| shuffle.waits_for.is_none());
        let shuffle = shuffle.expect("the table of a lookup join is shuffled");
        let input = context.input_count() - 1;
        let body = Body::Rows { sequence: 0, known_at: i64::MIN, has_backlog: false, rows: &[] };
        let request = Message { shuffle, sender: context.partition(), body }.encode();
        for receiver in 0..plan.partitions {
            context.send_to_peer(input, receiver, request.clone());
        }
    }

    /// Returns true if the task has processed all of its input, and tells the source tasks so.
    pub fn check_backlog(&self, context: &BatchContext<'_>) -> bool {
        let is_drained = (0..context.input_count()).all(|input| context.backlog(input) == Some(0));
        if is_drained {
            self.demand.set_observed(context.now());
        }
        is_drained
    }

    /// Returns true if this is the task for the rows that are shuffled without key columns.
    pub fn owns_empty_key(&self, partition: i32) -> bool {
        partition == partition_for(&[], self.plan.partitions)
    }

    /// Returns true if any sender owes a heartbeat.
    pub fn awaits_heartbeats(&self) -> bool {
        let shuffles = self.channels.iter().zip(&self.plan.shuffles);
        let awaited =
            shuffles.filter(|(_, shuffle)| self.plan.steps[shuffle.sender].needs_progress);
        let heartbeats = awaited.flat_map(|(channel, _)| channel.heartbeats.values());
        let parts: Vec<_> = heartbeats.map(|heartbeat| heartbeat.progress).collect();
        let lowest = Progress::lowest(&parts);
        lowest.complete_at < lowest.known_at
    }

    /// Processes records, up to the first one that must wait for a table or for unfinished work.
    pub fn receive(
        &mut self,
        records: &[InputRecord],
        now: i64,
        dataflow: &mut Dataflow,
        host: &mut dyn Host,
    ) -> Result<Received> {
        let mut received = Received::default();
        let mut has_heartbeats = false;
        for record in records {
            let message = record.value.as_deref().and_then(Message::decode);
            let Message { shuffle, sender, body } = message
                .filter(|message| message.shuffle < self.channels.len())
                .ok_or_else(|| malformed_record(record))?;
            self.demand.raise(match body {
                Body::Heartbeat { progress, .. } => progress.known_at,
                Body::Rows { rows: [], .. } => now,
                Body::Rows { known_at, .. } => known_at,
                Body::Barrier(_) => i64::MIN,
            });
            match body {
                Body::Heartbeat { senders, progress } => {
                    let channel = &mut self.channels[shuffle];
                    channel.senders = senders;
                    channel
                        .heartbeats
                        .insert(sender, Heartbeat { progress, sent_at: record.timestamp });
                    has_heartbeats = true;
                }
                Body::Barrier(number) => {
                    self.deliver(std::mem::take(&mut has_heartbeats), dataflow, host)?;
                    if dataflow.flush(host)? || dataflow.has_deferred() {
                        break;
                    }
                    received.barriers.push(number);
                }
                Body::Rows { rows: [], .. } => {}
                Body::Rows { known_at, .. } if dataflow.must_wait(shuffle, known_at) => break,
                Body::Rows { sequence, .. } if !self.is_new(sender, sequence, host.state())? => {}
                Body::Rows { known_at, has_backlog, mut rows, .. } => {
                    received.has_rows = true;
                    received.has_backlog |= has_backlog;
                    let channel = &mut self.channels[shuffle];
                    channel.known_at = channel.known_at.max(known_at);
                    while !rows.is_empty() {
                        let row = read_row(&mut rows).ok_or_else(|| malformed_record(record))?;
                        channel.rows.push_encoded(row.values)?;
                        channel.rows.end_row(row.weight, row.time);
                    }
                    if self.plan.shuffles[shuffle].content == Content::Upserts {
                        channel.origins.resize(channel.rows.len(), sender.cast_unsigned());
                    }
                    if channel.rows.is_full() {
                        self.push_rows(shuffle, dataflow, host)?;
                    }
                }
            }
            received.records += 1;
        }
        self.deliver(has_heartbeats, dataflow, host)?;
        Ok(received)
    }

    /// Passes the collected rows to the dataflow, followed by any new progress.
    fn deliver(
        &mut self,
        has_heartbeats: bool,
        dataflow: &mut Dataflow,
        host: &mut dyn Host,
    ) -> Result<()> {
        for shuffle in 0..self.channels.len() {
            self.push_rows(shuffle, dataflow, host)?;
        }
        if has_heartbeats {
            for (channel, shuffle) in self.channels.iter_mut().zip(&self.plan.shuffles) {
                dataflow.set_progress(shuffle.receiver, channel.combined_progress());
            }
            dataflow.advance(host)?;
        }
        Ok(())
    }

    /// Returns the source partition that the dataflow's watermark is waiting for.
    pub fn holder(&self, dataflow: &Dataflow) -> Option<Holder> {
        let mut sources = Vec::new();
        for (channel, shuffle) in self.channels.iter().zip(&self.plan.shuffles) {
            if let Stage::Source(topic) = self.plan.steps[shuffle.sender].stage
                && dataflow.feeds_watermark(shuffle.receiver)
            {
                // One missing heartbeat is enough, however many senders a record claims.
                let partitions = (0..channel.senders).take(channel.heartbeats.len() + 1);
                sources.extend(partitions.map(|partition| SourcePartition {
                    topic: &self.plan.topics[topic],
                    partition,
                    heartbeat: channel.heartbeats.get(&partition).copied(),
                }));
            }
        }
        Holder::find(&sources, self.plan.delay_ms)
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.sequences.values_mut().try_for_each(|sequence| sequence.save(state))
    }

    /// Records a sequence number. Returns false if its message has been applied before.
    fn is_new(&mut self, sender: i32, sequence: i64, state: &mut dyn State) -> Result<bool> {
        if sequence == 0 {
            return Ok(true);
        }
        let new_counter = || Counter::new(&[&SEQUENCE_KEY[..], &sender.to_be_bytes()].concat());
        let last = self.sequences.entry(sender).or_insert_with(new_counter);
        let is_new = sequence > last.get(state)?;
        last.raise(state, sequence)?;
        Ok(is_new)
    }

    fn push_rows(
        &mut self,
        shuffle: usize,
        dataflow: &mut Dataflow,
        host: &mut dyn Host,
    ) -> Result<()> {
        let channel = &mut self.channels[shuffle];
        if channel.rows.is_empty() {
            return Ok(());
        }
        let mut batch = channel.rows.finish();
        batch.origins = std::mem::take(&mut channel.origins);
        dataflow.push(self.plan.shuffles[shuffle].receiver, batch, channel.known_at, host)
    }
}

impl Channel {
    fn combined_progress(&mut self) -> Progress {
        let parts = (0..self.senders).map(|sender| Some(self.heartbeats.get(&sender)?.progress));
        let Some(parts) = parts.collect::<Option<Vec<_>>>() else { return Progress::START };
        match &mut self.frontier {
            Some(frontier) => frontier.combine(&parts),
            None => Progress::lowest(&parts),
        }
    }
}

fn malformed_record(record: &InputRecord) -> Error {
    let InputRecord { topic, partition, offset, .. } = record;
    let message = format!("the record at offset {offset} of {topic}-{partition} is malformed");
    Error::new(ErrorKind::Serialization, message)
}
