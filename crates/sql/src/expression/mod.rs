//! Type-checks expressions and compiles them into functions of a row.

pub mod cast;
mod coerce;
mod compile;
mod form;
mod insert_values;
mod interval;
mod lambda;
mod like;
pub(crate) mod memory;
pub(crate) mod operators;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::datum::Datum;
use crate::error::Result;
use crate::functions::{CallResult, FunctionRegistry};
use crate::parser::syntax::Expr;
use crate::processing_errors::RecordLocation;
use crate::row::RowRef;
use crate::stack::ensure_stack;
use crate::types::SqlType;

pub(crate) use form::{Call, Form};
use memory::MemoryLimit;

/// An optional callback that locates the source record of a row.
pub type RecordLocator<'a> = Option<&'a dyn Fn() -> Option<RecordLocation>>;

/// The evaluation context: a row and the variables of the enclosing lambdas.
#[derive(Clone, Copy)]
pub struct Scope<'a> {
    /// The row's columns.
    pub row: RowRef<'a>,
    /// Lambda variables, outermost first.
    pub variables: &'a [Datum],
    /// Locates the row's source record. If `None`, only the row's own columns can identify the
    /// record.
    pub locator: RecordLocator<'a>,
    /// Callback for a subexpression that failed and evaluated to null.
    pub on_error: Option<&'a dyn Fn(&str)>,
    /// The size of the computed values that may still be in use. It starts at 0.
    pub held_bytes: &'a Cell<usize>,
}

/// An expression as a function of a row.
pub type Eval = Arc<dyn Fn(Scope<'_>) -> CallResult + Send + Sync>;

/// A compiled expression and its type, which is `None` for an untyped null.
#[derive(Clone)]
pub struct TypedExpr {
    pub kind: Option<SqlType>,
    pub(crate) form: Arc<Form>,
    pub eval: Eval,
    /// Indexes of the columns that the expression reads.
    pub used_columns: Arc<[usize]>,
}

/// The value used for a column missing from the row.
static NULL: Datum = Datum::Null;

impl TypedExpr {
    fn new(
        kind: impl Into<Option<SqlType>>,
        eval: impl Fn(Scope<'_>) -> CallResult + Send + Sync + 'static,
    ) -> Self {
        Self::with_form(kind, Form::Other, eval)
    }

    fn with_form(
        kind: impl Into<Option<SqlType>>,
        form: Form,
        eval: impl Fn(Scope<'_>) -> CallResult + Send + Sync + 'static,
    ) -> Self {
        let form = Arc::new(form);
        Self { kind: kind.into(), form, eval: Arc::new(eval), used_columns: Arc::default() }
    }

    /// Creates an expression that reads a column.
    pub(crate) fn column(kind: SqlType, index: usize) -> Self {
        let read = move |scope: Scope<'_>| Ok(scope.row.get(index).cloned().unwrap_or_default());
        Self { used_columns: [index].into(), ..Self::with_form(kind, Form::Column(index), read) }
    }

    /// Creates a constant.
    pub(crate) fn literal(kind: Option<SqlType>, value: Datum) -> Self {
        Self::with_form(kind, Form::Literal(value.clone()), move |_| Ok(value.clone()))
    }

    /// Returns `CASE WHEN condition THEN self END`.
    pub(crate) fn only_if(self, condition: Self) -> Self {
        let used = self.used_columns.iter().chain(&*condition.used_columns);
        let used_columns = used.copied().collect();
        Self { used_columns, ..compile::case(self.kind.clone(), vec![(condition, self)], None) }
    }

    /// Returns a copy of the expression with a different evaluation function.
    pub(crate) fn with_eval(
        &self,
        eval: impl Fn(Scope<'_>) -> CallResult + Send + Sync + 'static,
    ) -> Self {
        Self { used_columns: self.used_columns.clone(), ..Self::new(self.kind.clone(), eval) }
    }

    /// Returns the column index if the expression is a plain column reference, which cannot fail.
    pub(crate) fn as_column(&self) -> Option<usize> {
        match *self.form {
            Form::Column(index) => Some(index),
            _ => None,
        }
    }

    /// Wraps the expression in a conversion to another type.
    #[must_use]
    pub fn cast_to(self, kind: SqlType) -> Self {
        let used_columns = self.used_columns.clone();
        Self { used_columns, ..operators::cast_to(self, kind) }
    }

    /// Evaluates the expression and passes the value to `operation`. A column or a literal is
    /// borrowed instead of copied.
    fn with_value<T>(
        &self,
        scope: Scope<'_>,
        operation: impl FnOnce(&Datum) -> T,
    ) -> std::result::Result<T, String> {
        match &*self.form {
            Form::Column(index) => Ok(operation(scope.row.get(*index).unwrap_or(&NULL))),
            Form::Literal(value) => Ok(operation(value)),
            _ => (self.eval)(scope).map(|value| operation(&value)),
        }
    }

    /// Wraps a deeply nested expression so that its evaluation grows the stack if necessary.
    fn with_stack_growth(self) -> Self {
        let eval = self.eval.clone();
        self.with_eval(move |scope| ensure_stack(|| eval(scope)))
    }

    /// Evaluates the expression for a row.
    pub fn evaluate(&self, row: &[Datum]) -> CallResult {
        self.evaluate_in(row.into(), None)
    }

    /// Evaluates the expression for a row that may be split across two slices.
    pub(crate) fn evaluate_in(&self, row: RowRef<'_>, locator: RecordLocator<'_>) -> CallResult {
        (self.eval)(Scope {
            row,
            variables: &[],
            locator,
            on_error: None,
            held_bytes: &Cell::new(0),
        })
    }
}

/// Setting values by name.
pub type Settings = BTreeMap<String, String>;

/// Returns true unless the setting is `false`.
pub fn is_enabled(settings: &Settings, key: &str) -> bool {
    settings.get(key).is_none_or(|value| !value.eq_ignore_ascii_case("false"))
}

/// Compiles expressions over a set of columns.
pub struct Compiler<'c> {
    /// Names and types of the columns.
    pub columns: &'c [(String, SqlType)],
    /// Functions that may be called.
    pub functions: &'c FunctionRegistry,
    /// Session settings.
    pub settings: &'c Settings,
    pub(crate) memory_limit: MemoryLimit,
    /// Variables of the enclosing lambdas.
    variables: Vec<(String, Option<SqlType>)>,
    /// Nesting depth of the current expression.
    depth: usize,
    /// The columns that the current expression has read so far.
    used_columns: BTreeSet<usize>,
}

impl<'c> Compiler<'c> {
    /// Creates a compiler for expressions over `columns`.
    pub fn new(
        columns: &'c [(String, SqlType)],
        functions: &'c FunctionRegistry,
        settings: &'c Settings,
    ) -> Self {
        Self {
            columns,
            functions,
            settings,
            memory_limit: MemoryLimit::KSQLDB,
            variables: Vec::new(),
            depth: 0,
            used_columns: BTreeSet::new(),
        }
    }

    /// Type-checks and compiles an expression.
    pub fn compile(&mut self, expression: &Expr) -> Result<TypedExpr> {
        self.compile_expression(expression)
    }

    /// Compiles an expression and coerces it to `kind`.
    pub fn compile_as(&mut self, expression: &Expr, kind: &SqlType) -> Result<TypedExpr> {
        self.coerce(expression, kind)
    }

    /// Compiles a subexpression, and records in it the columns that it reads.
    fn subexpression(
        &mut self,
        compile: impl FnOnce(&mut Self) -> Result<TypedExpr>,
    ) -> Result<TypedExpr> {
        let outer = std::mem::take(&mut self.used_columns);
        let typed = ensure_stack(|| compile(self));
        let used_columns = self.used_columns.iter().copied().collect();
        self.used_columns.extend(outer);
        Ok(TypedExpr { used_columns, ..typed? })
    }
}
