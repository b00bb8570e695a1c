//! Aggregates a stream by key and session window.

use super::aggregate::Fold;
use super::windowed::Emitter;
use super::{drop_record, report_late};
use crate::error::Result;
use crate::functions::Combiner;
use crate::record::{Headers, Record};
use crate::task::{Operator, ProcessorContext, TimeCell};
use crate::value::Value;
use crate::windows::{SessionWindows, Window, WindowedKey};

/// Maintains an aggregate for each key and session. A record may merge previously separate
/// sessions.
pub(crate) struct SessionAggregate {
    pub windows: SessionWindows,
    pub fold: Fold,
    /// Combines the aggregates of two sessions.
    pub merger: Combiner,
    pub emitter: Emitter,
    observed_time: TimeCell,
}

impl SessionAggregate {
    pub fn new(windows: SessionWindows, fold: Fold, merger: Combiner, emitter: Emitter) -> Self {
        Self { windows, fold, merger, emitter, observed_time: TimeCell::new(-1) }
    }

    fn update(
        &self,
        context: &mut ProcessorContext<'_>,
        session: WindowedKey,
        new: Option<Value>,
        old: Option<Value>,
    ) -> Result<()> {
        let timestamp = session.window.end;
        let key = Some(Value::new(session));
        let record = Record { key, value: None, timestamp, headers: Headers::default() };
        self.emitter.update(context, record, new, old)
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

    fn emit_since(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        last: i64,
        close_time: i64,
    ) -> Result<()> {
        let from = last.max(0);
        let to = close_time - 1;
        if to < from {
            return Ok(());
        }
        let id = self.emitter.store(context)?;
        for (key, value) in context.sessions(id).find_ended_sessions(from, to)? {
            let end = key.window.end;
            self.emitter.emit(context, record, key, end, value)?;
        }
        self.emitter.mark_emitted(context, close_time);
        Ok(())
    }
}

impl Operator for SessionAggregate {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.emitter.init(context, &self.observed_time, self.windows.grace + self.windows.gap)
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Some(key) = record.key.clone() else { return drop_record(context) };
        let time = record.timestamp;
        let gap = self.windows.gap;
        let stream_time = self.observed_time.get();
        let close_time = self.observed_time.advance(time) - self.windows.grace - gap;
        let last = self.emitter.last_close();
        if last < close_time && self.emitter.must_emit_early(context, last.max(0), time)? {
            // Emit now, because storing this record would expire the segments that hold these
            // sessions.
            self.emit_since(context, &record, last, close_time)?;
        }
        let id = self.emitter.store(context)?;
        let own = Window { start: time, end: time };
        let mut window = own;
        let mut aggregate = self.fold.initial()?;
        let joined = context.sessions(id).find_sessions_to_merge(
            &key,
            time - gap,
            time + gap,
            stream_time,
        )?;
        for (session, value) in &joined {
            aggregate = (self.merger)(Some(&key), aggregate.as_ref(), Some(value))?;
            window.start = window.start.min(session.window.start);
            window.end = window.end.max(session.window.end);
        }
        if window.end < close_time || self.emitter.has_expired(context, window.end)? {
            drop_record(context)?;
            report_late(context, record.timestamp, self.observed_time.get());
        } else {
            if window != own {
                for (session, value) in joined {
                    context.sessions(id).remove(&session.key, session.window)?;
                    self.update(context, session, None, Some(value))?;
                }
            }
            aggregate = self.fold.add(Some(&key), record.value.as_ref(), aggregate.as_ref())?;
            context.sessions(id).put(&key, window, aggregate.as_ref())?;
            self.update(context, WindowedKey { key, window }, aggregate, None)?;
        }
        self.emit_closed(context, &record, close_time)
    }
}
