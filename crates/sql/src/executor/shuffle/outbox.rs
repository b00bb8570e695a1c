//! Packs a task's outgoing rows into records, and sends its heartbeats.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_streams_core::Result;
use ottla_streams_core::task::batch::{BatchContext, OutputRecord};

use super::message::{Body, Message, write_row};
use super::{Demand, SEQUENCE_KEY};
use crate::batch::Batch;
use crate::executor::Steps;
use crate::executor::dataflow::Dataflow;
use crate::executor::distribution::partition_for;
use crate::executor::physical::{Content, PhysicalPlan, Stage};
use crate::executor::progress::Progress;
use crate::executor::state::Counter;

/// The size at which a record is complete.
const RECORD_BYTES: usize = 128 * 1024;
/// Every sender writes to every receiver, so the interval is a millisecond per pair of tasks,
/// within these limits.
const HEARTBEAT_INTERVAL_MIN_MS: i64 = 200;
const HEARTBEAT_INTERVAL_MAX_MS: i64 = 5000;
/// The lower limit instead, if a watermark has advanced or an idle partition has confirmed its silence.
const WATERMARK_INTERVAL_MIN_MS: i64 = 40;
/// The interval if the receivers need progress only to forget a table's old deletions. That can wait
/// while the query is idle.
const CLEANUP_HEARTBEAT_INTERVAL_MS: i64 = 10 * 60 * 1000;
const SEQUENCES_PER_MS: i64 = 1 << 16;

pub(in crate::executor) struct Outbox {
    plan: Arc<PhysicalPlan>,
    stage: Stage,
    /// The stage's output for each shuffle that it sends.
    outputs: BTreeMap<usize, usize>,
    /// Encoded rows, by shuffle and then by receiver.
    buffers: BTreeMap<usize, Vec<Vec<u8>>>,
    known_at: i64,
    sequence: Counter,
    /// Whether changes are waiting for the commit, which a heartbeat must not overtake.
    has_held_changes: bool,
    last_heartbeat_at: Option<i64>,
    /// The progress in each of the last heartbeats.
    sent_progress: Vec<Progress>,
    /// The number of senders in those heartbeats.
    sent_senders: i32,
    demand: Arc<Demand>,
    /// Set if the view advances in steps. Its source tasks then pass their rows on in memory.
    steps: Option<Steps>,
}

impl Outbox {
    pub fn new(
        plan: Arc<PhysicalPlan>,
        stage: Stage,
        outputs: BTreeMap<usize, usize>,
        demand: Arc<Demand>,
        steps: Option<Steps>,
    ) -> Self {
        Self {
            plan,
            stage,
            outputs,
            buffers: BTreeMap::new(),
            known_at: i64::MIN,
            sequence: Counter::new(&SEQUENCE_KEY),
            has_held_changes: false,
            last_heartbeat_at: None,
            sent_progress: Vec::new(),
            sent_senders: 0,
            demand,
            steps,
        }
    }

    /// Buffers rows, and sends the records that become full.
    pub fn add(
        &mut self,
        shuffle: usize,
        batch: &Batch,
        known_at: i64,
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        self.known_at = known_at;
        self.demand.raise(known_at);
        let partitions = self.plan.partitions;
        let mut buffers = self.buffers.remove(&shuffle).unwrap_or_default();
        buffers.resize(partitions as usize, Vec::new());
        let mut key = Vec::new();
        for row in 0..batch.len() {
            let receiver = match &self.plan.shuffles[shuffle].key {
                Some(columns) => {
                    key.clear();
                    batch.write_key(row, columns, &mut key);
                    partition_for(&key, partitions)
                }
                None => context.partition() % partitions,
            };
            let buffer = &mut buffers[receiver as usize];
            write_row(batch, row, buffer);
            if buffer.len() >= RECORD_BYTES {
                self.send_rows(shuffle, receiver, buffer, context)?;
                buffer.clear();
            }
        }
        self.buffers.insert(shuffle, buffers);
        Ok(())
    }

    /// Sends all buffered rows.
    pub fn drain(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        for (shuffle, buffers) in std::mem::take(&mut self.buffers) {
            for (receiver, rows) in (0..).zip(buffers).filter(|(_, rows)| !rows.is_empty()) {
                self.send_rows(shuffle, receiver, &rows, context)?;
            }
        }
        Ok(())
    }

    /// Returns true if any result waits for this stage's progress.
    pub fn is_awaited(&self) -> bool {
        self.outputs.keys().any(|shuffle| self.needs_progress(*shuffle))
    }

    /// Returns true if a receiver may be waiting for a source task to confirm more of its input.
    pub fn owes_completeness(&self, now: i64) -> bool {
        let complete_at = Progress::lowest(&self.sent_progress).complete_at;
        self.stage != Stage::Main && self.is_awaited() && self.demand.exceeds(complete_at, now)
    }

    /// Tells all receivers the dataflow's progress, if any needs it and a heartbeat is due.
    pub fn send_heartbeats(
        &mut self,
        dataflow: &Dataflow,
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        assert!(self.buffers.is_empty(), "progress must not overtake the rows that it covers");
        let plan = &self.plan;
        if self.heartbeat_shuffles().next().is_none() {
            return Ok(());
        }
        let senders = match self.stage {
            Stage::Source(_) => context.partition_count(0)?,
            Stage::Main => plan.partitions,
        };
        let now = context.now();
        let progress = |shuffle: &usize| dataflow.progress(plan.shuffles[*shuffle].sender);
        let progress: Vec<_> = self.heartbeat_shuffles().map(progress).collect();
        let interval_ms = if self.is_awaited() {
            if !self.owes_completeness(now) && !self.has_news(&progress, senders) {
                return Ok(());
            }
            let pairs = i64::from(senders) * i64::from(plan.partitions);
            let has_advanced = plan.uses_watermark() && self.advances_watermark(&progress);
            let min_ms =
                if has_advanced { WATERMARK_INTERVAL_MIN_MS } else { HEARTBEAT_INTERVAL_MIN_MS };
            pairs.clamp(min_ms, HEARTBEAT_INTERVAL_MAX_MS)
        } else {
            self.last_heartbeat_at.get_or_insert(now);
            if !self.demand.is_active(now) {
                return Ok(());
            }
            CLEANUP_HEARTBEAT_INTERVAL_MS
        };
        if self.last_heartbeat_at.is_some_and(|last| (last..last + interval_ms).contains(&now)) {
            return Ok(());
        }
        for (shuffle, &progress) in self.heartbeat_shuffles().zip(&progress) {
            self.demand.raise(progress.known_at);
            for receiver in 0..plan.partitions {
                self.send(*shuffle, receiver, Body::Heartbeat { senders, progress }, context)?;
            }
        }
        self.last_heartbeat_at = Some(now);
        self.sent_progress = progress;
        self.sent_senders = senders;
        Ok(())
    }

    /// Sends a new watermark at once, so that it is committed with the records that caused it.
    pub fn send_watermark(
        &mut self,
        dataflow: &Dataflow,
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        self.drain(context)?;
        let watermark = |id: &usize| dataflow.progress(self.plan.shuffles[*id].sender).watermark;
        let sent = self.sent_progress.iter().map(|progress| progress.watermark);
        if self.is_awaited() && !self.heartbeat_shuffles().map(watermark).eq(sent) {
            self.last_heartbeat_at = None;
        }
        self.send_heartbeats(dataflow, context)
    }

    /// Returns true if the progress differs from the last heartbeats. A source task's completeness
    /// does not count, because it follows the clock.
    fn has_news(&self, progress: &[Progress], senders: i32) -> bool {
        let news = |progress: &Progress| match self.stage {
            Stage::Source(_) => Progress { complete_at: i64::MIN, ..*progress },
            Stage::Main => *progress,
        };
        senders != self.sent_senders
            || !progress.iter().map(news).eq(self.sent_progress.iter().map(news))
    }

    /// Returns true if the progress has a new watermark, or a new confirmation of an idle source.
    fn advances_watermark(&self, progress: &[Progress]) -> bool {
        let position = |progress: &Progress| {
            let is_idle_source = progress.is_idle && self.stage != Stage::Main;
            (progress.watermark, is_idle_source.then_some(progress.complete_at))
        };
        !progress.iter().map(position).eq(self.sent_progress.iter().map(position))
    }

    /// Completes the outbox's part of a commit.
    pub fn commit(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        self.drain(context)?;
        self.has_held_changes = false;
        self.sequence.save(context)
    }

    fn heartbeat_shuffles(&self) -> impl Iterator<Item = &usize> {
        self.outputs.keys().filter(|id| {
            self.needs_progress(**id) || self.plan.shuffles[**id].content == Content::Upserts
        })
    }

    fn needs_progress(&self, shuffle: usize) -> bool {
        self.plan.steps[self.plan.shuffles[shuffle].sender].needs_progress
    }

    fn send_rows(
        &mut self,
        shuffle: usize,
        receiver: i32,
        rows: &[u8],
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        let mut sequence = 0;
        if self.plan.shuffles[shuffle].content == Content::Changes {
            // With the clock as a floor, a task that has lost its state does not reuse numbers.
            let floor = context.now() * SEQUENCES_PER_MS;
            self.sequence.raise(context, floor)?;
            sequence = self.sequence.increment(context)?;
            self.has_held_changes = true;
        }
        let has_backlog = self.stage != Stage::Main && context.backlog(0) > Some(0);
        let body = Body::Rows { sequence, known_at: self.known_at, has_backlog, rows };
        self.send(shuffle, receiver, body, context)
    }

    fn send(
        &self,
        shuffle: usize,
        receiver: i32,
        body: Body<'_>,
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        let has_rows = matches!(body, Body::Rows { .. });
        let message = Message { shuffle, sender: context.partition(), body }.encode();
        match &self.steps {
            Some(steps) if self.stage == Stage::Main => steps.lock().on_shuffled(),
            Some(steps) => {
                let is_handed = steps.lock().hand(receiver, message);
                assert!(is_handed || !has_rows, "a view reads only while all of its tasks run");
                return Ok(());
            }
            None => {}
        }
        let record = OutputRecord {
            partition: Some(receiver),
            partition_by: None,
            key: None,
            value: Some(message),
            timestamp: context.now(),
            headers: Vec::new(),
        };
        let output = self.outputs[&shuffle];
        let has_changes = self.plan.shuffles[shuffle].content == Content::Changes;
        let is_sent = if has_changes && self.has_held_changes {
            context.send_with_state(output, record)?
        } else {
            context.send(output, record, None)?
        };
        assert!(is_sent, "repartition topics have no gates");
        Ok(())
    }
}
