//! The inputs and the building blocks that both planners share.

use std::sync::Arc;

use ottla_java::similar::nearest;

use crate::catalog::{Catalog, Source};
use crate::datum::Datum;
use crate::error::{Error, Result, SqlState, refuse};
use crate::expression::memory::MemoryLimit;
use crate::expression::{Compiler, Settings, TypedExpr};
use crate::functions::{FunctionBody, FunctionRegistry};
use crate::parser::syntax::Expr;
use crate::rules::Rules;
use crate::types::{Columns, SqlType};

/// Validates queries and builds their plans.
pub struct Planner<'p> {
    /// Streams and tables.
    pub catalog: &'p Catalog,
    /// Function registry.
    pub functions: &'p FunctionRegistry,
    /// Session settings.
    pub settings: &'p Settings,
    /// The rules for expressions.
    pub rules: Rules,
    /// The value of `NOW()`, unless the query is continuous.
    pub statement_time: Option<i64>,
    /// Whether the result may have the types that ksqlDB lacks. Otherwise, they become strings.
    pub keeps_types: bool,
}

impl Planner<'_> {
    /// Returns a compiler for expressions over `columns`.
    pub(crate) fn compiler<'c>(&'c self, columns: &'c [(String, SqlType)]) -> Compiler<'c> {
        let mut compiler = Compiler::new(columns, self.functions, self.settings);
        compiler.rules = self.rules;
        compiler.statement_time = self.statement_time;
        if self.rules.is_standard() {
            compiler.memory_limit = MemoryLimit::STANDARD;
        }
        compiler
    }

    /// Compiles an expression whose value can be stored or sent.
    pub(crate) fn compile(&self, columns: &Columns, expression: &Expr) -> Result<TypedExpr> {
        let typed = self.compiler(columns).compile(expression)?;
        check_not_interval(typed.kind.as_ref(), expression)?;
        Ok(typed)
    }

    /// Looks up a stream or table.
    pub(crate) fn find_source(&self, name: &str) -> Result<&Arc<Source>> {
        if self.catalog.plain_views.contains_key(name) {
            refuse!(
                "{name} is a view, which a ksqlDB statement cannot read. Use SELECT without EMIT, \
                 SUBSCRIBE or CREATE MATERIALIZED VIEW."
            );
        }
        self.catalog.sources.get(name).ok_or_else(|| {
            let names = self.catalog.sources.keys().chain(self.catalog.plain_views.keys());
            let names = names.map(String::as_str);
            Error::new(format!("{name} does not exist."))
                .with_state(SqlState::UndefinedTable)
                .with_suggestion(nearest(name, names))
        })
    }
}

/// Rejects an interval as a value of a ksqlDB query, or of one that an earlier release stored.
pub(crate) fn check_not_interval(
    kind: Option<&SqlType>,
    text: impl std::fmt::Display,
) -> Result<()> {
    if kind.is_some_and(SqlType::has_interval) {
        refuse!(
            FeatureNotSupported,
            "{text} is an INTERVAL, which is not supported as a column of a continuous query. Add \
             it to a time, or convert it with EXTRACT(EPOCH FROM ...)."
        );
    }
    Ok(())
}

/// A call to a table function.
#[derive(Clone)]
pub struct TableFunctionCall {
    pub arguments: Vec<TypedExpr>,
    pub body: FunctionBody,
}

impl TableFunctionCall {
    /// Returns a value for each output row. There are none if an argument is null.
    pub(crate) fn apply(&self, arguments: &[Datum]) -> std::result::Result<Arc<[Datum]>, String> {
        if arguments.iter().any(Datum::is_null) {
            return Ok(Arc::default());
        }
        Ok(match (self.body)(arguments)? {
            Datum::Array(elements) => elements,
            _ => Arc::default(),
        })
    }
}
