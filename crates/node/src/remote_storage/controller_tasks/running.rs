//! Starts a controller's object storage tasks and wakes them on relevant metadata changes.

use std::sync::Arc;
use std::time::Duration;

use ottla_diskless::{LogStore, LogStoreDependencies};
use ottla_metadata::config::broker::BROKER_SESSION_TIMEOUT_MS;
use ottla_metadata::{MetadataDelta, MetadataImage, TopicChangeKind};
use ottla_object_store::ObjectStore;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use super::failover::Failovers;
use super::failover::leader_epochs::LeaderEpochs;
use super::sweep::Sweeper;
use crate::metadata_log::Publish;
use crate::node::{NodeContext, millis};
use crate::quorum::QuorumHandle;

/// Maximum grace period after startup for brokers to come up before their partitions fail over.
/// Equal to Kafka's default session timeout.
const GRACE_MAX: Duration = Duration::from_secs(9);

/// Handle to the tasks, which are aborted on drop.
pub(crate) struct ControllerTasks {
    /// Receives each new image while the cluster has diskless topics.
    images: watch::Sender<Arc<MetadataImage>>,
    topic_deleted: Arc<Notify>,
    _tasks: JoinSet<()>,
}

impl ControllerTasks {
    /// Starts the tasks. They are idle unless this node is the active controller.
    pub(crate) fn start(
        node: NodeContext<'_>,
        cluster_id: &str,
        quorum: &Arc<QuorumHandle>,
        store: Arc<dyn ObjectStore>,
    ) -> Self {
        let NodeContext { config, environment, node_id, membership } = node;
        let objects = Arc::clone(&store);
        let store = Arc::new(LogStore::new(LogStoreDependencies {
            store,
            clock: Arc::clone(&environment.clock),
            random: Arc::clone(&environment.random),
            cluster_id: cluster_id.to_owned(),
            catalog: None,
        }));
        let images = watch::Sender::default();
        let mut tasks = JoinSet::new();
        let leader_epochs = LeaderEpochs {
            node_id,
            cluster_id: cluster_id.to_owned(),
            objects,
            store: Arc::clone(&store),
            quorum: Arc::clone(quorum),
            jobs: environment.jobs.clone(),
        };
        tasks.spawn(leader_epochs.run());
        if membership.may_have_peers {
            let failovers =
                Failovers::new(node_id, Arc::clone(&store), Arc::clone(quorum), &environment.jobs);
            let grace = if environment.brokers_start_together {
                Duration::ZERO
            } else {
                millis(config.long(BROKER_SESSION_TIMEOUT_MS)).min(GRACE_MAX)
            };
            tasks.spawn(failovers.run(images.subscribe(), grace));
        }
        let file = config.values().clone();
        let quorum = Arc::clone(quorum);
        let sweeper = Sweeper { node_id, file, store, quorum, topic_deleted: Arc::default() };
        let topic_deleted = Arc::clone(&sweeper.topic_deleted);
        tasks.spawn(sweeper.run(environment.jobs.clone()));
        Self { images, topic_deleted, _tasks: tasks }
    }

    /// Wraps `publish` to notify the tasks of changes that may leave a diskless partition
    /// leaderless or snapshots orphaned.
    pub(crate) fn wrap_publish(&self, mut publish: Publish) -> Publish {
        let images = self.images.clone();
        let mut has_diskless = false;
        let topic_deleted = Arc::clone(&self.topic_deleted);
        Box::new(move |image: &Arc<MetadataImage>, delta: &MetadataDelta| {
            let changes = delta.changes();
            let had_diskless = has_diskless;
            if !changes.configs.is_empty() {
                has_diskless = image.diskless_topics().next().is_some();
            }
            if (has_diskless || had_diskless) && !changes.is_empty() {
                images.send_replace(Arc::clone(image));
            }
            if changes.topics.values().any(|topic| topic.kind == TopicChangeKind::Deleted) {
                topic_deleted.notify_one();
            }
            publish(image, delta);
        })
    }
}
