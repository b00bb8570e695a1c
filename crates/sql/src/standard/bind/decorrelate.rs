//! Rewrites a correlated subquery so that it runs once, for all outer rows together.
//!
//! The *domain* is the set of distinct values that the outer rows have in the columns that the
//! subquery reads. The rewritten subquery has an extra column for each of them, and its rows for one
//! value of the domain are the original's rows for that value. The domain enters at the lowest
//! relations that read the outer row. Above them, joins also equate the extra columns, and
//! aggregates and ranks also partition by them. See Neumann and Kemper, "Unnesting Arbitrary
//! Queries" (2015).
//!
//! If the subquery equates each outer column with an inner expression, the inner expressions replace
//! the domain. That adds rows for values outside the domain, which no outer row matches. The
//! domain stays if such a row could make the query fail.

use std::collections::{BTreeMap, BTreeSet};

use super::{Binder, Computed};
use crate::datum::Datum;
use crate::error::Result;
use crate::parser::syntax::{Comparison, Expr, JoinType, Location};
use crate::rules::Rules;
use crate::stack::ensure_stack;
use crate::standard::expressions::{
    may_fail, only_if, reads_outer, replace_outer, volatile_function,
};
use crate::standard::graph::{ColumnId, JoinStep, Relation, RelationId, Role, Step};
use crate::standard::plan::JoinOutput;
use crate::types::SqlType;

/// A subquery that can be joined with its outer rows.
pub(super) struct Decorrelated {
    pub outer: RelationId,
    pub rows: RelationId,
    /// Each outer column and the subquery's column that must be identical to it.
    pub pairs: Vec<[ColumnId; 2]>,
}

/// Maps each column of the domain to the column that holds its value.
type ExtraColumns = BTreeMap<ColumnId, ColumnId>;

/// The state of one subquery's rewriting.
struct Rewriting<'r> {
    outer_rows: RelationId,
    columns: &'r BTreeSet<ColumnId>,
    /// The relations that read the outer row, themselves or through an input.
    correlated: BTreeSet<RelationId>,
    /// Whether a row for a value outside the domain could make the query fail.
    may_fail: bool,
    /// A condition for the outer rows that use the subquery's value.
    guard: Option<Expr>,
    /// The domain, once it is needed.
    domain: Option<RelationId>,
    /// The results so far. A `WITH` query can have several readers.
    rewritten: BTreeMap<RelationId, (RelationId, ExtraColumns)>,
    location: Location,
}

impl Binder<'_> {
    /// Removes and returns a subquery's conditions on the outer row, if nothing else reads that row
    /// and the conditions can be tested last. They then are the conditions of a semi join.
    pub(super) fn pull_up_conditions(
        &mut self,
        subquery: RelationId,
        outer: &BTreeSet<ColumnId>,
    ) -> Option<Vec<Expr>> {
        let correlated = self.correlated_relations(subquery, outer);
        let mut path = Vec::new();
        let mut next = Some(subquery).filter(|id| correlated.contains(id));
        while let Some(id) = next {
            let relation = &self.graph.relations[id];
            let keeps_rows = match &relation.step {
                Step::Join(join) => {
                    join.output != JoinOutput::Pairs && !correlated.contains(&relation.inputs[1])
                }
                step => matches!(step, Step::Compute(_)),
            };
            let has_correlated_input =
                relation.inputs.iter().any(|input| correlated.contains(input));
            if self.step_reads(id, outer) || has_correlated_input && !keeps_rows {
                return None;
            }
            path.push(id);
            next = has_correlated_input.then(|| relation.inputs[0]);
        }
        let same = outer.iter().map(|column| (*column, *column)).collect();
        let terms = path.into_iter().flat_map(|id| self.take_correlated_filters(id, outer));
        Some(terms.map(|term| replace_outer(&term, &same)).collect())
    }

    /// Rewrites a subquery that reads some `columns` of `outer_rows`. Its result is undefined for an
    /// outer row that does not satisfy the `guard`.
    pub(super) fn decorrelate(
        &mut self,
        outer_rows: RelationId,
        subquery: RelationId,
        columns: &BTreeSet<ColumnId>,
        guard: Option<Expr>,
        location: Location,
    ) -> Result<Decorrelated> {
        if columns.is_empty() {
            return Ok(Decorrelated { outer: outer_rows, rows: subquery, pairs: Vec::new() });
        }
        let (outer_rows, columns) = self.with_spellings(outer_rows, columns, location)?;
        let columns = &columns;
        let correlated = self.correlated_relations(subquery, columns);
        let mut rewriting = Rewriting {
            outer_rows,
            columns,
            may_fail: self.graph.fails_rows() && self.may_fail_outside_domain(&correlated),
            correlated,
            guard,
            domain: None,
            rewritten: BTreeMap::new(),
            location,
        };
        let (rows, extra) = self.rewrite(subquery, &mut rewriting)?;
        let outer = match rewriting.domain {
            Some(_) => self.plain_reference(outer_rows, location)?,
            None => outer_rows,
        };
        Ok(Decorrelated { outer, rows, pairs: extra.into_iter().map(Into::into).collect() })
    }

    /// Adds the text of each column whose equal values a subquery can tell apart, as it can `1 month`
    /// and `30 days`. The domain then has both.
    fn with_spellings(
        &mut self,
        outer_rows: RelationId,
        columns: &BTreeSet<ColumnId>,
        location: Location,
    ) -> Result<(RelationId, BTreeSet<ColumnId>)> {
        let mut texts = Computed::new();
        let mut all = columns.clone();
        let is_postgresql = self.graph.planner.rules == Rules::Postgresql;
        for &column in columns {
            if is_postgresql && self.graph.columns[column].kind.has_spellings() {
                let text = Expr::Cast(Box::new(Expr::Resolved(column)), SqlType::String);
                all.insert(self.column_for(text, &mut texts)?);
            }
        }
        Ok((self.compute(outer_rows, texts, location)?, all))
    }

    fn correlated_relations(
        &self,
        subquery: RelationId,
        outer: &BTreeSet<ColumnId>,
    ) -> BTreeSet<RelationId> {
        let mut correlated = BTreeSet::new();
        for id in self.graph.reachable_from(subquery) {
            let relation = &self.graph.relations[id];
            if relation.inputs.iter().any(|input| correlated.contains(input))
                || relation.filters.iter().any(|term| reads_outer(term, outer))
                || self.step_reads(id, outer)
            {
                correlated.insert(id);
            }
        }
        correlated
    }

    /// Returns true if an expression can fail before an aggregate without `GROUP BY`, which reduces
    /// the rows to those of the domain.
    fn may_fail_outside_domain(&self, correlated: &BTreeSet<RelationId>) -> bool {
        let mut reduced = BTreeSet::new();
        correlated.iter().any(|id| {
            let Relation { step, inputs, filters, .. } = &self.graph.relations[*id];
            let is_reduced = match step {
                Step::Aggregate { aggregate, .. } if aggregate.groups.is_empty() => true,
                _ => !inputs.is_empty() && inputs.iter().all(|input| reduced.contains(input)),
            };
            if is_reduced {
                reduced.insert(*id);
            }
            !is_reduced && step.expressions().into_iter().chain(filters).any(may_fail)
        })
    }

    fn step_reads(&self, id: RelationId, outer: &BTreeSet<ColumnId>) -> bool {
        self.graph.relations[id]
            .step
            .expressions()
            .into_iter()
            .any(|value| reads_outer(value, outer))
    }

    fn take_correlated_filters(&mut self, id: RelationId, outer: &BTreeSet<ColumnId>) -> Vec<Expr> {
        self.graph.relations[id].filters.extract_if(.., |term| reads_outer(term, outer)).collect()
    }

    fn rewrite(
        &mut self,
        id: RelationId,
        rewriting: &mut Rewriting<'_>,
    ) -> Result<(RelationId, ExtraColumns)> {
        if let Some(done) = rewriting.rewritten.get(&id) {
            return Ok(done.clone());
        }
        let inputs = &self.graph.relations[id].inputs;
        let is_lowest = !self.step_reads(id, rewriting.columns)
            && !inputs.iter().any(|input| rewriting.correlated.contains(input));
        let (relation, extra) = if is_lowest {
            self.add_domain(id, rewriting)?
        } else {
            let (relation, extra) = ensure_stack(|| self.rewrite_step(id, rewriting))?;
            let filters: Vec<_> = self.graph.relations[id]
                .filters
                .iter()
                .map(|term| replace_outer(term, &extra))
                .collect();
            self.graph.relations[relation].filters.extend(filters);
            (relation, extra)
        };
        rewriting.rewritten.insert(id, (relation, extra.clone()));
        Ok((relation, extra))
    }

    /// Adds the extra columns to a relation in which only the filters can read the outer row.
    fn add_domain(
        &mut self,
        id: RelationId,
        rewriting: &mut Rewriting<'_>,
    ) -> Result<(RelationId, ExtraColumns)> {
        let location = rewriting.location;
        let terms = self.take_correlated_filters(id, rewriting.columns);
        let equated = |column: &ColumnId| {
            terms.iter().find_map(|term| self.equated_value(term, *column, rewriting.columns))
        };
        let values = rewriting.columns.iter().map(equated).collect::<Option<Vec<_>>>();
        let Some(values) = values.filter(|_| !rewriting.may_fail) else {
            let (domain, extra) = self.domain(rewriting)?;
            let mut conditions: Vec<_> =
                terms.iter().map(|term| replace_outer(term, &extra)).collect();
            if rewriting.may_fail && !terms.is_empty() {
                // A term that reads the domain cannot move below the join.
                let value = Expr::Resolved(*extra.values().next().expect("the domain has columns"));
                let always = Expr::compare(Comparison::NotDistinct, value.clone(), value);
                let own = self.graph.relations[id].filters.extract_if(.., |term| may_fail(term));
                conditions.extend(own.map(|term| only_if(always.clone(), term)));
            }
            return Ok((self.join_pair([id, domain], conditions, location)?, extra));
        };
        let extra = self.new_extra_columns(rewriting);
        let relation = self.compute(id, extra.values().copied().zip(values).collect(), location)?;
        // An equality now compares a value with itself, which excludes NULL.
        self.graph.relations[relation]
            .filters
            .extend(terms.iter().map(|term| replace_outer(term, &extra)));
        Ok((relation, extra))
    }

    /// Returns the subquery's own value if a term equates one with an outer column of the same type.
    fn equated_value(
        &self,
        term: &Expr,
        column: ColumnId,
        outer: &BTreeSet<ColumnId>,
    ) -> Option<Expr> {
        let Expr::Compare(Comparison::Equal, left, right) = term else { return None };
        let (_, value) = [(left, right), (right, left)]
            .into_iter()
            .find(|(side, _)| ***side == Expr::Outer(column))?;
        let has_same_type = self.graph.type_of(value).ok()?? == self.graph.columns[column].kind;
        (has_same_type && !reads_outer(value, outer) && volatile_function(value).is_none())
            .then(|| Expr::clone(value))
    }

    fn new_extra_columns(&mut self, rewriting: &Rewriting<'_>) -> ExtraColumns {
        rewriting.columns.iter().map(|column| (*column, self.plain_copy(*column))).collect()
    }

    /// Adds a column with the name and the type of another.
    fn plain_copy(&mut self, column: ColumnId) -> ColumnId {
        let kind = self.graph.columns[column].kind.clone();
        let copy = self.graph.add_column(self.graph.name(column), kind, Role::Plain);
        self.graph.inherit_details(copy, &Expr::Resolved(column));
        copy
    }

    /// Returns a new reader of the domain.
    fn domain(&mut self, rewriting: &mut Rewriting<'_>) -> Result<(RelationId, ExtraColumns)> {
        let location = rewriting.location;
        let domain = match rewriting.domain {
            Some(domain) => domain,
            None => {
                let rows = self.plain_reference(rewriting.outer_rows, location)?;
                self.graph.relations[rows].filters.extend(rewriting.guard.take());
                let domain = self.distinct(
                    rows,
                    &Vec::from_iter(rewriting.columns.iter().copied()),
                    location,
                )?;
                // The outer rows are counted already, and reading their distinct values multiplies nothing.
                self.graph.relations[domain].size = 1;
                *rewriting.domain.insert(domain)
            }
        };
        self.renamed_reference(domain, location)
    }

    fn rewrite_step(
        &mut self,
        id: RelationId,
        rewriting: &mut Rewriting<'_>,
    ) -> Result<(RelationId, ExtraColumns)> {
        let mut step = self.graph.relations[id].step.clone();
        let inputs = self.graph.relations[id].inputs.clone();
        let location = self.graph.relations[id].location;
        match step {
            Step::Join(join) => return self.rewrite_join(join, [inputs[0], inputs[1]], rewriting),
            Step::Union(outputs) => return self.rewrite_union(outputs, &inputs, rewriting),
            _ => {}
        }
        let (input, mut extra) = self.rewrite(inputs[0], rewriting)?;
        for value in step.expressions_mut() {
            *value = replace_outer(value, &extra);
        }
        match &mut step {
            Step::Aggregate { aggregate, .. }
                if aggregate.groups.is_empty() && aggregate.window.is_none() =>
            {
                return self.rewrite_global_aggregate(step, input, &extra, rewriting);
            }
            Step::Aggregate { aggregate, .. } => aggregate.groups.extend(extra.values()),
            Step::Rank { rank, .. } => rank.partition.extend(extra.values()),
            Step::Analytic { analytic, .. } => analytic.partition.extend(extra.values()),
            Step::Windows { partition, .. } => partition.extend(extra.values()),
            Step::Reference(renamed) => {
                for column in self.graph.relations[input].columns.clone() {
                    renamed.entry(column).or_insert_with(|| self.plain_copy(column));
                }
                extra.values_mut().for_each(|column| *column = renamed[column]);
            }
            Step::Compute(_) | Step::TableFunctions(_) | Step::ClockFilter(_) => {}
            Step::Scan(..)
            | Step::SingleRow
            | Step::Union(_)
            | Step::WorkingTable(_)
            | Step::Recursion { .. }
            | Step::Join(_)
            | Step::Over { .. } => {
                unreachable!("a relational query has no such step with one input")
            }
        }
        Ok((self.graph.add(step, vec![input], location)?, extra))
    }

    /// An aggregate without `GROUP BY` has a row for each value of the domain, even without input.
    fn rewrite_global_aggregate(
        &mut self,
        mut step: Step,
        input: RelationId,
        extra: &ExtraColumns,
        rewriting: &mut Rewriting<'_>,
    ) -> Result<(RelationId, ExtraColumns)> {
        let location = rewriting.location;
        let Step::Aggregate { aggregate, results, .. } = &mut step else {
            unreachable!("the step is an aggregate")
        };
        aggregate.groups.extend(extra.values());
        let mut counts = Computed::new();
        for (_, result) in
            aggregate.calls.iter().zip(results).filter(|(call, _)| call.name.starts_with("COUNT"))
        {
            let padded = self.plain_copy(*result);
            let count =
                Expr::call("COALESCE", [Expr::Resolved(padded), Expr::Literal(Datum::Bigint(0))]);
            counts.insert(std::mem::replace(result, padded), count);
        }
        let groups = self.graph.add(step, vec![input], location)?;
        let (domain, domain_columns) = self.domain(rewriting)?;
        let join = JoinStep::new(JoinType::Left, JoinOutput::Pairs, Vec::new())
            .with_identical(pairs(&domain_columns, extra));
        let joined = self.add_join(join, [domain, groups], location)?;
        Ok((self.compute(joined, counts, location)?, domain_columns))
    }

    fn rewrite_union(
        &mut self,
        mut outputs: BTreeMap<ColumnId, Vec<ColumnId>>,
        inputs: &[RelationId],
        rewriting: &mut Rewriting<'_>,
    ) -> Result<(RelationId, ExtraColumns)> {
        let extra = self.new_extra_columns(rewriting);
        let mut branches = Vec::new();
        for input in inputs {
            let (branch, own) = self.rewrite(*input, rewriting)?;
            branches.push(branch);
            for [output, column] in pairs(&extra, &own) {
                outputs.entry(output).or_default().push(column);
            }
        }
        Ok((self.graph.add(Step::Union(outputs), branches, rewriting.location)?, extra))
    }

    fn rewrite_join(
        &mut self,
        mut join: JoinStep,
        mut inputs: [RelationId; 2],
        rewriting: &mut Rewriting<'_>,
    ) -> Result<(RelationId, ExtraColumns)> {
        let [is_left_correlated, is_right_correlated] =
            inputs.map(|input| rewriting.correlated.contains(&input));
        // A row that is returned without a partner needs its own extra columns.
        let rewrites_right =
            is_right_correlated || matches!(join.kind, JoinType::Right | JoinType::Full);
        let rewrites_left = is_left_correlated
            || !rewrites_right
            || join.output != JoinOutput::Pairs
            || matches!(join.kind, JoinType::Left | JoinType::Full);
        let mut sides = Vec::new();
        for (input, _) in
            inputs.iter_mut().zip([rewrites_left, rewrites_right]).filter(|(_, rewrites)| *rewrites)
        {
            let (relation, extra) = self.rewrite(*input, rewriting)?;
            *input = relation;
            sides.push(extra);
        }
        let first = &sides[0];
        let last = &sides[sides.len() - 1];
        join.conditions = join.conditions.iter().map(|term| replace_outer(term, first)).collect();
        if sides.len() == 2 {
            join = join.with_identical(pairs(first, last));
        }
        let kind = join.kind;
        let relation = self.add_join(join, inputs, rewriting.location)?;
        if kind != JoinType::Full {
            return Ok((relation, if kind == JoinType::Right { last } else { first }.clone()));
        }
        let extra = self.new_extra_columns(rewriting);
        let either = pairs(first, last)
            .into_iter()
            .map(|pair| Expr::call("COALESCE", pair.map(Expr::Resolved)));
        let merged = extra.values().copied().zip(either).collect();
        Ok((self.compute(relation, merged, rewriting.location)?, extra))
    }
}

fn pairs(left: &ExtraColumns, right: &ExtraColumns) -> Vec<[ColumnId; 2]> {
    left.values().zip(right.values()).map(|(left, right)| [*left, *right]).collect()
}
