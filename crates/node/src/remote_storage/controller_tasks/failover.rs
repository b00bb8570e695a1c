//! Fails over diskless partitions that have no leader (ADR 10).
//!
//! A leader of a diskless partition claims a journal in the partition's manifest, and from then on
//! acknowledges records only after they are in object storage. This task reads the claim. If the
//! partition's last leader had claimed a journal, the bucket holds every acknowledged record, and
//! the task asks the controller to assign the partition to another broker. Otherwise, some
//! acknowledged records may exist only on that leader's disk, so the partition stays offline. A
//! partition that was created as diskless needs no claim until a leader has served it.
//!
//! Reading the claim races with metadata changes. The request therefore carries the leader epoch
//! that was checked, and the controller rejects it if the epoch has changed. A leader that never
//! finished recovering has acknowledged nothing, so it does not block another failover. The decision
//! depends only on the metadata and the bucket, so it survives a controller change.
//!
//! The task wakes only for metadata changes in a cluster with diskless topics, and uses a timer
//! only while a diskless partition has no leader.

pub(super) mod leader_epochs;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_controller::{FAILOVER_VERSION, is_complete_in_storage};
use ottla_diskless::{LogStore, PartitionId};
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::{MetadataImage, PartitionImage};
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_wire::messages::alter_partition_request::{PartitionData, TopicData};
use ottla_wire::messages::{AlterPartitionRequest, ResponseBody};
use ottla_wire::{ErrorCode, TopicIdPartition};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::quorum::QuorumHandle;

/// Maximum number of partitions whose claims are read concurrently and then submitted in one
/// request.
const PARTITIONS_PER_STEP_MAX: usize = 32;

/// Backoff before retrying a partition after a failure or rejection.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Backoff for a partition without a valid claim. Its fenced leader may still be writing a claim.
const CLAIM_BACKOFF: Duration = Duration::from_secs(20);

const NO_BROKER: &str =
    "no broker can take over; hint: start or uncordon a broker that has object storage configured";

const FAILOVER: JobKind = JobKind {
    name: "diskless-failover",
    summary: "Diskless partitions without a leader cannot fail over",
    hint: "These partitions are unavailable until their broker returns or the cause is removed.",
    grace: JobKind::GRACE,
};

pub(super) struct Failovers {
    node_id: NodeId,
    store: Arc<LogStore>,
    quorum: Arc<QuorumHandle>,
    waiting: BTreeMap<TopicIdPartition, LeaderlessPartition>,
    /// Set when warning that no broker is available, and cleared when a broker returns.
    lacks_brokers: bool,
    job: Job,
}

/// A diskless partition without a leader.
struct LeaderlessPartition {
    id: PartitionId,
    partition: PartitionImage,
    /// Time of the next attempt.
    due: Instant,
    /// The most recently logged obstacle.
    logged_blocker: Option<Blocker>,
    /// Why the last attempt failed.
    failure: Option<String>,
}

/// Why a partition cannot fail over yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Blocker {
    NoBroker,
    Store,
    NoClaim,
}

impl Failovers {
    pub(super) fn new(
        node_id: NodeId,
        store: Arc<LogStore>,
        quorum: Arc<QuorumHandle>,
        jobs: &JobMonitor,
    ) -> Self {
        Self {
            node_id,
            store,
            quorum,
            waiting: BTreeMap::new(),
            lacks_brokers: false,
            job: jobs.job(&FAILOVER),
        }
    }

    /// Runs the task. No partition fails over for `grace` after startup; otherwise the first broker
    /// of a starting cluster would receive all partitions.
    pub(super) async fn run(
        mut self,
        mut images: watch::Receiver<Arc<MetadataImage>>,
        grace: Duration,
    ) {
        let mut state = self.quorum.state();
        if state.wait_for(|state| state.first_image.is_some()).await.is_err() {
            return;
        }
        let earliest = Instant::now() + grace;
        loop {
            let active = state.borrow_and_update().controller.as_ref().map(|active| active.id);
            let image = Arc::clone(&images.borrow_and_update());
            if active == Some(self.node_id) {
                self.update(&image, earliest);
                if self.has_eligible_brokers(&image) {
                    self.step().await;
                }
            } else {
                self.waiting.clear();
            }
            self.report();
            let due = self.waiting.values().map(|waiting| waiting.due).min();
            let has_ended = tokio::select! {
                changed = images.changed() => changed.is_err(),
                changed = state.changed() => changed.is_err(),
                () = sleep_until(due.unwrap_or(earliest)), if due.is_some() && !self.lacks_brokers => false,
            };
            if has_ended {
                return;
            }
        }
    }

    /// Reports the partitions that cannot fail over to the job monitor.
    fn report(&self) {
        let shared = self.lacks_brokers.then_some(NO_BROKER);
        let failures = self
            .waiting
            .values()
            .filter_map(|waiting| Some((&waiting.id, shared.or(waiting.failure.as_deref())?)));
        self.job.finish_round(failures);
    }

    /// Updates the set of leaderless partitions from the image.
    fn update(&mut self, image: &MetadataImage, earliest: Instant) {
        let mut before = std::mem::take(&mut self.waiting);
        let due = earliest.max(Instant::now());
        for topic in image.diskless_topics() {
            for (index, partition) in topic.partitions.iter().filter(|(_, each)| !each.has_leader())
            {
                let key = TopicIdPartition::new(topic.id, *index);
                let known = before.remove(&key);
                let known =
                    known.filter(|known| known.partition.leader_epoch == partition.leader_epoch);
                let waiting = known.unwrap_or_else(|| LeaderlessPartition {
                    id: PartitionId {
                        topic_id: topic.id,
                        partition: *index,
                        topic: topic.name.to_string(),
                    },
                    partition: PartitionImage::clone(partition),
                    due,
                    logged_blocker: None,
                    failure: None,
                });
                self.waiting.insert(key, waiting);
            }
        }
    }

    /// Returns false if partitions are due for failover but no broker is eligible. Only a new image
    /// can change that.
    fn has_eligible_brokers(&mut self, image: &MetadataImage) -> bool {
        let now = Instant::now();
        let partitions = self.waiting.values().filter(|waiting| waiting.due <= now).count();
        let has_candidates = image.brokers.values().any(|broker| broker.is_failover_target());
        let had_lacked =
            std::mem::replace(&mut self.lacks_brokers, partitions > 0 && !has_candidates);
        if self.lacks_brokers && !had_lacked {
            tracing::warn!(partitions, "diskless partitions stay without a leader: {NO_BROKER}");
        }
        !self.lacks_brokers
    }

    /// Attempts failover for the most overdue partitions.
    async fn step(&mut self) {
        let now = Instant::now();
        let mut due: Vec<_> = self
            .waiting
            .iter()
            .map(|(key, waiting)| (waiting.due, *key))
            .filter(|(at, _)| *at <= now)
            .collect();
        due.sort_unstable();
        let mut reads = JoinSet::new();
        for (_, key) in due.into_iter().take(PARTITIONS_PER_STEP_MAX) {
            let Some(waiting) = self.waiting.get_mut(&key) else { continue };
            waiting.due = now + RETRY_BACKOFF;
            let store = Arc::clone(&self.store);
            let id = waiting.id.clone();
            reads.spawn(async move { (key, store.claimed_epoch(&id).await) });
        }
        let mut complete = Vec::new();
        while let Some(read) = reads.join_next().await {
            let Ok((key, claimed)) = read else { continue };
            let Some(waiting) = self.waiting.get_mut(&key) else { continue };
            match claimed {
                Err(error) => waiting.postpone(Blocker::Store, &error.to_string()),
                Ok(Some(epoch)) if is_complete_in_storage(&waiting.partition, epoch) => {
                    complete.push((key, waiting.partition.leader_epoch));
                }
                Ok(None) if waiting.partition.awaits_first_claim() => {
                    complete.push((key, waiting.partition.leader_epoch));
                }
                Ok(_) => waiting.postpone(Blocker::NoClaim, ""),
            }
        }
        if !complete.is_empty() {
            self.request_failover(&complete).await;
        }
    }

    /// Asks the controller to fail over the partitions, provided that their leader epochs are
    /// unchanged. A partition that has changed is reevaluated with the next image.
    async fn request_failover(&mut self, partitions: &[(TopicIdPartition, LeaderEpoch)]) {
        let topics = partitions.iter().map(|&(key, leader_epoch)| {
            let partition = PartitionData {
                partition_index: key.partition,
                leader_epoch: leader_epoch.0,
                ..Default::default()
            };
            TopicData { topic_id: key.topic_id, partitions: vec![partition], ..Default::default() }
        });
        let request = AlterPartitionRequest { topics: topics.collect(), ..Default::default() };
        let response = self.quorum.call_controller(request.into(), FAILOVER_VERSION).await;
        let Ok(ResponseBody::AlterPartition(response)) = response else { return };
        let responses = response.topics.iter().flat_map(|topic| &topic.partitions);
        for ((key, _), response) in partitions.iter().zip(responses) {
            let Some(waiting) = self.waiting.get_mut(key) else { continue };
            if response.error_code == ErrorCode::None.code() {
                let partition = &waiting.id;
                let broker = response.leader_id;
                tracing::info!(%partition, broker, "diskless partition without a leader is taken over");
            } else if response.error_code == ErrorCode::EligibleLeadersNotAvailable.code() {
                waiting.postpone(Blocker::NoBroker, "");
            }
        }
    }
}

impl LeaderlessPartition {
    /// Postpones the next attempt, and logs the obstacle if it has changed.
    fn postpone(&mut self, blocker: Blocker, detail: &str) {
        let delay = if blocker == Blocker::NoClaim { CLAIM_BACKOFF } else { RETRY_BACKOFF };
        self.due = Instant::now() + delay;
        let reason = match blocker {
            Blocker::NoBroker => NO_BROKER,
            Blocker::Store => {
                "its claim in object storage cannot be read; hint: check access to the bucket"
            }
            Blocker::NoClaim => {
                "its last leader may have acknowledged records that are not in object storage; \
                 hint: start that broker; if it is permanently lost, reassign the partition \
                 and run an unclean leader election"
            }
        };
        self.failure =
            Some(if detail.is_empty() { reason.to_owned() } else { format!("{detail}: {reason}") });
        if self.logged_blocker.replace(blocker) == Some(blocker) {
            return;
        }
        tracing::warn!(
            partition = %self.id,
            replicas = ?self.partition.replicas,
            detail = Some(detail).filter(|detail| !detail.is_empty()),
            "diskless partition stays without a leader: {reason}"
        );
    }
}
