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

use super::draft::Draft;
use super::state::{LEAVE, Member, ShareGroup};
use crate::consumer::Refusal;
use crate::coordinator::GroupCoordinator;
use crate::group::Group;
use crate::request::{Caller, Response};

impl GroupCoordinator {
    pub(crate) fn share_heartbeat(
        &self,
        token: Token,
        caller: &Caller,
        request: &ShareGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let decided = match request.member_epoch {
            LEAVE => self.leave_share_group(token, request, now),
            _ => self.heartbeat_share_group(token, caller, request, now),
        };
        decided.unwrap_or_else(|refusal| Decision::answer(token, refused(refusal)))
    }

    fn heartbeat_share_group(
        &self,
        token: Token,
        caller: &Caller,
        request: &ShareGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, Refusal> {
        let group = match self.group(&request.group_id) {
            None if request.member_epoch == 0 => ShareGroup::new(request.group_id.clone()),
            None => {
                let message = format!("Share group {} not found.", request.group_id);
                return Err(Refusal::new(ErrorCode::GroupIdNotFound, message));
            }
            Some(Group::Share(group)) => group.clone(),
            Some(_) => return Err(not_a_share_group(&request.group_id)),
        };
        let mut draft = Draft::new(self, now, group);
        let response = draft.heartbeat(caller, request)?;
        let initialize = draft.initialize_subscribed();
        let response = Response::ShareGroupHeartbeat(response, initialize);
        Ok(draft.into_decision().and_answer(token, response))
    }

    /// Looks up a share group that must already exist.
    pub(super) fn share_group(&self, group_id: &str) -> Result<&ShareGroup, Refusal> {
        match self.group(group_id) {
            Some(Group::Share(group)) => Ok(group),
            Some(_) => Err(not_a_share_group(group_id)),
            None => {
                let message = format!("Group {group_id} not found.");
                Err(Refusal::new(ErrorCode::GroupIdNotFound, message))
            }
        }
    }
}

pub(super) fn not_a_share_group(group_id: &str) -> Refusal {
    let message = format!("Group {group_id} is not a share group.");
    Refusal::new(ErrorCode::GroupIdNotFound, message)
}

fn refused(refusal: Refusal) -> Response {
    let response = ShareGroupHeartbeatResponse {
        error_code: refusal.code.code(),
        error_message: Some(refusal.message),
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
    } else if request.member_epoch == 0 && !has_topics {
        "SubscribedTopicNames must be set in first request."
    } else if request.member_epoch < LEAVE {
        "MemberEpoch is invalid."
    } else {
        return None;
    };
    Some(refused(Refusal::new(ErrorCode::InvalidRequest, message)))
}

impl Draft<'_> {
    fn heartbeat(
        &mut self,
        caller: &Caller,
        request: &ShareGroupHeartbeatRequest,
    ) -> Result<ShareGroupHeartbeatResponse, Refusal> {
        self.check_room(&request.member_id)?;
        let joins = request.member_epoch == 0;
        let known = self.member(&request.member_id);
        let before = match &known {
            Some(member) => Member::clone(member),
            None if joins => Member::new(request.member_id.clone()),
            None => {
                return Err(Refusal::unknown_member(&request.group_id, &request.member_id));
            }
        };
        check_epoch(&before, request.member_epoch)?;
        let mut updated = before.clone();
        update(&mut updated, caller, request);
        if known.is_none() || updated != before {
            self.write_member(&updated);
        }
        // If an assignment is being delayed, the epoch has already been bumped for it.
        let must = updated.topics != before.topics
            || self.group.target_epoch >= self.group.epoch && self.is_assignment_pending();
        let epoch = self.group.epoch;
        if must || self.is_metadata_stale() {
            self.update_metadata(must);
        }
        self.update_target();
        let member = self.reconcile(&updated, self.group.epoch > epoch);
        let end = self.session_end();
        self.group.soft.renew(&member.id, end);
        let is_full_request = joins || request.subscribed_topic_names.is_some();
        let assignment =
            (is_full_request || before.assigned != member.assigned).then(|| assignment_of(&member));
        Ok(ShareGroupHeartbeatResponse {
            member_id: Some(member.id.clone()),
            member_epoch: member.epoch,
            heartbeat_interval_ms: self.settings().heartbeat_interval_ms,
            assignment,
            ..ShareGroupHeartbeatResponse::default()
        })
    }

    fn check_room(&self, member_id: &str) -> Result<(), Refusal> {
        let max = self.config.share.max_size;
        let members_max = usize::try_from(max).unwrap_or(0);
        if self.group.members.len() < members_max || self.group.members.contains_key(member_id) {
            return Ok(());
        }
        let message = format!("The share group has reached its maximum capacity of {max} members.");
        Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message))
    }

    /// Gives a member its target assignment, and returns its new state.
    fn reconcile(&mut self, member: &Member, has_changed: bool) -> Arc<Member> {
        let mut next = member.clone();
        if member.epoch != self.group.target_epoch {
            next.previous_epoch = member.epoch;
            next.epoch = self.group.target_epoch;
        } else if !has_changed {
            return Arc::new(next);
        }
        // The target may be older than the subscription.
        let target = self.group.target.get(&member.id).cloned().unwrap_or_default();
        let is_subscribed =
            |topic| self.metadata.name_of(topic).is_some_and(|name| member.topics.contains(name));
        next.assigned = if target.keys().all(|topic| is_subscribed(*topic)) {
            target
        } else {
            let topics = target.iter().filter(|(topic, _)| is_subscribed(**topic));
            Arc::new(topics.map(|(topic, partitions)| (*topic, partitions.clone())).collect())
        };
        if next != *member {
            self.write_current(&next);
        }
        Arc::new(next)
    }
}

/// Copies the fields that are set in the request and leaves the others unchanged.
fn update(member: &mut Member, caller: &Caller, request: &ShareGroupHeartbeatRequest) {
    if let Some(rack_id) = &request.rack_id {
        member.rack_id = Some(rack_id.clone());
    }
    if let Some(topics) = &request.subscribed_topic_names {
        member.topics = topics.iter().cloned().collect();
    }
    member.client_id.clone_from(&caller.client_id);
    member.client_host.clone_from(&caller.client_host);
}

/// Validates the member epoch. The previous epoch is also accepted, because the response with the
/// new epoch may have been lost.
fn check_epoch(member: &Member, received: i32) -> Result<(), Refusal> {
    let known = member.epoch;
    let previous = member.previous_epoch;
    if received == 0 || received == known || received < known && received == previous {
        return Ok(());
    }
    let message = if received > known {
        format!(
            "The share group member has a greater member epoch ({received}) than the one known by the group \
             coordinator ({known}). The member must abandon all its partitions and rejoin."
        )
    } else {
        format!(
            "The share group member has a smaller member epoch ({received}) than the one known by the group \
             coordinator ({known}), and it does not match the previous member epoch ({previous}). The member must \
             abandon all its partitions and rejoin."
        )
    };
    Err(Refusal::new(ErrorCode::FencedMemberEpoch, message))
}

fn assignment_of(member: &Member) -> Assignment {
    let topics = member.assigned.iter().map(|(topic, partitions)| TopicPartitions {
        topic_id: *topic,
        partitions: partitions.iter().copied().collect(),
        ..TopicPartitions::default()
    });
    Assignment { topic_partitions: topics.collect(), ..Assignment::default() }
}
