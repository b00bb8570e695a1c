//! Tasks, statuses and endpoints of a streams group. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_wire::messages::streams_group_heartbeat_response::EndpointToPartitions;

use crate::group::GroupMetadata;

/// A task: the id of its subtopology, and its partition.
pub type StreamsTask = (String, i32);

/// Tasks of a member, by role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsTasks {
    /// Tasks that process records.
    pub active: BTreeSet<StreamsTask>,
    /// Tasks that keep a copy of the state.
    pub standby: BTreeSet<StreamsTask>,
    /// Tasks that catch up with the state, to become active.
    pub warmup: BTreeSet<StreamsTask>,
}

impl StreamsTasks {
    /// Tasks of both, each in one role: active before standby before warm-up.
    pub(super) fn union(&self, other: &Self) -> Self {
        let active = &self.active | &other.active;
        let standby = &(&self.standby | &other.standby) - &active;
        let warmup = &(&self.warmup | &other.warmup) - &(&active | &standby);
        Self { active, standby, warmup }
    }
}

/// State that a member has for tasks which it does not run, so that the coordinator can prefer it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskOffsets {
    /// Sum of the positions in each task's changelogs.
    pub positions: BTreeMap<StreamsTask, i64>,
    /// Sum of the ends of each task's changelogs, where the member reads them.
    pub ends: BTreeMap<StreamsTask, i64>,
}

/// Condition of the group that the coordinator tells a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamsStatus {
    /// The member's topology is older than the group's.
    StaleTopology,
    /// Topics that the application reads do not exist.
    MissingSourceTopics,
    /// Topics have other numbers of partitions than the topology needs.
    IncorrectlyPartitionedTopics,
    /// The brokers have not created all internal topics yet.
    MissingInternalTopics,
    /// A member has asked all to end.
    ShutdownApplication,
    /// The next assignment waits for more members, or for its interval.
    AssignmentDelayed,
    /// The member lacks client tags that the group asks for.
    MissingClientTags,
    /// A code of a later version of Kafka.
    Unknown(i8),
}

impl StreamsStatus {
    pub(super) fn of(code: i8) -> Self {
        match code {
            0 => Self::StaleTopology,
            1 => Self::MissingSourceTopics,
            2 => Self::IncorrectlyPartitionedTopics,
            3 => Self::MissingInternalTopics,
            4 => Self::ShutdownApplication,
            5 => Self::AssignmentDelayed,
            6 => Self::MissingClientTags,
            code => Self::Unknown(code),
        }
    }
}

/// The group as a member sees it after a heartbeat.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct StreamsGroupView {
    /// The member's identity, with an epoch that is valid for commits of these tasks.
    pub metadata: GroupMetadata,
    /// Tasks that the member is to have.
    pub tasks: StreamsTasks,
    /// Conditions of the group, each with the coordinator's words.
    pub statuses: Vec<(StreamsStatus, String)>,
    /// Partitions of the members that have an endpoint; one entry for each member.
    pub endpoints: Vec<EndpointToPartitions>,
    /// Time until the next heartbeat.
    pub heartbeat_interval: Duration,
    /// Time after which the coordinator wants new [`TaskOffsets`].
    pub task_offset_interval: Duration,
}

impl StreamsGroupView {
    /// The coordinator's words for a status, if the group has it.
    pub fn status(&self, wanted: StreamsStatus) -> Option<&str> {
        let found = self.statuses.iter().find(|(status, _)| *status == wanted);
        found.map(|(_, detail)| detail.as_str())
    }
}
