//! Deletes the snapshots of topics that were deleted or have snapshots disabled, and journals that
//! no partition claims.

use std::sync::Arc;
use std::time::Duration;

use ottla_diskless::{ClusterView, LogStore, SWEEP_GRACE, SweepStats};
use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::config::{Layers, Values, tiering};
use ottla_metadata::{ConfigResource, MetadataImage};
use ottla_mirror::state::MirrorTopic;
use ottla_supervision::{JobKind, JobMonitor};
use ottla_time::ExponentialBackoff;
use ottla_wire::Uuid;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::quorum::{QuorumHandle, QuorumState};

/// Delay before an active controller's first sweep, and the time allowed for a deleted topic's
/// leaders to stop writing. Also the initial retry backoff, which doubles after each failure.
const INITIAL_DELAY: Duration = Duration::from_secs(3);

/// Interval between sweeps, unless a topic is deleted. Each sweep reads one manifest per partition.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// Minimum pause after a sweep, as a multiple of its duration, regardless of topic deletions.
const IDLE_FACTOR: u32 = 5;

const SWEEP: JobKind = JobKind {
    name: "bucket-sweep",
    summary: "Unused snapshots and journals cannot be deleted from the bucket",
    hint: "Records of deleted topics stay in the bucket and are billed. Check the active controller's permissions on \
           the bucket, and the object that the error names.",
    grace: JobKind::GRACE,
};

pub(super) struct Sweeper {
    pub node_id: NodeId,
    /// This node's static configuration, used in place of the brokers' static configurations.
    pub file: Values,
    pub store: Arc<LogStore>,
    pub quorum: Arc<QuorumHandle>,
    pub topic_deleted: Arc<Notify>,
}

/// The cluster as of a given image.
struct Cluster<'a> {
    file: &'a Values,
    image: Arc<MetadataImage>,
}

impl Sweeper {
    /// Sweeps whenever this node is the active controller.
    pub(super) async fn run(self, jobs: JobMonitor) {
        let mut state = self.quorum.state();
        let is_active = |state: &QuorumState| {
            let active = state.controller.as_ref().map(|active| active.id);
            state.first_image.is_some() && active == Some(self.node_id)
        };
        while state.wait_for(is_active).await.is_ok() {
            tokio::select! {
                biased;
                has_ended = async { state.wait_for(|now| !is_active(now)).await.is_err() } => {
                    if has_ended {
                        return;
                    }
                }
                () = self.keep_sweeping(&jobs) => {}
            }
        }
    }

    async fn keep_sweeping(&self, jobs: &JobMonitor) {
        let job = jobs.job(&SWEEP);
        let mut backoff = ExponentialBackoff::new(INITIAL_DELAY, SWEEP_INTERVAL);
        loop {
            sleep(backoff.next_delay()).await;
            let started_at = Instant::now();
            let cluster = Cluster { file: &self.file, image: self.quorum.image() };
            let swept = self.store.sweep(&cluster, SWEEP_GRACE).await;
            drop(cluster);
            job.report("", &swept);
            match swept {
                Ok(SweepStats { objects, .. }) => {
                    if objects > 0 {
                        tracing::info!(objects, "deleted unused snapshots and journals");
                    }
                    let rest = (started_at.elapsed() * IDLE_FACTOR).min(SWEEP_INTERVAL);
                    sleep(rest).await;
                    let _ = timeout(SWEEP_INTERVAL - rest, self.topic_deleted.notified()).await;
                    backoff.reset();
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot delete unused snapshots and journals, will retry");
                }
            }
        }
    }
}

impl ClusterView for Cluster<'_> {
    fn metadata_offset(&self) -> i64 {
        self.image.provenance.offset
    }

    /// Returns true if any broker's configuration enables snapshots for the topic.
    fn snapshots_enabled(&self, topic_id: Uuid) -> Option<bool> {
        let Self { file, image } = self;
        let name = &image.topics.by_id(topic_id)?.name;
        let set = |resource: ConfigResource| image.configs.get(&resource).map(Arc::as_ref);
        let own = set(ConfigResource::topic(name));
        let cluster = set(ConfigResource::all_brokers());
        let brokers = image.brokers.keys().map(|id| set(ConfigResource::broker(*id)));
        let mut layers = brokers.chain([None]).map(|broker| Layers { broker, cluster, file });
        let is_mirrored = MirrorTopic::writer(&self.image, name).is_some();
        Some(!is_mirrored && layers.any(|layers| tiering::snapshots_enabled(name, own, layers)))
    }

    fn broker_epoch(&self, node_id: NodeId) -> Option<BrokerEpoch> {
        self.image.broker(node_id).map(|broker| broker.epoch)
    }
}
