//! Background work that may block on the disk.
//!
//! A [`Worker`] is a future. In production it has a dedicated thread and needs no async runtime.
//! In a [`simulation`] it is a task on the simulated host's runtime, so the same code runs on
//! simulated time and in a reproducible order.
//!
//! A worker may block on the disk and on locks. It must `await` everything else, using
//! `tokio::sync`, [`sleep`] and [`timeout`]. Because the future is `Send`, the compiler rejects a
//! lock that is held across a wait.

mod disk_wait;
mod group;
mod handle;
mod runtime;
pub mod simulation;
#[cfg(test)]
mod tests;
mod thread;

use std::num::NonZeroUsize;
use std::time::Duration;

pub use disk_wait::wait_for_disk;
pub use group::WorkerGroup;
pub use handle::{Worker, WorkerRef};
pub(crate) use runtime::call_disk;
pub use runtime::{ServerRuntime, block_in_place, share_woken_task};
pub use thread::block_on;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Returns the current time on the clock that [`sleep`] and [`timeout`] use.
#[must_use]
pub fn now() -> Instant {
    if thread::is_blocking() { std::time::Instant::now().into() } else { Instant::now() }
}

/// Waits for `duration`. Unlike tokio's timers, this does not depend on a responsive runtime when
/// a worker calls it.
pub async fn sleep(duration: Duration) {
    if thread::is_blocking() {
        thread::sleep(duration).await;
    } else {
        simulation::sleep(duration).await;
    }
}

/// Waits for `future`, and returns `None` if it does not complete within `duration`.
pub async fn timeout<F: Future>(duration: Duration, future: F) -> Option<F::Output> {
    tokio::select! {
        biased;
        output = future => Some(output),
        () = sleep(duration) => None,
    }
}

/// Marks a point where other threads can overtake this one, such as a disk sync that runs without
/// a lock. A simulation inserts a delay here. In production, this does nothing.
pub async fn yield_point() {
    if let Some(delay) = simulation::next_delay() {
        simulation::sleep(delay).await;
    }
}

/// Runs `work` without blocking the async runtime.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    if !simulation::is_active() {
        return tokio::task::spawn_blocking(|| runtime::allow_blocking(work));
    }
    tokio::spawn(async {
        yield_point().await;
        work()
    })
}

/// Calls `work` on up to `threads` threads, including the current one, and waits for all of them.
///
/// Fewer threads run in a simulation or if spawning fails, so each call must take items from a
/// shared queue until it is empty.
pub fn run_in_parallel(name: &str, threads: usize, work: &(dyn Fn() + Sync)) {
    if simulation::is_active() {
        return work();
    }
    std::thread::scope(|scope| {
        for _ in 1..threads {
            let builder = std::thread::Builder::new().name(name.to_owned());
            if let Err(error) = builder.spawn_scoped(scope, work) {
                tracing::warn!(name, %error, "cannot start a thread; continuing with fewer");
                break;
            }
        }
        work();
    });
}

/// Returns the number of available CPUs. In a simulation, it does not depend on the machine.
#[must_use]
pub fn available_parallelism() -> usize {
    if simulation::is_active() {
        return simulation::CPUS;
    }
    std::thread::available_parallelism().map_or(1, NonZeroUsize::get)
}
