//! Chooses the ranges of a view's key, or of an index, that a one-time query must read.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use super::SORT_KEY_BYTES_MAX;
use super::intervals::{Interval, RANGES_MAX, Subject, intersection, starting_with};
use crate::catalog::Source;
use crate::expression::TypedExpr;
use crate::rules::Collation;
use crate::standard::{NodeId, Operation, Plan, SortKey};
use crate::types::{Column, SqlType};

/// Columns by which a view's rows can be read in order.
pub(crate) struct Ordering {
    /// The name of the index, or `None` for the view's key.
    pub index: Option<String>,
    /// Positions among the view's values.
    pub columns: Vec<usize>,
}

/// The rows of a view that a query needs. The default is all rows.
#[derive(Clone, Default)]
pub struct Selection {
    /// The ways to find the rows, best first.
    pub(super) accesses: Vec<Arc<Access>>,
}

/// A way to find a query's rows.
pub(super) struct Access {
    pub ordering: Ordering,
    /// The number of leading columns that have one value in each run.
    equalities: usize,
    /// Whether a condition restricts the next column.
    has_range: bool,
    /// The ranges of sort keys for each combination of the leading columns' values, in reading order.
    pub runs: Vec<Vec<Range<Vec<u8>>>>,
    pub top: Option<Top>,
}

/// Says that a query needs only the first rows of each run that pass its filters, and their ties.
#[derive(Clone, Copy)]
pub(super) struct Top {
    pub rows: usize,
    /// The number of leading columns in which rows that tie are equal.
    pub columns: usize,
    pub is_descending: bool,
    /// Whether the query sorts the first column after the equalities as the store does.
    has_highest_nulls: bool,
}

/// The filters and the order that a plan applies to the rows of a scan.
struct Demand<'p> {
    columns: Vec<&'p Column>,
    /// The filters, with the position among the view's values of each column of their input.
    filters: Vec<(&'p TypedExpr, Vec<Option<usize>>)>,
    /// The leading sort keys of `ORDER BY … LIMIT` that are values of the view.
    order: Vec<SortKey>,
    /// The sum of `OFFSET` and `LIMIT`.
    rows: usize,
}

impl Selection {
    /// Selects the rows for a scan of `view`. The earliest of equally good orderings is preferred.
    pub(crate) fn new(
        plan: &Plan,
        scan: NodeId,
        view: &Source,
        orderings: impl Iterator<Item = Ordering>,
    ) -> Self {
        let demand = Demand::new(plan, scan, view);
        let mut accesses: Vec<_> =
            orderings.filter_map(|ordering| demand.access(ordering)).map(Arc::new).collect();
        accesses.sort_by_key(|access| {
            Reverse((access.equalities, access.has_range, access.top.map(|top| top.columns)))
        });
        Self { accesses }
    }

    /// Returns true if the query must read all rows.
    pub(crate) fn is_scan(&self) -> bool {
        self.accesses.is_empty()
    }

    /// Returns the line for `EXPLAIN`, unless the query reads all rows.
    pub(crate) fn explain(&self, view: &Source) -> Option<String> {
        let Access { ordering, equalities, has_range, top, .. } = &**self.accesses.first()?;
        let names = |columns: &[usize]| {
            let columns = columns.iter().filter_map(|position| view.value().nth(*position));
            columns.map(|column| &column.name[..]).collect::<Vec<_>>().join(", ")
        };
        let (equal, others) = ordering.columns.split_at(*equalities);
        let uses = [
            (!equal.is_empty()).then(|| format!("equality on {}", names(equal))),
            has_range.then(|| format!("range of {}", names(&others[..1]))),
            top.map(|Top { rows, columns, is_descending, .. }| {
                let end = if is_descending { "last" } else { "first" };
                format!("{end} {rows} by {}", names(&others[..columns - equalities]))
            }),
        ];
        let uses = uses.into_iter().flatten().collect::<Vec<_>>().join("; ");
        Some(match &ordering.index {
            Some(index) => format!("Index scan of {} using {index}: {uses}\n", view.name),
            None => format!("Key range scan of {}: {uses}\n", view.name),
        })
    }
}

impl Access {
    pub fn of_ranges(ordering: Ordering, ranges: Vec<Range<Vec<u8>>>) -> Self {
        Self { ordering, equalities: 0, has_range: true, runs: vec![ranges], top: None }
    }

    /// Returns true if a condition excludes any rows.
    pub fn is_restricted(&self) -> bool {
        self.equalities > 0 || self.has_range
    }
}

impl<'p> Demand<'p> {
    /// Follows a scan's rows through the filters and projections that are their only readers.
    fn new(plan: &'p Plan, mut id: NodeId, view: &'p Source) -> Self {
        let Operation::Scan(scan) = &plan.nodes[id].operation else {
            unreachable!("rows are selected for a scan")
        };
        let columns: Vec<_> = view.value().collect();
        let position = |(index, (_, kind)): (&usize, &(String, SqlType))| {
            has_same_order(&columns.get(*index)?.kind, kind).then_some(*index)
        };
        let mut positions: Vec<_> =
            scan.columns.iter().zip(&plan.nodes[id].columns).map(position).collect();
        let mut demand = Self { columns, filters: Vec::new(), order: Vec::new(), rows: 0 };
        while let Some(reader) = plan.only_reader(id) {
            match &plan.nodes[reader].operation {
                Operation::Filter(filter) => {
                    demand.filters.push((&filter.typed, positions.clone()))
                }
                Operation::Project(values) => {
                    positions =
                        values.iter().map(|value| positions[value.typed.as_column()?]).collect();
                }
                _ => break,
            }
            id = reader;
        }
        if let Some(limit) = plan.limit.filter(|_| id + 1 == plan.nodes.len()) {
            let stored = |key: &SortKey| {
                let column = positions[key.column]?;
                (key.collation == Collation::Postgresql).then_some(SortKey { column, ..*key })
            };
            demand.order = plan.order.iter().map_while(stored).collect();
            demand.rows = limit.saturating_add(plan.offset);
        }
        demand
    }

    /// Returns `None` if the ordering does not help.
    fn access(&self, ordering: Ordering) -> Option<Access> {
        let mut prefixes = vec![Vec::new()];
        let mut equalities = 0;
        let mut range = None;
        for column in &ordering.columns {
            let Some(intervals) = self.intervals(*column).filter(|found| fit(&prefixes, found))
            else {
                break;
            };
            if !intervals.iter().all(|interval| interval.is_point) {
                range = Some(intervals);
                break;
            }
            let extend = |prefix: &Vec<u8>| {
                Vec::from_iter(intervals.iter().map(|point| within(prefix, point).start))
            };
            prefixes = prefixes.iter().flat_map(extend).collect();
            equalities += 1;
        }
        let has_range = range.is_some();
        let top = self.top(&ordering.columns, equalities);
        if equalities == 0 && !has_range && top.is_none() {
            return None;
        }
        let intervals = match top {
            Some(top) => Some(top.in_reading_order(range)),
            None => range,
        };
        let run = |prefix: &Vec<u8>| match &intervals {
            Some(intervals) => intervals.iter().map(|interval| within(prefix, interval)).collect(),
            None => vec![starting_with(prefix)],
        };
        let runs = prefixes.iter().map(run).collect();
        Some(Access { ordering, equalities, has_range, runs, top })
    }

    fn intervals(&self, column: usize) -> Option<Vec<Interval>> {
        let kind = &self.columns[column].kind;
        let filters = self.filters.iter();
        let each =
            filters.map(|(filter, inputs)| Subject { column, kind, inputs }.intervals(filter));
        each.fold(None, intersection)
    }

    /// Matches the query's order with that of a run in which the leading columns are constant.
    fn top(&self, columns: &[usize], equalities: usize) -> Option<Top> {
        let (equal, others) = columns.split_at(equalities);
        let keys = self.order.iter().filter(|key| !equal.contains(&key.column));
        let mut pairs = keys.zip(others);
        let (first, _) = pairs.next().filter(|(key, column)| key.column == **column)?;
        let following = pairs.take_while(|(key, column)| {
            key.column == **column
                && key.is_descending == first.is_descending
                && key.has_highest_nulls
        });
        Some(Top {
            rows: self.rows,
            columns: equalities + 1 + following.count(),
            is_descending: first.is_descending,
            has_highest_nulls: first.has_highest_nulls,
        })
    }
}

impl Top {
    /// Sorts a column's intervals as the query sorts their values. `None` stands for all values.
    fn in_reading_order(self, intervals: Option<Vec<Interval>>) -> Vec<Interval> {
        let mut intervals =
            intervals.unwrap_or_else(|| vec![Interval::not_null(), Interval::null()]);
        if !self.has_highest_nulls && intervals.last() == Some(&Interval::null()) {
            intervals.rotate_right(1);
        }
        if self.is_descending {
            intervals.reverse();
        }
        intervals
    }
}

/// Returns true if a scan's conversion of a stored value keeps its order and its identity.
fn has_same_order(stored: &SqlType, scanned: &SqlType) -> bool {
    stored == scanned
        || matches!(
            (stored, scanned),
            (SqlType::Timestamp, SqlType::Timestamptz) | (SqlType::Time, SqlType::LocalTime)
        )
}

/// Returns true if the intervals give few enough ranges, whose bounds are shorter than a cut sort key.
fn fit(prefixes: &[Vec<u8>], intervals: &[Interval]) -> bool {
    let prefix_bytes = prefixes.iter().map(Vec::len).max().unwrap_or(0);
    let is_short = |Interval { keys, .. }: &Interval| {
        prefix_bytes + keys.start.len().max(keys.end.len()) < SORT_KEY_BYTES_MAX
    };
    prefixes.len() * intervals.len() <= RANGES_MAX && intervals.iter().all(is_short)
}

fn within(prefix: &[u8], interval: &Interval) -> Range<Vec<u8>> {
    [prefix, &interval.keys.start].concat()..[prefix, &interval.keys.end].concat()
}
