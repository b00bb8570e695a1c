//! Projections, filters, `SELECT DISTINCT` and `UNION ALL`.

use super::{Generator, Relation, Shape, column_name};
use crate::construct::Construct;
use crate::dialect::{either, list};
use crate::expression::{Column, Expressions, Time};
use crate::random::Choices;
use crate::source::Kind;
use crate::value::Type;

impl Generator<'_> {
    /// Generates a query with up to `depth` levels of subqueries.
    pub(super) fn select(&mut self, depth: u32, shape: Shape) -> Option<Relation> {
        if shape == Shape::Stream && self.is_timed_one_in(2) {
            return self.timed_select(depth);
        }
        match self.rng.below(12) {
            0..3 if shape != Shape::KeyedTable => self.union(depth, shape),
            3..7 if shape != Shape::Stream => self.aggregate(depth, shape),
            7 if shape != Shape::Stream => self.distinct(depth),
            8..10 if shape != Shape::Stream => self.rank(depth, shape),
            _ => self.projection(depth, shape),
        }
    }

    fn projection(&mut self, depth: u32, shape: Shape) -> Option<Relation> {
        let input_shape = if shape == Shape::Table { Shape::KeyedTable } else { shape };
        if depth > 0 && self.rng.one_in(10) {
            let input = self.subquery(depth - 1, input_shape)?;
            let input = self.filter_or_test(depth, input)?;
            return Some(Relation { text: format!("SELECT * FROM {}", input.text), ..input });
        }
        let input = self.joined_inputs(depth, input_shape)?;
        let input = self.filter_or_test(depth, input)?;
        Some(into_query("SELECT", self.choose_columns(input, shape)))
    }

    fn distinct(&mut self, depth: u32) -> Option<Relation> {
        self.uses(Construct::SelectDistinct);
        let input = self.joined_inputs(depth, self.any_shape())?;
        let input = self.filter_or_test(depth, input)?;
        let columns = self.different_expressions(&input.columns, 1 + self.rng.index(3));
        let key = Some((0..columns.len()).collect());
        let output = Relation { kind: Kind::Table, columns, key, ..input };
        Some(into_query("SELECT DISTINCT", output))
    }

    fn union(&mut self, depth: u32, shape: Shape) -> Option<Relation> {
        let is_stream = shape == Shape::Stream;
        self.uses(if is_stream { Construct::StreamUnion } else { Construct::TableUnion });
        let mut union = self.select(depth.saturating_sub(1), shape)?;
        let has_stream = is_stream || self.any_shape() == Shape::Stream;
        let shape = if has_stream { Shape::Stream } else { Shape::KeyedTable };
        let input = self.joined_inputs(depth, shape)?;
        let input = self.filter_or_test(depth, input)?;
        let expressions = Expressions::new(self.rng, &input.columns);
        let mut columns = Vec::new();
        for column in &mut union.columns {
            let mut kind = column.kind;
            if column.is_event_time()
                && let Some(time) = self.time_column(&input).filter(|time| time.kind == kind)
            {
                columns.push(time);
                column.time = Some(Time::Repeated);
                continue;
            }
            column.time = None;
            if kind.has_arithmetic() && self.rng.one_in(4) {
                kind = self.rng.pick(&[Type::Integer, Type::Bigint, Type::Double]);
            }
            let other = expressions.with_type(kind);
            column.is_widened |= other.is_widened;
            columns.push(other);
            column.kind = column.kind.max(kind);
        }
        let branch = into_query("SELECT", Relation { columns, ..input });
        let [first, second] = self.rng.pick(&[[&union, &branch], [&branch, &union]]);
        Some(Relation {
            text: format!("{} UNION ALL {}", first.text, second.text),
            key: None,
            estimated_rows: union.estimated_rows + branch.estimated_rows,
            reads_streams: union.reads_streams || branch.reads_streams,
            passes_late_rows: union.passes_late_rows || branch.passes_late_rows,
            ..union
        })
    }

    /// Sometimes appends a `WHERE` clause.
    pub(super) fn filter(&self, mut input: Relation) -> Relation {
        if self.rng.one_in(3) {
            input.text += " WHERE ";
            input.text += &Expressions::new(self.rng, &input.columns).condition();
        }
        input
    }

    /// Returns up to `count` expressions, no two of which are the same.
    pub(super) fn different_expressions(&self, scope: &[Column], count: usize) -> Vec<Column> {
        let mut columns = Vec::new();
        for _ in 0..count {
            push_if_new(&mut columns, Expressions::new(self.rng, scope).any());
        }
        columns
    }

    /// Replaces the columns with a select list. The key remains if all its columns are selected.
    pub(super) fn choose_columns(&self, input: Relation, shape: Shape) -> Relation {
        let mut columns = self.different_expressions(&input.columns, 2 + self.rng.index(4));
        if shape == Shape::KeyedTable || self.rng.one_in(2) {
            for index in input.key.iter().flatten() {
                push_if_new(&mut columns, input.columns[*index].clone());
            }
        }
        if input.columns.iter().any(|column| column.time.is_some()) && !self.rng.one_in(8) {
            for column in input.columns.iter().filter(|column| column.time.is_some()) {
                push_if_new(&mut columns, column.clone());
            }
        }
        let columns = self.rng.sample(columns, usize::MAX);
        let key = input
            .key
            .as_ref()
            .and_then(|key| positions(key.iter().map(|index| &input.columns[*index]), &columns));
        Relation { columns, key, ..input }
    }
}

/// Returns the index of each of the `columns` in a select list, if all of them are selected.
fn positions<'c>(
    columns: impl IntoIterator<Item = &'c Column>,
    selected: &[Column],
) -> Option<Vec<usize>> {
    columns
        .into_iter()
        .map(|column| selected.iter().position(|other| other.text == column.text))
        .collect()
}

pub(super) fn push_if_new(columns: &mut Vec<Column>, column: Column) {
    if columns.iter().all(|other| other.text != column.text) {
        columns.push(column);
    }
}

/// Turns a `FROM` clause, with the clauses that follow it, into a query that selects its columns.
pub(super) fn into_query(keyword: &str, input: Relation) -> Relation {
    let columns = input.columns.iter().enumerate();
    let items = columns.map(|(index, column)| format!("{} AS {}", column.text, column_name(index)));
    let time = match input.kind {
        Kind::Stream => format!(", {}.ROWTIME AS ROWTIME", input.alias),
        Kind::Table => ", 0 AS ROWTIME".to_owned(),
    };
    let text = format!("{keyword} {}{} FROM {}", list(items), either("", &time), input.text);
    Relation { text, source: None, ..input }
}
