//! The columns, the key and the formats of a standard query's sink.

use crate::catalog::{KeyWindow, Source, WINDOW_COLUMNS};
use crate::engine::Engine;
use crate::engine::sink::{
    SinkDefaults, check_kind, schema_mismatch, widens_to, writes_null_as_default,
};
use crate::error::{Result, refuse};
use crate::expression::TypedExpr;
use crate::formats::{Format, FormatKind, support};
use crate::parser::syntax::{CreateAs, Query, SourceKind, WindowKind};
use crate::rules::Rules;
use crate::standard::{Node, Operation, Plan, Scalar};
use crate::types::{Column, ColumnRole, SqlType};

impl Engine {
    /// Returns the sink of a standard query.
    pub(super) fn standard_sink(&self, create: &CreateAs, plan: &Plan, id: &str) -> Result<Source> {
        check_kind(plan.result().kind, create.kind)?;
        let Some(first) = plan.sources().next() else {
            refuse!("A persistent query must read a stream or a table.");
        };
        let columns = result_columns(plan);
        let keys: Vec<_> = columns.iter().filter(|column| column.role == ColumnRole::Key).collect();
        let has_values = keys.len() < columns.len();
        let holds_values = |format: &Format| has_values || !format.kind.is_always_unwrapped();
        let or_json = |format: &Format, fits: bool| {
            if fits { format.clone() } else { FormatKind::Json.into() }
        };
        let inherited = &first.format;
        let loses_empty = inherited.key.kind == FormatKind::Delimited && key_can_be_empty(plan);
        let key =
            or_json(&inherited.key, holds_key(&inherited.key, &keys, create.kind) && !loses_empty);
        let value = or_json(&inherited.value, holds_values(&inherited.value));
        let window = plan.window.map(|window| match window.kind {
            WindowKind::Tumbling(size) => KeyWindow::Tumbling(size),
            WindowKind::Hopping(size, _) => KeyWindow::Hopping(size),
            WindowKind::Session(_) => KeyWindow::Session,
        });
        let has_nulls = can_contain_null(&keys, create.kind);
        let mut sink =
            self.sink(create, SinkDefaults { columns, key, value, window, first }, id)?;
        self.select_null_representation(create, &mut sink.format, has_nulls, "OPTIONAL")?;
        if !holds_values(&sink.format.value) {
            refuse!(
                "All columns of the result are key columns, and the '{}' format cannot hold an empty value. \
                 Use another VALUE_FORMAT, such as JSON.",
                sink.format.value.kind
            );
        }
        self.check_source(&sink.columns, &sink.format, sink.timestamp.as_ref())?;
        Ok(sink)
    }
}

/// Returns a standard query's key columns, followed by its value columns. A selected window bound
/// is a value column.
fn result_columns(plan: &Plan) -> Vec<Column> {
    let result = plan.result();
    let bounds = if plan.window.is_some() { WINDOW_COLUMNS.len() } else { 0 };
    let key = result.key.as_ref().map_or(&[][..], |key| &key[..key.len() - bounds]);
    let column = |index: usize, role| {
        let (name, kind) = result.columns[index].clone();
        Column { name, kind, role }
    };
    let values = (0..plan.selected).filter(|index| !key.contains(index));
    let keys = key.iter().map(|index| column(*index, ColumnRole::Key));
    keys.chain(values.map(|index| column(index, ColumnRole::Value))).collect()
}

/// Returns true if a format can serialize the key.
fn holds_key(format: &Format, key: &[&Column], kind: SourceKind) -> bool {
    let can_be_empty = |column: &&Column| matches!(column.kind, SqlType::String | SqlType::Bytes);
    let loses_nulls = writes_null_as_default(format)
        || format.kind == FormatKind::Delimited && key.iter().any(can_be_empty);
    support::check(format, key, false).is_ok() && !(can_contain_null(key, kind) && loses_nulls)
}

/// Returns true if a key column can be an empty string, which `DELIMITED` reads as NULL. For the same
/// reason, a column that comes unchanged from that format is never empty.
fn key_can_be_empty(plan: &Plan) -> bool {
    let mut nodes: Vec<Vec<bool>> = Vec::new();
    for node in &plan.nodes {
        let inputs = || node.inputs.iter().map(|input| &nodes[*input]);
        let input_column = |index: usize| inputs().flatten().nth(index).copied();
        let inherited = |index: usize| match &node.operation {
            Operation::Scan(scan) => {
                let source = &scan.source;
                let (name, _) = source.row_columns().into_iter().nth(scan.columns[index])?;
                let format = match source.columns.iter().find(|column| column.name == name)?.role {
                    ColumnRole::Key => &source.format.key,
                    ColumnRole::Value => &source.format.value,
                    ColumnRole::Header(_) => return None,
                };
                Some(format.kind != FormatKind::Delimited)
            }
            Operation::Project(scalars) => input_column(scalars[index].typed.as_column()?),
            Operation::Aggregate(aggregate) => input_column(*aggregate.groups.get(index)?),
            Operation::Union => Some(inputs().any(|input| input[index])),
            Operation::SingleRow
            | Operation::Recursion(_)
            | Operation::TermInput(_)
            | Operation::NumberCopies
            | Operation::SpreadCopies
            | Operation::Filter(_)
            | Operation::ClockFilter(_)
            | Operation::TableFunctions(_)
            | Operation::Join(_)
            | Operation::Lookup(..)
            | Operation::IntervalJoin(..)
            | Operation::AssignWindows { .. }
            | Operation::WindowRank(..)
            | Operation::FirstRow(..)
            | Operation::Over(_)
            | Operation::Analytic(_)
            | Operation::Rank(_) => input_column(index),
        };
        let can_be_empty = node.columns.iter().enumerate().map(|(index, (_, kind))| {
            matches!(kind, SqlType::String | SqlType::Bytes) && inherited(index).unwrap_or(true)
        });
        nodes.push(can_be_empty.collect());
    }
    plan.result().key.iter().flatten().any(|index| nodes[nodes.len() - 1][*index])
}

/// Returns true for a table's key that can contain NULL, which must stay distinct from zero and
/// from the empty string.
fn can_contain_null(key: &[&Column], kind: SourceKind) -> bool {
    kind == SourceKind::Table && (key.len() > 1 || key.iter().any(|column| column.kind.is_nested()))
}

/// Matches a standard query's columns with those of an existing sink, by name, and widens their
/// types. A stream gets the sink's key, which `PARTITION BY` must not contradict.
pub(super) fn fit_to_sink(mut plan: Plan, query: &Query, sink: &Source) -> Result<Plan> {
    let result = plan.result();
    let columns = result_columns(&plan);
    if sink.format.window.is_some() && plan.window.is_none() {
        refuse!("A standard query cannot insert into the windowed stream {}.", sink.name);
    }
    if result.kind == sink.kind && columns == sink.columns {
        return Ok(plan);
    }
    let is_stream = result.kind == SourceKind::Stream && sink.kind == SourceKind::Stream;
    let fits = |target: &Column| {
        !matches!(target.role, ColumnRole::Header(_))
            && columns.iter().any(|column| {
                column.name == target.name
                    && (column.kind == target.kind || widens_to(&column.kind, &target.kind))
                    && (column.role == target.role || query.partition_by.is_none())
            })
    };
    if !is_stream || columns.len() != sink.columns.len() || !sink.columns.iter().all(fits) {
        return Err(schema_mismatch(&columns, &sink.columns));
    }
    let convert = |target: &Column| {
        let index = result.columns.iter().position(|(name, _)| *name == target.name);
        let index = index.expect("the result has all of the sink's columns");
        let kind = &result.columns[index].1;
        let column = TypedExpr::column(kind.clone(), index);
        let typed = if *kind == target.kind {
            column
        } else {
            column.cast_to(target.kind.clone(), Rules::Ksqldb)
        };
        Scalar { typed, text: target.name.clone() }
    };
    let converted = Node {
        operation: Operation::Project(sink.columns.iter().map(convert).collect()),
        inputs: vec![plan.nodes.len() - 1],
        columns: sink
            .columns
            .iter()
            .map(|column| (column.name.clone(), column.kind.clone()))
            .collect(),
        kind: SourceKind::Stream,
        key: sink.has_key().then(|| (0..sink.key().count()).collect()),
    };
    plan.nodes.push(converted);
    Ok(plan)
}
