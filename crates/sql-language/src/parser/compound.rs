//! Parses a whole query: `WITH`, set operations, parentheses, and the clauses that apply to the result.

use std::sync::Arc;

use super::Parser;
use super::syntax::{
    Emit, Expr, FromBody, FromSource, Location, NamedQuery, OrderItem, Query, SelectItem, SetKind,
    SetOperator, Subquery, SubqueryKind,
};
use crate::error::Result;

/// Maximum nesting depth of queries.
const QUERY_DEPTH_MAX: usize = 64;
/// Maximum number of set operations in a statement. Consecutive unions count once.
const SET_OPERATIONS_MAX: usize = 100;

impl Parser<'_> {
    /// Returns true if a query comes next, possibly in parentheses.
    pub(super) fn is_query_next(&self) -> bool {
        let start = (0..self.tokens.len()).take_while(|index| self.is_symbol(*index, "(")).count();
        self.is_query_keyword(start)
    }

    fn is_query_keyword(&self, index: usize) -> bool {
        ["SELECT", "WITH", "VALUES"].iter().any(|word| self.is_keyword(index, word))
    }

    /// Returns true if parentheses open at `start` and hold a query, rather than an expression or
    /// a join that starts with one.
    pub(super) fn is_parenthesized_query(&self, start: usize) -> bool {
        let depth =
            (start..self.tokens.len()).take_while(|index| self.is_symbol(*index, "(")).count();
        let continues_query = |open| {
            let next = self.after_parentheses(open);
            self.is_symbol(next, ")") || self.is_keyword(next, "LIMIT") || self.is_clause_at(next)
        };
        depth > 0
            && self.is_query_keyword(start + depth)
            && (start + 1..start + depth).take(QUERY_DEPTH_MAX).all(continues_query)
    }

    pub(super) fn query(&mut self) -> Result<Query> {
        let has_with = self.eat_keyword("WITH");
        // `RECURSIVE` can also be the name of a query.
        let is_recursive = has_with && self.is_identifier(1) && self.eat_keyword("RECURSIVE");
        let outer_names = self.with_names.len();
        let with = if has_with {
            self.list(|parser| parser.named_query(is_recursive))?
        } else {
            Vec::new()
        };
        let mut query = self.set_operations()?;
        let order_by = self.order_by()?;
        self.with_names.truncate(outer_names);
        let emit = self.emit()?.or(query.emit.take());
        let mut offset = self.offset()?;
        let limit = self.limit_clause()?;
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
        if let Some(operator) =
            self.set_operator(&[SetKind::Union, SetKind::Intersect, SetKind::Except])
        {
            let construct = &format!("{} after ORDER BY, EMIT or LIMIT", operator.name());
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
        let order_selects_rows = !query.distinct_on.is_empty() && !query.order_by.is_empty();
        if has_inner_range && has_range
            || (has_inner_range || order_selects_rows) && !order_by.is_empty()
            || !with.is_empty() && !query.with.is_empty()
        {
            query = select_all(query.location, FromBody::Subquery(Box::new(query)));
        }
        query.with.extend(with);
        query.is_recursive |= is_recursive;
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

    /// Parses the parenthesized query of an expression.
    pub(super) fn subquery(
        &mut self,
        kind: SubqueryKind,
        value: Option<Expr>,
        location: Location,
    ) -> Result<Expr> {
        let variables = std::mem::take(&mut self.lambda_variables);
        let query = Arc::new(self.parenthesized_query()?);
        self.lambda_variables = variables;
        Ok(Expr::Subquery(Box::new(Subquery { kind, value, query, location, bound: None })))
    }

    fn named_query(&mut self, is_recursive: bool) -> Result<NamedQuery> {
        let location = self.peek().location;
        let name = self.term().map(|name| self.with_name(&name))?;
        self.with_names.extend(is_recursive.then(|| name.clone()));
        let columns = if self.is_symbol(0, "(") { self.column_names()? } else { Vec::new() };
        self.expect_keyword("AS")?;
        // These hints for PostgreSQL's planner do not change the result.
        if !self.eat_keywords(&["NOT", "MATERIALIZED"]) {
            self.eat_keyword("MATERIALIZED");
        }
        let query = self.parenthesized_query()?;
        if let Some(clause) = ["SEARCH", "CYCLE"].into_iter().find(|word| self.is_keyword(0, word))
        {
            let hint = "Collect each row's path in a column.";
            return Err(self.unsupported(self.peek().location, clause, hint));
        }
        self.with_names.push(name.clone());
        Ok(NamedQuery { name, columns, query, location, is_view: false })
    }

    fn set_operations(&mut self) -> Result<Query> {
        let intersections = |parser: &mut Self| parser.chain(&[SetKind::Intersect], Self::branch);
        self.chain(&[SetKind::Union, SetKind::Except], intersections)
    }

    /// Parses operands that set operators of the same precedence join from left to right.
    fn chain(
        &mut self,
        kinds: &[SetKind],
        operand: impl Fn(&mut Self) -> Result<Query>,
    ) -> Result<Query> {
        let mut result = operand(self)?;
        let mut location = self.peek().location;
        let mut next = self.set_operator(kinds);
        while let Some(operator) = next {
            self.set_operations += 1;
            if self.set_operations > SET_OPERATIONS_MAX {
                let message = format!("A statement may have {SET_OPERATIONS_MAX} set operations.");
                return Err(self.error_at(location, &message));
            }
            let first_location = location;
            let mut branches = vec![result];
            while next == Some(operator) && (operator.kind == SetKind::Union || branches.len() < 2)
            {
                branches.push(operand(self)?);
                location = self.peek().location;
                next = self.set_operator(kinds);
            }
            // Like `ORDER BY`, a final `PARTITION BY` applies to the whole result.
            let partition_by = if next.is_some() {
                None
            } else if self.eat_keywords(&["PARTITION", "BY"]) {
                Some(self.list(Self::expression)?)
            } else {
                branches.last_mut().and_then(|last| last.partition_by.take())
            };
            result = Query {
                location: branches[0].location,
                partition_by,
                ..select_all(first_location, FromBody::Set(operator, branches))
            };
        }
        Ok(result)
    }

    /// Consumes an operator of one of these kinds, if it comes next.
    fn set_operator(&mut self, kinds: &[SetKind]) -> Option<SetOperator> {
        let keyword = |kind| SetOperator { kind, is_all: false }.name();
        let kind = kinds.iter().copied().find(|kind| self.eat_keyword(keyword(*kind)))?;
        let is_all = !self.eat_keyword("DISTINCT") && self.eat_keyword("ALL");
        Some(SetOperator { kind, is_all })
    }

    fn branch(&mut self) -> Result<Query> {
        let location = self.peek().location;
        if self.is_symbol(0, "(") {
            self.parenthesized_query()
        } else if self.eat_keyword("VALUES") {
            Ok(select_all(location, FromBody::Values(self.list(Self::parenthesized_list)?)))
        } else {
            self.select()
        }
    }

    /// Parses an optional `LIMIT` or `FETCH` clause.
    fn limit_clause(&mut self) -> Result<Option<i64>> {
        if self.eat_keywords(&["LIMIT", "ALL"])
            || !self.is_ksqldb && self.eat_keywords(&["LIMIT", "NULL"])
        {
            return Ok(None);
        }
        let count = |parser: &mut Self| {
            if parser.is_parameter(0) {
                parser.row_count_parameter()
            } else {
                parser.limit().map(Some)
            }
        };
        if self.eat_keyword("LIMIT") {
            return count(self);
        }
        if !self.eat_keywords(&["FETCH", "FIRST"]) && !self.eat_keywords(&["FETCH", "NEXT"]) {
            return Ok(None);
        }
        let limit = if self.is_identifier(0) { Some(1) } else { count(self)? };
        if !self.eat_keyword("ROW") {
            self.expect_keyword("ROWS")?;
        }
        self.expect_keyword("ONLY")?;
        Ok(limit)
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
            let has_highest_nulls = if parser.eat_keywords(&["NULLS", "FIRST"]) {
                Some(is_descending)
            } else {
                parser.eat_keywords(&["NULLS", "LAST"]).then_some(!is_descending)
            };
            parser.reject_unsupported_clause()?;
            Ok(OrderItem { expression, is_descending, has_highest_nulls, location })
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
        let offset = if self.is_parameter(0) {
            self.row_count_parameter()?
        } else {
            Some(self.integer_literal()?)
        };
        if !self.eat_keyword("ROWS") {
            self.eat_keyword("ROW");
        }
        Ok(offset)
    }
}

fn select_all(location: Location, body: FromBody) -> Query {
    let from = FromSource { location, body, ..FromSource::default() };
    Query { location, items: vec![SelectItem::Star(None, location)], from, ..Query::default() }
}
