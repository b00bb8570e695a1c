//! Starts, extends and merges sessions.
//!
//! The sessions with the same grouping values are a sorted map from [`session_key`] to the ID. The
//! latest session is first, and a row that extends its end leaves the map as is. The sessions in a
//! map never overlap: a closed session leaves it when its timer fires or a row comes within a gap.
//!
//! The map's last entry is its *floor*, a big-endian 64-bit integer under [`FLOOR_KEY`]. No closed
//! session has a later deadline, and a row that could belong to a session with that deadline is late.
//! The floor is removed when no session is open and the frontier is two gaps past it. The next session
//! starts with the highest floor that may have been removed. Only a chain of at least three rows
//! behind the frontier can extend a session back to that floor.

use ottla_streams_core::Result;
use ottla_streams_core::windows::Window;

use super::{InputRow, WindowedAggregate};
use crate::executor::entries::read_integers;
use crate::executor::operator::{Context, State};
use crate::executor::operators::aggregate::groups::WindowId;
use crate::executor::operators::aggregate::malformed;

/// Sorts after every [`session_key`].
const FLOOR_KEY: [u8; 9] = [u8::MAX; 9];
/// The ID in a timer that removes a floor. The IDs of sessions are higher.
pub(super) const FLOOR_ID: WindowId = i64::MIN.to_be_bytes();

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
        // The search also raises the floor for a closed session whose timer has not fired yet.
        if time < self.frontier()
            && self.find_session(context, grouping, time, earliest_end)?.is_none()
            && self.rules.deadline(Window { start: earliest_end, end: earliest_end })
                <= self.floor(context, grouping)?
        {
            return Ok(false);
        }
        let slot = match self.find_session(context, grouping, latest_start, earliest_end)? {
            Some(session) => self.extend_session(context, row, session, earliest_end)?,
            None if self.is_closed(window) => return Ok(false),
            None => {
                if self.find_session(context, grouping, i64::MAX, i64::MIN)?.is_none() {
                    let removed = self.frontier().saturating_sub(floor_retention_ms(gap_ms));
                    self.raise_floor(context, grouping, removed.saturating_sub(1))?;
                }
                let id = (self.position.highest_id + 1).to_be_bytes();
                self.sessions.put(context, grouping, &session_key(time), Some(&id))?;
                self.open(context, grouping, id, window)?
            }
        };
        self.add(context, row, slot)?;
        if let Some(rows) = &mut self.rows {
            let session = self.groups.window(slot).expect("the session is open");
            let length_ms = self.rules.deadline(session).saturating_sub(session.start);
            rows.longest_ms = rows.longest_ms.max(length_ms);
            rows.add(context, row)?;
        }
        Ok(true)
    }

    /// Removes a closed session from its map. If it was the last one, the floor starts to expire.
    pub(super) fn forget_session(
        &mut self,
        state: &mut dyn State,
        grouping: &[u8],
        id: WindowId,
        window: Window,
        gap_ms: i64,
    ) -> Result<()> {
        if self.sessions.value(state, grouping, &session_key(window.start))? == Some(&id[..]) {
            self.replace_with_floor(state, grouping, window)?;
        }
        match self.expire_floor(state, grouping, gap_ms)? {
            Some(expiry) => self.timers.push(state, expiry, &[grouping, &FLOOR_ID].concat()),
            None => Ok(()),
        }
    }

    /// Removes the floor of a map without sessions, or returns its expiry time if that is not due.
    pub(super) fn expire_floor(
        &mut self,
        state: &mut dyn State,
        grouping: &[u8],
        gap_ms: i64,
    ) -> Result<Option<i64>> {
        if self.sessions.first(state, grouping, &[])?.is_none_or(|(key, _)| key != FLOOR_KEY) {
            return Ok(None);
        }
        let expiry = self.floor(state, grouping)?.saturating_add(floor_retention_ms(gap_ms));
        if expiry >= self.frontier() {
            return Ok(Some(expiry));
        }
        self.sessions.put(state, grouping, &FLOOR_KEY, None)?;
        Ok(None)
    }

    fn replace_with_floor(
        &mut self,
        state: &mut dyn State,
        grouping: &[u8],
        closed: Window,
    ) -> Result<()> {
        self.sessions.put(state, grouping, &session_key(closed.start), None)?;
        self.raise_floor(state, grouping, self.rules.deadline(closed))
    }

    fn raise_floor(&mut self, state: &mut dyn State, grouping: &[u8], floor: i64) -> Result<()> {
        if floor > self.floor(state, grouping)? {
            self.sessions.put(state, grouping, &FLOOR_KEY, Some(&floor.to_be_bytes()))?;
        }
        Ok(())
    }

    fn floor(&mut self, state: &mut dyn State, grouping: &[u8]) -> Result<i64> {
        let stored = self.sessions.value(state, grouping, &FLOOR_KEY)?;
        stored.map_or(Ok(i64::MIN), |bytes| read_integers(bytes).map(|([floor], _)| floor))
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
        while let Some((key, id)) = self.sessions.first(state, grouping, &from)?
            && key != FLOOR_KEY
        {
            let id = WindowId::try_from(id).map_err(|_| malformed())?;
            let slot = self.load(state, grouping, id)?;
            let window = self.groups.window(slot).filter(|window| window.end >= earliest_end);
            let Some(window) = window else { break };
            if !self.is_closed(window) {
                return Ok(Some(Session { id, slot, window }));
            }
            self.replace_with_floor(state, grouping, window)?;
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

pub(super) fn floor_retention_ms(gap_ms: i64) -> i64 {
    gap_ms.saturating_mul(2)
}

/// Inverts all bits except the sign, so that a later start sorts first.
fn session_key(start: i64) -> [u8; 8] {
    (start ^ i64::MAX).to_be_bytes()
}
