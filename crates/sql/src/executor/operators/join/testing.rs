//! Plans and a model for the tests of all joins. Rows have three columns: an ID or a time, the join
//! key and a value.

use crate::datum::Datum;
use crate::executor::operators::table_testing::{Multiset, NULL, add, table};
use crate::expression::{Compiler, Settings};
use crate::functions::{FunctionContext, FunctionRegistry};
use crate::parser::syntax::{Arithmetic, Comparison, Expr, JoinType};
use crate::standard::plan::{Join, JoinOutput, Node, Scalar};

/// A join's type and output.
pub(crate) type Kind = (JoinType, JoinOutput);

pub(crate) const INNER: Kind = (JoinType::Inner, JoinOutput::Pairs);
pub(crate) const LEFT_OUTER: Kind = (JoinType::Left, JoinOutput::Pairs);
pub(crate) const FULL_OUTER: Kind = (JoinType::Full, JoinOutput::Pairs);
pub(crate) const MATCHED: Kind = (JoinType::Inner, JoinOutput::Matched);
pub(crate) const UNMATCHED: Kind = (JoinType::Left, JoinOutput::Unmatched);
pub(crate) const KINDS: [Kind; 6] =
    [INNER, LEFT_OUTER, (JoinType::Right, JoinOutput::Pairs), FULL_OUTER, MATCHED, UNMATCHED];

pub(crate) fn plan((kind, output): Kind, has_condition: bool) -> Join {
    Join {
        kind,
        output,
        is_stream_table: false,
        band: None,
        matches_null: vec![false],
        left_keys: vec![1],
        right_keys: vec![1],
        condition: has_condition.then(condition),
    }
}

pub(crate) fn result_node((_, output): Kind) -> Node {
    table(if output == JoinOutput::Pairs { 6 } else { 3 })
}

pub(crate) fn is_match(has_condition: bool, left: &[i64], right: &[i64]) -> bool {
    let holds = left[2] != NULL && left[2].checked_div(right[2]) == Some(1);
    left[1] != NULL && left[1] == right[1] && (holds || !has_condition)
}

pub(crate) fn nested_loops(
    (kind, output): Kind,
    has_condition: bool,
    [lefts, rights]: &[Multiset; 2],
) -> Multiset {
    let is_match = |left: &[i64], right: &[i64]| is_match(has_condition, left, right);
    if output != JoinOutput::Pairs {
        let mut result = lefts.clone();
        result.retain(|left, _| {
            rights.keys().any(|right| is_match(left, right)) == (output == JoinOutput::Matched)
        });
        return result;
    }
    let mut result = Multiset::new();
    for (left, &weight) in lefts {
        for (right, right_weight) in rights.iter().filter(|(right, _)| is_match(left, right)) {
            add(&mut result, [&left[..], right].concat(), weight * right_weight);
        }
        if matches!(kind, JoinType::Left | JoinType::Full)
            && !rights.keys().any(|right| is_match(left, right))
        {
            add(&mut result, [&left[..], &[NULL; 3]].concat(), weight);
        }
    }
    for (right, &weight) in rights {
        if matches!(kind, JoinType::Right | JoinType::Full)
            && !lefts.keys().any(|left| is_match(left, right))
        {
            add(&mut result, [&[NULL; 3], &right[..]].concat(), weight);
        }
    }
    result
}

/// Returns a condition that fails with an error if the right value is 0.
fn condition() -> Scalar {
    let column = |name: &str| Box::new(Expr::Column(None, name.to_owned(), Default::default()));
    let quotient = Box::new(Expr::Arithmetic(Arithmetic::Divide, column("C2"), column("C5")));
    let expression =
        Expr::Compare(Comparison::Equal, quotient, Box::new(Expr::Literal(Datum::Bigint(1))));
    let functions = FunctionRegistry::new(&FunctionContext::default());
    let typed = Compiler::new(&table(6).columns, &functions, &Settings::new()).compile(&expression);
    Scalar { typed: typed.expect("the types match"), text: "C2 / C5 = 1".to_owned() }
}
