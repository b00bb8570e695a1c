//! Feeds the records and the progress of a source topic into a dataflow.

use std::collections::BTreeMap;

use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::Confirmation;
use ottla_streams_core::{Error, ErrorKind, Result};

use super::dataflow::{Dataflow, Host};
use super::operators::latest::IN_ORDER;
use super::physical::{PhysicalPlan, StepId};
use super::progress::{Frontier, PartitionClock, Progress};
use super::source::SourceReader;
use crate::dropped_rows::DroppedRows;
use crate::environment::QueryEnvironment;
use crate::expression::reserve_values;
use crate::parser::syntax::SourceKind;
use crate::processing_errors::{ErrorReporter, ProcessingError, RecordLocation};
use crate::standard::plan::QueryForm;

/// The scans of a topic, for the partitions that one dataflow reads.
#[derive(Clone)]
pub(super) struct TopicInput {
    scans: Vec<ScanInput>,
    /// Whether a time advances the watermark only when the wall clock has reached it.
    awaits_future_times: bool,
    /// Each partition's last confirmation. Without a confirmation, the backlog alone decides.
    pub confirmations: BTreeMap<i32, Confirmation>,
    /// Whether a confirmation covers only processed records, so that the backlog does not matter.
    pub trusts_confirmations: bool,
    /// Whether the records are a view's changes since the rows that the query has loaded from its state.
    pub follows_state: bool,
}

#[derive(Clone)]
struct ScanInput {
    step: StepId,
    kind: SourceKind,
    reader: SourceReader,
    idle_ms: i64,
    delay_ms: i64,
    clocks: BTreeMap<i32, PartitionClock>,
    frontier: Frontier,
}

impl TopicInput {
    pub fn new(plan: &PhysicalPlan, topic: &str, environment: &QueryEnvironment) -> Result<Self> {
        let mut scans = Vec::new();
        for (step, scan) in plan.scans(topic) {
            let declared_delay_ms = scan.source.watermark_delay_ms;
            let reader = SourceReader::new(scan, plan.fails_rows, environment)?;
            scans.push(ScanInput {
                step,
                kind: scan.source.kind,
                reader: reader.with_skipped_times(plan.skipped_times),
                idle_ms: declared_delay_ms.map_or(plan.idle_ms, |_| plan.declared_idle_ms),
                delay_ms: declared_delay_ms.unwrap_or(plan.delay_ms),
                clocks: BTreeMap::new(),
                frontier: Frontier::default(),
            });
        }
        Ok(Self {
            scans,
            awaits_future_times: plan.form == QueryForm::Final,
            confirmations: BTreeMap::new(),
            trusts_confirmations: false,
            follows_state: false,
        })
    }

    /// Returns `Table` if any scan reads the topic as a table, which needs all its records.
    pub fn kind(&self) -> SourceKind {
        let has_table = self.scans.iter().any(|scan| scan.kind == SourceKind::Table);
        if has_table { SourceKind::Table } else { SourceKind::Stream }
    }

    /// Adds a partition that has been read up to this event time, unless it is already known.
    pub fn add_partition(&mut self, partition: i32, time: i64) {
        for scan in &mut self.scans {
            scan.clocks.entry(partition).or_insert_with(|| PartitionClock::new(time));
        }
    }

    /// Adds the partitions below `count`, and removes all others.
    pub fn set_partitions(&mut self, count: i32) {
        for scan in &mut self.scans {
            scan.clocks.retain(|partition, _| *partition < count);
        }
        (0..count).for_each(|partition| self.add_partition(partition, -1));
    }

    /// Returns the event time that all scans have reached in all partitions, or -1.
    pub fn time(&self) -> i64 {
        let clocks = self.scans.iter().flat_map(|scan| scan.clocks.values());
        clocks.map(|clock| clock.progress.watermark).min().unwrap_or(-1)
    }

    /// Returns true if a partition seems idle, but its leader has not confirmed that yet.
    pub fn has_unconfirmed_idleness(&self) -> bool {
        let mut clocks = self.scans.iter().flat_map(|scan| scan.clocks.values());
        clocks.any(PartitionClock::has_unconfirmed_idleness)
    }

    /// Processes records of one partition, which `backlog` more records follow.
    pub fn read(
        &mut self,
        records: &[InputRecord],
        backlog: Option<i64>,
        now: i64,
        dataflow: &mut Dataflow,
        host: &mut dyn Host,
    ) -> Result<()> {
        let Some((first, last)) = records.first().zip(records.last()) else { return Ok(()) };
        for scan in &mut self.scans {
            let mut batch = scan.reader.read(records, now, &mut |failure| host.fail(failure))?;
            reserve_values(batch.memory_bytes())
                .map_err(|error| Error::new(ErrorKind::Streams, error))?;
            if scan.kind == SourceKind::Table {
                // The next operator needs the partition to decide which row is the latest.
                let origin =
                    if self.follows_state { IN_ORDER } else { last.partition.cast_unsigned() };
                batch.origins = vec![origin; batch.len()];
            }
            let clock =
                scan.clocks.entry(last.partition).or_insert_with(|| PartitionClock::new(-1));
            let passed = self.awaits_future_times.then(|| [clock.future.pass(&batch.times, now)]);
            let times = passed.as_ref().map_or(&batch.times[..], |passed| passed);
            clock.on_records(times, first.offset..last.offset + 1, backlog, now);
            dataflow.push(scan.step, batch, clock.progress.known_at, host)?;
        }
        Ok(())
    }

    /// Updates the dataflow's progress from the backlog of each partition.
    pub fn tick(
        &mut self,
        backlog: &dyn Fn(i32) -> Option<i64>,
        now: i64,
        dataflow: &mut Dataflow,
    ) {
        for scan in &mut self.scans {
            let mut parts = Vec::with_capacity(scan.clocks.len());
            for (partition, clock) in &mut scan.clocks {
                let confirmation = self.confirmations.get(partition).copied();
                clock.on_tick(backlog(*partition), confirmation, scan.idle_ms, now);
                clock.progress.watermark =
                    clock.progress.watermark.max(clock.future.pass(&[], now));
                let watermark = clock.progress.watermark.saturating_sub(scan.delay_ms);
                let complete_at = match confirmation {
                    Some(confirmation) if self.trusts_confirmations => confirmation.complete_at,
                    Some(confirmation) => confirmation.complete_at.min(clock.progress.complete_at),
                    None => clock.progress.complete_at,
                };
                parts.push(Progress { watermark, complete_at, ..clock.progress });
            }
            dataflow.set_progress(scan.step, scan.frontier.combine(&parts));
        }
    }
}

/// Writes an error to the processing log, with the location of the row's record if it is known.
pub(super) fn report_row(
    reporting: Option<&(String, ErrorReporter)>,
    records: &[InputRecord],
    origin: Option<u32>,
    message: &str,
    dropped: Option<DroppedRows>,
) {
    let Some((query, reporter)) = reporting else { return };
    let record = origin.and_then(|origin| records.get(origin as usize));
    let location = record.map(|record| RecordLocation {
        topic: None,
        partition: record.partition,
        offset: record.offset,
    });
    reporter(ProcessingError::new(query, message.to_owned(), location, dropped));
}
