//! Punctuations: periodic callbacks that processors schedule.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use ottla_java::heap::Heap;

use super::context::ProcessorContext;
use crate::error::Result;

/// Which time drives a punctuation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PunctuationType {
    /// Stream time, the highest record timestamp seen. It only advances when records arrive.
    StreamTime,
    /// Wall-clock time.
    WallClockTime,
}

/// A punctuation callback. It receives the current stream time or wall-clock time in milliseconds.
pub type Punctuator = Box<dyn FnMut(&mut ProcessorContext<'_>, i64) -> Result<()> + Send>;

/// A handle for canceling a punctuation.
#[derive(Clone, Debug, Default)]
pub struct Cancellable(Arc<AtomicBool>);

impl Cancellable {
    /// Cancels the punctuation. May be called from within the callback.
    pub fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// A punctuation and the node that scheduled it.
pub(crate) struct Schedule {
    pub node: usize,
    pub interval: i64,
    pub punctuator: Arc<Mutex<Punctuator>>,
    pub handle: Cancellable,
}

/// Punctuations of a single type, ordered by due time.
pub(crate) struct Punctuations(Heap<i64, Schedule>);

impl Punctuations {
    pub fn new() -> Self {
        Self(Heap::default())
    }

    pub fn add(&mut self, first: i64, schedule: Schedule) {
        self.0.push(first, schedule);
    }

    /// Removes and returns the next due punctuation with its due time, skipping canceled
    /// punctuations.
    pub fn take_due(&mut self, now: i64) -> Option<(i64, Schedule)> {
        while self.0.peek().is_some_and(|time| *time <= now) {
            match self.0.pop() {
                Some((_, schedule)) if schedule.handle.is_cancelled() => {}
                due => return due,
            }
        }
        None
    }

    /// Reschedules the punctuations that are due, without calling them.
    pub fn skip_due(&mut self, now: i64) {
        while let Some((time, schedule)) = self.take_due(now) {
            self.repeat(time, now, schedule);
        }
    }

    /// Reschedules a punctuation at its next interval boundary, skipping any missed intervals.
    pub fn repeat(&mut self, time: i64, now: i64, schedule: Schedule) {
        if schedule.handle.is_cancelled() {
            return;
        }
        let missed = ((now - time) / schedule.interval).max(0);
        self.0.push(time + (missed + 1) * schedule.interval, schedule);
    }
}
