//! Binds the `FROM` and `WHERE` clauses of a relational query to a tree of joins.
//!
//! Names are resolved in the order of the text. Adjacent inner joins form one node with all their
//! conditions and those of `WHERE`, so that `join_order` can choose how to pair its inputs.

use std::collections::{BTreeMap, BTreeSet};

use super::scope::{Field, Scope};
use super::{Binder, Computed, Level, Selection};
use crate::datum::Datum;
use crate::error::Result;
use crate::parser::syntax::{
    Comparison, Expr, FromBody, FromSource, JoinClause, JoinForm, JoinType, Location, Query,
};
use crate::standard::expressions::{conjuncts, implied_terms};
use crate::standard::graph::{ColumnId, RelationId, TableFunction};
use crate::standard::{error_at, unsupported};

/// A source or a join that is not yet part of the graph.
pub(super) struct JoinTree {
    pub node: JoinNode,
    pub columns: BTreeSet<ColumnId>,
}

pub(super) enum JoinNode {
    Relation(RelationId),
    /// The calls of `UNNEST`, which can read the other inputs of an inner join.
    Unnest(Vec<TableFunction>),
    Inner {
        inputs: Vec<JoinTree>,
        terms: Vec<Expr>,
    },
    /// An outer join, or any join with a lateral subquery. Its sides keep their places.
    Outer {
        kind: JoinType,
        sides: Box<[JoinTree; 2]>,
        terms: Vec<Expr>,
        /// The columns of `USING` in a full join, which have the value of either side.
        merged: Computed,
        /// The columns of the left side that a lateral subquery on the right side reads.
        lateral: BTreeSet<ColumnId>,
    },
}

impl JoinTree {
    /// Returns the inner join of some inputs.
    pub fn inner(trees: impl IntoIterator<Item = Self>, added_terms: Vec<Expr>) -> Self {
        let mut columns = BTreeSet::new();
        let mut inputs = Vec::new();
        let mut terms = Vec::new();
        for tree in trees {
            columns.extend(&tree.columns);
            match tree.node {
                JoinNode::Inner { inputs: own_inputs, terms: own_terms } => {
                    inputs.extend(own_inputs);
                    terms.extend(own_terms);
                }
                _ => inputs.push(tree),
            }
        }
        terms.extend(added_terms);
        Self { node: JoinNode::Inner { inputs, terms }, columns }
    }
}

/// A tree with the names of its columns.
struct Named {
    tree: JoinTree,
    fields: Vec<Field>,
}

impl Binder<'_> {
    pub(super) fn relational_input(&mut self, query: &Query, level: Level) -> Result<Selection> {
        let location = query.location;
        let is_simple = !matches!(query.from.body, FromBody::Joined(..) | FromBody::Unnest { .. });
        let mut order = Vec::new();
        let is_timed = |join: &JoinClause| join.within.is_some() || join.source.as_of.is_some();
        let Named { tree, fields } =
            if query.joins.iter().any(is_timed) || is_simple && query.joins.is_empty() {
                let mut input = self.joins_in_order(query, level)?;
                order = std::mem::take(&mut input.order);
                self.leaf(input)
            } else {
                self.join_chain(&query.from, &query.joins)?
            };
        let scope = Scope { clause: "WHERE", fields: &fields, items: &[], location };
        let terms = query.filter.as_ref().map(|filter| self.terms(filter, scope)).transpose()?;
        let relation = self.build(JoinTree::inner([tree], terms.unwrap_or_default()), location)?;
        Ok(Selection { order, ..Selection::new(relation, fields) })
    }

    fn leaf(&self, Selection { relation, fields, .. }: Selection) -> Named {
        let columns = self.graph.relations[relation].columns.clone();
        Named { tree: JoinTree { node: JoinNode::Relation(relation), columns }, fields }
    }

    /// Resolves a condition, and splits it into the terms that `AND` joins.
    fn terms(&mut self, condition: &Expr, scope: Scope<'_>) -> Result<Vec<Expr>> {
        let condition = self.resolve_scalar(condition, scope)?;
        let condition = self.align_times(&condition)?;
        self.check_condition(&condition, scope.clause, scope.location)?;
        let mut terms = conjuncts(condition);
        let implied: Vec<_> = terms.iter().flat_map(implied_terms).collect();
        terms.splice(0..0, implied);
        terms.extend(self.equalities_through_outer(&terms));
        Ok(terms)
    }

    /// Returns `b.k = c.k` for `b.k = a.k AND c.k = a.k`, where `a` belongs to an outer query.
    /// Without it, `b` and `c` would form a cross product.
    fn equalities_through_outer(&self, terms: &[Expr]) -> Vec<Expr> {
        let mut first_equal = BTreeMap::new();
        let mut equalities = Vec::new();
        for term in terms {
            let Expr::Compare(Comparison::Equal, left, right) = term else { continue };
            let ((Expr::Resolved(column), Expr::Outer(outer))
            | (Expr::Outer(outer), Expr::Resolved(column))) = (&**left, &**right)
            else {
                continue;
            };
            // Equality is not transitive if a conversion rounds.
            if self.graph.columns[*column].kind != self.graph.columns[*outer].kind {
                continue;
            }
            let first = *first_equal.entry(*outer).or_insert(*column);
            if first != *column {
                let [left, right] = [first, *column].map(Expr::Resolved);
                equalities.push(Expr::compare(Comparison::Equal, left, right));
            }
        }
        equalities
    }

    fn join_chain(&mut self, first: &FromSource, joins: &[JoinClause]) -> Result<Named> {
        let first = self.join_operand(first, &[], JoinType::Inner)?;
        joins.iter().try_fold(first, |left, join| self.add_to_chain(left, join))
    }

    /// Binds a source that follows the fields `before`.
    fn join_operand(
        &mut self,
        source: &FromSource,
        before: &[Field],
        kind: JoinType,
    ) -> Result<Named> {
        match &source.body {
            FromBody::Joined(first, joins) => {
                crate::stack::ensure_stack(|| self.join_chain(first, joins))
            }
            FromBody::Unnest { arrays, has_ordinality } => {
                let scope = Scope {
                    clause: "UNNEST",
                    fields: before,
                    items: &[],
                    location: source.location,
                };
                let (calls, fields) = self.unnest_calls(
                    source,
                    arrays,
                    *has_ordinality,
                    kind == JoinType::Left,
                    scope,
                )?;
                let columns = calls.iter().map(|call| call.result).collect();
                Ok(Named { tree: JoinTree { node: JoinNode::Unnest(calls), columns }, fields })
            }
            _ if source.is_lateral => {
                self.outer_fields.push(before.to_vec());
                let selection = self.source(source, Level::Subquery);
                self.outer_fields.pop();
                Ok(self.leaf(selection?))
            }
            _ => self.source(source, Level::Subquery).map(|selection| self.leaf(selection)),
        }
    }

    fn add_to_chain(&mut self, left: Named, join: &JoinClause) -> Result<Named> {
        let location = join.source.location;
        if join.within.is_some() {
            return unsupported(
                location,
                "WITHIN in a nested join",
                "Move the join to a subquery.",
            );
        }
        // In `a, UNNEST(a.x) LEFT JOIN b`, the array is outside the nested join.
        if let FromBody::Joined(first, joins) = &join.source.body
            && (first.is_lateral || matches!(first.body, FromBody::Unnest { .. }))
            && join.form == JoinForm::Comma
            && joins.iter().all(|join| matches!(join.kind, JoinType::Inner | JoinType::Left))
        {
            let first = JoinClause {
                source: FromSource::clone(first),
                form: JoinForm::Comma,
                on: join.on.clone(),
                ..*join
            };
            return [&first]
                .into_iter()
                .chain(joins)
                .try_fold(left, |left, join| self.add_to_chain(left, join));
        }
        let mut kind = join.kind;
        let right = self.join_operand(&join.source, &left.fields, kind)?;
        if matches!(right.tree.node, JoinNode::Unnest(_)) && kind != JoinType::Inner {
            let is_unconditional =
                join.form == JoinForm::On && join.on == Expr::Literal(Datum::Boolean(true));
            if kind != JoinType::Left || !is_unconditional {
                return unsupported(
                    location,
                    "This outer join with UNNEST",
                    "Write LEFT JOIN UNNEST(...) ON TRUE.",
                );
            }
            // The calls return NULL for an empty array.
            kind = JoinType::Inner;
        }
        let mut lateral = BTreeSet::new();
        if let (JoinNode::Relation(subquery), true) = (&right.tree.node, join.source.is_lateral) {
            lateral = &self.graph.outer_columns(*subquery) & &left.tree.columns;
        }
        if !lateral.is_empty() && !matches!(kind, JoinType::Inner | JoinType::Left) {
            let construct = "A RIGHT or FULL JOIN with a LATERAL subquery";
            return unsupported(location, construct, "Use a LEFT JOIN.");
        }
        let aliases: BTreeSet<_> = right.fields.iter().map(|field| &field.source).collect();
        if let Some(field) = left
            .fields
            .iter()
            .find(|field| !field.source.is_empty() && aliases.contains(&field.source))
        {
            return Err(super::join::duplicate_alias(&field.source, location));
        }
        let left_count = left.fields.len();
        let mut fields = left.fields;
        fields.extend(right.fields);
        for (index, field) in fields.iter_mut().enumerate() {
            let padding = if index < left_count { JoinType::Right } else { JoinType::Left };
            field.is_optional |= [padding, JoinType::Full].contains(&join.kind);
        }
        self.qualify(&fields);
        let mut merged = Computed::new();
        let terms = match &join.form {
            JoinForm::Cross | JoinForm::Comma => Vec::new(),
            JoinForm::On => self.terms(
                &join.on,
                Scope { clause: "JOIN ON", fields: &fields, items: &[], location },
            )?,
            JoinForm::Using(names) => {
                self.merge_columns(names, &mut fields, left_count, join, &mut merged)?
            }
            JoinForm::Natural => {
                let names = common_names(&fields[..left_count], &fields[left_count..]);
                self.merge_columns(&names, &mut fields, left_count, join, &mut merged)?
            }
        };
        let sides = [left.tree, right.tree];
        if kind == JoinType::Inner && lateral.is_empty() && merged.is_empty() {
            return Ok(Named { tree: JoinTree::inner(sides, terms), fields });
        }
        let columns =
            sides.iter().flat_map(|side| &side.columns).chain(merged.keys()).copied().collect();
        let node = JoinNode::Outer { kind, sides: Box::new(sides), terms, merged, lateral };
        Ok(Named { tree: JoinTree { node, columns }, fields })
    }

    /// Returns the equalities of `USING`, and puts one field for each name before the others.
    fn merge_columns(
        &mut self,
        names: &[String],
        fields: &mut Vec<Field>,
        left_count: usize,
        join: &JoinClause,
        merged: &mut Computed,
    ) -> Result<Vec<Expr>> {
        let location = join.source.location;
        let mut terms = Vec::new();
        let mut shared = Vec::new();
        for name in names {
            let (left, right) = fields.split_at_mut(left_count);
            let location = Location { is_folded: self.graph.is_postgresql(), ..location };
            let (left, spelling) = take_column(left, name, location)?;
            let (right, _) = take_column(right, name, location)?;
            let values = [left, right].map(Expr::Resolved);
            let equality = Expr::compare(Comparison::Equal, values[0].clone(), values[1].clone());
            self.check_condition(&equality, "USING", location)?;
            terms.push(equality);
            let coalesced = Expr::call("COALESCE", values);
            let common = self
                .graph
                .type_of(&coalesced)
                .ok()
                .flatten()
                .filter(|_| self.graph.is_postgresql());
            let is_common =
                |column: ColumnId| common.as_ref() == Some(&self.graph.columns[column].kind);
            let mut converted = |binder: &mut Self, column| {
                binder.column_for(binder.convert(Expr::Resolved(column), common.as_ref())?, merged)
            };
            let column = match join.kind {
                JoinType::Inner if is_common(right) && !is_common(left) => right,
                JoinType::Inner | JoinType::Left => converted(self, left)?,
                JoinType::Right => converted(self, right)?,
                JoinType::Full => self.column_for(coalesced, merged)?,
            };
            let name = if self.graph.is_postgresql() { spelling } else { name.clone() };
            shared.push(Field { name, column, ..Field::default() });
        }
        fields.splice(0..0, shared);
        Ok(terms)
    }
}

/// Returns the column that `USING` names on one side, and its name, which then needs a qualifier.
fn take_column(fields: &mut [Field], name: &str, location: Location) -> Result<(ColumnId, String)> {
    let scope = Scope { clause: "USING", fields, items: &[], location };
    let Some(Field { column, name, .. }) = scope.field(None, name, location)?.cloned() else {
        return Err(error_at(
            location,
            format!("USING column '{name}' must exist on both sides of the join."),
        ));
    };
    for field in fields.iter_mut().filter(|field| field.column == column && field.is_named(&name)) {
        field.is_shadowed = true;
        field.is_merged = true;
    }
    Ok((column, name))
}

fn common_names(left: &[Field], right: &[Field]) -> Vec<String> {
    let is_visible = |field: &&Field| !field.is_hidden && !field.is_merged;
    let right: BTreeSet<_> = right.iter().filter(is_visible).map(|field| &field.name).collect();
    let left = left.iter().filter(is_visible).map(|field| &field.name);
    left.filter(|name| right.contains(name)).cloned().collect()
}
