//! Parses comparisons of rows, such as `(a, b) < (1, 2)`, into comparisons of their fields.

use super::syntax::{Comparison, Expr};
use super::{COPIED_TERMS_MAX, Parser};
use crate::error::{Error, Result};

const OPERATORS: [(&[&str], Comparison); 9] = [
    (&["="], Comparison::Equal),
    (&["<>"], Comparison::NotEqual),
    (&["!="], Comparison::NotEqual),
    (&["<"], Comparison::Less),
    (&["<="], Comparison::LessOrEqual),
    (&[">"], Comparison::Greater),
    (&[">="], Comparison::GreaterOrEqual),
    (&["IS", "DISTINCT", "FROM"], Comparison::Distinct),
    (&["IS", "NOT", "DISTINCT", "FROM"], Comparison::NotDistinct),
];

impl Parser<'_> {
    /// Returns the current position in the text that has its row comparisons written out.
    pub(super) fn expanded_position(&self) -> usize {
        self.position + self.copied_tokens
    }

    /// Parses a comparison from the comma after the first field of its left row, which opens at the
    /// token `first_token`, and at the [expanded position](Self::expanded_position) `start`.
    pub(super) fn row_comparison(
        &mut self,
        first: Expr,
        first_token: usize,
        start: usize,
    ) -> Result<Expr> {
        let comma = self.next().location;
        let not_a_row = |parser: &Self| parser.error_at(comma, "Syntax Error\nmissing ')' at ','");
        if self.is_ksqldb {
            return Err(not_a_row(self));
        }
        let mut left = vec![first];
        left.extend(self.list(Self::expression)?);
        self.expect_symbol(")")?;
        if let Some((tokens, operator)) =
            OPERATORS.into_iter().find(|(tokens, _)| self.is_next(tokens))
        {
            self.position += tokens.len();
            let right = self.row(left.len())?;
            self.count_copy(self.expanded_position() - start)?;
            return Ok(compare_rows(operator, left, right));
        }
        if left.len() == 2 && self.eat_keyword("OVERLAPS") {
            left.extend(self.row(2)?);
            self.set_label(first_token, "overlaps");
            return Ok(Expr::call("OVERLAPS", left));
        }
        let length = self.expanded_position() - start;
        let is_negated = self.eat_keywords(&["NOT", "IN"]);
        if !is_negated && !self.eat_keyword("IN") {
            return Err(not_a_row(self));
        }
        self.expect_symbol("(")?;
        let matches = self.list(|parser| {
            let right = parser.row(left.len())?;
            parser.count_copy(length)?;
            Ok(compare_rows(Comparison::Equal, left.clone(), right))
        })?;
        self.expect_symbol(")")?;
        let any = matches.into_iter().reduce(or).expect("a list has an item");
        Ok(if is_negated { Expr::Not(Box::new(any)) } else { any })
    }

    /// Parses the right row of a comparison, and adds the comparison's operators to the height.
    fn row(&mut self, width: usize) -> Result<Vec<Expr>> {
        let location = self.peek().location;
        if self.is_parenthesized_query(0) {
            return Err(self.unsupported(
                location,
                "Comparing a row with a subquery",
                "Use EXISTS.",
            ));
        }
        let row = self.parenthesized_list()?;
        if row.len() != width {
            return Err(
                self.error_at(location, "The compared rows must have the same number of fields.")
            );
        }
        (0..2 * width).try_for_each(|_| self.increase_height())?;
        Ok(row)
    }

    /// Limits the repeated text, which nested comparisons would double at each level.
    pub(super) fn count_copy(&mut self, tokens: usize) -> Result<()> {
        self.copied_tokens += tokens;
        if self.copied_tokens > COPIED_TERMS_MAX {
            return Err(Error::new("The query is too large after expanding its row comparisons."));
        }
        Ok(())
    }
}

/// For an ordering, the first fields that are not equal decide.
fn compare_rows(operator: Comparison, left: Vec<Expr>, right: Vec<Expr>) -> Expr {
    let mut pairs = left.into_iter().zip(right).rev();
    let (left, right) = pairs.next().expect("a row has fields");
    pairs.fold(Expr::compare(operator, left, right), |rest, (left, right)| {
        let strict = match operator {
            Comparison::Equal | Comparison::NotDistinct => {
                return and(Expr::compare(operator, left, right), rest);
            }
            Comparison::NotEqual | Comparison::Distinct => {
                return or(Expr::compare(operator, left, right), rest);
            }
            Comparison::Less | Comparison::LessOrEqual => Comparison::Less,
            Comparison::Greater | Comparison::GreaterOrEqual => Comparison::Greater,
        };
        let decides = Expr::compare(strict, left.clone(), right.clone());
        or(decides, and(Expr::compare(Comparison::Equal, left, right), rest))
    })
}

fn and(left: Expr, right: Expr) -> Expr {
    Expr::And(Box::new(left), Box::new(right))
}

fn or(left: Expr, right: Expr) -> Expr {
    Expr::Or(Box::new(left), Box::new(right))
}
