//! Coercion of list items to a common type.
//!
//! Literals adapt to the other items: a string literal becomes a number or a boolean if it parses
//! as one, and any primitive literal can become a string.

use ottla_java::decimal::Decimal;

use super::cast::{convert, parse_boolean};
use super::{Compiler, TypedExpr};
use crate::datum::Datum;
use crate::error::{Error, Result, SqlState};
use crate::functions::signature::{self, widens};
use crate::parser::syntax::Expr;
use crate::row_error::operation_error;
use crate::rules::Rules;
use crate::stack::ensure_stack;
use crate::types::SqlType;

impl Compiler<'_> {
    /// Converts the items to their common type. The type is `None` if all items are null.
    pub(super) fn coerce_to_common_type(
        &mut self,
        items: &[&Expr],
    ) -> Result<(Option<SqlType>, Vec<TypedExpr>)> {
        let mut common = None;
        // Handle string literals last, because they adapt to every other type.
        let is_text = |item: &Expr| matches!(item, Expr::Literal(Datum::String(_)));
        let (texts, others): (Vec<_>, Vec<_>) = items.iter().partition(|item| is_text(item));
        for item in others.into_iter().chain(texts) {
            common = self.widen(common, item)?;
        }
        let Some(kind) = common else {
            let typed = items.iter().map(|item| self.compile_item(item)).collect::<Result<_>>()?;
            return Ok((None, typed));
        };
        let typed = items.iter().map(|item| self.coerce(item, &kind)).collect::<Result<_>>()?;
        Ok((Some(kind), typed))
    }

    /// Widens the common type to include another item.
    fn widen(&mut self, common: Option<SqlType>, item: &Expr) -> Result<Option<SqlType>> {
        let Some(common) = common else { return Ok(self.compile_item(item)?.kind) };
        match (&common, item) {
            (SqlType::Array(element), Expr::Array(items)) => {
                let mut element = Some((**element).clone());
                for inner in items {
                    element = self.widen_nested(element, inner, &common, item)?;
                }
                return Ok(element.map(SqlType::array));
            }
            (SqlType::Map(key, value), Expr::Map(entries)) => {
                let mut key = Some((**key).clone());
                let mut value = Some((**value).clone());
                for (inner_key, inner_value) in entries {
                    key = self.widen_nested(key, inner_key, &common, item)?;
                    value = self.widen_nested(value, inner_value, &common, item)?;
                }
                return Ok(key.zip(value).map(|(key, value)| SqlType::map(key, value)));
            }
            (SqlType::Struct(fields), Expr::Struct(items)) => {
                let mut fields = fields.clone();
                for (name, inner) in items {
                    let index = fields.iter().position(|(field, _)| field == name);
                    let known = index.map(|index| fields[index].1.clone());
                    let Some(kind) = self.widen_nested(known, inner, &common, item)? else {
                        continue;
                    };
                    match index {
                        Some(index) => fields[index].1 = kind,
                        None => fields.push((name.clone(), kind)),
                    }
                }
                return Ok(Some(SqlType::Struct(fields)));
            }
            (_, Expr::Literal(Datum::String(text))) if common != SqlType::String => {
                return self.text_type(text, &common).map(Some);
            }
            _ => {}
        }
        let Some(kind) = self.compile_item(item)?.kind else { return Ok(Some(common)) };
        let kinds = [&common, &kind];
        if self.rules == Rules::Postgresql
            && (kinds.iter().all(|kind| kind.has_date())
                || kinds.iter().all(|kind| kind.is_string()))
        {
            return Ok(signature::common_type(&common, &kind, self.rules));
        }
        if self.is_standard()
            && kinds.contains(&&SqlType::Date)
            && kinds.contains(&&SqlType::Timestamp)
        {
            return Ok(Some(SqlType::Timestamp));
        }
        let is_constant = matches!(item, Expr::Literal(_));
        if common == SqlType::String && is_constant && !kind.is_nested() {
            return Ok(Some(common));
        }
        let is_text = common == SqlType::String || kind == SqlType::String;
        if let Some(wider) =
            common_type(&common, &kind, self.rules).filter(|_| !is_text || common == kind)
        {
            return Ok(Some(wider));
        }
        Err(no_common_type(&common, &kind, item))
    }

    /// Widens the common type for a nested item. Errors report the enclosing types.
    fn widen_nested(
        &mut self,
        common: Option<SqlType>,
        inner: &Expr,
        outer: &SqlType,
        item: &Expr,
    ) -> Result<Option<SqlType>> {
        ensure_stack(|| self.widen(common, inner)).or_else(|error| {
            if error.hint.as_deref() != Some(CAST_HINT) {
                return Err(error);
            }
            let kind = self
                .compile_item(item)?
                .kind
                .map_or_else(|| "null".to_owned(), |kind| kind.to_string());
            Err(no_common_type(outer, &kind, item))
        })
    }

    /// Coerces an item to a type. Literals inside arrays, maps and structs are converted in place.
    pub(super) fn coerce(&mut self, item: &Expr, kind: &SqlType) -> Result<TypedExpr> {
        self.subexpression(|compiler| compiler.coerce_elements(item, kind))
    }

    fn coerce_elements(&mut self, item: &Expr, kind: &SqlType) -> Result<TypedExpr> {
        let parts = match (item, kind) {
            (Expr::Array(items), SqlType::Array(element)) => {
                let items =
                    items.iter().map(|item| self.coerce(item, element)).collect::<Result<_>>()?;
                return Ok(self.array_constructor(SqlType::clone(element), items));
            }
            (Expr::Map(entries), SqlType::Map(key, value)) => {
                let entry =
                    |(a, b): &(Expr, Expr)| Ok((self.coerce(a, key)?, self.coerce(b, value)?));
                let entries = entries.iter().map(entry).collect::<Result<_>>()?;
                return Ok(self.build_map(kind.clone(), entries));
            }
            (Expr::Struct(items), SqlType::Struct(fields)) => {
                let mut parts = Vec::new();
                for (name, kind) in fields {
                    let found = items
                        .iter()
                        .find(|(item, _)| item == name)
                        .map_or(&Expr::Literal(Datum::Null), |(_, item)| item);
                    parts.push((name.clone(), self.coerce(found, kind)?));
                }
                parts
            }
            (Expr::Literal(value), _) => {
                let value = self.coerce_literal(value, kind)?;
                return Ok(TypedExpr::literal(Some(kind.clone()), value));
            }
            _ => {
                let typed = self.compile_item(item)?;
                return self.convert_other(typed, kind);
            }
        };
        Ok(self.build_struct(kind.clone(), parts))
    }
}

const CAST_HINT: &str = "Hint: You might need to add explicit type casts.";

fn no_common_type(common: &SqlType, kind: &impl std::fmt::Display, item: &Expr) -> Error {
    Error::new(format!("operator does not exist: {common} = {kind} ({item})"))
        .with_state(SqlState::UndefinedFunction)
        .with_hint(CAST_HINT)
}

/// Returns the error for a literal that is no value of a type.
fn invalid_literal(value: &impl std::fmt::Display, kind: &SqlType) -> Error {
    let is_time = kind.is_temporal();
    let state =
        if is_time { SqlState::InvalidDatetimeFormat } else { SqlState::InvalidTextRepresentation };
    Error::new(format!("invalid input syntax for type {}: \"{value}\".", kind.base_type_name()))
        .with_state(state)
}

impl Compiler<'_> {
    /// Converts a literal to a type. Numeric strings are converted by value, so `2e1` becomes 20.
    fn coerce_literal(&self, value: &Datum, kind: &SqlType) -> Result<Datum> {
        let invalid = || invalid_literal(value, kind);
        match (value, kind) {
            (Datum::String(_), _) if self.rules == Rules::Postgresql && !kind.is_temporal() => {
                self.convert_value(value, kind).map_err(|_| invalid())
            }
            _ if self.rules == Rules::Postgresql => {
                self.convert_value(value, kind).map_err(operation_error)
            }
            (Datum::String(text), SqlType::Boolean) => {
                parse_boolean(text).map(Datum::Boolean).ok_or_else(invalid)
            }
            (Datum::String(_), _) => convert(value, kind).map_err(|_| invalid()),
            _ => convert(value, kind).map_err(Error::new),
        }
    }

    /// Converts a string literal so that it can be compared with a value of type `other`.
    pub(super) fn adapted_literal(&self, text: &str, other: &SqlType) -> Result<TypedExpr> {
        let kind = self.text_type(text, other)?;
        let value = self.coerce_literal(&Datum::string(text), &kind)?;
        Ok(TypedExpr::literal(Some(kind), value))
    }

    /// Returns the common type of a string literal and items of type `common`.
    fn text_type(&self, text: &str, common: &SqlType) -> Result<SqlType> {
        let rules = self.rules;
        if matches!(common, SqlType::Char(_)) {
            return Ok(SqlType::Char(0));
        }
        let invalid = || invalid_literal(&text, common);
        // PostgreSQL reads `'NaN'` and `'Infinity'` as doubles too.
        if !common.is_numeric() || common.is_floating() && rules == Rules::Postgresql {
            self.coerce_literal(&Datum::string(text), common)?;
            return Ok(common.clone());
        }
        let number = Decimal::parse(text.trim()).ok_or_else(invalid)?;
        if *common == SqlType::Double {
            return Ok(SqlType::Double);
        }
        let integer = text.trim().parse::<i64>();
        let kind = match integer {
            Ok(number) if i32::try_from(number).is_ok() => SqlType::Integer,
            Ok(_) => SqlType::Bigint,
            Err(_) => decimal_type(&number),
        };
        common_type(common, &kind, rules).ok_or_else(invalid)
    }
}

/// Returns the smallest decimal type that holds a decimal literal.
pub(super) fn decimal_type(number: &Decimal) -> SqlType {
    let scale = u32::try_from(number.scale).unwrap_or(0);
    let zeros = u32::try_from(-number.scale).unwrap_or(0);
    SqlType::Decimal((number.precision() + zeros).max(scale), scale)
}

/// Returns a type that can hold values of both types.
fn common_type(left: &SqlType, right: &SqlType, rules: Rules) -> Option<SqlType> {
    let common_type = |left: &SqlType, right: &SqlType| common_type(left, right, rules);
    match (left, right) {
        (SqlType::Array(a), SqlType::Array(b)) => common_type(a, b).map(SqlType::array),
        (SqlType::Map(a, b), SqlType::Map(c, d)) => {
            Some(SqlType::map(common_type(a, c)?, common_type(b, d)?))
        }
        (SqlType::Struct(a), SqlType::Struct(b)) => {
            let mut fields = a.clone();
            for (name, kind) in b {
                match fields.iter_mut().find(|(field, _)| field == name) {
                    Some((_, known)) => *known = common_type(known, kind)?,
                    None => fields.push((name.clone(), kind.clone())),
                }
            }
            Some(SqlType::Struct(fields))
        }
        _ if left == right || left.is_numeric() && right.is_numeric() => {
            signature::common_type(left, right, rules)
        }
        _ => widens(right, left).then(|| left.clone()),
    }
}
