//! Runs one future on the current thread, with timers based on the system clock.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::simulation;

thread_local! {
    static IS_BLOCKING: Cell<bool> = const { Cell::new(false) };
    /// The earliest deadline among the timers that the current poll has reached.
    static DEADLINE: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Blocks the current thread until `future` completes.
///
/// # Panics
/// Panics if the future has to wait in a simulation, where nothing else could run in the meantime.
/// Simulated code uses [`WorkerRef::wait_for`](super::WorkerRef::wait_for) instead.
pub fn block_on<F: Future>(future: F) -> F::Output {
    let parker = Arc::new(Parker::default());
    let waker = Waker::from(Arc::clone(&parker));
    let mut context = Context::from_waker(&waker);
    // The caller may be a task that has used up its cooperative scheduling budget.
    let mut future = pin!(tokio::task::unconstrained(future));
    let _outer = OuterState { is_blocking: IS_BLOCKING.replace(true), deadline: DEADLINE.take() };
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut context) {
            return output;
        }
        assert!(!simulation::is_active(), "a blocking wait would deadlock the simulation");
        parker.park(DEADLINE.take());
    }
}

/// Returns true inside [`block_on`].
pub(super) fn is_blocking() -> bool {
    IS_BLOCKING.get()
}

/// Waits inside [`block_on`]. The timer does not use the waker, so it must not be placed in a
/// combinator that polls only woken futures, such as `FuturesUnordered`.
pub(super) async fn sleep(duration: Duration) {
    let Some(deadline) = Instant::now().checked_add(duration) else {
        return std::future::pending().await;
    };
    poll_fn(|_| {
        if Instant::now() >= deadline {
            return Poll::Ready(());
        }
        let earliest = DEADLINE.get().map_or(deadline, |other| other.min(deadline));
        DEADLINE.set(Some(earliest));
        Poll::Pending
    })
    .await;
}

/// Restores the state of an enclosing [`block_on`] when dropped.
struct OuterState {
    is_blocking: bool,
    deadline: Option<Instant>,
}

impl Drop for OuterState {
    fn drop(&mut self) {
        IS_BLOCKING.set(self.is_blocking);
        DEADLINE.set(self.deadline);
    }
}

/// Unlike `std::thread::park`, this cannot lose a wakeup to a nested wait on the same thread.
#[derive(Default)]
struct Parker {
    is_woken: Mutex<bool>,
    woken: Condvar,
}

impl Parker {
    fn park(&self, deadline: Option<Instant>) {
        let mut is_woken = self.is_woken.lock();
        if !*is_woken {
            match deadline {
                Some(deadline) => {
                    self.woken.wait_until(&mut is_woken, deadline);
                }
                None => self.woken.wait(&mut is_woken),
            }
        }
        *is_woken = false;
    }
}

impl Wake for Parker {
    fn wake(self: Arc<Self>) {
        *self.is_woken.lock() = true;
        self.woken.notify_one();
    }
}
