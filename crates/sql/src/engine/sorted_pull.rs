//! Answers `ORDER BY … LIMIT` from a view's state, for a server that does not run the view.

use std::sync::Arc;

use ottla_streams_core::Result;

use super::PullQuery;
use crate::batch::{BatchBuilder, ROWS_MAX};
use crate::budget::MemoryBudget;
use crate::datum::Row;
use crate::executor::collect::Collector;
use crate::executor::{StoredRow, ViewRows};
use crate::row::ResultRow;
use crate::standard::Plan;

/// The highest sum of `OFFSET` and `LIMIT` for which the sorted rows are returned at once.
const SORTED_ROWS_MAX: usize = 10_000;

/// The `ORDER BY`, `OFFSET` and `LIMIT` clauses of a pull query.
pub(super) struct Sorting {
    plan: Plan,
    budget: Arc<MemoryBudget>,
}

impl Sorting {
    /// Returns `None` if the result can be large.
    pub fn new(plan: &Plan, budget: Arc<MemoryBudget>) -> Option<Self> {
        let is_small = plan.limit?.saturating_add(plan.offset) <= SORTED_ROWS_MAX;
        is_small.then(|| Self { plan: plan.clone(), budget })
    }
}

impl PullQuery {
    /// Returns true if the result must come from [`sorted_rows`](Self::sorted_rows).
    pub fn is_sorted(&self) -> bool {
        self.sorting.is_some()
    }

    /// Returns the whole result of a query that [is sorted](Self::is_sorted).
    pub fn sorted_rows(&self, rows: &ViewRows) -> Result<Vec<Row>> {
        let Sorting { plan, budget } = self.sorting.as_deref().expect("the query is sorted");
        let mut collector = Collector::new(plan, budget.reserve());
        let mut sorted = Vec::new();
        let mut output = |group: Vec<ResultRow>| {
            sorted.extend(group.into_iter().map(|row| row.columns));
            Ok(())
        };
        let result_row = |StoredRow { key, values, time_ms }: &StoredRow| {
            self.result_row(&self.materialization.row(key, None, values, *time_ms)?)
        };
        let mut cursor = rows.read(&self.selection)?;
        while !collector.has_reached_limit()
            && let Some(chunk) = cursor.next_chunk(collector.received())?
        {
            for part in chunk.chunks(ROWS_MAX) {
                let mut batch = BatchBuilder::new(&plan.result().columns);
                for row in part.iter().filter_map(result_row) {
                    row.into_iter().for_each(|value| batch.push(value));
                    batch.end_row(1, 0);
                }
                collector.add(&batch.finish(), &mut output)?;
            }
        }
        collector.finish(&mut output)?;
        Ok(sorted)
    }
}
