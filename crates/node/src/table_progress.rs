//! Tracks Iceberg table progress for this broker's replicas.
//!
//! A table's writer may run on any node, or on none. After each commit it publishes the table's
//! offsets to the bucket. Every broker reads them from there and passes them to its logs, whose
//! retention and compaction wait for the table. A missing or stale copy only makes a log retain
//! more data. Each partition leader also reports the table's state.
//!
//! Until a log receives the offsets, for example after a restart, it retains all records up to the
//! topic's limit.

mod report;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_iceberg_progress::{ParseError, Progress};
use ottla_ids::LeaderEpoch;
use ottla_log::TablePosition;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::OTTLA_REMOTE_STORAGE_URL;
use ottla_metadata::config::topic;
use ottla_metadata::image::ResourceType;
use ottla_object_store::{ObjectStore, StoreError};
use ottla_replicas::{Partition, ReplicaManager};
use ottla_supervision::{Job, JobKind};
use ottla_time::MonotonicTime;
use ottla_world::Clock;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

pub(crate) use self::report::TableReports;
use self::report::{Observation, Reporter};
use crate::node::{NodeContext, millis};
use crate::quorum::QuorumHandle;

/// Interval at which the topics are checked, and the minimum interval between reads of a table's
/// progress.
const TICK: Duration = Duration::from_secs(1);

/// Maximum interval between reads of a table's progress, and the timeout for each read.
const READ_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// Maximum number of concurrent reads.
const READS_MAX: usize = 16;

/// This job reports its results per topic.
const READ: JobKind = JobKind {
    name: "iceberg-progress",
    summary: "The progress of Iceberg tables cannot be read",
    hint: "Retention and compaction of these topics wait for up to ottla.iceberg.hold.max.ms, so their logs grow. Check \
           ottla.remote.storage.url and the bucket.",
    grace: Duration::from_mins(1),
};

/// Why a table's progress cannot be read.
#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error("{OTTLA_REMOTE_STORAGE_URL} is not set")]
    NoStore,
    #[error(transparent)]
    Store(StoreError),
    #[error(transparent)]
    Malformed(ParseError),
    #[error("the request for {key} has timed out")]
    TimedOut { key: String },
}

/// The background task. It ends when this value is dropped.
pub(crate) struct TableProgress(JoinHandle<()>);

struct Follower {
    quorum: Arc<QuorumHandle>,
    replicas: Arc<ReplicaManager>,
    store: Option<Arc<dyn ObjectStore>>,
    clock: Arc<dyn Clock>,
    job: Job,
    reporter: Reporter,
    /// Keyed by topic name, for topics that have a table and a replica on this broker.
    tables: BTreeMap<String, Table>,
}

#[derive(Default)]
struct Table {
    /// On the monotonic clock.
    next_read: MonotonicTime,
    /// The most recently read copy; `None` before the first successful read.
    progress: Option<Progress>,
}

impl TableProgress {
    /// Starts the task. `store` is `None` on a node without a bucket.
    pub(crate) fn start(
        node: NodeContext<'_>,
        quorum: Arc<QuorumHandle>,
        replicas: Arc<ReplicaManager>,
        store: Option<Arc<dyn ObjectStore>>,
        reports: TableReports,
    ) -> Self {
        let jobs = &node.environment.jobs;
        let follower = Follower {
            quorum,
            replicas,
            store,
            clock: Arc::clone(&node.environment.clock),
            job: jobs.job(&READ),
            reporter: Reporter::new(jobs, reports),
            tables: BTreeMap::new(),
        };
        Self(tokio::spawn(follower.run()))
    }
}

impl Drop for TableProgress {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Follower {
    async fn run(mut self) {
        let mut image = self.quorum.image();
        let mut intervals = commit_intervals(&image);
        loop {
            let newest = self.quorum.image();
            if !Arc::ptr_eq(&image, &newest) {
                image = newest;
                intervals = commit_intervals(&image);
            }
            if !intervals.is_empty() || !self.tables.is_empty() {
                self.poll_once(&intervals).await;
            }
            sleep(TICK).await;
        }
    }

    async fn poll_once(&mut self, intervals: &BTreeMap<String, Duration>) {
        let mut hosted = BTreeMap::<String, Vec<Arc<Partition>>>::new();
        for partition in self.replicas.all() {
            if intervals.contains_key(&**partition.topic()) {
                hosted.entry(partition.topic().to_string()).or_default().push(partition);
            }
        }
        self.tables.retain(|topic, _| hosted.contains_key(topic));
        self.job.retain(|topic| hosted.contains_key(topic));

        let now = self.clock.monotonic_time();
        let mut reads = Vec::new();
        for topic in hosted.keys() {
            let table = self.tables.entry(topic.clone()).or_default();
            if table.next_read <= now {
                table.next_read = now + intervals[topic].min(READ_INTERVAL_MAX);
                reads.push(read(self.store.clone(), topic.clone()));
            }
        }
        let outcomes: Vec<_> =
            futures_util::stream::iter(reads).buffer_unordered(READS_MAX).collect().await;
        for (topic, outcome) in outcomes {
            self.job.report(&topic, &outcome);
            match outcome {
                Ok(progress) => self.tables.entry(topic).or_default().progress = Some(progress),
                Err(error) => {
                    tracing::debug!(
                        topic,
                        error = error.to_string(),
                        "cannot read the progress of an Iceberg table"
                    )
                }
            }
        }

        // Apply the progress even if it is unchanged, because a newly created or moved replica has
        // no position yet.
        let mut observations = Vec::new();
        for (topic, partitions) in &hosted {
            let progress = self.tables[topic].progress.as_ref();
            let topic_observations =
                partitions.iter().filter_map(|one| apply(one, progress, intervals[topic]));
            observations.extend(topic_observations);
        }
        self.reporter.report(&observations, self.clock.monotonic_time(), self.clock.now_ms());
    }
}

/// Returns the commit interval of each topic that has a table.
fn commit_intervals(image: &MetadataImage) -> BTreeMap<String, Duration> {
    let interval = topic::OTTLA_ICEBERG_COMMIT_INTERVAL_MS;
    let default = interval.key().default.and_then(|default| default.parse::<i64>().ok());
    let topics = image.configs.iter().filter(|(resource, _)| resource.kind == ResourceType::Topic);
    let tables =
        topics.filter(|(_, values)| topic::has_table(values)).filter_map(|(resource, values)| {
            let own = values.get(interval.name()).and_then(|own| own.trim().parse().ok());
            Some((resource.name.to_string(), millis(own.or(default)?)))
        });
    tables.collect()
}

/// Reads a table's published progress. A table that has not published any has no records.
async fn read(
    store: Option<Arc<dyn ObjectStore>>,
    topic: String,
) -> (String, Result<Progress, ReadError>) {
    let Some(store) = store else {
        return (topic, Err(ReadError::NoStore));
    };
    let key = Progress::published_key(&topic);
    let outcome = match timeout(READ_INTERVAL_MAX, store.get(&key)).await {
        Ok(Ok(bytes)) => Progress::parse(&store.url(&key), &bytes).map_err(ReadError::Malformed),
        Ok(Err(StoreError::NotFound { .. })) => Ok(Progress::default()),
        Ok(Err(error)) => Err(ReadError::Store(error)),
        Err(_) => Err(ReadError::TimedOut { key }),
    };
    (topic, outcome)
}

/// Passes the table's position to a replica. Returns the table's state if this broker leads the
/// partition.
fn apply<'a>(
    partition: &'a Partition,
    progress: Option<&'a Progress>,
    commit_interval: Duration,
) -> Option<Observation<'a>> {
    let index = partition.index();
    // The offsets of a deleted topic with the same name say nothing about this topic.
    let own = progress.filter(|progress| progress.topic_id == partition.topic_id().to_string());
    let position = own.map(|progress| TablePosition {
        next_offset: progress.next_offsets.get(&index).copied().unwrap_or(0),
        last_record: progress
            .last_record(index)
            .map(|last| (last.offset, LeaderEpoch(last.leader_epoch))),
    });
    let table_offset = partition.with_log(|log| {
        log.set_table_position(position.unwrap_or_default());
        log.table_offset()
    })?;
    let usage = partition.usage().filter(|usage| usage.is_leader && progress.is_some())?;
    Some(Observation {
        topic: partition.topic(),
        table: progress.and_then(|progress| progress.table.as_deref()),
        partition: index,
        table_offset,
        end_offset: usage.offsets.last_stable,
        commit_interval,
        history: own.and_then(|progress| progress.history.partitions.get(&index)),
    })
}
