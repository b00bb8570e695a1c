//! Translates ksqlDB's plan for a pull query on a stream to a one-time plan, so that one reader and
//! one executor answer every finite query over a topic.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::datum::Datum;
use crate::expression::TypedExpr;
use crate::parser::syntax::{Query, SourceKind};
use crate::plan::{PlannedQuery, Relation, Step};
use crate::standard::plan::{
    Node, Operation, Plan, QueryForm, QueryMode, Scalar, Scan, SkippedTimes,
};
use crate::types::Columns;

pub(super) fn one_time_plan(query: &Query, planned: &PlannedQuery) -> Plan {
    let mut nodes = Vec::new();
    let used = planned.values.iter().flat_map(|value| value.used_columns.iter().copied());
    add_relation(&mut nodes, query, &planned.rows, used.collect());
    let columns: Columns =
        planned.columns.iter().map(|column| (column.name.clone(), column.kind.clone())).collect();
    add_projection(&mut nodes, planned.values.iter().cloned(), &columns);
    Plan {
        mode: QueryMode::OneTime,
        form: QueryForm::Ksqldb,
        skipped_times: SkippedTimes::InvalidAndFuture,
        fails_rows: false,
        nodes,
        selected: columns.len(),
        order: Vec::new(),
        offset: 0,
        limit: query.limit.map(|limit| usize::try_from(limit).unwrap_or(0)),
        window: None,
        join_grace_ms: None,
        unmet_grace: None,
    }
}

/// Adds the nodes for a relation, of which later steps read the columns `used`.
fn add_relation(
    nodes: &mut Vec<Node>,
    query: &Query,
    relation: &Relation,
    mut used: BTreeSet<usize>,
) {
    match &*relation.step {
        Step::Source(source) => {
            let read: Vec<_> = used.range(..relation.columns.len()).copied().collect();
            let columns = read.iter().map(|column| relation.columns[*column].clone()).collect();
            let scan = Scan { source: Arc::clone(source), columns: read.clone() };
            add_node(nodes, Operation::Scan(scan), &columns);
            // ksqlDB's expressions refer to the positions in a complete row.
            let values = relation.columns.iter().enumerate().map(|(column, (_, kind))| match read
                .binary_search(&column)
            {
                Ok(index) => TypedExpr::column(kind.clone(), index),
                Err(_) => TypedExpr::literal(Some(kind.clone()), Datum::Null),
            });
            add_projection(nodes, values, &relation.columns);
        }
        Step::Filter(input, condition) => {
            used.extend(condition.used_columns.iter());
            add_relation(nodes, query, input, used);
            let text = query.filter.as_ref().map(ToString::to_string).unwrap_or_default();
            add_node(
                nodes,
                Operation::Filter(Scalar { typed: condition.clone(), text }),
                &relation.columns,
            );
        }
        Step::TableFunctions(input, calls) => {
            let arguments = calls.iter().flat_map(|call| &call.arguments);
            used.extend(arguments.flat_map(|argument| argument.used_columns.iter()));
            add_relation(nodes, query, input, used);
            add_node(nodes, Operation::TableFunctions(calls.clone()), &relation.columns);
        }
        _ => unreachable!("a pull query neither joins, groups nor repartitions"),
    }
}

fn add_projection(
    nodes: &mut Vec<Node>,
    values: impl Iterator<Item = TypedExpr>,
    columns: &Columns,
) {
    let scalars =
        values.zip(columns).map(|(typed, (name, _))| Scalar { typed, text: name.clone() });
    add_node(nodes, Operation::Project(scalars.collect()), columns);
}

/// Adds a node that reads the previous one.
fn add_node(nodes: &mut Vec<Node>, operation: Operation, columns: &Columns) {
    let inputs = nodes.len().checked_sub(1).into_iter().collect();
    nodes.push(Node {
        operation,
        inputs,
        columns: columns.clone(),
        kind: SourceKind::Stream,
        key: None,
    });
}
