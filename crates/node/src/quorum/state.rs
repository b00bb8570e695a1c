//! This node's view of the quorum, shared with the rest of the process.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::MetadataImage;
use ottla_metadata::decommission::Decommission;
use ottla_wire::ErrorCode;

use crate::controller::bootstrap::Voter;

/// A controller's ID, epoch and address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerAddress {
    pub id: NodeId,
    pub epoch: LeaderEpoch,
    /// `host:port`.
    pub address: String,
}

/// The view of the quorum.
#[derive(Clone, Debug, Default)]
pub struct QuorumState {
    /// The latest voter set in this node's log. Changes do not notify receivers.
    pub voters: Vec<NodeId>,
    /// The voters that this node was formatted with, if its log was empty when it was opened.
    pub first_voters: Vec<Voter>,
    /// True once this node's log has had a record, which proves that an election took place.
    /// Changes do not notify receivers.
    pub has_records: bool,
    /// True while this node is a voter or its removal is not committed. Changes do not notify
    /// receivers.
    pub is_needed_to_vote: bool,
    /// The decommissions in the committed metadata.
    pub decommissions: BTreeMap<NodeId, Decommission>,
    /// The active controller, once known. A local controller may still be writing its activation
    /// records.
    pub controller: Option<ControllerAddress>,
    /// The metadata at the time this replica first caught up.
    pub first_image: Option<Arc<MetadataImage>>,
    /// The other voters listed in the metadata log when it was opened. Empty for a static quorum.
    pub recorded_voters: Vec<ControllerAddress>,
    /// The error the controllers return when rejecting this node.
    pub rejection: Option<ErrorCode>,
    /// Metadata offset of the last change to the controller registrations.
    pub controllers_changed_at: i64,
    /// True while so many controllers refuse connections that the rest cannot form a majority.
    pub has_lost_majority: bool,
}
