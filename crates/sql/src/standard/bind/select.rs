//! Binds the clauses of one `SELECT`, in the order in which SQL evaluates them.

use super::aggregate::window_clause;
use super::inherited_order::inherit_order;
use super::items::Item;
use super::scope::{Field, Scope, check_scalar};
use super::{Binder, Computed, Level, Selection};
use crate::catalog::WINDOW_COLUMNS;
use crate::datum::Datum;
use crate::error::{Error, Result, SqlState};
use crate::parser::syntax::{Comparison, Emit, Expr, Location, Query};
use crate::rules::Rules;
use crate::standard::expressions::{compare_with, is_same};
use crate::standard::graph::{ColumnId, Relation, RelationId, Role, Step, TableFunction};
use crate::standard::plan::{QueryForm, QueryMode, SortKey};
use crate::standard::{error_at, unsupported};
use crate::types::SqlType;

impl Binder<'_> {
    pub(super) fn select(
        &mut self,
        query: &Query,
        level: Level,
        outer: &[Field],
    ) -> Result<Selection> {
        self.check_clauses(query, level)?;
        let location = query.location;
        let Selection { mut relation, mut fields, order: input_order, correlated, .. } =
            self.input(query, level, outer)?;
        let bounds =
            if query.window.is_some() { self.add_bounds(query, &mut fields) } else { Vec::new() };
        let scope = Scope { clause: "SELECT", fields: &fields, items: &[], location };
        let items = self.items(query, scope, level)?;
        let scope = |clause| Scope { clause, items: &items, ..scope };
        let groups = self.groups(query, scope("GROUP BY"))?;
        let mut having = query
            .having
            .as_ref()
            .map(|having| self.resolve(having, scope("HAVING")))
            .transpose()?;
        // The selected expressions, followed by those that only `ORDER BY` uses.
        let mut outputs: Vec<_> = items.iter().map(|item| item.expression.clone()).collect();
        let order = self.order_by(query, scope("ORDER BY"), &mut outputs)?;
        let distinct_on = self.distinct_on(query, scope("DISTINCT ON"), &order, &mut outputs)?;

        let has_aggregate = outputs
            .iter()
            .chain(&having)
            .any(|output| output.any(&|part| matches!(part, Expr::Aggregate(_))));
        if has_aggregate {
            self.check_aggregated_inputs(query.inputs())?;
        }
        let has_one_group =
            having.is_some() && query.window.is_none() && self.graph.is_relational();
        let is_grouped = has_aggregate || query.group_by.is_some() || has_one_group;
        if self.graph.is_relational() {
            for output in outputs.iter_mut().chain(&mut having) {
                *output = inherit_order(
                    output,
                    &input_order,
                    self.graph.planner.rules,
                    is_grouped,
                    location,
                );
            }
        }
        if is_grouped {
            if self.graph.is_relational() {
                let outputs = outputs.iter_mut().chain(&mut having);
                self.aggregate_determined_columns(relation, &groups, outputs, location);
            }
            relation = self.aggregate(
                relation,
                window_clause(query)?,
                groups,
                &bounds,
                outputs.iter_mut().chain(&mut having),
                location,
            )?;
        } else if having.is_some() || query.window.is_some() {
            let clause = if having.is_some() { "HAVING" } else { "WINDOW" };
            return Err(error_at(
                location,
                format!("{clause} requires GROUP BY or an aggregate function."),
            )
            .with_state(SqlState::GroupingError));
        }
        if let Some(having) = having {
            check_scalar(&having, "HAVING")?;
            relation = self.filter(relation, having, "HAVING", location)?;
        }
        relation = self.over_calls(relation, &mut outputs)?;
        relation = self.table_functions(relation, &mut outputs, location)?;
        let mut computed = Computed::new();
        let mut columns: Vec<_> = outputs
            .into_iter()
            .map(|output| self.column_for(output, &mut computed))
            .collect::<Result<_>>()?;
        relation = self.compute(relation, computed, location)?;
        // Duplicates do not affect `IN` and `EXISTS`, whose conditions need the other columns.
        if query.distinct && correlated.is_empty() {
            relation = self.distinct(relation, &columns, location)?;
        }
        // As in SQLite and PostgreSQL, projections and filters keep a subquery's order.
        let order = if order.is_empty() && !is_grouped && !query.distinct {
            input_order
        } else {
            order.into_iter().map(|key| SortKey { column: columns[key.column], ..key }).collect()
        };
        if !distinct_on.is_empty() {
            let partition = distinct_on.into_iter().map(|index| columns[index]).collect();
            relation =
                self.first_rows(relation, partition, &order, &columns[..items.len()], location)?;
        }
        if level == Level::Outermost {
            let selected = &mut columns[..items.len()];
            let planner = self.graph.planner;
            let is_stored = self.graph.mode == QueryMode::Persistent;
            if !(planner.keeps_types || is_stored && planner.rules == Rules::Postgresql) {
                relation = self.format_for_ksqldb_clients(relation, selected, location)?;
            }
            if self.graph.is_view() {
                // A one-time query also orders ties by the selected values.
                relation = self.limit(relation, query, &order, selected)?;
            }
        } else {
            relation = self.limit(relation, query, &order, &[])?;
        }
        let partition_by = self.partition_by(query, scope("PARTITION BY"), &columns)?;
        let mut selected = self.name_columns(items, &columns, level);
        if !query.has_join() {
            // Pseudocolumns such as `ROWTIME` stay usable for as long as the rows have them.
            fields.retain(|field| {
                field.is_hidden
                    && self.graph.relations[relation].columns.contains(&field.column)
                    && selected.iter().all(|other| other.name != field.name)
            });
            selected.extend(fields);
        }
        Ok(Selection { relation, fields: selected, order, partition_by, bounds, correlated })
    }

    /// Rejects the clauses that the query's mode or level does not allow.
    pub(super) fn check_clauses(&self, query: &Query, level: Level) -> Result<()> {
        const TOP_N: &str = "Keep the top rows with ROW_NUMBER, or use a SELECT or a materialized view without EMIT.";
        const MOVE: &str = "Move it to the outermost SELECT.";
        let is_streaming = !self.graph.is_relational();
        let is_view = self.graph.is_view();
        let is_nested = level != Level::Outermost;
        if let Some(item) = query.order_by.first().filter(|_| is_streaming) {
            return unsupported(item.location, "ORDER BY in a continuous query", TOP_N);
        }
        let (construct, hint) = match query {
            _ if is_streaming && !query.distinct_on.is_empty() => {
                ("DISTINCT ON in a continuous query", TOP_N)
            }
            _ if query.has_grouping_sets() && (is_streaming || query.window.is_some()) => {
                ("A grouping set with EMIT or WINDOW", "Write one query for each grouping.")
            }
            Query { limit: Some(..0), .. } => ("A negative LIMIT", "Use 0 or more."),
            Query { limit: Some(_), .. } if self.graph.form == QueryForm::Final => {
                ("LIMIT with EMIT FINAL", TOP_N)
            }
            Query { offset: Some(_), limit: None, .. } if is_view => (
                "OFFSET without LIMIT in a view",
                "Add a LIMIT, or use it in a SELECT from the view.",
            ),
            Query { window: Some(_), .. } if is_view => (
                "The WINDOW clause in a view",
                "Group by DATE_TRUNC, or by the bounds of TABLE(TUMBLE(...)) or TABLE(HOP(...)).",
            ),
            Query { offset: Some(_), .. } if is_streaming => {
                ("OFFSET in a continuous query", TOP_N)
            }
            Query { partition_by: Some(_), .. } if is_nested => {
                ("PARTITION BY in a subquery", MOVE)
            }
            Query { emit: Some(_), .. } if is_nested && self.graph.form != QueryForm::Ksqldb => {
                ("EMIT in a subquery", MOVE)
            }
            Query { emit: Some(Emit::Final), window: None, .. } if !is_view => {
                ("EMIT FINAL without a WINDOW clause", "Remove it.")
            }
            _ => return Ok(()),
        };
        unsupported(query.location, construct, hint)
    }

    /// Binds the `FROM`, `JOIN` and `WHERE` clauses.
    fn input(&mut self, query: &Query, level: Level, outer: &[Field]) -> Result<Selection> {
        if self.graph.is_relational() {
            return self.relational_input(query, level);
        }
        let input = self.joins_in_order(query, level)?;
        self.where_clause(query, input, outer)
    }

    /// Makes `WINDOWSTART` and `WINDOWEND` refer to the query's own windows.
    fn add_bounds(&mut self, query: &Query, fields: &mut Vec<Field>) -> Vec<ColumnId> {
        let add = |name: &str| {
            let name = &self.graph.folded(name)[..];
            let column = self.graph.add_column(name, SqlType::Bigint, Role::Plain);
            self.graph.columns[column].is_record_time = true;
            fields.retain(|field| field.name != name || field.source != query.from.alias);
            // A joined windowed table keeps its own bounds under its alias.
            let mut inputs: Vec<_> = query.inputs().collect();
            for field in fields.iter_mut().filter(|field| field.name == name) {
                field.is_shadowed = true;
                inputs.retain(|input| input.alias != field.source);
            }
            fields.extend(inputs.into_iter().map(|input| Field {
                source: input.alias.clone(),
                name: name.to_owned(),
                synonym: None,
                column,
                is_hidden: true,
                is_shadowed: false,
                is_merged: false,
                is_optional: false,
            }));
            column
        };
        WINDOW_COLUMNS.map(add).to_vec()
    }

    /// Adds a relation for the table functions, and rewrites `outputs` to read their results.
    pub(super) fn table_functions(
        &mut self,
        input: RelationId,
        outputs: &mut [Expr],
        location: Location,
    ) -> Result<RelationId> {
        let functions = self.graph.planner.functions;
        let mut calls = Vec::new();
        for output in outputs {
            functions.check_table_functions(&self.graph.labeled(output))?;
            *output = output.replace::<Error>(&mut |part| {
                let Expr::Call(name, values) = part else { return Ok(None) };
                if !functions.is_table_function(name) {
                    return Ok(None);
                }
                let kinds: Vec<_> =
                    values.iter().map(|value| self.graph.type_of(value)).collect::<Result<_>>()?;
                let function =
                    functions.resolve_table_function(name, &kinds, self.graph.planner.rules)?;
                let arguments = values
                    .iter()
                    .zip(&function.arguments)
                    .map(|(value, kind)| self.convert(value.clone(), kind.as_ref()))
                    .collect::<Result<_>>()?;
                let kind = function.result.unwrap_or(SqlType::String);
                let result = self.graph.add_column(self.label(part), kind, Role::Plain);
                self.graph.inherit_details(result, part);
                calls.push(TableFunction { arguments, body: function.body, result });
                Ok(Some(Expr::Resolved(result)))
            })?;
        }
        if calls.is_empty() {
            return Ok(input);
        }
        self.add_table_functions(input, calls, location)
    }

    /// Replaces the result's columns with their text where ksqlDB lacks their type. Its timestamps
    /// are in UTC.
    fn format_for_ksqldb_clients(
        &mut self,
        input: RelationId,
        columns: &mut [ColumnId],
        location: Location,
    ) -> Result<RelationId> {
        let is_utc = self.graph.zone().is_utc();
        let mut computed = Computed::new();
        for column in columns {
            let kind = self.graph.columns[*column].kind.map_scalars(&str::to_owned, &|kind| {
                let is_text = kind.is_text_in_ksqldb() || kind.has_zone() && !is_utc;
                if is_text { SqlType::String } else { kind.clone() }
            });
            if kind != self.graph.columns[*column].kind {
                *column = self.column_for(
                    Expr::Cast(Box::new(Expr::Resolved(*column)), kind),
                    &mut computed,
                )?;
            }
        }
        self.compute(input, computed, location)
    }

    /// Applies the `LIMIT` and `OFFSET` of a subquery or a view.
    fn limit(
        &mut self,
        input: RelationId,
        query: &Query,
        order: &[SortKey],
        ties: &[ColumnId],
    ) -> Result<RelationId> {
        if query.limit.is_none() && query.offset.is_none() {
            return Ok(input);
        }
        let (relation, number) = self.rank(input, Vec::new(), order.to_vec(), query.location)?;
        let last = query.limit.map(|limit| limit.saturating_add(query.offset.unwrap_or(0)));
        let Relation { step: Step::Rank { rank, .. }, filters, .. } =
            &mut self.graph.relations[relation]
        else {
            unreachable!("the relation is a rank")
        };
        rank.ties = ties.to_vec();
        filters
            .extend(query.offset.map(|offset| compare_with(number, Comparison::Greater, offset)));
        filters.extend(last.map(|last| compare_with(number, Comparison::LessOrEqual, last)));
        Ok(relation)
    }

    /// Returns the selected columns that `PARTITION BY` names.
    fn partition_by(
        &mut self,
        query: &Query,
        scope: Scope<'_>,
        columns: &[ColumnId],
    ) -> Result<Option<Vec<ColumnId>>> {
        let Some(values) = &query.partition_by else { return Ok(None) };
        let mut key = Vec::new();
        for value in values.iter().filter(|value| **value != Expr::Literal(Datum::Null)) {
            let resolved = self.resolve_scalar(value, scope)?;
            let index = scope.items.iter().position(|item| is_same(&item.expression, &resolved));
            if index.is_none() && self.graph.mode == QueryMode::Persistent {
                let message = format!(
                    "Key missing from projection. Add the PARTITION BY expression {value} to the SELECT list."
                );
                return Err(error_at(scope.location, message));
            }
            key.extend(index.map(|index| columns[index]));
        }
        Ok(Some(key))
    }

    fn name_columns(&mut self, items: Vec<Item>, columns: &[ColumnId], level: Level) -> Vec<Field> {
        let field = |(item, &column): (Item, &ColumnId)| {
            // Messages call a subquery's column by the name that the outer query knows. The label
            // of a system column stays, because it allows comparisons with timestamp strings.
            let label = &mut self.graph.columns[column].label;
            if level == Level::Subquery
                && !WINDOW_COLUMNS.iter().chain(&["ROWTIME"]).any(|name| label.ends_with(name))
            {
                label.clone_from(&item.name);
            }
            Field { name: item.name, synonym: item.synonym, column, ..Field::default() }
        };
        items.into_iter().zip(columns).map(field).collect()
    }
}
