//! Decides whether a panic terminates the process or just one task.
//!
//! Panics are fatal by default, so a newly added worker cannot be overlooked: the node's panic hook
//! terminates the process unless the panicking code runs in a [`Scope`]. A scope is a unit of work
//! whose state nothing else depends on, such as a connection.
//!
//! Such work can still modify shared state, for example when a connection appends to a log. Ottla's
//! locks have no poisoning, so other tasks would carry on with a half-finished change. That state
//! is therefore guarded by a [`CriticalMutex`]: while a thread holds one, every panic on that
//! thread is fatal again.
//!
//! Panic hooks are process-wide, so this module's state is too.

use std::cell::Cell;
use std::future::poll_fn;
use std::ops::{Deref, DerefMut};
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use parking_lot::{Mutex, MutexGuard};

/// Work that may panic without terminating the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// A Kafka or HTTP client connection.
    Connection,
    /// A task in a service that runs alongside the node as its client: schema registry, SQL,
    /// console or table writer.
    Service,
}

impl Scope {
    /// Every scope.
    pub const ALL: [Self; 2] = [Self::Connection, Self::Service];

    /// Returns the value of the metric's `scope` label.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Connection => "connection",
            Self::Service => "service",
        }
    }

    /// Returns the number of panics in this scope since the process started.
    #[must_use]
    pub fn panics(self) -> u64 {
        COUNTS[self as usize].load(Ordering::Relaxed)
    }

    /// Puts the current thread into this scope for the rest of its lifetime.
    pub fn adopt_thread(self) {
        SCOPE.set(Some(self));
    }

    /// Runs a future in this scope. Returns `None` if it panicked. Tasks that it spawns are not in the scope.
    ///
    /// The caller pins the future, so that it is not stored twice in the task.
    pub async fn contain<F: Future>(self, future: Pin<&mut F>) -> Option<F::Output> {
        let mut future = AssertUnwindSafe(future).catch_unwind();
        poll_fn(|context| {
            let outer = SCOPE.replace(Some(self));
            let poll = future.poll_unpin(context);
            SCOPE.set(outer);
            poll.map(Result::ok)
        })
        .await
    }
}

static COUNTS: [AtomicU64; Scope::ALL.len()] = [const { AtomicU64::new(0) }; Scope::ALL.len()];

thread_local! {
    static SCOPE: Cell<Option<Scope>> = const { Cell::new(None) };
    static CRITICAL_LOCKS: Cell<u32> = const { Cell::new(0) };
    static CRITICAL_SECTIONS: Cell<u64> = const { Cell::new(0) };
}

/// Returns a number that identifies this thread's current hold of a [`CriticalMutex`], or `None` if
/// it holds none. A nested hold is part of the outer hold.
#[must_use]
pub fn critical_section() -> Option<u64> {
    (CRITICAL_LOCKS.get() > 0).then(|| CRITICAL_SECTIONS.get())
}

/// A mutex for state that must never be used once a panic has interrupted an update.
#[derive(Debug, Default)]
pub struct CriticalMutex<T>(Mutex<T>);

impl<T> CriticalMutex<T> {
    /// Creates an unlocked mutex.
    pub fn new(value: T) -> Self {
        Self(Mutex::new(value))
    }

    /// Waits for the lock.
    pub fn lock(&self) -> CriticalGuard<'_, T> {
        CriticalGuard::new(self.0.lock())
    }

    /// Acquires the lock if it is free.
    pub fn try_lock(&self) -> Option<CriticalGuard<'_, T>> {
        self.0.try_lock().map(CriticalGuard::new)
    }

    /// Waits for the lock for at most `timeout`.
    pub fn try_lock_for(&self, timeout: Duration) -> Option<CriticalGuard<'_, T>> {
        self.0.try_lock_for(timeout).map(CriticalGuard::new)
    }

    /// Waits for the lock until a deadline.
    pub fn try_lock_until(&self, deadline: Instant) -> Option<CriticalGuard<'_, T>> {
        self.0.try_lock_until(deadline).map(CriticalGuard::new)
    }
}

/// The guard for a locked [`CriticalMutex`]. It cannot be sent to another thread.
#[derive(Debug)]
#[must_use]
pub struct CriticalGuard<'a, T>(MutexGuard<'a, T>);

impl<'a, T> CriticalGuard<'a, T> {
    fn new(guard: MutexGuard<'a, T>) -> Self {
        if CRITICAL_LOCKS.get() == 0 {
            CRITICAL_SECTIONS.set(CRITICAL_SECTIONS.get() + 1);
        }
        CRITICAL_LOCKS.set(CRITICAL_LOCKS.get() + 1);
        Self(guard)
    }
}

impl<T> Drop for CriticalGuard<'_, T> {
    fn drop(&mut self) {
        CRITICAL_LOCKS.set(CRITICAL_LOCKS.get() - 1);
    }
}

impl<T> Deref for CriticalGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for CriticalGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

/// Counts the current thread's panic and returns the scope that contains it, or `None` if it is
/// fatal. Called by the panic hook.
#[must_use]
pub fn record_panic() -> Option<Scope> {
    let scope = SCOPE.get().filter(|_| CRITICAL_LOCKS.get() == 0)?;
    COUNTS[scope as usize].fetch_add(1, Ordering::Relaxed);
    Some(scope)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    #[tokio::test]
    async fn scope_applies_only_while_its_future_is_polled() {
        let inside = pin!(async {
            tokio::task::yield_now().await;
            record_panic()
        });
        let inside = Scope::Connection.contain(inside);
        let outside = async { record_panic() };
        assert_eq!(tokio::join!(inside, outside), (Some(Some(Scope::Connection)), None));
        assert!(Scope::Connection.panics() > 0);
    }

    #[tokio::test]
    async fn contained_panic_ends_the_future_and_its_scope() {
        let outcome: Option<()> = Scope::Connection.contain(pin!(async { panic!("a bug") })).await;
        assert_eq!(outcome, None);
        assert_eq!(record_panic(), None);
    }

    #[test]
    fn panic_is_fatal_until_the_last_critical_lock_is_released() {
        Scope::Service.adopt_thread();
        let mutexes = [CriticalMutex::new(()), CriticalMutex::new(())];
        let first = mutexes[0].lock();
        let second = mutexes[1].lock();
        drop(first);
        assert_eq!(record_panic(), None);
        drop(second);
        assert_eq!(record_panic(), Some(Scope::Service));
    }
}
