//! Handles ConsumerGroupDescribe (KIP-848).
//!
//! Version 1 reports which protocol each member uses (KIP-1099).

use ottla_state_machine::{Decision, Token};
use ottla_wire::ErrorCode;
use ottla_wire::messages::consumer_group_describe_response::{
    Assignment as DescribedAssignment, DescribedGroup, Member as DescribedMember, TopicPartitions,
};
use ottla_wire::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};

use super::state::{ConsumerGroup, Member};
use crate::coordinator::GroupCoordinator;
use crate::group::Metadata;
use crate::modern::Assignment;
use crate::request::Response;

const CLASSIC_MEMBER: i8 = 0;
const CONSUMER_MEMBER: i8 = 1;

impl GroupCoordinator {
    pub(crate) fn describe_consumer_groups(
        &self,
        token: Token,
        request: &ConsumerGroupDescribeRequest,
    ) -> Decision<Self> {
        let groups = request.group_ids.iter().map(|group_id| match self.modern_group(group_id) {
            Ok(group) => self.describe_consumer_group(group),
            Err(error) => not_found(group_id, error.message),
        });
        let groups = groups.collect();
        let response =
            ConsumerGroupDescribeResponse { groups, ..ConsumerGroupDescribeResponse::default() };
        Decision::answer(token, Response::ConsumerGroupDescribe(response))
    }

    fn describe_consumer_group(&self, group: &ConsumerGroup) -> DescribedGroup {
        let default = self.config().consumer.default_assignor().name();
        DescribedGroup {
            group_id: group.id.clone(),
            group_state: group.state().name().to_owned(),
            group_epoch: group.epoch.0,
            assignment_epoch: group.target_epoch.0,
            assignor_name: group.preferred_assignor().unwrap_or(default).to_owned(),
            members: group
                .members
                .values()
                .map(|member| group.describe(member, self.metadata()))
                .collect(),
            ..DescribedGroup::default()
        }
    }
}

fn not_found(group_id: &str, message: String) -> DescribedGroup {
    DescribedGroup {
        error_code: ErrorCode::GroupIdNotFound.code(),
        error_message: Some(message),
        group_id: group_id.to_owned(),
        ..DescribedGroup::default()
    }
}

impl ConsumerGroup {
    /// Describes a member. Its assignment includes partitions pending revocation.
    fn describe(&self, member: &Member, metadata: &Metadata) -> DescribedMember {
        let owned = member.owned_by_topic();
        let uses_classic = member.uses_classic_protocol();
        DescribedMember {
            member_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            rack_id: member.rack_id.clone(),
            member_epoch: member.epoch.0,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: member.details.topics.iter().cloned().collect(),
            subscribed_topic_regex: member.details.regex.clone(),
            assignment: named(&owned, metadata),
            target_assignment: named(&self.target_of(&member.id), metadata),
            member_type: if uses_classic { CLASSIC_MEMBER } else { CONSUMER_MEMBER },
            ..DescribedMember::default()
        }
    }
}

/// Adds topic names to an assignment, omitting deleted topics.
fn named(partitions: &Assignment, metadata: &Metadata) -> DescribedAssignment {
    let topics = partitions.iter().filter_map(|(topic, partitions)| {
        Some(TopicPartitions {
            topic_id: *topic,
            topic_name: metadata.name_of(*topic)?.to_owned(),
            partitions: partitions.iter().copied().collect(),
            ..TopicPartitions::default()
        })
    });
    DescribedAssignment { topic_partitions: topics.collect(), ..DescribedAssignment::default() }
}
