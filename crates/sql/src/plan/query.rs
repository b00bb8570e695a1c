//! The planner's entry point, which plans a whole query.

use super::groups::PlannedAggregation;
use super::items::{ResultColumn, expand};
use super::joins::{check_formats, check_shared_topics};
use super::names::{AliasedSource, NameResolver};
use super::result::{Keys, check_names};
use super::{PlanVersion, PlannedQuery, Planner, QueryChoices, Relation, Step, TableFunctionCall};
use crate::catalog::is_reserved;
use crate::datum::Datum;
use crate::error::{Error, Result, SqlState, refuse};
use crate::expression::TypedExpr;
use crate::formats::FormatKind;
use crate::parser::syntax::{Emit, Expr, FromSource, Query, SelectItem, SourceKind};
use crate::types::{Column, ColumnRole, SqlType};

/// The stream or table that a persistent query writes to.
#[derive(Clone, Copy)]
pub(crate) struct Target<'t> {
    pub name: &'t str,
    /// The column that holds the result's timestamp.
    pub timestamp_column: Option<&'t str>,
    pub version: PlanVersion,
    pub choices: QueryChoices,
    /// Whether the statement was accepted before, possibly by a release with fewer checks.
    pub is_stored: bool,
}

/// Returns the query with qualified column references and an alias for every result column.
fn expand_query(query: &Query, groups: &[Expr], items: &[ResultColumn]) -> Query {
    let written = |expression: &Expr| -> Expr {
        let replaced: std::result::Result<_, std::convert::Infallible> =
            expression.replace(&mut |part| {
                Ok(match part {
                    Expr::Call(name, arguments) if name == "COUNT" && counts_rows(arguments) => {
                        Some(Expr::Call(name.clone(), vec![Expr::column("*")]))
                    }
                    _ => None,
                })
            });
        match replaced {
            Ok(expression) => expression,
        }
    };
    let item = |item: &ResultColumn| {
        SelectItem::Expression(written(&item.expression), Some(item.name.clone()))
    };
    Query {
        items: items.iter().map(item).collect(),
        group_by: query.group_by.as_ref().map(|_| groups.to_vec()),
        partition_by: query.partition_by.as_ref().map(|_| groups.to_vec()),
        ..query.clone()
    }
}

/// Rejects system columns that are selected without a different alias.
fn check_reserved(items: &[SelectItem]) -> Result<()> {
    for item in items {
        if let SelectItem::Expression(Expr::Column(_, name, _), alias) = item
            && is_reserved(name)
            && alias.as_ref().is_none_or(|alias| alias == name)
        {
            refuse!("Reserved column name in select: `{name}`. Please remove or alias the column.");
        }
    }
    Ok(())
}

/// Returns true if the argument is the placeholder for the `*` in `COUNT(*)`.
pub(super) fn counts_rows(arguments: &[Expr]) -> bool {
    matches!(arguments, [Expr::Column(_, name, at)] if name == "ROWTIME" && at.line == 0)
}

fn table_function_column(index: usize) -> String {
    format!("KSQL_ROWS_{index}")
}

fn key_name(index: usize) -> String {
    format!("KSQL_KEY_{index}")
}

impl Planner<'_> {
    fn resolve_source(&self, from: &FromSource) -> Result<AliasedSource> {
        let source = self.find_source(&from.name)?;
        if source.view.is_some() {
            refuse!("{} is a materialized view, which a ksqlDB statement cannot read.", from.name);
        }
        if source.rules.is_some() {
            refuse!(
                FeatureNotSupported,
                "{} has PostgreSQL's types, which a ksqlDB statement cannot read. Use SELECT without EMIT, \
        SUBSCRIBE or CREATE MATERIALIZED VIEW.",
                from.name
            );
        }
        let columns = source.row_columns();
        Ok(AliasedSource { alias: from.alias.clone(), source: source.clone(), columns })
    }

    fn name_resolver(&self, query: &Query, target: Option<Target<'_>>) -> Result<NameResolver> {
        let mut sources = vec![self.resolve_source(&query.from)?];
        for join in &query.joins {
            let aliased = self.resolve_source(&join.source)?;
            if let Some(same) =
                sources.iter().find(|other| other.source.name == aliased.source.name)
            {
                let name = &same.source.name;
                refuse!("Can not join '{name}' to '{name}': self joins are not yet supported.");
            }
            sources.push(aliased);
        }
        let for_client = || QueryChoices::NEW.with_validation_setting(self.settings);
        Ok(NameResolver {
            sources,
            has_windows: query.window.is_some() && query.joins.is_empty(),
            synthetic: None,
            selects_synthetic: false,
            version: target.map_or(PlanVersion::LATEST, |target| target.version),
            choices: target.map_or_else(for_client, |target| target.choices),
            is_for_client: false,
        })
    }

    /// Rejects table functions in an aggregation.
    fn check_no_table_functions(&self, query: &Query) -> Result<()> {
        let has = |predicate: &dyn Fn(&str) -> bool| {
            query.items.iter().any(|item| {
                matches!(item, SelectItem::Expression(expression, _) | SelectItem::Fields(expression)
                    if expression.any(&|part| matches!(part, Expr::Call(name, _) if predicate(name))))
            })
        };
        let is_grouped = query.group_by.is_some() || has(&|name| self.functions.is_aggregate(name));
        if is_grouped && has(&|name| self.functions.is_table_function(name)) {
            refuse!("Table functions cannot be used with aggregations.");
        }
        Ok(())
    }

    /// Rejects table functions that are nested or evaluated conditionally.
    fn check_table_function_use(&self, query: &Query) -> Result<()> {
        query.items.iter().try_for_each(|item| match item {
            SelectItem::Expression(expression, _) | SelectItem::Fields(expression) => {
                self.functions.check_table_functions(expression)
            }
            SelectItem::Star(..) => Ok(()),
        })
    }

    /// Rejects unknown functions.
    fn check_functions(&self, query: &Query) -> Result<()> {
        let items = query.items.iter().filter_map(|item| match item {
            SelectItem::Expression(expression, _) | SelectItem::Fields(expression) => {
                Some(expression)
            }
            SelectItem::Star(..) => None,
        });
        let groups = query.group_by.iter().chain(&query.partition_by).flatten();
        let mut unknown = None;
        for expression in items.chain(&query.filter).chain(&query.having).chain(groups) {
            expression.visit(&mut |part| {
                if let Expr::Call(name, _) = part
                    && !self.functions.is_known(name)
                {
                    unknown = unknown.take().or(Some(name.clone()));
                }
            });
        }
        unknown.map_or(Ok(()), |name| Err(self.functions.unknown_function_error(&name)))
    }

    /// Plans a persistent query.
    pub(crate) fn plan(&self, query: &Query, target: Target<'_>) -> Result<PlannedQuery> {
        let planned = self.plan_steps(query, Some(target))?;
        assert!(
            target.version == PlanVersion::V1 || planned.rows.mispartitioned_topics().is_empty(),
            "the sides of every join must be co-partitioned"
        );
        Ok(planned)
    }

    /// Plans a query whose result goes to a client. All result columns are value columns, in
    /// `SELECT` order.
    pub fn plan_for_client(&self, query: &Query) -> Result<PlannedQuery> {
        self.plan_steps(query, None)
    }

    fn plan_steps(&self, query: &Query, target: Option<Target<'_>>) -> Result<PlannedQuery> {
        if let Some((construct, location)) = query.standard_syntax() {
            return Err(Error::parse(format!(
                "line {}:{}: {construct} is not supported in a ksqlDB statement.",
                location.line, location.column
            ))
            .with_state(SqlState::FeatureNotSupported));
        }
        let sink = target.map(|target| target.name);
        let time = target.and_then(|target| target.timestamp_column);
        self.check_functions(query)?;
        self.check_no_table_functions(query)?;
        let is_new = target.is_none_or(|target| !target.is_stored);
        if is_new {
            self.check_table_function_use(query)?;
        }
        let mut names = self.name_resolver(query, target)?;
        let version = names.version;
        if is_new {
            check_shared_topics(&names)?;
        }
        names.is_for_client = sink.is_none();
        if names.sources.len() > 1 {
            check_formats(&names, "JOIN")?;
        }
        let is_windowed_table = |aliased: &AliasedSource| {
            aliased.source.kind == SourceKind::Table && aliased.source.format.window.is_some()
        };
        if sink.is_some() && names.sources.iter().any(is_windowed_table) {
            refuse!("KSQL does not support persistent queries on windowed tables.");
        }
        if query.window.is_none() && query.emit == Some(Emit::Final) {
            refuse!("EMIT FINAL is only supported for windowed aggregations.");
        }
        if sink.is_some() && names.sources.len() == 1 {
            check_reserved(&query.items)?;
        }
        let first = names.sources[0].clone();
        let mut relation = self.source(&names, &first);
        let mut keys = Keys::for_source(&names, &first);
        for (index, join) in query.joins.iter().enumerate() {
            (relation, keys) = self.join(&mut names, relation, keys, join, index + 1)?;
        }
        names.selects_synthetic |= self.keeps_earlier_synthetic(&names, sink);
        if relation.kind == SourceKind::Table
            && query.group_by.is_some()
            && version > PlanVersion::V1
        {
            // An update is subtracted from its old group only if it reaches the task that has the old row.
            relation = relation.with_known_partitioning("SourceKeyed-SelectKey", version);
        }
        if let Some(filter) = &query.filter {
            let internal = names.to_internal(&names.qualify(filter, "WHERE")?);
            let condition = self.condition(&relation, &internal, "WHERE", &[])?;
            relation = relation.clone().with_step(Step::Filter(relation, condition));
        }
        let groups = match query.group_by.as_ref().or(query.partition_by.as_ref()) {
            Some(groups) => {
                let clause = if query.group_by.is_some() { "GROUP BY" } else { "PARTITION BY" };
                groups
                    .iter()
                    .map(|group| names.qualify(group, clause))
                    .collect::<Result<Vec<_>>>()?
            }
            None => Vec::new(),
        };
        let columns = relation.columns.clone();
        let items = expand(&names, &query.items, &groups, &mut |expression| {
            Ok(self.compile(&columns, &names.to_internal(expression))?.kind)
        })?;
        if let Some(time) = time.filter(|time| !items.iter().any(|item| item.name == *time)) {
            refuse!(
                UndefinedColumn,
                "The TIMESTAMP column set in the WITH clause does not exist in the schema: '{time}'"
            );
        }
        let expanded_query = expand_query(query, &groups, &items);
        if query.group_by.is_some() {
            check_formats(&names, "GROUP BY")?;
            let grouped = self.plan_aggregation(&names, relation, keys, query, groups, items)?;
            let mut relation = grouped.relation;
            if let Some(having) = &grouped.having {
                let condition =
                    self.condition(&relation, having, "HAVING", &grouped.display_names)?;
                relation = relation.clone().with_step(Step::Filter(relation, condition));
            }
            let PlannedAggregation { keys, items, has_nested_state, .. } = grouped;
            let planned = match sink {
                Some(sink) => self.finish(&names, relation, keys, items, query, sink)?,
                None => self.finish_for_client(&names, relation, keys, items, query)?,
            };
            return Ok(PlannedQuery { has_nested_state, expanded_query, ..planned });
        }
        self.check_ungrouped(&names, query, &items)?;
        let (relation, items) = self.plan_table_functions(&names, relation, items)?;
        let Some(sink) = sink else {
            return Ok(PlannedQuery {
                expanded_query,
                ..self.finish_for_client(&names, relation, keys, items, query)?
            });
        };
        let (relation, keys, items) =
            match (&query.partition_by, self.selected_keys(&names, &relation, &items)) {
                (Some(_), _) => self.plan_partition_by(&names, relation, groups, items)?,
                (None, Some(selected)) => {
                    self.plan_partition_by(&names, relation, selected, items)?
                }
                (None, None) => (relation, keys, items),
            };
        let mut planned = self.finish(&names, relation, keys, items, query, sink)?;
        let has_key = planned.columns.iter().any(|column| column.role == ColumnRole::Key);
        if query.partition_by.is_some() && !has_key && version > PlanVersion::V1 {
            // A stream that is replaced keeps its format.
            let existing = self.catalog.sources.get(sink).map(|sink| sink.format.key.clone());
            planned.rows.key_format = existing.unwrap_or_else(|| FormatKind::None.into());
        }
        Ok(PlannedQuery { expanded_query, ..planned })
    }

    /// Returns true if `*` includes an earlier join's synthetic key because the result has that
    /// column.
    fn keeps_earlier_synthetic(&self, names: &NameResolver, sink: Option<&str>) -> bool {
        let is_synthetic = |column: &Column| names.synthetic.as_ref() == Some(&column.name);
        let existing = sink.and_then(|sink| self.catalog.sources.get(sink));
        names.version == PlanVersion::V1
            || existing.is_some_and(|sink| sink.value().any(is_synthetic))
    }

    /// Returns the selected key columns if `ksql.new.query.planner.enabled` makes them the result's
    /// new key.
    fn selected_keys(
        &self,
        names: &NameResolver,
        relation: &Relation,
        items: &[ResultColumn],
    ) -> Option<Vec<Expr>> {
        let is_enabled = self
            .settings
            .get("ksql.new.query.planner.enabled")
            .is_some_and(|value| value == "true");
        let [aliased] = &names.sources[..] else { return None };
        if !is_enabled || relation.kind == SourceKind::Table || relation.window.is_some() {
            return None;
        }
        let keys: Vec<_> = aliased.source.key().map(|column| &column.name).collect();
        let mut selected: Vec<Expr> = Vec::new();
        for item in items {
            if let Expr::Column(Some(_), name, _) = &item.expression
                && keys.contains(&name)
                && !selected.contains(&item.expression)
            {
                selected.push(item.expression.clone());
            }
        }
        let is_same = selected.len() == keys.len()
            && selected
                .iter()
                .zip(&keys)
                .all(|(left, right)| matches!(left, Expr::Column(_, name, _) if name == *right));
        (!is_same).then_some(selected)
    }

    fn check_ungrouped(
        &self,
        names: &NameResolver,
        query: &Query,
        items: &[ResultColumn],
    ) -> Result<()> {
        let (aggregates, others): (Vec<_>, Vec<_>) = items
            .iter()
            .map(|item| &item.expression)
            .partition(|expression| self.is_aggregate(expression));
        let display_text = |expressions: &[&Expr]| {
            let texts: Vec<_> =
                expressions.iter().map(|part| names.to_internal(part).to_string()).collect();
            texts.join(", ")
        };
        if !aggregates.is_empty() && !others.is_empty() {
            refuse!(
                GroupingError,
                "Non-aggregate SELECT expression(s) not part of GROUP BY: {}\nEither add the column(s) to the GROUP BY or \
                 remove them from the SELECT.",
                display_text(&others)
            );
        }
        if !aggregates.is_empty() {
            refuse!(
                GroupingError,
                "CREATE TABLE AS SELECT statement does not support aggregate function [{}] without a GROUP BY clause.",
                display_text(&aggregates)
            );
        }
        if query.window.is_some() {
            refuse!(GroupingError, "WINDOW clause requires a GROUP BY clause.");
        }
        if query.having.is_some() {
            refuse!(GroupingError, "HAVING clause requires a GROUP BY clause.");
        }
        Ok(())
    }

    /// Compiles a condition. `display_names` maps internal column names to the text used in error messages.
    fn condition(
        &self,
        relation: &Relation,
        expression: &Expr,
        clause: &str,
        display_names: &[(String, String)],
    ) -> Result<TypedExpr> {
        let readable = |message: String| {
            display_names
                .iter()
                .rev()
                .fold(message, |message, (column, text)| message.replace(column, text))
        };
        let typed = self.compile(&relation.columns, expression).map_err(|error| {
            let is_about_types =
                ["Cannot compare", "Comparison with", "Error processing", "Unknown column"]
                    .iter()
                    .any(|start| error.message.starts_with(start));
            let text = if is_about_types {
                format!("Error in {clause} expression: ")
            } else {
                "Invalid Predicate: ".to_owned()
            };
            Error { message: readable(error.message), ..error }.context(&text)
        })?;
        if typed.kind != Some(SqlType::Boolean) {
            let kind = typed.kind.as_ref().map_or("null".to_owned(), SqlType::to_string);
            let expression = readable(expression.to_string());
            refuse!(
                "Type error in {clause} expression: Should evaluate to boolean but is {expression} ({kind}) instead."
            );
        }
        Ok(typed)
    }

    /// Adds a step for the table functions and replaces their calls with column references.
    fn plan_table_functions(
        &self,
        names: &NameResolver,
        relation: Relation,
        items: Vec<ResultColumn>,
    ) -> Result<(Relation, Vec<ResultColumn>)> {
        let mut calls: Vec<Expr> = Vec::new();
        let mut replaced = Vec::new();
        for item in items {
            let expression = item.expression.replace(&mut |part| match part {
                Expr::Call(name, _) if self.functions.is_table_function(name) => {
                    calls.push(part.clone());
                    Ok::<_, Error>(Some(Expr::column(table_function_column(calls.len() - 1))))
                }
                _ => Ok(None),
            })?;
            replaced.push(ResultColumn { expression, ..item });
        }
        if calls.is_empty() {
            return Ok((relation, replaced));
        }
        if relation.kind == SourceKind::Table {
            refuse!(FeatureNotSupported, "Table source is not supported with table functions");
        }
        let mut columns = relation.columns.clone();
        let mut compiled = Vec::new();
        for (index, call) in calls.iter().enumerate() {
            let Expr::Call(name, arguments) = call else { continue };
            let typed = arguments
                .iter()
                .map(|argument| self.compile(&relation.columns, &names.to_internal(argument)))
                .collect::<Result<Vec<_>>>()?;
            let kinds: Vec<_> = typed.iter().map(|argument| argument.kind.clone()).collect();
            let function = self.functions.resolve_table_function(name, &kinds, self.rules)?;
            let arguments = typed
                .into_iter()
                .zip(function.arguments)
                .map(|(argument, kind)| match kind {
                    Some(kind) if argument.kind.is_some() => argument.cast_to(kind, self.rules),
                    _ => argument,
                })
                .collect();
            columns
                .push((table_function_column(index), function.result.unwrap_or(SqlType::String)));
            compiled.push(TableFunctionCall { arguments, body: function.body });
        }
        let rows = Relation { columns, ..relation.clone() };
        Ok((rows.with_step(Step::TableFunctions(relation, compiled)), replaced))
    }

    fn plan_partition_by(
        &self,
        names: &NameResolver,
        relation: Relation,
        keys: Vec<Expr>,
        items: Vec<ResultColumn>,
    ) -> Result<(Relation, Keys, Vec<ResultColumn>)> {
        if relation.kind == SourceKind::Table {
            refuse!(
                FeatureNotSupported,
                "PARTITION BY is not supported for tables. Please use GROUP BY."
            );
        }
        if relation.window.is_some() {
            refuse!(
                FeatureNotSupported,
                "Implicit repartitioning of windowed sources is not supported. See \
                 https://github.com/confluentinc/ksql/issues/4385."
            );
        }
        let keys: Vec<_> =
            keys.into_iter().filter(|key| *key != Expr::Literal(Datum::Null)).collect();
        let mut typed = Vec::new();
        let mut key_columns = Vec::new();
        for (index, key) in keys.iter().enumerate() {
            let internal = names.to_internal(key);
            let compiled = self.compile(&relation.columns, &internal)?;
            key_columns.push((
                key_name(index),
                internal.to_string(),
                compiled.kind.clone().unwrap_or(SqlType::String),
            ));
            typed.push(compiled);
        }
        let rewrite = |item: ResultColumn| match keys.iter().position(|key| *key == item.expression)
        {
            Some(index) => ResultColumn { expression: Expr::column(key_name(index)), ..item },
            None => item,
        };
        let items = items.into_iter().map(rewrite).collect();
        Ok((relation.rekeyed(typed), Keys::derived(key_columns, false), items))
    }

    fn finish(
        &self,
        names: &NameResolver,
        rows: Relation,
        keys: Keys,
        items: Vec<ResultColumn>,
        query: &Query,
        sink: &str,
    ) -> Result<PlannedQuery> {
        // Report invalid expressions before missing keys.
        for item in &items {
            let internal = names.to_internal(&item.expression);
            if !matches!(&internal, Expr::Column(None, name, _) if name.starts_with("KSQL_KEY_")) {
                self.compile(&rows.columns, &internal)
                    .map_err(|error| error.context("Invalid Select: "))?;
            }
        }
        let split = keys.split_items(sink, items, &|expression| names.to_internal(expression))?;
        let mut values = Vec::new();
        for item in &split.values {
            let typed = self.compile(&rows.columns, &names.to_internal(&item.expression));
            values.push(typed.map_err(|error| error.context("Invalid Select: "))?);
        }
        let kinds: Vec<_> = values.iter().map(|typed| typed.kind.clone()).collect();
        check_names(&split, &kinds)?;
        if values.is_empty() {
            refuse!("The projection contains no value columns.");
        }
        let mut columns: Vec<_> =
            split.keys.into_iter().map(|(name, kind)| Column::key(name, kind)).collect();
        for (item, kind) in split.values.iter().zip(kinds) {
            let Some(kind) = kind else {
                refuse!(
                    "Invalid Select: the column {} is null and has no type. As a workaround, you may cast a NULL value to \
                     the desired type.",
                    item.name
                );
            };
            columns.push(Column::value(&item.name, kind));
        }
        let first = names.sources[0].source.clone();
        Ok(PlannedQuery {
            rows,
            columns,
            values,
            has_nested_state: false,
            expanded_query: query.clone(),
            first,
            key_indexes: Vec::new(),
            choices: names.choices,
        })
    }

    fn finish_for_client(
        &self,
        names: &NameResolver,
        rows: Relation,
        keys: Keys,
        items: Vec<ResultColumn>,
        query: &Query,
    ) -> Result<PlannedQuery> {
        let mut columns = Vec::new();
        let mut values = Vec::new();
        let mut key_indexes = Vec::new();
        for item in &items {
            let internal = names.to_internal(&item.expression);
            let typed = self.compile(&rows.columns, &internal)?;
            let Some(kind) = typed.kind.clone() else {
                refuse!(
                    "Invalid Select: the column {} is null and has no type. As a workaround, you may cast a NULL value to \
                     the desired type.",
                    item.name
                );
            };
            if columns.iter().any(|column: &Column| column.name == item.name) {
                refuse!("Duplicate value columns found in schema: `{}` {kind}", item.name);
            }
            key_indexes.push(keys.key_index(&internal));
            columns.push(Column::value(&item.name, kind));
            values.push(typed);
        }
        let first = names.sources[0].source.clone();
        let display_text = query.clone();
        Ok(PlannedQuery {
            rows,
            columns,
            values,
            has_nested_state: false,
            expanded_query: display_text,
            first,
            key_indexes,
            choices: names.choices,
        })
    }
}
