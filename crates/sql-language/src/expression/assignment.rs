//! Converts values to the types of the columns that store them.

use super::cast::convert_by;
use super::{Compiler, TypedExpr};
use crate::datetime;
use crate::datum::{Datum, unpadded};
use crate::error::{Result, refuse};
use crate::parser::syntax::Expr;
use crate::row_error::operation_error;
use crate::rules::Rules;
use crate::types::SqlType;

impl Compiler<'_> {
    /// Evaluates a constant, and converts it as PostgreSQL does for an assignment. `limit` is the
    /// length of a `VARCHAR`, or the precision of a time.
    pub fn evaluate_for_assignment(
        &mut self,
        item: &Expr,
        column: &str,
        kind: &SqlType,
        limit: Option<u32>,
    ) -> Result<Datum> {
        let typed = self.compile(item)?;
        let is_untyped = matches!(item, Expr::Literal(Datum::String(_)));
        if let Some(own) =
            typed.kind.as_ref().filter(|own| !is_untyped && !is_assignable(own, kind))
        {
            refuse!(
                DatatypeMismatch,
                "The column {column} has the type {kind}, but the value has the type {own}. Add a CAST."
            );
        }
        let unlimited = kind.map_scalars(&str::to_owned, &|kind| match kind {
            SqlType::Char(_) => SqlType::Char(0),
            other => other.clone(),
        });
        let value = typed.evaluate(&[]).and_then(|value| self.convert_value(&value, &unlimited));
        let value = limited(value.map_err(operation_error)?, column, kind, limit)?;
        if unlimited == *kind {
            Ok(value)
        } else {
            self.convert_value(&value, kind).map_err(operation_error)
        }
    }

    /// Converts a column between the types that the two languages have for it. A key fails if the
    /// conversion changes it, because two keys could become one.
    pub fn retype_column(&self, index: usize, kind: &SqlType, is_key: bool) -> TypedExpr {
        let own = self.columns[index].1.clone();
        let column = TypedExpr::column(own.clone(), index);
        if own == *kind {
            return column;
        }
        let target = kind.clone();
        let converted = self.strict_call(kind.clone(), vec![column], move |values| {
            let converted = convert_by(&values[0], &target, Rules::Postgresql)?;
            if is_key && convert_by(&converted, &own, Rules::Postgresql)? != values[0] {
                return Err(format!(
                    "The key {} is out of range for {target}, which has milliseconds",
                    values[0]
                ));
            }
            Ok(converted)
        });
        TypedExpr { used_columns: [index].into(), ..converted }
    }
}

fn is_assignable(from: &SqlType, to: &SqlType) -> bool {
    match (from, to) {
        (SqlType::Array(from), SqlType::Array(to)) => is_assignable(from, to),
        (SqlType::Map(..), SqlType::Map(..)) | (SqlType::Struct(_), SqlType::Struct(_)) => true,
        _ => {
            from == to
                || to.is_string()
                || from.is_numeric() && to.is_numeric()
                || from.is_json() && to.is_json()
                || datetime::can_convert(from, to)
        }
    }
}

/// Rounds a time, and rejects a string that has more than spaces beyond its length.
fn limited(value: Datum, column: &str, kind: &SqlType, limit: Option<u32>) -> Result<Datum> {
    let limit = if let SqlType::Char(length @ 1..) = kind { Some(*length) } else { limit };
    match (&value, kind, limit) {
        (Datum::Array(elements), SqlType::Array(kind), _) => {
            let elements =
                elements.iter().map(|element| limited(element.clone(), column, kind, limit));
            elements.collect::<Result<_>>().map(Datum::Array)
        }
        (Datum::String(text) | Datum::Char(text), _, Some(length)) => {
            if unpadded(text).chars().count() > length as usize {
                refuse!(
                    StringDataRightTruncation,
                    "The value is too long for the column {column}, which holds {length} characters."
                );
            }
            let end = text.char_indices().nth(length as usize).map_or(text.len(), |(end, _)| end);
            Ok(Datum::string(&text[..end]))
        }
        (Datum::Null, ..) | (_, _, None) => Ok(value),
        (_, _, Some(digits)) => Ok(datetime::round(&value, digits)),
    }
}
