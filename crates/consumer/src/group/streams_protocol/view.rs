//! The tasks, statuses and endpoints of a streams group. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_wire::messages::streams_group_heartbeat_response::EndpointToPartitions;

use crate::group::GroupMetadata;

/// A task, identified by its subtopology ID and partition.
pub type StreamsTask = (String, i32);

/// A member's tasks, by role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsTasks {
    /// Tasks that process records.
    pub active: BTreeSet<StreamsTask>,
    /// Tasks that keep a copy of the state.
    pub standby: BTreeSet<StreamsTask>,
    /// Tasks that are restoring their state in order to become active.
    pub warmup: BTreeSet<StreamsTask>,
}

impl StreamsTasks {
    /// Returns the union of both sets. A task with several roles keeps the first of active, standby
    /// and warm-up.
    pub(super) fn union(&self, other: &Self) -> Self {
        let active = &self.active | &other.active;
        let standby = &(&self.standby | &other.standby) - &active;
        let warmup = &(&self.warmup | &other.warmup) - &(&active | &standby);
        Self { active, standby, warmup }
    }
}

/// The progress of a member's local state for tasks that it is not running, which lets the
/// coordinator prefer that member for those tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskOffsets {
    /// Sum of the positions in each task's changelogs.
    pub positions: BTreeMap<StreamsTask, i64>,
    /// The sum of each task's changelog end offsets, if the member reads them.
    pub ends: BTreeMap<StreamsTask, i64>,
}

/// A group status that the coordinator reports to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamsStatus {
    /// The member's topology is older than the group's.
    StaleTopology,
    /// Topics that the application reads do not exist.
    MissingSourceTopics,
    /// Some topics do not have the partition counts that the topology requires.
    IncorrectlyPartitionedTopics,
    /// The brokers have not created all internal topics yet.
    MissingInternalTopics,
    /// A member has asked the whole application to shut down.
    ShutdownApplication,
    /// The next assignment is delayed until more members join or the assignment interval elapses.
    AssignmentDelayed,
    /// The member lacks client tags that the group requires.
    MissingClientTags,
    /// A status code from a newer version of Kafka.
    Unknown(i8),
}

impl StreamsStatus {
    pub(super) fn from_code(code: i8) -> Self {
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
    /// The member's identity, with an epoch that is valid for committing these tasks.
    pub metadata: GroupMetadata,
    /// The tasks assigned to the member.
    pub tasks: StreamsTasks,
    /// The group's statuses, each with the coordinator's detail message.
    pub statuses: Vec<(StreamsStatus, String)>,
    /// One entry for each member that has an endpoint, listing its partitions.
    pub endpoints: Vec<EndpointToPartitions>,
    /// Time until the next heartbeat.
    pub heartbeat_interval: Duration,
    /// The interval at which the coordinator expects updated [`TaskOffsets`].
    pub task_offset_interval: Duration,
}

impl StreamsGroupView {
    /// Returns the coordinator's detail message for a status, or `None` if the group does not have
    /// that status.
    pub fn status(&self, requested: StreamsStatus) -> Option<&str> {
        let found = self.statuses.iter().find(|(status, _)| *status == requested);
        found.map(|(_, detail)| detail.as_str())
    }
}
