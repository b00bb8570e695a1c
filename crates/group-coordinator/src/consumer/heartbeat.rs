//! Handles ConsumerGroupHeartbeat (KIP-848).
//!
//! A member joins with epoch 0 and then sends the latest epoch that it has received. It leaves with
//! -1, or with -2 if it is a static member that will return. The response includes the assignment
//! if it has changed or if the member sent a full request.
//!
//! Version 1 adds regular expressions (KIP-1043) and client-generated member IDs.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions as Claimed;
use ottla_wire::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use ottla_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use ottla_wire::{ErrorCode, Uuid};

use super::state::{Consumer, ConsumerGroup, Draft, Member};
use crate::config::ConsumerConfig;
use crate::coordinator::GroupCoordinator;
use crate::group::{CauseKind, Group};
use crate::modern::{GroupEpoch, GroupError, interval_ms};
use crate::request::{Caller, Response};

/// First version in which clients generate their own member IDs.
const FIRST_VERSION_WITH_OWN_MEMBER_ID: i16 = 1;

impl GroupCoordinator {
    pub(crate) fn consumer_heartbeat(
        &self,
        token: Token,
        caller: &Caller,
        request: &ConsumerGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let decided = match GroupEpoch(request.member_epoch) {
            GroupEpoch::LEAVE | GroupEpoch::LEAVE_STATIC => {
                self.leave_consumer_group(token, request, now)
            }
            _ => self.heartbeat_consumer_group(token, caller, request, now),
        };
        decided.unwrap_or_else(|error| Decision::answer(token, error_response(error)))
    }

    fn heartbeat_consumer_group(
        &self,
        token: Token,
        caller: &Caller,
        request: &ConsumerGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, GroupError> {
        let mut draft = self.draft_for_heartbeat(request, now)?;
        let response = draft.heartbeat(caller, request)?;
        let response = Response::ConsumerGroupHeartbeat(response);
        Ok(draft.into_decision().and_answer(token, response))
    }

    /// Returns a draft of the group for a heartbeat. A joining member creates the group or upgrades
    /// a classic group if necessary.
    fn draft_for_heartbeat(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Draft<'_>, GroupError> {
        let joins = GroupEpoch(request.member_epoch) == GroupEpoch::JOIN;
        match self.group(&request.group_id) {
            Some(Group::Consumer(group)) => Ok(Draft::new(self, now, group.clone())),
            Some(Group::Classic(group)) if joins => self.upgrade(group, now),
            Some(Group::Classic(_) | Group::Share(_) | Group::Streams(_)) => {
                Err(GroupError::wrong_type::<Consumer>(&request.group_id))
            }
            None if joins => {
                Ok(Draft::new(self, now, ConsumerGroup::new(request.group_id.clone())))
            }
            None => Err(GroupError::not_found("Consumer group", &request.group_id)),
        }
    }
}

/// Validates the ConsumerGroupHeartbeat request fields that do not depend on the group.
///
/// # Errors
/// `INVALID_REQUEST` or `UNSUPPORTED_ASSIGNOR`.
pub(crate) fn validate_heartbeat(
    config: &ConsumerConfig,
    api_version: i16,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<(), GroupError> {
    let invalid = |message: &str| Err(GroupError::new(ErrorCode::InvalidRequest, message));
    let is_blank = |text: &Option<String>| text.as_ref().is_some_and(|text| text.trim().is_empty());
    let epoch = GroupEpoch(request.member_epoch);
    let needs_id = api_version >= FIRST_VERSION_WITH_OWN_MEMBER_ID
        || epoch > GroupEpoch::JOIN
        || epoch == GroupEpoch::LEAVE;
    if needs_id && request.member_id.trim().is_empty() {
        return invalid("MemberId can't be empty.");
    }
    if request.group_id.trim().is_empty() {
        return invalid("GroupId can't be empty.");
    }
    if is_blank(&request.instance_id) {
        return invalid("InstanceId can't be empty.");
    }
    if is_blank(&request.rack_id) {
        return invalid("RackId can't be empty.");
    }
    if epoch == GroupEpoch::JOIN {
        validate_join(request)?;
    } else if epoch == GroupEpoch::LEAVE_STATIC && request.instance_id.is_none() {
        return invalid("InstanceId can't be null.");
    } else if epoch < GroupEpoch::LEAVE_STATIC {
        return invalid("MemberEpoch is invalid.");
    }
    let offered = |name: &String| config.assignors.iter().any(|assignor| assignor.name() == name);
    match request.server_assignor.as_ref().filter(|name| !offered(name)) {
        None => Ok(()),
        Some(name) => {
            let names: Vec<&str> =
                config.assignors.iter().map(|assignor| assignor.name()).collect();
            let message = format!(
                "ServerAssignor {name} is not supported. Supported assignors: {}.",
                names.join(", ")
            );
            Err(GroupError::new(ErrorCode::UnsupportedAssignor, message))
        }
    }
}

fn validate_join(request: &ConsumerGroupHeartbeatRequest) -> Result<(), GroupError> {
    let invalid = |message: &str| Err(GroupError::new(ErrorCode::InvalidRequest, message));
    if request.rebalance_timeout_ms == -1 {
        return invalid("RebalanceTimeoutMs must be provided in first request.");
    }
    if request.topic_partitions.as_ref().is_none_or(|topics| !topics.is_empty()) {
        return invalid("TopicPartitions must be empty when (re-)joining.");
    }
    if request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none() {
        return invalid(
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
        );
    }
    Ok(())
}

impl Draft<'_> {
    fn heartbeat(
        &mut self,
        caller: &Caller,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, GroupError> {
        let instance_id = request.instance_id.as_deref();
        self.group.check_capacity(
            &request.member_id,
            instance_id,
            self.config.consumer.max_size,
        )?;
        let member_id = if request.member_id.is_empty() {
            random_member_id(caller)
        } else {
            request.member_id.clone()
        };
        let epoch = GroupEpoch(request.member_epoch);
        let claimed = request.topic_partitions.as_deref();
        let before = self.find_member(&member_id, instance_id, epoch, |member| {
            claimed.is_some_and(|claimed| is_within(claimed, member))
        })?;
        let mut updated = before.clone();
        update(&mut updated, caller, request);
        let joins = !self.group.members.contains_key(&member_id);
        let assignor_before = self.assignor();
        self.group.soft.details.visible_topics = caller.visible_topics.clone();
        let subscription = self.subscribe(&before, &updated)?;
        if joins || subscription.has_changed {
            let kind = if joins { CauseKind::MemberJoined } else { CauseKind::SubscriptionChanged };
            self.add_member_cause(kind, &updated, "");
        }
        let has_new_assignor = self.assignor() != assignor_before;
        if has_new_assignor && !subscription.bumps_epoch {
            let reason = "most members now prefer a different assignor";
            self.add_cause(CauseKind::AssignorChanged, reason);
        }
        let bumps_epoch = subscription.bumps_epoch || has_new_assignor;
        if bumps_epoch || self.is_metadata_stale() {
            self.update_metadata(bumps_epoch);
        }
        self.update_target();
        let member = self.reconcile(&member_id, subscription.has_changed, claimed)?;
        self.renew_session(&member_id);
        let is_full_request = epoch == GroupEpoch::JOIN || is_full(request);
        let assignment =
            (is_full_request || before.assigned != member.assigned).then(|| assignment_of(&member));
        Ok(ConsumerGroupHeartbeatResponse {
            member_id: Some(member_id),
            member_epoch: member.epoch.0,
            heartbeat_interval_ms: self.interval_ms(self.settings().heartbeat_interval_ms),
            assignment,
            ..ConsumerGroupHeartbeatResponse::default()
        })
    }

    fn interval_ms(&mut self, regular_ms: i32) -> i32 {
        // Classic members heartbeat at their own interval, so faster heartbeats from the other
        // members would not shorten the rebalance.
        let shortens = self.group.details.classic_members == 0 && self.is_rebalancing();
        let rebalancing_for =
            shortens.then(|| self.wall_time.saturating_sub(self.group.target_since));
        interval_ms(regular_ms, self.group.members.len(), rebalancing_for)
    }
}

/// Copies the fields that are set in the request and leaves the others unchanged.
fn update(member: &mut Member, caller: &Caller, request: &ConsumerGroupHeartbeatRequest) {
    member.update_client(caller, request.instance_id.as_deref(), request.rack_id.as_deref());
    member.update_rebalance_timeout(request.rebalance_timeout_ms);
    if let Some(assignor) = &request.server_assignor {
        member.details.assignor = Some(assignor.clone());
    }
    if let Some(topics) = &request.subscribed_topic_names {
        member.details.topics = topics.iter().cloned().collect();
    }
    if let Some(regex) = &request.subscribed_topic_regex {
        member.details.regex = Some(regex.clone());
    }
    member.details.classic = None;
}

fn is_within(claimed: &[Claimed], member: &Member) -> bool {
    claimed.iter().all(|topic| {
        member.assigned.get(&topic.topic_id).is_some_and(|assigned| {
            topic.partitions.iter().all(|partition| assigned.contains_key(partition))
        })
    })
}

/// Returns true for a full request, which members send when they join and after errors.
fn is_full(request: &ConsumerGroupHeartbeatRequest) -> bool {
    let subscribes =
        request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
    request.rebalance_timeout_ms != -1 && subscribes && request.topic_partitions.is_some()
}

fn assignment_of(member: &Member) -> Assignment {
    let topics = member.assigned.iter().map(|(topic, partitions)| TopicPartitions {
        topic_id: *topic,
        partitions: partitions.keys().copied().collect(),
        ..TopicPartitions::default()
    });
    Assignment { topic_partitions: topics.collect(), ..Assignment::default() }
}

/// Generates a random member ID.
pub(super) fn random_member_id(caller: &Caller) -> String {
    Uuid::from_random(caller.random.to_be_bytes()).to_string()
}

pub(crate) fn error_response(error: GroupError) -> Response {
    Response::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse {
        error_code: error.code.code(),
        error_message: Some(error.message),
        ..ConsumerGroupHeartbeatResponse::default()
    })
}
