//! Tracks which brokers are new, because the mode `membership` evens out only to fill those.
//!
//! A broker is new until the cluster has been even once with that broker in it. It becomes new
//! again after it has been dead, decommissioned or drained. When the mode is turned on, the brokers
//! without replicas are new.

use std::collections::BTreeSet;

use ottla_ids::NodeId;

use super::Round;
use crate::cluster::{BrokerState, Cluster};
use crate::status::Mode;

pub(super) struct Filling {
    /// `None` in the other modes.
    filled: Option<BTreeSet<NodeId>>,
    /// The new brokers that accept replicas.
    new: Vec<NodeId>,
}

impl Filling {
    /// `hosts` are the brokers that have replicas.
    pub fn new(cluster: &Cluster, hosts: &BTreeSet<NodeId>, round: Round<'_>) -> Self {
        if round.settings.mode != Mode::Membership {
            return Self { filled: None, new: Vec::new() };
        }
        let known = round.ledger.filled_brokers.as_ref().unwrap_or(hosts);
        let mut filled = BTreeSet::new();
        let mut new = Vec::new();
        for broker in &cluster.brokers {
            let is_drained = broker.is_cordoned && !hosts.contains(&broker.id);
            let has_left = broker.departure.is_some() || broker.state == BrokerState::Unregistered;
            if known.contains(&broker.id) && !is_drained && !has_left {
                filled.insert(broker.id);
            } else if broker.is_open() {
                new.push(broker.id);
            }
        }
        Self { filled: Some(filled), new }
    }

    pub fn has_new_brokers(&self) -> bool {
        !self.new.is_empty()
    }

    /// Returns the brokers that are not new after this round. `full` brokers had no room for their
    /// share.
    pub fn finish(self, is_even: bool, full: &[NodeId]) -> Option<BTreeSet<NodeId>> {
        let mut filled = self.filled?;
        if is_even {
            filled.extend(self.new.into_iter().filter(|id| !full.contains(id)));
        }
        Some(filled)
    }
}
