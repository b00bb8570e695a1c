//! The warnings in the response to `CREATE MATERIALIZED VIEW`.

use std::collections::BTreeSet;

use crate::catalog::Source;
use crate::engine::Engine;
use crate::engine::environment::VIEW_SETTINGS;
use crate::formats::FormatKind;
use crate::parser::syntax::{CreateView, SourceKind};
use crate::standard::{ClockCondition, Node, Operation, Plan, QueryForm};
use crate::types::{Column, SqlType};

/// The aggregate functions whose result depends on the order of their input.
const ORDER_DEPENDENT: [&str; 10] = [
    "ARRAY_AGG",
    "COLLECT_LIST",
    "COLLECT_SET",
    "EARLIEST_BY_OFFSET",
    "JSONB_AGG",
    "JSONB_OBJECT_AGG",
    "JSON_AGG",
    "JSON_OBJECT_AGG",
    "LATEST_BY_OFFSET",
    "STRING_AGG",
];

impl Engine {
    /// Returns the warnings for a materialized view that has just been created.
    pub fn view_warnings(&self, create: &CreateView) -> Vec<String> {
        let Some(sink) = self.catalog.sources.get(&create.name) else { return Vec::new() };
        let Some(view) = &sink.view else { return Vec::new() };
        let resolved = self.resolve(&create.query, &view.inferred);
        let Ok(plan) = self.plan_resolved(&resolved, &create.columns) else { return Vec::new() };
        let mut warnings = Vec::from_iter(lasting_state(&plan));
        warnings.extend(join_warnings(&plan).map(str::to_owned));
        warnings.extend(order_warning(&plan));
        warnings.extend(null_key_warning(sink));
        warnings.extend(format_warning(sink, sink.format.key.kind, sink.key()));
        warnings.extend(format_warning(sink, sink.format.value.kind, sink.value()));
        for (key, value) in VIEW_SETTINGS {
            if self.application_settings().any(|(other, set)| other == key && set != value) {
                warnings
                    .push(format!("A view ignores the setting {key}, and always uses {value}."));
            }
        }
        warnings
    }
}

/// Describes the state that grows with the input.
pub(in crate::engine) fn lasting_state(plan: &Plan) -> Option<String> {
    let describe = |node: &Node| {
        let reads_table = || plan.nodes[node.inputs[0]].kind == SourceKind::Table;
        Some(match &node.operation {
            Operation::Scan(scan) if node.kind == SourceKind::Table => {
                format!("the current rows of {}", scan.source.name)
            }
            Operation::Join(_) => "the rows of both sides of each join".to_owned(),
            Operation::Aggregate(spec) if spec.window.is_none() && !spec.groups.is_empty() => {
                "an entry for each group".to_owned()
            }
            Operation::Rank(_) if reads_table() => "all rows that it ranks".to_owned(),
            Operation::Rank(rank) | Operation::FirstRow(rank, _) if !rank.partition.is_empty() => {
                "the first rows of each partition".to_owned()
            }
            Operation::Over(over) if !over.partition.is_empty() => {
                "an entry for each partition of OVER".to_owned()
            }
            Operation::Analytic(_) => "all input rows of OVER".to_owned(),
            _ => return None,
        })
    };
    let mut seen = BTreeSet::new();
    let lasting = plan.nodes.iter().zip(expiring_nodes(plan)).filter(|(_, expires)| !expires);
    let mut parts: Vec<_> = lasting.filter_map(|(node, _)| describe(node)).collect();
    parts.retain(|part| seen.insert(part.clone()));
    let has_stream = plan.sources().any(|source| source.kind == SourceKind::Stream);
    let hint = if has_stream && plan.form == QueryForm::Relational {
        " Windows and time-bounded joins of streams can have bounded state with WATERMARK and EMIT FINAL."
    } else {
        ""
    };
    (!parts.is_empty())
        .then(|| format!("This state of the view never expires: {}.{hint}", parts.join("; ")))
}

/// Returns, for each node, whether the clock eventually removes all rows that it reads.
fn expiring_nodes(plan: &Plan) -> Vec<bool> {
    let mut expires: Vec<bool> = Vec::new();
    for node in &plan.nodes {
        let removes_rows = matches!(&node.operation, Operation::ClockFilter(conditions)
            if conditions.iter().any(|condition| ClockCondition::can_end(condition.comparison)));
        let inherits = !node.inputs.is_empty() && node.inputs.iter().all(|input| expires[*input]);
        expires.push(removes_rows || inherits);
    }
    expires
}

fn join_warnings(plan: &Plan) -> impl Iterator<Item = &'static str> {
    let has = |test: fn(&Operation) -> bool| plan.nodes.iter().any(|node| test(&node.operation));
    let unequal = has(
        |step| matches!(step, Operation::Join(join) if join.left_keys.is_empty() && join.band.is_none()),
    );
    let temporal = has(|step| matches!(step, Operation::Lookup(..)));
    let warnings = [
        unequal.then_some(
            "A join or subquery has no equality between its sides, so it runs in one task, and \
             each change of one side rereads all rows of the other.",
        ),
        temporal.then_some(
            "With FOR SYSTEM_TIME, a stream's row does not match table rows that arrive later, so \
             the result depends on the order of arrival.",
        ),
    ];
    warnings.into_iter().flatten()
}

fn order_warning(plan: &Plan) -> Option<String> {
    let calls = plan.nodes.iter().flat_map(|node| match &node.operation {
        Operation::Aggregate(aggregate) => &aggregate.calls[..],
        _ => &[],
    });
    let mut unordered = calls.filter(|call| call.order.is_empty());
    let call = unordered.find(|call| ORDER_DEPENDENT.contains(&&call.name[..]))?;
    Some(format!(
        "{} depends on the order in which rows arrive, which is defined only within a partition. \
         Its result can therefore differ from that of a SELECT.",
        call.name
    ))
}

/// Names a column in which a format cannot tell NULL from an empty value.
fn format_warning<'c>(
    sink: &Source,
    format: FormatKind,
    mut columns: impl Iterator<Item = &'c Column>,
) -> Option<String> {
    let column = columns.find(|column| match format {
        FormatKind::Delimited => matches!(column.kind, SqlType::String | SqlType::Bytes),
        // Only a view that keeps the encoding of release 0.4.0 writes such a NULL as empty.
        FormatKind::Protobuf | FormatKind::ProtobufNosr if !sink.has_exact_names => {
            matches!(column.kind, SqlType::Array(..) | SqlType::Map(..))
        }
        _ => false,
    })?;
    Some(format!(
        "The format {format} cannot tell NULL from an empty value in the column {}, so the view \
         can differ from its query. JSON and AVRO keep both.",
        column.name
    ))
}

fn null_key_warning(sink: &Source) -> Option<String> {
    let is_lossy = sink.kind == SourceKind::Table && sink.format.is_key_unwrapped;
    is_lossy.then(|| {
        format!(
            "The key format {} cannot hold a key that is NULL. Such rows are dropped and counted. \
             To keep them, use KEY_FORMAT='JSON'.",
            sink.format.key.kind
        )
    })
}
