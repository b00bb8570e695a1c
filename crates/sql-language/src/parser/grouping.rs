//! Parses `GROUP BY`. Its grouping sets are represented, and printed, as calls.

use super::Parser;
use super::syntax::Expr;
use crate::error::Result;

/// An element of `GROUP BY` that is not an expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grouping {
    /// `(a, …)` or `()`
    List,
    /// `ROLLUP (a, …)`
    Rollup,
    /// `CUBE (a, …)`
    Cube,
    /// `GROUPING SETS (a, …)`
    Sets,
}

impl Grouping {
    fn keywords(self) -> &'static str {
        match self {
            Self::List => "",
            Self::Rollup => "ROLLUP",
            Self::Cube => "CUBE",
            Self::Sets => "GROUPING SETS",
        }
    }

    fn with(self, elements: Vec<Expr>) -> Expr {
        Expr::call(self.keywords(), elements)
    }
}

impl Expr {
    /// Returns the kind and the parts of an element of `GROUP BY`, unless it is an expression.
    pub fn as_grouping(&self) -> Option<(Grouping, &[Expr])> {
        let Self::Call(name, parts) = self else { return None };
        let kinds = [Grouping::List, Grouping::Rollup, Grouping::Cube, Grouping::Sets];
        kinds.into_iter().find(|kind| kind.keywords() == name).map(|kind| (kind, &parts[..]))
    }
}

impl Parser<'_> {
    /// Parses the list after `GROUP BY`.
    pub(super) fn group_by(&mut self) -> Result<Vec<Expr>> {
        if self.is_ksqldb {
            return self.expressions();
        }
        let elements = self.list(Self::grouping_element)?;
        Ok(match &elements[..] {
            [only] if let Some((Grouping::List, values)) = only.as_grouping() => values.to_vec(),
            _ => elements,
        })
    }

    fn grouping_element(&mut self) -> Result<Expr> {
        let (kind, part): (_, fn(&mut Self) -> Result<Expr>) = if self.is_next(&["ROLLUP", "("]) {
            (Grouping::Rollup, Self::grouping_list)
        } else if self.is_next(&["CUBE", "("]) {
            (Grouping::Cube, Self::grouping_list)
        } else if self.is_next(&["GROUPING", "SETS", "("]) {
            self.next();
            (Grouping::Sets, Self::grouping_element)
        } else {
            return self.grouping_list();
        };
        self.position += 2;
        let parts = self.nested(|parser| parser.list(part))?;
        self.expect_symbol(")")?;
        Ok(kind.with(parts))
    }

    /// Parses an expression, or any number of expressions in parentheses.
    fn grouping_list(&mut self) -> Result<Expr> {
        if self.is_next(&["(", ")"]) {
            self.position += 2;
            return Ok(Grouping::List.with(Vec::new()));
        }
        let ends_element = |index| {
            self.is_symbol(index, ",")
                || self.is_keyword(index, "WINDOW")
                || self.ends_clause_at(index)
        };
        let is_list = self.is_symbol(0, "(")
            && !self.is_parenthesized_query(0)
            && ends_element(self.after_parentheses(0));
        if !is_list {
            return self.key_expression();
        }
        let mut values = self.parenthesized_list()?;
        Ok(if values.len() == 1 { values.remove(0) } else { Grouping::List.with(values) })
    }
}
