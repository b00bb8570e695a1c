//! Finds the conditions under which an expression evaluates one of its subqueries.
//!
//! A subquery runs for all outer rows together, before the expression does. It must leave out the rows
//! that take another branch, because it could fail for them. A subquery that reads no outer column
//! is made to read one, so that it computes nothing if no row takes its branch.

use std::collections::BTreeMap;

use super::nested::index_of;
use super::{Binder, Computed};
use crate::datum::Datum;
use crate::error::Result;
use crate::parser::syntax::{Comparison, Expr, Location};
use crate::stack::ensure_stack;
use crate::standard::expressions::{
    conjunction, has_subquery, may_fail, only_if, volatile_function,
};
use crate::standard::graph::{ColumnId, RelationId, Step};

/// Limits the size of a guard. Without its later terms, a guard only holds for more rows.
const TERMS_MAX: usize = 16;

/// Returns a condition for each subquery that is only in one branch, by the subquery's index. The
/// condition holds for every row that takes the branch.
pub(super) fn guards(expression: &Expr) -> BTreeMap<usize, Expr> {
    let mut search = Search::default();
    search.visit(expression);
    let mut uses = BTreeMap::<_, usize>::new();
    expression.visit(&mut |part| {
        if let Expr::Subquery(subquery) = part {
            *uses.entry(index_of(subquery)).or_default() += 1;
        }
    });
    search.guards.retain(|index, _| uses[index] == 1);
    search.guards
}

impl Binder<'_> {
    /// Makes the expressions of an uncorrelated subquery that can fail read a new column of the
    /// outer rows. Returns the column, or `None` if the subquery stays as it is.
    pub(super) fn correlate_failures(
        &mut self,
        outer_rows: &mut RelationId,
        subquery: RelationId,
        location: Location,
    ) -> Result<Option<ColumnId>> {
        let relations = self.own_relations(subquery);
        let can_fail = |id: &RelationId| {
            let relation = &self.graph.relations[*id];
            relation.filters.iter().any(may_fail)
                || matches!(&relation.step, Step::Compute(values) if values.values().any(may_fail))
        };
        if !relations.iter().any(can_fail) {
            return Ok(None);
        }
        let mut computed = Computed::new();
        let column = self.column_for(Expr::Literal(Datum::Boolean(true)), &mut computed)?;
        *outer_rows = self.compute(*outer_rows, computed, location)?;
        for id in relations {
            let relation = &mut self.graph.relations[id];
            let mut expressions: Vec<_> = relation.filters.iter_mut().collect();
            // The conditions of a join stay as they are, because they are its keys.
            if let Step::Compute(values) = &mut relation.step {
                expressions.extend(values.values_mut());
            }
            for expression in expressions.into_iter().filter(|expression| may_fail(expression)) {
                *expression = only_if(Expr::Outer(column), expression.clone());
            }
        }
        Ok(Some(column))
    }

    /// Returns the relations of a subquery that have no other reader, and can read the outer row.
    fn own_relations(&self, subquery: RelationId) -> Vec<RelationId> {
        let mut own = Vec::new();
        let mut pending = vec![subquery];
        while let Some(id) = pending.pop() {
            own.push(id);
            let relation = &self.graph.relations[id];
            if !matches!(
                relation.step,
                Step::Reference(_) | Step::Recursion { .. } | Step::Over { .. }
            ) {
                pending.extend(&relation.inputs);
            }
        }
        own
    }
}

#[derive(Default)]
struct Search {
    /// The conditions of the enclosing branches, in the order of their evaluation.
    terms: Vec<Expr>,
    guards: BTreeMap<usize, Expr>,
}

impl Search {
    fn visit(&mut self, expression: &Expr) {
        if !has_subquery(expression) {
            return;
        }
        let depth = self.terms.len();
        ensure_stack(|| self.visit_parts(expression));
        self.terms.truncate(depth);
    }

    fn visit_parts(&mut self, expression: &Expr) {
        match expression {
            Expr::Subquery(subquery) => {
                self.guards.extend(conjunction(&self.terms).map(|all| (index_of(subquery), all)));
            }
            Expr::Case(branches, otherwise) => {
                let branches = branches.iter().map(|(when, then)| (when.clone(), then));
                self.visit_case(branches, otherwise.as_deref());
            }
            Expr::SimpleCase(value, branches, otherwise) => {
                let equals =
                    |when: &Expr| Expr::compare(Comparison::Equal, (**value).clone(), when.clone());
                let branches = branches.iter().map(|(when, then)| (equals(when), then));
                self.visit_case(branches, otherwise.as_deref());
            }
            Expr::And(left, right) | Expr::Or(left, right) => {
                self.visit(left);
                self.assume(is_not(left, matches!(expression, Expr::Or(..))));
                self.visit(right);
            }
            Expr::Call(name, arguments) if name == "COALESCE" => {
                for argument in arguments {
                    self.visit(argument);
                    self.assume(Expr::IsNull(Box::new(argument.clone())));
                }
            }
            Expr::Call(_, arguments) => arguments.iter().for_each(|argument| self.visit(argument)),
            Expr::Arithmetic(_, left, right) | Expr::Compare(_, left, right) => {
                self.visit(left);
                self.visit(right);
            }
            Expr::Cast(inner, _)
            | Expr::Not(inner)
            | Expr::Negate(inner)
            | Expr::IsNull(inner)
            | Expr::IsNotNull(inner) => self.visit(inner),
            _ => {}
        }
    }

    fn visit_case<'e>(
        &mut self,
        branches: impl Iterator<Item = (Expr, &'e Expr)>,
        otherwise: Option<&Expr>,
    ) {
        for (when, then) in branches {
            self.visit(&when);
            let depth = self.terms.len();
            self.assume(when.clone());
            self.visit(then);
            self.terms.truncate(depth);
            self.assume(is_not(&when, true));
        }
        otherwise.into_iter().for_each(|otherwise| self.visit(otherwise));
    }

    /// Adds a term if it has the same value when it is evaluated earlier. An earlier term that is
    /// missing may have kept this one from failing, so a constant takes its place and ends the guard.
    fn assume(&mut self, term: Expr) {
        let end = Expr::Literal(Datum::Boolean(true));
        if self.terms.len() == TERMS_MAX || self.terms.last() == Some(&end) {
            return;
        }
        let is_usable =
            volatile_function(&term).is_none() && !term.any(&|part| matches!(part, Expr::Outer(_)));
        self.terms.push(if is_usable { term } else { end });
    }
}

fn is_not(condition: &Expr, truth: bool) -> Expr {
    Expr::compare(Comparison::Distinct, condition.clone(), Expr::Literal(Datum::Boolean(truth)))
}
