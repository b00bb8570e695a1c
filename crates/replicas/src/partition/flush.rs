//! The thread that flushes logs.
//!
//! A partition that needs a flush, for example after reaching `flush.messages`, queues itself at
//! most once. The flush covers everything appended until it runs and wakes the requests waiting for
//! it. A partition with zero padding also queues itself at most once, to be trimmed when it is
//! idle. The queue is therefore bounded by twice the number of partitions.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use ottla_log::Log;
use ottla_world::Clock;

use super::Partition;

/// How often padded logs are checked for trimming.
const TRIM_INTERVAL: Duration = Duration::from_millis(250);

/// A task for the flush thread.
#[derive(Debug)]
enum Task {
    Flush(Weak<Partition>),
    Trim(Weak<Partition>),
}

/// The tasks that a partition has queued.
#[derive(Debug, Default)]
pub(super) struct QueuedTasks {
    flush: AtomicBool,
    trim: AtomicBool,
}

/// A handle to the flush thread, which exits when the last handle is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Flusher(Sender<Task>);

impl Flusher {
    /// Starts the thread.
    ///
    /// # Errors
    /// Fails if the thread cannot be spawned.
    pub(crate) fn start(clock: Arc<dyn Clock>) -> io::Result<Self> {
        let (queue, receiver) = channel();
        let work = move || FlushThread { clock, receiver, untrimmed: Vec::new() }.run();
        thread::Builder::new().name("ottla-flush".to_owned()).spawn(work)?;
        Ok(Self(queue))
    }
}

/// The thread's queued work.
struct FlushThread {
    clock: Arc<dyn Clock>,
    receiver: Receiver<Task>,
    untrimmed: Vec<Weak<Partition>>,
}

impl FlushThread {
    fn run(mut self) {
        let mut trim_at = Instant::now();
        loop {
            let task = if self.untrimmed.is_empty() {
                trim_at = Instant::now() + TRIM_INTERVAL;
                self.receiver.recv().map_err(RecvTimeoutError::from)
            } else {
                self.receiver.recv_timeout(trim_at.saturating_duration_since(Instant::now()))
            };
            match task {
                Ok(Task::Flush(partition)) => {
                    if let Some(partition) = partition.upgrade() {
                        partition.flush(self.clock.now_ms());
                    }
                }
                Ok(Task::Trim(partition)) => self.untrimmed.push(partition),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if Instant::now() >= trim_at {
                let now_ms = self.clock.now_ms();
                self.untrimmed.retain(|partition| {
                    partition.upgrade().is_some_and(|partition| partition.trim_padding(now_ms))
                });
                trim_at = Instant::now() + TRIM_INTERVAL;
            }
        }
    }
}

impl Partition {
    /// Queues a sync of the log.
    pub(crate) fn request_flush(self: &Arc<Self>) {
        if !self.queued_tasks.flush.swap(true, Ordering::AcqRel) {
            self.enqueue(Task::Flush(Arc::downgrade(self)));
        }
    }

    /// Queues the log to have its zero padding trimmed once it is idle.
    pub(super) fn request_trim(self: &Arc<Self>) {
        if !self.queued_tasks.trim.swap(true, Ordering::AcqRel) {
            self.enqueue(Task::Trim(Arc::downgrade(self)));
        }
    }

    fn enqueue(&self, task: Task) {
        if self.flusher.0.send(task).is_err() {
            // The thread can only have exited by panicking. Requests that wait for a flush will
            // never be acknowledged.
            tracing::error!(
                "the log flush thread has panicked: writes that wait for the disk cannot be \
                 acknowledged; hint: restart the node"
            );
        }
    }

    /// Trims the log if it is idle. Returns false if there is nothing left to trim.
    fn trim_padding(&self, now_ms: i64) -> bool {
        let trimmed = self.with_log(|log| {
            let trimmed = log.trim_padding(now_ms);
            // Update the flag under the log's lock, so that the next padded append queues another
            // trim.
            self.queued_tasks.trim.store(matches!(trimmed, Ok(true)), Ordering::Release);
            trimmed
        });
        match trimmed {
            Some(Ok(has_padding)) => has_padding,
            Some(Err(error)) => {
                self.on_failure(&error);
                false
            }
            None => false,
        }
    }

    /// Flushes the log without holding its lock during the sync. A failure takes the partition
    /// offline.
    pub fn flush(&self, now_ms: i64) {
        self.queued_tasks.flush.store(false, Ordering::Release);
        let prepared = self.with_log(Log::prepare_flush);
        let finished = match prepared {
            None | Some(Ok(None)) => return,
            Some(Err(error)) => Err(error),
            Some(Ok(Some(pending))) => {
                let outcome = pending.run();
                match self.with_log(|log| log.finish_flush(outcome, now_ms)) {
                    Some(finished) => finished,
                    None => return,
                }
            }
        };
        match finished {
            Ok(()) => {
                self.jobs.flush.succeeded(self.name());
                self.on_durable_end_moved(u64::MAX);
                let high_watermark = self.with_log(|log| log.high_watermark());
                self.waiters.committed(high_watermark.unwrap_or(i64::MAX));
            }
            Err(error) => {
                if error.is_disk_full() {
                    self.jobs.flush.failed(self.name(), &error);
                }
                self.on_failure(&error);
            }
        }
    }
}
