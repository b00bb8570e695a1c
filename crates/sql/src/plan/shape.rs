//! A query's shape: the parts of its plan that its state stores and internal topics depend on.
//!
//! A replacement continues with its predecessor's state, so both must have the same shape. The
//! rules and error messages are ksqlDB's. Columns and filters may change, but stateful steps may
//! not, and most stateful steps prevent replacement altogether.

use super::{AggregateStep, Planned, Relation, Step};
use crate::catalog::{ROW_COLUMNS, Source};
use crate::error::{Result, refuse};
use crate::functions::Functions;
use crate::parser::syntax::{Expr, Query, SelectItem, SourceKind};

/// The steps that a query's state depends on, last step first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueryShape(Vec<StepShape>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct StepShape {
    /// ksqlDB's name of the step.
    name: &'static str,
    /// Properties that must match in a replacement, or `None` if the step prevents replacement.
    properties: Option<Vec<(&'static str, String)>>,
}

impl StepShape {
    fn barring(name: &'static str) -> Self {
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
    pub fn of(planned: &Planned, functions: &Functions) -> Self {
        let mut steps = Vec::new();
        add(&planned.rows, &Texts { query: &planned.shown, functions }, &mut steps);
        Self(steps)
    }

    /// Rejects a replacement that would misinterpret this query's state.
    pub fn check_replaced(&self, new: &Self) -> Result<()> {
        let mut news = new.0.iter();
        for old in &self.0 {
            let properties = old.check()?;
            let Some(new) = news.next() else { break };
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
            let different = properties.iter().zip(others).find(|(one, two)| one != two);
            if let Some(((property, one), (_, two))) = different {
                refuse!(
                    "Query is not upgradeable. Plan step of type {} must have matching {property}. Values differ: {one} \
                     vs. {two}",
                    old.name
                );
            }
        }
        Ok(())
    }
}

/// Adds a relation's steps, from the last step back to the sources.
fn add(relation: &Relation, texts: &Texts<'_>, steps: &mut Vec<StepShape>) {
    match &*relation.step {
        Step::Source(source) => steps.push(source_shape(source)),
        Step::Filter(input, _) => add(input, texts, steps),
        Step::Repartition { input, .. } => add(input, texts, steps),
        Step::Rekey(input, _) => {
            let keys = texts.list(texts.query.partition_by.iter().flatten());
            let properties = Some(vec![("keyExpressions", keys)]);
            steps.push(StepShape { name: "StreamSelectKey", properties });
            add(input, texts, steps);
        }
        Step::Rows(..) => steps.push(StepShape::barring("StreamFlatMap")),
        Step::Join { left, right, .. } => {
            steps.push(StepShape::barring(match (left.kind, right.kind) {
                (SourceKind::Stream, SourceKind::Stream) => "StreamStreamJoin",
                (SourceKind::Stream, SourceKind::Table) => "StreamTableJoin",
                _ => "TableTableJoin",
            }));
        }
        Step::ForeignJoin { .. } => steps.push(StepShape::barring("ForeignKeyTableTableJoin")),
        Step::Aggregate(step) => {
            steps.extend(aggregate_shape(step, texts));
            add(&step.input, texts, steps);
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

fn aggregate_shape(step: &AggregateStep, texts: &Texts<'_>) -> Vec<StepShape> {
    if step.window.is_some() {
        return vec![StepShape::barring("StreamWindowedAggregate")];
    }
    if step.input.kind == SourceKind::Table {
        return vec![StepShape::barring("TableAggregate")];
    }
    let aggregate = vec![
        ("columns not part of aggregate", texts.columns()),
        ("aggregate functions", texts.aggregates()),
    ];
    let group = if step.keeps_key {
        StepShape { name: "StreamGroupByKey", properties: Some(Vec::new()) }
    } else {
        let groups = texts.list(texts.query.group_by.iter().flatten());
        let properties = Some(vec![("group by clause", groups)]);
        StepShape { name: "StreamGroupBy", properties }
    };
    vec![StepShape { name: "StreamAggregate", properties: Some(aggregate) }, group]
}

/// Formats parts of a query without source qualifiers.
struct Texts<'q> {
    query: &'q Query,
    functions: &'q Functions,
}

impl Texts<'_> {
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
        format!("[{}]", expressions.map(plain).collect::<Vec<_>>().join(", "))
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
                    let call = plain(part);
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
fn plain(expression: &Expr) -> String {
    let replaced: std::result::Result<_, std::convert::Infallible> =
        expression.replace(&mut |part| {
            Ok(match part {
                Expr::Column(None, name, at) if name == "*" => {
                    Some(Expr::Column(None, ROW_COLUMNS[0].0.to_owned(), *at))
                }
                Expr::Column(Some(_), name, at) => Some(Expr::Column(None, name.clone(), *at)),
                _ => None,
            })
        });
    match replaced {
        Ok(expression) => expression.to_string(),
    }
}
