//! Assigns a stream's rows to windows, and closes the windows as the watermark advances.
//!
//! Each window is a group. The ID of a fixed window is its start. A session has a serial number
//! instead, so that its entries keep their keys while its bounds change. Besides the groups, the
//! state has these entries, in which all numbers are big-endian 64-bit integers:
//!
//! - The watermark entry holds the watermark and the next session's serial number.
//! - The timers are one sorted map without values, keyed by a time and a group's key. Each group
//!   has one timer, no later than its closing time. If a session has grown when its timer fires,
//!   the timer is set again.
//! - The sessions with the same grouping values are a sorted map from the complement of the start
//!   to the ID. The latest session is first, and a row that extends its end leaves the map as is.

use std::sync::Arc;

use ottla_streams_core::Result;
use ottla_streams_core::windows::Window;

use super::groups::{Groups, WindowId};
use super::layout::Layout;
use super::windows::{close_delay_ms, fixed_windows, union};
use super::{malformed, prefix};
use crate::batch::{Batch, BatchBuilder, ROWS_MAX};
use crate::executor::entries::read_integers;
use crate::executor::operator::{Context, Operator, State};
use crate::executor::progress::Progress;
use crate::executor::sorted_maps::SortedMaps;
use crate::parser::syntax::{WindowClause, WindowKind};
use crate::standard::plan::QueryMode;

/// The number of timers and values after which one step of closing windows ends.
const STEP_ENTRIES: usize = 1024;

pub(super) struct WindowedAggregate {
    layout: Arc<Layout>,
    kind: WindowKind,
    close_delay_ms: i64,
    groups: Groups,
    timers: SortedMaps,
    /// No timer is earlier than this.
    next_timer: i64,
    sessions: SortedMaps,
    position: Position,
    /// `None` until the state has been read.
    saved_position: Option<Position>,
    /// The key of the group that was loaded last.
    key: Vec<u8>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Position {
    watermark: i64,
    next_session: i64,
}

#[derive(Clone, Copy)]
struct Session {
    id: WindowId,
    slot: usize,
    window: Window,
}

impl WindowedAggregate {
    pub fn new(layout: &Arc<Layout>, clause: &WindowClause) -> Self {
        Self {
            layout: Arc::clone(layout),
            kind: clause.kind,
            close_delay_ms: close_delay_ms(clause, layout.is_final),
            groups: Groups::new(layout),
            timers: SortedMaps::new(prefix::TIMERS),
            next_timer: 0,
            sessions: SortedMaps::new(prefix::SESSIONS),
            position: Position::default(),
            saved_position: None,
            key: Vec::new(),
        }
    }

    fn restore(&mut self, state: &mut dyn State) -> Result<()> {
        if self.saved_position.is_none() {
            if let Some(stored) = state.get(&[prefix::WATERMARK])? {
                let ([watermark, next_session], _) = read_integers(&stored)?;
                self.position = Position { watermark, next_session };
            }
            self.saved_position = Some(self.position);
        }
        Ok(())
    }

    fn close_time(&self, window: Window) -> i64 {
        window.end.saturating_add(self.close_delay_ms)
    }

    fn is_closed(&self, window: Window) -> bool {
        self.close_time(window) <= self.position.watermark
    }

    fn load(&mut self, state: &mut dyn State, grouping: &[u8], id: WindowId) -> Result<usize> {
        self.key.clear();
        self.key.extend_from_slice(grouping);
        self.key.extend_from_slice(&id);
        self.groups.load(state, &self.key)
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
            if self.layout.mode != QueryMode::OneTime {
                self.set_timer(state, grouping, id, self.close_time(window))?;
            }
        }
        Ok(slot)
    }

    fn set_timer(
        &mut self,
        state: &mut dyn State,
        grouping: &[u8],
        id: WindowId,
        time: i64,
    ) -> Result<()> {
        self.next_timer = self.next_timer.min(time);
        self.timers.put(state, &[], &[&time.to_be_bytes(), grouping, &id].concat(), Some(&[]))
    }

    /// Assigns a row to its open windows. Returns false if any of its windows has closed.
    fn assign(
        &mut self,
        context: &mut dyn Context,
        batch: &Batch,
        row: usize,
        grouping: &[u8],
    ) -> Result<bool> {
        let time = batch.times[row];
        let windows = match self.kind {
            WindowKind::Tumbling(size) => fixed_windows(size, size, time),
            WindowKind::Hopping(size, advance) => fixed_windows(size, advance, time),
            WindowKind::Session(gap) => {
                return self.assign_session(context, batch, row, grouping, gap);
            }
        };
        let mut is_on_time = true;
        for window in windows {
            if self.is_closed(window) {
                is_on_time = false;
            } else {
                let slot = self.open(context, grouping, window.start.to_be_bytes(), window)?;
                self.groups.assign(batch, row, slot);
            }
            // One row can belong to any number of hopping windows.
            if self.groups.assigned() >= ROWS_MAX {
                self.groups.accumulate(context, batch)?;
                context.check_limits(self.memory_bytes())?;
            }
        }
        Ok(is_on_time)
    }

    /// Starts, extends or merges sessions for a row. Returns false if the row is late.
    fn assign_session(
        &mut self,
        context: &mut dyn Context,
        batch: &Batch,
        row: usize,
        grouping: &[u8],
        gap: i64,
    ) -> Result<bool> {
        let time = batch.times[row];
        let mut window = Window { start: time, end: time };
        let earliest_end = time - gap;
        let found = self.find_session(context, grouping, time.saturating_add(gap), earliest_end)?;
        let Some(mut session) = found else {
            if self.is_closed(window) {
                return Ok(false);
            }
            let id = self.position.next_session.to_be_bytes();
            self.position.next_session += 1;
            self.sessions.put(context, grouping, &session_key(time), Some(&id))?;
            let slot = self.open(context, grouping, id, window)?;
            self.groups.assign(batch, row, slot);
            return Ok(true);
        };
        window = union(window, session.window);
        if time < session.window.start {
            self.sessions.put(context, grouping, &session_key(session.window.start), None)?;
            // Sessions are more than a gap apart, so a row connects at most two of them.
            if let Some(earlier) = self.find_session(context, grouping, time, earliest_end)? {
                window = union(window, earlier.window);
                self.groups.accumulate(context, batch)?;
                if self.groups.merge(context, earlier.slot, session.slot)? == earlier.slot {
                    session = earlier;
                }
            }
            self.sessions.put(context, grouping, &session_key(window.start), Some(&session.id))?;
        }
        self.groups.set_window(session.slot, window);
        self.groups.assign(batch, row, session.slot);
        Ok(true)
    }

    /// Returns the latest session whose bounds are within the given limits.
    fn find_session(
        &mut self,
        state: &mut dyn State,
        grouping: &[u8],
        latest_start: i64,
        earliest_end: i64,
    ) -> Result<Option<Session>> {
        let from = session_key(latest_start);
        let Some((_, id)) = self.sessions.first(state, grouping, &from)? else {
            return Ok(None);
        };
        let id = WindowId::try_from(id).map_err(|_| malformed())?;
        let slot = self.load(state, grouping, id)?;
        let window = self.groups.window(slot).filter(|window| window.end >= earliest_end);
        Ok(window.map(|window| Session { id, slot, window }))
    }

    /// Handles the first timer if it is due. Returns the number of entries removed.
    fn fire_timer(
        &mut self,
        context: &mut dyn Context,
        output: &mut BatchBuilder,
    ) -> Result<usize> {
        let Some((timer, _)) = self.timers.first(context, &[], &[])? else {
            self.next_timer = i64::MAX;
            return Ok(0);
        };
        let timer = timer.to_vec();
        let (time, key) = timer.split_first_chunk().ok_or_else(malformed)?;
        let (grouping, id) = key.split_last_chunk().ok_or_else(malformed)?;
        let time = i64::from_be_bytes(*time);
        self.next_timer = time;
        if time > self.position.watermark {
            return Ok(0);
        }
        self.groups.flush(context)?;
        let slot = self.groups.load(context, key)?;
        if let Some(window) = self.groups.window(slot) {
            if self.close_time(window) > time {
                self.timers.put(context, &[], &timer, None)?;
                self.set_timer(context, grouping, *id, self.close_time(window))?;
                return Ok(1);
            }
            if self.layout.is_final {
                self.groups.push_result(context, output, slot)?;
            }
            if matches!(self.kind, WindowKind::Session(_)) {
                self.sessions.put(context, grouping, &session_key(window.start), None)?;
            }
        }
        // The group is removed at once, but its timer fires until all its values are removed.
        let removed_values = self.groups.remove_values(context, slot)?;
        self.groups.remove(context, slot)?;
        if removed_values == 0 {
            self.timers.put(context, &[], &timer, None)?;
        }
        Ok(1 + removed_values)
    }
}

impl Operator for WindowedAggregate {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        self.restore(context)?;
        let mut grouping = Vec::new();
        for row in 0..batch.len() {
            grouping.clear();
            batch.write_key(row, &self.layout.groups, &mut grouping);
            if !self.assign(context, &batch, row, &grouping)? {
                let message = format!(
                    "Skipping a late row for a closed window: its time is {} and the watermark is {}",
                    batch.times[row], self.position.watermark
                );
                context.report(batch.origin(row), &message);
            }
            if self.groups.assigned() >= ROWS_MAX {
                self.groups.accumulate(context, &batch)?;
            }
        }
        self.groups.accumulate(context, &batch)
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        // In a one-time query, no row is late and the flush emits every window.
        if self.layout.mode == QueryMode::OneTime {
            return Ok(false);
        }
        self.restore(context)?;
        self.position.watermark = self.position.watermark.max(inputs[0].watermark);
        if self.next_timer > self.position.watermark {
            return Ok(false);
        }
        let mut output = BatchBuilder::new(&self.layout.output);
        let mut entries = 0;
        while entries < STEP_ENTRIES {
            match self.fire_timer(context, &mut output)? {
                0 => break,
                removed => entries += removed,
            }
        }
        if !output.is_empty() {
            context.emit(output.finish())?;
        }
        Ok(entries >= STEP_ENTRIES)
    }

    fn has_deferred(&self) -> bool {
        self.groups.has_changes()
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        self.groups.flush(context)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        if self.saved_position.is_some_and(|saved| saved != self.position) {
            let numbers = [self.position.watermark, self.position.next_session];
            state.put(&[prefix::WATERMARK], Some(numbers.map(i64::to_be_bytes).as_flattened()))?;
            self.saved_position = Some(self.position);
        }
        self.groups.save(state)?;
        self.timers.save(state)?;
        self.sessions.save(state)
    }

    fn evict(&mut self) {
        self.groups.evict();
        self.timers.evict();
        self.sessions.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes() + self.timers.memory_bytes() + self.sessions.memory_bytes()
    }
}

fn session_key(start: i64) -> [u8; 8] {
    (!start).to_be_bytes()
}
