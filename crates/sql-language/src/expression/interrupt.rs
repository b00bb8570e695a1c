//! Stops the evaluation of an expression whose query was canceled.
//!
//! Nested lambdas can spend hours on one row, so it is not enough to check between rows.

use std::cell::RefCell;
use std::sync::Arc;

pub(super) const CANCELED: &str = "The query was canceled.";

/// Returns true once the work is no longer wanted.
pub type Interrupt = Arc<dyn Fn() -> bool + Send + Sync>;

thread_local! {
    static CURRENT: RefCell<Option<Interrupt>> = const { RefCell::new(None) };
}

/// Restores the previous interrupt, also after a panic.
struct Restore(Option<Interrupt>);

impl Drop for Restore {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// Runs `work`, in which each call of a lambda fails once `interrupt` returns true.
pub fn interruptible<T>(interrupt: &Interrupt, work: impl FnOnce() -> T) -> T {
    let _restore = Restore(CURRENT.replace(Some(Arc::clone(interrupt))));
    work()
}

pub(super) fn check_interrupt() -> Result<(), String> {
    if CURRENT.with_borrow(|current| current.as_ref().is_some_and(|interrupt| interrupt())) {
        return Err(CANCELED.to_owned());
    }
    Ok(())
}
