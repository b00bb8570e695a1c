//! Finds the names that a query reads but does not define.
//!
//! Authorization depends on this module, so it must scope `WITH` names as the planner does.

use crate::parser::syntax::{
    Expr, FromBody, FromSource, JoinClause, JoinType, Query, Reference, SetKind,
};

/// See [`Reference::barrier`].
type Barrier = Option<&'static str>;

impl Query {
    /// Returns every use of a name that the query does not define, in the order of the text.
    pub fn references(&self) -> Vec<Reference<'_>> {
        let mut finder = Finder::default();
        finder.query(self, None);
        finder.found
    }
}

#[derive(Default)]
struct Finder<'q> {
    /// The `WITH` names in scope.
    defined: Vec<&'q str>,
    found: Vec<Reference<'q>>,
}

impl<'q> Finder<'q> {
    fn query(&mut self, query: &'q Query, barrier: Barrier) {
        let outer = self.defined.len();
        let (ordered, recursive) = query.with_queries();
        for named in ordered {
            self.query(&named.query, barrier);
            self.defined.push(&named.name);
        }
        self.defined.extend(recursive.iter().map(|named| &named.name[..]));
        for named in recursive {
            self.query(&named.query, barrier);
        }
        self.joined(&query.from, &query.joins, barrier);
        self.subqueries(query.expressions(), barrier);
        self.defined.truncate(outer);
    }

    fn joined(&mut self, first: &'q FromSource, joins: &'q [JoinClause], barrier: Barrier) {
        let pads = |join: &JoinClause, kind| join.kind == kind || join.kind == JoinType::Full;
        let last_right_join = joins.iter().rposition(|join| pads(join, JoinType::Right));
        let barrier_if = |is_padded: bool| barrier.or(is_padded.then_some("an outer join"));
        self.source(first, barrier_if(last_right_join.is_some()));
        for (index, join) in joins.iter().enumerate() {
            let is_padded =
                pads(join, JoinType::Left) || last_right_join.is_some_and(|last| index < last);
            self.source(&join.source, barrier_if(is_padded));
        }
    }

    fn source(&mut self, source: &'q FromSource, barrier: Barrier) {
        let name = &source.name[..];
        match &source.body {
            FromBody::Named if !self.defined.contains(&name) => {
                self.found.push(Reference { name, location: source.location, barrier });
            }
            FromBody::Named | FromBody::Absent => {}
            FromBody::Subquery(query) => self.query(query, barrier),
            FromBody::Set(operator, branches) => {
                for (index, branch) in branches.iter().enumerate() {
                    let needs_all_rows = match operator.kind {
                        SetKind::Union => false,
                        SetKind::Intersect => operator.is_all,
                        SetKind::Except => operator.is_all || index > 0,
                    };
                    self.query(branch, barrier.or(needs_all_rows.then_some(operator.name())));
                }
            }
            FromBody::Windows(function) => {
                self.source(&function.input, barrier);
                self.subqueries(function.partition_by.iter().chain([&function.time]), barrier);
            }
            FromBody::Values(rows) => self.subqueries(rows.iter().flatten(), barrier),
            FromBody::Unnest { arrays, .. } => self.subqueries(arrays, barrier),
            FromBody::Joined(first, joins) => {
                self.joined(first, joins, barrier);
                self.subqueries(joins.iter().map(|join| &join.on), barrier);
            }
        }
    }

    fn subqueries(&mut self, expressions: impl IntoIterator<Item = &'q Expr>, barrier: Barrier) {
        for expression in expressions {
            expression.visit(&mut |part| {
                if let Expr::Subquery(subquery) = part {
                    self.query(&subquery.query, barrier.or(Some("a subquery")));
                }
            });
        }
    }
}
