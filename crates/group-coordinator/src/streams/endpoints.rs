//! Maps each application instance's endpoint to the partitions that it serves for interactive
//! queries.
//!
//! A member receives the mapping when its endpoint information epoch differs from the group's.

use std::collections::BTreeSet;

use ottla_wire::messages::streams_group_heartbeat_response::{
    Endpoint, EndpointToPartitions, TopicPartition,
};

use super::state::{Draft, Member};
use super::tasks::{TaskId, by_subtopology};

impl Draft<'_> {
    /// Bumps the endpoint epoch if the member's endpoint or tasks changed. Returns all members'
    /// endpoints if this member's copy is out of date.
    pub(super) fn endpoints(
        &mut self,
        before: &Member,
        member: &Member,
        known_epoch: i32,
    ) -> Option<Vec<EndpointToPartitions>> {
        let have_tasks_changed =
            before.assigned != member.assigned && member.details.endpoint.is_some();
        if before.details.endpoint != member.details.endpoint || have_tasks_changed {
            let epoch = self.group.soft.details.endpoint_epoch;
            self.group.soft.details.endpoint_epoch = epoch.wrapping_add(1);
        }
        if self.group.soft.details.endpoint_epoch == known_epoch {
            return None;
        }
        let others = self.group.members.values().filter(|other| other.id != member.id);
        let endpoints = others.map(|other| &**other).chain([member]);
        Some(endpoints.filter_map(|member| self.endpoint_of(member)).collect())
    }

    fn endpoint_of(&self, member: &Member) -> Option<EndpointToPartitions> {
        let endpoint = member.details.endpoint.as_ref()?;
        let standby = member.assigned.standby.iter().chain(&member.assigned.warmup);
        Some(EndpointToPartitions {
            user_endpoint: Endpoint {
                host: endpoint.host.clone(),
                port: endpoint.port,
                ..Endpoint::default()
            },
            active_partitions: self.partitions_of(member.assigned.active.keys().collect()),
            standby_partitions: self.partitions_of(standby.collect()),
            ..EndpointToPartitions::default()
        })
    }

    /// Returns the partitions that the tasks read. A topic with fewer partitions than there are
    /// tasks is not read by the highest-numbered tasks.
    fn partitions_of(&self, tasks: BTreeSet<&TaskId>) -> Vec<TopicPartition> {
        let mut partitions = Vec::new();
        let Some(configured) = self.group.soft.details.configured.as_deref() else {
            return partitions;
        };
        for (id, tasks) in by_subtopology(tasks) {
            let Some(subtopology) = configured.subtopologies.get(id) else { continue };
            for topic in subtopology.sources() {
                let count = self.metadata.partition_count_of(topic).unwrap_or(0);
                let own: Vec<i32> = tasks.iter().copied().filter(|task| *task < count).collect();
                if !own.is_empty() {
                    partitions.push(TopicPartition {
                        topic: topic.to_owned(),
                        partitions: own,
                        ..TopicPartition::default()
                    });
                }
            }
        }
        partitions
    }
}
