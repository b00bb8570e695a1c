//! The disk calls that this process's threads are in, for detecting a disk that hangs.
//!
//! Each thread describes its current call in its own slot. A call does not read the clock. Instead,
//! a [`CallSampler`] notices that a slot has not changed between samples.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use crate::worker;

static SLOTS: Mutex<Vec<Weak<Slot>>> = Mutex::new(Vec::new());
static NEXT_SLOT_ID: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static SLOT: Arc<Slot> = Slot::register();
}

/// A disk call that has not returned since an earlier sample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlowCall {
    /// A verb, such as `sync`.
    pub operation: &'static str,
    pub path: Arc<Path>,
    /// A lower bound on the time since the call began.
    pub age: Duration,
}

/// Finds the calls that last from one sample to the next.
#[derive(Debug, Default)]
pub struct CallSampler {
    /// The ages of the calls in the last sample, by slot ID and call number.
    ages: BTreeMap<(u64, u64), Duration>,
}

impl CallSampler {
    /// Returns the calls that were already in progress at the last sample, `interval` ago. Ages are
    /// sums of these intervals, so a pause of the whole process does not count.
    pub fn sample(&mut self, interval: Duration) -> Vec<SlowCall> {
        let earlier = std::mem::take(&mut self.ages);
        let mut slow = Vec::new();
        for slot in SLOTS.lock().iter().filter_map(Weak::upgrade) {
            let call = slot.last_call.lock();
            if !slot.is_in_call.load(Ordering::Relaxed) {
                continue;
            }
            let key = (slot.id, call.number);
            let age = earlier.get(&key).map(|age| *age + interval);
            self.ages.insert(key, age.unwrap_or_default());
            if let Some(age) = age {
                let path = Arc::clone(&call.path);
                slow.push(SlowCall { operation: call.operation, path, age });
            }
        }
        slow
    }
}

/// Runs one system call that may wait for the disk.
pub(crate) fn track<T>(operation: &'static str, path: &Arc<Path>, call: impl FnOnce() -> T) -> T {
    // A thread that is exiting may no longer have its slot.
    let _ = SLOT.try_with(|slot| slot.begin(operation, path));
    let outcome = worker::call_disk(call);
    let _ = SLOT.try_with(|slot| slot.is_in_call.store(false, Ordering::Relaxed));
    outcome
}

/// Aligned so that threads do not share a cache line.
#[repr(align(128))]
struct Slot {
    id: u64,
    last_call: Mutex<Call>,
    is_in_call: AtomicBool,
}

struct Call {
    number: u64,
    operation: &'static str,
    path: Arc<Path>,
}

impl Slot {
    fn register() -> Arc<Self> {
        let slot = Arc::new(Self {
            id: NEXT_SLOT_ID.fetch_add(1, Ordering::Relaxed),
            last_call: Mutex::new(Call { number: 0, operation: "", path: Path::new("").into() }),
            is_in_call: AtomicBool::new(false),
        });
        let mut slots = SLOTS.lock();
        slots.retain(|slot| slot.strong_count() > 0);
        slots.push(Arc::downgrade(&slot));
        slot
    }

    fn begin(&self, operation: &'static str, path: &Arc<Path>) {
        let mut call = self.last_call.lock();
        call.number += 1;
        call.operation = operation;
        if !Arc::ptr_eq(&call.path, path) {
            call.path = Arc::clone(path);
        }
        self.is_in_call.store(true, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_long_call_is_slow_but_consecutive_calls_are_not() {
        let path: Arc<Path> = Path::new("/sampled").into();
        let mut sampler = CallSampler::default();
        let mut age = || {
            let calls = sampler.sample(Duration::from_secs(1));
            calls.iter().find(|call| call.path == path).map(|call| call.age.as_secs())
        };
        for _ in 0..3 {
            assert_eq!(track("sync", &path, &mut age), None);
        }
        assert_eq!(track("sync", &path, || [age(), age(), age()]), [None, Some(1), Some(2)]);
        assert_eq!(age(), None);
    }
}
