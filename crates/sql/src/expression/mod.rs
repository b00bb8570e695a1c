//! Type-checks expressions and compiles them into functions of a row.
//!
//! # Layout
//! - `compile`: each kind of expression
//! - `operators`: arithmetic and comparisons
//! - `like`: `LIKE` patterns
//! - `coerce`: finding a common type for list items
//! - [`cast`]: type conversions
//! - `inserted`: the conversions that `INSERT` allows
//! - `lambda`: higher-order functions

pub mod cast;
mod coerce;
mod compile;
mod inserted;
mod lambda;
mod like;
mod operators;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::datum::Datum;
use crate::error::Result;
use crate::functions::{CallResult, Functions};
use crate::parser::syntax::Expr;
use crate::problems::RecordPlace;
use crate::row::RowRef;
use crate::stack::with_room;
use crate::types::SqlType;

/// An optional callback that locates the source record of a row.
pub type RecordLocator<'a> = Option<&'a dyn Fn() -> Option<RecordPlace>>;

/// The evaluation context: a row and the variables of the enclosing lambdas.
#[derive(Clone, Copy)]
pub struct Scope<'a> {
    /// Columns of the row.
    pub row: RowRef<'a>,
    /// Lambda variables, outermost first.
    pub variables: &'a [Datum],
    /// Locates the row's source record. If `None`, only the row's own columns can identify the
    /// record.
    pub place: RecordLocator<'a>,
    /// Callback for a subexpression that failed and evaluated to null.
    pub problems: Option<&'a dyn Fn(&str)>,
}

/// An expression as a function of a row.
pub type Eval = Arc<dyn Fn(Scope<'_>) -> CallResult + Send + Sync>;

/// A compiled expression and its type, which is `None` for an untyped null.
#[derive(Clone)]
pub struct Typed {
    pub kind: Option<SqlType>,
    pub eval: Eval,
    /// Indexes of the columns that the expression reads.
    pub reads: Arc<[usize]>,
    column: Option<usize>,
}

/// Value of a column that is missing from the row.
static NULL: Datum = Datum::Null;

impl Typed {
    fn new(
        kind: impl Into<Option<SqlType>>,
        eval: impl Fn(Scope<'_>) -> CallResult + Send + Sync + 'static,
    ) -> Self {
        Self { kind: kind.into(), eval: Arc::new(eval), reads: Arc::default(), column: None }
    }

    /// Creates an expression that reads a column.
    fn column(kind: SqlType, place: usize) -> Self {
        let read = move |scope: Scope<'_>| Ok(scope.row.get(place).cloned().unwrap_or_default());
        Self { column: Some(place), ..Self::new(kind, read) }
    }

    /// Returns a copy of the expression with a different evaluation function.
    pub(crate) fn with_eval(
        &self,
        eval: impl Fn(Scope<'_>) -> CallResult + Send + Sync + 'static,
    ) -> Self {
        Self { reads: self.reads.clone(), ..Self::new(self.kind.clone(), eval) }
    }

    /// Returns the column index if the expression is a plain column reference, which cannot fail.
    pub(crate) fn as_column(&self) -> Option<usize> {
        self.column
    }

    /// Wraps the expression in a conversion to another type.
    #[must_use]
    pub fn converted(self, kind: SqlType) -> Self {
        let reads = self.reads.clone();
        Self { reads, ..operators::converted(self, kind) }
    }

    /// Evaluates the expression and passes the value to `work`. A column's value is borrowed
    /// instead of copied.
    fn with<T>(
        &self,
        scope: Scope<'_>,
        work: impl FnOnce(&Datum) -> T,
    ) -> std::result::Result<T, String> {
        match self.column {
            Some(place) => Ok(work(scope.row.get(place).unwrap_or(&NULL))),
            None => (self.eval)(scope).map(|value| work(&value)),
        }
    }

    /// Wraps a deeply nested expression so that its evaluation grows the stack if necessary.
    fn with_room(self) -> Self {
        let eval = self.eval.clone();
        self.with_eval(move |scope| with_room(|| eval(scope)))
    }

    /// Evaluates the expression for a row.
    pub fn value(&self, row: &[Datum]) -> CallResult {
        self.value_in(row.into(), None)
    }

    /// Evaluates the expression for a row that may be split across two slices.
    pub(crate) fn value_in(&self, row: RowRef<'_>, place: RecordLocator<'_>) -> CallResult {
        (self.eval)(Scope { row, variables: &[], place, problems: None })
    }
}

/// Setting values by name.
pub type Settings = BTreeMap<String, String>;

/// Returns true unless the setting is `false`.
pub fn is_on(settings: &Settings, key: &str) -> bool {
    settings.get(key).is_none_or(|value| !value.eq_ignore_ascii_case("false"))
}

/// Compiles expressions over a set of columns.
pub struct Compiler<'c> {
    /// Names and types of the columns.
    pub columns: &'c [(String, SqlType)],
    /// Functions that may be called.
    pub functions: &'c Functions,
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
        functions: &'c Functions,
        settings: &'c Settings,
    ) -> Self {
        Self { columns, functions, settings, variables: Vec::new(), depth: 0 }
    }

    /// Type-checks and compiles an expression.
    pub fn compile(&mut self, expression: &Expr) -> Result<Typed> {
        let typed = self.any(expression)?;
        Ok(Typed { reads: self.reads(expression), ..typed })
    }

    /// Compiles an expression and coerces it to `kind`.
    pub fn compile_as(&mut self, expression: &Expr, kind: &SqlType) -> Result<Typed> {
        let typed = self.coerced(expression, kind)?;
        Ok(Typed { reads: self.reads(expression), ..typed })
    }

    fn reads(&self, expression: &Expr) -> Arc<[usize]> {
        let mut places = BTreeSet::new();
        expression.visit(&mut |part| {
            if let Expr::Column(_, name, _) = part {
                places.extend(self.columns.iter().position(|(column, _)| column == name));
            }
        });
        places.into_iter().collect()
    }
}
