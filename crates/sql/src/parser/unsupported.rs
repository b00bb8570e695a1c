//! Recognizes SQL that is not supported, so that its error can name the construct.
//!
//! No pattern here may match valid text, in which the same words can be names.

use super::syntax::Location;
use super::time::WINDOW_HINT;
use super::{Parser, TokenKind};
use crate::error::{Error, Result};

pub(super) const JOIN_HINT: &str = "Write JOIN ... ON with at least one equality.";
pub(super) const COLUMNS_HINT: &str = "Name the columns with AS in the SELECT list.";
const SUBQUERY_HINT: &str = "Move the subquery to the FROM clause and join it.";
const NULLS_HINT: &str = "NULL sorts lowest. To change that, first sort by 'x IS NULL'.";
const RANK_HINT: &str = "Select ROW_NUMBER() in a subquery, and filter it in the outer WHERE.";

/// The first tokens, the name and the hint of each unsupported clause.
const CLAUSES: [([&str; 2], &str, &str); 9] = [
    (["USING", "("], "JOIN ... USING", JOIN_HINT),
    (["DISTINCT", "ON"], "DISTINCT ON", RANK_HINT),
    (["QUALIFY", "ROW_NUMBER"], "QUALIFY", RANK_HINT),
    (["NULLS", "FIRST"], "NULLS FIRST", NULLS_HINT),
    (["NULLS", "LAST"], "NULLS LAST", NULLS_HINT),
    (["FETCH", "FIRST"], "FETCH FIRST", "Use LIMIT."),
    (["FETCH", "NEXT"], "FETCH NEXT", "Use LIMIT."),
    (["FOR", "SYSTEM_TIME"], "FOR SYSTEM_TIME", "A stream joins a table as of each row's time."),
    (["MATCH_RECOGNIZE", "("], "MATCH_RECOGNIZE", "Use a join or an aggregate."),
];

/// The keyword, the name and the hint of each unsupported set operation.
const SET_OPERATIONS: [(&str, &str, &str); 3] = [
    ("UNION", "UNION without ALL", "Use SELECT DISTINCT over a subquery with UNION ALL."),
    ("EXCEPT", "EXCEPT", "Use SELECT DISTINCT with NOT EXISTS."),
    ("INTERSECT", "INTERSECT", "Use SELECT DISTINCT over a JOIN."),
];

impl Parser<'_> {
    pub(super) fn unsupported(&self, location: Location, construct: &str, hint: &str) -> Error {
        self.error_at(location, &format!("{construct} is not supported. {hint}"))
    }

    pub(super) fn is_unsupported_clause(&self) -> bool {
        self.unsupported_clause().is_some()
    }

    pub(super) fn reject_unsupported_clause(&self) -> Result<()> {
        self.unsupported_clause().map_or(Ok(()), |(construct, hint)| self.reject(construct, hint))
    }

    pub(super) fn reject_unsupported_source(&self) -> Result<()> {
        if self.is_symbol(1, "(") && self.is_keyword(2, "TABLE") {
            let construct = format!("{} outside TABLE(...)", self.peek().text.to_uppercase());
            self.reject(&construct, WINDOW_HINT)
        } else if self.is_next(&["UNNEST", "("]) {
            self.reject("UNNEST", "Use EXPLODE in the SELECT list.")
        } else if self.is_next(&["LATERAL", "("]) || self.is_next(&["LATERAL", "TABLE"]) {
            self.reject("LATERAL", JOIN_HINT)
        } else if self.is_next(&["(", "VALUES"]) {
            self.reject("VALUES in FROM", "Use SELECT without FROM, and UNION ALL.")
        } else if self.is_symbol(0, "(") && self.is_identifier(1) {
            self.reject("A source or join in parentheses", "Write (SELECT ... FROM ...).")
        } else {
            Ok(())
        }
    }

    /// Rejects `CROSS` and `NATURAL` at a token position.
    pub(super) fn reject_join_without_condition(&self, position: usize) -> Result<()> {
        let token = &self.tokens[position];
        match &token.kind {
            TokenKind::Word(word) if word == "CROSS" || word == "NATURAL" => {
                Err(self.unsupported(token.location, &format!("{word} JOIN"), JOIN_HINT))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn reject_unsupported_expression(&self) -> Result<()> {
        if self.is_symbol(1, "(") && self.is_keyword(2, "SELECT") {
            let construct = format!("{} with a subquery", self.peek().text.to_uppercase());
            self.reject(&construct, SUBQUERY_HINT)
        } else if self.is_next(&["GROUPING", "SETS", "("]) {
            self.reject("GROUPING SETS", "Write one query for each grouping.")
        } else {
            Ok(())
        }
    }

    /// Rejects `IS [NOT] TRUE` and `IS [NOT] FALSE`.
    pub(super) fn reject_truth_test(&self) -> Result<()> {
        for value in ["TRUE", "FALSE"] {
            if self.is_next(&["IS", value]) {
                return self.reject(&format!("IS {value}"), &format!("Write x = {value}."));
            }
            if self.is_next(&["IS", "NOT", value]) {
                let hint = format!("Write x IS DISTINCT FROM {value}.");
                return self.reject(&format!("IS NOT {value}"), &hint);
            }
        }
        Ok(())
    }

    /// Rejects column names after a source's alias.
    pub(super) fn reject_alias_columns(&self) -> Result<()> {
        if self.is_symbol(0, "(")
            && self.is_identifier(1)
            && (self.is_symbol(2, ",") || self.is_symbol(2, ")"))
        {
            return self.reject("A column list after an alias", COLUMNS_HINT);
        }
        Ok(())
    }

    /// Rejects a subquery, if one comes next in an expression.
    pub(super) fn reject_scalar_subquery(&self) -> Result<()> {
        if self.is_next(&["(", "SELECT"]) || self.is_next(&["(", "WITH"]) {
            return self.reject("A scalar subquery", SUBQUERY_HINT);
        }
        Ok(())
    }

    /// Rejects `(a, b) IN (query)`, whose first comma comes next.
    pub(super) fn reject_row_in_subquery(&self, location: Location) -> Result<()> {
        let end = (0..self.tokens.len()).take_while(|index| !self.is_symbol(*index, ")")).count();
        let keyword = end + 1 + usize::from(self.is_keyword(end + 1, "NOT"));
        if self.is_keyword(keyword, "IN") && self.is_keyword(keyword + 2, "SELECT") {
            return Err(self.unsupported(location, "IN with several columns", "Use EXISTS."));
        }
        Ok(())
    }

    fn unsupported_clause(&self) -> Option<(&'static str, &'static str)> {
        if let Some((_, name, hint)) = CLAUSES.iter().find(|(tokens, ..)| self.is_next(tokens)) {
            return Some((name, hint));
        }
        let (word, name, hint) =
            SET_OPERATIONS.iter().find(|(word, ..)| self.is_keyword(0, word))?;
        let is_operator =
            ["SELECT", "DISTINCT", "ALL", "("].iter().any(|next| self.is_next(&[word, next]));
        (is_operator && !self.is_next(&["UNION", "ALL"])).then_some((name, hint))
    }

    fn reject(&self, construct: &str, hint: &str) -> Result<()> {
        Err(self.unsupported(self.peek().location, construct, hint))
    }
}
