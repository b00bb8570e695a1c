//! The threads that flush logs. Each log directory has one for the flushes that writes wait for, and
//! one for all others, because syncing a whole segment can take seconds. The first runs its
//! queued flushes together, so that the first writes to many partitions share the waiting time.
//!
//! A partition that needs a flush, for example after reaching `flush.messages`, queues itself at
//! most once. The flush covers everything appended until it runs and wakes the requests waiting for
//! it. A partition with zero padding also queues itself at most once, to be trimmed when it is
//! idle. The same holds for a mirror's truncation. Each queue is therefore bounded by three times the
//! number of partitions.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_log::{FlushedTo, Log, PendingFlush};
use ottla_world::{Clock, Worker, worker};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::Partition;
use crate::replica_manager::DirectorySlot;

/// How often padded logs are checked for trimming.
const TRIM_INTERVAL: Duration = Duration::from_millis(250);

/// The number of awaited flushes that run together. Each keeps a few files open.
const GROUP_FLUSHES_MAX: usize = 64;

/// One of a directory's two flush threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Queue {
    Awaited,
    Background,
}

/// A task for a flush thread.
#[derive(Debug)]
enum Task {
    Flush(Weak<Partition>),
    Trim(Weak<Partition>),
    TruncateForMirror(Weak<Partition>),
}

/// The tasks that a partition has queued.
#[derive(Debug, Default)]
pub(super) struct QueuedTasks {
    /// Indexed by [`Queue`].
    flush: [AtomicBool; 2],
    trim: AtomicBool,
    mirror_truncation: AtomicBool,
    /// Held during a queued flush. Of two concurrent syncs, only one might see a write error.
    pub(super) running: tokio::sync::Mutex<()>,
}

/// A handle to the flush threads, which exit when the last handle is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Flusher(Arc<[[UnboundedSender<Task>; 2]]>);

impl Flusher {
    /// Starts the threads.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned.
    pub(crate) fn start(clock: &Arc<dyn Clock>, directories: usize) -> io::Result<Self> {
        let start = |name: String, queue| {
            let (sender, receiver) = unbounded_channel();
            let thread =
                FlushThread { clock: Arc::clone(clock), queue, receiver, untrimmed: Vec::new() };
            Worker::spawn(name, thread.run()).map(|_| sender)
        };
        let start_both = |directory| {
            Ok([
                start(format!("ottla-sync-{directory}"), Queue::Awaited)?,
                start(format!("ottla-flush-{directory}"), Queue::Background)?,
            ])
        };
        (0..directories).map(start_both).collect::<io::Result<_>>().map(Self)
    }
}

/// The thread's queued work.
struct FlushThread {
    clock: Arc<dyn Clock>,
    queue: Queue,
    receiver: UnboundedReceiver<Task>,
    untrimmed: Vec<Weak<Partition>>,
}

impl FlushThread {
    async fn run(mut self) {
        let mut trim_at = worker::now();
        loop {
            let task = if self.untrimmed.is_empty() {
                trim_at = worker::now() + TRIM_INTERVAL;
                Some(self.receiver.recv().await)
            } else {
                let remaining = trim_at.saturating_duration_since(worker::now());
                worker::timeout(remaining, self.receiver.recv()).await
            };
            match task {
                Some(Some(Task::Flush(partition))) => self.flush(partition).await,
                Some(Some(Task::Trim(partition))) => self.untrimmed.push(partition),
                Some(Some(Task::TruncateForMirror(partition))) => self.truncate(&partition).await,
                Some(None) => return,
                None => {}
            }
            if worker::now() >= trim_at {
                let now_ms = self.clock.now_ms();
                self.untrimmed.retain(|partition| {
                    partition.upgrade().is_some_and(|partition| partition.trim_padding(now_ms))
                });
                trim_at = worker::now() + TRIM_INTERVAL;
            }
        }
    }

    async fn flush(&mut self, first: Weak<Partition>) {
        let mut group = vec![first];
        // The queue of awaited flushes has no other tasks.
        while self.queue == Queue::Awaited
            && group.len() < GROUP_FLUSHES_MAX
            && let Ok(Task::Flush(partition)) = self.receiver.try_recv()
        {
            group.push(partition);
        }
        let group: Vec<Arc<Partition>> = group.iter().filter_map(Weak::upgrade).collect();
        let now_ms = self.clock.now_ms();
        let mut flushes = Vec::new();
        let mut flushed = Vec::new();
        for partition in &group {
            let running = partition.queued_tasks.running.lock().await;
            partition.queued_tasks.flush[self.queue as usize].store(false, Ordering::Release);
            if let Some((pending, slot)) = partition.prepare_flush() {
                flushes.push(pending);
                flushed.push((partition, slot, running));
            }
        }
        if flushes.is_empty() {
            return;
        }
        worker::yield_point().await;
        let outcomes = PendingFlush::run_together(flushes);
        worker::yield_point().await;
        for ((partition, slot, _running), outcome) in flushed.into_iter().zip(outcomes) {
            partition.finish_flush(outcome, &slot, now_ms);
        }
    }

    async fn truncate(&self, partition: &Weak<Partition>) {
        let Some(partition) = partition.upgrade() else { return };
        partition.queued_tasks.mirror_truncation.store(false, Ordering::Release);
        worker::yield_point().await;
        partition.truncate_for_mirror(self.clock.now_ms());
    }
}

impl Partition {
    /// Queues a sync of the log.
    pub(crate) fn request_flush(self: &Arc<Self>) {
        let queue =
            if self.summary().writes_wait_for_flush { Queue::Awaited } else { Queue::Background };
        self.queue_flush(queue);
    }

    /// Like [`Partition::request_flush`], for a caller whose change is not in the summary yet.
    pub(super) fn request_awaited_flush(self: &Arc<Self>) {
        self.queue_flush(Queue::Awaited);
    }

    fn queue_flush(self: &Arc<Self>, queue: Queue) {
        if !self.queued_tasks.flush[queue as usize].swap(true, Ordering::AcqRel) {
            self.enqueue(queue, Task::Flush(Arc::downgrade(self)));
        }
    }

    /// Queues the log to have its zero padding trimmed once it is idle.
    pub(super) fn request_trim(self: &Arc<Self>) {
        if !self.queued_tasks.trim.swap(true, Ordering::AcqRel) {
            self.enqueue(Queue::Background, Task::Trim(Arc::downgrade(self)));
        }
    }

    /// Queues the work of the role `Truncating`.
    pub(super) fn request_mirror_truncation(self: &Arc<Self>) {
        if !self.queued_tasks.mirror_truncation.swap(true, Ordering::AcqRel) {
            self.enqueue(Queue::Background, Task::TruncateForMirror(Arc::downgrade(self)));
        }
    }

    fn enqueue(&self, queue: Queue, task: Task) {
        if self.flusher.0[self.directory()][queue as usize].send(task).is_err() {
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
        if let Some((pending, slot)) = self.prepare_flush() {
            self.finish_flush(pending.run(), &slot, now_ms);
        }
    }

    /// Returns the flush to run, if any, and the slot of the log that it belongs to.
    fn prepare_flush(&self) -> Option<(PendingFlush, Arc<DirectorySlot>)> {
        let (prepared, slot) = self.with_log(|log| (log.prepare_flush(), self.slot.load_full()))?;
        match prepared {
            Ok(pending) => Some((pending?, slot)),
            Err(error) => {
                self.on_flush_failure(&error);
                None
            }
        }
    }

    fn finish_flush(
        &self,
        outcome: ottla_log::Result<FlushedTo>,
        slot: &Arc<DirectorySlot>,
        now_ms: i64,
    ) {
        while let Ok(flushed) = outcome {
            let finish_part = |log: &mut Log| {
                Arc::ptr_eq(slot, &self.slot.load()).then(|| log.finish_part_of_flush(flushed))
            };
            match self.with_log(finish_part).flatten() {
                Some(Ok(true)) => {}
                Some(Ok(false)) | None => break,
                Some(Err(error)) => return self.on_flush_failure(&error),
            }
        }
        let finished = self.with_log(|log| {
            if Arc::ptr_eq(slot, &self.slot.load()) {
                return log.finish_flush(outcome, now_ms);
            }
            // A move has replaced the log with a synced copy, to which the outcome does not apply.
            if let Err(error) = outcome {
                slot.report(&error);
            }
            Ok(())
        });
        match finished {
            Some(Ok(())) => {
                self.jobs.flush.succeeded(self.name());
                self.on_durable_end_moved(u64::MAX);
                let high_watermark = self.with_log(|log| log.high_watermark());
                self.waiters.committed(high_watermark.unwrap_or(i64::MAX));
            }
            Some(Err(error)) => self.on_flush_failure(&error),
            None => {}
        }
    }

    fn on_flush_failure(&self, error: &ottla_log::Error) {
        if error.is_disk_full() {
            self.jobs.flush.failed(self.name(), error);
        }
        self.on_failure(error);
    }
}
