//! An async runtime that keeps running while its tasks wait for a hung disk.
//!
//! Appends run directly on the runtime's worker threads, because handing a thread's tasks over costs
//! more than a write to the page cache. Once a write hangs, it is too late to hand them over, and a
//! few such writes would stop every request and heartbeat.
//!
//! The runtime therefore has one extra worker, which a blocking task keeps out of use. A watchdog
//! releases this spare when the runtime stops responding during a disk call. From then on, a call
//! that would block the last free worker first hands that worker's tasks to another thread. The spare
//! is never taken back, because blocking a worker of a busy runtime can strand the tasks it has woken.

use std::cell::{Cell, OnceCell};
use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::task::JoinHandle;

/// Two intervals must be well below the second of silence after which a broker is probed.
const WATCH_INTERVAL: Duration = Duration::from_millis(200);

/// Maximum number of threads that wait for disks and locks. A connection occupies at most one.
const BLOCKING_THREADS_MAX: usize = 16_384;

thread_local! {
    static WORKERS: OnceCell<Arc<Workers>> = const { OnceCell::new() };
    /// True while a thread of the runtime is known not to be one of its workers.
    static MAY_BLOCK: Cell<bool> = const { Cell::new(false) };
}

/// A node's async runtime.
#[derive(Debug)]
pub struct ServerRuntime {
    /// Dropped first, because the runtime waits for its spare worker.
    stop: Sender<()>,
    runtime: Runtime,
}

struct Workers {
    /// The number of workers, without the spare.
    count: usize,
    in_disk_calls: AtomicUsize,
    is_spare_released: AtomicBool,
}

impl ServerRuntime {
    /// Starts a runtime that runs tasks on `threads` threads.
    ///
    /// # Errors
    /// Fails if the runtime or a thread cannot be created.
    pub fn new(threads: NonZeroUsize) -> io::Result<Self> {
        let workers = Arc::new(Workers {
            count: threads.get(),
            in_disk_calls: AtomicUsize::new(0),
            is_spare_released: AtomicBool::new(false),
        });
        let shared = Arc::clone(&workers);
        let runtime = Builder::new_multi_thread()
            .worker_threads(threads.get() + 1)
            .max_blocking_threads(BLOCKING_THREADS_MAX)
            .on_thread_start(move || {
                let _ = WORKERS.with(|workers| workers.set(Arc::clone(&shared)));
            })
            .enable_all()
            .build()?;
        let spare = hold_worker(&runtime);
        let handle = runtime.handle().clone();
        let (stop, stopped) = mpsc::channel();
        std::thread::Builder::new()
            .name("runtime-watch".to_owned())
            .spawn(move || workers.watch(&handle, &spare, &stopped))?;
        Ok(Self { stop, runtime })
    }

    /// Runs a future to completion.
    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        self.runtime.block_on(future)
    }

    /// Shuts the runtime down, and waits at most `timeout` for its threads.
    pub fn shutdown_timeout(self, timeout: Duration) {
        drop(self.stop);
        self.runtime.shutdown_timeout(timeout);
    }
}

/// Blocks one worker of an idle runtime until the returned sender is used or dropped.
fn hold_worker(runtime: &Runtime) -> Sender<()> {
    let (release, released) = mpsc::channel();
    let (start, started) = mpsc::channel();
    runtime.spawn(async move {
        let _ = start.send(());
        let _ = released.recv();
    });
    let _ = started.recv();
    release
}

impl Workers {
    fn watch(&self, runtime: &Handle, spare: &Sender<()>, stopped: &Receiver<()>) {
        let mut probe: Option<JoinHandle<()>> = None;
        while stopped.recv_timeout(WATCH_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            if self.in_disk_calls.load(Ordering::Relaxed) == 0 {
                continue;
            }
            if probe.as_ref().is_none_or(JoinHandle::is_finished) {
                // This also wakes an idle worker, in case the blocked one was polling the sockets.
                probe = Some(runtime.spawn(async {}));
            } else if !self.is_spare_released.swap(true, Ordering::Relaxed) {
                tracing::debug!("the runtime waits for a disk: releasing its spare thread");
                let _ = spare.send(());
            }
        }
    }

    fn call_disk<T>(&self, call: impl FnOnce() -> T) -> T {
        let blocked = self.in_disk_calls.fetch_add(1, Ordering::Relaxed);
        if blocked >= self.count && self.is_spare_released.load(Ordering::Relaxed) {
            self.in_disk_calls.fetch_sub(1, Ordering::Relaxed);
            return block_in_place(call);
        }
        let outcome = call();
        self.in_disk_calls.fetch_sub(1, Ordering::Relaxed);
        outcome
    }
}

/// Runs a disk call, without ever blocking the last worker of a [`ServerRuntime`].
pub(crate) fn call_disk<T>(call: impl FnOnce() -> T) -> T {
    // A thread that is exiting may no longer have its thread-local values.
    if MAY_BLOCK.get() || WORKERS.try_with(|_| ()).is_err() {
        return call();
    }
    WORKERS.with(|workers| match workers.get() {
        Some(workers) => workers.call_disk(call),
        None => call(),
    })
}

/// Runs `work`, which may block for a long time. A worker of a multi-threaded runtime first hands
/// its other tasks to another thread.
pub fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(|| allow_blocking(work)),
        _ => work(),
    }
}

/// Lets other workers run the task that this worker woke last, in case its next disk call hangs.
/// Tokio keeps that task in a slot that no other worker can take it from, until a newer one arrives.
pub fn share_woken_task() {
    if WORKERS.with(|workers| workers.get().is_some()) {
        tokio::spawn(async {});
    }
}

/// Runs `work` on a thread that is not a worker, so that its disk calls are not counted.
pub(super) fn allow_blocking<T>(work: impl FnOnce() -> T) -> T {
    struct Restore(bool);

    impl Drop for Restore {
        fn drop(&mut self) {
            MAY_BLOCK.set(self.0);
        }
    }

    let _restore = Restore(MAY_BLOCK.replace(true));
    work()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_task_runs_while_the_worker_that_woke_it_hangs() {
        let runtime = ServerRuntime::new(NonZeroUsize::new(2).unwrap()).unwrap();
        let hanging = runtime.runtime.spawn(async {
            let (run, has_run) = mpsc::channel();
            tokio::spawn(async move { run.send(()) });
            share_woken_task();
            call_disk(|| has_run.recv_timeout(Duration::from_secs(60)))
        });
        assert_eq!(runtime.block_on(hanging).unwrap(), Ok(()));
    }

    #[test]
    fn timers_and_tasks_run_while_more_calls_hang_than_there_are_threads() {
        for threads in [1, 2, 16] {
            let runtime = ServerRuntime::new(NonZeroUsize::new(threads).unwrap()).unwrap();
            let mut hanging = Vec::new();
            for _ in 0..threads + 5 {
                let (start, started) = mpsc::channel();
                let (end, ended) = mpsc::channel::<()>();
                hanging.push(end);
                runtime.runtime.spawn(async move {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                    call_disk(|| {
                        let _ = start.send(());
                        let _ = ended.recv();
                    });
                });
                started.recv_timeout(Duration::from_secs(60)).expect("the runtime should respond");
            }
        }
    }
}
