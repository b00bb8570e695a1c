//! Describes a physical plan, for `EXPLAIN` and for checking that stored state still fits.

use std::fmt;

use super::physical::{Action, PhysicalPlan, Stage, StepId, StepState};
use crate::parser::syntax::{JoinType, SourceKind, WindowKind};
use crate::plan::Columns;
use crate::standard::plan::{Aggregate, Join, Node, Operation, Plan, Rank, Scalar, SortKey};

impl PhysicalPlan {
    /// Returns the numbers, formats, column types and partitioning of all that the query stores or
    /// shuffles. Stored plans have a hash of this text, so it has no names or other wording.
    pub fn state_layout(&self) -> String {
        let types = |id: &StepId| list(self.steps[*id].columns.iter().map(|(_, kind)| kind));
        let mut lines = vec![format!("tasks {}", self.partitions)];
        for (number, shuffle) in self.shuffles.iter().enumerate() {
            let key = shuffle.key.as_ref().map_or_else(|| "-".to_owned(), list);
            lines.push(format!("shuffle {number} ({}) by ({key})", types(&shuffle.sender)));
        }
        for (id, step) in self.steps.iter().enumerate() {
            if let Some(StepState { namespace, format, .. }) = &step.state {
                let inputs = list(step.inputs.iter().map(|input| format!("({})", types(input))));
                lines.push(format!("state {namespace} {format} {inputs} -> ({})", types(&id)));
            }
        }
        lines.join("\n")
    }

    fn write_stage(&self, f: &mut fmt::Formatter<'_>, stage: Stage, title: &str) -> fmt::Result {
        let mut previous = None;
        for (id, step) in self.steps.iter().enumerate().filter(|(_, step)| step.stage == stage) {
            if previous.is_none() {
                writeln!(f, "{title}:")?;
            }
            write!(f, "{:4}. {}", id + 1, step.description)?;
            let follows = step.inputs == previous.as_slice() || step.inputs.is_empty();
            if !follows || matches!(step.action, Action::Receive) {
                write!(f, " [from {}]", list(step.inputs.iter().map(|input| input + 1)))?;
            }
            writeln!(f)?;
            if let Some(state) = &step.state {
                writeln!(f, "      State: {}", state.description)?;
            }
            previous = Some(id);
        }
        Ok(())
    }
}

impl fmt::Display for PhysicalPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, topic) in self.topics.iter().enumerate() {
            let title = format!("In one task per partition of {topic}");
            self.write_stage(f, Stage::Source(index), &title)?;
        }
        match self.partitions {
            1 => self.write_stage(f, Stage::Main, "In one task"),
            count => self.write_stage(f, Stage::Main, &format!("In {count} tasks")),
        }
    }
}

/// Returns the [`StepState::format`] for a stateful node: its operator and the columns in its keys.
pub(super) fn state_format(node: &Node) -> String {
    match &node.operation {
        Operation::Aggregate(Aggregate { groups, calls, .. }) => {
            let calls = calls.iter().map(|call| format!("{} {:?}", call.name, call.arguments));
            format!("aggregate {groups:?} {}", list(calls))
        }
        Operation::Join(join) => format!("join {:?} {:?}", join.left_keys, join.right_keys),
        Operation::Lookup(join) => format!("lookup {:?}", join.right_keys),
        Operation::Rank(Rank { partition, order, .. }) => {
            format!("rank {partition:?} {}", list(order.iter().map(|key| key.column)))
        }
        _ => unreachable!("the operation has no state"),
    }
}

/// Describes a node's operation.
pub(super) fn describe(plan: &Plan, node: &Node) -> String {
    let input = |index: usize| &plan.nodes[node.inputs[index]].columns;
    match &node.operation {
        Operation::Scan(scan) => {
            let columns = list(node.columns.iter().map(|(name, _)| name));
            format!("Read {} {} ({columns})", scan.source.kind.name(), scan.source.name)
        }
        Operation::SingleRow => "One row".to_owned(),
        Operation::Filter(condition) => format!("Filter {}", condition.text),
        Operation::Project(expressions) => {
            let item = |(Scalar { text, .. }, (name, _)): (&Scalar, &(String, _))| {
                if text == name { name.clone() } else { format!("{text} AS {name}") }
            };
            format!("Select {}", list(expressions.iter().zip(&node.columns).map(item)))
        }
        Operation::TableFunctions(_) => "Apply table functions".to_owned(),
        Operation::Union => "Union".to_owned(),
        Operation::Aggregate(aggregate) => describe_aggregate(aggregate, input(0)),
        Operation::Join(join) => describe_join(join, "join", input(0), input(1)),
        Operation::Lookup(join) => describe_join(join, "lookup join", input(0), input(1)),
        Operation::Rank(rank) => describe_rank(rank, input(0)),
    }
}

/// Describes what the operator for a node stores.
pub(super) fn describe_state(plan: &Plan, node: &Node) -> &'static str {
    let reads_table = plan.nodes[node.inputs[0]].kind == SourceKind::Table;
    match &node.operation {
        Operation::Aggregate(aggregate) => {
            let keeps_values = aggregate.calls.iter().any(|call| {
                call.is_distinct || reads_table && matches!(&call.name[..], "MIN" | "MAX")
            });
            if keeps_values {
                "one entry per group, and the group's distinct values"
            } else {
                "one entry per group"
            }
        }
        Operation::Lookup(_) => {
            "the table's rows, with the versions that the stream may still need"
        }
        Operation::Rank(_) if !reads_table => "the top rows of each partition",
        _ => "all input rows",
    }
}

fn describe_aggregate(aggregate: &Aggregate, input: &Columns) -> String {
    let groups = column_names(input, &aggregate.groups);
    let calls = list(aggregate.calls.iter().map(|call| &call.text));
    let window = match aggregate.window.map(|window| window.kind) {
        None => String::new(),
        Some(WindowKind::Tumbling(size)) => format!(" in windows of {size} ms"),
        Some(WindowKind::Hopping(size, hop)) => format!(" in windows of {size} ms every {hop} ms"),
        Some(WindowKind::Session(gap)) => format!(" in sessions with a gap of {gap} ms"),
    };
    if aggregate.calls.is_empty() {
        format!("Distinct {groups}{window}")
    } else {
        format!("Aggregate {calls} by {groups}{window}")
    }
}

fn describe_join(join: &Join, name: &str, left: &Columns, right: &Columns) -> String {
    let kind = match join.kind {
        JoinType::Inner => "Inner",
        JoinType::Left => "Left",
        JoinType::Right => "Right",
        JoinType::Full => "Full",
    };
    let pairs = join.left_keys.iter().zip(&join.right_keys);
    let terms: Vec<_> = pairs
        .map(|(one, other)| format!("{} = {}", left[*one].0, right[*other].0))
        .chain(join.condition.iter().map(|condition| condition.text.clone()))
        .collect();
    format!("{kind} {name} on {}", terms.join(" AND "))
}

fn describe_rank(rank: &Rank, input: &Columns) -> String {
    let sort_key = |key: &SortKey| {
        format!("{}{}", input[key.column].0, if key.is_descending { " DESC" } else { "" })
    };
    let order = list(rank.order.iter().map(sort_key));
    let partition = column_names(input, &rank.partition);
    match rank.limit {
        usize::MAX => format!("Number the rows of each {partition} by {order}"),
        limit => format!("Top {limit} of each {partition} by {order}"),
    }
}

/// Lists the names of some columns in parentheses.
pub(super) fn column_names(columns: &Columns, indexes: &[usize]) -> String {
    format!("({})", list(indexes.iter().map(|index| &columns[*index].0)))
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}
