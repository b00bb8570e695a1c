//! Ranks the rows of each window's partitions, and emits them once the window is complete.
//!
//! Rows have the same positions as in a continuous [`rank`](super::rank). The [`Top`] returns a
//! partition's last row first, and a partition may not fit into memory. So the rows of a complete
//! partition move to a queue that is ordered by row number, and are emitted from there.
//!
//! # Stored encoding
//!
//! | Prefix | Content |
//! |---|---|
//! | 0 | the [`Watermark`] |
//! | 1 | a [`TimeQueue`] of the partition keys, by the end of their window |
//! | 2 | the [`Top`] |
//! | 3 | a [`TimeQueue`] of the first partition's [`RankedRow`]s, by row number |

use std::sync::Arc;

use ottla_streams_core::Result;

use super::changes::Output;
use super::rank::top::{Counts, RankedRow, Top};
use super::rank::write_position;
use super::timed::{Budget, TimeQueue, Watermark};
use crate::batch::Batch;
use crate::datum::Datum;
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::standard::plan::{Node, Rank, TimeColumn};

/// Returns the operator for a ranking whose partition columns include the time column.
pub(crate) fn window_rank(rank: &Rank, time: TimeColumn, output: &Node) -> OperatorFactory {
    let rank = rank.clone();
    let columns = output.columns.clone();
    Arc::new(move || {
        Box::new(WindowRank {
            rank: rank.clone(),
            time,
            watermark: Watermark::new(0),
            partitions: TimeQueue::new(1),
            top: Top::without_moves(2),
            numbered: TimeQueue::new(3),
            output: Output::new(&columns),
        })
    })
}

struct WindowRank {
    rank: Rank,
    time: TimeColumn,
    watermark: Watermark,
    partitions: TimeQueue,
    top: Top,
    numbered: TimeQueue,
    output: Output,
}

impl Operator for WindowRank {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let limit = i64::try_from(self.rank.limit).unwrap_or(i64::MAX);
        let mut partition = Vec::new();
        let mut position = Vec::new();
        let mut value = Vec::new();
        for row in 0..batch.len() {
            let Some(window_end) = self.watermark.admit(context, self.time, &batch, row)? else {
                continue;
            };
            partition.clear();
            batch.write_key(row, &self.rank.partition, &mut partition);
            let time = batch.times[row];
            for copy in 0..batch.weights[row].min(limit) {
                let Counts { rows, arrivals } = self.top.counts(context, &partition)?;
                write_position(&self.rank, &batch, row, &[time, arrivals], &mut position);
                if rows == 0 {
                    self.partitions.push(context, window_end, &partition)?;
                } else if rows >= limit {
                    if !self.top.precedes_last(context, &partition, &position)? {
                        break;
                    }
                    self.top.remove_last(context, &partition, time)?;
                }
                let counts = Counts { rows: limit.min(rows + 1), arrivals: arrivals + 1 };
                self.top.set_counts(context, &partition, counts)?;
                RankedRow { time, number: 0, values: &[] }.encode(&mut value);
                batch.write_row(row, &mut value);
                self.top.insert(context, &partition, &position, &value, time)?;
                if copy > 0 {
                    context.check_limits(self.memory_bytes())?;
                }
            }
        }
        Ok(())
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        let frontier = self.time.frontier(self.watermark.raise(context, inputs[0].watermark)?);
        let mut budget = Budget::default();
        while !budget.is_spent()
            && let Some((_, partition)) = self.partitions.pop_before(context, frontier)?
        {
            self.number_rows(context, &partition, &mut budget)?;
            self.emit_numbered(context, &mut budget)?;
            if budget.is_spent() {
                self.partitions.put_back(&partition);
            }
        }
        self.output.emit(context)?;
        Ok(budget.is_spent())
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.watermark.save(state)?;
        self.partitions.save(state)?;
        self.top.save(state)?;
        self.numbered.save(state)
    }

    fn evict(&mut self) {
        self.partitions.evict();
        self.top.evict();
        self.numbered.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.partitions.memory_bytes() + self.top.memory_bytes() + self.numbered.memory_bytes()
    }
}

impl WindowRank {
    fn number_rows(
        &mut self,
        state: &mut dyn State,
        partition: &[u8],
        budget: &mut Budget,
    ) -> Result<()> {
        let mut counts = self.top.counts(state, partition)?;
        while !budget.is_spent()
            && let Some((_, value)) = self.top.remove_last(state, partition, 0)?
        {
            budget.spend(value.len());
            self.numbered.push(state, counts.rows, value)?;
            counts.rows -= 1;
        }
        self.top.set_counts(state, partition, counts)
    }

    fn emit_numbered(&mut self, context: &mut dyn Context, budget: &mut Budget) -> Result<()> {
        while !budget.is_spent()
            && let Some((number, value)) = self.numbered.pop_before(context, i64::MAX)?
        {
            budget.spend(value.len());
            let row = RankedRow::decode(&value)?;
            self.output.rows.push_encoded(row.values)?;
            if self.rank.has_number {
                self.output.rows.push(Datum::Bigint(number));
            }
            self.output.rows.end_row(1, row.time);
            self.output.emit_if_full(context)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ottla_sim_support::{SeedGuard, SimRng, seeds};

    use super::*;
    use crate::executor::operators::table_testing::{Change, Driver};
    use crate::executor::operators::timed::testing::{
        KEY, TIME, VALUE, WIDTH, advance_with_restarts, check_against_model, stream, time_column,
    };
    use crate::rules::Collation;
    use crate::standard::plan::SortKey;

    fn lowest(limit: usize) -> Rank {
        let order = vec![SortKey {
            column: VALUE,
            is_descending: false,
            has_highest_nulls: false,
            collation: Collation::Utf16,
        }];
        Rank {
            partition: vec![KEY, TIME],
            order,
            limit,
            ties: Vec::new(),
            prefers_later: false,
            has_number: true,
        }
    }

    fn model(rank: &Rank, mut rows: Vec<Change>) -> Vec<Change> {
        let mut result = Vec::new();
        while let Some((first, ..)) = rows.first().cloned() {
            let is_member = |(row, ..): &mut Change| row[..=KEY] == first[..=KEY];
            let mut partition: Vec<_> = rows.extract_if(.., is_member).collect();
            partition.sort_by_key(|(.., timestamp)| *timestamp);
            if rank.prefers_later {
                partition.reverse();
            }
            partition.sort_by_key(|(row, ..)| row[VALUE]);
            for (number, mut change) in (1..).zip(partition).take(rank.limit) {
                change.0.extend(rank.has_number.then_some(number));
                result.push(change);
            }
        }
        result
    }

    #[test]
    fn random_rows_match_a_full_sort_and_leave_only_the_watermark() {
        for seed in seeds(60) {
            let _guard = SeedGuard(seed);
            let rng = SimRng::new(seed);
            let time = time_column(rng.between(-1, 3));
            let rank = Rank {
                prefers_later: rng.one_in(2),
                has_number: rng.one_in(2),
                ..lowest(rng.pick(&[0, 1, 2, 5, usize::MAX]))
            };
            let output = stream(WIDTH + usize::from(rank.has_number));
            let mut driver = Driver::new(window_rank(&rank, time, &output));
            check_against_model(&mut driver, &rng, time, true, |rows| model(&rank, rows));
            assert_eq!(driver.stored_entries(), 1);
        }
    }

    #[test]
    fn a_large_partition_is_emitted_in_order_across_restarts() {
        let rank = lowest(usize::MAX);
        let mut driver = Driver::new(window_rank(&rank, time_column(0), &stream(WIDTH + 1)));
        let row = |id: i64| (vec![5, id / 17_000, -id, id], 1, 4);
        let rows: Vec<_> = (0..17_010).map(row).collect();
        driver.send(0, rows.clone());
        assert!(advance_with_restarts(&mut driver, 6) > 2);
        assert_eq!(driver.output(), model(&rank, rows));
        assert_eq!(driver.stored_entries(), 1);
    }
}
