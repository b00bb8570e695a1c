//! Finds the sources and the constructs that a parsed query uses.

mod references;

use super::syntax::{
    Emit, Expr, FromBody, FromSource, JoinClause, JoinForm, Location, NamedQuery, Query, SelectItem,
};

impl Query {
    /// Returns the name of every stream and table that the query reads, at any depth and in the
    /// order of the text. Each name occurs once. Names that refer to `WITH` queries are omitted.
    pub fn sources(&self) -> impl Iterator<Item = &str> {
        let mut seen = std::collections::BTreeSet::new();
        let names = self.references().into_iter().map(|reference| reference.name);
        names.filter(move |name| seen.insert(*name))
    }

    /// Splits the `WITH` clause into the queries that can read only those before them, and the
    /// queries of `WITH RECURSIVE`, which can read all. The definitions of views precede the others.
    pub fn with_queries(&self) -> (&[NamedQuery], &[NamedQuery]) {
        let ordered = self.with.iter().take_while(|named| named.is_view || !self.is_recursive);
        self.with.split_at(ordered.count())
    }

    /// Returns true if ksqlDB's grammar cannot express the query.
    pub fn has_standard_syntax(&self) -> bool {
        self.standard_syntax().is_some()
    }

    /// Returns the name and location of a construct that ksqlDB's grammar lacks.
    pub fn standard_syntax(&self) -> Option<(&'static str, Location)> {
        let mut found = self.inputs().find_map(|input| match &input.body {
            _ if !input.columns.is_empty() => {
                Some(("A column list after an alias", input.location))
            }
            _ if input.as_of.is_some() => Some(("FOR SYSTEM_TIME", input.location)),
            FromBody::Named => None,
            FromBody::Absent => Some(("SELECT without FROM", input.location)),
            FromBody::Subquery(_) => Some(("A subquery", input.location)),
            FromBody::Windows(function) => Some((function.kind.function_name(), input.location)),
            FromBody::Set(operator, _) => Some((operator.name(), input.location)),
            FromBody::Values(_) => Some(("VALUES", input.location)),
            FromBody::Unnest { .. } => Some(("UNNEST", input.location)),
            FromBody::Joined(..) => Some(("A nested join", input.location)),
        });
        let form = |join: &JoinClause| Some((join.form.name()?, join.source.location));
        found = self.joins.iter().find_map(form).or(found);
        for expression in self.expressions() {
            expression.visit(&mut |part| {
                found = found.or(match part {
                    Expr::Aggregate(call) if call.is_distinct => Some(("DISTINCT", call.location)),
                    Expr::Aggregate(call) if call.filter.is_some() => {
                        Some(("FILTER", call.location))
                    }
                    Expr::Aggregate(call) => Some(("ORDER BY", call.location)),
                    Expr::Over(over) if over.is_row_number() => {
                        Some(("ROW_NUMBER", over.call.location))
                    }
                    Expr::Over(over) => Some(("OVER", over.call.location)),
                    Expr::Interval(_, location) => Some(("INTERVAL", *location)),
                    Expr::Subquery(test) => Some((test.name(), test.location)),
                    _ => None,
                });
            });
        }
        self.is_subscription()
            .then_some(("SUBSCRIBE", self.location))
            .or(found)
            .or(self.with.first().map(|named| ("WITH", named.location)))
            .or(self.distinct.then_some(("SELECT DISTINCT", self.location)))
            .or(self.distinct_on.first().map(|_| ("DISTINCT ON", self.location)))
            .or(self.has_grouping_sets().then_some(("A grouping set", self.location)))
            .or(self.order_by.first().map(|item| ("ORDER BY", item.location)))
            .or(self.offset.map(|_| ("OFFSET", self.location)))
    }

    /// Returns true if `GROUP BY` has more than a list of expressions.
    pub fn has_grouping_sets(&self) -> bool {
        self.group_by.iter().flatten().any(|group| group.as_grouping().is_some())
    }

    /// Names the first clause of ksqlDB's grammar that a pull query cannot have.
    pub fn clause_beyond_pull_query(&self) -> Option<&'static str> {
        match self {
            _ if !self.joins.is_empty() => Some("JOIN"),
            Self { window: Some(_), .. } => Some("WINDOW"),
            Self { group_by: Some(_), .. } => Some("GROUP BY"),
            Self { partition_by: Some(_), .. } => Some("PARTITION BY"),
            Self { having: Some(_), .. } => Some("HAVING"),
            _ => None,
        }
    }

    /// Returns true if the query has the syntax of a pull query, which only selects from and filters
    /// one named source.
    pub fn has_pull_syntax(&self) -> bool {
        self.emit.is_none()
            && self.clause_beyond_pull_query().is_none()
            && !self.has_standard_syntax()
    }

    /// Returns true for the query of a `SUBSCRIBE` statement.
    pub fn is_subscription(&self) -> bool {
        matches!(self.emit, Some(Emit::Subscription { .. }))
    }

    /// Returns true if the query's own `FROM` clause has several sources.
    pub fn has_join(&self) -> bool {
        !self.joins.is_empty() || matches!(self.from.body, FromBody::Joined(..))
    }

    /// Returns the sources in the query's own `FROM` and `JOIN` clauses.
    pub fn inputs(&self) -> impl Iterator<Item = &FromSource> {
        std::iter::once(&self.from).chain(self.joins.iter().map(|join| &join.source))
    }

    /// Returns the expressions of the query's own clauses.
    pub fn expressions(&self) -> impl Iterator<Item = &Expr> {
        let items = self.items.iter().filter_map(|item| match item {
            SelectItem::Expression(expression, _) | SelectItem::Fields(expression) => {
                Some(expression)
            }
            SelectItem::Star(..) => None,
        });
        self.distinct_on
            .iter()
            .chain(items)
            .chain(self.joins.iter().map(|join| &join.on))
            .chain(&self.filter)
            .chain(self.group_by.iter().chain(&self.partition_by).flatten())
            .chain(&self.having)
            .chain(self.order_by.iter().map(|item| &item.expression))
    }
}

impl JoinForm {
    /// Returns the construct's name for messages, unless it is an ordinary join.
    pub fn name(&self) -> Option<&'static str> {
        match self {
            Self::On => None,
            Self::Using(_) => Some("JOIN ... USING"),
            Self::Natural => Some("NATURAL JOIN"),
            Self::Cross => Some("CROSS JOIN"),
            Self::Comma => Some("A comma join"),
        }
    }
}
