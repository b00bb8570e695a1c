//! Aggregates a stream by key and time window, and implements the emit strategies.

use super::aggregate::Fold;
use super::{drop_record, report_late};
use crate::error::Result;
use crate::record::Record;
use crate::store::FlushListener;
use crate::task::{Operator, ProcessorContext, StoreRef, TimeCell};
use crate::value::{Change, Stamped, Value};
use crate::windows::{EmitStrategy, FixedWindows, Window, WindowedKey};

/// Emits windowed results: either every update, or only the final result when a window closes.
pub(crate) struct Emitter {
    pub strategy: EmitStrategy,
    pub sends_old: bool,
    store: StoreRef,
    next: TimeCell,
    last_close: TimeCell,
}

impl Emitter {
    pub fn new(store: &str, strategy: EmitStrategy, sends_old: bool) -> Self {
        let next = TimeCell::new(0);
        let last_close = TimeCell::new(-1);
        Self { strategy, sends_old, store: StoreRef::new(store), next, last_close }
    }

    pub fn store(&self, context: &ProcessorContext<'_>) -> Result<usize> {
        self.store.id(context)
    }

    /// Returns true if the store started ahead of the input, as a standby replica can, and has
    /// expired the entries at `time`. Their window may still be open, and an update would replace its
    /// result with that of a single record.
    pub fn has_expired(&self, context: &mut ProcessorContext<'_>, time: i64) -> Result<bool> {
        let id = self.store(context)?;
        let store = context.slot(id);
        Ok(store.is_ahead && store.has_expired(time))
    }

    /// Initializes the emitter and resumes its operator's `observed_time`. `wait` is how far the
    /// window close time trails that time, in milliseconds.
    pub fn init(
        &self,
        context: &mut ProcessorContext<'_>,
        observed_time: &TimeCell,
        wait: i64,
    ) -> Result<()> {
        let id = self.store(context)?;
        context.resume_operator_time(self.store.name(), observed_time, id)?;
        if self.strategy == EmitStrategy::OnWindowUpdate {
            let listener = FlushListener { node: context.node, sends_old: self.sends_old };
            context.slot(id).set_listener(listener);
            return Ok(());
        }
        if let Some(time) = context.state.processor_metadata.get(self.store.name()) {
            self.last_close.set(*time);
            return Ok(());
        }
        // Earlier releases committed the stream time but not the close time. Assume that they
        // emitted everything except the last emit interval. If there is no stream time either,
        // nothing was committed and all records will be reprocessed.
        let interval = context.state.settings.emit_interval;
        self.mark_emitted(context, (observed_time.get() - wait - interval).max(-1));
        Ok(())
    }

    /// Returns true if updates are forwarded immediately, rather than on cache flush or window
    /// close.
    pub fn is_direct(&self, context: &mut ProcessorContext<'_>) -> Result<bool> {
        let id = self.store(context)?;
        Ok(self.strategy == EmitStrategy::OnWindowUpdate && context.slot(id).cache.is_none())
    }

    /// Forwards an update, unless it is deferred until cache flush or window close.
    pub fn update(
        &self,
        context: &mut ProcessorContext<'_>,
        record: Record,
        new: Option<Value>,
        old: Option<Value>,
    ) -> Result<()> {
        if !self.is_direct(context)? {
            return Ok(());
        }
        let change = Change::latest(new, old.filter(|_| self.sends_old));
        context.forward(record.with_value(change.into_value()))
    }

    /// Returns the window close time of the last emit, or -1 if there was none.
    pub fn last_close(&self) -> i64 {
        self.last_close.get()
    }

    /// Returns true if storing an entry at `time` would expire results that have not been emitted.
    /// `unsent` is the earliest time of such a result.
    pub fn must_emit_early(
        &self,
        context: &mut ProcessorContext<'_>,
        unsent: i64,
        time: i64,
    ) -> Result<bool> {
        if self.strategy == EmitStrategy::OnWindowUpdate {
            return Ok(false);
        }
        let id = self.store(context)?;
        Ok(unsent < context.slot(id).retained_from(time))
    }

    /// If a check for closed windows is due, returns the close time of the last emit.
    pub fn last_close_if_due(
        &self,
        context: &ProcessorContext<'_>,
        close_time: i64,
    ) -> Option<i64> {
        let now = context.current_system_time_ms();
        if self.strategy == EmitStrategy::OnWindowUpdate || now < self.next.get() {
            return None;
        }
        self.next.set(now + context.state.settings.emit_interval);
        Some(self.last_close.get()).filter(|last| *last == -1 || *last < close_time)
    }

    /// Emits final results for the windows that start in `from..=to`.
    pub fn emit_windows(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        from: i64,
        to: i64,
        close_time: i64,
    ) -> Result<()> {
        let id = self.store(context)?;
        for (key, row) in context.windows(id).fetch_all(from, to)? {
            let timestamp = row.timestamp.unwrap_or(-1);
            self.emit(context, record, key, timestamp, row.value)?;
        }
        self.mark_emitted(context, close_time);
        Ok(())
    }

    pub fn emit(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        key: WindowedKey,
        timestamp: i64,
        value: Value,
    ) -> Result<()> {
        let record = Record {
            key: Some(Value::new(key)),
            value: Change::latest(Some(value), None).into_value(),
            timestamp,
            headers: record.headers.clone(),
        };
        context.forward(record)
    }

    /// Records that all windows closed by `close_time` have been emitted.
    pub fn mark_emitted(&self, context: &mut ProcessorContext<'_>, close_time: i64) {
        self.last_close.set(close_time);
        context.state.processor_metadata.insert(self.store.name().to_owned(), close_time);
    }
}

/// Keeps an aggregate for each key and each window that a record falls into.
pub(crate) struct WindowAggregate {
    pub windows: FixedWindows,
    pub fold: Fold,
    pub emitter: Emitter,
    observed_time: TimeCell,
}

impl WindowAggregate {
    pub fn new(windows: FixedWindows, fold: Fold, emitter: Emitter) -> Self {
        Self { windows, fold, emitter, observed_time: TimeCell::new(-1) }
    }

    fn update(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        key: &Value,
        window: Window,
    ) -> Result<()> {
        let id = self.emitter.store(context)?;
        let store_key = context.windows(id).encode_key(key, window.start)?;
        let stored = context.windows(id).fetch_at(&store_key)?;
        let (old, timestamp) = match stored {
            Some(row) => (Some(row.value), record.timestamp.max(row.timestamp.unwrap_or(-1))),
            None => (self.fold.initial()?, record.timestamp),
        };
        let new = self.fold.add(Some(key), record.value.as_ref(), old.as_ref())?;
        let timestamp_kept = if new.is_some() { timestamp } else { -1 };
        context.windows(id).put_at(store_key, new.as_ref(), timestamp_kept)?;
        if !self.emitter.is_direct(context)? {
            return Ok(());
        }
        let key = Value::new(WindowedKey { key: key.clone(), window });
        let record = record.clone().with_key(Some(key)).with_timestamp(timestamp);
        self.emitter.update(context, record, new, old)
    }

    /// Emits final results for the windows that have closed since the last emit.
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
        if close_time == -1 { 0 } else { (close_time - self.windows.size() + 1).max(0) }
    }

    fn emit_since(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        last: i64,
        close_time: i64,
    ) -> Result<()> {
        let from = self.first_open(last);
        let to = close_time - self.windows.size();
        let is_new =
            last == -1 || !self.windows.windows_for(to).eq(self.windows.windows_for(from - 1));
        if to >= 0 && is_new {
            self.emitter.emit_windows(context, record, from, to, close_time)?;
        }
        Ok(())
    }

    /// Emits results that would expire when the record is stored, regardless of the emit interval.
    ///
    /// Kafka Streams checks for closed windows after the write, so it loses a window that the
    /// record both closes and expires unless the window is cached. This method matches that
    /// behavior.
    fn emit_expiring(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        before: i64,
        close_time: i64,
    ) -> Result<()> {
        if record.timestamp <= before || self.emitter.strategy == EmitStrategy::OnWindowUpdate {
            return Ok(());
        }
        let last = self.emitter.last_close();
        let advance = self.windows.advance();
        let unsent = (self.first_open(last) + advance - 1) / advance * advance;
        let newest = record.timestamp / advance * advance;
        if !self.emitter.must_emit_early(context, unsent, newest)? {
            return Ok(());
        }
        let id = self.emitter.store(context)?;
        let is_held = before == -1 || context.slot(id).cache.is_some();
        let close_time = if is_held { close_time } else { before - self.windows.grace() };
        if last < close_time { self.emit_since(context, record, last, close_time) } else { Ok(()) }
    }
}

impl Operator for WindowAggregate {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.emitter.init(context, &self.observed_time, self.windows.grace())
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Some(key) = record.key.clone() else { return drop_record(context) };
        let before = self.observed_time.get();
        let close_time = self.observed_time.advance(record.timestamp) - self.windows.grace();
        self.emit_expiring(context, &record, before, close_time)?;
        let mut is_late = false;
        for window in self.windows.windows_for(record.timestamp) {
            if window.end > close_time && !self.emitter.has_expired(context, window.start)? {
                self.update(context, &record, &key, window)?;
            } else {
                drop_record(context)?;
                is_late = true;
            }
        }
        if is_late {
            report_late(context, record.timestamp, self.observed_time.get());
        }
        self.emit_closed(context, &record, close_time)
    }
}

/// Sets the value for a window. `None` deletes it.
pub(super) fn put_window(
    context: &mut ProcessorContext<'_>,
    id: usize,
    key: &Value,
    window: Window,
    stamped: Option<&Stamped>,
) -> Result<()> {
    let timestamp = stamped.map_or(-1, |stamped| stamped.timestamp);
    let value = stamped.map(|stamped| &stamped.value);
    context.windows(id).put(key, value, timestamp, window.start)
}
