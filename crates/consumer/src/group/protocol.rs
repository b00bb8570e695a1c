//! The membership behavior specific to a group's protocol type.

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

    /// Computes each member's assignment, keyed by member ID. Called only if this member
    /// (`leader_id`) is the group leader.
    fn assign(
        &mut self,
        protocol: &str,
        leader_id: &str,
        members: Vec<GroupPeer>,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Bytes>, Error>>;

    /// Called instead of [`assign`](Self::assign) if this member is a static leader that has
    /// returned to a stable group, which keeps its assignment (KIP-814).
    fn resume_leadership(&mut self, members: Vec<GroupPeer>) -> BoxFuture<'_, Result<(), Error>> {
        let _ = members;
        Box::pin(std::future::ready(Ok(())))
    }
}

/// A group member, as seen by the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupPeer {
    /// The member ID.
    pub member_id: String,
    /// `group.instance.id`, for static members.
    pub instance_id: Option<String>,
    /// The member's join metadata for the group's selected protocol.
    pub metadata: Bytes,
}
