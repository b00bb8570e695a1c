//! Bounds the disk calls in one hold of a partition's lock.
//!
//! Simulated locks never contend, so a long hold has no effect here. On a real disk, a loop over
//! segments or batches under the lock stops the partition for seconds.

use std::cell::RefCell;
use std::path::Path;

use ottla_supervision::panics::critical_section;
use ottla_world::memory::DiskCall;

use crate::trace;

/// Fewer than the segments of the longest logs, so that even one call per segment exceeds it.
const CALLS_MAX: u32 = 256;

/// Emptying a log takes about 20 syncs, regardless of its size.
const SYNCS_MAX: u32 = 32;

#[derive(Default)]
struct Hold {
    id: u64,
    calls: u32,
    syncs: u32,
}

thread_local! {
    static LAST_HOLD: RefCell<Hold> = RefCell::default();
}

/// Counts a node's call. A violation panics, so that `--log` shows the loop in a backtrace.
pub(crate) fn observe_call(call: DiskCall, path: &Path) {
    // The simulator's own checks read whole logs under the lock, outside any host.
    let Some(id) = critical_section().filter(|_| trace::current_host().is_some()) else { return };
    // One append can fill many of the simulator's tiny segments, but only a few real ones.
    let is_roll = call == DiskCall::Create && path.extension().is_some_and(|it| it == "log");
    LAST_HOLD.with_borrow_mut(|hold| {
        if hold.id != id || is_roll {
            *hold = Hold { id, ..Hold::default() };
        }
        hold.calls += 1;
        hold.syncs += u32::from(call == DiskCall::Sync);
        let Hold { calls, syncs, .. } = *hold;
        assert!(
            calls <= CALLS_MAX && syncs <= SYNCS_MAX,
            "one hold of a partition's lock has made {calls} disk calls, including {syncs} syncs; \
             the last is for {}",
            path.display()
        );
    });
}
