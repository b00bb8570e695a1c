//! Chooses the order of a one-time query's inner joins, and adds the joins to the graph.
//!
//! There are no statistics, so the order of the text decides, except that an input waits until an
//! equality connects it, and that an input with a filter goes first. Only inputs that no chain of
//! equalities connects form a cross product.

use std::collections::BTreeSet;

use super::Binder;
use super::decorrelate::Decorrelated;
use super::join_tree::{JoinNode, JoinTree};
use crate::error::Result;
use crate::parser::syntax::{Comparison, Expr, JoinType, Location};
use crate::stack::ensure_stack;
use crate::standard::expressions::{columns_of, has_subquery, volatile_function};
use crate::standard::graph::{ColumnId, JoinStep, RelationId, Step, TableFunction};
use crate::standard::plan::JoinOutput;
use crate::standard::unsupported;

type ColumnSet = BTreeSet<ColumnId>;

/// A condition that depends only on its columns.
struct Term {
    condition: Expr,
    columns: ColumnSet,
    /// The columns of each side, if it is an equality.
    sides: Option<[ColumnSet; 2]>,
}

impl Term {
    fn new(condition: Expr) -> Self {
        let sides = match &condition {
            Expr::Compare(Comparison::Equal, left, right) => {
                Some([left, right].map(|side| columns_of([&**side])))
            }
            _ => None,
        };
        Self { columns: columns_of([&condition]), sides, condition }
    }

    fn connects(&self, left: &ColumnSet, right: &ColumnSet) -> bool {
        let is_within = |side: &ColumnSet, all: &ColumnSet| !side.is_empty() && side.is_subset(all);
        self.sides.as_ref().is_some_and(|[first, second]| {
            is_within(first, left) && is_within(second, right)
                || is_within(second, left) && is_within(first, right)
        })
    }
}

/// Removes and returns the terms that read only these columns.
fn take_terms(terms: &mut Vec<Term>, columns: &ColumnSet) -> Vec<Expr> {
    terms
        .extract_if(.., |term| term.columns.is_subset(columns))
        .map(|term| term.condition)
        .collect()
}

/// Returns true if a condition can be tested as soon as its columns exist.
fn is_movable(condition: &Expr) -> bool {
    volatile_function(condition).is_none()
        && !condition.any(&|part| matches!(part, Expr::Subquery(_) | Expr::Outer(_)))
}

impl Binder<'_> {
    /// Adds a tree to the graph.
    pub(super) fn build(&mut self, tree: JoinTree, location: Location) -> Result<RelationId> {
        match tree.node {
            JoinNode::Relation(relation) => Ok(relation),
            JoinNode::Unnest(_) => self.build_inner(vec![tree], Vec::new(), location),
            JoinNode::Inner { inputs, terms } => {
                ensure_stack(|| self.build_inner(inputs, terms, location))
            }
            JoinNode::Outer { kind, sides, mut terms, merged, lateral } => {
                let [left, right] = *sides;
                let [left, right] = [self.build(left, location)?, self.build(right, location)?];
                let Decorrelated { outer, rows, pairs } =
                    self.decorrelate(left, right, &lateral, None, location)?;
                let mut sides = [outer, rows];
                for term in terms.iter_mut().filter(|term| has_subquery(term)) {
                    self.attach_to_a_side(&mut sides, term, location)?;
                }
                let step = JoinStep::new(kind, JoinOutput::Pairs, terms).with_identical(pairs);
                let relation = self.add_join(step, sides, location)?;
                self.compute(relation, merged, location)
            }
        }
    }

    fn build_inner(
        &mut self,
        inputs: Vec<JoinTree>,
        terms: Vec<Expr>,
        location: Location,
    ) -> Result<RelationId> {
        let (movable, others): (Vec<_>, Vec<_>) = terms.into_iter().partition(is_movable);
        let mut terms: Vec<_> = movable.into_iter().map(Term::new).collect();
        let mut relations = Vec::new();
        let mut unnests = Vec::new();
        for mut input in inputs {
            if let JoinNode::Unnest(calls) = input.node {
                unnests.push(calls);
                continue;
            }
            if let JoinNode::Outer {
                kind: kind @ (JoinType::Inner | JoinType::Left | JoinType::Right),
                sides,
                ..
            } = &mut input.node
            {
                // The preserved side may be an inner join that needs these equalities.
                let side = &mut sides[usize::from(*kind == JoinType::Right)];
                let preserved = std::mem::replace(side, JoinTree::inner([], Vec::new()));
                let pushed = take_terms(&mut terms, &preserved.columns);
                *side = JoinTree::inner([preserved], pushed);
            }
            relations.push(self.build(input, location)?);
        }
        if relations.is_empty() {
            relations.push(self.graph.add(Step::SingleRow, Vec::new(), location)?);
        }
        let relation = self.join_in_order(relations, &mut unnests, &mut terms, location)?;
        if !unnests.is_empty() {
            return unsupported(
                location,
                "UNNEST of a column outside its join",
                "Remove the parentheses around the join.",
            );
        }
        assert!(terms.is_empty(), "the join has all columns that its conditions read");
        self.apply_terms(relation, others, location)
    }

    /// Joins two relations on some conditions.
    pub(super) fn join_pair(
        &mut self,
        inputs: [RelationId; 2],
        conditions: Vec<Expr>,
        location: Location,
    ) -> Result<RelationId> {
        self.add_join(
            JoinStep::new(JoinType::Inner, JoinOutput::Pairs, conditions),
            inputs,
            location,
        )
    }

    /// Joins relations, and takes the calls and the terms that their columns suffice for.
    fn join_in_order(
        &mut self,
        mut waiting: Vec<RelationId>,
        unnests: &mut Vec<Vec<TableFunction>>,
        terms: &mut Vec<Term>,
        location: Location,
    ) -> Result<RelationId> {
        for input in &waiting {
            let input = &mut self.graph.relations[*input];
            input.filters.extend(take_terms(terms, &input.columns));
        }
        let mut joined = waiting.remove(0);
        loop {
            joined = self.apply_unnests(joined, unnests, terms, location)?;
            if waiting.is_empty() {
                return Ok(joined);
            }
            let next = match self.next_input(joined, &waiting, terms) {
                Some(index) => waiting.remove(index),
                None => {
                    let rest = std::mem::take(&mut waiting);
                    ensure_stack(|| self.join_in_order(rest, unnests, terms, location))?
                }
            };
            let columns =
                &self.graph.relations[joined].columns | &self.graph.relations[next].columns;
            joined = self.join_pair([joined, next], take_terms(terms, &columns), location)?;
        }
    }

    /// Returns the index of the best input that an equality connects with `joined`.
    fn next_input(
        &self,
        joined: RelationId,
        waiting: &[RelationId],
        terms: &[Term],
    ) -> Option<usize> {
        let left = &self.graph.relations[joined].columns;
        let terms: Vec<_> = terms.iter().filter(|term| !term.columns.is_disjoint(left)).collect();
        let input = |index: &usize| &self.graph.relations[waiting[*index]];
        (0..waiting.len())
            .filter(|index| terms.iter().any(|term| term.connects(left, &input(index).columns)))
            .min_by_key(|index| input(index).filters.is_empty())
    }

    fn apply_unnests(
        &mut self,
        mut input: RelationId,
        unnests: &mut Vec<Vec<TableFunction>>,
        terms: &mut Vec<Term>,
        location: Location,
    ) -> Result<RelationId> {
        loop {
            let is_ready = |calls: &Vec<TableFunction>| {
                let arguments = calls.iter().flat_map(|call| &call.arguments);
                arguments.into_iter().all(|argument| self.can_evaluate(argument, input))
            };
            let Some(index) = unnests.iter().position(is_ready) else { return Ok(input) };
            input = self.add_table_functions(input, unnests.remove(index), location)?;
            let relation = &mut self.graph.relations[input];
            relation.filters.extend(take_terms(terms, &relation.columns));
        }
    }

    /// Computes the subqueries in the `ON` clause of an outer join, before the join.
    fn attach_to_a_side(
        &mut self,
        sides: &mut [RelationId; 2],
        term: &mut Expr,
        location: Location,
    ) -> Result<()> {
        *term = term.replace(&mut |part| {
            if !matches!(part, Expr::Subquery(_)) {
                return Ok(None);
            }
            let Some(side) = sides.iter_mut().rfind(|side| self.can_evaluate(part, **side)) else {
                let construct = "A subquery that reads both sides of an outer join";
                let hint = "Select the matching pairs in a subquery, and join one side to it.";
                return unsupported(location, construct, hint);
            };
            let mut value = part.clone();
            *side = self.attach_subqueries(*side, [&mut value])?;
            Ok(Some(value))
        })?;
        Ok(())
    }
}
