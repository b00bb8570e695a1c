//! Recognizes SQL that is not supported, so that its error can name the construct.
//!
//! No pattern here may match valid text, in which the same words can be names.

use super::Parser;
use super::syntax::Location;
use super::time::WINDOW_HINT;
use crate::error::{Error, Result, SqlState};

const RANK_HINT: &str = "Select ROW_NUMBER() in a subquery, and filter it in the outer WHERE.";

/// The first tokens, the name and the hint of each unsupported clause.
const CLAUSES: [([&str; 2], &str, &str); 2] = [
    (["QUALIFY", "ROW_NUMBER"], "QUALIFY", RANK_HINT),
    (["MATCH_RECOGNIZE", "("], "MATCH_RECOGNIZE", "Use a join or an aggregate."),
];

impl Parser<'_> {
    pub(super) fn unsupported(&self, location: Location, construct: &str, hint: &str) -> Error {
        self.error_at(location, &format!("{construct} is not supported. {hint}"))
            .with_state(SqlState::FeatureNotSupported)
    }

    pub(super) fn is_unsupported_clause(&self) -> bool {
        CLAUSES.iter().any(|(tokens, ..)| self.is_next(tokens))
    }

    pub(super) fn reject_unsupported_clause(&self) -> Result<()> {
        let clause = CLAUSES.iter().find(|(tokens, ..)| self.is_next(tokens));
        clause.map_or(Ok(()), |(_, construct, hint)| self.reject(construct, hint))
    }

    pub(super) fn reject_unsupported_source(&self) -> Result<()> {
        if self.is_next(&["LATERAL", "TABLE"]) {
            self.reject("LATERAL TABLE", "Use UNNEST, or LATERAL with a subquery.")
        } else if self.is_symbol(1, "(") && self.is_keyword(2, "TABLE") {
            let construct = format!("{} outside TABLE(...)", self.peek().text.to_uppercase());
            self.reject(&construct, WINDOW_HINT)
        } else {
            Ok(())
        }
    }

    pub(super) fn reject_unsupported_expression(&self) -> Result<()> {
        if self.is_symbol(1, "(") && self.is_keyword(2, "SELECT") && !self.is_keyword(0, "CASE") {
            let construct = format!("{} with a subquery", self.peek().text.to_uppercase());
            self.reject(&construct, "Put a subquery that returns one value in its own parentheses.")
        } else if self.is_next(&["GROUPING", "SETS", "("]) {
            self.reject(
                "This use of GROUPING SETS",
                "Use it in the GROUP BY of a SELECT or a materialized view without EMIT.",
            )
        } else {
            Ok(())
        }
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

    fn reject(&self, construct: &str, hint: &str) -> Result<()> {
        Err(self.unsupported(self.peek().location, construct, hint))
    }
}
