//! Runs periodic tasks. Each log directory has a thread for its retention, checkpoints and file
//! removals, so that a slow disk delays no other. ISR shrinking has its own thread too, because
//! `acks=all` requests wait until lagging followers are removed from the ISR.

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

/// How often abandoned fetch sessions are freed.
const SESSION_EXPIRATION_INTERVAL: Duration = Duration::from_secs(60);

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
    /// Also receives the index of a log directory.
    Directory(DirectoryFunction, usize),
}

type DirectoryFunction = fn(&ReplicaManager, usize, i64);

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
        let now = clock.monotonic_time();
        let mut threads = vec![
            ("scheduler".to_owned(), broker_tasks(now, config)),
            ("in-sync-sets".to_owned(), isr_tasks(now, config)),
        ];
        for directory in broker.replicas.directory_indexes() {
            threads.push((format!("log-dir-{directory}"), directory_tasks(directory, now, config)));
        }
        for (name, tasks) in threads {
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
                TaskFunction::Directory(run, directory) => {
                    run(&broker.replicas, directory, clock.now_ms())
                }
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

impl ScheduledTask {
    /// Creates a task that first runs one interval after `now`.
    fn new(now: MonotonicTime, interval: Duration, run: TaskFunction) -> Self {
        Self { interval, due: now + interval, run }
    }
}

/// Returns the tasks that wait for one log directory's disk.
fn directory_tasks(
    directory: usize,
    now: MonotonicTime,
    config: &ServerConfig,
) -> Vec<ScheduledTask> {
    let interval = |setting| millis(config.long(setting)).max(Duration::from_millis(1));
    let task = |interval, run: DirectoryFunction| {
        ScheduledTask::new(now, interval, TaskFunction::Directory(run, directory))
    };
    let first = now + millis(config.long(broker::LOG_INITIAL_TASK_DELAY_MS));
    let delayed =
        |interval, run: DirectoryFunction| ScheduledTask { due: first, ..task(interval, run) };
    vec![
        delayed(
            interval(broker::LOG_RETENTION_CHECK_INTERVAL_MS),
            ReplicaManager::run_retention_in,
        ),
        delayed(interval(broker::LOG_FLUSH_SCHEDULER_INTERVAL_MS), ReplicaManager::flush_due_in),
        delayed(
            interval(broker::LOG_FLUSH_OFFSET_CHECKPOINT_INTERVAL_MS),
            |replicas, directory, _| {
                replicas.checkpoint_recovery_points_in(directory);
            },
        ),
        delayed(
            interval(broker::LOG_FLUSH_START_OFFSET_CHECKPOINT_INTERVAL_MS),
            |replicas, directory, _| {
                replicas.checkpoint_log_starts_in(directory);
            },
        ),
        // As in Kafka, do not run right after startup. A producer's age comes from its latest
        // record, which may be old.
        task(
            interval(broker::PRODUCER_ID_EXPIRATION_CHECK_INTERVAL_MS),
            ReplicaManager::expire_producers_in,
        ),
        delayed(REMOVAL_INTERVAL, ReplicaManager::remove_deleted_in),
        task(RESUMPTION_INTERVAL, ReplicaManager::resume_full_logs_in),
        delayed(
            interval(broker::REPLICA_HIGH_WATERMARK_CHECKPOINT_INTERVAL_MS),
            |replicas, directory, _| {
                replicas.checkpoint_high_watermarks_in(directory);
            },
        ),
    ]
}

/// Returns the tasks that belong to no single directory.
fn broker_tasks(now: MonotonicTime, config: &ServerConfig) -> Vec<ScheduledTask> {
    let prune_interval =
        millis(config.long(broker::SHARE_COORDINATOR_STATE_TOPIC_PRUNE_INTERVAL_MS));
    let task = |interval, run| ScheduledTask::new(now, interval, run);
    vec![
        task(
            RESUMPTION_INTERVAL,
            TaskFunction::ReplicaManager(ReplicaManager::restart_postponed_moves),
        ),
        task(CREATION_INTERVAL, TaskFunction::Broker(Broker::create_missing_logs)),
        task(SAMPLE_INTERVAL, TaskFunction::Broker(Broker::sample_traffic)),
        task(SESSION_EXPIRATION_INTERVAL, TaskFunction::Broker(Broker::expire_fetch_sessions)),
        task(prune_interval, TaskFunction::Broker(Broker::prune_share_state)),
    ]
}

/// Returns the tasks that must not wait for a disk.
fn isr_tasks(now: MonotonicTime, config: &ServerConfig) -> Vec<ScheduledTask> {
    let lag_max =
        millis(config.long(broker::REPLICA_LAG_TIME_MAX_MS)).max(Duration::from_millis(2));
    let shrink = TaskFunction::ReplicaManager(|replicas, _| replicas.maybe_shrink_isrs());
    vec![ScheduledTask::new(now, lag_max / 2, shrink)]
}

/// Converts milliseconds to a duration, capped at one day because longer waits can overflow system
/// timers.
fn millis(value: i64) -> Duration {
    Duration::from_millis(u64::try_from(value).unwrap_or(0)).min(Duration::from_secs(24 * 60 * 60))
}
