//! Runs workers as tasks on the current thread's runtime, with delays that the simulator chooses.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::{Pin, pin};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;

/// The number of CPUs of a simulated host.
pub(super) const CPUS: usize = 2;

/// A blocking wait is reported as a deadlock after its worker has been polled this many times.
const BLOCKING_POLLS_MAX: usize = 100_000;

pub(super) type BoxedWork = Pin<Box<dyn Future<Output = ()> + Send>>;
type DelaySource = Box<dyn FnMut() -> Option<Duration>>;

thread_local! {
    static IS_ACTIVE: Cell<bool> = const { Cell::new(false) };
    static IS_CRASHING: Cell<bool> = const { Cell::new(false) };
    /// Time cannot advance during a blocking wait, so the worker skips one sleep per poll instead.
    static SKIPS_SLEEP: Cell<bool> = const { Cell::new(false) };
    static DELAYS: RefCell<Option<DelaySource>> = const { RefCell::new(None) };
    static CURRENT: RefCell<Weak<SimulatedWorker>> = const { RefCell::new(Weak::new()) };
}

/// Simulates the workers that this thread starts, until the guard is dropped. The thread must use
/// single-threaded runtimes. `delays` chooses the delay, if any, at each
/// [`yield_point`](super::yield_point).
///
/// # Panics
/// Panics if the thread is already in a simulation.
pub fn enter(delays: impl FnMut() -> Option<Duration> + 'static) -> SimulationGuard {
    assert!(!IS_ACTIVE.replace(true), "simulations cannot be nested");
    DELAYS.set(Some(Box::new(delays)));
    SimulationGuard(PhantomData)
}

/// Ends the simulation on this thread when dropped.
#[derive(Debug)]
#[must_use]
pub struct SimulationGuard(PhantomData<*const ()>);

impl Drop for SimulationGuard {
    fn drop(&mut self) {
        IS_ACTIVE.set(false);
        DELAYS.set(None);
    }
}

/// Drops a simulated host without letting its destructors wait for its workers.
pub fn crash<Host>(host: Host) {
    IS_CRASHING.set(true);
    drop(host);
    IS_CRASHING.set(false);
}

/// Returns true if the current thread is in a simulation.
#[must_use]
pub fn is_active() -> bool {
    IS_ACTIVE.get()
}

pub(super) fn is_crashing() -> bool {
    IS_CRASHING.get()
}

pub(super) fn current_worker() -> Weak<SimulatedWorker> {
    CURRENT.with_borrow(Weak::clone)
}

pub(super) fn next_delay() -> Option<Duration> {
    if !is_active() {
        return None;
    }
    DELAYS.with_borrow_mut(|delays| delays.as_mut()?())
}

pub(super) async fn sleep(duration: Duration) {
    let mut timer = pin!(tokio::time::sleep(duration));
    poll_fn(|context| {
        if SKIPS_SLEEP.replace(false) {
            return Poll::Ready(());
        }
        timer.as_mut().poll(context)
    })
    .await;
}

/// A worker that its own task polls, as does any caller that blocks on it.
pub(super) struct SimulatedWorker {
    name: String,
    work: Mutex<Option<BoxedWork>>,
    task: Mutex<Waker>,
}

impl fmt::Debug for SimulatedWorker {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name)
    }
}

impl SimulatedWorker {
    pub(super) fn spawn(name: &str, work: BoxedWork) -> Weak<Self> {
        let worker = Arc::new(Self {
            name: name.to_owned(),
            work: Mutex::new(Some(work)),
            task: Mutex::new(Waker::noop().clone()),
        });
        let reference = Arc::downgrade(&worker);
        tokio::spawn(async move {
            super::yield_point().await;
            poll_fn(|context| {
                worker.task.lock().clone_from(context.waker());
                worker.poll(context)
            })
            .await;
        });
        reference
    }

    fn poll(self: &Arc<Self>, context: &mut Context<'_>) -> Poll<()> {
        let Some(mut work) = self.work.try_lock() else {
            panic!("deadlock: the worker {} is waiting for itself", self.name);
        };
        let Some(future) = work.as_mut() else { return Poll::Ready(()) };
        let outer = CURRENT.replace(Arc::downgrade(self));
        let poll = future.as_mut().poll(context);
        CURRENT.set(outer);
        if poll.is_ready() {
            *work = None;
        }
        poll
    }

    /// Runs this worker on the caller's stack until `future` completes.
    pub(super) fn run_until<F: Future>(self: &Arc<Self>, future: F) -> F::Output {
        let mut context = Context::from_waker(Waker::noop());
        let mut future = pin!(tokio::task::unconstrained(future));
        for _ in 0..BLOCKING_POLLS_MAX {
            if let Poll::Ready(output) = future.as_mut().poll(&mut context) {
                // The worker's task has to register its own waker again.
                self.task.lock().wake_by_ref();
                return output;
            }
            SKIPS_SLEEP.set(true);
            let step = pin!(tokio::task::unconstrained(poll_fn(|context| self.poll(context))));
            let _ = step.poll(&mut context);
            SKIPS_SLEEP.set(false);
        }
        panic!("deadlock: a blocking wait for the worker {} does not end", self.name);
    }
}
