//! Handles ShareGroupHeartbeat (KIP-932).
//!
//! A member joins with epoch 0, then sends the latest epoch that it has received, and leaves with
//! -1. The response includes the assignment if it has changed or if the request lists subscribed
//! topics.

use std::sync::Arc;

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use ottla_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::state::{Draft, Member, Share, ShareGroup};
use crate::coordinator::{GroupCoordinator, SoftStateUpdate};
use crate::group::{Group, GroupCounters};
use crate::modern::{GroupEpoch, GroupError};
use crate::request::{Caller, Response};

impl GroupCoordinator {
    pub(crate) fn share_heartbeat(
        &self,
        token: Token,
        caller: &Caller,
        request: &ShareGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let decided = match GroupEpoch(request.member_epoch) {
            GroupEpoch::LEAVE => self.leave_share_group(token, request, now),
            _ => self.heartbeat_share_group(token, caller, request, now),
        };
        decided.unwrap_or_else(|error| Decision::answer(token, error_response(error)))
    }

    fn heartbeat_share_group(
        &self,
        token: Token,
        caller: &Caller,
        request: &ShareGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, GroupError> {
        let group = match self.group(&request.group_id) {
            None if GroupEpoch(request.member_epoch) == GroupEpoch::JOIN => {
                ShareGroup::new(request.group_id.clone())
            }
            None => return Err(GroupError::not_found("Share group", &request.group_id)),
            Some(Group::Share(group)) => group.clone(),
            Some(_) => return Err(GroupError::wrong_type::<Share>(&request.group_id)),
        };
        let mut draft = Draft::new(self, now, group);
        let response = draft.heartbeat(caller, request)?;
        let initialize = draft.initialize_subscribed();
        let response = Response::ShareGroupHeartbeat(response, initialize);
        let share_rebalances = u64::from(draft.has_new_epoch());
        let counters = GroupCounters { share_rebalances, ..GroupCounters::default() };
        let mut decision = draft.into_decision();
        decision.touches.extend(SoftStateUpdate::add_counters(counters));
        Ok(decision.and_answer(token, response))
    }
}

fn error_response(error: GroupError) -> Response {
    let response = ShareGroupHeartbeatResponse {
        error_code: error.code.code(),
        error_message: Some(error.message),
        ..ShareGroupHeartbeatResponse::default()
    };
    Response::ShareGroupHeartbeat(response, None)
}

/// Returns an error response if a ShareGroupHeartbeat request is invalid regardless of the group's
/// state.
pub(crate) fn validate_heartbeat(request: &ShareGroupHeartbeatRequest) -> Option<Response> {
    let is_blank = |text: &str| text.trim().is_empty();
    let has_topics = request.subscribed_topic_names.as_ref().is_some_and(|names| !names.is_empty());
    let message = if is_blank(&request.member_id) {
        "MemberId can't be empty."
    } else if is_blank(&request.group_id) {
        "GroupId can't be empty."
    } else if request.rack_id.as_deref().is_some_and(is_blank) {
        "RackId can't be empty."
    } else if GroupEpoch(request.member_epoch) == GroupEpoch::JOIN && !has_topics {
        "SubscribedTopicNames must be set in first request."
    } else if GroupEpoch(request.member_epoch) < GroupEpoch::LEAVE {
        "MemberEpoch is invalid."
    } else {
        return None;
    };
    Some(error_response(GroupError::new(ErrorCode::InvalidRequest, message)))
}

impl Draft<'_> {
    fn heartbeat(
        &mut self,
        caller: &Caller,
        request: &ShareGroupHeartbeatRequest,
    ) -> Result<ShareGroupHeartbeatResponse, GroupError> {
        self.group.check_capacity(&request.member_id, None, self.config.share.max_size)?;
        let epoch = GroupEpoch(request.member_epoch);
        // Partitions are not owned exclusively, so the previous epoch is always safe to accept.
        let before = self.find_member(&request.member_id, None, epoch, |_| true)?;
        let mut updated = before.clone();
        update(&mut updated, caller, request);
        self.update_member(&before, &updated);
        // If an assignment is being delayed, the epoch has already been bumped for it.
        let force = updated.details.topics != before.details.topics
            || !self.group.is_assigning() && self.is_assignment_pending();
        if force || self.is_metadata_stale() {
            self.update_epoch(force);
        }
        self.update_target_with(Self::assign);
        let member = self.reconcile(&updated, self.has_new_epoch());
        self.renew_session(&member.id);
        let is_full_request = epoch == GroupEpoch::JOIN || request.subscribed_topic_names.is_some();
        let assignment =
            (is_full_request || before.assigned != member.assigned).then(|| assignment_of(&member));
        Ok(ShareGroupHeartbeatResponse {
            member_id: Some(member.id.clone()),
            member_epoch: member.epoch.0,
            heartbeat_interval_ms: self.settings().heartbeat_interval_ms,
            assignment,
            ..ShareGroupHeartbeatResponse::default()
        })
    }

    /// Gives a member its target assignment, and returns its new state.
    fn reconcile(&mut self, member: &Member, has_changed: bool) -> Member {
        let mut next = member.clone();
        if member.epoch != self.group.target_epoch {
            next.previous_epoch = member.epoch;
            next.epoch = self.group.target_epoch;
        } else if !has_changed {
            return next;
        }
        // The target may be older than the subscription.
        let target = self.group.target_of(&member.id);
        let is_subscribed = |topic| {
            self.metadata.name_of(topic).is_some_and(|name| member.details.topics.contains(name))
        };
        next.assigned = if target.keys().all(|topic| is_subscribed(*topic)) {
            target
        } else {
            let topics = target.iter().filter(|(topic, _)| is_subscribed(**topic));
            Arc::new(topics.map(|(topic, partitions)| (*topic, partitions.clone())).collect())
        };
        self.update_current(member, &next);
        next
    }
}

/// Copies the fields that are set in the request and leaves the others unchanged.
fn update(member: &mut Member, caller: &Caller, request: &ShareGroupHeartbeatRequest) {
    member.update_client(caller, None, request.rack_id.as_deref());
    if let Some(topics) = &request.subscribed_topic_names {
        member.details.topics = topics.iter().cloned().collect();
    }
}

fn assignment_of(member: &Member) -> Assignment {
    let topics = member.assigned.iter().map(|(topic, partitions)| TopicPartitions {
        topic_id: *topic,
        partitions: partitions.iter().copied().collect(),
        ..TopicPartitions::default()
    });
    Assignment { topic_partitions: topics.collect(), ..Assignment::default() }
}
