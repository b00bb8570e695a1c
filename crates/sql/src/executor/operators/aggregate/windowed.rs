//! Assigns a stream's rows to windows, and closes the windows as the watermark advances.
//!
//! A window is closed as soon as the frontier passes its deadline. Its timer then emits and removes
//! it, which can be several steps later. Rows that arrive in between treat it as already removed.
//!
//! Each window is a group. The ID of a fixed window is its start. A session has a serial number
//! instead, so that its entries keep their keys while its bounds change. Besides the groups and
//! the entries of [`sessions`] and [`rows`], the state has:
//!
//! - The watermark entry, which holds the watermark and the highest ID so far, as big-endian 64-bit
//!   integers.
//! - A queue of timers, each of which holds a group's key. Each group has one timer, no later than
//!   its deadline. If a session has grown when its timer fires, the timer is set again. A timer
//!   whose key ends with [`sessions::FLOOR_ID`] removes the floor of closed sessions instead.

mod rows;
mod sessions;

use std::sync::Arc;

use ottla_streams_core::Result;
use ottla_streams_core::windows::Window;

use self::rows::SessionRows;
use super::groups::{Groups, WindowId};
use super::layout::Layout;
use super::values::PAGE_ENTRIES;
use super::windows::WindowRules;
use super::{InputKind, malformed, partial, prefix};
use crate::batch::{Batch, BatchBuilder, ROWS_MAX};
use crate::executor::entries::read_integers;
use crate::executor::operator::{Context, Operator, State};
use crate::executor::operators::timed::TimeQueue;
use crate::executor::operators::windows::{FixedWindows, Shape, time_at};
use crate::executor::progress::Progress;
use crate::executor::sorted_maps::SortedMaps;
use crate::standard::plan::QueryMode;

/// The number of timers, values and rows after which one step of closing windows ends. Tests use
/// short steps, so that rows and restarts often fall between two of them.
const STEP_ENTRIES: usize = if cfg!(test) { 2 } else { ROWS_MAX };

pub(super) struct WindowedAggregate {
    layout: Arc<Layout>,
    rules: WindowRules,
    input: InputKind,
    groups: Groups,
    timers: TimeQueue,
    sessions: SortedMaps,
    /// Present if a session's rows are emitted instead of its aggregates.
    rows: Option<SessionRows>,
    position: Position,
    /// `None` until the state has been read.
    saved_position: Option<Position>,
    /// Every group with a higher ID is in the cache, so a new window needs no reads.
    highest_uncached_id: i64,
    /// The number of rows that were added to windows since the last step, if that step left work.
    /// The next step is longer in proportion, so that closing keeps up with any input rate.
    added_while_closing: Option<usize>,
    /// The key of the group that was loaded last.
    key: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Position {
    watermark: i64,
    highest_id: i64,
}

/// An input row or a partial aggregate.
#[derive(Clone, Copy)]
struct InputRow<'a> {
    batch: &'a Batch,
    index: usize,
    /// The grouping values, encoded as a key.
    grouping: &'a [u8],
    time: i64,
}

impl WindowedAggregate {
    pub fn new(layout: &Arc<Layout>, input: InputKind) -> Self {
        Self {
            layout: Arc::clone(layout),
            rules: layout.windows.expect("the aggregation has windows"),
            input,
            groups: Groups::new(layout),
            timers: TimeQueue::new(prefix::TIMERS),
            sessions: SortedMaps::new(prefix::SESSIONS),
            rows: None,
            position: Position { watermark: i64::MIN, highest_id: i64::MIN },
            saved_position: None,
            highest_uncached_id: i64::MIN,
            added_while_closing: None,
            key: Vec::new(),
        }
    }

    /// Creates an operator that emits the rows of each session, followed by the session's bounds.
    pub fn with_session_rows(layout: &Arc<Layout>) -> Self {
        Self { rows: Some(SessionRows::new()), ..Self::new(layout, InputKind::Rows) }
    }

    fn restore(&mut self, state: &mut dyn State) -> Result<()> {
        if self.saved_position.is_none() {
            if let Some(rows) = &mut self.rows {
                rows.restore(state)?;
            }
            if let Some(stored) = state.get(&[prefix::WATERMARK])? {
                let ([watermark, highest_id], _) = read_integers(&stored)?;
                self.position = Position { watermark, highest_id };
                self.highest_uncached_id = highest_id;
            }
            self.saved_position = Some(self.position);
        }
        Ok(())
    }

    fn frontier(&self) -> i64 {
        self.rules.frontier(self.position.watermark)
    }

    fn is_closed(&self, window: Window) -> bool {
        self.rules.deadline(window) < self.frontier()
    }

    fn load(&mut self, state: &mut dyn State, grouping: &[u8], id: WindowId) -> Result<usize> {
        self.key.clear();
        self.key.extend_from_slice(grouping);
        self.key.extend_from_slice(&id);
        if i64::from_be_bytes(id) > self.highest_uncached_id {
            self.groups.load_cached(state, &self.key)
        } else {
            self.groups.load(state, &self.key)
        }
    }

    /// Returns the slot of a window, which is created if it does not exist.
    fn open(
        &mut self,
        state: &mut dyn State,
        grouping: &[u8],
        id: WindowId,
        window: Window,
    ) -> Result<usize> {
        let slot = self.load(state, grouping, id)?;
        if self.groups.window(slot).is_none() {
            self.groups.set_window(slot, window);
            self.position.highest_id = self.position.highest_id.max(i64::from_be_bytes(id));
            if self.layout.mode != QueryMode::OneTime {
                self.timers.push(state, self.rules.deadline(window), &self.key)?;
            }
        }
        Ok(slot)
    }

    /// Adds a row to its open windows. Returns false if any of its windows has closed.
    fn assign_fixed(
        &mut self,
        context: &mut dyn Context,
        row: InputRow<'_>,
        windows: FixedWindows,
    ) -> Result<bool> {
        let mut is_on_time = true;
        for window in windows.containing(row.time, self.rules.earliest_start()) {
            if self.is_closed(window) {
                is_on_time = false;
            } else {
                let slot = self.open(context, row.grouping, window.start.to_be_bytes(), window)?;
                self.add(context, row, slot)?;
            }
        }
        Ok(is_on_time)
    }

    fn add(&mut self, context: &mut dyn Context, row: InputRow<'_>, slot: usize) -> Result<()> {
        if let Some(added) = &mut self.added_while_closing {
            *added += 1;
        }
        self.groups.add(context, self.input, row.batch, row.index, slot)?;
        // One row can belong to any number of hopping windows.
        if self.groups.assigned() >= ROWS_MAX {
            self.groups.accumulate(context, row.batch)?;
            context.check_limits(self.memory_bytes())?;
        }
        Ok(())
    }

    fn report_late(&self, context: &mut dyn Context, row: InputRow<'_>) -> Result<()> {
        let rows = match self.input {
            InputKind::Rows => row.batch.weights[row.index],
            InputKind::Partials => partial::read(&self.layout, row.batch, row.index)?.0,
        };
        if rows > 0 {
            context.report_late(rows, row.time, self.position.watermark);
        } else {
            context.log(None, "Skipping late DISTINCT values for a result that is final");
        }
        Ok(())
    }

    /// Handles a timer that is due. Returns the number of values or rows that were removed.
    fn fire_timer(
        &mut self,
        context: &mut dyn Context,
        output: &mut BatchBuilder,
        time: i64,
        key: &[u8],
    ) -> Result<usize> {
        let (grouping, id) = key.split_last_chunk().ok_or_else(malformed)?;
        if let Shape::Sessions { gap_ms } = self.rules.shape
            && *id == sessions::FLOOR_ID
        {
            // A floor that has been raised since has another timer.
            self.expire_floor(context, grouping, gap_ms)?;
            return Ok(0);
        }
        self.groups.flush(context)?;
        let slot = self.load(context, grouping, *id)?;
        let mut removed_rows = 0;
        if let Some(window) = self.groups.window(slot) {
            let deadline = self.rules.deadline(window);
            if deadline > time {
                self.timers.push(context, deadline, key)?;
                return Ok(0);
            }
            if let Some(rows) = &mut self.rows {
                removed_rows = rows.emit(context, output, &self.rules, grouping, window)?;
                if removed_rows >= STEP_ENTRIES {
                    self.timers.put_back(key);
                    return Ok(removed_rows);
                }
            } else if self.layout.is_final {
                self.groups.push_result(context, output, slot)?;
            }
            if let Shape::Sessions { gap_ms } = self.rules.shape {
                self.forget_session(context, grouping, *id, window, gap_ms)?;
            }
        }
        // The group is removed at once, but its timer fires until all its values are removed.
        let removed_values = self.groups.remove_values(context, slot)?;
        self.groups.remove(context, slot)?;
        if removed_values >= PAGE_ENTRIES {
            self.timers.put_back(key);
        }
        Ok(removed_rows + removed_values)
    }
}

impl Operator for WindowedAggregate {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        self.restore(context)?;
        let key_columns = self.input.key_columns(&self.layout);
        let time_column = match self.input {
            InputKind::Rows => self.rules.time_column().map(|time| time.column),
            InputKind::Partials => Some(batch.columns.len() - 1),
        };
        let mut grouping = Vec::new();
        for (index, timestamp) in batch.times.iter().enumerate() {
            let time =
                time_column.map_or(Some(*timestamp), |column| time_at(&batch, column, index));
            let Some(time) = time else { continue };
            grouping.clear();
            batch.write_key(index, &key_columns, &mut grouping);
            let row = InputRow { batch: &batch, index, grouping: &grouping, time };
            let is_on_time = match self.rules.shape {
                Shape::Fixed(windows) => self.assign_fixed(context, row, windows)?,
                Shape::Sessions { gap_ms } => self.assign_session(context, row, gap_ms)?,
            };
            if !is_on_time {
                self.report_late(context, row)?;
            }
        }
        self.groups.accumulate(context, &batch)?;
        // Deferred changes would hold back the watermark, although they produce no rows.
        if self.layout.is_final { self.groups.flush(context) } else { Ok(()) }
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        // In a one-time query, no row is late and the flush emits every window.
        if self.layout.mode == QueryMode::OneTime {
            return Ok(false);
        }
        self.restore(context)?;
        self.position.watermark = self.position.watermark.max(inputs[0].watermark);
        let frontier = self.frontier();
        let entries_max = STEP_ENTRIES + 2 * self.added_while_closing.unwrap_or(0);
        let mut output = BatchBuilder::new(&self.layout.output);
        let mut entries = 0;
        while entries < entries_max
            && let Some((time, key)) = self.timers.pop_before(context, frontier)?
        {
            entries += 1 + self.fire_timer(context, &mut output, time, &key)?;
        }
        if !output.is_empty() {
            context.emit(output.finish())?;
        }
        let has_more = entries >= entries_max;
        self.added_while_closing = has_more.then_some(0);
        Ok(has_more)
    }

    fn has_deferred(&self) -> bool {
        self.groups.has_changes()
    }

    fn session_lag_ms(&self) -> i64 {
        match (&self.rows, self.rules.shape) {
            // Rows behind the watermark can extend a session back to its floor.
            (Some(rows), Shape::Sessions { gap_ms }) => {
                rows.longest_ms.saturating_add(sessions::floor_retention_ms(gap_ms))
            }
            _ => 0,
        }
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        self.groups.flush(context)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        if self.saved_position.is_some_and(|saved| saved != self.position) {
            let numbers = [self.position.watermark, self.position.highest_id];
            state.put(&[prefix::WATERMARK], Some(numbers.map(i64::to_be_bytes).as_flattened()))?;
            self.saved_position = Some(self.position);
        }
        if let Some(rows) = &mut self.rows {
            rows.save(state)?;
        }
        self.groups.save(state)?;
        self.timers.save(state)?;
        self.sessions.save(state)
    }

    fn evict(&mut self) {
        self.highest_uncached_id = self.position.highest_id;
        if let Some(rows) = &mut self.rows {
            rows.evict();
        }
        self.groups.evict();
        self.timers.evict();
        self.sessions.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes()
            + self.timers.memory_bytes()
            + self.sessions.memory_bytes()
            + self.rows.as_ref().map_or(0, SessionRows::memory_bytes)
    }
}
