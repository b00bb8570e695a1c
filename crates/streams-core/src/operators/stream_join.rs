//! The operators for a windowed stream-stream join.
//!
//! Each side stores its records in a window store and looks up matches in the other side's store.
//! Left and outer joins also keep unmatched records in a shared store, and emit them with null once
//! their window has closed.

use std::sync::{Arc, OnceLock};

use super::{drop_record, report_late};
use crate::error::Result;
use crate::functions::{Combiner, Nullable};
use crate::record::Record;
use crate::serde::LazySerde;
use crate::store::{OuterEntry, Side};
use crate::task::{Operator, ProcessorContext, StoreRef, TimeCell, TimeKind};
use crate::value::Value;
use crate::windows::JoinWindows;

/// Forwards each record, then stores it for the other side to find.
pub(crate) struct JoinWindow(pub StoreRef);

impl Operator for JoinWindow {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        context.forward(record.clone())?;
        let Some(key) = &record.key else { return Ok(()) };
        let store = self.0.id(context)?;
        let timestamp = record.timestamp;
        context.windows(store).put(key, record.value.as_ref(), timestamp, timestamp)
    }
}

/// Time tracking shared by both sides of a join.
pub(crate) struct TimeTracker {
    stream_time: TimeCell,
    /// Timestamp of the oldest unmatched record.
    oldest: TimeCell,
    next_check: TimeCell,
}

impl Default for TimeTracker {
    fn default() -> Self {
        Self {
            stream_time: TimeCell::new(-1),
            oldest: TimeCell::new(i64::MAX),
            next_check: TimeCell::new(0),
        }
    }
}

/// The store for unmatched records, with the right and left value serdes, in that order.
#[derive(Clone)]
pub(crate) struct OuterStore {
    pub store: StoreRef,
    pub serdes: [LazySerde; 2],
}

/// The parameters for one side of a join.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JoinSide {
    pub side: Side,
    pub windows: JoinWindows,
    /// True if this side's unmatched records are emitted, joined with null.
    pub is_outer: bool,
}

impl JoinSide {
    /// Returns how far before and after a record its matches may be, in milliseconds.
    fn match_range(&self) -> (i64, i64) {
        match self.side {
            Side::Left => (self.windows.before, self.windows.after),
            Side::Right => (self.windows.after, self.windows.before),
        }
    }

    /// Calls the joiner with the two values in left-right order.
    fn join(
        &self,
        joiner: &Combiner,
        key: Nullable<'_>,
        own: Nullable<'_>,
        other: Nullable<'_>,
    ) -> Result<Option<Value>> {
        match self.side {
            Side::Left => joiner(key, own, other),
            Side::Right => joiner(key, other, own),
        }
    }

    fn opposite(&self) -> Side {
        match self.side {
            Side::Left => Side::Right,
            Side::Right => Side::Left,
        }
    }
}

/// Joins one side's records with the other side's stored records.
pub(crate) struct StreamJoin {
    pub side: JoinSide,
    pub joiner: Combiner,
    pub other: StoreRef,
    pub outer: Option<OuterStore>,
    /// The name under which both sides find their `TimeTracker`.
    pub join: String,
    time: OnceLock<Arc<TimeTracker>>,
}

impl StreamJoin {
    pub fn new(
        side: JoinSide,
        joiner: Combiner,
        other: &str,
        outer: Option<OuterStore>,
        join: &str,
    ) -> Self {
        let other = StoreRef::new(other);
        Self { side, joiner, other, outer, join: join.to_owned(), time: OnceLock::new() }
    }

    fn time(&self) -> &TimeTracker {
        self.time.get_or_init(Arc::default)
    }

    fn forward_with_null(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let key = record.key.as_ref();
        let value = record.value.as_ref();
        let joined = self.side.join(&self.joiner, key, value, None)?;
        context.forward(record.with_value(joined))
    }

    /// Emits the unmatched records whose window has closed.
    fn emit_unmatched(
        &self,
        context: &mut ProcessorContext<'_>,
        outer: &OuterStore,
        record: &Record,
    ) -> Result<()> {
        let JoinWindows { before, after, grace, .. } = self.side.windows;
        let stream_time = self.time().stream_time.get();
        let now = context.current_system_time_ms();
        let reach = self.side.match_range().1;
        let oldest = self.time().oldest.get();
        if oldest.wrapping_add(reach + grace) >= stream_time || now < self.time().next_check.get() {
            return Ok(());
        }
        self.time().next_check.set(now + context.state.settings.emit_interval);
        self.time().oldest.set(i64::MAX);
        let store = outer.store.id(context)?;
        let mut is_open = [false; 2];
        let mut store_key = None;
        while let Some(entry) = context.outer_next(store, store_key.as_ref(), &outer.serdes)? {
            self.time().oldest.set(entry.timestamp);
            if is_open == [true; 2] {
                break;
            }
            store_key = Some(entry.store_key.clone());
            let wait = if entry.side == Side::Left { after } else { before };
            if entry.timestamp + wait + grace >= stream_time {
                is_open[entry.side as usize] = true;
                continue;
            }
            self.forward_unmatched(context, &entry, record)?;
            context.outer_remove(store, &entry.store_key)?;
        }
        Ok(())
    }

    fn forward_unmatched(
        &self,
        context: &mut ProcessorContext<'_>,
        entry: &OuterEntry,
        record: &Record,
    ) -> Result<()> {
        for value in &entry.values {
            let (left, right) = match entry.side {
                Side::Left => (Some(value), None),
                Side::Right => (None, Some(value)),
            };
            let joined = (self.joiner)(Some(&entry.key), left, right)?;
            let record = record.clone().with_key(Some(entry.key.clone()));
            context.forward(record.with_value(joined).with_timestamp(entry.timestamp))?;
        }
        Ok(())
    }

    fn forward_joined(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        time: i64,
        other: Value,
    ) -> Result<()> {
        if let (Some(outer), Some(key)) = (&self.outer, &record.key) {
            let store = outer.store.id(context)?;
            let store_key = context.outer_key(store, time, self.side.opposite(), key)?;
            context.outer_remove(store, &store_key)?;
        }
        let key = record.key.as_ref();
        let value = record.value.as_ref();
        let joined = self.side.join(&self.joiner, key, value, Some(&other))?;
        context
            .forward(record.clone().with_value(joined).with_timestamp(record.timestamp.max(time)))
    }
}

impl Operator for StreamJoin {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        let time = context.state.join_times.entry(self.join.clone()).or_default();
        let time = self.time.get_or_init(|| time.clone());
        context.resume_time(TimeKind::OldestUnmatched, &self.join, &time.oldest);
        // The two sides together cover both stores.
        let other = self.other.id(context)?;
        context.resume_operator_time(&self.join, &time.stream_time, other)
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let time = record.timestamp;
        let stream_time = self.time().stream_time.advance(time);
        let (Some(key), Some(value)) = (&record.key, &record.value) else {
            if self.side.is_outer && record.value.is_some() {
                return self.forward_with_null(context, record);
            }
            return drop_record(context);
        };
        if let Some(outer) = self.outer.as_ref().filter(|_| time == stream_time) {
            self.emit_unmatched(context, outer, &record)?;
        }
        let (before, after) = self.side.match_range();
        let from = (time - before).max(0);
        let to = (time + after).max(0);
        if to.saturating_add(self.side.windows.grace) < stream_time {
            report_late(context, time, stream_time);
        }
        let other = self.other.id(context)?;
        let matches = context.windows(other).fetch_range(key, from, to)?;
        let is_unmatched = matches.is_empty();
        for (time, row) in matches {
            self.forward_joined(context, &record, time, row.value)?;
        }
        if !is_unmatched || !self.side.is_outer {
            return Ok(());
        }
        match &self.outer {
            Some(outer) if to >= stream_time => {
                self.time().oldest.set(self.time().oldest.get().min(time));
                let store = outer.store.id(context)?;
                let store_key = context.outer_key(store, time, self.side.side, key)?;
                context.outer_add(store, &store_key, value, &outer.serdes[self.side.side as usize])
            }
            _ => self.forward_with_null(context, record),
        }
    }
}

/// Joins a stream with itself using a single store.
pub(crate) struct SelfJoin {
    pub windows: JoinWindows,
    pub joiner: Combiner,
    pub store: StoreRef,
    pub stream_time: TimeTracker,
}

impl SelfJoin {
    /// Returns the stored records for `key` with timestamps in `from..=to`.
    fn matching_records(
        &self,
        context: &mut ProcessorContext<'_>,
        key: &Value,
        from: i64,
        to: i64,
    ) -> Result<Vec<(i64, Value)>> {
        let store = self.store.id(context)?;
        let found = context.windows(store).fetch_range(key, from.max(0), to.max(0))?;
        Ok(found.into_iter().map(|(time, row)| (time, row.value)).collect())
    }
}

impl Operator for SelfJoin {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        let store = self.store.id(context)?;
        context.resume_operator_time(self.store.name(), &self.stream_time.stream_time, store)
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let (Some(key), Some(value)) = (&record.key, &record.value) else {
            return drop_record(context);
        };
        let JoinWindows { before, after, grace, .. } = self.windows;
        let time = record.timestamp;
        let stream_time = self.stream_time.stream_time.advance(time);
        let joined = |left: &Value, right: &Value, timestamp: i64| -> Result<Record> {
            let joined = (self.joiner)(Some(key), Some(left), Some(right))?;
            Ok(record.clone().with_value(joined).with_timestamp(timestamp))
        };
        // A record that is too late for its own window is not joined with itself.
        let mut own = if time > stream_time - (before + after + grace) + 1 {
            Some(joined(value, value, time)?)
        } else {
            report_late(context, time, stream_time);
            None
        };
        for (timestamp, other) in
            self.matching_records(context, key, time - before, time + after)?
        {
            context.forward(joined(value, &other, timestamp.max(time))?)?;
        }
        for (timestamp, other) in
            self.matching_records(context, key, time - after, time + before)?
        {
            if timestamp > time
                && let Some(own) = own.take()
            {
                context.forward(own)?;
            }
            context.forward(joined(&other, value, timestamp.max(time))?)?;
        }
        own.map_or(Ok(()), |own| context.forward(own))
    }
}
