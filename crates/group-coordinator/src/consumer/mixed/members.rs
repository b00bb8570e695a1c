//! Handles JoinGroup, SyncGroup, Heartbeat and LeaveGroup for classic members of a consumer group.
//!
//! A classic member is reconciled like any other. Its heartbeat response tells it to rejoin, its
//! join reports the partitions that it still owns, and its sync returns the current assignment.
//! There is no leader, and no request waits for other members.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use ottla_wire::messages::consumer_group_member_metadata_value::{
    ClassicMemberMetadata, ClassicProtocol,
};
use ottla_wire::messages::leave_group_request::MemberIdentity;
use ottla_wire::messages::{
    ConsumerProtocolSubscription, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse,
    SyncGroupRequest, SyncGroupResponse,
};

use super::embedded::{self, PROTOCOL_TYPE};
use crate::config::MigrationPolicy;
use crate::consumer::heartbeat::random_member_id;
use crate::consumer::state::{ConsumerGroup, Draft, Member};
use crate::coordinator::GroupCoordinator;
use crate::group::CauseKind;
use crate::modern::{GroupEpoch, MemberState};
use crate::request::{Caller, Response};

/// First version in which a dynamic member must join with an ID issued by the coordinator.
const FIRST_VERSION_WITH_REQUIRED_MEMBER_ID: i16 = 4;

/// Result of a join.
pub(crate) enum JoinOutcome {
    Response(JoinGroupResponse),
    /// A member ID was issued and nothing else changed.
    MemberId(String),
}

impl GroupCoordinator {
    pub(crate) fn join_consumer_group(
        &self,
        group: &ConsumerGroup,
        caller: &Caller,
        request: &JoinGroupRequest,
        now: MonotonicMillis,
    ) -> Result<(Decision<Self>, JoinOutcome), ErrorCode> {
        if self.config().consumer.migration == MigrationPolicy::Disabled {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        let is_new = request.member_id.is_empty();
        let member_id = if is_new { random_member_id(caller) } else { request.member_id.clone() };
        let mut draft = Draft::new(self, now, group.clone());
        let instance_id = request.group_instance_id.as_deref();
        group
            .check_capacity(&member_id, instance_id, self.config().consumer.max_size)
            .map_err(|error| error.code)?;
        let names = request.protocols.iter().map(|protocol| protocol.name.as_str());
        if request.protocol_type != PROTOCOL_TYPE || !group.supports_classic(names) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        let needs_id = caller.api_version >= FIRST_VERSION_WITH_REQUIRED_MEMBER_ID;
        if is_new && needs_id && request.group_instance_id.is_none() {
            return Ok((Decision::nothing(), JoinOutcome::MemberId(member_id)));
        }
        let (member, downgrades) = draft.join_classic(&member_id, caller, request)?;
        let response = JoinGroupResponse {
            member_id,
            generation_id: member.epoch.0,
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol_name: member.classic_protocol().map(str::to_owned),
            ..JoinGroupResponse::default()
        };
        let decision = if downgrades { draft.downgrade() } else { draft.into_decision() };
        Ok((decision, JoinOutcome::Response(response)))
    }

    pub(crate) fn sync_consumer_group(
        &self,
        token: Token,
        group: &ConsumerGroup,
        request: &SyncGroupRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, ErrorCode> {
        let instance_id = request.group_instance_id.as_deref();
        let member = group.classic_member(&request.member_id, instance_id)?;
        if GroupEpoch(request.generation_id) != member.epoch {
            return Err(ErrorCode::IllegalGeneration);
        }
        let is_other = |requested: &Option<String>, known: &str| {
            requested.as_ref().is_some_and(|requested| requested != known)
        };
        if is_other(&request.protocol_type, PROTOCOL_TYPE)
            || is_other(&request.protocol_name, member.classic_protocol().unwrap_or_default())
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        let mut draft = Draft::new(self, now, group.clone());
        // A member that is revoking partitions has already rejoined and must finish the revocation
        // first.
        let must_join = group.target_epoch > member.epoch && member.state != MemberState::Unrevoked;
        let response = if must_join {
            draft.expect_join(&member);
            SyncGroupResponse {
                error_code: ErrorCode::RebalanceInProgress.code(),
                ..SyncGroupResponse::default()
            }
        } else {
            let session = draft.classic_session(&member);
            draft.group.soft.set(&member.id, |timers| {
                timers.sync = None;
                timers.session = Some(session);
            });
            SyncGroupResponse {
                protocol_type: request.protocol_type.clone(),
                protocol_name: request.protocol_name.clone(),
                assignment: embedded::assignment_of(&member, self.metadata())?,
                ..SyncGroupResponse::default()
            }
        };
        Ok(draft.into_decision().and_answer(token, Response::SyncGroup(response)))
    }

    pub(crate) fn classic_heartbeat_consumer_group(
        &self,
        group: &ConsumerGroup,
        request: &HeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<(ErrorCode, Decision<Self>), ErrorCode> {
        let instance_id = request.group_instance_id.as_deref();
        let member = group.classic_member(&request.member_id, instance_id)?;
        if GroupEpoch(request.generation_id) != member.epoch {
            return Err(ErrorCode::IllegalGeneration);
        }
        let mut draft = Draft::new(self, now, group.clone());
        let session = draft.classic_session(&member);
        draft.group.soft.set(&member.id, |timers| timers.session = Some(session));
        let must_join = member.epoch < group.target_epoch
            || member.state == MemberState::Unrevoked
            || member.state == MemberState::Unreleased && !group.is_waiting(&member);
        if must_join {
            draft.expect_join(&member);
        }
        let error = if must_join { ErrorCode::RebalanceInProgress } else { ErrorCode::None };
        Ok((error, draft.into_decision()))
    }

    /// Removes members using either protocol. Results are in the same order as `members`.
    pub(crate) fn leave_as_classic(
        &self,
        group: &ConsumerGroup,
        members: &[MemberIdentity],
        now: MonotonicMillis,
    ) -> (Vec<Result<(), ErrorCode>>, Decision<Self>) {
        let mut draft = Draft::new(self, now, group.clone());
        let mut leaving = BTreeSet::new();
        let leave = |identity: &MemberIdentity| {
            let member = match identity.group_instance_id.as_deref() {
                None => group.member(&identity.member_id),
                Some(instance_id) => group.static_member(instance_id),
            };
            let member = member.ok_or(ErrorCode::UnknownMemberId)?;
            let is_other = identity.group_instance_id.is_some()
                && !identity.member_id.is_empty()
                && member.id != identity.member_id;
            if is_other {
                return Err(ErrorCode::FencedInstanceId);
            }
            if leaving.insert(member.id.clone()) {
                let reason = identity.reason.as_deref().unwrap_or_default();
                draft.add_member_cause(CauseKind::MemberLeft, member, reason);
            }
            Ok(())
        };
        let results = members.iter().map(leave).collect();
        (results, draft.decide_removal(leaving))
    }
}

impl ConsumerGroup {
    fn classic_member(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<Arc<Member>, ErrorCode> {
        let member = self.known_member(member_id, instance_id).map_err(|error| error.code)?;
        if member.uses_classic_protocol() {
            Ok(Arc::clone(member))
        } else {
            Err(ErrorCode::UnknownMemberId)
        }
    }
}

impl Draft<'_> {
    /// Adds or updates a classic member. Returns the member and whether this join downgrades the
    /// group.
    fn join_classic(
        &mut self,
        member_id: &str,
        caller: &Caller,
        request: &JoinGroupRequest,
    ) -> Result<(Arc<Member>, bool), ErrorCode> {
        let before = self.find_classic(member_id, request)?;
        let subscription = embedded::subscription_of(request)?;
        let was_static = before.instance_id.is_some() && !before.uses_classic_protocol();
        let replaces = was_static && self.group.members.contains_key(member_id);
        let mut updated = before.clone();
        update(&mut updated, caller, request, &subscription);
        let joins = !self.group.members.contains_key(member_id);
        let change = self.subscribe(&before, &updated).map_err(|error| error.code)?;
        if joins || change.has_changed {
            let kind = if joins { CauseKind::MemberJoined } else { CauseKind::SubscriptionChanged };
            self.add_member_cause(kind, &updated, request.reason.as_deref().unwrap_or_default());
        }
        if change.has_changed || self.is_metadata_stale() {
            self.update_metadata(change.has_changed);
        }
        let downgrades = replaces
            && self.group.uses_classic_protocol_only()
            && self.may_downgrade(&BTreeSet::new());
        let claimed = self.claimed(&subscription);
        if !downgrades {
            self.update_target();
        }
        let must_rebalance = downgrades && self.group.is_assigning();
        let member = if must_rebalance {
            Arc::new(updated)
        } else {
            self.reconcile(member_id, change.has_changed, Some(&claimed))
                .map_err(|error| error.code)?
        };
        let session = self.deadline_after(request.session_timeout_ms);
        let sync = self.deadline_after(request.rebalance_timeout_ms);
        self.group.soft.set(member_id, |timers| {
            timers.session = Some(session);
            timers.sync = Some(sync);
            timers.join = None;
            timers.revocation = None;
        });
        Ok((member, downgrades))
    }

    fn find_classic(
        &mut self,
        member_id: &str,
        request: &JoinGroupRequest,
    ) -> Result<Member, ErrorCode> {
        let Some(instance_id) = request.group_instance_id.as_deref() else {
            return Ok(self.group.member_or_new(member_id));
        };
        if !request.member_id.is_empty() {
            let known = self.group.known_member(member_id, Some(instance_id)).cloned();
            return known.map(Arc::unwrap_or_clone).map_err(|error| error.code);
        }
        match self.group.static_member(instance_id).cloned() {
            Some(former) => Ok(self.replace_static(&former, member_id)),
            None => Ok(self.group.member_or_new(member_id)),
        }
    }

    /// Returns the partitions that the member reports owning, omitting deleted topics.
    fn claimed(&self, subscription: &ConsumerProtocolSubscription) -> Vec<TopicPartitions> {
        let topics = subscription.owned_partitions.iter().filter_map(|topic| {
            Some(TopicPartitions {
                topic_id: self.metadata.id_of(&topic.topic)?,
                partitions: topic.partitions.clone(),
                ..TopicPartitions::default()
            })
        });
        topics.collect()
    }

    /// Starts the member's rejoin timer, unless it is already running.
    fn expect_join(&mut self, member: &Member) {
        let deadline = self.deadline_after(member.rebalance_timeout_ms);
        self.group.soft.set(&member.id, |timers| {
            timers.join.get_or_insert(deadline);
        });
    }

    fn classic_session(&self, member: &Member) -> MonotonicMillis {
        self.deadline_after(
            member.details.classic.as_ref().map_or(0, |classic| classic.session_timeout_ms),
        )
    }
}

fn update(
    member: &mut Member,
    caller: &Caller,
    request: &JoinGroupRequest,
    subscription: &ConsumerProtocolSubscription,
) {
    let rack_id = subscription.rack_id.as_deref().filter(|rack_id| !rack_id.is_empty());
    member.update_client(caller, request.group_instance_id.as_deref(), rack_id);
    member.update_rebalance_timeout(request.rebalance_timeout_ms);
    member.details.topics = subscription.topics.iter().cloned().collect();
    // The classic protocol does not support server-side regular expressions.
    member.details.regex = Some(String::new());
    let mut names = BTreeSet::new();
    let protocols =
        request.protocols.iter().filter(|protocol| names.insert(&protocol.name)).map(|protocol| {
            ClassicProtocol {
                name: protocol.name.clone(),
                metadata: crate::classic::detached(&protocol.metadata),
                ..ClassicProtocol::default()
            }
        });
    member.details.classic = Some(ClassicMemberMetadata {
        session_timeout_ms: request.session_timeout_ms,
        supported_protocols: protocols.collect(),
        ..ClassicMemberMetadata::default()
    });
}
