//! Type-checks expressions and compiles them into functions of a row.

pub mod cast;
mod coerce;
mod compile;
mod insert_values;
mod lambda;
mod like;
mod operators;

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
}

/// An expression as a function of a row.
pub type Eval = Arc<dyn Fn(Scope<'_>) -> CallResult + Send + Sync>;

/// A compiled expression and its type, which is `None` for an untyped null.
#[derive(Clone)]
pub struct TypedExpr {
    pub kind: Option<SqlType>,
    pub eval: Eval,
    /// Indexes of the columns that the expression reads.
    pub used_columns: Arc<[usize]>,
    column: Option<usize>,
}

/// The value used for a column missing from the row.
static NULL: Datum = Datum::Null;

impl TypedExpr {
    fn new(
        kind: impl Into<Option<SqlType>>,
        eval: impl Fn(Scope<'_>) -> CallResult + Send + Sync + 'static,
    ) -> Self {
        Self { kind: kind.into(), eval: Arc::new(eval), used_columns: Arc::default(), column: None }
    }

    /// Creates an expression that reads a column.
    fn column(kind: SqlType, index: usize) -> Self {
        let read = move |scope: Scope<'_>| Ok(scope.row.get(index).cloned().unwrap_or_default());
        Self { column: Some(index), ..Self::new(kind, read) }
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
        self.column
    }

    /// Wraps the expression in a conversion to another type.
    #[must_use]
    pub fn cast_to(self, kind: SqlType) -> Self {
        let used_columns = self.used_columns.clone();
        Self { used_columns, ..operators::cast_to(self, kind) }
    }

    /// Evaluates the expression and passes the value to `operation`. A column's value is borrowed
    /// instead of copied.
    fn with_value<T>(
        &self,
        scope: Scope<'_>,
        operation: impl FnOnce(&Datum) -> T,
    ) -> std::result::Result<T, String> {
        match self.column {
            Some(index) => Ok(operation(scope.row.get(index).unwrap_or(&NULL))),
            None => (self.eval)(scope).map(|value| operation(&value)),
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
        (self.eval)(Scope { row, variables: &[], locator, on_error: None })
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
    /// Variables of the enclosing lambdas.
    variables: Vec<(String, Option<SqlType>)>,
    /// Nesting depth of the current expression.
    depth: usize,
}

impl<'c> Compiler<'c> {
    /// Creates a compiler for expressions over `columns`.
    pub fn new(
        columns: &'c [(String, SqlType)],
        functions: &'c FunctionRegistry,
        settings: &'c Settings,
    ) -> Self {
        Self { columns, functions, settings, variables: Vec::new(), depth: 0 }
    }

    /// Type-checks and compiles an expression.
    pub fn compile(&mut self, expression: &Expr) -> Result<TypedExpr> {
        let typed = self.compile_expression(expression)?;
        Ok(TypedExpr { used_columns: self.used_columns(expression), ..typed })
    }

    /// Compiles an expression and coerces it to `kind`.
    pub fn compile_as(&mut self, expression: &Expr, kind: &SqlType) -> Result<TypedExpr> {
        let typed = self.coerce(expression, kind)?;
        Ok(TypedExpr { used_columns: self.used_columns(expression), ..typed })
    }

    fn used_columns(&self, expression: &Expr) -> Arc<[usize]> {
        let mut indexes = BTreeSet::new();
        expression.visit(&mut |part| {
            if let Expr::Column(_, name, _) = part {
                indexes.extend(self.columns.iter().position(|(column, _)| column == name));
            }
        });
        indexes.into_iter().collect()
    }
}
