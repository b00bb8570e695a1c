//! A member of a classic group.

use std::collections::HashSet;

use bytes::Bytes;
use ottla_state_machine::Token;
use ottla_time::MonotonicMillis;
use ottla_wire::messages::JoinGroupRequest;
use ottla_wire::messages::group_metadata_value::MemberMetadata;

use crate::request::Caller;

/// A pending request that a later decision will complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PendingRequest {
    pub(crate) token: Token,
    /// The request version, which determines the response format.
    pub(crate) api_version: i16,
}

/// An assignment protocol that a member supports, with the member's metadata for the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Protocol {
    pub(crate) name: String,
    pub(crate) metadata: Bytes,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) instance_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) session_timeout_ms: i32,
    /// In the member's order of preference, without duplicates.
    pub(crate) protocols: Vec<Protocol>,
    pub(crate) assignment: Bytes,
    /// Set until the member has completed its first join phase.
    pub(crate) is_new: bool,
    /// When the session expires. `None` before the coordinator has started and while a pending
    /// request keeps the member alive.
    pub(crate) session_deadline: Option<MonotonicMillis>,
    pub(crate) awaiting_join: Option<PendingRequest>,
    pub(crate) awaiting_sync: Option<PendingRequest>,
}

impl Member {
    /// Creates a member from its JoinGroup request.
    pub(crate) fn from_join_request(
        id: String,
        caller: &Caller,
        request: &JoinGroupRequest,
    ) -> Self {
        Self {
            id,
            instance_id: request.group_instance_id.clone(),
            client_id: caller.client_id.clone(),
            client_host: caller.client_host.clone(),
            rebalance_timeout_ms: rebalance_timeout_ms(caller, request),
            session_timeout_ms: request.session_timeout_ms,
            protocols: protocols_of(request),
            assignment: Bytes::new(),
            is_new: true,
            session_deadline: None,
            awaiting_join: None,
            awaiting_sync: None,
        }
    }

    /// Restores a member from its record, which stores only the selected protocol.
    pub(crate) fn from_record(value: &MemberMetadata, protocol: Option<&str>) -> Self {
        let metadata = detached(&value.subscription);
        Self {
            id: value.member_id.clone(),
            instance_id: value.group_instance_id.clone(),
            client_id: value.client_id.clone(),
            client_host: value.client_host.clone(),
            rebalance_timeout_ms: match value.rebalance_timeout {
                -1 => value.session_timeout,
                timeout => timeout,
            },
            session_timeout_ms: value.session_timeout,
            protocols: protocol
                .map(|name| Protocol { name: name.to_owned(), metadata })
                .into_iter()
                .collect(),
            assignment: detached(&value.assignment),
            is_new: false,
            session_deadline: None,
            awaiting_join: None,
            awaiting_sync: None,
        }
    }

    /// Updates a rejoining member's protocols and timeouts.
    pub(crate) fn rejoin(&mut self, caller: &Caller, request: &JoinGroupRequest) {
        self.protocols = protocols_of(request);
        self.rebalance_timeout_ms = rebalance_timeout_ms(caller, request);
        self.session_timeout_ms = request.session_timeout_ms;
    }

    /// Returns true if the request lists the member's current protocols in the same order.
    pub(crate) fn matches(&self, request: &JoinGroupRequest) -> bool {
        self.protocols == protocols_of(request)
    }

    /// Returns the metadata for `protocol`, or empty bytes if the member does not support it.
    pub(crate) fn metadata(&self, protocol: Option<&str>) -> Bytes {
        self.protocols
            .iter()
            .find(|candidate| Some(candidate.name.as_str()) == protocol)
            .map(|found| found.metadata.clone())
            .unwrap_or_default()
    }

    /// Returns true if a pending request shows that the member is alive. A new member's join does
    /// not qualify, because it may be left over from a closed connection.
    pub(crate) fn is_kept_alive(&self) -> bool {
        !self.is_new && (self.awaiting_join.is_some() || self.awaiting_sync.is_some())
    }
}

/// Returns the rebalance timeout. Version 0 lacks this field and uses the session timeout instead.
fn rebalance_timeout_ms(caller: &Caller, request: &JoinGroupRequest) -> i32 {
    match caller.api_version {
        0 => request.session_timeout_ms,
        _ => request.rebalance_timeout_ms,
    }
}

fn protocols_of(request: &JoinGroupRequest) -> Vec<Protocol> {
    let mut protocols: Vec<Protocol> = Vec::with_capacity(request.protocols.len());
    let mut names = HashSet::new();
    for protocol in &request.protocols {
        if names.insert(protocol.name.as_str()) {
            protocols.push(Protocol {
                name: protocol.name.clone(),
                metadata: detached(&protocol.metadata),
            });
        }
    }
    protocols
}

/// Copies the bytes, which would otherwise keep the whole request in memory for as long as the group exists.
pub(crate) fn detached(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}
