//! Aggregates a stream by key and sliding window.
//!
//! Each record defines a left window, which ends at the record, and, if later records exist, a
//! right window, which starts just after it. Windows are created lazily, and a new window starts
//! from the aggregate of an existing window that contains the same records.

use super::aggregate::Fold;
use super::drop_record;
use super::windowed::{Emitter, put_window};
use crate::error::{Error, Result};
use crate::record::Record;
use crate::task::{Operator, ProcessorContext, TimeCell};
use crate::value::{Stamped, Value};
use crate::windows::{SlidingWindows, Window, WindowedKey};

/// Keeps an aggregate for each key and each sliding window.
pub(crate) struct SlidingAggregate {
    windows: SlidingWindows,
    fold: Fold,
    emitter: Emitter,
    observed_time: TimeCell,
}

/// An incoming record and the current window close time.
struct IncomingRecord<'r> {
    record: &'r Record,
    key: &'r Value,
    close_time: i64,
}

/// The windows found around a record.
#[derive(Default)]
struct NearbyWindows {
    starts: Vec<i64>,
    /// Aggregate of the records before this one.
    left: Option<Stamped>,
    /// Aggregate that holds the records after this one.
    right: Option<Stamped>,
    has_left: bool,
    has_right: bool,
    /// Timestamp of the previous record.
    previous: Option<i64>,
}

impl SlidingAggregate {
    pub fn new(windows: SlidingWindows, fold: Fold, emitter: Emitter) -> Self {
        Self { windows, fold, emitter, observed_time: TimeCell::new(-1) }
    }

    fn window(&self, start: i64) -> Result<Window> {
        Window { start, end: start + self.windows.difference }.validate_time_window()
    }

    /// Returns the stored windows that the record can affect, with their aggregates, ordered by
    /// start time.
    fn stored_windows(
        &self,
        context: &mut ProcessorContext<'_>,
        incoming: &IncomingRecord<'_>,
        from: i64,
    ) -> Result<Vec<(i64, Stamped)>> {
        let id = self.emitter.store(context)?;
        let to = incoming.record.timestamp + 1;
        // The window after the previous record stays open for up to 2 ms after the store has
        // expired the window that reveals that record.
        let found = context.windows(id).fetch_range_with_margin(incoming.key, from, to, 2)?;
        let stamped = |(start, row): (i64, crate::value::Row)| {
            (start, Stamped { value: row.value, timestamp: row.timestamp.unwrap_or(-1) })
        };
        Ok(found.into_iter().map(stamped).collect())
    }

    /// Adds the record to a window that is still open.
    fn update(
        &self,
        context: &mut ProcessorContext<'_>,
        incoming: &IncomingRecord<'_>,
        window: Window,
        old: Option<Value>,
        time: i64,
    ) -> Result<()> {
        if window.end < incoming.close_time {
            return drop_record(context);
        }
        let IncomingRecord { record, key, .. } = incoming;
        let new = self.fold.add(Some(key), record.value.as_ref(), old.as_ref())?;
        let timestamp = if old.is_none() { record.timestamp } else { record.timestamp.max(time) };
        self.set(context, incoming, window, new, old, timestamp)
    }

    fn set(
        &self,
        context: &mut ProcessorContext<'_>,
        IncomingRecord { record, key, .. }: &IncomingRecord<'_>,
        window: Window,
        new: Option<Value>,
        old: Option<Value>,
        timestamp: i64,
    ) -> Result<()> {
        let id = self.emitter.store(context)?;
        let stamped = new.clone().map(|value| Stamped { value, timestamp });
        put_window(context, id, key, window, stamped.as_ref())?;
        let key = Value::new(WindowedKey { key: (*key).clone(), window });
        let record = (*record).clone().with_key(Some(key)).with_timestamp(timestamp);
        self.emitter.update(context, record, new, old)
    }

    /// Processes a record whose timestamp is less than the window size. All such records share the
    /// window that starts at 0.
    fn process_early(
        &self,
        context: &mut ProcessorContext<'_>,
        incoming: &IncomingRecord<'_>,
    ) -> Result<()> {
        let time = incoming.record.timestamp;
        if time < 0 {
            return Err(Error::argument(
                "Early record for sliding windows must not be of a negative time",
            ));
        }
        let mut found = NearbyWindows::default();
        let mut combined = None;
        for (start, stored) in self.stored_windows(context, incoming, 0)? {
            found.starts.push(start);
            if start == 0 {
                found.previous = Some(stored.timestamp).filter(|last| *last < time);
                combined = Some(stored);
            } else if start <= time {
                let old = Some(stored.value.clone());
                let old_time = stored.timestamp;
                found.right = Some(stored);
                self.update(context, incoming, self.window(start)?, old, old_time)?;
            } else {
                found.has_right = true;
            }
        }
        if found.right.is_none() {
            found.right = combined.clone().filter(|combined: &Stamped| combined.timestamp > time);
        }
        self.create_right(context, incoming, &found)?;
        if let Some(previous) = found.previous.filter(|time| !found.starts.contains(&(time + 1))) {
            self.update(context, incoming, self.window(previous + 1)?, self.fold.initial()?, time)?;
        }
        let (old, old_time) = match combined {
            Some(combined) => (Some(combined.value), combined.timestamp),
            None => (self.fold.initial()?, time),
        };
        self.update(context, incoming, self.window(0)?, old, old_time)
    }

    /// Updates the windows that contain the record's timestamp, latest first, and creates any
    /// missing windows.
    fn process_in_reverse(
        &self,
        context: &mut ProcessorContext<'_>,
        incoming: &IncomingRecord<'_>,
    ) -> Result<()> {
        let time = incoming.record.timestamp;
        let from = (time - 2 * self.windows.difference).max(0);
        let mut found = NearbyWindows::default();
        for (start, stored) in self.stored_windows(context, incoming, from)?.into_iter().rev() {
            found.starts.push(start);
            let window = self.window(start)?;
            let old = Some(stored.value.clone());
            let old_time = stored.timestamp;
            if start == time + 1 {
                found.has_right = true;
            } else if window.end > time {
                found.right.get_or_insert(stored);
                self.update(context, incoming, window, old, old_time)?;
            } else if window.end == time {
                found.has_left = true;
                self.update(context, incoming, window, old, old_time)?;
                if stored.timestamp >= time {
                    return Ok(());
                }
                found.previous = Some(stored.timestamp);
            } else {
                found.previous = Some(stored.timestamp);
                found.left = Some(stored);
                break;
            }
        }
        self.create_windows(context, incoming, &found)
    }

    fn create_windows(
        &self,
        context: &mut ProcessorContext<'_>,
        incoming: &IncomingRecord<'_>,
        found: &NearbyWindows,
    ) -> Result<()> {
        let time = incoming.record.timestamp;
        let difference = self.windows.difference;
        if let Some(start) = found.previous.map(|previous| previous + 1)
            && !found.starts.contains(&start)
            && start + difference >= time
        {
            self.update(context, incoming, self.window(start)?, self.fold.initial()?, time)?;
        }
        if !found.has_left {
            let has_previous = found.previous.is_some_and(|previous| time - difference <= previous);
            let old = match &found.left {
                Some(left) if has_previous => Some(left.value.clone()),
                _ => self.fold.initial()?,
            };
            self.update(context, incoming, self.window(time - difference)?, old, time)?;
        }
        self.create_right(context, incoming, found)
    }

    /// Creates the record's right window if it would contain later records.
    fn create_right(
        &self,
        context: &mut ProcessorContext<'_>,
        incoming: &IncomingRecord<'_>,
        found: &NearbyWindows,
    ) -> Result<()> {
        let time = incoming.record.timestamp;
        match &found.right {
            Some(right) if !found.has_right && right.timestamp > time => self.set(
                context,
                incoming,
                self.window(time + 1)?,
                Some(right.value.clone()),
                None,
                right.timestamp,
            ),
            _ => Ok(()),
        }
    }

    fn emit_closed(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        close_time: i64,
    ) -> Result<()> {
        match self.emitter.last_close_if_due(context, close_time) {
            Some(last) => self.emit_since(context, record, last, close_time),
            None => Ok(()),
        }
    }

    /// Returns the start of the first window that is still open at close time `close_time`.
    fn first_open(&self, close_time: i64) -> i64 {
        if close_time == -1 { 0 } else { (close_time - self.windows.difference).max(0) }
    }

    fn emit_since(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        last: i64,
        close_time: i64,
    ) -> Result<()> {
        let from = self.first_open(last);
        let to = close_time - self.windows.difference - 1;
        if to < 0 {
            return Ok(());
        }
        self.emitter.emit_windows(context, record, from, to, close_time)
    }

    /// Emits results that would expire when the record is stored, regardless of the emit interval.
    /// As in Kafka Streams, windows closed by the record itself may still expire without being
    /// emitted.
    fn emit_expiring(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        before: i64,
        close_time: i64,
    ) -> Result<()> {
        let last = self.emitter.last_close();
        let close_time = if before == -1 { close_time } else { before - self.windows.grace };
        let is_urgent = record.timestamp > before
            && last < close_time
            && self.emitter.must_emit_early(context, self.first_open(last), record.timestamp)?;
        if is_urgent { self.emit_since(context, record, last, close_time) } else { Ok(()) }
    }
}

impl Operator for SlidingAggregate {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.emitter.init(context, &self.observed_time, self.windows.grace)
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let (Some(key), Some(_)) = (&record.key, &record.value) else {
            return drop_record(context);
        };
        let before = self.observed_time.get();
        let close_time = self.observed_time.advance(record.timestamp) - self.windows.grace;
        self.emit_expiring(context, &record, before, close_time)?;
        if record.timestamp + self.windows.difference < close_time
            || self.emitter.has_expired(context, record.timestamp)?
        {
            return drop_record(context);
        }
        let incoming = IncomingRecord { record: &record, key, close_time };
        if record.timestamp < self.windows.difference {
            return self.process_early(context, &incoming);
        }
        self.process_in_reverse(context, &incoming)?;
        self.emit_closed(context, &record, close_time)
    }
}
