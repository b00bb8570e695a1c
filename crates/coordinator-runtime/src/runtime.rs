//! Manages this broker's coordinators of a given type, with a shard and a command queue for each
//! partition that the broker leads.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_ids::LeaderEpoch;
use ottla_log::Verification;
use ottla_replicas::Partition;
use ottla_supervision::JobMonitor;
use ottla_time::MonotonicTime;
use ottla_wire::ErrorCode;
use ottla_world::Clock;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use super::failures::ShardFailures;
use super::log_config::CoordinatorLogConfig;
use super::partition_for;
use super::shard::{CoordinatorShard, RequestOf, ResponseOf};
use super::task;
use crate::metrics::{MetricsWriter, ShardMetrics};

/// Capacity of a shard's queue. When it is full, requests are rejected with
/// `COORDINATOR_LOAD_IN_PROGRESS`.
pub(crate) const QUEUE_MAX: usize = 10_000;

/// How often a waiting request checks whether another broker has replaced its shard.
const REPLACEMENT_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Dependencies shared by all shards.
#[derive(Clone)]
pub(crate) struct RuntimeParts {
    /// Runs the shards' tasks.
    pub runtime: Handle,
    pub clock: Arc<dyn Clock>,
    pub log_config: CoordinatorLogConfig,
}

/// A partition and everything that its shard needs.
pub struct ShardContext<S: CoordinatorShard> {
    pub(crate) shard: Arc<S>,
    pub(crate) partition: Arc<Partition>,
    /// Leader epoch in which the shard was started.
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) parts: RuntimeParts,
    /// The shard's own queue, for its background tasks. It is weak so that the queue closes when
    /// the runtime drops its handle.
    pub(crate) queue: WeakQueue<S>,
    pub(crate) metrics: Arc<ShardMetrics>,
    pub(crate) failures: ShardFailures,
}

impl<S: CoordinatorShard> ShardContext<S> {
    /// Returns true while this shard is the partition's sole writer. Each leader epoch gets a new
    /// shard, even if the leader is the same broker.
    pub(crate) fn may_write(&self) -> bool {
        self.partition.is_leader() && self.partition.leader().1 == self.leader_epoch
    }
}

/// The entry point through which request handlers reach the coordinators of a given type.
pub struct CoordinatorRuntime<S: CoordinatorShard> {
    shard: Arc<S>,
    parts: RuntimeParts,
    metrics: Arc<ShardMetrics>,
    /// Limits concurrent loading. A permit is held for one chunk of a partition at a time.
    pub(super) load_permits: Arc<Semaphore>,
    tasks: Mutex<Tasks<S>>,
}

struct Tasks<S: CoordinatorShard> {
    /// The topic's partition count, used to map groups and transactional IDs to partitions.
    partitions: i32,
    by_partition: BTreeMap<i32, Task<S>>,
}

struct Task<S: CoordinatorShard> {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    queue: Queue<S>,
}

impl<S: CoordinatorShard> Task<S> {
    /// Returns true if the task belongs to this partition and its current leader epoch. Comparing
    /// epochs is not enough, because a recreated topic restarts at epoch 0.
    fn is_for(&self, partition: &Arc<Partition>) -> bool {
        Arc::ptr_eq(&self.partition, partition) && partition.leader().1 == self.leader_epoch
    }
}

impl<S: CoordinatorShard> CoordinatorRuntime<S> {
    /// Creates a runtime with no shards.
    pub(crate) fn with_shard(shard: S, parts: RuntimeParts) -> Self {
        // Use at most half of the CPUs for loading, so that loaded shards stay responsive.
        let cpus = ottla_world::worker::available_parallelism();
        let load_permits = Arc::new(Semaphore::new((cpus / 2).max(1)));
        let tasks = Tasks { partitions: 0, by_partition: BTreeMap::new() };
        let metrics = Arc::new(ShardMetrics::new(Arc::clone(&parts.clock)));
        Self { shard: Arc::new(shard), parts, metrics, load_permits, tasks: Mutex::new(tasks) }
    }

    pub(crate) fn shard(&self) -> &Arc<S> {
        &self.shard
    }

    pub(crate) fn parts(&self) -> &RuntimeParts {
        &self.parts
    }

    /// Starts and stops shards to match the partitions that this broker leads. `partitions` is the
    /// topic's partition count, or zero if the topic does not exist. New shards report their
    /// failures to `jobs`.
    pub fn reconcile(&self, partitions: i32, led: &[Arc<Partition>], jobs: &JobMonitor) {
        let mut tasks = self.tasks.lock();
        tasks.partitions = partitions;
        tasks.by_partition.retain(|_, task| led.iter().any(|partition| task.is_for(partition)));
        for partition in led {
            tasks
                .by_partition
                .entry(partition.index())
                .or_insert_with(|| self.start(partition, jobs));
        }
    }

    fn start(&self, partition: &Arc<Partition>, jobs: &JobMonitor) -> Task<S> {
        let (queue, commands) = Queue::new(Arc::clone(&self.metrics));
        let leader_epoch = partition.leader().1;
        let context = ShardContext {
            shard: Arc::clone(&self.shard),
            partition: Arc::clone(partition),
            leader_epoch,
            parts: self.parts.clone(),
            queue: queue.downgrade(),
            metrics: Arc::clone(&self.metrics),
            failures: ShardFailures::new(jobs, partition.topic(), partition.index()),
        };
        self.parts.runtime.spawn(task::run(context, Arc::clone(&self.load_permits), commands));
        Task { partition: Arc::clone(partition), leader_epoch, queue }
    }

    /// Stops all shards. Waiting requests fail with `NOT_COORDINATOR`, so that clients look up the
    /// new coordinator.
    pub fn shutdown(&self) {
        self.tasks.lock().by_partition.clear();
    }

    /// Returns the partition that a group or transactional ID maps to, or `None` if the topic does
    /// not exist.
    #[must_use]
    pub fn partition_of(&self, name: &str) -> Option<i32> {
        let partitions = self.tasks.lock().partitions;
        (partitions > 0).then(|| partition_for(name, partitions))
    }

    /// Returns true if this broker is the coordinator for a group or transactional ID, meaning that
    /// it leads the partition and the log is open.
    #[must_use]
    pub fn is_coordinator_for(&self, name: &str) -> bool {
        self.shard_for(name).is_ok()
    }

    /// Runs stateless validation, then sends a request to the coordinator for a group or
    /// transactional ID.
    ///
    /// # Errors
    /// Returns `NOT_COORDINATOR`, `COORDINATOR_NOT_AVAILABLE` or `COORDINATOR_LOAD_IN_PROGRESS`.
    pub async fn call(
        &self,
        name: &str,
        request: RequestOf<S>,
    ) -> Result<ResponseOf<S>, ErrorCode> {
        self.call_in_transaction(name, request, Verification::NotRequired).await
    }

    /// Like [`CoordinatorRuntime::call`], but for a transactional write. `verification` is passed to
    /// the log.
    ///
    /// # Errors
    /// Fails like `ask`, and also if the log rejects the producer.
    pub async fn call_in_transaction(
        &self,
        name: &str,
        request: RequestOf<S>,
        verification: Verification,
    ) -> Result<ResponseOf<S>, ErrorCode> {
        if let Some(rejection) = self.shard.reject_invalid(&request) {
            return Ok(rejection);
        }
        let (partition, queue) = self.shard_for(name)?;
        let mut response = pin!(queue.call(request, verification));
        // A task that hangs in an append cannot send its clients to the next coordinator.
        loop {
            if let Ok(response) = timeout(REPLACEMENT_CHECK_INTERVAL, &mut response).await {
                return response;
            }
            if partition.is_replaced() {
                return Err(ErrorCode::NotCoordinator);
            }
        }
    }

    /// Returns the partition and queue of the shard that coordinates a group or transactional ID.
    fn shard_for(&self, name: &str) -> Result<(Arc<Partition>, Queue<S>), ErrorCode> {
        let index = self.partition_of(name).ok_or(ErrorCode::NotCoordinator)?;
        let tasks = self.tasks.lock();
        // A broker whose metadata log is on the stalled disk does not learn of the next leader.
        let task = tasks.by_partition.get(&index).filter(|task| !task.partition.is_stalled());
        let task = task.ok_or(ErrorCode::NotCoordinator)?;
        Ok((Arc::clone(&task.partition), task.queue.clone()))
    }

    /// Returns the queue for a partition's shard.
    ///
    /// # Errors
    /// Returns `NOT_COORDINATOR` if there is no such shard.
    pub(crate) fn queue_at(&self, index: i32) -> Result<Queue<S>, ErrorCode> {
        let tasks = self.tasks.lock();
        let task = tasks.by_partition.get(&index).ok_or(ErrorCode::NotCoordinator)?;
        Ok(task.queue.clone())
    }

    /// Returns every shard's queue.
    pub(crate) fn queues(&self) -> Vec<Queue<S>> {
        self.tasks.lock().by_partition.values().map(|task| task.queue.clone()).collect()
    }

    /// Returns the queues of the shards that are not waiting for their partition's disk.
    pub(crate) fn responsive_queues(&self) -> Vec<Queue<S>> {
        let shards = self.partitions().into_iter();
        shards.filter(|(partition, _)| !partition.is_lock_stuck()).map(|(_, queue)| queue).collect()
    }

    /// Returns every shard's partition and queue.
    pub(crate) fn partitions(&self) -> Vec<(Arc<Partition>, Queue<S>)> {
        let tasks = self.tasks.lock();
        let tasks = tasks.by_partition.values();
        tasks.map(|task| (Arc::clone(&task.partition), task.queue.clone())).collect()
    }

    /// Writes the shard metrics.
    ///
    /// # Errors
    /// Fails if the output cannot be written.
    pub fn write_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let queued = self.tasks.lock().by_partition.values().map(|task| task.queue.len()).sum();
        let prefix = format!("kafka_server_{}_coordinator_metrics_", S::NAME);
        self.metrics.write(metrics, &prefix, queued)
    }

    /// Sends a request to all shards concurrently and collects the responses. A shard that another
    /// broker replaces while its disk hangs counts as `NOT_COORDINATOR`.
    pub async fn call_all(
        &self,
        mut request: impl FnMut() -> RequestOf<S>,
    ) -> Vec<Result<ResponseOf<S>, ErrorCode>> {
        let calls = self.partitions().into_iter().map(|(partition, queue)| {
            let response = queue.call(request(), Verification::NotRequired);
            async move {
                let response = partition.unless_replaced(response).await;
                response.unwrap_or(Err(ErrorCode::NotCoordinator))
            }
        });
        join_all(calls).await
    }
}

/// A command to a shard's task.
pub(super) enum Command<S: CoordinatorShard> {
    Request(Box<QueuedRequest<S>>),
    /// A request from the broker itself that needs no response. It is deferred while the shard is
    /// loading.
    Internal(RequestOf<S>),
    /// Reads the state machine. This command is dropped while the shard is loading.
    Inspect(Box<dyn FnOnce(&S::Machine) + Send>),
}

/// A request and its response channel.
pub(super) struct QueuedRequest<S: CoordinatorShard> {
    pub request: RequestOf<S>,
    /// Monotonic time of arrival.
    pub queued_at: MonotonicTime,
    /// Evidence for the log that the partition has been added to the transaction.
    pub verification: Verification,
    pub responder: oneshot::Sender<Result<ResponseOf<S>, ErrorCode>>,
}

/// The pending response to a request.
pub(crate) type PendingResponse<S> = oneshot::Receiver<Result<ResponseOf<S>, ErrorCode>>;

/// The sending half of a shard's queue. The task exits when the last sender is dropped.
pub(crate) struct Queue<S: CoordinatorShard> {
    commands: mpsc::Sender<Command<S>>,
    metrics: Arc<ShardMetrics>,
}

impl<S: CoordinatorShard> Queue<S> {
    pub(super) fn new(metrics: Arc<ShardMetrics>) -> (Self, mpsc::Receiver<Command<S>>) {
        let (commands, received) = mpsc::channel(QUEUE_MAX);
        (Self { commands, metrics }, received)
    }

    /// Returns the number of queued commands.
    pub(super) fn len(&self) -> usize {
        QUEUE_MAX - self.commands.capacity()
    }

    /// Returns a handle that does not keep the task alive.
    pub(super) fn downgrade(&self) -> WeakQueue<S> {
        WeakQueue { commands: self.commands.downgrade(), metrics: Arc::clone(&self.metrics) }
    }

    /// Sends a request and waits for the response.
    ///
    /// # Errors
    /// Returns `NOT_COORDINATOR`, `COORDINATOR_NOT_AVAILABLE` or `COORDINATOR_LOAD_IN_PROGRESS`. A
    /// transactional write also fails if the log rejects the producer.
    pub(crate) async fn call(
        self,
        request: RequestOf<S>,
        verification: Verification,
    ) -> Result<ResponseOf<S>, ErrorCode> {
        self.send(request, verification)?.await.unwrap_or(Err(ErrorCode::NotCoordinator))
    }

    /// Sends a request without waiting. If the task exits first, the channel closes without a
    /// response.
    ///
    /// # Errors
    /// Returns `NOT_COORDINATOR` or `COORDINATOR_LOAD_IN_PROGRESS`.
    pub(crate) fn send(
        self,
        request: RequestOf<S>,
        verification: Verification,
    ) -> Result<PendingResponse<S>, ErrorCode> {
        let (responder, receiver) = oneshot::channel();
        let queued_at = self.metrics.now();
        let queued = QueuedRequest { request, queued_at, verification, responder };
        // Consume `self` here. Holding the sender until the response would keep the task alive
        // after it loses its partition.
        match self.commands.try_send(Command::Request(Box::new(queued))) {
            Ok(()) => Ok(receiver),
            // The coordinator cannot keep up, so make the client back off and retry.
            Err(TrySendError::Full(_)) => Err(ErrorCode::CoordinatorLoadInProgress),
            Err(TrySendError::Closed(_)) => Err(ErrorCode::NotCoordinator),
        }
    }

    /// Sends an internal request without waiting. Returns false if the queue is full or closed.
    pub(crate) fn send_internal(&self, request: RequestOf<S>) -> bool {
        self.commands.try_send(Command::Internal(request)).is_ok()
    }

    /// Sends an internal request as soon as there is room.
    pub(crate) async fn send_internal_when_ready(&self, request: RequestOf<S>) {
        if let Some(permit) = self.reserve().await {
            permit.send_internal(request);
        }
    }

    /// Reserves a slot for an internal request. Returns `None` if the task has exited.
    pub(crate) async fn reserve(&self) -> Option<QueuePermit<'_, S>> {
        self.commands.reserve().await.ok().map(QueuePermit)
    }

    /// Runs `inspect` on the state machine. Returns `None` if the shard is not loaded or its queue
    /// is full.
    pub(crate) async fn inspect<Seen: Send + 'static>(
        &self,
        inspect: impl FnOnce(&S::Machine) -> Seen + Send + 'static,
    ) -> Option<Seen> {
        let (responder, receiver) = oneshot::channel();
        let inspect = move |machine: &S::Machine| {
            let _ = responder.send(inspect(machine));
        };
        self.commands.try_send(Command::Inspect(Box::new(inspect))).ok()?;
        receiver.await.ok()
    }
}

impl<S: CoordinatorShard> Clone for Queue<S> {
    fn clone(&self) -> Self {
        Self { commands: self.commands.clone(), metrics: Arc::clone(&self.metrics) }
    }
}

/// A free slot in a queue.
pub(crate) struct QueuePermit<'a, S: CoordinatorShard>(mpsc::Permit<'a, Command<S>>);

impl<S: CoordinatorShard> QueuePermit<'_, S> {
    pub(crate) fn send_internal(self, request: RequestOf<S>) {
        self.0.send(Command::Internal(request));
    }
}

/// A queue handle that does not keep the task alive.
pub(crate) struct WeakQueue<S: CoordinatorShard> {
    commands: mpsc::WeakSender<Command<S>>,
    metrics: Arc<ShardMetrics>,
}

impl<S: CoordinatorShard> WeakQueue<S> {
    /// Returns the queue, unless the runtime has dropped the shard.
    pub(crate) fn upgrade(&self) -> Option<Queue<S>> {
        let commands = self.commands.upgrade()?;
        Some(Queue { commands, metrics: Arc::clone(&self.metrics) })
    }
}

impl<S: CoordinatorShard> Clone for WeakQueue<S> {
    fn clone(&self) -> Self {
        Self { commands: self.commands.clone(), metrics: Arc::clone(&self.metrics) }
    }
}
