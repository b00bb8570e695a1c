//! Describes a physical plan, for `EXPLAIN` and for checking that stored state still fits.

use std::fmt;

use super::physical::{Action, PhysicalPlan, Stage, StepId, StepState};
use crate::parser::syntax::{JoinType, SourceKind, WindowKind};
use crate::standard::plan::{
    Aggregate, Band, Frame, Join, JoinOutput, Node, Operation, Over, OverCall, Plan, Rank, Scalar,
    SortKey, TimeBounds, Windowing,
};
use crate::types::Columns;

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
            if let Some(term) = &step.term {
                term.to_string().lines().skip(1).try_for_each(|line| writeln!(f, "    {line}"))?;
            }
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
    let rank_format = |name: &str, Rank { partition, order, .. }: &Rank| {
        format!("{name} {partition:?} {}", list(order.iter().map(|key| key.column)))
    };
    let prefix = |join: &Join| match (join.output, &join.condition) {
        (JoinOutput::Pairs, _) => "",
        (_, None) => "semi ",
        (_, Some(_)) => "conditional semi ",
    };
    match &node.operation {
        Operation::Aggregate(Aggregate { groups, calls, .. }) => {
            let calls = calls.iter().map(|call| format!("{} {:?}", call.name, call.arguments));
            format!("aggregate {groups:?} {}", list(calls))
        }
        Operation::Join(join) => {
            let band =
                join.band.map_or_else(String::new, |band| format!(" band {:?}", band.columns));
            format!("{}join {:?} {:?}{band}", prefix(join), join.left_keys, join.right_keys)
        }
        Operation::Lookup(join, _) => format!("{}lookup {:?}", prefix(join), join.right_keys),
        Operation::IntervalJoin(join, TimeBounds { left, right, .. }) => {
            let times = [left.column, right.column];
            format!(
                "{}interval join {:?} {:?} {times:?}",
                prefix(join),
                join.left_keys,
                join.right_keys
            )
        }
        Operation::Rank(rank) => rank_format("rank", rank),
        Operation::WindowRank(rank, _) => rank_format("window rank", rank),
        Operation::FirstRow(rank, _) => rank_format("first row", rank),
        Operation::AssignWindows { partition, .. } => format!("sessions {partition:?}"),
        Operation::Over(Over { partition, time, .. }) => {
            format!("over {partition:?} {}", time.column)
        }
        Operation::Analytic(analytic) => format!("analytic {:?}", analytic.partition),
        Operation::ClockFilter(_) => "clock".to_owned(),
        Operation::NumberCopies => "numbered copies".to_owned(),
        Operation::SpreadCopies => "copies".to_owned(),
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
        Operation::ClockFilter(conditions) => {
            let texts: Vec<_> = conditions.iter().map(|condition| &condition.text[..]).collect();
            format!("Keep rows while {}", texts.join(" AND "))
        }
        Operation::Project(expressions) => {
            let item = |(Scalar { text, .. }, (name, _)): (&Scalar, &(String, _))| {
                if text == name { name.clone() } else { format!("{text} AS {name}") }
            };
            format!("Select {}", list(expressions.iter().zip(&node.columns).map(item)))
        }
        Operation::TableFunctions(_) => "Apply table functions".to_owned(),
        Operation::Union => "Union".to_owned(),
        Operation::Recursion(recursion) => {
            let rows = if recursion.is_all { "rows" } else { "distinct rows" };
            format!("Repeat these steps while they add {rows}")
        }
        Operation::TermInput(index) => {
            let columns = list(node.columns.iter().map(|(name, _)| name));
            match index {
                0 => format!("Read the newest rows ({columns})"),
                _ => format!("Read input {} ({columns})", index + 1),
            }
        }
        Operation::NumberCopies => "Give each copy of a row a key".to_owned(),
        Operation::SpreadCopies => "Limit the copies of a row per transaction".to_owned(),
        Operation::Aggregate(aggregate) => describe_aggregate(aggregate, input(0)),
        Operation::Join(join) => describe_join(join, "join", input(0), input(1)),
        Operation::Lookup(join, _) => describe_join(join, "lookup join", input(0), input(1)),
        Operation::IntervalJoin(join, TimeBounds { left, right, lower_ms, upper_ms }) => format!(
            "{} AND {} - {} BETWEEN {lower_ms} ms AND {upper_ms} ms",
            describe_join(join, "interval join", input(0), input(1)),
            input(1)[right.column].0,
            input(0)[left.column].0,
        ),
        Operation::Rank(rank) => describe_rank(rank, input(0)),
        Operation::WindowRank(rank, _) | Operation::FirstRow(rank, _) => {
            format!("{}, at the watermark", describe_rank(rank, input(0)))
        }
        Operation::AssignWindows { windows, .. } => {
            format!(
                "Assign {} to {}",
                input(0)[windows.time.column].0,
                describe_windows(windows.kind)
            )
        }
        Operation::Over(over) => describe_over(over, input(0)),
        Operation::Analytic(analytic) => format!(
            "Compute {} for each {} by {}",
            list(analytic.calls.iter().map(|call| &call.text)),
            column_names(input(0), &analytic.partition),
            describe_order(&analytic.order, input(0)),
        ),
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
            match (aggregate.window.is_some(), keeps_values) {
                (false, false) => "one entry per group",
                (false, true) => "one entry per group, and the group's distinct values",
                (true, false) => "one entry per group and open window",
                (true, true) => "one entry per group and open window, and its distinct values",
            }
        }
        Operation::IntervalJoin(..) => "the rows that can still be matched",
        Operation::AssignWindows { .. } => "the rows of open sessions",
        Operation::WindowRank(..) => "the candidates of open windows",
        Operation::FirstRow(..) => {
            "one entry per partition, which never expires, and rows that wait for the watermark"
        }
        Operation::Over(_) => "each partition's frames, and rows that wait for the watermark",
        Operation::Lookup(..) => {
            "the table's rows, with the versions that the stream may still need"
        }
        Operation::Rank(_) if !reads_table => "the top rows of each partition",
        Operation::ClockFilter(_) => "the rows that have yet to enter or leave",
        Operation::NumberCopies => "one count per distinct row",
        Operation::SpreadCopies => "the rows whose copies are being written",
        _ => "all input rows",
    }
}

fn describe_aggregate(aggregate: &Aggregate, input: &Columns) -> String {
    let groups = column_names(input, &aggregate.groups);
    let calls = list(aggregate.calls.iter().map(|call| &call.text));
    let window = match aggregate.window {
        None => String::new(),
        Some(Windowing::Clause { clause, .. }) => format!(" in {}", describe_windows(clause.kind)),
        Some(Windowing::Function(windows)) => {
            format!(" in {}, at the watermark", describe_windows(windows.kind))
        }
        Some(Windowing::Bounds(_)) => ", at the watermark".to_owned(),
    };
    if aggregate.calls.is_empty() {
        format!("Distinct {groups}{window}")
    } else {
        format!("Aggregate {calls} by {groups}{window}")
    }
}

fn describe_windows(kind: WindowKind) -> String {
    match kind {
        WindowKind::Tumbling(size) => format!("windows of {size} ms"),
        WindowKind::Hopping(size, hop) => format!("windows of {size} ms every {hop} ms"),
        WindowKind::Session(gap) => format!("sessions with a gap of {gap} ms"),
    }
}

fn describe_over(over: &Over, input: &Columns) -> String {
    let calls = over.calls.iter().map(|call| match call {
        OverCall::Lag { value, offset, .. } => format!("LAG({}, {offset})", input[*value].0),
        OverCall::Aggregate(call, Frame::Rows(Some(rows))) => {
            format!("{} from {rows} rows earlier", call.text)
        }
        OverCall::Aggregate(call, Frame::Range(Some(range_ms))) => {
            format!("{} from {range_ms} ms earlier", call.text)
        }
        OverCall::Aggregate(call, _) => format!("running {}", call.text),
    });
    let partition = column_names(input, &over.partition);
    format!("Compute {} for each {partition} by {}", list(calls), input[over.time.column].0)
}

fn describe_join(join: &Join, name: &str, left: &Columns, right: &Columns) -> String {
    let kind = match (join.output, join.kind) {
        (JoinOutput::Matched, _) => "Semi",
        (JoinOutput::Unmatched, _) => "Anti",
        (JoinOutput::Pairs, JoinType::Inner) => "Inner",
        (JoinOutput::Pairs, JoinType::Left) => "Left",
        (JoinOutput::Pairs, JoinType::Right) => "Right",
        (JoinOutput::Pairs, JoinType::Full) => "Full",
    };
    let pairs = join.left_keys.iter().zip(&join.right_keys);
    let terms: Vec<_> = pairs
        .map(|(one, other)| format!("{} = {}", left[*one].0, right[*other].0))
        .chain(join.condition.iter().map(|condition| condition.text.clone()))
        .collect();
    let band =
        join.band.map_or_else(String::new, |Band { columns: [one, other], lower, upper }| {
            format!(", searching {} - {} from {lower} to {upper}", right[other].0, left[one].0)
        });
    if terms.is_empty() {
        return format!("{kind} {name} of all pairs{band}");
    }
    format!("{kind} {name} on {}{band}", terms.join(" AND "))
}

fn describe_order(order: &[SortKey], input: &Columns) -> String {
    let sort_key = |key: &SortKey| {
        let words = match (key.is_descending, key.has_highest_nulls) {
            (false, true) => "",
            (false, false) => " NULLS FIRST",
            (true, true) => " DESC",
            (true, false) => " DESC NULLS LAST",
        };
        format!("{}{words}", input[key.column].0)
    };
    list(order.iter().map(sort_key))
}

fn describe_rank(rank: &Rank, input: &Columns) -> String {
    let order = describe_order(&rank.order, input);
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
