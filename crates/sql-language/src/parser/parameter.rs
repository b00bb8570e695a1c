//! The parameters of a prepared statement, which its text refers to as `$1`, `$2` and so on.
//!
//! A value enters the syntax tree as a constant. It is never part of the text.

use std::sync::{Arc, OnceLock};

use super::syntax::Expr;
use super::{Parser, TokenKind};
use crate::datum::Datum;
use crate::error::{Error, Result, SqlState};
use crate::expression::cast::convert;
use crate::types::SqlType;

/// A parameter of a prepared statement.
#[derive(Clone, Debug)]
pub enum Parameter {
    /// A value of the given type.
    Bound(SqlType, Datum),
    /// A parameter whose type is not known yet.
    Untyped(Placeholder),
}

/// Receives the type that a parameter's context requires, when its expression is compiled.
#[derive(Clone, Debug, Default)]
pub struct Placeholder(Arc<OnceLock<SqlType>>);

impl PartialEq for Placeholder {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Placeholder {
    /// Returns the inferred type.
    pub fn kind(&self) -> Option<&SqlType> {
        self.0.get()
    }

    /// Sets the type, unless an earlier use of the parameter has set it.
    pub fn infer(&self, kind: &SqlType) {
        self.0.get_or_init(|| kind.clone());
    }
}

impl Expr {
    /// Creates a constant of the given type. A decimal keeps its own precision and scale.
    pub fn constant(value: Datum, kind: &SqlType) -> Self {
        if value.is_null() || kind.is_nested() || *kind == SqlType::Smallint {
            Self::Cast(Box::new(Self::Literal(value)), kind.clone())
        } else {
            Self::Literal(value)
        }
    }

    /// Returns the value of a [constant](Self::constant) whose literal alone would have no type.
    pub fn as_typed_constant(&self) -> Option<&Datum> {
        let Self::Cast(inner, _) = self else { return None };
        match &**inner {
            Self::Literal(value @ (Datum::Array(_) | Datum::Map(_) | Datum::Struct(_))) => {
                Some(value)
            }
            _ => None,
        }
    }
}

impl Parser<'_> {
    /// Parses a parameter.
    pub(super) fn parameter(&mut self) -> Result<Expr> {
        let token = self.next();
        let parameter = match token.kind {
            TokenKind::Parameter(number) => number.checked_sub(1),
            _ => None,
        };
        match parameter.and_then(|index| self.context.parameters.get(index)) {
            Some(Parameter::Bound(kind, value))
                if self.is_ksqldb
                    && (kind.has_microseconds()
                        || matches!(kind, SqlType::Real | SqlType::Char(_))) =>
            {
                let kind = kind.for_ksqldb_clients();
                Ok(Expr::constant(convert(value, &kind).map_err(Error::new)?, &kind))
            }
            Some(Parameter::Bound(kind, value)) => Ok(Expr::constant(value.clone(), kind)),
            Some(Parameter::Untyped(placeholder)) => Ok(Expr::Placeholder(placeholder.clone())),
            None => {
                self.position -= 1;
                let message = format!("Syntax Error\nThere is no parameter {}", token.text);
                Err(self
                    .error_at(token.location, &message)
                    .with_state(SqlState::UndefinedParameter))
            }
        }
    }

    /// Parses the number of rows in `LIMIT` or `OFFSET`. A parameter may be NULL, which sets no
    /// bound.
    pub(super) fn row_count_parameter(&mut self) -> Result<Option<i64>> {
        let location = self.peek().location;
        let parameter = self.parameter()?;
        if self.eat_symbol("::") {
            self.sql_type()?;
        }
        let parameter = match parameter {
            Expr::Cast(value, SqlType::Smallint) if *value != Expr::Literal(Datum::Null) => *value,
            other => other,
        };
        let count = match parameter {
            Expr::Placeholder(placeholder) => {
                placeholder.infer(&SqlType::Bigint);
                return Ok(None);
            }
            Expr::Cast(value, _) if *value == Expr::Literal(Datum::Null) => return Ok(None),
            Expr::Literal(Datum::Integer(count)) => Some(i64::from(count)),
            Expr::Literal(Datum::Bigint(count)) => Some(count),
            _ => None,
        };
        let error =
            || self.error_at(location, "A number of rows must be an integer of at least 0.");
        count.filter(|count| *count >= 0).map(Some).ok_or_else(error)
    }

    pub(super) fn is_parameter(&self, lookahead: usize) -> bool {
        matches!(self.peek_nth(lookahead).kind, TokenKind::Parameter(_))
    }
}
