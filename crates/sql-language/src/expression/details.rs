//! The parts of PostgreSQL's types that do not change a value, and that [`SqlType`] therefore lacks.

use super::{Compiler, TypedExpr};
use crate::datum::Datum;
use crate::error::Result;
use crate::parser::syntax::{
    AggregateExpr, CONCATENATION, ELEMENTS, Expr, IN_ZONE, LIST, SLICE, TYPE_LIMIT, WITH_DETAILS,
};
use crate::stack::ensure_stack;
use crate::types::SqlType;

/// The functions whose result has the common type of their arguments.
const UNIFORM_FUNCTIONS: [&str; 8] = [
    "ARRAY_APPEND",
    "ARRAY_PREPEND",
    "ARRAY_REMOVE",
    "ARRAY_REPLACE",
    "COALESCE",
    "GREATEST",
    "LEAST",
    LIST,
];
/// The functions whose result has the type of their first argument, or of its elements.
const SELECTING_FUNCTIONS: [&str; 11] = [
    "FIRST_VALUE",
    "LAG",
    "LAST_VALUE",
    "LEAD",
    "MODE",
    "NTH_VALUE",
    "PERCENTILE_DISC",
    "UNNEST",
    ELEMENTS,
    IN_ZONE,
    SLICE,
];
/// The functions that return one of their arguments, but have no overload for `varchar`.
const TEXT_FUNCTIONS: [&str; 3] = ["MAX", "MIN", "NULLIF"];

/// The properties that a type has in PostgreSQL in addition to its [`SqlType`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TypeDetails {
    /// Whether a string, or each string in an array, is a `varchar` instead of `text`.
    pub is_varchar: bool,
    /// Whether an array of arrays is one array with several dimensions. In a topic, it is not.
    pub is_multidimensional: bool,
}

impl TypeDetails {
    /// Returns the details of an expression's type. `column` returns those of any other leaf.
    pub fn of(expression: &Expr, column: &dyn Fn(&Expr) -> Self) -> Self {
        let of = |part: &Expr| ensure_stack(|| Self::of(part, column));
        let of_call = |call: &AggregateExpr| Self::of_call(&call.name, &call.arguments, &of);
        match expression {
            Expr::Call(name, arguments) => Self::of_call(name, arguments, &of),
            Expr::Aggregate(call) => of_call(call),
            Expr::Over(over) => of_call(&over.call),
            Expr::Array(items) => Self { is_multidimensional: true, ..Self::common(items, &of) },
            Expr::Case(whens, otherwise) | Expr::SimpleCase(_, whens, otherwise) => {
                let results = whens.iter().map(|(_, then)| then);
                Self::common(otherwise.as_deref().into_iter().chain(results), &of)
            }
            Expr::Cast(inner, _) if matches!(**inner, Expr::Literal(Datum::String(_))) => {
                Self { is_varchar: false, is_multidimensional: true }
            }
            Expr::Cast(inner, _) => Self { is_varchar: false, ..of(inner) },
            Expr::Subscript(inner, _) => of(inner),
            _ => column(expression),
        }
    }

    fn of_call(name: &str, arguments: &[Expr], of: &dyn Fn(&Expr) -> Self) -> Self {
        let is_true = |flag: &Expr| matches!(flag, Expr::Literal(Datum::Boolean(true)));
        match (name, arguments) {
            (WITH_DETAILS, [_, is_varchar, is_multidimensional]) => Self {
                is_varchar: is_true(is_varchar),
                is_multidimensional: is_true(is_multidimensional),
            },
            (TYPE_LIMIT, [value, _]) => Self { is_varchar: true, ..of(value) },
            ("ARRAY_AGG", [value]) => Self { is_multidimensional: true, ..of(value) },
            (_, [value, ..]) if SELECTING_FUNCTIONS.contains(&name) => of(value),
            ("ARRAY_CAT" | CONCATENATION, [left, right]) => {
                let [left, right] = [left, right].map(of);
                Self {
                    is_varchar: name != CONCATENATION && left.is_varchar,
                    is_multidimensional: left.is_multidimensional || right.is_multidimensional,
                }
            }
            _ if UNIFORM_FUNCTIONS.contains(&name) => Self::common(arguments, of),
            _ if TEXT_FUNCTIONS.contains(&name) => {
                Self { is_varchar: false, ..Self::common(arguments, of) }
            }
            _ => Self::default(),
        }
    }

    /// PostgreSQL's string types all convert to each other, so the first one is the common type.
    fn common<'e>(items: impl IntoIterator<Item = &'e Expr>, of: &dyn Fn(&Expr) -> Self) -> Self {
        let first = items.into_iter().find(|item| !matches!(item, Expr::Literal(_)));
        first.map(of).unwrap_or_default()
    }

    /// Removes the details that have no meaning for a type.
    #[must_use]
    pub fn for_type(self, kind: &SqlType) -> Self {
        let (dimensions, element) = kind.dimensions();
        Self {
            is_varchar: self.is_varchar && *element == SqlType::String,
            is_multidimensional: self.is_multidimensional && dimensions > 1,
        }
    }

    /// Returns an expression with the same value and these details.
    pub fn apply_to(self, value: Expr) -> Expr {
        let flag = |holds| Expr::Literal(Datum::Boolean(holds));
        Expr::call(WITH_DETAILS, [value, flag(self.is_varchar), flag(self.is_multidimensional)])
    }
}

impl Compiler<'_> {
    pub(super) fn details_of(&self, expression: &Expr) -> TypeDetails {
        TypeDetails::of(expression, &|leaf| {
            let Expr::Column(_, name, _) = leaf else { return TypeDetails::default() };
            let index = self.columns.iter().position(|(column, _)| column == name);
            index.and_then(|index| self.details.get(index)).copied().unwrap_or_default()
        })
    }

    /// Returns the type in which a `CHAR` is compared with another string, or with the strings in
    /// an array. Trailing spaces count only if the other string is `text`.
    pub(super) fn string_comparison_type(
        &self,
        operands: [(&Expr, &TypedExpr); 2],
    ) -> Option<SqlType> {
        let (expression, typed) =
            match operands.map(|(_, typed)| typed.kind.as_ref().map(|kind| kind.dimensions().1)) {
                [Some(SqlType::Char(_)), Some(SqlType::String)] => operands[1],
                [Some(SqlType::String), Some(SqlType::Char(_))] => operands[0],
                _ => return None,
            };
        let is_text = !typed.is_untyped && !self.details_of(expression).is_varchar;
        Some(if is_text { SqlType::String } else { SqlType::Char(0) })
    }

    /// Converts two operands to their [`string_comparison_type`](Self::string_comparison_type).
    pub(super) fn align_strings(
        &self,
        expressions: [&Expr; 2],
        operands: [&mut TypedExpr; 2],
    ) -> Result<()> {
        let pairs = [(expressions[0], &*operands[0]), (expressions[1], &*operands[1])];
        let Some(common) = self.string_comparison_type(pairs) else { return Ok(()) };
        for operand in operands {
            let own = operand.kind.as_ref().expect("both operands are strings");
            let is_padded = |kind: &SqlType| matches!(kind, SqlType::Char(_));
            if own.any(&is_padded) != is_padded(&common) {
                let kind = own.map_scalars(&str::to_owned, &|_| common.clone());
                *operand = self.convert(operand.clone(), kind)?;
            }
        }
        Ok(())
    }
}
