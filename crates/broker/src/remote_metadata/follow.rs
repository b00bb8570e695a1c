//! Consumes all partitions of `__remote_log_metadata`, with one fetch loop per leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::config::tiering;
use ottla_metadata::{MetadataImage, ResourceType, TopicImage};
use ottla_replicas::timestamp;
use ottla_supervision::{Job, JobKind};
use ottla_tiered::METADATA_TOPIC;
use ottla_wire::ErrorCode;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::leader::{FetchResult, LeaderClient, LedPartition};
use super::progress::{CatalogProgress, Position};
use super::snapshot::SnapshotFile;
use crate::broker::Broker;
use crate::forward::Requester;

/// Interval for polling the metadata for leader changes, and backoff after a failed fetch.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Backoff between attempts to create the topic.
const CREATION_BACKOFF: Duration = Duration::from_secs(1);

/// How long the topic may be missing or unreadable before a warning is logged, and the interval
/// between warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

const REMOTE_METADATA: JobKind = JobKind {
    name: "remote-metadata",
    summary: "The topic __remote_log_metadata cannot be created or read",
    hint: "Tiered topics cannot copy segments, and consumers of remote records may wait. Check that the topic's \
           partitions have leaders, and that the cluster has enough brokers for its replication factor.",
    grace: WARNING_INTERVAL,
};

/// Consumes the topic until the future is dropped.
pub(super) async fn run(
    broker: Arc<Broker>,
    progress: Arc<CatalogProgress>,
    snapshots: Arc<SnapshotFile>,
) {
    let mut known_id = None;
    // The fetch tasks are replaced whenever the topic changes, but their failure history must
    // persist.
    let job = Arc::new(broker.replicas.jobs().job(&REMOTE_METADATA));
    loop {
        let topic = wait_for_topic(&broker).await;
        if known_id.replace(topic.id) != Some(topic.id) {
            // Anything in the catalog at this point came from a topic that has been deleted.
            progress.catalog.mark_events_lost(|_| true);
            snapshots.load(topic.id).await;
        }
        let mut followers = JoinSet::new();
        let leaders = by_leader(&topic);
        job.retain(|failing| leaders.keys().any(|leader| subject(*leader) == failing));
        for (leader, partitions) in leaders {
            let broker = Arc::clone(&broker);
            let progress = Arc::clone(&progress);
            let follower = Follower {
                broker,
                progress,
                job: Arc::clone(&job),
                leader,
                partition_count: partition_count(&topic),
            };
            followers.spawn(follower.run(partitions));
        }
        while current_topic(&broker).is_some_and(|now| Arc::ptr_eq(&now, &topic)) {
            sleep(POLL_INTERVAL).await;
        }
        followers.shutdown().await;
        if current_topic(&broker).is_none_or(|now| now.id != topic.id)
            && has_tiered_topics(&broker.image())
        {
            tracing::error!(
                "{METADATA_TOPIC} was deleted: segments that are only in remote storage can't \
                 be read after the next restart"
            );
        }
    }
}

pub(super) fn current_topic(broker: &Broker) -> Option<Arc<TopicImage>> {
    broker.image().topics.by_name(METADATA_TOPIC).cloned()
}

pub(super) fn partition_count(topic: &TopicImage) -> i32 {
    i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX).max(1)
}

/// Waits until the topic exists, creating it once any topic has tiered storage enabled.
async fn wait_for_topic(broker: &Broker) -> Arc<TopicImage> {
    let mut streak = FailureStreak::default();
    let mut attempt_due = Instant::now();
    // Offset of the last metadata image that had no tiered topics.
    let mut untiered_at = None;
    let job = broker.replicas.jobs().job(&REMOTE_METADATA);
    loop {
        if let Some(topic) = current_topic(broker) {
            return topic;
        }
        let offset = Some(broker.image().provenance.offset);
        if untiered_at != offset && Instant::now() >= attempt_due {
            if has_tiered_topics(&broker.image()) {
                broker.topics.create_missing(METADATA_TOPIC, Requester::BROKER).await;
                attempt_due = Instant::now() + CREATION_BACKOFF;
                job.failed("", format_args!("{METADATA_TOPIC} could not be created"));
                if streak.should_warn() {
                    tracing::warn!(
                        "cannot create {METADATA_TOPIC}, so no segment is copied to remote \
                         storage; hint: the cluster needs at least as many brokers as \
                         rlmm.config.remote.log.metadata.topic.replication.factor (default 3)"
                    );
                }
            } else {
                untiered_at = offset;
                job.succeeded("");
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn has_tiered_topics(image: &MetadataImage) -> bool {
    let mut configs = image.configs.iter();
    configs.any(|(resource, own)| resource.kind == ResourceType::Topic && tiering::is_enabled(own))
}

fn by_leader(topic: &TopicImage) -> BTreeMap<NodeId, Vec<LedPartition>> {
    let mut led: BTreeMap<NodeId, Vec<LedPartition>> = BTreeMap::new();
    for (index, partition) in &topic.partitions {
        led.entry(partition.leader)
            .or_default()
            .push(LedPartition { index: *index, leader_epoch: partition.leader_epoch });
    }
    led
}

/// Returns the job monitor subject for one leader's partitions.
fn subject(leader: NodeId) -> String {
    if !leader.is_valid() {
        "partitions without a leader".to_owned()
    } else {
        format!("partitions on broker {leader}")
    }
}

/// Reads the partitions led by one broker.
struct Follower {
    broker: Arc<Broker>,
    progress: Arc<CatalogProgress>,
    job: Arc<Job>,
    leader: NodeId,
    partition_count: i32,
}

impl Follower {
    async fn run(self, partitions: Vec<LedPartition>) {
        // The partitions that are still catching up, each with its end offset once the leader has
        // reported it.
        let mut loading: Vec<(LedPartition, Option<i64>)> =
            partitions.iter().map(|led| (*led, None)).collect();
        let mut streak = FailureStreak::default();
        let subject = subject(self.leader);
        loop {
            let marked = self.mark_loaded(&mut loading).await;
            let Err(code) = self.fetch(&partitions).await.and(marked) else {
                streak = FailureStreak::default();
                self.job.succeeded(&subject);
                continue;
            };
            self.job.failed(&subject, code.name());
            if streak.should_warn() {
                tracing::warn!(
                    leader = self.leader.0,
                    code = code.name(),
                    "cannot read {METADATA_TOPIC}: tiered partitions are waiting for it"
                );
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Fetches each partition once. If several fail, returns the last error.
    async fn fetch(&self, partitions: &[LedPartition]) -> Result<(), ErrorCode> {
        let requested: Vec<(LedPartition, Position)> =
            partitions.iter().map(|led| (*led, self.progress.position(led.index))).collect();
        let leader = LeaderClient::new(&self.broker, self.leader);
        let mut outcome = Ok(());
        for ((led, from), found) in requested.iter().zip(leader.fetch(&requested).await) {
            let taken = match found {
                Ok(FetchResult::Batches(batches)) => {
                    self.progress.apply(led.index, batches).map_err(|_| ErrorCode::CorruptMessage)
                }
                Ok(FetchResult::Diverged(position)) => self.resume_at(*led, *from, position),
                Err(ErrorCode::OffsetOutOfRange) => {
                    match leader.offset(*led, timestamp::EARLIEST).await {
                        Ok(start) => self.resume_at(*led, *from, Position::at(start)),
                        Err(code) => Err(code),
                    }
                }
                Err(code) => Err(code),
            };
            outcome = taken.and(outcome);
        }
        outcome
    }

    fn resume_at(&self, led: LedPartition, from: Position, to: Position) -> Result<(), ErrorCode> {
        if from == to {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        tracing::warn!(
            partition = led.index,
            from = from.offset,
            to = to.offset,
            "{METADATA_TOPIC} has lost the events between two offsets, so their segments may \
             be orphaned in object storage; hint: set its retention.ms and retention.bytes to \
             -1 and disable unclean leader election"
        );
        // Mark the loss first, so that any snapshot with the new position includes it.
        self.progress.catalog.mark_events_lost(|partition| {
            partition.metadata_partition(self.partition_count) == led.index
        });
        self.progress.seek(led.index, to);
        Ok(())
    }

    /// Marks partitions that have caught up as loaded in the catalog, and removes them from
    /// `loading`.
    async fn mark_loaded(
        &self,
        loading: &mut Vec<(LedPartition, Option<i64>)>,
    ) -> Result<(), ErrorCode> {
        let mut outcome = Ok(());
        for (led, end) in loading.iter_mut().filter(|(_, end)| end.is_none()) {
            // The high watermark in a fetch response cannot serve as the end offset, because a new
            // leader's may be stale.
            match LeaderClient::new(&self.broker, self.leader).offset(*led, timestamp::LATEST).await
            {
                Ok(offset) => *end = Some(offset),
                Err(code @ ErrorCode::NetworkException) => return Err(code),
                Err(code) => outcome = Err(code),
            }
        }
        loading.retain(|(led, end)| {
            let is_loaded = end.is_some_and(|end| self.progress.position(led.index).offset >= end);
            if is_loaded {
                self.progress.catalog.mark_loaded(led.index, self.partition_count);
            }
            !is_loaded
        });
        outcome
    }
}

/// Tracks a run of consecutive failures.
#[derive(Default)]
struct FailureStreak {
    since: Option<Instant>,
}

impl FailureStreak {
    /// Records a failure. Returns true once per [`WARNING_INTERVAL`] while the failures continue.
    fn should_warn(&mut self) -> bool {
        let should_warn = self.since.get_or_insert_with(Instant::now).elapsed() >= WARNING_INTERVAL;
        if should_warn {
            self.since = None;
        }
        should_warn
    }
}
