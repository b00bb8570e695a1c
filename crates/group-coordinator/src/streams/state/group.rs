//! State specific to streams groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use ottla_time::MonotonicMillis;

use crate::modern::ModernGroup;
use crate::streams::tasks::TaskId;
use crate::streams::topology::{ConfiguredTopology, Topology};

/// Streams group state, as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StreamsGroupState {
    /// No members; offsets may remain.
    Empty,
    /// Some of the topology's topics are missing or incorrectly partitioned.
    NotReady,
    /// The group has a newer epoch than its target assignment.
    Assigning,
    /// A member has not reached its target assignment.
    Reconciling,
    /// Every member has its target assignment.
    Stable,
}

impl StreamsGroupState {
    /// Returns the state name used in responses.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::NotReady => "NotReady",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

/// The members that hold a standby or warm-up copy of each task.
pub(super) type Holders = OrdMap<TaskId, BTreeSet<Arc<str>>>;

pub(crate) type StreamsGroup = ModernGroup<Streams>;

/// Hard state specific to streams groups.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Streams {
    /// The epoch of the topology whose topics were validated, or -1 if there is none.
    pub(in crate::streams) validated_topology: i32,
    /// The assignment settings at the last group epoch bump.
    pub(in crate::streams) assignment_configs: BTreeMap<String, String>,
    /// The topology epochs whose descriptions another broker's plugin stored and rejected,
    /// respectively, or -1 for none.
    pub(in crate::streams) described_topologies: (i32, i32),
    pub(in crate::streams) topology: Option<Arc<Topology>>,
    /// Owner of each active task, including tasks pending revocation.
    pub(super) owners: OrdMap<TaskId, Arc<str>>,
    pub(super) standbys: Holders,
    pub(super) warmups: Holders,
}

impl Default for Streams {
    fn default() -> Self {
        Self {
            validated_topology: -1,
            assignment_configs: BTreeMap::new(),
            described_topologies: (-1, -1),
            topology: None,
            owners: OrdMap::new(),
            standbys: Holders::new(),
            warmups: Holders::new(),
        }
    }
}

/// Soft state specific to streams groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct StreamsSoftState {
    pub(in crate::streams) configured: Option<Arc<ConfiguredTopology>>,
    /// When internal topics were first found to be missing.
    pub(in crate::streams) missing_since: Option<MonotonicMillis>,
    pub(in crate::streams) task_offsets: OrdMap<String, Arc<TaskOffsets>>,
    /// Member that has asked all others to shut down.
    pub(in crate::streams) shutdown_by: Option<String>,
    /// Incremented whenever the mapping of endpoints to partitions changes.
    pub(in crate::streams) endpoint_epoch: i32,
}

/// The offsets of a member's local state and the end offsets of its changelogs.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::streams) struct TaskOffsets {
    pub(in crate::streams) offsets: BTreeMap<TaskId, i64>,
    pub(in crate::streams) end_offsets: BTreeMap<TaskId, i64>,
}

impl StreamsGroup {
    pub(crate) fn state(&self) -> StreamsGroupState {
        let topology = self.details.topology.as_ref().map(|topology| topology.epoch);
        if self.members.is_empty() {
            StreamsGroupState::Empty
        } else if topology != Some(self.details.validated_topology) {
            StreamsGroupState::NotReady
        } else if self.is_assigning() {
            StreamsGroupState::Assigning
        } else if self.is_reconciled() {
            StreamsGroupState::Stable
        } else {
            StreamsGroupState::Reconciling
        }
    }

    /// Returns the topics whose offsets members use.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<&str> {
        let mut topics = self.details.topology.as_ref().map(|it| it.topics()).unwrap_or_default();
        topics.retain(|topic| self.is_subscribed_to(topic));
        topics
    }

    /// Returns true if members use the offsets for `topic`.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        let topology = self.details.topology.as_ref().filter(|_| !self.is_empty());
        topology.is_some_and(|topology| topology.reader_of(topic).is_some())
    }

    /// Returns the task that reads a partition.
    pub(crate) fn task_of(&self, topic: &str, partition: i32) -> Option<TaskId> {
        let subtopology = self.details.topology.as_ref()?.reader_of(topic)?;
        Some(TaskId { subtopology: Arc::from(subtopology), partition })
    }

    /// Returns the process that owns an active task, even if the task is pending revocation.
    pub(in crate::streams) fn owner_process(&self, task: &TaskId) -> Option<&str> {
        Some(&self.member(self.details.owners.get(task)?)?.details.process_id)
    }

    /// Returns true if a member of the process has the task as a standby.
    pub(in crate::streams) fn has_standby_on(&self, process_id: &str, task: &TaskId) -> bool {
        self.is_held_on(&self.details.standbys, process_id, task)
    }

    /// Returns true if a member of the process has the task as a warm-up.
    pub(in crate::streams) fn has_warmup_on(&self, process_id: &str, task: &TaskId) -> bool {
        self.is_held_on(&self.details.warmups, process_id, task)
    }

    fn is_held_on(&self, holders: &Holders, process_id: &str, task: &TaskId) -> bool {
        holders.get(task).into_iter().flatten().any(|member_id| {
            self.member(member_id).is_some_and(|member| member.details.process_id == process_id)
        })
    }

    /// Returns each member's active tasks, including tasks pending revocation.
    #[cfg(test)]
    pub(crate) fn holdings(&self) -> BTreeMap<&str, BTreeSet<(String, i32)>> {
        let members = self.members.iter().map(|(id, member)| {
            let tasks = member.assigned.active.keys().chain(member.revoking.active.keys());
            let names = tasks.map(|task| (task.subtopology.to_string(), task.partition));
            (id.as_str(), names.collect())
        });
        members.collect()
    }
}
