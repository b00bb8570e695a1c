//! Resolves the alias of a source as its whole row, for the functions that convert values to JSON.

use super::Binder;
use super::scope::{Field, Scope};
use crate::error::Result;
use crate::parser::Names;
use crate::parser::syntax::Expr;
use crate::standard::unsupported;

const FUNCTIONS: [&str; 10] = [
    "JSONB_AGG",
    "JSONB_BUILD_ARRAY",
    "JSONB_BUILD_OBJECT",
    "JSONB_OBJECT_AGG",
    "JSON_AGG",
    "JSON_BUILD_ARRAY",
    "JSON_BUILD_OBJECT",
    "JSON_OBJECT_AGG",
    "TO_JSON",
    "TO_JSONB",
];

impl Binder<'_> {
    /// Returns a call with a struct for each argument that is a whole row, or `None` if it has none.
    pub(super) fn with_whole_rows(&self, call: &Expr, scope: Scope<'_>) -> Result<Option<Expr>> {
        let (name, arguments) = match call {
            Expr::Call(name, arguments) => (name, arguments),
            Expr::Aggregate(call) => (&call.name, &call.arguments),
            _ => return Ok(None),
        };
        if !self.graph.is_postgresql() || !FUNCTIONS.contains(&&name[..]) {
            return Ok(None);
        }
        let rows = arguments.iter().map(|argument| self.whole_row(argument, scope));
        let rows: Vec<_> = rows.collect::<Result<_>>()?;
        if rows.iter().all(Option::is_none) {
            return Ok(None);
        }
        let arguments = rows.into_iter().zip(arguments);
        let arguments =
            arguments.map(|(row, other)| row.unwrap_or_else(|| other.clone())).collect();
        let mut call = call.clone();
        match &mut call {
            Expr::Call(_, own) => *own = arguments,
            Expr::Aggregate(own) => own.arguments = arguments,
            _ => unreachable!("only a call has arguments"),
        }
        Ok(Some(call))
    }

    fn whole_row(&self, argument: &Expr, scope: Scope<'_>) -> Result<Option<Expr>> {
        let Expr::Column(None, name, location) = argument else { return Ok(None) };
        let is_column = scope.field(None, name, *location)?.is_some();
        let source = scope.alias(name);
        let is_part = |field: &&Field| field.source == source && !field.is_hidden;
        let fields: Vec<_> = scope.fields.iter().filter(is_part).collect();
        // As in PostgreSQL, a column of any enclosing query takes precedence.
        let is_outer_column = || self.names(Scope { items: &[], ..scope }).has_column(name);
        if is_column || fields.is_empty() || is_outer_column() {
            return Ok(None);
        }
        // A missing row is NULL, which the values of its columns do not show.
        if fields.iter().any(|field| field.is_optional) {
            let construct = "A whole row that an outer join can leave out";
            return unsupported(*location, construct, "List its columns in JSON_BUILD_OBJECT.");
        }
        let member = |field: &&Field| (field.name.clone(), Expr::Resolved(field.column));
        Ok(Some(Expr::Struct(fields.iter().map(member).collect())))
    }
}
