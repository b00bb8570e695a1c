//! Decides whether a panic ends the process or only one task.
//!
//! A panic is fatal by default, so a new worker cannot be forgotten: the node's panic hook ends the process unless the
//! panicking code runs in a [`Scope`]. A scope is work whose state nothing else depends on, such as one connection.
//!
//! Such work also changes shared state, for example when a connection appends to a log. The locks that Ottla uses are
//! not poisoned, so other tasks would continue with a half-finished change. Code that holds such a lock therefore also
//! holds a [`CriticalSection`], in which every panic is fatal again.
//!
//! Panic hooks belong to the process, so the state of this module does too.

use std::cell::Cell;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::FutureExt as _;

/// Work that may panic without ending the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// One connection of a Kafka or HTTP client.
    Connection,
    /// A task of a server that runs next to the node as its client: schema registry, SQL, console or table writer.
    Service,
}

impl Scope {
    /// Every scope.
    pub const ALL: [Self; 2] = [Self::Connection, Self::Service];

    /// The value of the metric's `scope` label.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Connection => "connection",
            Self::Service => "service",
        }
    }

    /// Number of panics in this scope since the process started.
    #[must_use]
    pub fn panics(self) -> u64 {
        COUNTS[self as usize].load(Ordering::Relaxed)
    }

    /// Puts the current thread into this scope for the rest of its life.
    pub fn adopt_thread(self) {
        SCOPE.set(Some(self));
    }

    /// Runs a future in this scope. Returns `None` if it panicked. Tasks that it spawns are not in the scope.
    pub async fn contain<T>(self, future: impl Future<Output = T>) -> Option<T> {
        let mut future = pin!(AssertUnwindSafe(future).catch_unwind());
        poll_fn(|context| {
            let outer = SCOPE.replace(Some(self));
            let poll = future.as_mut().poll(context);
            SCOPE.set(outer);
            poll.map(Result::ok)
        })
        .await
    }
}

static COUNTS: [AtomicU64; Scope::ALL.len()] = [const { AtomicU64::new(0) }; Scope::ALL.len()];

thread_local! {
    static SCOPE: Cell<Option<Scope>> = const { Cell::new(None) };
    static CRITICAL_SECTIONS: Cell<u32> = const { Cell::new(0) };
}

/// Makes every panic on this thread fatal while it exists. It cannot be held across an `await` of a spawned task.
#[derive(Debug)]
#[must_use]
pub struct CriticalSection(PhantomData<*const ()>);

impl CriticalSection {
    /// Enters a critical section. Sections may nest, and may end in any order.
    #[inline]
    pub fn enter() -> Self {
        CRITICAL_SECTIONS.set(CRITICAL_SECTIONS.get() + 1);
        Self(PhantomData)
    }
}

impl Drop for CriticalSection {
    #[inline]
    fn drop(&mut self) {
        CRITICAL_SECTIONS.set(CRITICAL_SECTIONS.get() - 1);
    }
}

/// Counts the panic of the current thread and returns the scope that contains it, or `None` if it is fatal.
/// The panic hook calls this function.
#[must_use]
pub fn record_panic() -> Option<Scope> {
    let scope = SCOPE.get().filter(|_| CRITICAL_SECTIONS.get() == 0)?;
    COUNTS[scope as usize].fetch_add(1, Ordering::Relaxed);
    Some(scope)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn scope_applies_only_while_its_future_is_polled() {
        let inside = Scope::Connection.contain(async {
            tokio::task::yield_now().await;
            record_panic()
        });
        let outside = async { record_panic() };
        assert_eq!(tokio::join!(inside, outside), (Some(Some(Scope::Connection)), None));
        assert!(Scope::Connection.panics() > 0);
    }

    #[tokio::test]
    async fn contained_panic_ends_the_future_and_its_scope() {
        let outcome: Option<()> = Scope::Connection.contain(async { panic!("a bug") }).await;
        assert_eq!(outcome, None);
        assert_eq!(record_panic(), None);
    }

    #[test]
    fn panic_is_fatal_until_the_last_critical_section_ends() {
        Scope::Service.adopt_thread();
        let first = CriticalSection::enter();
        let second = CriticalSection::enter();
        drop(first);
        assert_eq!(record_panic(), None);
        drop(second);
        assert_eq!(record_panic(), Some(Scope::Service));
    }
}
