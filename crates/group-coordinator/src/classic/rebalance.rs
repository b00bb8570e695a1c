//! The steps of a classic rebalance. They modify a copy of the group, which the decision then
//! installs as a soft state change.
//!
//! `prepare_rebalance` starts the join phase, and `complete_join` ends it and starts the new
//! generation. The leader's SyncGroup request (in `sync`) completes the rebalance. Responses are
//! sent once the decision's records are committed.

use ottla_state_machine::{Answer, Decision, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::group_explanation::Cause;
use ottla_wire::messages::group_metadata_value::MemberMetadata;
use ottla_wire::messages::join_group_response::JoinGroupResponseMember;
use ottla_wire::messages::{GroupMetadataValue, JoinGroupResponse, SyncGroupResponse};

use super::{ClassicGroup, ClassicGroupState, JoinDeadline, Member, PendingRequest};
use crate::config::Config;
use crate::coordinator::{GroupCoordinator, SoftStateUpdate};
use crate::group::{CauseKind, Group, RebalanceEvent};
use crate::record::Record;
use crate::request::Response;

/// Minimum delay before checking again whether a static member has joined. It is needed because
/// members can request a rebalance timeout of zero.
const NO_MEMBER_JOINED_RETRY_MS: i32 = 100;

/// A working copy of a group for one decision, with the records and responses produced so far.
pub(crate) struct Draft<'a> {
    pub(super) config: &'a Config,
    /// Monotonic time, used for deadlines.
    pub(super) now: MonotonicMillis,
    /// Wall-clock time, used in records.
    pub(super) wall_time: Millis,
    pub(super) group: ClassicGroup,
    records: Vec<Record>,
    replies: Vec<Answer<Response>>,
    /// Causes of a rebalance that has not started yet.
    causes: Vec<Cause>,
    events: Vec<RebalanceEvent>,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(
        config: &'a Config,
        now: MonotonicMillis,
        wall_time: Millis,
        group: ClassicGroup,
    ) -> Self {
        Self {
            config,
            now,
            wall_time,
            group,
            records: Vec::new(),
            replies: Vec::new(),
            causes: Vec::new(),
            events: Vec::new(),
        }
    }

    /// Records a rebalance cause.
    pub(crate) fn add_cause(&mut self, cause: Cause) {
        self.causes.push(cause);
    }

    /// Records a rebalance cause attributed to a member.
    pub(super) fn add_member_cause(&mut self, kind: CauseKind, member_id: &str, reason: &str) {
        let member = self.group.member(member_id);
        let (client_id, host) = member
            .map_or(("", ""), |member| (member.client_id.as_str(), member.client_host.as_str()));
        self.causes.push(kind.with_member(member_id, client_id, host, reason));
    }

    /// Records in the history that the rebalance is complete.
    pub(crate) fn end_rebalance(&mut self) {
        let generation = self.group.generation;
        let members = self.group.members.len();
        self.events.push(RebalanceEvent::Ended { at: self.now, generation, members });
    }

    /// Converts the draft into a decision with its records, responses and updated group.
    pub(crate) fn into_decision(self) -> Decision<GroupCoordinator> {
        let mut events = self.events;
        events.extend(self.causes.into_iter().map(RebalanceEvent::Caused));
        let rebalance = SoftStateUpdate::rebalance(&self.group.id, events);
        let updates = std::iter::once(SoftStateUpdate::put_group(Group::Classic(self.group)));
        Decision {
            records: self.records,
            touches: updates.chain(rebalance).collect(),
            answers: self.replies,
        }
    }

    /// Returns the deadline `timeout_ms` from now. A negative timeout expires immediately.
    pub(super) fn deadline_after(&self, timeout_ms: i32) -> MonotonicMillis {
        self.now.saturating_add(Millis::from(timeout_ms.max(0)))
    }

    pub(super) fn respond_to_join(&mut self, waiting: PendingRequest, response: JoinGroupResponse) {
        self.replies.push(join_reply(waiting, response));
    }

    pub(super) fn respond_to_sync(&mut self, waiting: PendingRequest, response: SyncGroupResponse) {
        self.replies.push(Answer { token: waiting.token, response: Response::SyncGroup(response) });
    }

    /// Starts a rebalance after a change that affects the assignment. If the group is already in
    /// the join phase, completes that phase once all members have joined.
    pub(super) fn rebalance(&mut self) {
        match self.group.state {
            ClassicGroupState::PreparingRebalance => self.try_complete_join(),
            ClassicGroupState::Empty
            | ClassicGroupState::CompletingRebalance
            | ClassicGroupState::Stable => self.prepare_rebalance(),
        }
    }

    /// Starts the join phase. Members that are waiting for an assignment must rejoin.
    pub(crate) fn prepare_rebalance(&mut self) {
        if self.group.state == ClassicGroupState::CompletingRebalance {
            self.cancel_pending_syncs();
        }
        self.group.pending_syncs.clear();
        self.group.sync_deadline = None;
        self.group.initial_rebalance = self.group.state == ClassicGroupState::Empty;
        self.group.transition_to(ClassicGroupState::PreparingRebalance, self.wall_time);
        let causes = std::mem::take(&mut self.causes);
        self.events.push(RebalanceEvent::Started { at: self.now, causes });
        if self.group.initial_rebalance {
            let delay_ms = self.config.group_initial_rebalance_delay_ms;
            let remaining_ms = (self.group.rebalance_timeout_ms() - delay_ms).max(0);
            let at = self.deadline_after(delay_ms);
            self.group.set_join_deadline(JoinDeadline::Initial { at, delay_ms, remaining_ms });
        } else if self.group.has_everyone_joined() {
            self.complete_join();
        } else {
            self.await_rejoins(self.group.rebalance_timeout_ms());
        }
    }

    fn await_rejoins(&mut self, timeout_ms: i32) {
        let at = self.deadline_after(timeout_ms);
        self.group.set_join_deadline(JoinDeadline::Rejoin { at });
    }

    fn cancel_pending_syncs(&mut self) {
        for member_id in self.group.members.keys().cloned().collect::<Vec<_>>() {
            let deadline = self.session_deadline(&member_id);
            let mut withdrawn = None;
            self.group.update(&member_id, |member| {
                member.assignment.clear();
                withdrawn = member.awaiting_sync.take();
                if withdrawn.is_some() {
                    member.session_deadline = deadline;
                }
            });
            if let Some(waiting) = withdrawn {
                self.respond_to_sync(waiting, failed_sync(ErrorCode::RebalanceInProgress));
            }
        }
    }

    /// Returns the deadline that the member's session would have if it were renewed now.
    pub(super) fn session_deadline(&self, member_id: &str) -> Option<MonotonicMillis> {
        self.group.member(member_id).map(|member| self.deadline_after(member.session_timeout_ms))
    }

    /// Completes the join phase if all members have joined. A new group always waits out its
    /// initial delay.
    pub(super) fn try_complete_join(&mut self) {
        if self.group.state == ClassicGroupState::PreparingRebalance
            && !self.group.initial_rebalance
            && self.group.has_everyone_joined()
        {
            self.complete_join();
        }
    }

    /// Handles the end of a new group's initial delay.
    pub(super) fn end_initial_delay(&mut self, delay_ms: i32, remaining_ms: i32) {
        if !self.group.new_member_added || remaining_ms == 0 {
            self.complete_join();
            return;
        }
        self.group.new_member_added = false;
        let next_delay_ms = self.config.group_initial_rebalance_delay_ms.min(remaining_ms);
        self.group.set_join_deadline(JoinDeadline::Initial {
            at: self.deadline_after(next_delay_ms),
            delay_ms: next_delay_ms,
            remaining_ms: (remaining_ms - delay_ms).max(0),
        });
    }

    /// Completes the join phase. Dynamic members that have not joined are removed, while static
    /// members stay until their sessions expire. If no member is left, writes a record for the
    /// empty group.
    pub(super) fn complete_join(&mut self) {
        self.group.join_deadline = None;
        let missing: Vec<String> = self
            .group
            .members()
            .filter(|member| member.awaiting_join.is_none() && member.instance_id.is_none())
            .map(|member| member.id.clone())
            .collect();
        for member_id in missing {
            let reason = "it did not rejoin within its rebalance timeout";
            self.add_member_cause(CauseKind::RebalanceTimedOut, &member_id, reason);
            self.remove_member(&member_id);
        }
        self.events.extend(self.causes.drain(..).map(RebalanceEvent::Caused));
        if self.group.members.is_empty() {
            self.become_empty();
        } else if self.elect_joined_leader() {
            self.start_generation();
        } else {
            // Only static members are left and none has joined. Wait until they join or their
            // sessions expire.
            self.await_rejoins(self.group.rebalance_timeout_ms().max(NO_MEMBER_JOINED_RETRY_MS));
        }
    }

    /// Elects a new leader if the current leader has not joined. Returns false if no member has
    /// joined.
    fn elect_joined_leader(&mut self) -> bool {
        let has_joined = |member: &Member| member.awaiting_join.is_some();
        let leader = self.group.leader.as_deref().and_then(|leader| self.group.member(leader));
        if leader.is_some_and(|leader| has_joined(leader)) {
            return true;
        }
        let joined = self.group.members().find(|member| has_joined(member));
        let Some(leader) = joined.map(|member| member.id.clone()) else { return false };
        self.group.leader = Some(leader);
        true
    }

    fn become_empty(&mut self) {
        self.group.generation = next_generation(self.group.generation);
        self.group.protocol = None;
        self.group.leader = None;
        self.group.pending_syncs.clear();
        self.group.transition_to(ClassicGroupState::Empty, self.wall_time);
        self.group.subscribed = self.group.read_subscriptions();
        self.write_group();
        self.end_rebalance();
    }

    /// Starts a generation and responds to all pending joins. The leader's response includes every
    /// member's metadata.
    fn start_generation(&mut self) {
        self.group.generation = next_generation(self.group.generation);
        self.group.protocol = self.group.choose_protocol();
        self.group.subscribed = self.group.read_subscriptions();
        self.group.transition_to(ClassicGroupState::CompletingRebalance, self.wall_time);
        let member_ids: Vec<String> = self.group.members.keys().cloned().collect();
        for member_id in &member_ids {
            let deadline = self.session_deadline(member_id);
            let mut joined = None;
            self.group.update(member_id, |member| {
                joined = member.awaiting_join.take();
                member.is_new = false;
                member.session_deadline = deadline;
            });
            if let Some(waiting) = joined {
                let response = self.group.join_success(member_id);
                self.respond_to_join(waiting, response);
            }
        }
        self.group.pending_syncs = member_ids.into_iter().collect();
        let at = self.deadline_after(self.group.rebalance_timeout_ms());
        self.group.set_sync_deadline(at);
    }

    /// Removes a member and fails its pending request. A client that is still alive will rejoin.
    pub(super) fn remove_member(&mut self, member_id: &str) {
        let Some(member) = self.group.remove(member_id) else { return };
        if let Some(waiting) = member.awaiting_join {
            self.respond_to_join(waiting, failed_join("", ErrorCode::UnknownMemberId));
        }
        if let Some(waiting) = member.awaiting_sync {
            self.respond_to_sync(waiting, failed_sync(ErrorCode::UnknownMemberId));
        }
    }

    /// Writes the group's record.
    pub(crate) fn write_group(&mut self) {
        let value = self.group.to_record();
        self.records.push(Record::group(&self.group.id, value));
    }
}

/// Returns the record for a new, empty group.
pub(crate) fn new_group_record(group_id: &str, now: Millis) -> Record {
    let value = GroupMetadataValue {
        current_state_timestamp: now,
        protocol: None,
        leader: None,
        ..GroupMetadataValue::default()
    };
    Record::group(group_id, value)
}

/// Returns the next generation, wrapping to zero on overflow.
fn next_generation(generation: i32) -> i32 {
    generation.checked_add(1).unwrap_or(0)
}

impl ClassicGroup {
    /// Returns the group's record. A record with members but no leader marks a pending rebalance: a
    /// downgraded group may have unowned partitions and must not appear stable after a crash.
    pub(crate) fn to_record(&self) -> GroupMetadataValue {
        let member = |member: &Member| MemberMetadata {
            member_id: member.id.clone(),
            group_instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout: member.rebalance_timeout_ms,
            session_timeout: member.session_timeout_ms,
            subscription: member.metadata(self.protocol.as_deref()),
            assignment: member.assignment.clone(),
            ..MemberMetadata::default()
        };
        let is_settled = self.state != ClassicGroupState::PreparingRebalance;
        GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone().filter(|_| is_settled),
            current_state_timestamp: self.state_since.unwrap_or(-1),
            members: self.members().map(|known| member(known)).collect(),
            ..GroupMetadataValue::default()
        }
    }

    /// Builds the response for a member that has joined the current generation.
    pub(super) fn join_success(&self, member_id: &str) -> JoinGroupResponse {
        let members =
            if self.is_leader(member_id) { self.members_for_leader() } else { Vec::new() };
        JoinGroupResponse {
            generation_id: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            leader: self.leader.clone().unwrap_or_default(),
            member_id: member_id.to_owned(),
            members,
            ..JoinGroupResponse::default()
        }
    }

    fn members_for_leader(&self) -> Vec<JoinGroupResponseMember> {
        self.members()
            .map(|member| JoinGroupResponseMember {
                member_id: member.id.clone(),
                group_instance_id: member.instance_id.clone(),
                metadata: member.metadata(self.protocol.as_deref()),
                ..JoinGroupResponseMember::default()
            })
            .collect()
    }
}

/// Addresses a response to a pending join.
pub(crate) fn join_reply(waiting: PendingRequest, response: JoinGroupResponse) -> Answer<Response> {
    Answer { token: waiting.token, response: join_response(waiting.api_version, response) }
}

/// Adapts the response to the request version. A missing protocol is null from version 7 and an
/// empty string in earlier versions.
pub(super) fn join_response(api_version: i16, mut response: JoinGroupResponse) -> Response {
    let name = response.protocol_name.take().filter(|name| !name.is_empty());
    response.protocol_name = if api_version < 7 { name.or(Some(String::new())) } else { name };
    Response::JoinGroup(response)
}

pub(super) fn failed_join(member_id: &str, error: ErrorCode) -> JoinGroupResponse {
    JoinGroupResponse {
        error_code: error.code(),
        member_id: member_id.to_owned(),
        ..JoinGroupResponse::default()
    }
}

pub(super) fn failed_sync(error: ErrorCode) -> SyncGroupResponse {
    SyncGroupResponse { error_code: error.code(), ..SyncGroupResponse::default() }
}
