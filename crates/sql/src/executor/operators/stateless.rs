//! Operators that transform each row on its own.

use std::mem;
use std::sync::Arc;

use ottla_streams_core::Result;

use crate::batch::{Batch, BatchBuilder, ValueRef, Vector, evaluate};
use crate::datum::Row;
use crate::executor::operator::{Context, Operator, OperatorFactory};
use crate::expression::TypedExpr;
use crate::plan::{Columns, TableFunctionCall};
use crate::standard::plan::Scalar;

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
        let passes = evaluate_and_report(&self.condition, &batch, context);
        let rows: Vec<_> = (0..batch.len()).filter(|row| passes.is_true(*row)).collect();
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
        batch.columns = evaluate_all(&self.expressions, &batch, context);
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
        let arguments: Vec<_> =
            self.calls.iter().map(|call| evaluate_all(&call.arguments, &batch, context)).collect();
        let mut builder = BatchBuilder::new(&self.output);
        let mut origins = Vec::new();
        for row in 0..batch.len() {
            let apply = |(call, arguments): (&TableFunctionCall, &Vec<Arc<Vector>>)| {
                call.apply(&arguments.iter().map(|argument| argument.get(row)).collect::<Row>())
            };
            let results: Vec<_> = self.calls.iter().zip(&arguments).map(apply).collect();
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

fn evaluate_all(
    expressions: &[TypedExpr],
    batch: &Batch,
    context: &mut dyn Context,
) -> Vec<Arc<Vector>> {
    expressions.iter().map(|expression| evaluate_and_report(expression, batch, context)).collect()
}

fn evaluate_and_report(
    expression: &TypedExpr,
    batch: &Batch,
    context: &mut dyn Context,
) -> Arc<Vector> {
    evaluate(expression, batch, &mut |row, message| {
        // A retracted row's error was reported when the row was added.
        if batch.weights[row] > 0 {
            context.report(batch.origin(row), message);
        }
    })
}
