//! Binds a continuous query's `WHERE`, whose `IN` and `EXISTS` terms become joins that produce only
//! the outer rows. Stored state depends on these joins. One-time queries use `nested` instead.

use std::collections::BTreeSet;

use super::join::comparison_type;
use super::scope::{Field, Scope};
use super::{Binder, Computed, Level, Selection};
use crate::datum::Datum;
use crate::error::Result;
use crate::parser::syntax::{Comparison, Expr, Location, Query, Subquery, SubqueryKind};
use crate::standard::expressions::{columns_of, conjuncts, find, replace_columns};
use crate::standard::graph::{ColumnId, JoinStep, RelationId};
use crate::standard::nulls::{Nulls, nulls};
use crate::standard::plan::JoinOutput;
use crate::standard::unsupported;
use crate::types::SqlType;

/// One side of `IN`.
#[derive(Clone, Copy)]
struct Side {
    relation: RelationId,
    column: ColumnId,
}

impl Side {
    fn value(self) -> Expr {
        Expr::Resolved(self.column)
    }

    fn equals(self, other: Self) -> Expr {
        Expr::Compare(Comparison::Equal, Box::new(self.value()), Box::new(other.value()))
    }
}

impl Binder<'_> {
    /// Applies a query's `WHERE` clause, except for the terms that read the `outer` fields.
    pub(super) fn where_clause(
        &mut self,
        query: &Query,
        mut input: Selection,
        outer: &[Field],
    ) -> Result<Selection> {
        let Some(filter) = &query.filter else { return Ok(input) };
        let location = query.location;
        let fields = with_outer_fields(&input.fields, outer);
        let scope = Scope { clause: "WHERE", fields: &fields, items: &[], location };
        let terms = conjuncts(replace_columns(filter, Expr::Resolved));
        for term in terms.iter().filter(|term| as_test(term).is_none()) {
            let mut term = self.resolve_scalar(term, scope)?;
            // An operand of `AND` can be an untyped NULL.
            if terms.len() > 1 && term == Expr::Literal(Datum::Null) {
                term = Expr::Cast(Box::new(term), SqlType::Boolean);
            }
            let term = self.align_times(&term)?;
            if columns_of([&term]).is_subset(&self.graph.relations[input.relation].columns) {
                self.filter(input.relation, term, scope.clause, location)?;
            } else {
                self.check_condition(&term, scope.clause, location)?;
                input.correlated.extend(conjuncts(term));
            }
        }
        if !input.correlated.is_empty() {
            self.check_correlated(query)?;
            self.qualify(&input.fields);
        }
        for (test, output) in terms.iter().filter_map(as_test) {
            input.relation = if let Some(value) = &test.value {
                self.in_subquery(&input, value, test, output)?
            } else {
                let inner = self.correlated_query(&test.query, Level::Subquery, &input.fields)?;
                self.semi_join([input.relation, inner.relation], inner.correlated, test, output)?
            };
        }
        Ok(input)
    }

    /// Rejects the clauses that would have to run separately for each outer row.
    fn check_correlated(&self, query: &Query) -> Result<()> {
        let functions = self.graph.planner.functions;
        let function = query.expressions().find_map(|value| {
            find(value, |part| match part {
                Expr::Call(name, _) if functions.is_aggregate(name) => Some(&name[..]),
                Expr::Aggregate(call) => Some(&call.name[..]),
                Expr::Over(_) => Some("OVER"),
                _ => None,
            })
        });
        let clause = query.group_by.as_ref().map(|_| "GROUP BY");
        let range = query.limit.or(query.offset).map(|_| "LIMIT or OFFSET");
        let Some(name) = clause.or(function).or(range) else { return Ok(()) };
        let construct = format!("{name} in a correlated subquery of IN or EXISTS");
        let hint = "Move it to a subquery in FROM, and compare that result with the outer row.";
        unsupported(query.location, &construct, hint)
    }

    fn in_subquery(
        &mut self,
        outer: &Selection,
        value: &Expr,
        test: &Subquery,
        output: JoinOutput,
    ) -> Result<RelationId> {
        let location = test.location;
        let scope = Scope { clause: "WHERE", fields: &outer.fields, items: &[], location };
        let value = self.resolve_scalar(value, scope)?;
        let mut left = self.side(outer.relation, value, location)?;
        let (mut right, mut terms) = self.single_column(test, &outer.fields)?;
        let mut equality = self.align_times(&left.equals(right))?;
        self.check_condition(&equality, "IN", location)?;
        if output == JoinOutput::Unmatched {
            match nulls(&self.graph, right.relation, &right.value()) {
                Nulls::Never => {}
                Nulls::InKey => {
                    left.relation = self.unless_any_null(left.relation, test, &outer.fields)?
                }
                Nulls::Possible => {
                    let construct = "NOT IN with a subquery whose column can be NULL";
                    let hint = "Select a source's key, filter the column with IS NOT NULL, or use NOT EXISTS.";
                    return unsupported(location, construct, hint);
                }
            }
            if nulls(&self.graph, left.relation, &left.value()) != Nulls::Never {
                [left, right] = self.match_null_with_all(left, right, location)?;
                equality = left.equals(right);
            }
        }
        terms.push(equality);
        self.semi_join([left.relation, right.relation], terms, test, output)
    }

    /// Binds the subquery of `IN`. Returns its column and its correlated terms.
    fn single_column(&mut self, test: &Subquery, outer: &[Field]) -> Result<(Side, Vec<Expr>)> {
        let inner = self.correlated_query(&test.query, Level::Subquery, outer)?;
        let columns: Vec<_> = inner.visible().map(|field| field.column).collect();
        let [column] = columns[..] else {
            let construct = format!("IN with a subquery of {} columns", columns.len());
            return unsupported(test.location, &construct, "Select one column, or use EXISTS.");
        };
        Ok((Side { relation: inner.relation, column }, inner.correlated))
    }

    /// Removes the rows whose subquery contains NULL, for which `NOT IN` is never true.
    fn unless_any_null(
        &mut self,
        input: RelationId,
        test: &Subquery,
        outer: &[Field],
    ) -> Result<RelationId> {
        let (right, mut terms) = self.single_column(test, outer)?;
        let always = || Expr::Literal(Datum::Boolean(true));
        terms.push(Expr::IsNull(Box::new(right.value())));
        let left = self.side(input, always(), test.location)?;
        let right = self.side(right.relation, always(), test.location)?;
        terms.push(left.equals(right));
        self.semi_join([left.relation, right.relation], terms, test, JoinOutput::Unmatched)
    }

    /// Returns join keys with which a NULL on the left matches every right row, because
    /// `NULL NOT IN (query)` is true only for an empty result. The keys are arrays, in which NULL
    /// equals NULL, and each right row is repeated with the key `ARRAY[NULL]`.
    fn match_null_with_all(
        &mut self,
        left: Side,
        right: Side,
        location: Location,
    ) -> Result<[Side; 2]> {
        let [left_kind, right_kind] =
            [left, right].map(|side| &self.graph.columns[side.column].kind);
        let Some(kind) = comparison_type(left_kind, right_kind) else {
            let construct = format!("NOT IN between {left_kind} and {right_kind}");
            return unsupported(location, &construct, "Convert one side to the other's type.");
        };
        let key = |value| self.convert(value, Some(&kind)).map(|value| Expr::Array(vec![value]));
        let left_key = key(left.value())?;
        let right_keys = Expr::Array(vec![key(right.value())?, key(Expr::Literal(Datum::Null))?]);
        let mut outputs = [Expr::Call("EXPLODE".to_owned(), vec![right_keys])];
        let repeated = self.table_functions(right.relation, &mut outputs, location)?;
        let [right_key] = outputs;
        Ok([
            self.side(left.relation, left_key, location)?,
            self.side(repeated, right_key, location)?,
        ])
    }

    fn side(&mut self, input: RelationId, value: Expr, location: Location) -> Result<Side> {
        let mut computed = Computed::new();
        let column = self.column_for(value, &mut computed)?;
        Ok(Side { relation: self.compute(input, computed, location)?, column })
    }

    fn semi_join(
        &mut self,
        inputs: [RelationId; 2],
        conditions: Vec<Expr>,
        test: &Subquery,
        output: JoinOutput,
    ) -> Result<RelationId> {
        let step = JoinStep { name: test.name(), ..JoinStep::test(output, conditions) };
        self.add_join(step, inputs, test.location)
    }
}

/// Returns the subquery that a term tests, and the rows that the term keeps.
pub(super) fn as_test(mut term: &Expr) -> Option<(&Subquery, JoinOutput)> {
    let mut is_negated = false;
    while let Expr::Not(inner) = term {
        is_negated = !is_negated;
        term = inner;
    }
    let Expr::Subquery(test) = term else { return None };
    let output = if is_negated { JoinOutput::Unmatched } else { JoinOutput::Matched };
    matches!(test.kind, SubqueryKind::Exists | SubqueryKind::Any(Comparison::Equal))
        .then_some((test, output))
}

/// Returns the fields of a subquery and of its outer query. A name in both refers to the subquery.
fn with_outer_fields(inner: &[Field], outer: &[Field]) -> Vec<Field> {
    let names: BTreeSet<_> =
        inner.iter().flat_map(|field| field.synonym.iter().chain([&field.name])).collect();
    let qualified: BTreeSet<_> = inner.iter().map(|field| (&field.source, &field.name)).collect();
    let visible = outer.iter().filter(|field| !qualified.contains(&(&field.source, &field.name)));
    let visible =
        visible.map(|field| Field { is_shadowed: names.contains(&field.name), ..field.clone() });
    inner.iter().cloned().chain(visible).collect()
}
