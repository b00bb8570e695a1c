//! Stops the expressions of a client's query if it is canceled, or if the server runs out of memory.
//!
//! Nested lambdas can spend hours on one row, and one call can allocate a large value, so it is not
//! enough to check between rows. The supervisor belongs to the thread, because compiled expressions
//! are also used without one.

use std::cell::RefCell;
use std::sync::{Arc, OnceLock};

use crate::budget::{MemoryBudget, Reservation};

/// The error of an expression whose query has stopped, for any reason.
pub(super) const CANCELED: &str = "The query was canceled.";
/// A function may hold this many copies of a value while it builds and converts it.
const VALUE_COPIES: usize = 3;
/// The unit of reservations. Smaller values are not reserved.
const RESERVATION_STEP: usize = 1 << 20;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Supervisor>>> = const { RefCell::new(None) };
}

/// Decides whether a query may continue.
pub struct Supervisor {
    is_canceled: Box<dyn Fn() -> bool + Send + Sync>,
    /// The memory for the largest values that the running work has computed.
    values: Reservation,
    failure: OnceLock<String>,
}

/// Restores the previous supervisor and releases the values, also after a panic.
struct Restore(Option<Arc<Supervisor>>);

impl Supervisor {
    /// Creates a supervisor that reserves the memory for large values from `budget`.
    pub fn new(
        budget: &Arc<MemoryBudget>,
        is_canceled: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Arc<Self> {
        let is_canceled = Box::new(is_canceled);
        Arc::new(Self { is_canceled, values: budget.reserve(), failure: OnceLock::new() })
    }

    /// Runs `work`, whose expressions fail once the query must stop. Its results are valid only if
    /// [`check`](Self::check) succeeds afterward.
    pub fn run<T>(self: &Arc<Self>, work: impl FnOnce() -> T) -> T {
        let _restore = Restore(CURRENT.replace(Some(Arc::clone(self))));
        work()
    }

    /// Fails if the query must stop.
    pub fn check(&self) -> Result<(), String> {
        match self.failure.get() {
            Some(failure) => Err(failure.clone()),
            None if (self.is_canceled)() => Err(CANCELED.to_owned()),
            None => Ok(()),
        }
    }
}

impl Drop for Restore {
    fn drop(&mut self) {
        if let Some(supervisor) = CURRENT.replace(self.0.take()) {
            supervisor.values.resize(0).expect("a reservation can always shrink");
        }
    }
}

/// Fails if the thread's query must stop.
pub(super) fn check_query() -> Result<(), String> {
    let checked = CURRENT.with_borrow(|current| current.as_ref().map(|current| current.check()));
    checked.unwrap_or(Ok(())).map_err(|_| CANCELED.to_owned())
}

/// Reserves the memory for temporary values until the running work ends, or else stops the thread's
/// query.
#[inline]
pub fn reserve_values(bytes: usize) -> Result<(), String> {
    if bytes > RESERVATION_STEP { reserve_large_values(bytes) } else { Ok(()) }
}

fn reserve_large_values(bytes: usize) -> Result<(), String> {
    // Rounding avoids an update of the shared budget for every row.
    let bytes = bytes - bytes % RESERVATION_STEP;
    CURRENT.with_borrow(|current| {
        let Some(current) = current else { return };
        let needed = bytes.saturating_mul(VALUE_COPIES).max(current.values.bytes());
        if let Err(message) = current.values.resize(needed) {
            current.failure.get_or_init(|| message);
        }
    });
    check_query()
}

/// Stops the thread's query with an error.
pub(super) fn fail_query(message: &str) {
    CURRENT.with_borrow(|current| {
        if let Some(current) = current {
            current.failure.get_or_init(|| message.to_owned());
        }
    });
}
