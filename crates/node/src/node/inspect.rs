//! A read-only view of a running node, from which the simulator checks the cluster's invariants.

use std::sync::Arc;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::MetadataImage;
use ottla_replicas::{Partition, ReplicaManager};
use ottla_supervision::{FailingJob, JobMonitor};

use super::Node;
use crate::quorum::QuorumHandle;

/// Reads a node's state. It keeps the node's logs open, so drop it when the node stops.
#[derive(Clone)]
pub struct Inspector {
    node_id: NodeId,
    quorum: Arc<QuorumHandle>,
    replicas: Option<Arc<ReplicaManager>>,
    jobs: JobMonitor,
}

impl Node {
    /// Returns a view of this node's state.
    #[must_use]
    pub fn inspector(&self) -> Inspector {
        Inspector {
            node_id: self.node_id,
            quorum: Arc::clone(&self.metadata.quorum),
            replicas: self.broker.as_ref().map(|running| Arc::clone(&running.broker().replicas)),
            jobs: self.jobs(),
        }
    }
}

impl Inspector {
    /// Returns the latest metadata that the node knows to be committed.
    #[must_use]
    pub fn image(&self) -> Arc<MetadataImage> {
        self.quorum.image()
    }

    /// Returns the quorum epoch if the node believes that it is the active controller.
    #[must_use]
    pub fn controller_epoch(&self) -> Option<LeaderEpoch> {
        let receiver = self.quorum.state();
        let state = receiver.borrow();
        let controller = state.controller.as_ref()?;
        (controller.id == self.node_id).then_some(controller.epoch)
    }

    /// Returns true if the node believes that it is the active controller.
    #[must_use]
    pub fn is_active_controller(&self) -> bool {
        self.controller_epoch().is_some()
    }

    /// Returns the latest voter set in the node's metadata log, which may not be committed yet.
    #[must_use]
    pub fn voters(&self) -> Vec<i32> {
        NodeId::to_wire(&self.quorum.state().borrow().voters)
    }

    /// Returns the replicas whose logs have been opened.
    #[must_use]
    pub fn replicas(&self) -> Vec<Arc<Partition>> {
        self.replicas.as_ref().map(|replicas| replicas.all()).unwrap_or_default()
    }

    /// Returns the background jobs that have been failing for longer than their grace period.
    #[must_use]
    pub fn failing_jobs(&self) -> Vec<FailingJob> {
        self.jobs.failing()
    }
}
