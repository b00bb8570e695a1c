//! Binds a `WITH` query that reads itself: `initial term UNION [ALL] recursive term`.
//!
//! In the recursive term, the query's name stands for the *working table*, which has the rows of the
//! previous iteration. The restrictions on that term are PostgreSQL's.

use super::scope::Field;
use super::{Binder, Computed, Level, Selection};
use crate::error::{Error, Result, SqlState};
use crate::parser::syntax::{
    Expr, FromBody, FromSource, Location, NamedQuery, Query, SetKind, SetOperator,
};
use crate::stack::ensure_stack;
use crate::standard::graph::{ColumnId, RelationId, Role, Step};
use crate::standard::{error_at, unsupported};
use crate::types::SqlType;

/// How often the decimal columns may be widened. Widening one column can widen another.
const WIDENINGS_MAX: usize = 3;

/// The parts of a recursive query.
struct Terms<'q> {
    operator: SetOperator,
    /// The branches of the union before its last.
    initial: &'q [Query],
    recursive: &'q Query,
}

impl Binder<'_> {
    pub(super) fn recursive_query(&mut self, named: &NamedQuery) -> Result<Selection> {
        let terms = split(named)?;
        self.check_clauses(&named.query, Level::Subquery)?;
        let outer = self.named.len();
        let selection = ensure_stack(|| {
            self.with_clause(&named.query)?;
            self.recursive_union(named, &terms)
        });
        self.named.truncate(outer);
        let selection = selection?;
        self.check_independent(selection.relation, named.location)?;
        Ok(selection)
    }

    /// Rejects a working table among the sources of a `SELECT` that has aggregate functions.
    pub(super) fn check_aggregated_inputs<'q>(
        &self,
        inputs: impl Iterator<Item = &'q FromSource>,
    ) -> Result<()> {
        let mut pending: Vec<_> = inputs.collect();
        while let Some(input) = pending.pop() {
            if let FromBody::Joined(first, joins) = &input.body {
                pending.push(first);
                pending.extend(joins.iter().map(|join| &join.source));
            } else if input.body == FromBody::Named
                && let Some((name, named)) =
                    self.named.iter().rfind(|(name, _)| *name == input.name)
                && matches!(self.graph.relations[named.relation].step, Step::WorkingTable(_))
            {
                let problem = "cannot read itself in a SELECT with aggregate functions";
                return Err(invalid_recursion(name, input.location, problem));
            }
        }
        Ok(())
    }

    fn recursive_union(&mut self, named: &NamedQuery, terms: &Terms<'_>) -> Result<Selection> {
        let location = named.location;
        let mut initial = match terms.initial {
            [only] => self.query(only, Level::Subquery)?,
            several => self.set_operation(terms.operator, several, Level::Subquery, location)?,
        };
        initial.rename(&named.columns, location)?;
        let mut columns: Vec<_> = initial
            .visible()
            .map(|field| (field.name.clone(), self.graph.columns[field.column].kind.clone()))
            .collect();
        for _ in 0..=WIDENINGS_MAX {
            let fields = self.add_fields(&columns, &initial);
            let step = Step::WorkingTable(fields.iter().map(|field| field.column).collect());
            let working = Selection::new(self.graph.add(step, Vec::new(), location)?, fields);
            self.named.push((named.name.clone(), working.clone()));
            let recursive = self.query(terms.recursive, Level::Subquery)?;
            self.named.pop();
            let needed = self.needed_columns(terms, &working, &recursive)?;
            if needed == columns {
                let inputs = [initial, working, recursive];
                return self.add_recursion(terms.operator, &columns, &inputs, location);
            }
            columns = needed;
        }
        let construct = "A recursive term that adds decimal places in each iteration";
        unsupported(terms.recursive.location, construct, "Use ROUND, or CAST to NUMERIC(p, s).")
    }

    /// Returns the columns that can hold the rows of both terms. The initial term decides their
    /// types, except that a decimal can be widened, because PostgreSQL's has no fixed size.
    fn needed_columns(
        &mut self,
        terms: &Terms<'_>,
        working: &Selection,
        recursive: &Selection,
    ) -> Result<Vec<(String, SqlType)>> {
        let location = terms.recursive.location;
        super::set::check_width(terms.operator, working.fields.len(), recursive, location)?;
        let mut columns = Vec::new();
        for (field, other) in working.visible().zip(recursive.visible()) {
            let name = &field.name;
            let common =
                self.common_column(terms.operator, name, &[field.column, other.column], location)?;
            let [kind, common] = [field.column, common].map(|id| &self.graph.columns[id].kind);
            let needed = match (kind, common) {
                _ if kind == common => kind.clone(),
                _ if kind.is_decimal() && common.is_decimal() => SqlType::Numeric,
                _ => {
                    let message = format!(
                        "Column {name} has the type {kind} in the initial term, but {common} in \
                         the recursive term. Add a CAST to the initial term."
                    );
                    return Err(error_at(location, message).with_state(SqlState::DatatypeMismatch));
                }
            };
            columns.push((name.clone(), needed));
        }
        Ok(columns)
    }

    fn add_recursion(
        &mut self,
        operator: SetOperator,
        columns: &[(String, SqlType)],
        inputs: &[Selection; 3],
        location: Location,
    ) -> Result<Selection> {
        let fields = self.add_fields(columns, &inputs[0]);
        let mut sources: Vec<Vec<ColumnId>> = vec![Vec::new(); columns.len()];
        let mut relations = Vec::new();
        for input in inputs {
            let mut computed = Computed::new();
            for ((field, result), sources) in input.visible().zip(&fields).zip(&mut sources) {
                sources.push(self.converted_column(field.column, result.column, &mut computed)?);
            }
            relations.push(self.compute(input.relation, computed, location)?);
        }
        let outputs = fields.iter().map(|field| field.column).zip(sources).collect();
        let step = Step::Recursion { outputs, is_all: operator.is_all };
        Ok(Selection::new(self.graph.add(step, relations, location)?, fields))
    }

    fn add_fields(&mut self, columns: &[(String, SqlType)], initial: &Selection) -> Vec<Field> {
        let add = |((name, kind), first): (&(String, SqlType), &Field)| {
            let column = self.graph.add_column(name, kind.clone(), Role::Plain);
            self.graph.inherit_details(column, &Expr::Resolved(first.column));
            Field { name: name.clone(), column, ..Field::default() }
        };
        columns.iter().zip(initial.visible()).map(add).collect()
    }

    /// Rejects a recursion that would have to start again for each row or iteration of another query.
    fn check_independent(&self, recursion: RelationId, location: Location) -> Result<()> {
        if !self.graph.outer_columns(recursion).is_empty() {
            let construct = "A recursive query that reads a column of an enclosing query";
            let hint = "Start from all rows, keep their key in a column, and join on that column.";
            return unsupported(location, construct, hint);
        }
        let relations = self.graph.reachable_from(recursion);
        let steps = || relations.iter().map(|id| &self.graph.relations[*id].step);
        let tables = steps().filter(|step| matches!(step, Step::WorkingTable(_))).count();
        if tables > steps().filter(|step| matches!(step, Step::Recursion { .. })).count() {
            let construct = "A recursive query that reads an enclosing recursive query";
            return unsupported(location, construct, "Combine them into one query.");
        }
        Ok(())
    }
}

/// Returns the terms of a query that reads itself. Fails unless it does so exactly once, and in a
/// permitted part of its recursive term.
fn split(named: &NamedQuery) -> Result<Terms<'_>> {
    let NamedQuery { name, query, .. } = named;
    let (operator, branches) = match &query.from.body {
        FromBody::Set(operator, branches) if operator.kind == SetKind::Union => {
            (operator, branches)
        }
        _ => {
            let problem = "must have the form: initial term UNION [ALL] recursive term";
            return Err(invalid_recursion(name, named.location, problem));
        }
    };
    if !query.order_by.is_empty() || query.limit.is_some() || query.offset.is_some() {
        let construct = "ORDER BY, LIMIT or OFFSET in a recursive query";
        return unsupported(query.location, construct, "Move it to the query that reads the rows.");
    }
    let (recursive, initial) = branches.split_last().expect("a union has branches");
    let reads_itself = |part: &Query| part.sources().any(|source| source == name);
    let mut references = query.references();
    references.retain(|reference| reference.name == name);
    let reference = references.last().expect("the query reads itself");
    let problem = if query.with.iter().any(|inner| reads_itself(&inner.query)) {
        "cannot read itself in its own WITH clause".to_owned()
    } else if initial.iter().any(reads_itself) {
        "cannot read itself in its initial term".to_owned()
    } else if references.len() > 1 {
        "cannot read itself more than once".to_owned()
    } else if let Some(barrier) = reference.barrier {
        format!("cannot read itself within {barrier}")
    } else {
        return Ok(Terms { operator: *operator, initial, recursive });
    };
    Err(invalid_recursion(name, reference.location, &problem))
}

fn invalid_recursion(name: &str, location: Location, problem: &str) -> Error {
    error_at(location, format!("The recursive query {name} {problem}."))
        .with_state(SqlState::InvalidRecursion)
}
