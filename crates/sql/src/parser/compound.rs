//! Parses a whole query: `WITH`, `UNION ALL`, parentheses, and the clauses that apply to the result.

use std::sync::Arc;

use super::Parser;
use super::syntax::{
    Emit, Expr, FromBody, FromSource, Location, NamedQuery, OrderItem, Query, SelectItem,
    SubqueryTest,
};
use super::unsupported::COLUMNS_HINT;
use crate::error::Result;

/// Maximum nesting depth of queries.
const QUERY_DEPTH_MAX: usize = 64;

impl Parser<'_> {
    /// Returns true if a query comes next, possibly in parentheses.
    pub(super) fn is_query_next(&self) -> bool {
        let start = (0..self.tokens.len()).take_while(|index| self.is_symbol(*index, "(")).count();
        self.is_keyword(start, "SELECT") || self.is_keyword(start, "WITH")
    }

    pub(super) fn query(&mut self) -> Result<Query> {
        let with =
            if self.eat_keyword("WITH") { self.list(Self::named_query)? } else { Vec::new() };
        let mut query = self.union()?;
        let order_by = self.order_by()?;
        let emit = self.emit()?.or(query.emit.take());
        let mut offset = self.offset()?;
        let limit = if self.eat_keyword("LIMIT") { Some(self.limit()?) } else { None };
        if limit.is_some() && self.is_symbol(0, ",") {
            let hint = "Write LIMIT count OFFSET offset.";
            return Err(self.unsupported(self.peek().location, "LIMIT offset, count", hint));
        }
        if offset.is_none() {
            offset = self.offset()?;
        }
        // Accepting `EMIT` here lets the planner explain why such a query cannot be continuous.
        let emit = if emit.is_none() && !order_by.is_empty() { self.emit()? } else { emit };
        self.reject_unsupported_clause()?;
        if self.is_next(&["UNION", "ALL"]) {
            let construct = "UNION ALL after ORDER BY, EMIT or LIMIT";
            let hint = "Move that clause after the last SELECT, or put the branch in parentheses.";
            return Err(self.unsupported(self.peek().location, construct, hint));
        }
        if self.is_next(&["ORDER", "BY"]) {
            let hint = "Only a query without EMIT can be sorted, and ORDER BY precedes LIMIT.";
            return Err(self.unsupported(
                self.peek().location,
                "ORDER BY after EMIT or LIMIT",
                hint,
            ));
        }
        // A query in parentheses may have the same clauses, which apply first.
        let has_range = limit.is_some() || offset.is_some();
        let has_inner_range = query.limit.is_some() || query.offset.is_some();
        if has_inner_range && (has_range || !order_by.is_empty())
            || !with.is_empty() && !query.with.is_empty()
        {
            query = select_all(query.location, FromBody::Subquery(Box::new(query)));
        }
        query.with.extend(with);
        if !order_by.is_empty() {
            query.order_by = order_by;
        }
        Ok(Query { emit, limit: limit.or(query.limit), offset: offset.or(query.offset), ..query })
    }

    pub(super) fn parenthesized_query(&mut self) -> Result<Query> {
        if self.depth >= QUERY_DEPTH_MAX {
            let message =
                format!("The query is nested too deeply. The limit is {QUERY_DEPTH_MAX} levels.");
            return Err(self.error_at(self.peek().location, &message));
        }
        self.expect_symbol("(")?;
        let query = self.nested(Self::query)?;
        self.expect_symbol(")")?;
        Ok(query)
    }

    /// Parses the query after `IN` or `EXISTS`.
    pub(super) fn subquery_test(&mut self, value: Option<Expr>) -> Result<Expr> {
        let keyword = &self.tokens[self.position - 1];
        let location = keyword.location;
        if !self.is_in_where {
            let construct =
                format!("{} with a subquery outside WHERE", keyword.text.to_uppercase());
            let hint = "Move the condition to WHERE, if necessary in an outer query.";
            return Err(self.unsupported(location, &construct, hint));
        }
        self.is_in_where = false;
        let query = Arc::new(self.parenthesized_query()?);
        self.is_in_where = true;
        Ok(Expr::Subquery(Box::new(SubqueryTest { value, query, location })))
    }

    fn named_query(&mut self) -> Result<NamedQuery> {
        let location = self.peek().location;
        if self.is_keyword(0, "RECURSIVE") && self.is_identifier(1) {
            let hint = "A WITH query can read only the WITH queries before it.";
            return Err(self.unsupported(location, "WITH RECURSIVE", hint));
        }
        let name = self.identifier()?;
        if self.is_symbol(0, "(") {
            return Err(self.unsupported(location, "A column list in WITH", COLUMNS_HINT));
        }
        self.expect_keyword("AS")?;
        Ok(NamedQuery { name, query: self.parenthesized_query()?, location })
    }

    fn union(&mut self) -> Result<Query> {
        let mut last = self.branch()?;
        let location = self.peek().location;
        let mut branches = Vec::new();
        while self.eat_keywords(&["UNION", "ALL"]) {
            branches.push(std::mem::replace(&mut last, self.branch()?));
        }
        if branches.is_empty() {
            return Ok(last);
        }
        // Like `ORDER BY`, a final `PARTITION BY` applies to the whole union.
        let partition_by = if self.eat_keywords(&["PARTITION", "BY"]) {
            Some(self.list(Self::expression)?)
        } else {
            last.partition_by.take()
        };
        branches.push(last);
        Ok(Query {
            location: branches[0].location,
            partition_by,
            ..select_all(location, FromBody::Union(branches))
        })
    }

    fn branch(&mut self) -> Result<Query> {
        if self.is_symbol(0, "(") { self.parenthesized_query() } else { self.select() }
    }

    /// Parses an optional `ORDER BY` clause.
    pub(super) fn order_by(&mut self) -> Result<Vec<OrderItem>> {
        if !self.eat_keywords(&["ORDER", "BY"]) {
            return Ok(Vec::new());
        }
        self.list(|parser| {
            let location = parser.peek().location;
            let expression = parser.expression()?;
            let is_descending = !parser.eat_keyword("ASC") && parser.eat_keyword("DESC");
            parser.reject_unsupported_clause()?;
            Ok(OrderItem { expression, is_descending, location })
        })
    }

    fn emit(&mut self) -> Result<Option<Emit>> {
        if !self.eat_keyword("EMIT") {
            Ok(None)
        } else if self.eat_keyword("CHANGES") {
            Ok(Some(Emit::Changes))
        } else if self.eat_keyword("FINAL") {
            Ok(Some(Emit::Final))
        } else {
            Err(self.expected_error("{'CHANGES', 'FINAL'}"))
        }
    }

    fn offset(&mut self) -> Result<Option<i64>> {
        if !self.eat_keyword("OFFSET") {
            return Ok(None);
        }
        let offset = self.integer_literal()?;
        if !self.eat_keyword("ROWS") {
            self.eat_keyword("ROW");
        }
        Ok(Some(offset))
    }
}

fn select_all(location: Location, body: FromBody) -> Query {
    let from = FromSource { location, body, ..FromSource::default() };
    Query { location, items: vec![SelectItem::Star(None, location)], from, ..Query::default() }
}
