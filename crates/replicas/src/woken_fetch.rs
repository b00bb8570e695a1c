//! Keeps an append that hangs from stranding the fetch that the previous append has woken.
//!
//! Tokio runs the task that a worker woke last only on that worker. If the worker hangs first, the
//! fetch never responds, and its consumer does not learn of the failover. Handing the fetch to another
//! worker costs a wake-up, so that is done only if a second append precedes the fetch.

use std::cell::Cell;

thread_local! {
    /// True if this thread has woken a fetch, and has run none since.
    static HAS_WOKEN_FETCH: Cell<bool> = const { Cell::new(false) };
}

/// Records that this thread has woken a fetch.
pub(crate) fn on_woken() {
    HAS_WOKEN_FETCH.set(true);
}

/// Records that a woken fetch runs on this thread.
pub fn on_resumed() {
    HAS_WOKEN_FETCH.set(false);
}

/// Lets other workers run the fetch that this thread has woken, if any. Every append calls this first.
pub(crate) fn share() {
    if HAS_WOKEN_FETCH.replace(false) {
        ottla_world::worker::share_woken_task();
    }
}
