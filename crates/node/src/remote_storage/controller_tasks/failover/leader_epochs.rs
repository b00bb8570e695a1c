//! Raises leader epochs that are lower than those in object storage, as happens after restoring
//! from a disk backup, or after abandoning a cluster that was restored from the bucket.
//!
//! A leader cannot write to object storage while a manifest there names a later leader. Normally
//! that leader appears in the metadata too. It never will in metadata restored from a backup, so
//! diskless partitions would stay fenced, and other partitions would get no snapshots. A restored
//! cluster always elects a controller, so each active controller compares the epochs once.
//!
//! The epochs are raised only while no metadata image in object storage is ahead of this controller's metadata. A copy of
//! a cluster that was started by mistake therefore does not take the partitions away from the original,
//! and neither does the original from a cluster that was restored from the bucket. An operator declares the other
//! cluster abandoned by deleting `metadata/`.

use std::sync::Arc;
use std::time::Duration;

use ottla_controller::RAISE_EPOCHS_VERSION;
use ottla_diskless::{LEADER_EPOCH_GAP, LogStore, StoredLeader};
use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::MetadataImage;
use ottla_object_store::ObjectStore;
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_time::ExponentialBackoff;
use ottla_wire::ErrorCode;
use ottla_wire::messages::alter_partition_request::{PartitionData, TopicData};
use ottla_wire::messages::{AlterPartitionRequest, ResponseBody};
use tokio::time::sleep;

use crate::quorum::{QuorumHandle, QuorumState};
use crate::remote_storage::images::{StoredImage, is_held_by_successor};

/// Delay before the first attempt. It doubles after each failure to read object storage.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(30);

const PARTITIONS_PER_REQUEST_MAX: usize = 1_000;

const LEADER_EPOCHS: JobKind = JobKind {
    name: "leader-epoch-check",
    summary: "Leader epochs cannot be reconciled with object storage",
    hint: "After a restore from a backup, diskless topics stay unavailable and other topics get no snapshots until \
           this succeeds.",
    grace: JobKind::GRACE,
};

#[derive(Debug, thiserror::Error)]
enum RaiseError {
    #[error(transparent)]
    Store(#[from] ottla_diskless::Error),
    #[error(
        "object storage is ahead of this cluster's metadata for {partitions} partitions; hint: if no other \
         cluster uses the bucket, as after a restore from a backup, delete {directory}"
    )]
    ImagesAhead { partitions: usize, directory: String },
    #[error("the controller returned {}", .0.name())]
    Controller(ErrorCode),
}

/// The task that compares the leader epochs.
pub(crate) struct LeaderEpochs {
    pub node_id: NodeId,
    pub cluster_id: String,
    pub objects: Arc<dyn ObjectStore>,
    pub store: Arc<LogStore>,
    pub quorum: Arc<QuorumHandle>,
    pub jobs: JobMonitor,
}

impl LeaderEpochs {
    /// Compares the epochs each time this node becomes the active controller.
    pub(crate) async fn run(self) {
        let mut state = self.quorum.state();
        let is_active = |state: &QuorumState| {
            let active = state.controller.as_ref().map(|active| active.id);
            state.first_image.is_some() && active == Some(self.node_id)
        };
        while state.wait_for(is_active).await.is_ok() {
            let work = async {
                self.reconcile().await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                has_ended = async { state.wait_for(|now| !is_active(now)).await.is_err() } => {
                    if has_ended {
                        return;
                    }
                }
                () = work => {}
            }
        }
    }

    /// Returns once no partition's leader epoch is lower than the one in object storage.
    async fn reconcile(&self) {
        let job = self.jobs.job(&LEADER_EPOCHS);
        let mut backoff = ExponentialBackoff::new(INITIAL_BACKOFF, BACKOFF_MAX);
        let stored = loop {
            sleep(backoff.next_delay()).await;
            let image = self.quorum.image();
            if image.topics.is_empty() {
                return;
            }
            match self.store.stored_leaders(|id| image.topics.by_id(id).is_some()).await {
                Ok(stored) => break stored,
                Err(error) => job.failed("", error),
            }
        };
        let mut missing = stored.clone();
        self.retain_missing(&mut missing);
        self.raise_with_retries(&stored, &job).await;

        // A partition added after the backup restarts at leader epoch 0 when it is re-added.
        if let Some(first) = missing.first() {
            let image = self.quorum.image();
            tracing::warn!(
                partitions = missing.len(),
                topic = image.topics.by_id(first.topic_id).map(|topic| &*topic.name),
                partition = first.partition,
                "object storage has partitions that the metadata lacks, as after a restore \
                 from a backup; hint: add them again with `ottla topics --alter`; a diskless \
                 topic will then serve their records"
            );
        }
        while !missing.is_empty() {
            sleep(INITIAL_BACKOFF).await;
            let checked = missing.clone();
            self.retain_missing(&mut missing);
            self.raise_with_retries(&checked, &job).await;
        }
    }

    /// Keeps only the partitions that are missing from the metadata even though their topic exists.
    fn retain_missing(&self, stored: &mut Vec<StoredLeader>) {
        let image = self.quorum.image();
        stored.retain(|leader| {
            let topic = image.topics.by_id(leader.topic_id);
            topic.is_some_and(|topic| topic.partition(leader.partition).is_none())
        });
    }

    async fn raise_with_retries(&self, stored: &[StoredLeader], job: &Job) {
        let mut has_warned = false;
        while let Err(error) = self.raise(stored).await {
            if matches!(error, RaiseError::ImagesAhead { .. }) && !has_warned {
                tracing::warn!(%error, "diskless topics and snapshots are blocked");
                has_warned = true;
            }
            job.failed("", error);
            sleep(INITIAL_BACKOFF).await;
        }
        job.succeeded("");
    }

    async fn raise(&self, stored: &[StoredLeader]) -> Result<(), RaiseError> {
        // This image is read after the manifests, so it includes every leader in this cluster that
        // wrote one of them.
        let image = self.quorum.image();
        let changes: Vec<TopicData> =
            stored.iter().filter_map(|leader| change_for(leader, &image)).collect();
        if changes.is_empty() {
            return Ok(());
        }
        let partitions = changes.len();
        let objects = self.objects.as_ref();
        let images = StoredImage::list(objects).await.map_err(ottla_diskless::Error::from)?;
        let is_ahead = |stored: &StoredImage| {
            stored.cluster_id == self.cluster_id
                && stored.id.offset > self.quorum.image().provenance.offset + 1
        };
        let is_replaced = is_held_by_successor(objects, image.provenance.offset).await;
        if is_replaced.map_err(ottla_diskless::Error::from)? || images.iter().any(is_ahead) {
            return Err(RaiseError::ImagesAhead {
                partitions,
                directory: self.objects.url("metadata/"),
            });
        }
        for topics in changes.chunks(PARTITIONS_PER_REQUEST_MAX) {
            self.request(topics.to_vec()).await.map_err(RaiseError::Controller)?;
        }
        tracing::warn!(
            partitions,
            "raised leader epochs above those in object storage, as needed after a restore from a backup; diskless \
             topics keep the records that were written after the backup"
        );
        Ok(())
    }

    async fn request(&self, topics: Vec<TopicData>) -> Result<(), ErrorCode> {
        let request = AlterPartitionRequest { topics, ..Default::default() };
        let response = self.quorum.call_controller(request.into(), RAISE_EPOCHS_VERSION).await?;
        let ResponseBody::AlterPartition(response) = response else {
            return Err(ErrorCode::UnknownServerError);
        };
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let mut codes = partitions.map(|partition| ErrorCode::from_code(partition.error_code));
        codes.find(|code| *code != ErrorCode::None).map_or(Ok(()), Err)
    }
}

/// Returns the change that a partition needs, if its stored leader is later than the one in `image`.
fn change_for(stored: &StoredLeader, image: &MetadataImage) -> Option<TopicData> {
    let partition = image.partition(stored.topic_id, stored.partition)?;
    let broker_epoch =
        image.broker(partition.leader).map_or(BrokerEpoch(i64::MAX), |leader| leader.epoch);
    let is_later =
        (stored.leader_epoch, stored.broker_epoch) > (partition.leader_epoch, broker_epoch);
    is_later.then(|| TopicData {
        topic_id: stored.topic_id,
        partitions: vec![PartitionData {
            partition_index: stored.partition,
            leader_epoch: stored.leader_epoch.0.saturating_add(LEADER_EPOCH_GAP),
            partition_epoch: partition.partition_epoch.0,
            ..Default::default()
        }],
        ..Default::default()
    })
}
