//! The part of a membership that depends on the group's protocol type.

use std::collections::BTreeMap;

use bytes::Bytes;
pub use futures_core::future::BoxFuture;
use ottla_client_core::Error;

/// Implements a group protocol: supplies the metadata to join with and, on the group leader,
/// computes the assignment.
pub trait GroupProtocolHandler: Send {
    /// Returns the supported protocols and their metadata, in order of preference. Called on every
    /// join attempt.
    fn protocols(&mut self) -> Vec<(String, Bytes)>;

    /// Computes the assignment of each member, by member id. Called only if this member, `leader_id`, is the group's
    /// leader.
    fn assign(
        &mut self,
        protocol: &str,
        leader_id: &str,
        members: Vec<GroupPeer>,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Bytes>, Error>>;
}

/// A member of the group, as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupPeer {
    /// Member id.
    pub member_id: String,
    /// `group.instance.id`, for static members.
    pub instance_id: Option<String>,
    /// Metadata that the member joined with, for the protocol that the group uses.
    pub metadata: Bytes,
}
