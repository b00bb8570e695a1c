//! Turns a query's weighted rows into the rows for its client: `ORDER BY`, `OFFSET` and `LIMIT`.
//!
//! Rows pass through at once, unless a one-time query sorts them. Such
//! rows are held in an ordered map, in which equal rows share an entry. Rows with equal sort keys are
//! ordered by their encoding, so the pages of a result do not depend on the order of the fetches.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use ottla_streams_core::{Error, ErrorKind, Result};

use super::local::reserve;
use crate::batch::Batch;
use crate::budget::Reservation;
use crate::datum::{Datum, Row};
use crate::row::{ResultRow, RowOutput};
use crate::standard::{Plan, QueryMode, SortKey};
use crate::stored;

/// Maximum number of rows in one call to the output.
const GROUP_ROWS_MAX: usize = 1024;
/// The size at which a group of rows is passed to the output.
const GROUP_BYTES: usize = 256 << 10;
/// A held row's share of the map's nodes and of the allocator's overhead.
const ENTRY_OVERHEAD_BYTES: usize = 80;

/// The last step of a push query or a one-time query.
pub(crate) struct Collector {
    /// The columns that the client receives.
    selected: Vec<usize>,
    /// The columns that keep their values in a tombstone.
    key: Vec<usize>,
    held: Option<HeldRows>,
    page: Page,
    memory: Reservation,
    received: usize,
}

/// Rows that cannot be sent before the input ends.
struct HeldRows {
    order: Vec<SortKey>,
    /// Keyed by the sort key, followed by the selected values.
    rows: BTreeMap<Box<[u8]>, HeldRow>,
    /// The number of leading rows that can become part of the result.
    needed: i64,
    /// The sum of all weights.
    count: i64,
    bytes: usize,
}

struct HeldRow {
    sort_key_len: usize,
    weight: i64,
}

/// Applies `OFFSET` and `LIMIT`, and groups the remaining rows.
struct Page {
    rows_to_skip: usize,
    rows_left: usize,
    group: Vec<ResultRow>,
    group_bytes: usize,
}

impl Collector {
    pub fn new(plan: &Plan, memory: Reservation) -> Self {
        let limit = plan.limit.unwrap_or(usize::MAX);
        let must_hold = plan.mode == QueryMode::OneTime && !plan.order.is_empty();
        let needed = plan.offset.saturating_add(limit);
        Self {
            selected: (0..plan.selected).collect(),
            key: match &plan.result().key {
                _ if plan.has_opaque_key() => (0..plan.selected).collect(),
                key => key.clone().unwrap_or_default(),
            },
            held: must_hold.then(|| HeldRows {
                order: plan.order.clone(),
                rows: BTreeMap::new(),
                needed: i64::try_from(needed).unwrap_or(i64::MAX),
                count: 0,
                bytes: 0,
            }),
            page: Page {
                rows_to_skip: plan.offset,
                rows_left: limit,
                group: Vec::new(),
                group_bytes: 0,
            },
            memory,
            received: 0,
        }
    }

    /// Returns true if no further row can be part of the result.
    pub fn has_reached_limit(&self) -> bool {
        self.page.rows_left == 0
    }

    /// Returns the number of rows that have been added, without their copies.
    pub fn received(&self) -> usize {
        self.received
    }

    pub fn add(&mut self, batch: &Batch, output: &mut RowOutput<'_>) -> Result<()> {
        self.received += batch.len();
        let values = batch.select(&self.selected);
        if let Some(held) = &mut self.held {
            held.add(batch, &values);
            return reserve(&self.memory, held.bytes);
        }
        for (index, weight) in batch.weights.iter().enumerate() {
            let row = || {
                if *weight < 0 {
                    Ok(tombstone(values.row(index), &self.key))
                } else {
                    Ok(ResultRow { columns: values.row(index), is_tombstone: false })
                }
            };
            self.page.add(weight.saturating_abs(), row, output)?;
        }
        self.page.flush(output)
    }

    /// Emits the held rows.
    pub fn finish(mut self, output: &mut RowOutput<'_>) -> Result<()> {
        for (key, held) in self.held.into_iter().flat_map(|held| held.rows) {
            let row = || {
                let mut bytes = &key[held.sort_key_len..];
                let read = |_| stored::read_value(&mut bytes);
                let columns: Option<Row> = self.selected.iter().map(read).collect();
                let columns = columns.ok_or_else(|| {
                    Error::new(ErrorKind::Serialization, "A result value is nested too deeply.")
                })?;
                Ok(ResultRow { columns, is_tombstone: false })
            };
            self.page.add(held.weight, row, output)?;
        }
        self.page.flush(output)
    }
}

impl HeldRows {
    /// Adds the rows of `batch`, whose selected columns are `values`.
    fn add(&mut self, batch: &Batch, values: &Batch) {
        let mut key = Vec::new();
        for (index, &weight) in batch.weights.iter().enumerate() {
            key.clear();
            batch.write_sort_key(index, &self.order, &mut key);
            if self.count >= self.needed
                && self.rows.last_key_value().is_some_and(|(last, _)| key[..] > last[..])
            {
                continue;
            }
            let sort_key_len = key.len();
            values.write_row(index, &mut key);
            self.count = self.count.saturating_add(weight);
            match self.rows.entry(key[..].into()) {
                Entry::Vacant(entry) => {
                    entry.insert(HeldRow { sort_key_len, weight });
                    self.bytes += key.len() + ENTRY_OVERHEAD_BYTES;
                }
                Entry::Occupied(mut entry) => {
                    entry.get_mut().weight = entry.get().weight.saturating_add(weight);
                }
            }
            self.drop_unneeded();
        }
    }

    fn drop_unneeded(&mut self) {
        while self.count > self.needed
            && let Some(last) = self.rows.last_entry()
            && self.count - last.get().weight >= self.needed
        {
            let (key, row) = last.remove_entry();
            self.count -= row.weight;
            self.bytes -= key.len() + ENTRY_OVERHEAD_BYTES;
        }
    }
}

impl Page {
    /// Adds those copies of a row that are within the page.
    fn add(
        &mut self,
        copies: i64,
        row: impl Fn() -> Result<ResultRow>,
        output: &mut RowOutput<'_>,
    ) -> Result<()> {
        let copies = usize::try_from(copies).unwrap_or(0);
        let skipped = copies.min(self.rows_to_skip);
        self.rows_to_skip -= skipped;
        let taken = (copies - skipped).min(self.rows_left);
        self.rows_left -= taken;
        for _ in 0..taken {
            let row = row()?;
            self.group_bytes += row.columns.iter().map(stored::value_len).sum::<usize>();
            self.group.push(row);
            if self.group.len() == GROUP_ROWS_MAX || self.group_bytes >= GROUP_BYTES {
                self.flush(output)?;
            }
        }
        Ok(())
    }

    fn flush(&mut self, output: &mut RowOutput<'_>) -> Result<()> {
        self.group_bytes = 0;
        if self.group.is_empty() { Ok(()) } else { output(std::mem::take(&mut self.group)) }
    }
}

fn tombstone(mut columns: Row, key: &[usize]) -> ResultRow {
    for (index, value) in columns.iter_mut().enumerate() {
        if !key.contains(&index) {
            *value = Datum::Null;
        }
    }
    ResultRow { columns, is_tombstone: true }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::BatchBuilder;
    use crate::budget::MemoryBudget;
    use crate::parser::syntax::SourceKind;
    use crate::rules::Collation;
    use crate::standard::{Node, Operation};
    use crate::types::SqlType;

    /// Returns a plan that selects `N`, and sorts by a hidden column that holds `-N`, descending.
    fn sorted(offset: usize, limit: Option<usize>) -> Plan {
        let node = Node {
            operation: Operation::SingleRow,
            inputs: Vec::new(),
            columns: ["N", "NEGATED"].map(|name| (name.to_owned(), SqlType::Bigint)).into(),
            kind: SourceKind::Table,
            key: Some(vec![0]),
        };
        Plan {
            form: crate::standard::QueryForm::Relational,
            skipped_times: crate::standard::plan::SkippedTimes::None,
            fails_rows: true,
            mode: QueryMode::OneTime,
            nodes: vec![node],
            selected: 1,
            order: vec![SortKey {
                column: 1,
                is_descending: true,
                has_highest_nulls: false,
                collation: Collation::CodePoint,
            }],
            offset,
            limit,
            window: None,
            join_grace_ms: None,
            unmet_grace: None,
        }
    }

    fn capture(run: impl FnOnce(&mut RowOutput<'_>) -> Result<()>) -> Vec<ResultRow> {
        let mut all = Vec::new();
        run(&mut |rows| {
            assert!(rows.len() <= GROUP_ROWS_MAX);
            all.extend(rows);
            Ok(())
        })
        .unwrap();
        all
    }

    fn memory(limit: usize) -> Reservation {
        MemoryBudget::new(limit, "full".to_owned(), None).reserve()
    }

    /// Adds numbers with their weights.
    fn add(
        collector: &mut Collector,
        rows: impl IntoIterator<Item = (i64, i64)>,
    ) -> Vec<ResultRow> {
        capture(|output| collector.add(&batch(rows), output))
    }

    fn batch(rows: impl IntoIterator<Item = (i64, i64)>) -> Batch {
        let mut builder = BatchBuilder::new(&sorted(0, None).result().columns);
        for (number, weight) in rows {
            builder.push(Datum::Bigint(number));
            builder.push(Datum::Bigint(-number));
            builder.end_row(weight, 0);
        }
        builder.finish()
    }

    fn rows(numbers: &[i64]) -> Vec<ResultRow> {
        let row = |n: &i64| ResultRow { columns: vec![Datum::Bigint(*n)], is_tombstone: false };
        numbers.iter().map(row).collect()
    }

    #[test]
    fn unsorted_rows_pass_through_until_the_limit() {
        let plan = Plan { order: Vec::new(), ..sorted(2, Some(3002)) };
        let mut collector = Collector::new(&plan, memory(0));
        assert_eq!(add(&mut collector, [(9, 1), (8, 2), (7, 1)]), rows(&[8, 7]));
        assert!(!collector.has_reached_limit());
        assert_eq!(add(&mut collector, [(6, i64::MAX), (5, 1)]), rows(&[6; 3000]));
        assert!(collector.has_reached_limit());
    }

    #[test]
    fn only_the_rows_up_to_the_limit_count_toward_the_memory_limit() {
        let input = || (0..1000).map(|number| ((number * 37 + 500) % 1000, 2));
        let mut limited = Collector::new(&sorted(1, Some(4)), memory(400));
        assert_eq!(add(&mut limited, input()), []);
        assert_eq!(capture(|output| limited.finish(output)), rows(&[0, 1, 1, 2]));

        let mut unlimited = Collector::new(&sorted(0, None), memory(400));
        let error = unlimited.add(&batch(input()), &mut |_| Ok(())).unwrap_err();
        assert_eq!(error.message(), "full");
    }

    #[test]
    fn tombstone_of_a_push_query_has_only_its_key() {
        let plan = Plan { mode: QueryMode::Push, selected: 2, ..sorted(0, None) };
        let columns = vec![Datum::Bigint(7), Datum::Null];
        let sent = add(&mut Collector::new(&plan, memory(0)), [(7, -1)]);
        assert_eq!(sent, [ResultRow { columns, is_tombstone: true }]);
    }
}
