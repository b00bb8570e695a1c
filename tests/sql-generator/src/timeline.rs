//! The input of a query with event time, and the watermarks that it leads to.
//!
//! No record is late, however the tasks are scheduled. Its time is at most the watermark delay below
//! all earlier times in its partition and, if partitions can become idle, in all other partitions.
//! The input ends with *closing records*, whose watermark makes all earlier results final.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::ops::RangeInclusive;

use ottla_sim_support::SimRng;

use crate::case::Case;
use crate::compare::compare_rows;
use crate::construct::Construct;
use crate::oracle::Oracle;
use crate::query::Query;
use crate::random::Choices;
use crate::source::{Kind, Record, START_MS};

/// The time of the first closing record.
pub const END_MS: i64 = 2 * START_MS;
/// Most times are multiples of this, so that they often fall exactly on a bound.
const STEP_MS: i64 = 250;
/// The number of steps in the longest gap of a session.
const GAP_STEPS_MAX: i64 = 16;

/// How a query depends on the watermark, if it has `EMIT FINAL`.
#[derive(Clone, Copy)]
pub struct Timing {
    pub delay_ms: i64,
    /// `None` if partitions never become idle.
    pub idle_ms: Option<i64>,
    /// The number of operators that use the watermark.
    pub operators: usize,
    /// Whether every stream row must pass one of these operators to affect the result.
    pub drops_late_rows: bool,
}

impl Timing {
    /// Returns true if all streams feed the only operator.
    fn has_one_watermark(self) -> bool {
        self.operators == 1 && self.drops_late_rows
    }

    /// Returns bounds for all operators' watermarks, once the query has settled after `records`.
    pub fn watermarks(self, query: &Query, records: &[Record]) -> RangeInclusive<i64> {
        let combine = if self.idle_ms.is_some() { i64::max } else { i64::min };
        let stream_time = |source: usize| {
            let partition_time = |partition| {
                let rows = records.iter().filter(|record| {
                    record.source == source
                        && record.partition == Some(partition)
                        && record.value.is_some()
                });
                rows.map(|record| record.timestamp).fold(0, i64::max)
            };
            (0..query.sources[source].partitions).map(partition_time).reduce(combine)
        };
        let times: BTreeSet<_> = query.streams().filter_map(stream_time).collect();
        let [lowest, highest] =
            [times.first(), times.last()].map(|time| time.unwrap_or(&END_MS) - self.delay_ms);
        if self.has_one_watermark() {
            combine(lowest, highest)..=combine(lowest, highest)
        } else {
            lowest..=highest
        }
    }

    /// Generates a record for each source index in `turns`, and the closing records.
    pub fn records(self, rng: &SimRng, query: &Query, mut turns: Vec<usize>) -> Vec<Record> {
        let has_lookup = query.uses(&[Construct::SourceLookup, Construct::SubqueryLookup]);
        // A row that is out of order can see a later table, unless the tables no longer change.
        let has_tables_first =
            has_lookup && (query.uses(&[Construct::UntimedLookup]) || rng.one_in(2));
        if has_tables_first {
            turns.sort_by_key(|index| query.sources[*index].kind == Kind::Stream);
        }
        let is_ordered = has_lookup && !has_tables_first || query.uses(&[Construct::RankWithTies]);
        let mut highest = START_MS;
        let mut table_time = 0;
        let mut used = BTreeSet::new();
        let mut records = Vec::new();
        for index in turns {
            let source = &query.sources[index];
            let mut time = (highest / STEP_MS + rng.pick(&[1, 1, 2, 2, 4])) * STEP_MS;
            if source.kind == Kind::Table {
                table_time = time;
            } else if !is_ordered {
                let earliest = (highest - self.delay_ms).max(table_time + 1);
                time = match rng.below(8) {
                    0 | 1 => earliest,
                    2 => highest - STEP_MS * rng.between(0, self.delay_ms / STEP_MS),
                    3 => time + rng.pick(&[-1, 1]),
                    _ => time,
                }
                .max(earliest);
            }
            while query.uses(&[Construct::UniqueTimes]) && !used.insert((index, time)) {
                time += 1;
            }
            highest = highest.max(time);
            records.push(source.record(rng, index, time));
        }
        records.extend(self.closing_records(rng, query));
        if self.idle_ms.is_none() && !is_ordered && rng.one_in(2) {
            return with_lagging_partitions(rng, query, records);
        }
        records
    }

    /// Leaves out the partitions and streams that can become idle instead.
    fn closing_records(self, rng: &SimRng, query: &Query) -> Vec<Record> {
        let partitions = if self.idle_ms.is_some() { 1 } else { usize::MAX };
        let streams = if self.has_one_watermark() { partitions } else { usize::MAX };
        let mut records = Vec::new();
        for index in rng.sample(query.streams(), streams) {
            let source = &query.sources[index];
            for (time, partition) in (END_MS..).zip(rng.sample(0..source.partitions, partitions)) {
                let mut candidates = iter::repeat_with(|| source.record(rng, index, time));
                let row = candidates.find(|record| record.value.is_some());
                records.extend(row.map(|row| Record { partition: Some(partition), ..row }));
            }
        }
        records
    }
}

impl Case {
    /// Generates records that are just behind the watermark after the first `count` records. Each
    /// would change a closed session, so the query must drop it.
    pub fn late_session_records(&self, rng: &SimRng, count: usize) -> Vec<Record> {
        let query = &self.query;
        // Each record must reach the sessions only once.
        let is_suitable = query.uses(&[Construct::Session])
            && !query.uses(&[Construct::StreamUnion, Construct::ReusedName]);
        let timing =
            query.final_timing().filter(|timing| is_suitable && timing.has_one_watermark());
        let Some((timing, source)) = timing.zip(query.streams().next()) else { return Vec::new() };
        let records = &self.records[..count];
        let watermark = *timing.watermarks(query, records).start();
        if watermark <= START_MS || query.reads_tables() {
            return Vec::new();
        }
        let result = |records: &[Record]| Oracle::new(query, records).continuous(watermark);
        let closed = result(records);
        (1..=GAP_STEPS_MAX)
            .map(|steps| query.sources[source].record(rng, source, watermark - steps * STEP_MS))
            .filter(|record| {
                let rows = result(&[records, std::slice::from_ref(record)].concat());
                compare_rows(&rows, &closed).is_err()
            })
            .collect()
    }
}

/// Postpones the records of some streams and partitions.
fn with_lagging_partitions(rng: &SimRng, query: &Query, records: Vec<Record>) -> Vec<Record> {
    let lag = || rng.pick(&[0, 0, 0, 5, 20, records.len()]);
    let mut lags = BTreeMap::new();
    for index in query.streams() {
        let stream_lag = lag();
        for partition in 0..query.sources[index].partitions {
            lags.insert((index, Some(partition)), stream_lag + lag());
        }
    }
    let mut records: Vec<_> = records.into_iter().enumerate().collect();
    records.sort_by_key(|(position, record)| {
        position + lags.get(&(record.source, record.partition)).unwrap_or(&0)
    });
    records.into_iter().map(|(_, record)| record).collect()
}
