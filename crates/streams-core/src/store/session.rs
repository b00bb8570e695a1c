//! The processor API for session stores.

use bytes::Bytes;

use super::access::decode_session;
use super::batch::Cursor;
use super::builder::StoreShape;
use super::key_value::{check_writable, reversed};
use super::layout::{EntryKey, KeyLayout};
use super::row_value::RowValue;
use crate::error::{Error, Result};
use crate::task::ProcessorContext;
use crate::value::Value;
use crate::windows::{Window, WindowedKey};

/// A session store. Times are in milliseconds since the Unix epoch.
pub struct SessionStore<'c, 'a> {
    pub(crate) context: &'c mut ProcessorContext<'a>,
    pub(crate) id: usize,
    pub(crate) is_read_only: bool,
}

impl SessionStore<'_, '_> {
    fn layout(&mut self) -> Result<KeyLayout> {
        match self.context.slot(self.id).shape {
            StoreShape::Session { layout, .. } => Ok(layout),
            _ => Err(Error::unsupported("the store is not a session store")),
        }
    }

    fn entry(&mut self, key: &Value, window: Window) -> Result<Bytes> {
        let layout = self.layout()?;
        let key = self.context.slot(self.id).key_bytes(key)?;
        Ok(layout.encode(&EntryKey::for_session(layout, key, window.start, window.end)))
    }

    /// Sets the aggregate for a session. `None` deletes it.
    pub fn put(&mut self, key: &Value, window: Window, aggregate: Option<&Value>) -> Result<()> {
        check_writable(self.is_read_only)?;
        let entry = self.entry(key, window.validate_session()?)?;
        let value = aggregate.map(|value| self.context.row_value(self.id, value, 0)).transpose()?;
        self.context.write(self.id, &entry, value)
    }

    /// Deletes a session.
    pub fn remove(&mut self, key: &Value, window: Window) -> Result<()> {
        self.put(key, window, None)
    }

    /// Returns the aggregate for a session, or `None` if there is no such session.
    pub fn fetch_session(&mut self, key: &Value, window: Window) -> Result<Option<Value>> {
        let entry = self.entry(key, window)?;
        Ok(self.context.read(self.id, &entry)?.map(|(value, _)| value))
    }

    /// Returns the sessions for `key` that end at or after `earliest_end` and start at or before
    /// `latest_start`.
    pub fn find_sessions(
        &mut self,
        key: &Value,
        earliest_end: i64,
        latest_start: i64,
    ) -> Result<Vec<(WindowedKey, Value)>> {
        self.find_with_margin(key, earliest_end, latest_start, 0)
    }

    /// Returns the sessions that an aggregation merges. `stream_time` excludes the current record.
    ///
    /// Kafka Streams also merges the expired sessions that its cache happens to hold, and does not
    /// retract their results. So that commits and restarts make no difference, a cached store here
    /// merges all sessions of the retained segments, and first emits those that have expired.
    pub(crate) fn find_sessions_to_merge(
        &mut self,
        key: &Value,
        earliest_end: i64,
        latest_start: i64,
        stream_time: i64,
    ) -> Result<Vec<(WindowedKey, Value)>> {
        let slot = self.context.slot(self.id);
        let Some((_, retention)) = slot.windows().filter(|_| slot.cache.is_some()) else {
            // A session is still open in the millisecond in which the store expires it.
            return self.find_with_margin(key, earliest_end, latest_start, 1);
        };
        let earliest_end = earliest_end.max(slot.retained_from(stream_time));
        let sessions = self.find_with_margin(key, earliest_end, latest_start, i64::MAX)?;
        if sessions.iter().any(|(session, _)| session.window.end <= stream_time - retention) {
            self.context.flush_cache(self.id)?;
        }
        Ok(sessions)
    }

    fn find_with_margin(
        &mut self,
        key: &Value,
        earliest_end: i64,
        latest_start: i64,
        margin_ms: i64,
    ) -> Result<Vec<(WindowedKey, Value)>> {
        let layout = self.layout()?;
        let key = self.context.slot(self.id).key_bytes(key)?;
        let entries = self
            .context
            .fetch_key(self.id, layout, &key, earliest_end.max(0), i64::MAX, margin_ms)?
            .into_iter()
            .map(|(entry, value)| (layout.encode(&entry), value));
        self.sessions(entries.collect(), |window| window.start <= latest_start)
    }

    /// Like `find_sessions`, in reverse order.
    pub fn backward_find_sessions(
        &mut self,
        key: &Value,
        earliest_end: i64,
        latest_start: i64,
    ) -> Result<Vec<(WindowedKey, Value)>> {
        self.find_sessions(key, earliest_end, latest_start).map(reversed)
    }

    /// Returns the sessions that end in `earliest_end..=latest_end`, for all keys. Fails for
    /// persistent stores ordered by key.
    pub fn find_ended_sessions(
        &mut self,
        earliest_end: i64,
        latest_end: i64,
    ) -> Result<Vec<(WindowedKey, Value)>> {
        let layout = self.layout()?;
        if matches!(layout, KeyLayout::KeyFirst { .. }) {
            return Err(Error::unsupported(
                "This API is not supported by this implementation of SessionStore.",
            ));
        }
        // Sessions past their retention remain visible until their segment is dropped.
        let bounds = layout.span(earliest_end, latest_end);
        let entries = self.context.scan_from(self.id, &bounds, None)?;
        self.sessions(entries, |window| window.end >= earliest_end && window.end <= latest_end)
    }

    /// Returns all sessions.
    pub fn all(&mut self) -> Result<Vec<(WindowedKey, Value)>> {
        let bounds = self.layout()?.span(0, i64::MAX);
        let entries = self.context.scan(self.id, &bounds)?;
        self.sessions(entries, |_| true)
    }

    /// Returns the next batch of sessions in the order of [`all`](Self::all), and advances
    /// `cursor`.
    pub fn next_batch(&mut self, cursor: &mut Cursor) -> Result<Vec<(WindowedKey, Value)>> {
        self.layout()?;
        let entries = self.context.next_rows(self.id, cursor)?;
        self.sessions(entries, |_| true)
    }

    fn sessions(
        &mut self,
        entries: Vec<(Bytes, RowValue)>,
        predicate: impl Fn(Window) -> bool,
    ) -> Result<Vec<(WindowedKey, Value)>> {
        let layout = self.layout()?;
        let slot = self.context.slot(self.id);
        let mut sessions = Vec::new();
        for (bytes, value) in entries {
            let (key, window) = decode_session(layout, &bytes);
            if predicate(window) {
                let key = WindowedKey { key: slot.deserialize_key(&key)?, window };
                sessions.push((key, slot.decode_row(&value)?.0));
            }
        }
        Ok(sessions)
    }
}
