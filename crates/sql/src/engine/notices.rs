//! Finds constructs that are valid, but probably do not do what their author expects.

use crate::datum::Datum;
use crate::parser::syntax::{Expr, FromBody, FromSource, Query};

/// Returns a warning if the query refers to a capture group as PostgreSQL does.
pub fn replacement_warning(query: &Query) -> Option<&'static str> {
    any_in_query(query, &is_replacement_with_backslash_group).then_some(
        "In the replacement string of REGEXP_REPLACE, \\1 is the digit 1. To insert a capture \
         group, write $1, $2 and so on.",
    )
}

fn is_replacement_with_backslash_group(expression: &Expr) -> bool {
    let Expr::Call(name, arguments) = expression else { return false };
    let has_group = |part: &Expr| matches!(part, Expr::Literal(Datum::String(text)) if has_backslash_group(text));
    let is_constant =
        |replacement: &&Expr| !replacement.any(&|part| matches!(part, Expr::Column(..)));
    name == "REGEXP_REPLACE"
        && arguments.get(2).filter(is_constant).is_some_and(|constant| constant.any(&has_group))
}

fn has_backslash_group(replacement: &str) -> bool {
    let mut characters = replacement.chars();
    while let Some(character) = characters.next() {
        if character == '\\' && matches!(characters.next(), Some('1'..='9')) {
            return true;
        }
    }
    false
}

/// Returns true if any expression at any depth of the query satisfies `condition`.
fn any_in_query(query: &Query, condition: &dyn Fn(&Expr) -> bool) -> bool {
    query.with.iter().any(|named| any_in_query(&named.query, condition))
        || query.inputs().any(|input| any_in_source(input, condition))
        || any_in_expressions(query.expressions(), condition)
}

fn any_in_source(source: &FromSource, condition: &dyn Fn(&Expr) -> bool) -> bool {
    match &source.body {
        FromBody::Absent | FromBody::Named => false,
        FromBody::Subquery(query) => any_in_query(query, condition),
        FromBody::Set(_, branches) => branches.iter().any(|query| any_in_query(query, condition)),
        FromBody::Values(rows) => any_in_expressions(rows.iter().flatten(), condition),
        FromBody::Unnest { arrays, .. } => any_in_expressions(arrays, condition),
        FromBody::Joined(first, joins) => {
            any_in_source(first, condition)
                || joins.iter().any(|join| any_in_source(&join.source, condition))
                || any_in_expressions(joins.iter().map(|join| &join.on), condition)
        }
        FromBody::Windows(function) => {
            any_in_source(&function.input, condition)
                || any_in_expressions(&function.partition_by, condition)
        }
    }
}

fn any_in_expressions<'e>(
    expressions: impl IntoIterator<Item = &'e Expr>,
    condition: &dyn Fn(&Expr) -> bool,
) -> bool {
    let matches = |part: &Expr| match part {
        Expr::Subquery(subquery) => any_in_query(&subquery.query, condition),
        other => condition(other),
    };
    expressions.into_iter().any(|expression| expression.any(&matches))
}
