//! The record of the run on this thread: a hash of everything that happened, and recent events.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt::Display;
use std::time::Duration;

use twox_hash::XxHash3_64;

use crate::world::HostId;

/// The number of events that a failure report shows.
const RECENT_EVENTS_MAX: usize = 60;

#[derive(Default)]
struct Trace {
    now: Duration,
    /// The host whose code is running.
    host: Option<HostId>,
    hash: u64,
    recent_events: VecDeque<String>,
}

thread_local! {
    static TRACE: RefCell<Trace> = RefCell::default();
}

/// Returns the simulated time at the start of the current tick.
pub fn now() -> Duration {
    TRACE.with_borrow(|trace| trace.now)
}

/// Adds `bytes` and the current time to the hash of the run.
pub fn hash(bytes: &[u8]) {
    TRACE.with_borrow_mut(|trace| {
        let state = [trace.hash, trace.now.as_millis() as u64, XxHash3_64::oneshot(bytes)];
        trace.hash = XxHash3_64::oneshot(state.map(u64::to_le_bytes).as_flattened());
    });
}

/// Records an event that helps to explain a failure. The event is also hashed and logged.
pub fn event(description: impl Display) {
    tracing::info!("{description}");
    let line = format!("{:8.3} {description}", now().as_secs_f64());
    hash(line.as_bytes());
    TRACE.with_borrow_mut(|trace| {
        if trace.recent_events.len() == RECENT_EVENTS_MAX {
            trace.recent_events.pop_front();
        }
        trace.recent_events.push_back(line);
    });
}

pub(crate) fn advance(duration: Duration) {
    TRACE.with_borrow_mut(|trace| trace.now += duration);
}

pub(crate) fn current_host() -> Option<HostId> {
    TRACE.with_borrow(|trace| trace.host)
}

pub(crate) fn set_current_host(host: Option<HostId>) {
    TRACE.with_borrow_mut(|trace| trace.host = host);
}

pub(crate) fn current_hash() -> u64 {
    TRACE.with_borrow(|trace| trace.hash)
}

pub(crate) fn recent_events() -> Vec<String> {
    TRACE.with_borrow(|trace| trace.recent_events.iter().cloned().collect())
}
