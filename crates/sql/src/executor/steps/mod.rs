//! Runs a view whose tasks advance together from one cut to the next (ADR 16).
//!
//! All tasks of such a view run in one thread, which gives them their turns in order: first the source
//! tasks, and then the stateful ones. They commit in the same order, in one transaction.

mod held;
mod inputs;
mod stage;
mod stepper;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::ViewRows;
use crate::cuts::Offsets;
use crate::row_error::OnError;
pub(super) use held::HeldChanges;
pub(super) use stage::SteppedStage;
pub(crate) use stepper::SteppedView;
pub(super) use stepper::Stepper;

/// The state that the tasks of a view share with each other and with their server.
#[derive(Clone)]
pub struct Steps(Arc<Mutex<Stepper>>);

impl Steps {
    pub(super) fn new(stepper: Stepper) -> Self {
        Self(Arc::new(Mutex::new(stepper)))
    }

    /// Sets whether the view's topic may still have rows of a query that it replaces.
    pub fn set_replacing(&self, is_replacing: bool) {
        self.lock().set_replacing(is_replacing);
    }

    /// Sets whether the view publishes changes while it has a failed row.
    pub fn set_on_error(&self, on_error: OnError) {
        self.lock().set_on_error(on_error);
    }

    /// Sets the columns of each of the view's indexes. Until then, the view keeps those that it has.
    pub fn set_indexes(&self, indexes: Vec<Vec<usize>>) {
        self.lock().indexes = Some(indexes.into());
    }

    /// Returns the view's rows as of a recent mark with these ends, if this server runs the view.
    pub fn rows_at(&self, ends: &Offsets) -> Option<ViewRows> {
        self.lock().rows_where(|mark| mark.ends() == ends)
    }

    /// Returns the view's rows as of its last mark, if this server runs the view.
    pub fn last_rows(&self) -> Option<ViewRows> {
        self.lock().rows_where(|_| true)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Stepper> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
