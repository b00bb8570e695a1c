//! Finds the constructs whose meaning in a view of release 0.4.0 differs from that in a `SELECT`.

use std::collections::BTreeSet;

use crate::catalog::Source;
use crate::datum::Datum;
use crate::functions::FunctionRegistry;
use crate::parser::quoted;
use crate::parser::syntax::{
    AggregateExpr, Arithmetic, CONCATENATION, Expr, FromBody, FromSource, OrderItem, Query,
    SelectItem, SourceKind, TYPE_LIMIT,
};
use crate::types::SqlType;

/// Returns the note for such a view, or `None` if both sets of rules give its query one meaning.
pub(super) fn note(view: &Source, query: &Query, functions: &FunctionRegistry) -> Option<String> {
    let mut changes = Changes { functions, found: BTreeSet::new() };
    changes.query(query);
    if changes.found.is_empty() {
        return None;
    }
    let name = quoted(&view.name);
    let rebuild = match view.kind {
        SourceKind::Table => format!("CREATE OR REPLACE MATERIALIZED VIEW {name}"),
        SourceKind::Stream => {
            format!("DROP MATERIALIZED VIEW {name}; CREATE MATERIALIZED VIEW {name}")
        }
    };
    Some(format!(
        "It keeps the meaning that release 0.4.0 gave to {}, so its rows can differ from those of \
         its SELECT. To rebuild it, run {rebuild} with the same definition.",
        Vec::from_iter(changes.found).join(", ")
    ))
}

/// Gives the columns without an alias the names that they have in `earlier`, the same query in that
/// release's grammar. Other views and clients use these names.
pub(super) fn keep_generated_names(query: &mut Query, earlier: &Query) {
    if let (FromBody::Set(_, branches), FromBody::Set(_, earlier)) =
        (&mut query.from.body, &earlier.from.body)
    {
        return keep_generated_names(&mut branches[0], &earlier[0]);
    }
    let unnamed = query.items.iter_mut().zip(&earlier.items).filter_map(|items| match items {
        (_, SelectItem::Expression(Expr::Column(..) | Expr::Field(..), _)) => None,
        (SelectItem::Expression(_, alias), SelectItem::Expression(_, None)) => Some(alias),
        _ => None,
    });
    for (number, alias) in unnamed.enumerate() {
        *alias = Some(format!("ksql_col_{number}"));
    }
}

struct Changes<'q> {
    functions: &'q FunctionRegistry,
    found: BTreeSet<&'q str>,
}

impl<'q> Changes<'q> {
    fn query(&mut self, query: &'q Query) {
        query.with.iter().for_each(|named| self.query(&named.query));
        query.inputs().for_each(|input| self.source(input));
        self.expressions(query.expressions());
        self.order(&query.order_by);
    }

    fn source(&mut self, source: &'q FromSource) {
        match &source.body {
            FromBody::Absent | FromBody::Named => {}
            FromBody::Subquery(query) => self.query(query),
            FromBody::Set(_, branches) => branches.iter().for_each(|query| self.query(query)),
            FromBody::Values(rows) => self.expressions(rows.iter().flatten()),
            FromBody::Unnest { arrays, .. } => self.expressions(arrays),
            FromBody::Joined(first, joins) => {
                self.source(first);
                joins.iter().for_each(|join| self.source(&join.source));
                self.expressions(joins.iter().map(|join| &join.on));
            }
            FromBody::Windows(function) => {
                self.source(&function.input);
                self.expressions(&function.partition_by);
            }
        }
    }

    fn expressions(&mut self, expressions: impl IntoIterator<Item = &'q Expr>) {
        for expression in expressions {
            expression.visit(&mut |part| self.part(part));
        }
    }

    fn part(&mut self, part: &'q Expr) {
        let construct = match part {
            Expr::Subquery(subquery) => return self.query(&subquery.query),
            Expr::Aggregate(call) => return self.call(call, &call.order_by),
            Expr::Over(over) => return self.call(&over.call, &over.order_by),
            Expr::Call(name, _) if name == CONCATENATION => "||",
            Expr::Call(name, _) if name == TYPE_LIMIT => "CAST",
            Expr::Call(name, _) if self.functions.differs_in_postgresql(name) => name,
            Expr::Cast(
                _,
                SqlType::Boolean | SqlType::Integer | SqlType::Bigint | SqlType::String,
            ) => "CAST",
            Expr::Arithmetic(Arithmetic::Divide, ..) => "the division of decimals",
            Expr::Like(_, pattern, None) => match &**pattern {
                Expr::Literal(Datum::String(text)) if !text.contains('\\') => return,
                _ => "LIKE",
            },
            Expr::Subscript(_, position) => match &**position {
                Expr::Literal(Datum::Integer(0..) | Datum::String(_)) => return,
                _ => "a negative subscript",
            },
            _ => return,
        };
        self.found.insert(construct);
    }

    fn call(&mut self, call: &'q AggregateExpr, order: &[OrderItem]) {
        if self.functions.differs_in_postgresql(&call.name) {
            self.found.insert(&call.name);
        }
        self.order(order);
    }

    fn order(&mut self, items: &[OrderItem]) {
        if items.iter().any(|item| item.has_highest_nulls.is_none()) {
            self.found.insert("the order of NULL");
        }
    }
}
