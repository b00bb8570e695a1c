//! The state of a classic group: its members and its rebalance phase.
//!
//! The hard state is the content of the latest `GroupMetadata` record. During a rebalance, the
//! in-memory group is ahead of that record. Pending requests, timers and a generation that has no
//! assignment yet are soft state, and a reload reverts to the record.
//!
//! Members are reference-counted and held in persistent maps, so a decision can work on a cheap
//! copy of the group.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use ottla_state_machine::Millis;
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::GroupMetadataValue;

use super::member::Member;
use super::protocols::SupportedProtocols;

/// The protocol type used by Kafka consumers. The coordinator parses member metadata only for this
/// type.
const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// Classic group state, as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ClassicGroupState {
    /// No members; offsets may remain.
    Empty,
    /// Waiting for members to join.
    PreparingRebalance,
    /// Waiting for the leader's assignment.
    CompletingRebalance,
    /// Every member has its assignment.
    Stable,
}

impl ClassicGroupState {
    /// Returns the state name used in responses.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
        }
    }
}

/// The join phase deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JoinDeadline {
    /// The initial delay for a new group (`group.initial.rebalance.delay.ms`). A member that joins
    /// within `delay_ms` extends the delay, until `remaining_ms` is used up.
    Initial { at: MonotonicMillis, delay_ms: i32, remaining_ms: i32 },
    /// Expires after the longest rebalance timeout of any member.
    Rejoin { at: MonotonicMillis },
}

impl JoinDeadline {
    pub(super) fn at(self) -> MonotonicMillis {
        match self {
            Self::Initial { at, .. } | Self::Rejoin { at } => at,
        }
    }
}

/// A classic group with its hard and soft state.
#[derive(Clone, Debug)]
pub(crate) struct ClassicGroup {
    pub(crate) id: String,
    pub(super) state: ClassicGroupState,
    /// Set if the group was empty before this rebalance.
    pub(super) initial_rebalance: bool,
    /// Wall-clock time at which the group entered its state. `None` for simple groups and for
    /// groups loaded from very old logs.
    pub(super) state_since: Option<Millis>,
    pub(super) generation: i32,
    /// `None` for a simple group, which only holds offsets.
    pub(super) protocol_type: Option<String>,
    /// The protocol selected for this generation.
    pub(super) protocol: Option<String>,
    pub(super) leader: Option<String>,
    pub(super) members: OrdMap<String, Arc<Member>>,
    /// Member IDs by group instance ID.
    pub(super) static_members: OrdMap<String, String>,
    /// Member IDs that have been issued but not yet used to join, each with its deadline.
    pub(super) pending_joins: OrdMap<String, MonotonicMillis>,
    /// Members of this generation that have not synced yet.
    pub(super) pending_syncs: OrdSet<String>,
    pub(super) supported: SupportedProtocols,
    /// Subscribed topics, or `None` if the coordinator cannot parse the members' metadata.
    pub(super) subscribed: Option<Arc<BTreeSet<String>>>,
    pub(super) join_deadline: Option<JoinDeadline>,
    pub(super) sync_deadline: Option<MonotonicMillis>,
    pub(super) new_member_added: bool,
    pub(super) awaiting_joins: usize,
    /// Lower bound on the group's deadlines. It is recomputed when it expires, not when a deadline
    /// is extended.
    pub(super) wake_at: Option<MonotonicMillis>,
}

impl ClassicGroup {
    /// Creates a group with no members.
    pub(crate) fn empty(id: String, state_since: Option<Millis>) -> Self {
        Self {
            id,
            state: ClassicGroupState::Empty,
            initial_rebalance: false,
            state_since,
            generation: 0,
            protocol_type: None,
            protocol: None,
            leader: None,
            members: OrdMap::new(),
            static_members: OrdMap::new(),
            pending_joins: OrdMap::new(),
            pending_syncs: OrdSet::new(),
            supported: SupportedProtocols::default(),
            subscribed: None,
            join_deadline: None,
            sync_deadline: None,
            new_member_added: false,
            awaiting_joins: 0,
            wake_at: None,
        }
    }

    /// Returns true if the group exists only because it has offsets, with no group metadata record.
    pub(crate) fn holds_only_offsets(&self) -> bool {
        self.state == ClassicGroupState::Empty
            && self.generation == 0
            && self.state_since.is_none()
            && self.protocol_type.is_none()
    }

    /// Restores a group from its record. Sessions do not begin until the coordinator starts.
    pub(crate) fn from_record(id: String, value: &GroupMetadataValue) -> Self {
        let mut group = Self::empty(id, Some(value.current_state_timestamp).filter(|at| *at != -1));
        group.generation = value.generation;
        group.protocol_type = Some(value.protocol_type.clone()).filter(|name| !name.is_empty());
        group.protocol = value.protocol.clone();
        group.leader = value.leader.clone();
        group.state = match &value.leader {
            _ if value.members.is_empty() => ClassicGroupState::Empty,
            Some(_) => ClassicGroupState::Stable,
            None => ClassicGroupState::PreparingRebalance,
        };
        for member in &value.members {
            group.insert(Member::from_record(member, value.protocol.as_deref()));
        }
        group.subscribed = group.read_subscriptions();
        group
    }

    /// Creates the classic group for a downgraded consumer group. The group epoch becomes the
    /// generation.
    pub(crate) fn downgraded(
        id: String,
        generation: i32,
        members: Vec<Member>,
        now: Millis,
    ) -> Self {
        let mut group = Self::empty(id, Some(now));
        group.state = ClassicGroupState::Stable;
        group.generation = generation;
        group.protocol_type = Some(CONSUMER_PROTOCOL_TYPE.to_owned());
        for member in members {
            group.insert(member);
        }
        group.protocol = group.choose_protocol();
        group.subscribed = group.read_subscriptions();
        group
    }

    /// Returns a member's metadata for the group's selected protocol.
    pub(crate) fn metadata_of(&self, member_id: &str) -> Bytes {
        let member = self.member(member_id);
        member.map(|member| member.metadata(self.protocol.as_deref())).unwrap_or_default()
    }

    pub(crate) fn assign(&mut self, member_id: &str, assignment: Bytes) {
        self.update(member_id, |member| member.assignment = assignment);
    }

    pub(crate) fn generation(&self) -> i32 {
        self.generation
    }

    /// Returns the protocol type, or `None` for a simple group, which only holds offsets.
    pub(crate) fn protocol_type(&self) -> Option<&str> {
        self.protocol_type.as_deref()
    }

    /// Returns the protocol selected for this generation.
    pub(crate) fn protocol(&self) -> Option<&str> {
        self.protocol.as_deref()
    }

    pub(crate) fn state(&self) -> ClassicGroupState {
        self.state
    }

    /// Returns true if the group has no members. As in Kafka, pending member IDs are not counted.
    pub(crate) fn is_empty(&self) -> bool {
        self.state == ClassicGroupState::Empty
    }

    pub(crate) fn wake_at(&self) -> Option<MonotonicMillis> {
        self.wake_at
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &Arc<Member>> {
        self.members.values()
    }

    pub(super) fn member(&self, member_id: &str) -> Option<&Arc<Member>> {
        self.members.get(member_id)
    }

    pub(super) fn is_leader(&self, member_id: &str) -> bool {
        self.leader.as_deref() == Some(member_id)
    }

    pub(crate) fn uses_consumer_protocol(&self) -> bool {
        self.protocol_type.as_deref() == Some(CONSUMER_PROTOCOL_TYPE)
    }

    /// Returns the longest rebalance timeout of any member.
    pub(super) fn rebalance_timeout_ms(&self) -> i32 {
        self.members.values().map(|member| member.rebalance_timeout_ms).max().unwrap_or(0).max(0)
    }

    /// Returns true if every member has joined and no member ID is pending.
    pub(super) fn has_everyone_joined(&self) -> bool {
        self.members.len() == self.awaiting_joins && self.pending_joins.is_empty()
    }

    /// Checks that `member_id` is a member and, if it is static, the current owner of its instance
    /// ID.
    ///
    /// # Errors
    /// Returns `UNKNOWN_MEMBER_ID`, or `FENCED_INSTANCE_ID` if another member now owns the instance
    /// ID.
    pub(crate) fn validate_member(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<&Arc<Member>, ErrorCode> {
        if let Some(instance_id) = instance_id {
            match self.static_members.get(instance_id) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(known) if known != member_id => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        self.member(member_id).ok_or(ErrorCode::UnknownMemberId)
    }

    /// Adds a member, replacing any member with the same ID.
    pub(super) fn insert(&mut self, member: Member) {
        self.take(&member.id);
        if let Some(instance_id) = &member.instance_id {
            self.static_members.insert(instance_id.clone(), member.id.clone());
        }
        if self.leader.is_none() {
            self.leader = Some(member.id.clone());
        }
        self.pending_joins.remove(&member.id);
        self.supported.add(&member);
        self.awaiting_joins += usize::from(member.awaiting_join.is_some());
        self.wake_by(member.session_deadline);
        self.members.insert(member.id.clone(), Arc::new(member));
    }

    /// Temporarily removes a member so that it can be modified, updating only the counters.
    /// [`ClassicGroup::insert`] puts it back.
    pub(super) fn take(&mut self, member_id: &str) -> Option<Member> {
        let member = self.members.remove(member_id)?;
        self.supported.remove(&member);
        self.awaiting_joins -= usize::from(member.awaiting_join.is_some());
        Some(Arc::unwrap_or_clone(member))
    }

    /// Modifies a member in place. Its protocols and ID must not change.
    pub(super) fn update(&mut self, member_id: &str, change: impl FnOnce(&mut Member)) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        let member = Arc::make_mut(member);
        let awaited = member.awaiting_join.is_some();
        change(member);
        let awaits = member.awaiting_join.is_some();
        let deadline = member.session_deadline;
        self.awaiting_joins = self.awaiting_joins + usize::from(awaits) - usize::from(awaited);
        self.wake_by(deadline);
    }

    /// Removes a member or a pending member ID. If it was the leader, the first remaining member
    /// becomes the leader.
    pub(super) fn remove(&mut self, member_id: &str) -> Option<Member> {
        let removed = self.take(member_id);
        if let Some(instance_id) = removed.as_ref().and_then(|member| member.instance_id.as_ref()) {
            self.static_members.remove(instance_id);
        }
        if self.is_leader(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
        self.pending_joins.remove(member_id);
        self.pending_syncs.remove(member_id);
        removed
    }

    /// Renews a member's session.
    pub(crate) fn renew_session(&mut self, member_id: &str, deadline: MonotonicMillis) {
        self.update(member_id, |member| member.session_deadline = Some(deadline));
    }

    pub(super) fn transition_to(&mut self, state: ClassicGroupState, now: Millis) {
        self.state = state;
        self.state_since = Some(now);
    }

    pub(super) fn set_join_deadline(&mut self, deadline: JoinDeadline) {
        self.join_deadline = Some(deadline);
        self.wake_by(Some(deadline.at()));
    }

    pub(super) fn set_sync_deadline(&mut self, at: MonotonicMillis) {
        self.sync_deadline = Some(at);
        self.wake_by(Some(at));
    }

    pub(super) fn expect_join(&mut self, member_id: String, until: MonotonicMillis) {
        self.pending_joins.insert(member_id, until);
        self.wake_by(Some(until));
    }

    fn wake_by(&mut self, deadline: Option<MonotonicMillis>) {
        self.wake_at = match (self.wake_at, deadline) {
            (Some(wake_at), Some(deadline)) => Some(wake_at.min(deadline)),
            (wake_at, deadline) => wake_at.or(deadline),
        };
    }
}
