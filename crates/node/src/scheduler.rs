//! Runs periodic tasks. Retention, flushes and checkpoints share a thread, since they can all block
//! on disk I/O. ISR shrinking has its own thread, because `acks=all` requests wait until lagging
//! followers are removed from the ISR.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::Broker;
use ottla_broker::metrics::history::SAMPLE_INTERVAL;
use ottla_metadata::config::{ServerConfig, broker};
use ottla_replicas::ReplicaManager;
use ottla_time::MonotonicTime;
use ottla_world::{Clock, Worker, worker};
use tokio::sync::oneshot;

use crate::error::StartError;

/// How often to remove deleted segment files whose delay has passed.
const REMOVAL_INTERVAL: Duration = Duration::from_secs(10);

/// How often to retry creating logs after a failure.
const CREATION_INTERVAL: Duration = Duration::from_secs(5);

/// How often to free space in full directories, and to retry the logs that ran out of space.
const RESUMPTION_INTERVAL: Duration = Duration::from_secs(1);

struct ScheduledTask {
    interval: Duration,
    /// On the monotonic clock.
    due: MonotonicTime,
    run: TaskFunction,
}

/// A task's function, which receives the wall-clock time in milliseconds.
enum TaskFunction {
    ReplicaManager(fn(&ReplicaManager, i64)),
    Broker(fn(&Broker, i64)),
}

/// The running threads.
#[derive(Debug)]
pub struct Scheduler {
    stop: Vec<oneshot::Sender<()>>,
    workers: Vec<Worker>,
}

impl Scheduler {
    /// Starts the threads.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn start(
        broker: Arc<Broker>,
        clock: Arc<dyn Clock>,
        config: &ServerConfig,
    ) -> Result<Self, StartError> {
        let mut scheduler = Self { stop: Vec::new(), workers: Vec::new() };
        let (on_disks, in_memory) = tasks(&clock, config);
        for (name, tasks) in [("scheduler", on_disks), ("in-sync-sets", in_memory)] {
            let (stop, stopped) = oneshot::channel();
            let broker = Arc::clone(&broker);
            let clock = Arc::clone(&clock);
            let worker = Worker::spawn(name, run(tasks, broker, clock, stopped))
                .map_err(|error| StartError::new("cannot start the scheduler thread", error))?;
            scheduler.stop.push(stop);
            scheduler.workers.push(worker);
        }
        Ok(scheduler)
    }

    /// Stops the threads after their current tasks finish.
    pub async fn stop(self) {
        drop(self.stop);
        for worker in self.workers {
            worker.finished().await;
        }
    }
}

/// Runs tasks when they are due, until `stopped` is closed.
async fn run(
    mut tasks: Vec<ScheduledTask>,
    broker: Arc<Broker>,
    clock: Arc<dyn Clock>,
    mut stopped: oneshot::Receiver<()>,
) {
    loop {
        let now = clock.monotonic_time();
        for task in tasks.iter_mut().filter(|task| task.due <= now) {
            match task.run {
                TaskFunction::ReplicaManager(run) => run(&broker.replicas, clock.now_ms()),
                TaskFunction::Broker(run) => run(&broker, clock.now_ms()),
            }
            task.due = now.saturating_add(task.interval);
            worker::yield_point().await;
        }
        let next = tasks.iter().map(|task| task.due).min().unwrap_or(now);
        let wait_max = next.duration_since(clock.monotonic_time());
        if worker::timeout(wait_max, &mut stopped).await.is_some() {
            return;
        }
    }
}

/// Returns two lists: the tasks that can block on disk I/O, and the tasks that cannot.
fn tasks(
    clock: &Arc<dyn Clock>,
    config: &ServerConfig,
) -> (Vec<ScheduledTask>, Vec<ScheduledTask>) {
    let started_at = clock.monotonic_time();
    let first = millis(config.long(broker::LOG_INITIAL_TASK_DELAY_MS));
    let lag_max =
        millis(config.long(broker::REPLICA_LAG_TIME_MAX_MS)).max(Duration::from_millis(2));
    let task = |setting, run: fn(&ReplicaManager, i64)| ScheduledTask {
        interval: millis(config.long(setting)).max(Duration::from_millis(1)),
        due: started_at + first,
        run: TaskFunction::ReplicaManager(run),
    };
    let mut forget_producers =
        task(broker::PRODUCER_ID_EXPIRATION_CHECK_INTERVAL_MS, ReplicaManager::expire_producers);
    // As in Kafka, do not run right after startup. A producer's age comes from its latest record,
    // which may be old.
    forget_producers.due = started_at + forget_producers.interval;
    let prune_interval =
        millis(config.long(broker::SHARE_COORDINATOR_STATE_TOPIC_PRUNE_INTERVAL_MS));
    let on_disks = vec![
        task(broker::LOG_RETENTION_CHECK_INTERVAL_MS, ReplicaManager::run_retention),
        task(broker::LOG_FLUSH_SCHEDULER_INTERVAL_MS, ReplicaManager::flush_due),
        task(broker::LOG_FLUSH_OFFSET_CHECKPOINT_INTERVAL_MS, |partitions, _| {
            partitions.checkpoint_recovery_points();
        }),
        task(broker::LOG_FLUSH_START_OFFSET_CHECKPOINT_INTERVAL_MS, |partitions, _| {
            partitions.checkpoint_log_starts();
        }),
        forget_producers,
        ScheduledTask {
            interval: REMOVAL_INTERVAL,
            due: started_at + first,
            run: TaskFunction::ReplicaManager(|partitions, now_ms| {
                partitions.remove_deleted(now_ms);
                // Removing the files has freed disk space.
                partitions.retry_wal_creation();
            }),
        },
        ScheduledTask {
            interval: RESUMPTION_INTERVAL,
            due: started_at + RESUMPTION_INTERVAL,
            run: TaskFunction::ReplicaManager(ReplicaManager::resume_full_logs),
        },
        ScheduledTask {
            interval: CREATION_INTERVAL,
            due: started_at + CREATION_INTERVAL,
            run: TaskFunction::Broker(Broker::create_missing_logs),
        },
        ScheduledTask {
            interval: SAMPLE_INTERVAL,
            due: started_at + SAMPLE_INTERVAL,
            run: TaskFunction::Broker(Broker::sample_traffic),
        },
        ScheduledTask {
            interval: prune_interval,
            due: started_at + prune_interval,
            run: TaskFunction::Broker(Broker::prune_share_state),
        },
        task(broker::REPLICA_HIGH_WATERMARK_CHECKPOINT_INTERVAL_MS, |partitions, _| {
            partitions.checkpoint_high_watermarks();
        }),
    ];
    let in_memory = vec![ScheduledTask {
        interval: lag_max / 2,
        due: started_at + lag_max / 2,
        run: TaskFunction::ReplicaManager(|partitions, _| partitions.maybe_shrink_isrs()),
    }];
    (on_disks, in_memory)
}

/// Converts milliseconds to a duration, capped at one day because longer waits can overflow system
/// timers.
fn millis(value: i64) -> Duration {
    Duration::from_millis(u64::try_from(value).unwrap_or(0)).min(Duration::from_secs(24 * 60 * 60))
}
