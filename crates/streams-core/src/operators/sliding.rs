//! Aggregates a stream by key and sliding window.
//!
//! Each record defines a left window, which ends at the record, and, if later records exist, a
//! right window, which starts just after it. Windows are created lazily, and a new window starts
//! from the aggregate of an existing window that contains the same records.

use super::aggregate::Fold;
use super::drop_record;
use super::windowed::{Emitter, Moment, put_window};
use crate::error::{Error, Result};
use crate::record::Record;
use crate::task::{Operator, ProcessorContext};
use crate::value::{Stamped, Value};
use crate::windows::{SlidingWindows, Window, WindowedKey};

/// Keeps an aggregate for each key and each sliding window.
pub(crate) struct SlidingAggregate {
    windows: SlidingWindows,
    fold: Fold,
    emitter: Emitter,
    observed: Moment,
}

/// An incoming record and the current window close time.
struct Arrival<'r> {
    record: &'r Record,
    key: &'r Value,
    close: i64,
}

/// Windows that were found around a record.
#[derive(Default)]
struct Found {
    starts: Vec<i64>,
    /// Aggregate of the records before this one.
    left: Option<Stamped>,
    /// Aggregate that holds the records after this one.
    right: Option<Stamped>,
    has_left: bool,
    has_right: bool,
    /// Time of the record before this one.
    previous: Option<i64>,
}

impl SlidingAggregate {
    pub fn new(windows: SlidingWindows, fold: Fold, emitter: Emitter) -> Self {
        Self { windows, fold, emitter, observed: Moment::new(-1) }
    }

    fn window(&self, start: i64) -> Result<Window> {
        Window { start, end: start + self.windows.difference }.of_time()
    }

    /// Returns the stored windows that the record can affect, with their aggregates, ordered by
    /// start time.
    fn stored(
        &self,
        context: &mut ProcessorContext<'_>,
        arrival: &Arrival<'_>,
        from: i64,
    ) -> Result<Vec<(i64, Stamped)>> {
        let id = self.emitter.store(context)?;
        let to = arrival.record.timestamp + 1;
        let found = context.windows(id).fetch_range(arrival.key, from, to)?;
        let stamped = |(start, row): (i64, crate::value::Row)| {
            (start, Stamped { value: row.value, timestamp: row.timestamp.unwrap_or(-1) })
        };
        Ok(found.into_iter().map(stamped).collect())
    }

    /// Adds the record to a window that is still open.
    fn update(
        &self,
        context: &mut ProcessorContext<'_>,
        arrival: &Arrival<'_>,
        window: Window,
        old: Option<Value>,
        time: i64,
    ) -> Result<()> {
        if window.end < arrival.close {
            return drop_record(context);
        }
        let Arrival { record, key, .. } = arrival;
        let new = self.fold.add(Some(key), record.value.as_ref(), old.as_ref())?;
        let timestamp = if old.is_none() { record.timestamp } else { record.timestamp.max(time) };
        self.set(context, arrival, window, new, old, timestamp)
    }

    fn set(
        &self,
        context: &mut ProcessorContext<'_>,
        Arrival { record, key, .. }: &Arrival<'_>,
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
        arrival: &Arrival<'_>,
    ) -> Result<()> {
        let time = arrival.record.timestamp;
        if time < 0 {
            return Err(Error::argument(
                "Early record for sliding windows must not be of a negative time",
            ));
        }
        let mut found = Found::default();
        let mut combined = None;
        for (start, stored) in self.stored(context, arrival, 0)? {
            found.starts.push(start);
            if start == 0 {
                found.previous = Some(stored.timestamp).filter(|last| *last < time);
                combined = Some(stored);
            } else if start <= time {
                let old = Some(stored.value.clone());
                let old_time = stored.timestamp;
                found.right = Some(stored);
                self.update(context, arrival, self.window(start)?, old, old_time)?;
            } else {
                found.has_right = true;
            }
        }
        if found.right.is_none() {
            found.right = combined.clone().filter(|combined: &Stamped| combined.timestamp > time);
        }
        self.create_right(context, arrival, &found)?;
        if let Some(previous) = found.previous.filter(|time| !found.starts.contains(&(time + 1))) {
            self.update(context, arrival, self.window(previous + 1)?, self.fold.initial()?, time)?;
        }
        let (old, old_time) = match combined {
            Some(combined) => (Some(combined.value), combined.timestamp),
            None => (self.fold.initial()?, time),
        };
        self.update(context, arrival, self.window(0)?, old, old_time)
    }

    /// Updates the windows that contain the record's timestamp, latest first, and creates any
    /// missing windows.
    fn process_late(
        &self,
        context: &mut ProcessorContext<'_>,
        arrival: &Arrival<'_>,
    ) -> Result<()> {
        let time = arrival.record.timestamp;
        let from = (time - 2 * self.windows.difference).max(0);
        let mut found = Found::default();
        for (start, stored) in self.stored(context, arrival, from)?.into_iter().rev() {
            found.starts.push(start);
            let window = self.window(start)?;
            let old = Some(stored.value.clone());
            let old_time = stored.timestamp;
            if start == time + 1 {
                found.has_right = true;
            } else if window.end > time {
                found.right.get_or_insert(stored);
                self.update(context, arrival, window, old, old_time)?;
            } else if window.end == time {
                found.has_left = true;
                self.update(context, arrival, window, old, old_time)?;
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
        self.create_windows(context, arrival, &found)
    }

    fn create_windows(
        &self,
        context: &mut ProcessorContext<'_>,
        arrival: &Arrival<'_>,
        found: &Found,
    ) -> Result<()> {
        let time = arrival.record.timestamp;
        let difference = self.windows.difference;
        if let Some(start) = found.previous.map(|previous| previous + 1)
            && !found.starts.contains(&start)
            && start + difference >= time
        {
            self.update(context, arrival, self.window(start)?, self.fold.initial()?, time)?;
        }
        if !found.has_left {
            let has_previous = found.previous.is_some_and(|previous| time - difference <= previous);
            let old = match &found.left {
                Some(left) if has_previous => Some(left.value.clone()),
                _ => self.fold.initial()?,
            };
            self.update(context, arrival, self.window(time - difference)?, old, time)?;
        }
        self.create_right(context, arrival, found)
    }

    /// Creates the record's right window if it would contain later records.
    fn create_right(
        &self,
        context: &mut ProcessorContext<'_>,
        arrival: &Arrival<'_>,
        found: &Found,
    ) -> Result<()> {
        let time = arrival.record.timestamp;
        match &found.right {
            Some(right) if !found.has_right && right.timestamp > time => self.set(
                context,
                arrival,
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
        close: i64,
    ) -> Result<()> {
        match self.emitter.is_due(context, close) {
            Some(last) => self.emit_since(context, record, last, close),
            None => Ok(()),
        }
    }

    /// Returns the start of the first window that is still open at close time `close`.
    fn first_open(&self, close: i64) -> i64 {
        if close == -1 { 0 } else { (close - self.windows.difference).max(0) }
    }

    fn emit_since(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        last: i64,
        close: i64,
    ) -> Result<()> {
        let from = self.first_open(last);
        let to = close - self.windows.difference - 1;
        if to < 0 {
            return Ok(());
        }
        self.emitter.emit_windows(context, record, from, to, close)
    }

    /// Emits results that storing the record would expire, regardless of the emit interval. As in
    /// Kafka Streams, windows closed by the record itself may still expire without being emitted.
    fn emit_expiring(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        before: i64,
        close: i64,
    ) -> Result<()> {
        let last = self.emitter.last_close();
        let close = if before == -1 { close } else { before - self.windows.grace };
        let is_urgent = record.timestamp > before
            && last < close
            && self.emitter.must_hurry(context, self.first_open(last), record.timestamp)?;
        if is_urgent { self.emit_since(context, record, last, close) } else { Ok(()) }
    }
}

impl Operator for SlidingAggregate {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.emitter.init(context, self.windows.grace)
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let (Some(key), Some(_)) = (&record.key, &record.value) else {
            return drop_record(context);
        };
        let before = self.observed.get();
        let close = self.observed.advance(record.timestamp) - self.windows.grace;
        self.emit_expiring(context, &record, before, close)?;
        if record.timestamp + self.windows.difference < close {
            return drop_record(context);
        }
        let arrival = Arrival { record: &record, key, close };
        if record.timestamp < self.windows.difference {
            return self.process_early(context, &arrival);
        }
        self.process_late(context, &arrival)?;
        self.emit_closed(context, &record, close)
    }
}
