//! Emits the earliest row of each partition when the frontier has passed it.
//!
//! A row is a *candidate* if it is earlier than all rows that its partition has had. A candidate is
//! emitted if it is still the earliest when the frontier passes it. Any earlier row is late from
//! then on, so a partition's entry need not record that its row was emitted. If a candidate is behind
//! the frontier and its partition has no row yet, it is emitted at once.
//!
//! # Stored encoding
//!
//! | Prefix | Content |
//! |---|---|
//! | 0 | the [`Watermark`] |
//! | 1 | a [`TimeQueue`] of candidates: timestamp (varint), partition key (4-byte length), row |
//! | 2 | the earliest time for each partition key, as eight big-endian bytes |

use std::sync::Arc;

use ottla_streams_core::Result;

use super::changes::Output;
use super::timed::{Budget, TimeQueue, Watermark, row_time, units_per_ms};
use crate::batch::Batch;
use crate::datum::Datum;
use crate::executor::entries::{Entries, Entry, malformed_state};
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::standard::plan::{Node, Rank, TimeColumn};
use crate::stored::{read_bytes, read_varint, write_bytes, write_varint};

/// Returns the operator that keeps the first row of each partition. A tie goes to the row that
/// arrived first.
pub(crate) fn first_row(rank: &Rank, time: TimeColumn, output: &Node) -> OperatorFactory {
    let rank = rank.clone();
    let columns = output.columns.clone();
    Arc::new(move || {
        Box::new(FirstRow {
            rank: rank.clone(),
            time,
            units_per_ms: units_per_ms(time, &columns),
            watermark: Watermark::new(0),
            candidates: TimeQueue::new(1),
            earliest: Entries::new(2),
            output: Output::new(&columns),
        })
    })
}

struct FirstRow {
    rank: Rank,
    time: TimeColumn,
    /// The stored times have the units of the time column.
    units_per_ms: i64,
    watermark: Watermark,
    candidates: TimeQueue,
    earliest: Entries<Earliest>,
    output: Output,
}

impl FirstRow {
    /// Completes the output row whose input columns have been pushed.
    fn end_row(&mut self, timestamp: i64, context: &mut dyn Context) -> Result<()> {
        if self.rank.has_number {
            self.output.rows.push(Datum::Bigint(1));
        }
        self.output.rows.end_row(1, timestamp);
        self.output.emit_if_full(context)
    }
}

impl Operator for FirstRow {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let watermark = self.watermark.get(context)?;
        let frontier = self.time.frontier(watermark).saturating_mul(self.units_per_ms);
        let mut partition = Vec::new();
        let mut candidate = Vec::new();
        for row in 0..batch.len() {
            let time = row_time(self.time, &batch, row);
            partition.clear();
            batch.write_key(row, &self.rank.partition, &mut partition);
            match self.earliest.get(context, &partition)?.0 {
                Some(earliest) if earliest <= time => continue,
                Some(earliest) if earliest < frontier => {
                    context.report_late(
                        batch.weights[row],
                        time.div_euclid(self.units_per_ms),
                        watermark,
                    );
                    continue;
                }
                _ => self.earliest.change(context, &partition)?.0 = Some(time),
            }
            if time < frontier {
                self.output.rows.push_columns(&batch, row);
                self.end_row(batch.times[row], context)?;
                continue;
            }
            candidate.clear();
            write_varint(batch.times[row], &mut candidate);
            write_bytes(&partition, &mut candidate);
            batch.write_row(row, &mut candidate);
            self.candidates.push(context, time, &candidate)?;
        }
        self.output.emit(context)
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        let frontier = self.time.frontier(self.watermark.raise(context, inputs[0].watermark)?);
        let frontier = frontier.saturating_mul(self.units_per_ms);
        let mut budget = Budget::default();
        while !budget.is_spent()
            && let Some((time, candidate)) = self.candidates.pop_before(context, frontier)?
        {
            budget.spend(candidate.len());
            let mut rest = &candidate[..];
            let timestamp = read_varint(&mut rest).ok_or_else(malformed_state)?;
            let partition = read_bytes(&mut rest).ok_or_else(malformed_state)?;
            if self.earliest.get(context, partition)?.0 == Some(time) {
                self.output.rows.push_encoded(rest)?;
                self.end_row(timestamp, context)?;
            }
        }
        self.output.emit(context)?;
        Ok(budget.is_spent())
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.watermark.save(state)?;
        self.candidates.save(state)?;
        self.earliest.save(state)
    }

    fn evict(&mut self) {
        self.candidates.evict();
        self.earliest.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.candidates.memory_bytes() + self.earliest.memory_bytes()
    }
}

/// The lowest time of a partition's rows.
#[derive(Default)]
struct Earliest(Option<i64>);

impl Entry for Earliest {
    fn decode(bytes: &[u8]) -> Option<Self> {
        Some(Self(Some(i64::from_be_bytes(bytes.try_into().ok()?))))
    }

    fn save(&mut self, state: &mut dyn State, key: &[u8]) -> Result<()> {
        state.put(key, self.0.map(i64::to_be_bytes).as_ref().map(|bytes| &bytes[..]))
    }

    fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    fn heap_bytes(&self) -> usize {
        0
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ottla_sim_support::{SeedGuard, SimRng, seeds};

    use super::*;
    use crate::executor::operators::table_testing::Driver;
    use crate::executor::operators::timed::testing::{
        KEY, WIDTH, advance_with_restarts, check_against_model, stream, time_column,
    };

    fn driver(time: TimeColumn, has_number: bool) -> Driver {
        let partition = vec![KEY];
        let rank = Rank {
            partition,
            order: vec![],
            limit: 1,
            ties: Vec::new(),
            prefers_later: false,
            has_number,
        };
        Driver::new(first_row(&rank, time, &stream(WIDTH + usize::from(has_number))))
    }

    #[test]
    fn random_rows_match_a_full_sort_and_leave_one_entry_per_key() {
        for seed in seeds(60) {
            let _guard = SeedGuard(seed);
            let rng = SimRng::new(seed);
            let time = time_column(rng.between(-1, 3));
            let has_number = rng.one_in(2);
            let mut driver = driver(time, has_number);
            let mut keys = BTreeSet::new();
            check_against_model(&mut driver, &rng, time, false, |mut rows| {
                rows.retain(|(row, ..)| keys.insert(row[KEY]));
                for (row, ..) in &mut rows {
                    row.extend(has_number.then_some(1));
                }
                rows
            });
            assert_eq!(driver.stored_entries(), keys.len() + 1);
        }
    }

    #[test]
    fn many_rows_are_emitted_in_several_calls() {
        let mut driver = driver(time_column(0), false);
        let rows: Vec<_> = (0..17_000).map(|key| (vec![5, key, 0, 0], 1, 5)).collect();
        driver.send(0, rows.clone());
        assert!(advance_with_restarts(&mut driver, 6) > 1);
        assert_eq!(driver.output(), rows);
    }
}
