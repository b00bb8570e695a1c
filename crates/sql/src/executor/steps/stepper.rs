//! Decides how far the tasks of a view read, and when they publish.
//!
//! A step chooses a state of the sources, reads up to it, waits until the rows have had their full
//! effect, publishes the held changes, commits, and writes a mark. Nothing here is stored: after any
//! change of the tasks, the view finds the rows in transit with a barrier, and begins another step.

mod choice;
mod marks;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::task::batch::{OutputEnds, ReadPosition};

use super::inputs::{Input, Movement, Partition};
use crate::cuts::{Cuts, Mark, SourceState};
use crate::executor::view_rows::ViewPart;
use crate::executor::{KeySerde, ViewRows};
use crate::row_error::OnError;
use choice::Chooser;
use marks::Marker;

/// The source tasks wait while this many bytes are on their way to the stateful tasks.
const HANDED_BYTES_MAX: usize = 1 << 20;
/// A step is given up if no source task has advanced for this long.
const STALL_MS: i64 = 2000;
const BARRIERS_PER_MS: i64 = 1 << 16;

/// The settings of a view that advances in steps.
pub(crate) struct SteppedView {
    pub cuts: Cuts,
    /// The application ID of the view's query.
    pub writer: Arc<str>,
    pub topic: Arc<str>,
    /// The result columns that make up the key, if the result is a table.
    pub key: Option<Vec<usize>>,
    pub keys: Arc<KeySerde>,
    pub on_error: OnError,
}

/// Identifies a task. The order is that of their turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::executor) enum TaskKey {
    /// The index of the topic, and the partition.
    Source(usize, i32),
    Main(i32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::executor) enum Phase {
    /// The view waits for all of its tasks, and for the rows in its repartition topic.
    Starting,
    Choosing,
    Reading,
    /// The sources have been read, and their rows pass through the stateful tasks.
    Settling,
    Publishing,
    Committing,
}

#[derive(Default)]
struct MainTask {
    /// The messages from the source tasks.
    handed: VecDeque<Bytes>,
    /// Whether the task has done its part of the phase.
    is_done: bool,
    barrier: Barrier,
    due_at: Option<i64>,
    /// Whether the task has a row that it cannot compute.
    has_failures: bool,
    /// The task's part of the result, as of the last commit.
    rows: Option<ViewPart>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Barrier {
    #[default]
    Received,
    Unsent,
    Sent,
}

pub(in crate::executor) struct Stepper {
    inputs: Vec<Input>,
    mains: BTreeMap<i32, MainTask>,
    main_count: usize,
    handed_bytes: usize,
    phase: Phase,
    /// The state that the current step goes to.
    target: SourceState,
    /// When the phase began, or a source task last advanced.
    progress_at: i64,
    /// Whether rows may be in the repartition topic behind the last barriers.
    has_shuffled: bool,
    /// The number in the last barriers.
    round: i64,
    has_uncommitted: bool,
    /// Whether some task has not had a turn since there was something new to do.
    has_news: bool,
    on_error: OnError,
    /// Whether a source task has ever found a row that fails. Such a row is never retracted.
    pub has_source_failures: bool,
    /// Whether the current step leaves its changes unpublished, because of a failed row.
    is_withheld: bool,
    /// The columns of each index that the view should have, once they are known.
    pub indexes: Option<Arc<[Vec<usize>]>>,
    chooser: Chooser,
    marker: Marker,
}

impl Stepper {
    /// `inputs` has each source topic, and whether it is read as a table.
    pub fn new(
        view: &SteppedView,
        inputs: Vec<(Arc<str>, bool)>,
        main_count: usize,
        uses_clock: bool,
    ) -> Self {
        let topics = inputs.iter().map(|(topic, _)| Arc::clone(topic)).collect();
        Self {
            inputs: inputs
                .into_iter()
                .map(|(topic, is_table)| Input::new(topic, is_table))
                .collect(),
            mains: BTreeMap::new(),
            main_count,
            handed_bytes: 0,
            phase: Phase::Starting,
            target: SourceState::default(),
            progress_at: i64::MIN,
            has_shuffled: true,
            round: 0,
            has_uncommitted: false,
            has_news: false,
            on_error: view.on_error,
            has_source_failures: false,
            is_withheld: false,
            indexes: None,
            chooser: Chooser::new(view.cuts.clone(), topics, uses_clock),
            marker: Marker::new(view, uses_clock),
        }
    }

    pub fn add_task(&mut self, task: TaskKey, now: i64) {
        match task {
            TaskKey::Source(input, index) => {
                self.inputs[input].partitions.insert(index, Partition::default());
            }
            TaskKey::Main(index) => drop(self.mains.insert(index, MainTask::default())),
        }
        self.restart();
        self.progress_at = now;
    }

    pub fn remove_task(&mut self, task: TaskKey) {
        match task {
            TaskKey::Source(input, index) => drop(self.inputs[input].partitions.remove(&index)),
            TaskKey::Main(index) => {
                self.take_handed(index);
                self.mains.remove(&index);
                self.marker.forget_rows();
            }
        }
        self.restart();
    }

    fn restart(&mut self) {
        self.phase = Phase::Starting;
        self.has_shuffled = true;
        self.mains.values_mut().for_each(|main| main.barrier = Barrier::Received);
        self.chooser.forget();
        self.marker.forget();
    }

    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// Returns the value of `NOW()` in the current step.
    pub fn time_ms(&self) -> i64 {
        self.target.time_ms
    }

    /// Returns true if the tasks need turns although they get no records.
    pub fn is_busy(&self) -> bool {
        self.phase != Phase::Choosing || self.chooser.is_waiting || self.marker.is_waiting
    }

    /// Returns true if the tasks need another turn at once.
    pub fn has_news(&self) -> bool {
        self.has_news
    }

    /// Returns true if the next transaction must be committed now.
    pub fn needs_commit(&self) -> bool {
        self.phase == Phase::Committing
    }

    pub fn needs_listing(&self) -> bool {
        self.needs_commit() && self.marker.needs_listing()
    }

    pub fn set_replacing(&mut self, is_replacing: bool) {
        if self.marker.set_replacing(is_replacing) {
            self.chooser.repeat();
        }
    }

    pub fn set_on_error(&mut self, on_error: OnError) {
        if std::mem::replace(&mut self.on_error, on_error) != on_error {
            self.chooser.repeat();
        }
    }

    /// Makes a finished change of the indexes visible to queries, which needs a commit and a mark.
    pub fn on_indexed(&mut self) {
        self.has_uncommitted = true;
        self.chooser.repeat();
    }

    pub fn keys(&self) -> Arc<KeySerde> {
        Arc::clone(&self.marker.keys)
    }

    pub fn rows_where(&self, matches: impl Fn(&Mark) -> bool) -> Option<ViewRows> {
        self.marker.rows_where(matches)
    }

    /// Returns the offset before which a source task may consume records now.
    pub fn limit(&self, input: usize, partition: i32) -> i64 {
        if self.phase != Phase::Reading || self.handed_bytes >= HANDED_BYTES_MAX {
            return i64::MIN;
        }
        self.target.frontier[&self.inputs[input].topic].get(partition)
    }

    /// Notes that a source task has consumed the records before `end`.
    pub fn on_consumed(&mut self, input: usize, partition: i32, end: i64) {
        assert_eq!(self.phase, Phase::Reading, "records are consumed only up to a target");
        self.partition(input, partition).on_consumed(end);
        self.has_uncommitted = true;
    }

    /// Notes a source task's position. Returns true if the task must pass on all of its rows.
    pub fn on_position(
        &mut self,
        (input, partition): (usize, i32),
        position: Option<ReadPosition>,
        has_record: bool,
        now: i64,
    ) -> bool {
        if (input, partition) == (0, 0) {
            self.has_news = false;
        }
        let own = self.partition(input, partition);
        let movement = position.map(|position| own.set_position(position, has_record));
        let offset = own.offset();
        match movement {
            Some(Movement::Forward) if self.phase == Phase::Reading => self.progress_at = now,
            Some(Movement::Backward) => self.chooser.forget(),
            _ => {}
        }
        self.phase == Phase::Reading
            && offset >= self.target.frontier[&self.inputs[input].topic].get(partition)
    }

    /// Completes a source task's turn.
    pub fn on_source_turn(&mut self, input: usize, partition: i32, count: i32, has_deferred: bool) {
        self.inputs[input].partition_count = count.max(1);
        self.partition(input, partition).has_deferred = has_deferred;
    }

    fn partition(&mut self, input: usize, partition: i32) -> &mut Partition {
        self.inputs[input].partitions.get_mut(&partition).expect("the task is running")
    }

    fn main(&mut self, partition: i32) -> &mut MainTask {
        self.mains.get_mut(&partition).expect("the task is running")
    }

    /// Passes a message from a source task to a stateful task. Returns false if that task is not
    /// running, which only a heartbeat can find.
    pub fn hand(&mut self, receiver: i32, message: Bytes) -> bool {
        let Some(main) = self.mains.get_mut(&receiver) else { return false };
        self.handed_bytes += message.len();
        main.handed.push_back(message);
        true
    }

    pub fn take_handed(&mut self, receiver: i32) -> VecDeque<Bytes> {
        self.has_news |= self.handed_bytes >= HANDED_BYTES_MAX;
        let messages = std::mem::take(&mut self.main(receiver).handed);
        self.handed_bytes -= messages.iter().map(Bytes::len).sum::<usize>();
        messages
    }

    /// Notes that a stateful task has written rows to the repartition topic.
    pub fn on_shuffled(&mut self) {
        self.has_shuffled = true;
    }

    /// Returns the number of a barrier that a stateful task must now send to itself.
    pub fn take_barrier(&mut self, partition: i32) -> Option<i64> {
        let main = self.main(partition);
        let is_due = main.barrier == Barrier::Unsent;
        if is_due {
            main.barrier = Barrier::Sent;
        }
        is_due.then_some(self.round)
    }

    pub fn on_barrier(&mut self, partition: i32, round: i64) {
        if round == self.round {
            self.main(partition).barrier = Barrier::Received;
        }
    }

    pub fn on_output(&mut self) {
        self.has_uncommitted = true;
    }

    /// Completes a stateful task's turn.
    pub fn on_main_turn(&mut self, partition: i32, is_done: bool, due_at: Option<i64>) {
        let main = self.main(partition);
        main.is_done = is_done && main.handed.is_empty();
        main.due_at = due_at;
    }

    /// Notes whether a stateful task of a table has rows that it cannot compute.
    pub fn set_failures(&mut self, partition: i32, has_failures: bool) {
        let has_source_failures = self.has_source_failures;
        self.main(partition).has_failures = has_failures || has_source_failures;
    }

    fn has_failed(&self) -> bool {
        self.on_error == OnError::Fail && self.mains.values().any(|main| main.has_failures)
    }

    /// Returns true if the result is consistent whenever the only stateful task has applied all rows.
    pub fn may_publish_between_cuts(&self) -> bool {
        matches!(self.phase, Phase::Reading | Phase::Settling)
            && self.main_count == 1
            && !self.has_failed()
            && self.target.marks.is_empty()
            && self.inputs.iter().all(Input::is_past_compaction)
    }

    /// Notes a task's commit. `rows` is the part of the result that a stateful task has.
    pub fn on_committed(
        &mut self,
        task: TaskKey,
        rows: Option<ViewPart>,
        ends: &OutputEnds,
        now: i64,
    ) {
        if let TaskKey::Main(partition) = task {
            let main = self.main(partition);
            assert!(main.handed.is_empty(), "a commit includes the rows of the consumed records");
            main.rows = rows;
        }
        if self.is_last(task) {
            self.has_uncommitted = false;
            self.marker.on_committed(ends, self.needs_listing());
            self.end_turn(task, now);
        }
    }

    /// Enters the next phases, if this was the turn of the last task.
    pub fn end_turn(&mut self, task: TaskKey, now: i64) {
        while self.is_last(task)
            && let Some(next) = self.next_phase(now)
        {
            self.phase = next;
            self.progress_at = now;
            self.has_news = true;
            self.mains.values_mut().for_each(|main| main.is_done = false);
        }
    }

    fn is_last(&self, task: TaskKey) -> bool {
        let last_source = || {
            let input = self.inputs.len() - 1;
            Some(TaskKey::Source(input, *self.inputs[input].partitions.keys().next_back()?))
        };
        self.mains.keys().next_back().copied().map(TaskKey::Main).or_else(last_source) == Some(task)
    }

    fn next_phase(&mut self, now: i64) -> Option<Phase> {
        let is_stalled = now.saturating_sub(self.progress_at) >= STALL_MS;
        let are_mains_done = self.mains.values().all(|main| main.is_done);
        let due_at = self.mains.values().filter_map(|main| main.due_at).min();
        match self.phase {
            Phase::Starting => {
                let is_ready = self.mains.len() == self.main_count
                    && self.inputs.iter().all(Input::has_all_tasks)
                    && self.is_shuffle_empty(now)
                    && (is_stalled || self.inputs.iter().all(Input::knows_ends))
                    && self.chooser.start(&self.inputs, now);
                is_ready.then_some(Phase::Choosing)
            }
            Phase::Choosing => {
                if self.marker.check_last(now) {
                    self.chooser.repeat();
                }
                self.target = self.chooser.choose(&self.inputs, due_at, is_stalled, now)?;
                Some(Phase::Reading)
            }
            Phase::Reading => self.phase_after_reading(is_stalled, now),
            Phase::Settling => {
                self.is_withheld = self.has_failed();
                let next = if self.is_withheld { Phase::Committing } else { Phase::Publishing };
                (are_mains_done && self.is_shuffle_empty(now)).then_some(next)
            }
            Phase::Publishing => are_mains_done.then_some(Phase::Committing),
            Phase::Committing if self.has_uncommitted || self.marker.needs_listing() => None,
            Phase::Committing => {
                let rows = self.mains.values().map(|main| main.rows.clone()).collect();
                let id = |input: &Input| Some((Arc::clone(&input.topic), input.topic_id()?));
                let ids = self.inputs.iter().filter_map(id).collect();
                self.marker.write(&self.target, due_at, ids, self.is_withheld, rows, now);
                self.chooser.on_reached(&self.target);
                if self.is_withheld != self.has_failed() {
                    self.chooser.repeat();
                }
                Some(Phase::Choosing)
            }
        }
    }

    fn phase_after_reading(&mut self, is_stalled: bool, now: i64) -> Option<Phase> {
        let frontier = &self.target.frontier;
        if !self.inputs.iter().all(|input| input.can_stop_at(frontier)) {
            Some(Phase::Choosing)
        } else if self.inputs.iter().all(|input| input.has_reached(frontier)) {
            Some(Phase::Settling)
        } else if self.handed_bytes >= HANDED_BYTES_MAX {
            self.progress_at = now;
            None
        } else if is_stalled {
            self.chooser.give_up(&self.inputs, frontier, now);
            Some(Phase::Choosing)
        } else {
            None
        }
    }

    /// Returns true if no rows are in the repartition topic. Sends barriers to find that out.
    fn is_shuffle_empty(&mut self, now: i64) -> bool {
        if self.mains.values().any(|main| main.barrier != Barrier::Received) {
            return false;
        }
        if !std::mem::take(&mut self.has_shuffled) || self.mains.is_empty() {
            return true;
        }
        // With the clock as a floor, a barrier of an earlier owner has another number.
        self.round = (self.round + 1).max(now * BARRIERS_PER_MS);
        self.mains.values_mut().for_each(|main| main.barrier = Barrier::Unsent);
        self.has_news = true;
        false
    }
}
