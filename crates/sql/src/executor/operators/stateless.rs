//! Operators that transform each row on its own.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use ottla_streams_core::{Error, ErrorKind, Result};

use crate::batch::{Batch, BatchBuilder, ValueRef, Vector, evaluate};
use crate::datum::Row;
use crate::datum::heap_bytes;
use crate::executor::failure::{Failure, shortened};
use crate::executor::operator::{Context, Operator, OperatorFactory};
use crate::expression::memory::MemoryLimit;
use crate::expression::{TypedExpr, reserve_values};
use crate::planner::TableFunctionCall;
use crate::standard::plan::Scalar;
use crate::types::Columns;

/// A batch is split if its computed columns exceed this size.
const COMPUTED_BYTES_MAX: usize = 32 << 20;

/// Keeps the rows for which a condition is true.
pub(crate) fn filter(condition: &Scalar) -> OperatorFactory {
    factory(Filter { condition: condition.typed.clone() })
}

/// Computes a column for each expression.
pub(crate) fn project(expressions: &[Scalar]) -> OperatorFactory {
    factory(Project {
        expressions: expressions.iter().map(|scalar| scalar.typed.clone()).collect(),
    })
}

/// Repeats a row for each result of the table functions. Shorter results are padded with nulls.
pub(crate) fn table_functions(calls: &[TableFunctionCall], output: &Columns) -> OperatorFactory {
    factory(TableFunctions { calls: calls.to_vec(), output: output.clone() })
}

/// Emits one row without columns, at the time of the first row since the task started.
pub(crate) fn first_row() -> OperatorFactory {
    factory(FirstRow { is_done: false })
}

fn factory(operator: impl Operator + Clone + Sync + 'static) -> OperatorFactory {
    Arc::new(move || Box::new(operator.clone()))
}

#[derive(Clone)]
struct FirstRow {
    is_done: bool,
}

impl Operator for FirstRow {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        if mem::replace(&mut self.is_done, true) {
            return Ok(());
        }
        let mut row = BatchBuilder::new(&Columns::new());
        row.end_row(1, batch.times[0]);
        context.emit(row.finish())
    }
}

#[derive(Clone)]
struct Filter {
    condition: TypedExpr,
}

impl Operator for Filter {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let Some(Computed { columns, failed }) = evaluate_all([&self.condition], &batch, context)?
        else {
            return process_halves(self, &batch, context);
        };
        let rows: Vec<_> = (0..batch.len()).filter(|row| columns[0].is_true(*row)).collect();
        if !failed.is_empty() {
            return emit_with_failures(&batch, &batch, rows, &failed, context);
        }
        match rows.len() {
            0 => Ok(()),
            count if count == batch.len() => context.emit(batch),
            _ => context.emit(batch.take(&rows)),
        }
    }
}

#[derive(Clone)]
struct Project {
    expressions: Vec<TypedExpr>,
}

impl Operator for Project {
    fn process(
        &mut self,
        _input: usize,
        mut batch: Batch,
        context: &mut dyn Context,
    ) -> Result<()> {
        let Some(Computed { columns, failed }) = evaluate_all(&self.expressions, &batch, context)?
        else {
            return process_halves(self, &batch, context);
        };
        if !failed.is_empty() {
            let output = Batch { columns, ..batch.select(&[]) };
            return emit_with_failures(
                &batch,
                &output,
                (0..batch.len()).collect(),
                &failed,
                context,
            );
        }
        batch.columns = columns;
        context.emit(batch)
    }
}

#[derive(Clone)]
struct TableFunctions {
    calls: Vec<TableFunctionCall>,
    output: Columns,
}

impl Operator for TableFunctions {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let arguments = self.calls.iter().flat_map(|call| &call.arguments);
        let Some(Computed { columns: arguments, mut failed }) =
            evaluate_all(arguments, &batch, context)?
        else {
            return process_halves(self, &batch, context);
        };
        let mut builder = BatchBuilder::new(&self.output);
        let mut origins = Vec::new();
        for row in 0..batch.len() {
            let mut arguments = arguments.iter().map(|argument| argument.get(row));
            let mut results = Vec::with_capacity(self.calls.len());
            let mut bytes = 0;
            for call in &self.calls {
                let values =
                    call.apply(&arguments.by_ref().take(call.arguments.len()).collect::<Row>());
                let values = values.unwrap_or_else(|message| {
                    if context.fails_rows() {
                        failed.entry(row).or_insert(message);
                    }
                    Arc::default()
                });
                bytes += values.iter().map(heap_bytes).sum::<usize>();
                if bytes > COMPUTED_BYTES_MAX {
                    context.check_limits(bytes)?;
                }
                results.push(values);
            }
            if let Some(message) = failed.get(&row) {
                context.fail(Failure::of_row(message, &batch, row));
                continue;
            }
            for number in 0..results.iter().map(|values| values.len()).max().unwrap_or(0) {
                builder.push_columns(&batch, row);
                for values in &results {
                    builder.push_value(values.get(number).map_or(ValueRef::Null, ValueRef::from));
                }
                builder.end_row(batch.weights[row], batch.times[row]);
                origins.extend(batch.origin(row));
                if builder.is_full() {
                    context.emit(Batch { origins: mem::take(&mut origins), ..builder.finish() })?;
                }
            }
        }
        if builder.is_empty() {
            Ok(())
        } else {
            context.emit(Batch { origins, ..builder.finish() })
        }
    }
}

/// The values of some expressions for a batch.
pub(super) struct Computed {
    pub columns: Vec<Arc<Vector>>,
    /// The first error of each row that fails.
    pub failed: BTreeMap<usize, String>,
}

/// Emits those `rows` of `output` that have not failed. The rows before the first failure come
/// before it, because they may complete a `LIMIT`.
fn emit_with_failures(
    input: &Batch,
    output: &Batch,
    mut rows: Vec<usize>,
    failed: &BTreeMap<usize, String>,
    context: &mut dyn Context,
) -> Result<()> {
    rows.retain(|row| !failed.contains_key(row));
    let (before, after) =
        rows.split_at(rows.partition_point(|row| Some(row) < failed.keys().next()));
    context.emit(output.take(before))?;
    for (row, message) in failed {
        context.fail(Failure::of_row(message, input, *row));
    }
    context.emit(output.take(after))
}

/// Computes a column for each expression, and reports the errors that do not make a row fail.
/// Returns `None`, without reporting anything, if the batch must be split to bound its memory.
pub(super) fn evaluate_all<'e>(
    expressions: impl IntoIterator<Item = &'e TypedExpr>,
    batch: &Batch,
    context: &mut dyn Context,
) -> Result<Option<Computed>> {
    let mut columns = Vec::new();
    let mut errors = Vec::new();
    let mut failed = BTreeMap::new();
    let mut bytes = 0;
    for expression in expressions {
        let mut on_error = |row: usize, message: &str| {
            if context.fails_rows() {
                failed.entry(row).or_insert_with(|| shortened(message));
                return;
            }
            // A retracted row's error was reported when the row was added.
            if batch.weights[row] <= 0 {
                return;
            }
            if batch.len() == 1 {
                context.report(batch.origin(row), message);
            } else if bytes <= COMPUTED_BYTES_MAX {
                bytes += message.len();
                errors.push((batch.origin(row), message.to_owned()));
            }
        };
        let Some(column) = evaluate(expression, batch, &mut on_error) else { return Ok(None) };
        if expression.as_column().is_none() {
            bytes += column_bytes(&column);
        }
        reserve_values(bytes).map_err(|error| Error::new(ErrorKind::Streams, error))?;
        if bytes > COMPUTED_BYTES_MAX {
            if batch.len() > 1 {
                return Ok(None);
            }
            context.check_limits(bytes)?;
            MemoryLimit::KSQLDB
                .add(0, bytes)
                .map_err(|error| Error::new(ErrorKind::Streams, error))?;
        }
        columns.push(column);
    }
    for (origin, message) in errors {
        context.report(origin, &message);
    }
    Ok(Some(Computed { columns, failed }))
}

fn column_bytes(column: &Vector) -> usize {
    if column.kind().is_nested() {
        (0..column.len()).map(|row| heap_bytes(&column.get(row))).sum()
    } else {
        column.memory_bytes()
    }
}

pub(super) fn process_halves(
    operator: &mut dyn Operator,
    batch: &Batch,
    context: &mut dyn Context,
) -> Result<()> {
    let rows: Vec<_> = (0..batch.len()).collect();
    rows.chunks(rows.len().div_ceil(2))
        .try_for_each(|half| operator.process(0, batch.take(half), context))
}
