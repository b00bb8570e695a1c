//! Evaluates an expression for a whole batch, one operation at a time.
//!
//! An expression's closure defines its meaning. This module never decides what an error leads to: it
//! marks each row in which any operation fails, and then runs the whole closure for those rows.
//! Once the intermediate values of a batch are too large, all rows are left to the closure. Whether a
//! row exceeds the memory limit therefore never depends on the other rows of its batch.

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::sync::Arc;

use super::{Batch, IntegerKind, ValueRef, Vector, gather, kernels};
use crate::datum::{Datum, Row, heap_bytes};
use crate::expression::cast::convert_by;
use crate::expression::memory::MemoryLimit;
use crate::expression::operators::{calculate, satisfies};
use crate::expression::{Call, Form, Pattern, Scope, TypedExpr, reserve_values};
use crate::functions::CallResult;
use crate::parser::syntax::{Arithmetic, Comparison};
use crate::rules::Rules;
use crate::types::SqlType;

/// Limits the intermediate values of a batch.
const HELD_BYTES_MAX: usize = MemoryLimit::STANDARD.0 / 2;

/// Returns an expression's value for each row. Errors go to `on_error` with the row's index, and a
/// row for which the whole expression fails is null. Returns `None` if the values are too large to be
/// computed together, which is never the case for a single row.
pub fn evaluate(
    expression: &TypedExpr,
    batch: &Batch,
    on_error: &mut dyn FnMut(usize, &str),
) -> Option<Arc<Vector>> {
    match *expression.form {
        Form::Column(column) => return Some(Arc::clone(&batch.columns[column])),
        Form::Literal(Datum::Null) => {
            let mut nulls = Vector::new(result_type(expression));
            nulls.resize(batch.len());
            return Some(Arc::new(nulls));
        }
        _ => {}
    }
    let scratch = vec![Datum::Null; batch.columns.len()];
    let mut evaluator = Evaluator {
        batch,
        has_failed: vec![false; batch.len()],
        scratch,
        held_bytes: Cell::new(0),
    };
    let rows: Vec<_> = (0..batch.len()).collect();
    let values = evaluator.evaluate(expression, &rows);
    if evaluator.is_full() {
        evaluator.has_failed.fill(true);
    }
    if !values.is_constant && !evaluator.has_failed.contains(&true) {
        return Some(values.vector);
    }
    let on_error = RefCell::new(on_error);
    let mut result = Vector::with_capacity(result_type(expression), batch.len());
    let mut computed_bytes = 0;
    for row in rows {
        let bytes = result.memory_bytes().max(computed_bytes);
        if bytes > HELD_BYTES_MAX || reserve_values(bytes).is_err() {
            return None;
        }
        if evaluator.has_failed[row] {
            let report = |message: &str| on_error.borrow_mut()(row, message);
            evaluator.held_bytes.set(0);
            let value = evaluator.run_closure(expression, row, &report);
            computed_bytes = heap_bytes(&value).saturating_add(computed_bytes);
            result.push(value);
        } else {
            result.push_value(values.value(row));
        }
    }
    Some(Arc::new(result))
}

/// Returns the type of an expression's vector. Any type can hold an untyped null.
fn result_type(expression: &TypedExpr) -> &SqlType {
    expression.kind.as_ref().unwrap_or(&SqlType::Boolean)
}

/// The values of a subexpression for a list of rows, by position in that list.
struct Evaluated {
    vector: Arc<Vector>,
    /// Whether the vector has one value, which applies to all rows.
    is_constant: bool,
}

impl Evaluated {
    fn constant(value: &Datum, kind: &SqlType) -> Self {
        let mut vector = Vector::new(kind);
        vector.push(value.clone());
        Self { vector: Arc::new(vector), is_constant: true }
    }

    #[inline(always)]
    fn value(&self, position: usize) -> ValueRef<'_> {
        self.vector.value(if self.is_constant { 0 } else { position })
    }

    fn get(&self, position: usize) -> Datum {
        self.value(position).to_datum()
    }

    fn integers_without_nulls(&self) -> Option<&[i64]> {
        self.vector.integers().filter(|_| !self.vector.has_nulls())
    }
}

impl From<Vector> for Evaluated {
    fn from(vector: Vector) -> Self {
        Self { vector: Arc::new(vector), is_constant: false }
    }
}

struct Evaluator<'a> {
    batch: &'a Batch,
    /// Whether an operation failed, for each row of the batch. Such a row's values are meaningless.
    has_failed: Vec<bool>,
    /// The row that closures read.
    scratch: Row,
    /// The size of the values computed so far, which is at least what any row's closure would hold.
    held_bytes: Cell<usize>,
}

impl Evaluator<'_> {
    /// Evaluates an expression for some rows, which are in ascending order.
    fn evaluate(&mut self, expression: &TypedExpr, rows: &[usize]) -> Evaluated {
        let kind = result_type(expression);
        if self.is_full() {
            return Evaluated::constant(&Datum::Null, kind);
        }
        let vector = match &*expression.form {
            Form::Column(column) if rows.len() == self.batch.len() => {
                let vector = Arc::clone(&self.batch.columns[*column]);
                return Evaluated { vector, is_constant: false };
            }
            Form::Column(column) => self.batch.columns[*column].take(rows),
            Form::Literal(value) => return Evaluated::constant(value, kind),
            Form::Arithmetic(operator, left, right) => {
                self.arithmetic(*operator, left, right, kind, rows)
            }
            Form::Compare(operator, left, right, rules) => {
                self.compare(*operator, left, right, *rules, rows)
            }
            Form::In(value, items, rules) => self.in_list(value, items, *rules, rows),
            Form::Like(value, pattern) => self.like(value, pattern, rows),
            Form::Required(inner, _) => return self.required(inner, rows),
            Form::IsTrue(inner) => Vector::from_booleans(self.holds(inner, rows)),
            Form::And(left, right) => self.short_circuit(left, right, false, rows),
            Form::Or(left, right) => self.short_circuit(left, right, true, rows),
            Form::Not(inner) => {
                let truths = self.truths(inner, rows);
                Vector::from_truths(truths.into_iter().map(|truth| truth.map(|holds| !holds)))
            }
            Form::IsNull { inner, expected } => {
                let inner = self.evaluate(inner, rows);
                let holds = |position| matches!(inner.value(position), ValueRef::Null) == *expected;
                Vector::from_booleans((0..rows.len()).map(holds))
            }
            Form::Case(branches, otherwise) => return self.case(branches, otherwise, kind, rows),
            Form::Cast(inner, rules) => return self.cast(inner, kind, *rules, rows),
            Form::Call(call) => self.call(call, kind, rows),
            Form::Other => self.row_by_row(expression, rows),
        };
        vector.into()
    }

    fn arithmetic(
        &mut self,
        operator: Arithmetic,
        left: &TypedExpr,
        right: &TypedExpr,
        kind: &SqlType,
        rows: &[usize],
    ) -> Vector {
        let left = self.evaluate(left, rows);
        let right = self.evaluate(right, rows);
        let mut result = Vector::with_capacity(kind, rows.len());
        for (position, row) in rows.iter().enumerate() {
            match kernels::calculate(operator, left.value(position), right.value(position), kind) {
                Some(value) => result.push_value(value),
                None => {
                    let value =
                        || calculate(operator, &left.get(position), &right.get(position), kind);
                    result.push(self.check(*row, value));
                }
            }
        }
        result
    }

    fn compare(
        &mut self,
        operator: Comparison,
        left: &TypedExpr,
        right: &TypedExpr,
        rules: Rules,
        rows: &[usize],
    ) -> Vector {
        let left = self.evaluate(left, rows);
        let right = self.evaluate(right, rows);
        if right.is_constant
            && !left.is_constant
            && let ValueRef::Integer(_, bound) = right.value(0)
            && let Some(numbers) = left.integers_without_nulls()
        {
            let results = [Ordering::Less, Ordering::Equal, Ordering::Greater]
                .map(|ordering| satisfies(operator, ordering));
            let holds = |number: &i64| results[(number.cmp(&bound) as isize + 1) as usize];
            return Vector::from_booleans(numbers.iter().map(holds));
        }
        let truth = |position| {
            kernels::compare(operator, left.value(position), right.value(position), rules)
        };
        Vector::from_truths((0..rows.len()).map(truth))
    }

    fn in_list(
        &mut self,
        value: &TypedExpr,
        items: &[TypedExpr],
        rules: Rules,
        rows: &[usize],
    ) -> Vector {
        let value = self.evaluate(value, rows);
        let mut results = vec![Some(false); rows.len()];
        for item in items {
            let item = self.evaluate(item, rows);
            for (position, result) in results.iter_mut().enumerate() {
                if *result == Some(true) {
                    continue;
                }
                let is_equal = kernels::compare(
                    Comparison::Equal,
                    value.value(position),
                    item.value(position),
                    rules,
                );
                if is_equal != Some(false) {
                    *result = is_equal;
                }
            }
        }
        Vector::from_truths(results)
    }

    fn like(&mut self, value: &TypedExpr, pattern: &Pattern, rows: &[usize]) -> Vector {
        let value = self.evaluate(value, rows);
        let truth = |(position, row): (usize, &usize)| match value.value(position) {
            ValueRef::String(text) => Some(pattern.matches(text)),
            other => {
                self.has_failed[*row] |= !matches!(other, ValueRef::Null);
                None
            }
        };
        Vector::from_truths(rows.iter().enumerate().map(truth))
    }

    /// Evaluates an operand that fails where it is null.
    fn required(&mut self, operand: &TypedExpr, rows: &[usize]) -> Evaluated {
        let values = self.evaluate(operand, rows);
        if values.vector.has_nulls() {
            for (position, row) in rows.iter().enumerate() {
                self.has_failed[*row] |= matches!(values.value(position), ValueRef::Null);
            }
        }
        values
    }

    /// Evaluates `AND` or `OR`. The right side is skipped where the left side equals `decisive`.
    fn short_circuit(
        &mut self,
        left: &TypedExpr,
        right: &TypedExpr,
        decisive: bool,
        rows: &[usize],
    ) -> Vector {
        let mut results = self.truths(left, rows);
        let is_decided: Vec<_> = results.iter().map(|truth| *truth == Some(decisive)).collect();
        let undecided = positions(&is_decided, false);
        let right = self.truths(right, &gather(rows, &undecided));
        for (position, truth) in undecided.into_iter().zip(right) {
            if truth != Some(!decisive) {
                results[position] = truth;
            }
        }
        Vector::from_truths(results)
    }

    /// Evaluates a condition, which is `None` where it is null.
    fn truths(&mut self, condition: &TypedExpr, rows: &[usize]) -> Vec<Option<bool>> {
        let values = self.evaluate(condition, rows);
        if let Some(numbers) = values.integers_without_nulls().filter(|_| !values.is_constant) {
            return numbers.iter().map(|number| Some(*number != 0)).collect();
        }
        let truth = |(position, row): (usize, &usize)| match values.value(position) {
            ValueRef::Integer(IntegerKind::Boolean, number) => Some(number != 0),
            other => {
                self.has_failed[*row] |= !matches!(other, ValueRef::Null);
                None
            }
        };
        rows.iter().enumerate().map(truth).collect()
    }

    /// Returns whether a condition is true for each row.
    fn holds(&mut self, condition: &TypedExpr, rows: &[usize]) -> Vec<bool> {
        self.truths(condition, rows).into_iter().map(|truth| truth == Some(true)).collect()
    }

    fn case(
        &mut self,
        branches: &[(TypedExpr, TypedExpr)],
        otherwise: &TypedExpr,
        kind: &SqlType,
        rows: &[usize],
    ) -> Evaluated {
        let mut undecided: Vec<_> = (0..rows.len()).collect();
        let mut choices = vec![branches.len(); rows.len()];
        let mut results = Vec::new();
        for (branch, (condition, then)) in branches.iter().enumerate() {
            let holds = self.holds(condition, &gather(rows, &undecided));
            if undecided.len() == rows.len() && !holds.contains(&false) && then.kind.is_some() {
                return self.evaluate(then, rows);
            }
            let chosen = gather(&undecided, &positions(&holds, true));
            results.push(self.evaluate(then, &gather(rows, &chosen)));
            for position in chosen {
                choices[position] = branch;
            }
            undecided = gather(&undecided, &positions(&holds, false));
        }
        results.push(self.evaluate(otherwise, &gather(rows, &undecided)));
        let mut next_positions = vec![0; results.len()];
        let mut merged = Vector::with_capacity(kind, rows.len());
        for branch in choices {
            let value = results[branch].value(next_positions[branch]);
            if let ValueRef::String(text) = value {
                self.hold(text.len());
            }
            merged.push_value(if self.is_full() { ValueRef::Null } else { value });
            next_positions[branch] += 1;
        }
        merged.into()
    }

    fn cast(
        &mut self,
        inner: &TypedExpr,
        kind: &SqlType,
        rules: Rules,
        rows: &[usize],
    ) -> Evaluated {
        let inner = self.evaluate(inner, rows);
        if inner.is_constant
            && let Ok(value) = convert_by(&inner.get(0), kind, rules)
        {
            self.hold(heap_bytes(&value));
            return Evaluated::constant(&value, kind);
        }
        let mut result = Vector::with_capacity(kind, rows.len());
        for (position, row) in rows.iter().enumerate() {
            match kernels::convert(inner.value(position), kind) {
                Some(value) => result.push_value(value),
                None => {
                    result.push(self.check(*row, || convert_by(&inner.get(position), kind, rules)))
                }
            }
        }
        result.into()
    }

    fn call(&mut self, call: &Call, kind: &SqlType, rows: &[usize]) -> Vector {
        let operands: Vec<_> =
            call.arguments.iter().map(|argument| self.evaluate(argument, rows)).collect();
        let mut arguments = vec![Datum::Null; operands.len()];
        let mut result = Vector::with_capacity(kind, rows.len());
        for (position, row) in rows.iter().enumerate() {
            for (argument, operand) in arguments.iter_mut().zip(&operands) {
                if position == 0 || !operand.is_constant {
                    *argument = operand.get(position);
                }
            }
            if self.has_failed[*row] {
                result.push(Datum::Null);
                continue;
            }
            let has_failed = Cell::new(false);
            result
                .push(self.check(*row, || call.apply(&arguments, Some(&|_| has_failed.set(true)))));
            self.has_failed[*row] |= has_failed.get();
        }
        result
    }

    fn row_by_row(&mut self, expression: &TypedExpr, rows: &[usize]) -> Vector {
        let mut result = Vector::with_capacity(result_type(expression), rows.len());
        for row in rows {
            if self.is_full() {
                result.resize(rows.len());
                break;
            }
            let has_failed = Cell::new(false);
            let value = self.run_closure(expression, *row, &|_| has_failed.set(true));
            self.hold(heap_bytes(&value));
            result.push(value);
            self.has_failed[*row] |= has_failed.get();
        }
        result
    }

    fn run_closure(&mut self, expression: &TypedExpr, row: usize, report: &dyn Fn(&str)) -> Datum {
        for column in expression.used_columns.iter() {
            self.scratch[*column] = self.batch.columns[*column].get(row);
        }
        let row = self.scratch[..].into();
        let scope = Scope { on_error: Some(report), ..Scope::new(row, &self.held_bytes) };
        (expression.eval)(scope).inspect_err(|message| report(message)).unwrap_or_default()
    }

    /// Runs an operation if there is room for its result, and marks the row if it fails.
    fn check(&mut self, row: usize, operation: impl FnOnce() -> CallResult) -> Datum {
        if self.is_full() {
            return Datum::Null;
        }
        let result = operation().inspect(|value| self.hold(heap_bytes(value)));
        self.has_failed[row] |= result.is_err();
        result.unwrap_or_default()
    }

    fn hold(&self, bytes: usize) {
        let held = self.held_bytes.get().saturating_add(bytes);
        let is_reserved = held <= HELD_BYTES_MAX && reserve_values(held).is_ok();
        self.held_bytes.set(if is_reserved { held } else { usize::MAX });
    }

    /// Returns true if the intermediate values are too large. All values are then meaningless.
    fn is_full(&self) -> bool {
        self.held_bytes.get() > HELD_BYTES_MAX
    }
}

/// Returns the positions of the flags that equal `expected`. The loop has no branch to mispredict.
fn positions(flags: &[bool], expected: bool) -> Vec<usize> {
    let mut positions = vec![0; flags.len()];
    let mut count = 0;
    for (position, flag) in flags.iter().enumerate() {
        positions[count] = position;
        count += usize::from(*flag == expected);
    }
    positions.truncate(count);
    positions
}
