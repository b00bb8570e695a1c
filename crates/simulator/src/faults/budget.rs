//! Keeps faults within the durability guarantees, so that any loss of data is a bug.
//!
//! A partition with `min.insync.replicas=2` keeps its committed records through one unclean
//! shutdown that loses data (KIP-966). The controller cannot tell which unclean shutdowns lost
//! data. So a broker may lose data only while every other broker is known to be complete, and no
//! other broker may shut down uncleanly until it has caught up.
//!
//! A dynamic quorum of at least three voters survives the loss of one metadata log (KIP-853),
//! unless a healthy voter is removed as well.

use std::collections::BTreeSet;

use ottla_ids::NodeId;

use crate::cluster::Cluster;
use crate::scenario::{AdminOperation, NodeSpec, Scenario};

/// The damage that a fault may do to a node's logs, in order of severity.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Harm {
    None,
    UncleanShutdown,
    LostRecords,
}

pub(super) struct Budget {
    permits_loss: bool,
    has_redundant_records: bool,
    has_redundant_voter: bool,
    /// The brokers that have not caught up since an unclean shutdown.
    unclean: BTreeSet<i32>,
    /// The unclean broker that may have lost records.
    incomplete: Option<i32>,
    /// The controller that has lost its metadata log.
    pub lost_voter: Option<i32>,
}

impl Budget {
    pub fn new(scenario: &Scenario) -> Self {
        let cluster = &scenario.cluster;
        let removes_voter = scenario
            .has_operation(|operation| matches!(operation, AdminOperation::RemoveVoter { .. }));
        let has_redundant_topics = scenario.topics.iter().all(|topic| {
            topic.guaranteed_copies() > 1
                || scenario.always_diskless_topics().any(|diskless| diskless.name == topic.name)
        });
        let voters = cluster.nodes.iter().filter(|node| node.is_initial_voter).count();
        Self {
            permits_loss: scenario.permits_loss,
            has_redundant_records: has_redundant_topics && cluster.internal_min_insync_replicas > 1,
            has_redundant_voter: cluster.has_dynamic_quorum && voters >= 3 && !removes_voter,
            unclean: BTreeSet::new(),
            incomplete: None,
            lost_voter: None,
        }
    }

    /// Forgets the harm to brokers that are in sync again.
    pub fn refresh(&mut self, cluster: &Cluster) {
        let Some(image) = cluster.image() else { return };
        for machine in cluster.machines.iter().filter(|machine| machine.is_healthy()) {
            let id = NodeId(machine.spec.id);
            let mut partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
            if partitions
                .all(|partition| !partition.replicas.contains(&id) || partition.isr.contains(&id))
            {
                // A delayed request can still unregister the broker, which ends its eligibility.
                if !machine.has_unregistration_request() {
                    self.unclean.remove(&id.0);
                }
                self.incomplete.take_if(|node| *node == id.0);
            }
        }
    }

    /// Records the loss of the node's metadata log and returns true if the quorum survives it.
    pub fn spend_metadata_log(&mut self, node: &NodeSpec) -> bool {
        !node.is_controller
            || (self.has_redundant_voter && *self.lost_voter.get_or_insert(node.id) == node.id)
    }

    /// Records the harm and returns true if the guarantees cover it.
    pub fn spend(&mut self, node: &NodeSpec, harm: Harm) -> bool {
        if node.is_broker && !self.permits_loss && harm > Harm::None {
            if self.incomplete.is_some_and(|other| other != node.id) {
                return false;
            }
            if harm >= Harm::LostRecords {
                if !self.has_redundant_records || self.unclean.iter().any(|id| *id != node.id) {
                    return false;
                }
                self.incomplete = Some(node.id);
            }
            self.unclean.insert(node.id);
        }
        true
    }
}
