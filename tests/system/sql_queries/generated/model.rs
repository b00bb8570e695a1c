//! A case's expected result, computed with nested loops. This module knows nothing about partitions
//! or formats.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::case::{Aggregate, Case, Columns, Join, Output, Record, Source, Term, Window};
use super::draw::PHASES;
use super::keys::KEYS;
use crate::sql_queries::server::Row;

const LAST_PHASE: usize = PHASES - 1;

/// A row from the sources joined so far.
#[derive(Clone)]
struct Joined<'a> {
    /// The record from each source, or `None` where an outer join found no match.
    parts: Vec<Option<&'a Record>>,
    key: Value,
    timestamp: i64,
    /// The phase in which the row is created. The row sees the tables as of that phase.
    phase: usize,
}

/// The rows of a stream, or the final rows of a table.
pub fn result(case: &Case) -> Vec<Row> {
    let mut rows = rows_of(case, 0, LAST_PHASE);
    for (index, join) in case.joins.iter().enumerate() {
        rows = joined(case, &rows, join, index + 1);
    }
    let last = case.joins.len();
    if case.has_filter {
        rows.retain(|row| row.v(last).is_none_or(|v| v % 3 != 0));
    }
    let output = |row: &Joined<'_>, key: Row| -> Row {
        key.into_iter().chain((0..=last).map(|source| json!(row.v(source)))).collect()
    };
    match &case.output {
        Output::Rows => rows.iter().map(|row| output(row, vec![row.key.clone()])).collect(),
        Output::PartitionBy(terms) => {
            rows.iter().map(|row| output(row, row.values(case, terms))).collect()
        }
        Output::Aggregate(aggregate) => aggregated(case, aggregate, &rows),
    }
}

/// All of a stream's records, or a table's rows at the end of a phase.
fn rows_of(case: &Case, index: usize, phase: usize) -> Vec<Joined<'_>> {
    let Source { is_table, records, .. } = &case.sources[index];
    let mut visible: Vec<&Record> = records.iter().collect();
    if *is_table {
        let changes = records.iter().filter(|record| record.phase <= phase);
        let latest: BTreeMap<_, _> = changes.map(|record| (record.key, record)).collect();
        visible = latest.into_values().filter(|record| record.value.is_some()).collect();
    }
    visible
        .into_iter()
        .map(|record| {
            let mut parts = vec![None; case.sources.len()];
            parts[index] = Some(record);
            let key = record.key.map_or(Value::Null, |key| case.key_type.value(key));
            Joined { parts, key, timestamp: record.timestamp, phase: record.phase }
        })
        .collect()
}

fn joined<'a>(case: &'a Case, lefts: &[Joined<'a>], join: &Join, index: usize) -> Vec<Joined<'a>> {
    let is_lookup = !case.reads_tables_only() && case.sources[index].is_table;
    let by_phase: Vec<_> = (0..PHASES).map(|phase| rows_of(case, index, phase)).collect();
    let mut matched = BTreeSet::new();
    let mut result = Vec::new();
    for left in lefts {
        let join_key = left.value(case, join.left);
        let key = if case.is_foreign_key_join() { &left.key } else { &join_key };
        let rights = &by_phase[if is_lookup { left.phase } else { LAST_PHASE }];
        let count = result.len();
        for (position, right) in rights.iter().enumerate() {
            let distance = right.timestamp - left.timestamp;
            let is_near = join
                .within
                .is_none_or(|within| (-within.before_ms..=within.after_ms).contains(&distance));
            if is_near && !join_key.is_null() && join_key == right.value(case, join.right) {
                matched.insert(position);
                let mut row = Joined { key: key.clone(), ..left.clone() };
                row.parts[index] = right.parts[index];
                if !is_lookup {
                    row.timestamp = left.timestamp.max(right.timestamp);
                    row.phase = left.phase.max(right.phase);
                }
                result.push(row);
            }
        }
        if result.len() == count && join.kind.keeps_left() {
            result.push(left.unmatched(key.clone(), is_lookup));
        }
    }
    if join.kind.keeps_right() {
        let rights = by_phase[LAST_PHASE].iter().enumerate();
        for (_, right) in rights.filter(|(position, _)| !matched.contains(position)) {
            result.push(right.unmatched(right.value(case, join.right), false));
        }
    }
    result
}

fn aggregated(case: &Case, aggregate: &Aggregate, rows: &[Joined<'_>]) -> Vec<Row> {
    let mut groups: BTreeMap<String, (Row, Vec<&Joined<'_>>)> = BTreeMap::new();
    for row in rows {
        let key = row.values(case, &aggregate.groups);
        if !key.contains(&Value::Null) {
            groups.entry(json!(key).to_string()).or_insert((key, Vec::new())).1.push(row);
        }
    }
    let mut result = Vec::new();
    for (key, rows) in groups.into_values() {
        for (bounds, rows) in windows(aggregate.window, rows) {
            if aggregate.has_having && rows.len() <= 1 {
                continue;
            }
            let sum: i64 = rows.iter().filter_map(|row| row.v(case.joins.len())).sum();
            let mut output = key.clone();
            output.extend(bounds.into_iter().map(Value::from));
            output.extend([json!(rows.len()), json!(sum)]);
            if !case.reads_tables_only() {
                output.push(json!(rows.iter().filter_map(|row| row.v(0)).max()));
            }
            result.push(output);
        }
    }
    result
}

/// A group's rows, keyed by window bounds.
fn windows<'r, 'a>(
    window: Option<Window>,
    mut rows: Vec<&'r Joined<'a>>,
) -> BTreeMap<Vec<i64>, Vec<&'r Joined<'a>>> {
    let (size_ms, advance_ms) = match window {
        None => return BTreeMap::from([(Vec::new(), rows)]),
        Some(Window::Session { gap_ms }) => {
            rows.sort_by_key(|row| row.timestamp);
            return rows
                .chunk_by(|earlier, later| later.timestamp - earlier.timestamp <= gap_ms)
                .map(|rows| {
                    (vec![rows[0].timestamp, rows[rows.len() - 1].timestamp], rows.to_vec())
                })
                .collect();
        }
        Some(Window::Tumbling { size_ms }) => (size_ms, size_ms),
        Some(Window::Hopping { size_ms, advance_ms }) => (size_ms, advance_ms),
    };
    let mut windows: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for row in rows {
        let mut start = row.timestamp / advance_ms * advance_ms;
        while start + size_ms > row.timestamp {
            windows.entry(vec![start, start + size_ms]).or_default().push(row);
            start -= advance_ms;
        }
    }
    windows
}

impl Joined<'_> {
    fn columns(&self, source: usize) -> Option<Columns> {
        self.parts[source]?.value
    }

    fn v(&self, source: usize) -> Option<i64> {
        self.columns(source).map(|columns| columns.v)
    }

    fn value(&self, case: &Case, term: Term) -> Value {
        let number = match term {
            Term::Key(source) => self.parts[source].and_then(|record| record.key),
            Term::Reference(source) => self.columns(source).and_then(|columns| columns.r),
            Term::NextKey(source) => self.columns(source).map(|columns| columns.n % KEYS + 1),
            Term::Remainder(source) => {
                return json!(self.columns(source).map(|columns| columns.n % 3));
            }
        };
        number.map_or(Value::Null, |number| case.key_type.value(number))
    }

    fn values(&self, case: &Case, terms: &[Term]) -> Row {
        terms.iter().map(|term| self.value(case, *term)).collect()
    }

    /// The row that an outer join emits if there is no match. A stream-stream join emits it once
    /// the window has closed, unless the key is null and cannot match.
    fn unmatched(&self, key: Value, is_lookup: bool) -> Self {
        let phase = if is_lookup || key.is_null() { self.phase } else { LAST_PHASE };
        Self { key, phase, ..self.clone() }
    }
}
