//! Resolves a query's names, checks its types, and builds its graph of relations.

mod aggregate;
mod analytic;
mod decorrelate;
mod details;
mod from;
mod grouping;
mod guards;
mod inherited_order;
mod items;
mod join;
mod join_order;
mod join_tree;
mod lists;
mod nested;
mod order;
mod over;
mod recursive;
mod scope;
mod select;
mod set;
mod subquery;
mod time;
mod whole_row;
mod with;
mod zone;

use std::collections::BTreeMap;

use super::expressions::{conjuncts, is_same, volatile_function};
use super::graph::{ColumnId, Graph, RelationId, Role, Step};
use super::plan::SortKey;
use super::{error_at, with_location};
use crate::error::{Error, Result};
use crate::expression::MISSING_FIELD;
use crate::parser::syntax::{Expr, Location, Query};
use crate::planner::check_not_interval;
use crate::stack::ensure_stack;
use crate::types::SqlType;
use nested::BoundSubquery;
use scope::Field;

/// Maximum length of a label that is an expression's text, which can contain other labels.
const LABEL_CHARS_MAX: usize = 100;

/// A relation with named columns.
#[derive(Clone, Default)]
pub(super) struct Selection {
    pub relation: RelationId,
    fields: Vec<Field>,
    /// The `ORDER BY` clause, by column ID.
    pub order: Vec<SortKey>,
    /// The columns of the `PARTITION BY` clause.
    pub partition_by: Option<Vec<ColumnId>>,
    /// The start and end of the `WINDOW` clause's windows, or nothing.
    pub bounds: Vec<ColumnId>,
    /// The terms of `WHERE` that read columns of the outer query, unless the query is relational.
    correlated: Vec<Expr>,
}

impl Selection {
    fn new(relation: RelationId, fields: Vec<Field>) -> Self {
        Self { relation, fields, ..Self::default() }
    }

    /// Returns the fields that `*` selects.
    pub fn visible(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().filter(|field| !field.is_hidden)
    }

    /// Gives the leading columns other names.
    pub fn rename(&mut self, names: &[String], location: Location) -> Result<()> {
        lists::rename(&mut self.fields, names, location)
    }
}

pub(super) fn bind<'p>(query: &Query, graph: Graph<'p>) -> Result<(Graph<'p>, Selection)> {
    let mut binder = Binder::new(graph);
    let selection = binder.query(query, Level::Outermost)?;
    Ok((binder.graph, selection))
}

pub(super) fn missing_column(query: &Query, graph: Graph<'_>) -> Option<String> {
    let mut binder = Binder::new(graph);
    let error = binder.query(query, Level::Outermost).err()?;
    let field =
        error.message.split_once(MISSING_FIELD).and_then(|(_, rest)| rest.split('\'').nth(1));
    binder.missing_column.or(field.map(str::to_owned))
}

/// Where a query occurs in its statement.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Outermost,
    /// A branch of the outermost `UNION ALL`, which names its columns as the outermost query does.
    Branch,
    Subquery,
}

struct Binder<'p> {
    graph: Graph<'p>,
    /// The `WITH` queries in scope, innermost last.
    named: Vec<(String, Selection)>,
    /// The fields of a relational query's enclosing queries, innermost last.
    outer_fields: Vec<Vec<Field>>,
    /// The subqueries in a relational query's expressions.
    subqueries: Vec<BoundSubquery>,
    /// The total size of the expressions that aliases, positions and `->*` have expanded to.
    copied_terms: usize,
    /// The time zone of the plain view that is being bound, unless all views have the session's.
    view_zone: Option<String>,
    /// The name that could not be resolved.
    missing_column: Option<String>,
}

impl<'p> Binder<'p> {
    fn new(graph: Graph<'p>) -> Self {
        let (named, outer_fields, subqueries) = Default::default();
        Self {
            graph,
            named,
            outer_fields,
            subqueries,
            copied_terms: 0,
            view_zone: None,
            missing_column: None,
        }
    }
}

/// Columns to compute from one relation.
type Computed = BTreeMap<ColumnId, Expr>;

/// Rejects a construct in a query that is not relational.
fn one_time_only<T>(location: Location, construct: &str, alternative: &str) -> Result<T> {
    let hint = format!("{alternative}, or use a SELECT or a materialized view without EMIT.");
    super::unsupported(location, &format!("{construct} in a continuous query"), &hint)
}

impl Binder<'_> {
    fn query(&mut self, query: &Query, level: Level) -> Result<Selection> {
        self.correlated_query(query, level, &[])
    }

    /// Binds a query whose `WHERE` clause can also read `outer_fields`.
    fn correlated_query(
        &mut self,
        query: &Query,
        level: Level,
        outer_fields: &[Field],
    ) -> Result<Selection> {
        if let Some(refusal) = &query.refusal {
            return Err(Error::clone(refusal));
        }
        let outer = self.named.len();
        self.with_clause(query)?;
        let selection = ensure_stack(|| self.select(query, level, outer_fields));
        self.named.truncate(outer);
        selection
    }

    /// Returns the column for an expression, and adds it to `computed` unless it exists.
    fn column_for(&mut self, expression: Expr, computed: &mut Computed) -> Result<ColumnId> {
        if let Expr::Resolved(column) = expression {
            return Ok(column);
        }
        let label = self.label(&expression);
        let (expression, kind, role) = match self.graph.type_of(&expression)? {
            Some(kind) => (expression, kind, Role::Plain),
            None => (
                Expr::Cast(Box::new(expression), SqlType::String),
                SqlType::String,
                Role::UntypedNull,
            ),
        };
        if !self.graph.is_relational() {
            check_not_interval(Some(&kind), &label)?;
        }
        let existing = computed.iter().find(|(id, other)| {
            self.graph.columns[**id].role == role && is_same(other, &expression)
        });
        if let Some((column, _)) = existing.filter(|_| volatile_function(&expression).is_none()) {
            return Ok(*column);
        }
        let column = self.graph.add_column(label, kind, role);
        self.graph.inherit_details(column, &expression);
        computed.insert(column, expression);
        Ok(column)
    }

    /// Makes messages show the source of each column.
    fn qualify(&mut self, fields: &[Field]) {
        for field in fields.iter().filter(|field| !field.source.is_empty()) {
            self.graph.columns[field.column].qualifier = Some(field.source.clone());
        }
    }

    fn label(&self, expression: &Expr) -> String {
        self.graph.text(expression).chars().take(LABEL_CHARS_MAX).collect()
    }

    fn compute(
        &mut self,
        input: RelationId,
        mut computed: Computed,
        location: Location,
    ) -> Result<RelationId> {
        if computed.is_empty() {
            return Ok(input);
        }
        let input = self.attach_subqueries(input, computed.values_mut())?;
        self.graph.add(Step::Compute(computed), vec![input], location)
    }

    /// Wraps an expression in a cast, unless it has the type already or no type is required.
    fn convert(&self, expression: Expr, kind: Option<&SqlType>) -> Result<Expr> {
        Ok(match kind {
            Some(kind) if self.graph.type_of(&expression)?.as_ref() != Some(kind) => {
                Expr::Cast(Box::new(expression), kind.clone())
            }
            _ => expression,
        })
    }

    fn filter(
        &mut self,
        relation: RelationId,
        condition: Expr,
        clause: &str,
        location: Location,
    ) -> Result<RelationId> {
        self.check_condition(&condition, clause, location)?;
        self.apply_terms(relation, conjuncts(condition), location)
    }

    fn check_condition(&self, condition: &Expr, clause: &str, location: Location) -> Result<()> {
        let message = match self.graph.type_of(condition) {
            Ok(Some(SqlType::Boolean)) => return Ok(()),
            Ok(None) if self.graph.planner.rules.is_standard() => return Ok(()),
            Ok(_) => format!(
                "{clause} needs a BOOLEAN condition, but got {}.",
                self.graph.text(condition)
            ),
            Err(error) => {
                let error = error.context(&format!("Error in {clause} expression: "));
                return Err(with_location(location, error));
            }
        };
        Err(error_at(location, message))
    }
}
