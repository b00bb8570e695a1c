//! The physical plan: a query's operators, the stages that run them, and the shuffles in between.
//!
//! A persistent query has a stage for each source topic, with a task for each partition. These
//! stages keep no state, so the sources can have any partition counts, and can gain partitions. All
//! stateful operators share one more stage, whose number of tasks never changes. When two of them
//! need different partitioning, that stage sends rows to itself.

use std::sync::Arc;

use super::distribution::ResultPartitioner;
use super::operator::OperatorFactory;
use super::placement::place;
use crate::error::Result;
use crate::expression::Settings;
use crate::standard::plan::{Plan, QueryForm, Scan, SkippedTimes};
use crate::types::Columns;

/// An index into [`PhysicalPlan::steps`].
pub(super) type StepId = usize;

/// A query that is ready to run.
#[derive(Clone)]
pub(crate) struct PhysicalPlan {
    /// Inputs precede their readers. The last step is the output.
    pub(super) steps: Vec<Step>,
    pub(super) shuffles: Vec<Shuffle>,
    /// The source topics.
    pub(super) topics: Vec<String>,
    /// The number of tasks in the main stage.
    pub(super) partitions: i32,
    /// The value of [`WATERMARK_IDLE`](super::WATERMARK_IDLE).
    pub(super) idle_ms: i64,
    /// Replaces `idle_ms` for a stream with a `WATERMARK` clause, which is never idle by default.
    pub(super) declared_idle_ms: i64,
    pub(super) form: QueryForm,
    pub(super) skipped_times: SkippedTimes,
    /// See [`Plan::fails_rows`].
    pub(super) fails_rows: bool,
    /// The value of [`WATERMARK_DELAY`](super::WATERMARK_DELAY), unless a `GRACE PERIOD` replaces it.
    pub(super) delay_ms: i64,
    /// Whether an oversized row fails the query. A ksqlDB statement has no such limit.
    pub(super) limits_rows: bool,
    pub(super) result_partitioner: ResultPartitioner,
}

/// A group of steps that run in the same tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The stateless steps that follow the topic with this index in [`PhysicalPlan::topics`].
    Source(usize),
    /// All other steps. A push or one-time query has only this stage.
    Main,
}

#[derive(Clone)]
pub(super) struct Step {
    pub action: Action,
    pub stage: Stage,
    /// The input of a step that receives a shuffle is the step that sends it.
    pub inputs: Vec<StepId>,
    /// The steps that read this one, each with the index of that input.
    pub readers: Vec<(StepId, usize)>,
    pub columns: Columns,
    pub description: String,
    pub state: Option<StepState>,
    /// The plan that a recursion runs in each iteration.
    pub term: Option<Arc<PhysicalPlan>>,
    /// Whether the step's operator, or any later one, depends on the progress of its inputs.
    pub needs_progress: bool,
    /// Whether the step's operator depends on the watermark.
    pub uses_watermark: bool,
    /// Whether the step's output changes with the clock.
    pub uses_clock: bool,
    /// Whether only the first input causes output.
    pub follows_first_input: bool,
    /// Whether a row that fails in this step can be retracted.
    pub retracts: bool,
}

impl Step {
    /// Returns the inputs whose progress determines the step's progress.
    pub fn followed_inputs(&self) -> &[StepId] {
        if self.follows_first_input { &self.inputs[..1] } else { &self.inputs }
    }
}

#[derive(Clone)]
pub(super) enum Action {
    Scan(Scan),
    /// One row without columns. A continuous query gets it at every start, in the task for the
    /// empty key.
    SingleRow,
    /// In a recursive term, the rows of the recursion's input with this index.
    TermInput(usize),
    Run(OperatorFactory),
    /// Passes on the rows of all inputs.
    Union,
    /// Writes to the shuffle with this index.
    Send(usize),
    Receive,
    Output,
}

/// An operator's part of the store.
#[derive(Clone)]
pub(super) struct StepState {
    /// The prefix of the operator's keys in the store. The stage itself uses zero.
    pub namespace: u16,
    /// Identifies the encoding of the entries. Stored plans have a hash of this text.
    pub format: String,
    pub description: String,
}

/// Moves rows to the tasks of the main stage.
#[derive(Clone)]
pub(super) struct Shuffle {
    pub sender: StepId,
    pub receiver: StepId,
    /// The columns that choose the task. Without any choice, a sender always uses the same task.
    pub key: Option<Vec<usize>>,
    pub content: Content,
    /// For the stream of a lookup join, the table that its rows must not overtake. Such a shuffle
    /// has its own topic, in which the rows wait.
    pub waits_for: Option<StepId>,
}

/// The meaning of a shuffle's rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// New rows of a stream.
    Appends,
    /// The records of a source table. Reading them again has no lasting effect.
    Upserts,
    /// Insertions and retractions, each of which must take effect exactly once.
    Changes,
}

impl PhysicalPlan {
    /// Plans a query. `partitions` is the number of stateful tasks for a persistent query.
    pub fn new(plan: &Plan, partitions: i32, settings: &Settings) -> Result<Self> {
        place(plan, partitions, settings)
    }

    /// Returns true if the query has state or internal topics.
    pub fn is_stateful(&self) -> bool {
        !self.shuffles.is_empty() || self.steps.iter().any(|step| step.state.is_some())
    }

    /// Returns true if any operator depends on the watermark.
    pub fn uses_watermark(&self) -> bool {
        self.steps.iter().any(|step| step.uses_watermark)
    }

    /// Returns true if the result can change without new input, because a condition reads `NOW()`.
    pub fn uses_clock(&self) -> bool {
        self.steps.iter().any(|step| step.uses_clock)
    }

    /// Returns the highest number of shuffles that a row passes.
    pub(super) fn shuffle_depth(&self) -> usize {
        let mut depths: Vec<usize> = Vec::new();
        for step in &self.steps {
            let inputs = step.inputs.iter().map(|input| depths[*input]).max().unwrap_or(0);
            depths.push(inputs + usize::from(matches!(step.action, Action::Receive)));
        }
        depths.pop().unwrap_or(0)
    }

    pub fn result_partitioner(&self) -> ResultPartitioner {
        self.result_partitioner.clone()
    }

    /// Returns the steps that read a topic.
    pub(super) fn scans<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = (StepId, &'a Scan)> {
        self.steps.iter().enumerate().filter_map(move |(id, step)| match &step.action {
            Action::Scan(scan) if scan.source.format.topic == topic => Some((id, scan)),
            _ => None,
        })
    }

    /// Returns, for each step, whether it is one of `targets` or leads to one.
    pub(super) fn leads_to(&self, targets: impl IntoIterator<Item = StepId>) -> Vec<bool> {
        let mut leads = vec![false; self.steps.len()];
        let mut pending: Vec<_> = targets.into_iter().collect();
        while let Some(id) = pending.pop() {
            if !std::mem::replace(&mut leads[id], true) {
                pending.extend(&self.steps[id].inputs);
            }
        }
        leads
    }
}
