//! Turns a logical plan into a physical one, with a shuffle wherever rows are in the wrong task.
//!
//! A stored query is planned again at every start, and finds its state and its shuffled rows by
//! the numbers assigned here. A change to these decisions therefore needs a new plan version.

mod steps;

use std::sync::Arc;

use super::distribution::{ResultPartitioner, TrackedKey};
use super::explain::column_names;
use super::operator::OperatorFactory;
use super::operators::{
    aggregate, analytic, clock_filter, copies, first_row, hash_join, interval_join, join, latest,
    lookup, once, over, rank, recursion, stateless, upserts, window_rank, windows,
};
use super::physical::{Action, Content, PhysicalPlan, Stage, StepId};
use super::{WATERMARK_DELAY, WATERMARK_IDLE, number_setting};
use crate::error::{Result, refuse};
use crate::expression::{Settings, failing_if_too_large};
use crate::parser::syntax::{JoinType, SourceKind};
use crate::plan::TABLE_FIRST;
use crate::planner::TableFunctionCall;
use crate::standard::plan::{
    Aggregate, ClockCondition, Join, JoinOutput, Node, NodeId, Operation, Plan, QueryForm,
    QueryMode, Rank, Recursion, Scalar, Scan, TimeBounds, Windows,
};
use crate::types::{Columns, SqlType};

const DEFAULT_DELAY_MS: i64 = 1000;
const DEFAULT_IDLE_MS: i64 = 10_000;
/// Keeps the numbers of shuffles and namespaces well within their two bytes.
const NODES_MAX: usize = 10_000;

/// Where a relation's rows are.
#[derive(Clone)]
struct Placed {
    step: StepId,
    content: Content,
    /// The values whose hash chooses a row's task.
    partitioning: TrackedKey,
    /// A key that never has two rows, not even between a change and the next.
    unique_key: TrackedKey,
}

struct Placement<'a> {
    plan: &'a Plan,
    physical: PhysicalPlan,
    /// The result for each logical node so far.
    placed: Vec<Placed>,
    namespaces: u16,
    /// Whether lookup joins read their tables as of each row's time.
    keeps_history: bool,
    /// Whether such a join depends on the operators that are being added.
    is_time_ordered: bool,
}

pub(super) fn place(plan: &Plan, partitions: i32, settings: &Settings) -> Result<PhysicalPlan> {
    if plan.nodes.len() > NODES_MAX {
        refuse!("The query has more than {NODES_MAX} steps. Split it into several statements.");
    }
    let partitions = if plan.mode == QueryMode::Persistent { partitions.max(1) } else { 1 };
    let physical = PhysicalPlan {
        steps: Vec::new(),
        shuffles: Vec::new(),
        topics: Vec::new(),
        partitions,
        idle_ms: number_setting(settings, WATERMARK_IDLE, DEFAULT_IDLE_MS)?,
        declared_idle_ms: number_setting(settings, WATERMARK_IDLE, -1)?,
        delay_ms: delay_ms(plan, settings)?,
        form: plan.form,
        skipped_times: plan.skipped_times,
        fails_rows: plan.fails_rows,
        limits_rows: true,
        result_partitioner: ResultPartitioner {
            partitions,
            positions: Vec::new(),
            columns: Vec::new(),
        },
    };
    let keeps_history =
        !settings.get(TABLE_FIRST).is_some_and(|on| on.eq_ignore_ascii_case("true"));
    Ok(add_steps(plan, physical, keeps_history))
}

/// Completes a physical plan that has only its settings.
fn add_steps(plan: &Plan, physical: PhysicalPlan, keeps_history: bool) -> PhysicalPlan {
    let mut placement = Placement {
        plan,
        physical,
        placed: Vec::new(),
        namespaces: 0,
        keeps_history,
        is_time_ordered: false,
    };
    for (id, is_looked_up) in looked_up_nodes(plan).into_iter().enumerate() {
        let is_table = plan.nodes[id].kind == SourceKind::Table;
        placement.is_time_ordered = is_looked_up && is_table && placement.keeps_history;
        let placed = placement.node(id);
        placement.placed.push(placed);
    }
    placement.is_time_ordered = false;
    placement.output();

    let mut physical = placement.physical;
    let timed = (0..physical.steps.len()).filter(|id| physical.steps[*id].needs_progress);
    let needs_progress = physical.leads_to(timed);
    for (step, needs_progress) in physical.steps.iter_mut().zip(needs_progress) {
        step.needs_progress = needs_progress;
    }
    physical
}

/// Returns the watermark delay. A window applies its `GRACE PERIOD` itself, so it needs no delay, but
/// the operations before it do.
fn delay_ms(plan: &Plan, settings: &Settings) -> Result<i64> {
    let timed_nodes = plan.nodes.iter().filter(|node| node.operation.uses_watermark()).count();
    match (plan.join_grace_ms, plan.window.and_then(|window| window.grace)) {
        (Some(grace_ms), _) => Ok(grace_ms),
        (None, Some(_)) if timed_nodes == 1 => Ok(0),
        _ => number_setting(settings, WATERMARK_DELAY, DEFAULT_DELAY_MS),
    }
}

/// Returns, for each node, whether it leads to the table of a lookup join.
fn looked_up_nodes(plan: &Plan) -> Vec<bool> {
    let mut is_looked_up = vec![false; plan.nodes.len()];
    for (id, node) in plan.nodes.iter().enumerate().rev() {
        for (index, input) in node.inputs.iter().enumerate() {
            let is_table = index == 1 && matches!(node.operation, Operation::Lookup(..));
            is_looked_up[*input] |= is_looked_up[id] || is_table;
        }
    }
    is_looked_up
}

impl<'a> Placement<'a> {
    fn node(&mut self, id: NodeId) -> Placed {
        let node = &self.plan.nodes[id];
        match &node.operation {
            Operation::Scan(scan) => self.scan(id, scan),
            Operation::SingleRow => self.single_row(node),
            Operation::NumberCopies | Operation::SpreadCopies => self.copies(node),
            Operation::Filter(condition) => {
                let (_, input) = self.input(node, 0);
                let action = Action::Run(stateless::filter(condition));
                Placed { step: self.add_node(node, action, &[input.step]).step, ..input }
            }
            Operation::ClockFilter(conditions) => self.clock_filter(node, conditions),
            Operation::Project(expressions) => {
                self.project(node, expressions, id + 1 == self.plan.nodes.len())
            }
            Operation::TableFunctions(calls) => self.table_functions(node, calls),
            Operation::Union => self.union(node),
            Operation::Recursion(recursion) => self.recursion(node, recursion),
            Operation::TermInput(index) => self.add_node(node, Action::TermInput(*index), &[]),
            Operation::Aggregate(aggregate) => self.aggregate(node, aggregate),
            Operation::Join(join) => self.join(node, join),
            Operation::Lookup(join, lag_ms) => self.lookup(node, join, *lag_ms),
            Operation::IntervalJoin(join, bounds) => self.interval_join(node, join, *bounds),
            Operation::Rank(rank) => self.rank(node, rank),
            Operation::AssignWindows { windows, partition } => {
                self.assign_windows(node, *windows, partition)
            }
            Operation::WindowRank(rank, time) => self.per_partition(node, &rank.partition, |_| {
                window_rank::window_rank(rank, *time, node)
            }),
            Operation::FirstRow(rank, time) => self
                .per_partition(node, &rank.partition, |_| first_row::first_row(rank, *time, node)),
            Operation::Over(spec) => {
                self.per_partition(node, &spec.partition, |input| over::over(spec, input, node))
            }
            Operation::Analytic(spec) => {
                let operator = match self.plan.mode {
                    QueryMode::OneTime => analytic::analytic,
                    QueryMode::Persistent | QueryMode::Push => analytic::changing_partitions,
                };
                self.per_partition(node, &spec.partition, |input| operator(spec, input, node))
            }
        }
    }

    fn single_row(&mut self, node: &Node) -> Placed {
        let row = self.add_node(node, Action::SingleRow, &[]);
        if self.plan.mode == QueryMode::OneTime {
            return row;
        }
        let description = "Keep the row of the first start".to_owned();
        let step = self.add(Action::Run(once::once()), &[row.step], &node.columns, description);
        self.add_state(step, "once".to_owned(), "one entry");
        Placed { step, partitioning: TrackedKey::new([]), ..row }
    }

    fn copies(&mut self, node: &Node) -> Placed {
        let (input_node, mut input) = self.input(node, 0);
        let all: Vec<_> = (0..input_node.columns.len()).collect();
        if node.kind == SourceKind::Table {
            input = self.group_by(input, &all);
        }
        let placed = self.add_stateful(node, copies::copies(node), &[input.step]);
        // Equal keys are in the same task, and no query looks up such a key.
        let key = TrackedKey::new([all.len()]);
        Placed { partitioning: key.clone(), unique_key: key, ..placed }
    }

    fn clock_filter(&mut self, node: &Node, conditions: &[ClockCondition]) -> Placed {
        let (input_node, mut input) = self.input(node, 0);
        // Any task will do, because a retraction is always in the task that has added the row.
        if self.stage(&input) != Stage::Main {
            input = self.shuffle(&input, None, None);
        }
        let operator = clock_filter::clock_filter(conditions, node);
        let placed = self.add_stateful(node, operator, &[input.step]);
        let step = &mut self.physical.steps[placed.step];
        step.uses_clock = true;
        step.retracts = input_node.kind == SourceKind::Table;
        Placed { partitioning: input.partitioning, unique_key: input.unique_key, ..placed }
    }

    fn table_functions(&mut self, node: &Node, calls: &[TableFunctionCall]) -> Placed {
        let mut calls = calls.to_vec();
        if self.plan.mode == QueryMode::OneTime && !self.plan.fails_rows {
            // An array that is too large would be NULL, and its rows would be missing.
            for argument in calls.iter_mut().flat_map(|call| &mut call.arguments) {
                *argument = failing_if_too_large(argument);
            }
        }
        let (_, input) = self.input(node, 0);
        let action = Action::Run(stateless::table_functions(&calls, &node.columns));
        let placed = self.add_node(node, action, &[input.step]);
        Placed { partitioning: input.partitioning, ..placed }
    }

    fn scan(&mut self, id: NodeId, scan: &Scan) -> Placed {
        let node = &self.plan.nodes[id];
        let topics = &mut self.physical.topics;
        let topic = &scan.source.format.topic;
        let index = topics.iter().position(|known| known == topic).unwrap_or_else(|| {
            topics.push(topic.clone());
            topics.len() - 1
        });
        let records = self.add_node(node, Action::Scan(scan.clone()), &[]);
        if self.plan.mode == QueryMode::Persistent {
            self.physical.steps[records.step].stage = Stage::Source(index);
        }
        if scan.source.kind == SourceKind::Stream {
            return records;
        }
        let key = node.key.as_ref().expect("a table's scan includes its key");
        let mut stored = node.clone();
        if self.plan.fails_rows {
            stored.columns.push(("FAILURE".to_owned(), SqlType::String));
            self.physical.steps[records.step].columns.clone_from(&stored.columns);
        }
        let records = self.group_by(Placed { content: Content::Upserts, ..records }, key);
        let filter =
            match self.plan.only_reader(id).map(|reader| &self.plan.nodes[reader].operation) {
                Some(Operation::Filter(condition)) => Some(condition.typed.clone()),
                _ => None,
            };
        let action = Action::Run(latest::latest(&stored, self.plan.mode, filter));
        let description = format!("Latest row by {}", column_names(&node.columns, key));
        let step = self.add(action, &[records.step], &node.columns, description);
        self.add_state(step, format!("latest {key:?}"), "one row per key");
        self.physical.steps[step].retracts = node.kind == SourceKind::Table;
        let unique_key = TrackedKey::new(key.iter().copied());
        Placed { step, content: Content::Changes, unique_key, ..records }
    }

    fn project(&mut self, node: &Node, expressions: &[Scalar], is_result: bool) -> Placed {
        let (input_node, mut input) = self.input(node, 0);
        // The last projection may call volatile functions, whose values cannot be retracted, so
        // the rows are made unique before it.
        if let Some(key) = self.result_key().filter(|_| is_result) {
            let parts = key.iter().map(|column| &expressions[*column].typed);
            let variable = parts.filter(|part| !part.used_columns.is_empty());
            if let Some(key) = variable.map(|part| part.as_column()).collect::<Option<Vec<_>>>() {
                input = self.unique_by(input_node, input, &key, Self::group_by);
            }
        }
        Placed {
            partitioning: input.partitioning.project(expressions),
            unique_key: input.unique_key.project(expressions),
            ..self.add_node(node, Action::Run(stateless::project(expressions)), &[input.step])
        }
    }

    fn union(&mut self, node: &Node) -> Placed {
        let inputs: Vec<_> = node.inputs.iter().map(|input| self.placed[*input].clone()).collect();
        let is_one_stage = inputs.iter().all(|input| self.stage(input) == self.stage(&inputs[0]));
        let mut steps = Vec::new();
        for input in inputs {
            let stays = is_one_stage || self.stage(&input) == Stage::Main;
            steps.push(if stays { input.step } else { self.shuffle(&input, None, None).step });
        }
        self.add_node(node, Action::Union, &steps)
    }

    fn recursion(&mut self, node: &Node, spec: &Recursion) -> Placed {
        let logical = Plan { nodes: spec.term.clone(), ..self.plan.clone() };
        let empty = PhysicalPlan { steps: Vec::new(), topics: Vec::new(), ..self.physical.clone() };
        let term = Arc::new(add_steps(&logical, empty, self.keeps_history));
        let inputs: Vec<_> = node.inputs.iter().map(|input| self.placed[*input].step).collect();
        let operator = recursion::recursion(Arc::clone(&term), inputs.len(), spec.is_all);
        let placed = self.add_node(node, Action::Run(operator), &inputs);
        self.physical.steps[placed.step].term = Some(term);
        placed
    }

    fn aggregate(&mut self, node: &Node, spec: &Aggregate) -> Placed {
        let (input_node, mut input) = self.input(node, 0);
        let can_combine = self.can_combine(&input, &spec.groups);
        let phases = can_combine.then(|| aggregate::two_phase(spec, input_node, node)).flatten();
        let (groups, operator) = match phases {
            Some(phases) => {
                let action = Action::Run(phases.partial);
                let description = "Combine rows of the same group".to_owned();
                input.step = self.add(action, &[input.step], &phases.columns, description);
                input.partitioning = TrackedKey::unknown();
                ((0..spec.groups.len()).collect(), phases.merge)
            }
            None => {
                (spec.groups.clone(), aggregate::single(spec, input_node, node, self.plan.mode))
            }
        };
        let input = self.group_by(input, &groups);
        let mut inputs = vec![input.step];
        if groups.is_empty() && spec.window.is_none() && self.plan.mode != QueryMode::OneTime {
            inputs.push(if self.plan.form == QueryForm::Relational {
                self.add(Action::SingleRow, &[], &Columns::new(), "Signal the start".to_owned())
            } else {
                self.first_records(input.step)
            });
        }
        let placed = self.add_stateful(node, operator, &inputs);
        let bounds = groups.len() + spec.calls.len()..node.columns.len();
        let positions = input.partitioning.positions_in(&groups);
        Placed {
            partitioning: positions.map_or_else(TrackedKey::unknown, TrackedKey::new),
            unique_key: TrackedKey::new((0..groups.len()).chain(bounds)),
            ..placed
        }
    }

    /// Returns a step that signals, in one task, that a source of `step` has had a record. An
    /// aggregate without `GROUP BY` has a row from then on, even if no row passes its filters.
    fn first_records(&mut self, step: StepId) -> StepId {
        let mut signals = Vec::new();
        for (id, is_upstream) in self.physical.leads_to([step]).into_iter().enumerate() {
            if is_upstream && matches!(self.physical.steps[id].action, Action::Scan(_)) {
                let action = Action::Run(stateless::first_row());
                let description = "Signal the first record".to_owned();
                let signal = Placed {
                    step: self.add(action, &[id], &Columns::new(), description),
                    content: Content::Appends,
                    partitioning: TrackedKey::unknown(),
                    unique_key: TrackedKey::unknown(),
                };
                signals.push(self.group_by(signal, &[]).step);
            }
        }
        match signals[..] {
            [only] => only,
            _ => self.add(Action::Union, &signals, &Columns::new(), "Union".to_owned()),
        }
    }

    fn join(&mut self, node: &Node, spec: &Join) -> Placed {
        let (left_node, left) = self.input(node, 0);
        let (right_node, right) = self.input(node, 1);
        let left = self.partition_by(left, &spec.left_keys);
        let right = self.partition_by(right, &spec.right_keys);
        // In time order, all results for one time must be emitted before the next time starts.
        let can_resume = self.plan.mode == QueryMode::Persistent && !self.is_time_ordered;
        let budget = can_resume.then_some(join::BUDGET);
        let operator = match self.plan.mode {
            QueryMode::OneTime => hash_join::hash_join(spec, left_node, right_node),
            _ => join::join(spec, left_node, right_node, node, budget),
        };
        let placed = self.add_stateful(node, operator, &[left.step, right.step]);
        Placed { partitioning: join_partitioning(spec, left_node), ..placed }
    }

    fn interval_join(&mut self, node: &Node, spec: &Join, bounds: TimeBounds) -> Placed {
        let (left_node, left) = self.input(node, 0);
        let (_, right) = self.input(node, 1);
        let left = self.partition_by(left, &spec.left_keys);
        let right = self.partition_by(right, &spec.right_keys);
        let operator = interval_join::interval_join(spec, bounds, node, self.plan);
        let placed = self.add_stateful(node, operator, &[left.step, right.step]);
        Placed { partitioning: join_partitioning(spec, left_node), ..placed }
    }

    fn lookup(&mut self, node: &Node, spec: &Join, lag_ms: i64) -> Placed {
        let (stream_node, stream) = self.input(node, 0);
        let (table_node, table) = self.input(node, 1);
        let lag_ms = self.follows_watermark(stream.step).then_some(lag_ms);
        self.is_time_ordered = self.keeps_history;
        let (table, operator) = if spec.output == JoinOutput::Pairs {
            let table = self.unique_by(table_node, table, &spec.right_keys, Self::partition_by);
            (table, lookup::lookup(spec, node, self.keeps_history, lag_ms))
        } else {
            let table = self.partition_by(table, &spec.right_keys);
            (table, lookup::exists(spec, stream_node, self.keeps_history, lag_ms))
        };
        self.is_time_ordered = false;
        let stream = self.shuffle(&stream, Some(&spec.left_keys), Some(table.step));
        let placed = self.add_stateful(node, operator, &[stream.step, table.step]);
        let step = &mut self.physical.steps[placed.step];
        step.needs_progress = true;
        step.follows_first_input = true;
        Placed { partitioning: join_partitioning(spec, stream_node), ..placed }
    }

    fn rank(&mut self, node: &Node, spec: &Rank) -> Placed {
        let (input_node, mut input) = self.input(node, 0);
        if self.can_combine(&input, &spec.partition) {
            let action = Action::Run(rank::candidates(spec));
            let description = "Keep the top rows of each batch".to_owned();
            input.step = self.add(action, &[input.step], &input_node.columns, description);
        }
        let input = self.group_by(input, &spec.partition);
        let placed = self.add_stateful(node, rank::rank(spec, input_node, node), &[input.step]);
        let partition = spec.partition.iter().copied();
        let unique_key = if spec.limit <= 1 {
            TrackedKey::new(partition)
        } else if spec.has_number {
            TrackedKey::new(partition.chain([input_node.columns.len()]))
        } else {
            TrackedKey::unknown()
        };
        Placed { partitioning: input.partitioning, unique_key, ..placed }
    }

    fn assign_windows(&mut self, node: &Node, spec: Windows, partition: &[usize]) -> Placed {
        let operator = windows::assign(spec, partition, node);
        if node.operation.uses_watermark() {
            return self.per_partition(node, partition, |_| operator);
        }
        let (_, input) = self.input(node, 0);
        let placed = self.add_node(node, Action::Run(operator), &[input.step]);
        Placed { partitioning: input.partitioning, ..placed }
    }

    /// Adds a stateful operator that needs all rows of a partition, and keeps its input's columns.
    fn per_partition(
        &mut self,
        node: &Node,
        partition: &[usize],
        operator: impl FnOnce(&Node) -> OperatorFactory,
    ) -> Placed {
        let (input_node, input) = self.input(node, 0);
        let input = self.group_by(input, partition);
        let placed = self.add_stateful(node, operator(input_node), &[input.step]);
        Placed { partitioning: input.partitioning, ..placed }
    }

    fn output(&mut self) {
        let node = self.plan.result();
        let mut result = self.placed.pop().expect("a plan has at least one node");
        if let Some(key) = self.result_key() {
            result = self.unique_by(node, result, key, Self::group_by);
            let action = Action::Run(upserts::upserts(node, key));
            let description = format!("Upsert by {}", column_names(&node.columns, key));
            result.step = self.add(action, &[result.step], &node.columns, description);
            if self.physical.partitions > 1 {
                let partitioner = &mut self.physical.result_partitioner;
                partitioner.positions =
                    result.partitioning.positions_in(key).expect("the rows are grouped by key");
                let column = |position: &usize| node.columns[key[*position]].clone();
                partitioner.columns = partitioner.positions.iter().map(column).collect();
            }
        }
        let description = format!("Write the {}", node.kind.name());
        self.add(Action::Output, &[result.step], &node.columns, description);
    }

    /// Returns the result's key if the result is written as upserts.
    fn result_key(&self) -> Option<&'a [usize]> {
        let result = self.plan.result();
        let has_upserts = result.kind == SourceKind::Table && self.plan.mode != QueryMode::OneTime;
        has_upserts.then(|| result.key.as_deref().expect("a continuous table has a key"))
    }
}

/// Returns the partitioning of a join's output. Columns that may be padded do not describe it.
fn join_partitioning(join: &Join, left: &Node) -> TrackedKey {
    let right_keys = join.right_keys.iter().map(|column| left.columns.len() + column);
    match join.kind {
        JoinType::Inner if join.output == JoinOutput::Pairs => {
            TrackedKey::in_both(&join.left_keys, right_keys)
        }
        JoinType::Inner | JoinType::Left => TrackedKey::new(join.left_keys.iter().copied()),
        JoinType::Right => TrackedKey::new(right_keys),
        JoinType::Full => TrackedKey::unknown(),
    }
}
