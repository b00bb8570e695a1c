//! A query's shape: the parts of its plan that its state stores and internal topics depend on.
//!
//! A replacement continues with its predecessor's state, so both must have the same shape. The
//! rules and error messages are ksqlDB's. Columns and filters may change, but stateful steps may
//! not, and most stateful steps prevent replacement altogether.

use super::{AggregateStep, PlannedQuery, Relation, Step};
use crate::catalog::{ROW_COLUMNS, Source};
use crate::error::{Result, refuse};
use crate::functions::FunctionRegistry;
use crate::parser::syntax::{Expr, Query, SelectItem, SourceKind};

/// The steps that a query's state depends on, last step first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueryShape(Vec<StepShape>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct StepShape {
    /// ksqlDB's name for the step.
    name: &'static str,
    /// Properties that must match in a replacement, or `None` if the step prevents replacement.
    properties: Option<Vec<(&'static str, String)>>,
}

impl StepShape {
    fn irreplaceable(name: &'static str) -> Self {
        Self { name, properties: None }
    }

    fn check(&self) -> Result<&[(&'static str, String)]> {
        match &self.properties {
            Some(properties) => Ok(properties),
            None => refuse!("Upgrades not yet supported for {}", self.name),
        }
    }
}

impl QueryShape {
    pub fn new(planned: &PlannedQuery, functions: &FunctionRegistry) -> Self {
        let mut steps = Vec::new();
        add_steps(
            &planned.rows,
            &QueryFormatter { query: &planned.expanded_query, functions },
            &mut steps,
        );
        Self(steps)
    }

    /// Rejects a replacement that would misinterpret this query's state.
    pub fn check_replacement(&self, new: &Self) -> Result<()> {
        let mut new_steps = new.0.iter();
        for old in &self.0 {
            let properties = old.check()?;
            let Some(new) = new_steps.next() else { break };
            let others = new.check()?;
            if old.name != new.name {
                if old.name.ends_with("Source") {
                    refuse!(
                        "Query is not upgradeable. Cannot add a {} step that is not in the original query plan.",
                        new.name
                    );
                }
                refuse!(
                    "Query is not upgradeable. Plan step of type {0} must have matching class. Values differ: {0} vs. {1}",
                    old.name,
                    new.name
                );
            }
            let different = properties.iter().zip(others).find(|(left, right)| left != right);
            if let Some(((property, left), (_, right))) = different {
                refuse!(
                    "Query is not upgradeable. Plan step of type {} must have matching {property}. Values differ: {left} \
                     vs. {right}",
                    old.name
                );
            }
        }
        Ok(())
    }
}

/// Adds a relation's steps, from the last step back to the sources.
fn add_steps(relation: &Relation, formatter: &QueryFormatter<'_>, steps: &mut Vec<StepShape>) {
    match &*relation.step {
        Step::Source(source) => steps.push(source_shape(source)),
        Step::Filter(input, _) => add_steps(input, formatter, steps),
        Step::Repartition { input, .. } => add_steps(input, formatter, steps),
        Step::Rekey(input, _) => {
            let keys = formatter.list(formatter.query.partition_by.iter().flatten());
            let properties = Some(vec![("keyExpressions", keys)]);
            steps.push(StepShape { name: "StreamSelectKey", properties });
            add_steps(input, formatter, steps);
        }
        Step::TableFunctions(..) => steps.push(StepShape::irreplaceable("StreamFlatMap")),
        Step::Join { left, right, .. } => {
            steps.push(StepShape::irreplaceable(match (left.kind, right.kind) {
                (SourceKind::Stream, SourceKind::Stream) => "StreamStreamJoin",
                (SourceKind::Stream, SourceKind::Table) => "StreamTableJoin",
                _ => "TableTableJoin",
            }));
        }
        Step::ForeignKeyJoin { .. } => {
            steps.push(StepShape::irreplaceable("ForeignKeyTableTableJoin"))
        }
        Step::Aggregate(step) => {
            steps.extend(aggregate_shape(step, formatter));
            add_steps(&step.input, formatter, steps);
        }
    }
}

fn source_shape(source: &Source) -> StepShape {
    let name = match (source.kind, source.format.window.is_some()) {
        (SourceKind::Stream, false) => "StreamSource",
        (SourceKind::Stream, true) => "WindowedStreamSource",
        (SourceKind::Table, false) => "TableSource",
        (SourceKind::Table, true) => "WindowedTableSource",
    };
    let time = source.timestamp.as_ref().map_or("none", |timestamp| &timestamp.name);
    let properties = vec![
        ("topicName", source.format.topic.clone()),
        ("formats", format!("{}, {}", source.format.key.kind, source.format.value.kind)),
        ("timestampColumn", time.to_owned()),
    ];
    StepShape { name, properties: Some(properties) }
}

fn aggregate_shape(step: &AggregateStep, formatter: &QueryFormatter<'_>) -> Vec<StepShape> {
    if step.window.is_some() {
        return vec![StepShape::irreplaceable("StreamWindowedAggregate")];
    }
    if step.input.kind == SourceKind::Table {
        return vec![StepShape::irreplaceable("TableAggregate")];
    }
    let aggregate = vec![
        ("columns not part of aggregate", formatter.columns()),
        ("aggregate functions", formatter.aggregates()),
        ("input column types", input_types(step)),
    ];
    let group = if step.keeps_key {
        StepShape { name: "StreamGroupByKey", properties: Some(Vec::new()) }
    } else {
        let groups = formatter.list(formatter.query.group_by.iter().flatten());
        let properties = Some(vec![("group by clause", groups)]);
        StepShape { name: "StreamGroupBy", properties }
    };
    vec![StepShape { name: "StreamAggregate", properties: Some(aggregate) }, group]
}

/// Lists the types of the columns that the aggregates read. The stored states have these types.
fn input_types(step: &AggregateStep) -> String {
    let arguments = step.calls.iter().flat_map(|call| &call.arguments);
    let indexes = arguments.flat_map(|argument| argument.used_columns.iter());
    let columns = indexes.filter_map(|index| step.input.columns.get(*index));
    format!("[{}]", columns.map(|(_, kind)| kind.to_string()).collect::<Vec<_>>().join(", "))
}

/// Formats parts of a query without source qualifiers.
struct QueryFormatter<'q> {
    query: &'q Query,
    functions: &'q FunctionRegistry,
}

impl QueryFormatter<'_> {
    fn expressions(&self) -> impl Iterator<Item = &Expr> {
        let items = self.query.items.iter().filter_map(|item| match item {
            SelectItem::Expression(expression, _) | SelectItem::Fields(expression) => {
                Some(expression)
            }
            SelectItem::Star(..) => None,
        });
        self.query.group_by.iter().flatten().chain(items)
    }

    fn list<'e>(&self, expressions: impl Iterator<Item = &'e Expr>) -> String {
        format!("[{}]", expressions.map(unqualified_text).collect::<Vec<_>>().join(", "))
    }

    /// Lists the columns that the aggregation reads, in order of appearance.
    fn columns(&self) -> String {
        let mut columns: Vec<String> = Vec::new();
        let all = self.expressions().chain(&self.query.filter).chain(&self.query.having);
        for expression in all {
            expression.visit(&mut |part| {
                let Expr::Column(_, name, _) = part else { return };
                let name = if name == "*" { ROW_COLUMNS[0].0 } else { &name[..] };
                let name = format!("`{name}`");
                if !columns.contains(&name) {
                    columns.push(name);
                }
            });
        }
        format!("[{}]", columns.join(", "))
    }

    fn aggregates(&self) -> String {
        let mut calls: Vec<String> = Vec::new();
        for expression in self.expressions().chain(&self.query.having) {
            expression.visit(&mut |part| {
                if let Expr::Call(name, _) = part
                    && self.functions.is_aggregate(name)
                {
                    let call = unqualified_text(part);
                    if !calls.contains(&call) {
                        calls.push(call);
                    }
                }
            });
        }
        format!("[{}]", calls.join(", "))
    }
}

/// Formats an expression without source qualifiers.
fn unqualified_text(expression: &Expr) -> String {
    let replaced: std::result::Result<_, std::convert::Infallible> =
        expression.replace(&mut |part| {
            Ok(match part {
                Expr::Column(None, name, location) if name == "*" => {
                    Some(Expr::Column(None, ROW_COLUMNS[0].0.to_owned(), *location))
                }
                Expr::Column(Some(_), name, location) => {
                    Some(Expr::Column(None, name.clone(), *location))
                }
                _ => None,
            })
        });
    match replaced {
        Ok(expression) => expression.to_string(),
    }
}
