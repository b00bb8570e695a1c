//! Handles StreamsGroupDescribe (KIP-1071).
//!
//! Version 1 adds the assignor name and topology descriptions, which only brokers with a plugin can
//! store.

use std::collections::BTreeMap;

use ottla_state_machine::{Decision, Token};
use ottla_wire::messages::streams_group_describe_response::{
    Assignment, DescribedGroup, Endpoint, KeyValue, Member as DescribedMember, Subtopology,
    TaskIds, TaskOffset, TopicInfo, Topology as DescribedTopology,
};
use ottla_wire::messages::streams_group_topology_value::{
    Subtopology as Stored, TopicInfo as StoredTopic,
};
use ottla_wire::messages::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};

use super::state::{Member, Streams, StreamsGroup};
use super::tasks::{TaskId, by_subtopology};
use super::topology::Topology;
use crate::coordinator::GroupCoordinator;
use crate::modern::GroupError;
use crate::request::Response;

/// The only assignor.
const ASSIGNOR: &str = "sticky";
/// The status returned when a requested topology description is not stored.
const NOT_STORED: i8 = 1;

impl GroupCoordinator {
    pub(crate) fn describe_streams_groups(
        &self,
        token: Token,
        request: &StreamsGroupDescribeRequest,
    ) -> Decision<Self> {
        let groups =
            request.group_ids.iter().map(|group_id| match self.modern_group::<Streams>(group_id) {
                Ok(group) => DescribedGroup {
                    topology_description_status: if request.include_topology_description {
                        NOT_STORED
                    } else {
                        0
                    },
                    ..group.describe()
                },
                Err(error) => not_found(group_id, error),
            });
        let groups = groups.collect();
        let response =
            StreamsGroupDescribeResponse { groups, ..StreamsGroupDescribeResponse::default() };
        Decision::answer(token, Response::StreamsGroupDescribe(response))
    }
}

fn not_found(group_id: &str, error: GroupError) -> DescribedGroup {
    DescribedGroup {
        error_code: error.code.code(),
        error_message: Some(error.message),
        group_id: group_id.to_owned(),
        ..DescribedGroup::default()
    }
}

impl StreamsGroup {
    fn describe(&self) -> DescribedGroup {
        DescribedGroup {
            group_id: self.id.clone(),
            group_state: self.state().name().to_owned(),
            group_epoch: self.epoch.0,
            assignment_epoch: self.target_epoch.0,
            topology: self.describe_topology(),
            members: self.members.values().map(|member| self.describe_member(member)).collect(),
            assignor_name: Some(ASSIGNOR.to_owned()),
            ..DescribedGroup::default()
        }
    }

    /// Describes the topology with the partition counts of its internal topics, or as the first
    /// member sent it if the counts are unknown.
    fn describe_topology(&self) -> Option<DescribedTopology> {
        let topology = self.details.topology.as_deref()?;
        let configured =
            self.soft.details.configured.as_ref().filter(|configured| configured.is_ready());
        let subtopologies = match configured {
            Some(configured) => {
                let subtopologies = configured.subtopologies.values();
                subtopologies.map(|subtopology| subtopology.described.clone()).collect()
            }
            None => as_stored(topology),
        };
        Some(DescribedTopology {
            epoch: topology.epoch,
            subtopologies: Some(subtopologies),
            ..DescribedTopology::default()
        })
    }

    fn describe_member(&self, member: &Member) -> DescribedMember {
        let target = self.target_of(&member.id);
        let offsets = self.soft.details.task_offsets.get(&member.id).cloned().unwrap_or_default();
        let tags = member.details.client_tags.iter().map(|(key, value)| KeyValue {
            key: key.clone(),
            value: value.clone(),
            ..KeyValue::default()
        });
        DescribedMember {
            member_id: member.id.clone(),
            member_epoch: member.epoch.0,
            instance_id: member.instance_id.clone(),
            rack_id: member.rack_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            topology_epoch: member.details.topology_epoch,
            process_id: member.details.process_id.clone(),
            user_endpoint: member.details.endpoint.as_ref().map(|endpoint| Endpoint {
                host: endpoint.host.clone(),
                port: endpoint.port,
                ..Endpoint::default()
            }),
            client_tags: tags.collect(),
            task_offsets: listed_offsets(&offsets.offsets),
            task_end_offsets: listed_offsets(&offsets.end_offsets),
            assignment: Assignment {
                active_tasks: listed(member.assigned.active.keys()),
                standby_tasks: listed(&member.assigned.standby),
                warmup_tasks: listed(&member.assigned.warmup),
                ..Assignment::default()
            },
            target_assignment: Assignment {
                active_tasks: listed(&target.active),
                standby_tasks: listed(&target.standby),
                warmup_tasks: listed(&target.warmup),
                ..Assignment::default()
            },
            ..DescribedMember::default()
        }
    }
}

fn as_stored(topology: &Topology) -> Vec<Subtopology> {
    let mut subtopologies: Vec<&Stored> = topology.subtopologies.iter().collect();
    subtopologies.sort_by_key(|subtopology| &subtopology.subtopology_id);
    let described = subtopologies.into_iter().map(|stored| Subtopology {
        subtopology_id: stored.subtopology_id.clone(),
        source_topics: sorted(&stored.source_topics),
        repartition_sink_topics: sorted(&stored.repartition_sink_topics),
        state_changelog_topics: stored_topics(&stored.state_changelog_topics),
        repartition_source_topics: stored_topics(&stored.repartition_source_topics),
        ..Subtopology::default()
    });
    described.collect()
}

fn sorted(names: &[String]) -> Vec<String> {
    let mut names = names.to_vec();
    names.sort();
    names
}

fn stored_topics(topics: &[StoredTopic]) -> Vec<TopicInfo> {
    let mut described: Vec<TopicInfo> = topics
        .iter()
        .map(|topic| {
            let configs = topic.topic_configs.iter().map(|config| KeyValue {
                key: config.key.clone(),
                value: config.value.clone(),
                ..KeyValue::default()
            });
            TopicInfo {
                name: topic.name.clone(),
                partitions: topic.partitions,
                replication_factor: topic.replication_factor,
                topic_configs: configs.collect(),
                ..TopicInfo::default()
            }
        })
        .collect();
    described.sort_by(|one, other| one.name.cmp(&other.name));
    described
}

fn listed<'a>(tasks: impl IntoIterator<Item = &'a TaskId>) -> Vec<TaskIds> {
    let subtopologies = by_subtopology(tasks).into_iter().map(|(id, partitions)| TaskIds {
        subtopology_id: id.to_owned(),
        partitions,
        ..TaskIds::default()
    });
    subtopologies.collect()
}

fn listed_offsets(offsets: &BTreeMap<TaskId, i64>) -> Vec<TaskOffset> {
    let offsets = offsets.iter().map(|(task, offset)| TaskOffset {
        subtopology_id: task.subtopology.to_string(),
        partition: task.partition,
        offset: *offset,
        ..TaskOffset::default()
    });
    offsets.collect()
}
