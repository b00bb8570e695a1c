//! Keeps faults within the durability guarantees, so that any loss of data is a bug.
//!
//! A partition with `min.insync.replicas=2` keeps its committed records through one unclean
//! shutdown that loses data (KIP-966). The controller cannot tell which unclean shutdowns lost
//! data. So a broker may lose data only while every other broker is known to be complete, and no
//! other broker may shut down uncleanly until it has caught up.
//!
//! A dynamic quorum of at least three voters survives the loss of one metadata log (KIP-853),
//! unless a healthy voter is removed as well. A self-managed cluster removes voters that are
//! decommissioned or have long been silent, and it takes seconds to notice a loss. It therefore
//! loses a metadata log only while no such removal is imminent.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_ids::NodeId;

use crate::cluster::{Cluster, Machine, Presence};
use crate::exemptions::Exemption;
use crate::scenario::{Action, AdminOperation, NodeSpec, Scenario};
use crate::trace;

/// The time after which the active controller no longer counts on a voter that has stopped fetching.
const LOSS_DETECTION: Duration = Duration::from_secs(4);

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
    /// The topics that may stop being diskless, after which the bucket no longer protects them.
    converted_topics: BTreeSet<String>,
    /// The brokers that are the only electable replica of a partition of those topics, which is the
    /// case after a failover from the bucket.
    sole_replicas: BTreeSet<i32>,
    /// The controller that has lost its metadata log.
    pub lost_voter: Option<i32>,
    /// When the last loss of a controller's metadata log is certain to have been noticed.
    loss_detected_at: Duration,
    /// The number of seeds of a self-managed cluster.
    seeds: Option<usize>,
    /// Whether a self-managed cluster is still forming, and so has no records to lose.
    pub is_forming: bool,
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
        let voters = cluster.initial_voters().count();
        let converted_topics = scenario.steps.iter().filter_map(|step| match step.action {
            Action::Admin(AdminOperation::SetDiskless { topic, .. }) => {
                Some(scenario.topics[topic].name.clone())
            }
            _ => None,
        });
        Self {
            permits_loss: scenario.permits_loss,
            has_redundant_records: has_redundant_topics && cluster.internal_min_insync_replicas > 1,
            has_redundant_voter: cluster.has_dynamic_quorum && voters >= 3 && !removes_voter,
            unclean: BTreeSet::new(),
            incomplete: None,
            converted_topics: converted_topics.collect(),
            sole_replicas: BTreeSet::new(),
            lost_voter: None,
            loss_detected_at: Duration::ZERO,
            seeds: scenario.self_management.as_ref().map(|_| voters),
            is_forming: false,
        }
    }

    /// Forgets the harm to brokers that are in sync again, or are gone and have been replaced.
    pub fn refresh(&mut self, cluster: &Cluster) {
        let Some(image) = cluster.image() else { return };
        let converted = self.converted_topics.iter().filter_map(|name| image.topics.by_name(name));
        self.sole_replicas = converted
            .flat_map(|topic| topic.partitions.values())
            .filter(|partition| partition.isr.len() + partition.elr.len() == 1)
            .flat_map(|partition| partition.isr.iter().chain(&partition.elr).map(|id| id.0))
            .collect();
        for machine in &cluster.machines {
            let id = NodeId(machine.spec.id);
            let is_healthy = machine.is_healthy();
            let mut partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
            // Until a dead broker is fenced, new partitions can still count it as in sync.
            let is_gone = match machine.presence {
                Presence::Present => false,
                Presence::Dead => image.broker(id).is_some_and(|broker| broker.fenced),
                Presence::Pending | Presence::Left => true,
            };
            if (is_healthy || is_gone)
                && partitions.all(|partition| {
                    !partition.replicas.contains(&id) || (is_healthy && partition.isr.contains(&id))
                })
            {
                // A delayed request can still unregister the broker, which ends its eligibility.
                if !machine.has_unregistration_request() {
                    self.unclean.remove(&id.0);
                }
                self.incomplete.take_if(|node| *node == id.0);
            }
        }
    }

    /// Returns true if the quorum survives the loss of the node's metadata log.
    pub fn can_lose_metadata_log(&self, cluster: &Cluster, node: &NodeSpec) -> bool {
        !node.is_controller
            || (self.has_redundant_voter
                && self.lost_voter.is_none_or(|lost| lost == node.id)
                && self
                    .seeds
                    .is_none_or(|seeds| self.is_forming || is_stable(cluster, node, seeds)))
    }

    /// Records the loss of the node's metadata log and returns true if the quorum survives it.
    pub fn spend_metadata_log(&mut self, cluster: &Cluster, node: &NodeSpec) -> bool {
        let can_lose = self.can_lose_metadata_log(cluster, node);
        if can_lose && node.is_controller {
            self.lost_voter = Some(node.id);
            self.loss_detected_at = trace::now() + LOSS_DETECTION;
        }
        can_lose
    }

    /// Returns false if a partition could need an operator after the node's permanent death.
    pub fn permits_death(&self, cluster: &Cluster, node: &NodeSpec) -> bool {
        if !node.is_broker {
            return true;
        }
        let Some(image) = cluster.image() else { return false };
        // A partition that was created while its other replicas were down has only one candidate.
        let survives = |id: &NodeId| id.0 != node.id && cluster.present().any(|it| it.id == id.0);
        let diskless: BTreeSet<_> = image.diskless_topics().map(|topic| topic.id).collect();
        let topics = image.topics.iter().filter(|topic| !diskless.contains(&topic.id));
        let is_only_candidate = topics
            .flat_map(|topic| topic.partitions.values())
            .any(|partition| !partition.isr.iter().chain(&partition.elr).any(survives));
        !Exemption::OnlyCandidateSurvives.applies_if(is_only_candidate)
    }

    /// Returns false if the cluster could remove the node in reliance on a voter that is lost.
    pub fn permits_decommission(&self, node: &NodeSpec) -> bool {
        !node.is_controller
            || self.lost_voter.is_none_or(|lost| lost == node.id)
            || trace::now() >= self.loss_detected_at
    }

    /// Records the harm and returns true if the guarantees cover it.
    pub fn spend(&mut self, node: &NodeSpec, harm: Harm) -> bool {
        if node.is_broker && !self.permits_loss && !self.is_forming && harm > Harm::None {
            if self.incomplete.is_some_and(|other| other != node.id) {
                return false;
            }
            if harm >= Harm::LostRecords {
                if !self.has_redundant_records
                    || self.sole_replicas.contains(&node.id)
                    || self.unclean.iter().any(|id| *id != node.id)
                {
                    return false;
                }
                self.incomplete = Some(node.id);
            }
            self.unclean.insert(node.id);
        }
        true
    }
}

/// Returns true if the quorum is complete, and each voter other than `node` stays and has just
/// fetched from the leader.
fn is_stable(cluster: &Cluster, node: &NodeSpec, seeds: usize) -> bool {
    let nodes = cluster.running();
    let leader = nodes.iter().max_by_key(|node| node.inspector.controller_epoch());
    let Some(leader) = leader.filter(|node| node.inspector.is_active_controller()) else {
        return false;
    };
    let voters = leader.inspector.voters();
    let offset = leader.inspector.image().provenance.offset;
    let is_current = |machine: &Machine| {
        let running = machine.running().filter(|_| machine.is_staying());
        running.is_some_and(|running| running.inspector.image().provenance.offset >= offset)
    };
    let mut others = cluster.machines.iter().filter(|machine| machine.spec.id != node.id);
    voters.len() == seeds
        && others.all(|machine| !voters.contains(&machine.spec.id) || is_current(machine))
}
