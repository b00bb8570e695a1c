//! Coercion of `INSERT` values. Values are widened to the column type and rejected if they would be
//! truncated, or if any part of their expression fails.

use std::cell::{Cell, OnceCell};
use std::sync::Arc;

use super::cast::convert;
use super::{Compiler, Scope};
use crate::datum::{Datum, unpadded, widened};
use crate::error::{Error, Result, SqlState, refuse};
use crate::parser::syntax::Expr;
use crate::row_error::operation_error;
use crate::rules::Rules;
use crate::types::SqlType;
use crate::{datetime, names};

impl Compiler<'_> {
    /// Evaluates an expression for insertion into a column that a ksqlDB statement has declared.
    pub fn evaluate_for_insert(
        &mut self,
        item: &Expr,
        column: &str,
        kind: &SqlType,
    ) -> Result<Datum> {
        if let Some(value) = self.evaluate_as(item, kind)? {
            return Ok(value);
        }
        let value = self.evaluate_constant(item)?;
        let hint = match (&value, kind) {
            (Datum::String(_), SqlType::Timestamp) => {
                ". Timestamp format must be yyyy-mm-ddThh:mm:ss[.S]"
            }
            (Datum::String(_), SqlType::Time) => ". Time format must be hh:mm:ss[.S]",
            (Datum::String(_), SqlType::Date) => ". Date format must be yyyy-mm-dd",
            _ => "",
        };
        refuse!(
            DatatypeMismatch,
            "Expected type {kind} for field `{column}` but got {}({value}){hint}",
            value.base_type_name()
        )
    }

    /// Evaluates the value for a column of one of ksqlDB's times, with its microseconds.
    pub fn evaluate_time(&mut self, item: &Expr, kind: &SqlType) -> Result<Datum> {
        let value = self.evaluate_constant(item)?;
        self.convert_value(&value, &kind.with_microseconds()).map_err(operation_error)
    }

    fn evaluate_constant(&mut self, item: &Expr) -> Result<Datum> {
        let can_wrap =
            |part: &Expr| matches!(part, Expr::Cast(_, SqlType::Integer | SqlType::Bigint));
        if !self.is_standard() && item.any(&can_wrap) {
            // Under ksqlDB's rules, a cast to an integer wraps around instead of failing.
            let mut standard = Compiler::new(&[], self.functions, self.settings);
            standard.rules = Rules::Standard;
            standard.evaluate_strictly(item)?;
        }
        self.evaluate_strictly(item)
    }

    /// Evaluates a constant, and fails where a query would continue with NULL.
    fn evaluate_strictly(&mut self, item: &Expr) -> Result<Datum> {
        let compiled = self.compile(item)?;
        let failure = OnceCell::new();
        let on_error = |message: &str| {
            failure.get_or_init(|| message.to_owned());
        };
        let held_bytes = Cell::new(0);
        let scope = Scope { on_error: Some(&on_error), ..Scope::new([][..].into(), &held_bytes) };
        let value = (compiled.eval)(scope);
        let value = failure.get().cloned().map_or(value, Err);
        value.map_err(|message| Error::new(message).with_state(SqlState::DataException))
    }

    /// Evaluates an item as type `kind`, or returns `None` if it does not fit. Nested elements are
    /// converted individually, because the literals need not have a common type that matches the
    /// column.
    fn evaluate_as(&mut self, item: &Expr, kind: &SqlType) -> Result<Option<Datum>> {
        Ok(match (item, kind) {
            (Expr::Array(items), SqlType::Array(element)) => {
                let items = items.iter().map(|item| self.evaluate_as(item, element));
                items.collect::<Result<Option<Vec<_>>>>()?.map(Datum::array)
            }
            (Expr::Map(entries), SqlType::Map(key_kind, value_kind)) => {
                let mut fitted = std::collections::BTreeMap::new();
                for (key, value) in entries {
                    let key = self.evaluate_as(key, key_kind)?;
                    let value = self.evaluate_as(value, value_kind)?;
                    let Some((key, value)) = key.zip(value) else { return Ok(None) };
                    fitted.insert(key, value);
                }
                Some(Datum::Map(Arc::new(fitted)))
            }
            (Expr::Struct(items), SqlType::Struct(fields)) => {
                let mut fitted = Vec::with_capacity(fields.len());
                for (name, kind) in fields {
                    let found = field(items.iter().map(|(item, value)| (&item[..], value)), name);
                    let value = match found {
                        Some(item) => self.evaluate_as(item, kind)?,
                        None => Some(Datum::Null),
                    };
                    let Some(value) = value else { return Ok(None) };
                    fitted.push((Arc::from(&name[..]), value));
                }
                Some(Datum::Struct(fitted.into()))
            }
            (_, SqlType::Time | SqlType::Timestamp) if self.rules == Rules::Postgresql => {
                let exact = self.evaluate_time(item, kind)?;
                convert(&datetime::round(&exact, 3), kind).ok()
            }
            _ => widen(self.evaluate_constant(item)?, kind),
        })
    }
}

/// Returns the value that a struct has for a field.
fn field<'s, T>(mut fields: impl Iterator<Item = (&'s str, T)> + Clone, name: &str) -> Option<T> {
    let index = names::find(name, fields.clone().map(|(name, _)| name))?;
    fields.nth(index).map(|(_, value)| value)
}

/// Converts a value to `kind` if that does not truncate it.
fn widen(value: Datum, kind: &SqlType) -> Option<Datum> {
    match (kind, &value) {
        (_, Datum::Null) => Some(value),
        (_, Datum::Real(number)) => widen(Datum::Double(widened(*number)), kind),
        (_, Datum::Char(text)) => widen(Datum::string(unpadded(text)), kind),
        (SqlType::Date | SqlType::Time | SqlType::Timestamp, _) if value.has_microseconds() => {
            convert(&datetime::round(&value, 3), kind).ok()
        }
        (SqlType::Array(element), Datum::Array(items)) => {
            let items = items.iter().map(|item| widen(item.clone(), element));
            items.collect::<Option<Vec<_>>>().map(Datum::array)
        }
        (SqlType::Map(key_kind, value_kind), Datum::Map(entries)) => {
            let entry = |(key, value): (&Datum, &Datum)| {
                widen(key.clone(), key_kind).zip(widen(value.clone(), value_kind))
            };
            let entries = entries.iter().map(entry).collect::<Option<_>>()?;
            Some(Datum::Map(Arc::new(entries)))
        }
        (SqlType::Struct(fields), Datum::Struct(items)) => {
            let field = |(name, kind): &(String, SqlType)| {
                let found = field(items.iter().map(|(item, value)| (&**item, value)), name);
                let value = found.cloned().unwrap_or_default();
                Some((Arc::from(&name[..]), widen(value, kind)?))
            };
            Some(Datum::Struct(fields.iter().map(field).collect::<Option<_>>()?))
        }
        (SqlType::Decimal(precision, scale), _) => {
            let exact = match value {
                Datum::Integer(_) | Datum::Bigint(_) | Datum::Decimal(_) => value.as_decimal()?,
                _ => return None,
            };
            exact.fit(*precision, *scale).filter(|fitted| *fitted == exact).map(Datum::Decimal)
        }
        _ => {
            let is_wider = match kind {
                SqlType::Bigint => matches!(value, Datum::Integer(_)),
                SqlType::Double => {
                    matches!(value, Datum::Integer(_) | Datum::Bigint(_) | Datum::Decimal(_))
                        && value.as_f64().is_some_and(f64::is_finite)
                }
                SqlType::Numeric => {
                    matches!(value, Datum::Integer(_) | Datum::Bigint(_) | Datum::Double(_))
                }
                _ if kind.is_json() => {
                    matches!(value, Datum::String(_) | Datum::Json(_) | Datum::Jsonb(_))
                }
                _ if kind.is_temporal() || kind.is_text_in_ksqldb() || *kind == SqlType::Bytes => {
                    matches!(value, Datum::String(_))
                }
                _ => false,
            };
            let fits = is_wider || value.base_type_name() == kind.base_type_name();
            fits.then(|| convert(&value, kind).ok()).flatten()
        }
    }
}
