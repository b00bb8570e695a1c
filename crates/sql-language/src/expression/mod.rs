//! Type-checks expressions and compiles them into functions of a row.

mod assignment;
mod call;
pub mod cast;
mod coerce;
mod compile;
mod conditions;
mod constructors;
mod details;
mod dialect;
mod dimensions;
mod form;
mod insert_values;
mod json;
mod lambda;
mod like;
pub mod memory;
pub mod operators;
mod placeholders;
mod postgresql_cast;
mod record_times;
mod scope;
mod supervisor;
mod temporal;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::datetime::{self, Zone};
use crate::datum::Datum;
use crate::error::Result;
use crate::functions::{CallResult, FunctionRegistry};
use crate::parser::syntax::Expr;
use crate::row_error::operation_error;
use crate::rules::Rules;
use crate::stack::ensure_stack;
use crate::types::SqlType;

pub use details::TypeDetails;
pub use form::{Call, Form};
pub use like::Pattern;
use memory::MemoryLimit;
pub use memory::failing_if_too_large;
pub use scope::{RecordLocation, RecordLocator, RowRef, Scope, UNKNOWN};
pub use supervisor::{Supervisor, reserve_values};

/// Precedes the name of a field that a struct lacks, in an error.
pub const MISSING_FIELD: &str = "Could not find field";

/// An expression as a function of a row.
pub type Eval = Arc<dyn Fn(Scope<'_>) -> CallResult + Send + Sync>;

/// A compiled expression and its type, which is `None` for an untyped null.
#[derive(Clone)]
pub struct TypedExpr {
    pub kind: Option<SqlType>,
    pub form: Arc<Form>,
    pub eval: Eval,
    /// Indexes of the columns that the expression reads.
    pub used_columns: Arc<[usize]>,
    /// Whether the expression is a string literal, which takes its type from its context.
    is_untyped: bool,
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
        Self {
            kind: kind.into(),
            form,
            eval: Arc::new(eval),
            used_columns: Arc::default(),
            is_untyped: false,
        }
    }

    /// Creates an expression that reads a column.
    pub fn column(kind: SqlType, index: usize) -> Self {
        let read = move |scope: Scope<'_>| Ok(scope.row.get(index).cloned().unwrap_or_default());
        Self { used_columns: [index].into(), ..Self::with_form(kind, Form::Column(index), read) }
    }

    /// Creates a constant.
    pub fn literal(kind: Option<SqlType>, value: Datum) -> Self {
        Self::with_form(kind, Form::Literal(value.clone()), move |_| Ok(value.clone()))
    }

    /// Returns `CASE WHEN condition THEN self END`.
    pub fn only_if(self, condition: Self) -> Self {
        let used = self.used_columns.iter().chain(&*condition.used_columns);
        let used_columns = used.copied().collect();
        Self { used_columns, ..conditions::case(self.kind.clone(), vec![(condition, self)], None) }
    }

    /// Returns a copy of the expression with a different evaluation function.
    pub fn with_eval(
        &self,
        eval: impl Fn(Scope<'_>) -> CallResult + Send + Sync + 'static,
    ) -> Self {
        Self { used_columns: self.used_columns.clone(), ..Self::new(self.kind.clone(), eval) }
    }

    /// Returns the column index if the expression is a plain column reference, which cannot fail.
    pub fn as_column(&self) -> Option<usize> {
        match *self.form {
            Form::Column(index) => Some(index),
            _ => None,
        }
    }

    /// Returns the value if the expression is a constant.
    pub fn as_literal(&self) -> Option<&Datum> {
        match &*self.form {
            Form::Literal(value) => Some(value),
            _ => None,
        }
    }

    /// Wraps the expression in a conversion to another type.
    #[must_use]
    pub fn cast_to(self, kind: SqlType, rules: Rules) -> Self {
        let used_columns = self.used_columns.clone();
        let to = kind.clone();
        let form = Form::Cast(self.clone(), rules);
        let eval = move |scope: Scope<'_>| cast::convert_by(&(self.eval)(scope)?, &to, rules);
        Self { used_columns, ..Self::with_form(kind, form, eval) }
    }

    /// Evaluates the expression and passes the value to `operation`. A column or a literal is
    /// borrowed instead of copied.
    fn with_value<T>(
        &self,
        scope: Scope<'_>,
        operation: impl FnOnce(&Datum) -> T,
    ) -> std::result::Result<T, String> {
        let (inner, required) = match &*self.form {
            Form::Required(inner, message) => (inner, Some(*message)),
            _ => (self, None),
        };
        let computed;
        let value = match &*inner.form {
            Form::Column(index) => scope.row.get(*index).unwrap_or(&NULL),
            Form::Literal(value) => value,
            _ => {
                computed = (inner.eval)(scope)?;
                &computed
            }
        };
        match required {
            Some(message) if value.is_null() => Err(message.to_owned()),
            _ => Ok(operation(value)),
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
    pub fn evaluate_in(&self, row: RowRef<'_>, locator: RecordLocator<'_>) -> CallResult {
        (self.eval)(Scope { locator, ..Scope::new(row, &Cell::new(0)) })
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
    pub rules: Rules,
    /// The value of `NOW()`. If it is `None`, each evaluation reads the clock.
    pub statement_time: Option<i64>,
    pub memory_limit: MemoryLimit,
    /// The `BIGINT` columns that hold a record's time, which PostgreSQL's language converts.
    pub record_times: Vec<usize>,
    /// The details of each column's type. Only PostgreSQL's language has them.
    pub details: Vec<TypeDetails>,
    /// Whether the current expression is in a branch, which raises nothing unless it is taken.
    is_in_branch: bool,
    /// The compiled items of lists, by address. Finding a list's common type and converting to it
    /// both need the items, and lists can be nested.
    items: BTreeMap<*const Expr, TypedExpr>,
    /// Variables of the enclosing lambdas.
    variables: Vec<(String, Option<SqlType>)>,
    /// Replaces the session's time zone inside a view's expression.
    view_zone: Option<Zone>,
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
            rules: Rules::Ksqldb,
            statement_time: None,
            memory_limit: MemoryLimit::KSQLDB,
            record_times: Vec::new(),
            details: Vec::new(),
            is_in_branch: false,
            items: BTreeMap::new(),
            variables: Vec::new(),
            view_zone: None,
            depth: 0,
            used_columns: BTreeSet::new(),
        }
    }

    /// Type-checks and compiles an expression.
    pub fn compile(&mut self, expression: &Expr) -> Result<TypedExpr> {
        self.items.clear();
        self.compile_expression(expression)
    }

    /// Compiles an expression and coerces it to `kind`.
    pub fn compile_as(&mut self, expression: &Expr, kind: &SqlType) -> Result<TypedExpr> {
        self.items.clear();
        self.coerce(expression, kind)
    }

    /// Compiles a part of the expression that was passed to [`compile`](Self::compile), at most once.
    fn compile_item(&mut self, item: &Expr) -> Result<TypedExpr> {
        if matches!(item, Expr::Literal(_)) {
            return self.compile_expression(item);
        }
        let address = std::ptr::from_ref(item);
        if let Some(typed) = self.items.get(&address) {
            self.used_columns.extend(typed.used_columns.iter());
            return Ok(typed.clone());
        }
        let typed = self.compile_expression(item)?;
        self.items.insert(address, typed.clone());
        Ok(typed)
    }

    /// Compiles the parts of an expression that some rows do not evaluate.
    fn in_branch<T>(&mut self, compile: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.is_in_branch, self.rules == Rules::Postgresql);
        let compiled = compile(self);
        self.is_in_branch = outer;
        compiled
    }

    /// Converts a value to a type, unless it has that type.
    fn convert_other(&self, inner: TypedExpr, kind: &SqlType) -> Result<TypedExpr> {
        if inner.kind.as_ref() == Some(kind) {
            Ok(inner)
        } else {
            self.convert(inner, kind.clone())
        }
    }

    /// Converts a value to a type. Under the standard rules, a constant that does not fit is an error.
    fn convert(&self, inner: TypedExpr, kind: SqlType) -> Result<TypedExpr> {
        if let Some(value) = inner.as_literal().filter(|_| self.is_standard()) {
            // PostgreSQL reads a string literal while parsing, but applies a precision later.
            let is_readable = || {
                !inner.is_untyped
                    || kind.is_decimal() && self.convert_value(value, &SqlType::Numeric).is_ok()
            };
            return match self.convert_value(value, &kind) {
                Ok(value) => Ok(TypedExpr::literal(Some(kind), value)),
                Err(message) if self.is_in_branch && is_readable() => {
                    Ok(TypedExpr::new(kind, move |_| Err(message.clone())))
                }
                Err(message) => Err(operation_error(message)),
            };
        }
        let is_instant = |kind: &SqlType| kind.has_zone() || *kind == SqlType::Timestamp;
        if inner.kind.iter().chain([&kind]).any(is_instant)
            && let Some(zone) = self.local_zone()?
        {
            let result = kind.clone();
            let cast = move |values: &[Datum]| {
                cast::convert_in(&values[0], &kind, Rules::Postgresql, &zone)
            };
            return Ok(self.strict_call(result, vec![inner], cast));
        }
        Ok(self.fallible(inner.cast_to(kind, self.rules), false))
    }

    /// Converts a constant. In a one-time query, a string such as `today` is a time.
    fn convert_value(&self, value: &Datum, kind: &SqlType) -> CallResult {
        if self.rules != Rules::Postgresql {
            return cast::convert_by(value, kind, self.rules);
        }
        let has_time = value.has_microseconds()
            || kind.any(&SqlType::is_temporal)
            || matches!(value, Datum::Array(_));
        let zone = if has_time { self.zone().map_err(|error| error.message)? } else { Zone::UTC };
        let now_us = self.statement_time.map(|now_ms| now_ms.saturating_mul(1000));
        datetime::convert(value, kind, &zone, now_us)
            .unwrap_or_else(|| cast::convert_in(value, kind, self.rules, &zone))
    }

    /// Returns the session's time zone, which only PostgreSQL's language has.
    fn zone(&self) -> Result<Zone> {
        match self.rules {
            Rules::Postgresql if let Some(zone) = &self.view_zone => Ok(zone.clone()),
            Rules::Postgresql => datetime::session_zone(self.settings).map_err(operation_error),
            _ => Ok(Zone::UTC),
        }
    }

    /// Returns the session's time zone, unless it is UTC.
    fn local_zone(&self) -> Result<Option<Zone>> {
        self.zone().map(|zone| (!zone.is_utc()).then_some(zone))
    }

    /// Converts ksqlDB's times to PostgreSQL's in that language.
    fn with_own_type(&self, inner: TypedExpr) -> Result<TypedExpr> {
        let is_coarse = |kind: &SqlType| matches!(kind, SqlType::Time | SqlType::Timestamp);
        match inner.kind.clone() {
            Some(kind) if self.rules == Rules::Postgresql && kind.any(&is_coarse) => {
                self.convert(inner, kind.with_microseconds())
            }
            _ => Ok(inner),
        }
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
