//! Lets an async task read from the disk without stalling the runtime's other tasks.

use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Notify, Semaphore};
use tokio::time::timeout;

/// Maximum number of threads that wait for the disk on behalf of this process's readers.
const THREADS_MAX: usize = 32;

/// How often a waiting read tries again, in case a notification went to a future that is not polled.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

static THREADS: Semaphore = Semaphore::const_new(THREADS_MAX);
static RELEASED: Notify = Notify::const_new();

/// Runs `read` after handing this thread's other tasks over to another thread. If too many reads
/// are in progress, the task first waits for its turn, which needs no thread.
pub async fn wait_for_disk<T>(read: impl FnOnce() -> T) -> T {
    let flavor = Handle::try_current().map(|runtime| runtime.runtime_flavor());
    if !matches!(flavor, Ok(RuntimeFlavor::MultiThread)) {
        // No other thread could take over. In a simulation, the other tasks run during the delay.
        super::yield_point().await;
        return read();
    }
    // A connection does not poll its handler while it writes a response, which may itself need a
    // permit. `acquire` would assign permits to that handler, and block every reader forever.
    loop {
        if let Ok(permit) = THREADS.try_acquire() {
            let outcome = super::block_in_place(read);
            drop(permit);
            RELEASED.notify_one();
            return outcome;
        }
        let _ = timeout(RETRY_INTERVAL, RELEASED.notified()).await;
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::mpsc;
    use std::task::{Context, Waker};

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn reads_leave_the_worker_free_and_use_a_bounded_number_of_threads() {
        let mut blocked_reads = Vec::new();
        for _ in 0..THREADS_MAX {
            let (started, has_started) = mpsc::channel();
            let (release, released) = mpsc::channel::<()>();
            tokio::spawn(wait_for_disk(move || {
                started.send(()).unwrap();
                released.recv()
            }));
            has_started.recv_timeout(Duration::from_secs(60)).expect("the worker is free");
            blocked_reads.push(release);
        }
        let mut unpolled = pin!(wait_for_disk(|| ()));
        assert!(unpolled.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        let later = tokio::spawn(wait_for_disk(|| ()));
        blocked_reads.pop();
        let outcome = timeout(Duration::from_secs(60), later).await;
        outcome.expect("a read that is not polled holds no thread").unwrap();
        unpolled.await;
    }
}
