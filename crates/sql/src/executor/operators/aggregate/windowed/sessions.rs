//! Starts, extends and merges sessions.
//!
//! The sessions with the same grouping values are a sorted map from [`session_key`] to the ID. The
//! latest session is first, and a row that extends its end leaves the map as is. The sessions in a
//! map never overlap: a closed session leaves it when its timer fires or a row comes within a gap.

use ottla_streams_core::Result;
use ottla_streams_core::windows::Window;

use super::{InputRow, WindowedAggregate};
use crate::executor::operator::{Context, State};
use crate::executor::operators::aggregate::groups::WindowId;
use crate::executor::operators::aggregate::malformed;

#[derive(Clone, Copy)]
struct Session {
    id: WindowId,
    slot: usize,
    window: Window,
}

impl WindowedAggregate {
    /// Adds a row to its session. Returns false if the row is late.
    pub(super) fn assign_session(
        &mut self,
        context: &mut dyn Context,
        row: InputRow<'_>,
        gap_ms: i64,
    ) -> Result<bool> {
        let InputRow { grouping, time, .. } = row;
        let window = Window { start: time, end: time };
        let latest_start = time.saturating_add(gap_ms);
        let earliest_end = time.saturating_sub(gap_ms);
        let slot = match self.find_session(context, grouping, latest_start, earliest_end)? {
            Some(session) => self.extend_session(context, row, session, earliest_end)?,
            None if self.is_closed(window) => return Ok(false),
            None => {
                let id = (self.position.highest_id + 1).to_be_bytes();
                self.sessions.put(context, grouping, &session_key(time), Some(&id))?;
                self.open(context, grouping, id, window)?
            }
        };
        self.add(context, row, slot)?;
        let earliest_open_end = self.frontier().saturating_sub(gap_ms);
        if let Some(rows) = &mut self.rows {
            rows.add(context, row, earliest_open_end)?;
        }
        Ok(true)
    }

    /// Removes a closed session from its map, unless an open session has taken its place.
    pub(super) fn forget_session(
        &mut self,
        state: &mut dyn State,
        grouping: &[u8],
        id: WindowId,
        window: Window,
    ) -> Result<()> {
        let key = session_key(window.start);
        if self.sessions.value(state, grouping, &key)? == Some(&id[..]) {
            self.sessions.put(state, grouping, &key, None)?;
        }
        Ok(())
    }

    /// Returns the latest open session whose bounds are within the given limits.
    fn find_session(
        &mut self,
        state: &mut dyn State,
        grouping: &[u8],
        latest_start: i64,
        earliest_end: i64,
    ) -> Result<Option<Session>> {
        let from = session_key(latest_start);
        while let Some((_, id)) = self.sessions.first(state, grouping, &from)? {
            let id = WindowId::try_from(id).map_err(|_| malformed())?;
            let slot = self.load(state, grouping, id)?;
            let window = self.groups.window(slot).filter(|window| window.end >= earliest_end);
            let Some(window) = window else { break };
            if !self.is_closed(window) {
                return Ok(Some(Session { id, slot, window }));
            }
            self.sessions.put(state, grouping, &session_key(window.start), None)?;
        }
        Ok(None)
    }

    /// Extends a session to a row's time, and returns the slot of the resulting session.
    fn extend_session(
        &mut self,
        context: &mut dyn Context,
        row: InputRow<'_>,
        mut session: Session,
        earliest_end: i64,
    ) -> Result<usize> {
        let InputRow { batch, grouping, time, .. } = row;
        let Window { start, end } = session.window;
        let mut window = Window { start: start.min(time), end: end.max(time) };
        if time < start {
            self.sessions.put(context, grouping, &session_key(start), None)?;
            // Open sessions are more than a gap apart, so a row connects at most two of them.
            if let Some(earlier) = self.find_session(context, grouping, start, earliest_end)? {
                window.start = earlier.window.start;
                self.groups.accumulate(context, batch)?;
                if self.groups.merge(context, earlier.slot, session.slot)? == earlier.slot {
                    session = earlier;
                }
            }
            self.sessions.put(context, grouping, &session_key(window.start), Some(&session.id))?;
        }
        self.groups.set_window(session.slot, window);
        Ok(session.slot)
    }
}

/// Inverts all bits except the sign, so that a later start sorts first.
fn session_key(start: i64) -> [u8; 8] {
    (start ^ i64::MAX).to_be_bytes()
}
