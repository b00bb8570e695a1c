//! Shared membership state (IDs, generation and rejoin reason), and the LeaveGroup request.

use ottla_client_core::members::GroupMetadata;
use ottla_client_core::{Cluster, Target};
use ottla_wire::Message;
use ottla_wire::messages::LeaveGroupRequest;
use ottla_wire::messages::leave_group_request::MemberIdentity;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::config::GroupProtocol;

/// Why a classic group member must rejoin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RejoinReason {
    /// The group is rebalancing. The member keeps its ID.
    Rebalance,
    /// The coordinator does not recognize the member or its generation, so its partitions are lost.
    UnknownMember,
    /// Another member with the same `group.instance.id` replaced this member. This is fatal.
    Fenced,
    /// `max.poll.interval.ms` passed without a poll, so the member left the group.
    PollTimeout,
}

/// Membership state shared by polls, heartbeats and commits.
pub(crate) struct Membership {
    pub(crate) protocol: GroupProtocol,
    state: Mutex<State>,
}

struct State {
    metadata: GroupMetadata,
    rejoin_reason: Option<RejoinReason>,
    polled_at: Instant,
    /// Whether commits require active membership even though the partitions are assigned manually.
    commits_as_member: bool,
}

impl Membership {
    /// Creates the state for a consumer that has not joined yet. With the classic protocol,
    /// `member_id` is empty.
    pub(crate) fn new(protocol: GroupProtocol, metadata: GroupMetadata) -> Self {
        let polled_at = Instant::now();
        let state = State { metadata, rejoin_reason: None, polled_at, commits_as_member: false };
        Self { protocol, state: Mutex::new(state) }
    }

    pub(crate) fn metadata(&self) -> GroupMetadata {
        self.state.lock().metadata.clone()
    }

    pub(crate) fn target(&self) -> Target {
        Target::Group(self.state.lock().metadata.group_id.clone())
    }

    /// Makes commits fail while the consumer is not a member. Otherwise an empty group would accept
    /// them.
    pub(crate) fn commit_only_as_member(&self) {
        self.state.lock().commits_as_member = true;
    }

    /// Returns the identity to commit with, or `None` if the consumer may not commit.
    pub(crate) fn committer(&self) -> Option<GroupMetadata> {
        let state = self.state.lock();
        (!state.commits_as_member || state.metadata.generation >= 0).then(|| state.metadata.clone())
    }

    /// Records a successful join.
    pub(crate) fn mark_joined(&self, member_id: String, generation: i32) {
        let mut state = self.state.lock();
        state.metadata.member_id = member_id;
        state.metadata.generation = generation;
        state.rejoin_reason = None;
    }

    /// Records that the member left the group or was removed.
    pub(crate) fn mark_left(&self) {
        let mut state = self.state.lock();
        state.metadata.generation = -1;
        state.rejoin_reason = None;
        if self.protocol == GroupProtocol::Classic {
            state.metadata.member_id.clear();
        }
    }

    /// Records why the member must rejoin, unless its metadata has changed since `seen`. A
    /// rebalance never overrides a more serious reason.
    pub(crate) fn require_rejoin(&self, seen: &GroupMetadata, reason: RejoinReason) {
        let mut state = self.state.lock();
        if state.metadata != *seen {
            return;
        }
        match reason {
            RejoinReason::Rebalance => {
                state.rejoin_reason.get_or_insert(reason);
            }
            RejoinReason::UnknownMember | RejoinReason::Fenced | RejoinReason::PollTimeout => {
                state.rejoin_reason = Some(reason);
                state.metadata.generation = -1;
                if reason != RejoinReason::Fenced {
                    state.metadata.member_id.clear();
                }
            }
        }
    }

    pub(crate) fn rejoin_reason(&self) -> Option<RejoinReason> {
        self.state.lock().rejoin_reason
    }

    pub(crate) fn record_poll(&self) {
        self.state.lock().polled_at = Instant::now();
    }

    pub(crate) fn polled_at(&self) -> Instant {
        self.state.lock().polled_at
    }
}

/// Sends LeaveGroup for a dynamic member. A static member stays in the group, so that it can
/// restart without a rebalance.
///
/// A pending JoinGroup request can block the coordinator connection for minutes, so in that case
/// this uses the data connection to the same broker.
pub(crate) async fn leave(
    cluster: &Cluster,
    metadata: &GroupMetadata,
    reason: &str,
    is_joining: bool,
) {
    if metadata.instance_id.is_some() || metadata.member_id.is_empty() {
        return;
    }
    let build = |version| {
        let mut request = LeaveGroupRequest {
            group_id: metadata.group_id.clone(),
            ..LeaveGroupRequest::default()
        };
        // Versions 0 to 2 take a single member, and later versions take a list.
        if version < 3 {
            request.member_id.clone_from(&metadata.member_id);
        } else {
            request.members.push(MemberIdentity {
                member_id: metadata.member_id.clone(),
                reason: Some(reason.to_owned()),
                ..MemberIdentity::default()
            });
        }
        request
    };
    let mut target = Target::Group(metadata.group_id.clone());
    if is_joining && let Ok(coordinator) = cluster.coordinator(&target).await {
        target = Target::Node(coordinator.id);
    }
    let versions = <LeaveGroupRequest as Message>::VERSIONS;
    if let Err(error) = cluster.attempt(&target, &versions, &build, None).await {
        // The coordinator removes the member when its session times out.
        tracing::debug!(%error, group = %metadata.group_id, "LeaveGroup failed");
    }
}
