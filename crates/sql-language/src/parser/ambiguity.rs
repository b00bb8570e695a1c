//! The second meanings of text that names a column in ksqlDB.
//!
//! No word is reserved for standard SQL. The parser therefore keeps ksqlDB's reading, and a planner
//! takes the other one only if no such column or source exists.

use super::syntax::{Arithmetic, Expr, SelectItem};

/// The functions that standard SQL calls without parentheses.
const BARE_FUNCTIONS: [(&str, &str); 5] = [
    ("CURRENT_DATE", "CURRENT_DATE"),
    ("CURRENT_TIME", "CURRENT_TIME"),
    ("CURRENT_TIMESTAMP", "NOW"),
    ("LOCALTIME", "CURRENT_TIME"),
    ("LOCALTIMESTAMP", "NOW"),
];

/// The names that a clause can use.
pub trait Names {
    fn has_column(&self, name: &str) -> bool;

    fn has_source(&self, alias: &str) -> bool;
}

impl Expr {
    /// Returns the standard meaning of this expression, if ksqlDB's reading has an unknown name:
    /// - `CURRENT_DATE` is a call.
    /// - `a.b` is a field of the column `a`.
    /// - `ALL - x` is the quantifier `ALL` before `-x`.
    pub fn reinterpreted(&self, names: &dyn Names) -> Option<Expr> {
        match self {
            Self::Column(None, name, _) => {
                let (_, function) = BARE_FUNCTIONS.iter().find(|(word, _)| word == name)?;
                (!names.has_column(name)).then(|| Self::call(function, []))
            }
            Self::Column(Some(column), field, location)
                if !names.has_source(column) && names.has_column(column) =>
            {
                let column = Self::Column(None, column.clone(), *location);
                Some(Self::Field(Box::new(column), field.clone()))
            }
            Self::Arithmetic(Arithmetic::Add, all, value) if is_quantifier(all, names) => {
                Some(Self::Plus(value.clone()))
            }
            Self::Arithmetic(Arithmetic::Subtract, all, value) if is_quantifier(all, names) => {
                Some(Self::Negate(value.clone()))
            }
            _ => None,
        }
    }
}

impl SelectItem {
    /// Returns the standard meaning of `ALL x`, or of an item whose name depends on its meaning.
    pub fn reinterpreted(&self, names: &dyn Names) -> Option<Self> {
        match self {
            Self::Expression(all @ Expr::Column(_, _, location), Some(name))
                if is_quantifier(all, names) =>
            {
                Some(Self::Expression(Expr::Column(None, name.clone(), *location), None))
            }
            Self::Expression(column @ Expr::Column(..), alias) => {
                Some(Self::Expression(column.reinterpreted(names)?, alias.clone()))
            }
            _ => None,
        }
    }
}

fn is_quantifier(expression: &Expr, names: &dyn Names) -> bool {
    matches!(expression, Expr::Column(None, name, _) if name == "ALL") && !names.has_column("ALL")
}
