//! This node's view of the quorum, for the rest of the process.

use std::sync::Arc;

use ottla_metadata::MetadataImage;
use ottla_wire::ErrorCode;

/// The controller that decides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerAddress {
    pub id: i32,
    pub epoch: i32,
    /// `host:port`.
    pub address: String,
}

/// The view of the quorum.
#[derive(Clone, Debug, Default)]
pub struct QuorumState {
    /// The active controller, once it is known. In this process it may still be writing its first records.
    pub controller: Option<ControllerAddress>,
    /// The metadata as of the time at which this replica had all of it for the first time.
    pub first_image: Option<Arc<MetadataImage>>,
    /// The other voters that the metadata log named when it was opened. The list is empty for a static quorum.
    pub recorded_voters: Vec<ControllerAddress>,
    /// The reason for which the controllers refuse this node.
    pub refusal: Option<ErrorCode>,
    /// Offset of the metadata in which a controller was registered or unregistered last.
    pub controllers_changed_at: i64,
    /// True while so many controllers refuse connections that the others are no majority.
    pub has_lost_majority: bool,
}
