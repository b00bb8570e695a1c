//! The state of a streams group: its topology, members, target assignment and current assignment.
//!
//! Hard state comes from records and is changed only by [`StreamsGroup::apply`]. [`SoftState`] may
//! be lost on restart. Everything is held in persistent maps, so a decision can work on a cheap
//! copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use ottla_state_machine::Millis;
use ottla_time::MonotonicMillis;

use super::member::Member;
use super::soft_state::SoftState;
use crate::streams::tasks::{TaskId, Tasks};
use crate::streams::topology::Topology;

/// Streams group state, as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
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

impl State {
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

/// A streams group with its hard and soft state.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(PartialEq))]
pub(crate) struct StreamsGroup {
    pub(crate) id: String,
    pub(in crate::streams) epoch: i32,
    /// Hash of the topology's topics at the last group epoch.
    pub(in crate::streams) metadata_hash: i64,
    /// The epoch of the topology whose topics were validated, or -1 if there is none.
    pub(in crate::streams) validated_topology: i32,
    /// The assignment settings at the last group epoch bump.
    pub(in crate::streams) assignment_configs: BTreeMap<String, String>,
    /// The topology epochs whose descriptions another broker's plugin stored and rejected,
    /// respectively, or -1 for none.
    pub(in crate::streams) described_topologies: (i32, i32),
    pub(in crate::streams) topology: Option<Arc<Topology>>,
    pub(in crate::streams) target_epoch: i32,
    /// Wall-clock time at which the target assignment was computed, or zero if it is unknown or
    /// there is none.
    pub(in crate::streams) target_since: Millis,
    pub(in crate::streams) target: OrdMap<String, Arc<Tasks>>,
    pub(in crate::streams) members: OrdMap<String, Arc<Member>>,
    /// Member ids by group instance id.
    pub(in crate::streams) static_members: OrdMap<String, String>,
    /// Owner of each active task, including tasks pending revocation.
    pub(super) owners: OrdMap<TaskId, Arc<str>>,
    pub(super) standbys: Holders,
    pub(super) warmups: Holders,
    pub(in crate::streams) soft: SoftState,
}

impl StreamsGroup {
    pub(crate) fn new(id: String) -> Self {
        Self {
            id,
            epoch: 1,
            metadata_hash: 0,
            validated_topology: -1,
            assignment_configs: BTreeMap::new(),
            described_topologies: (-1, -1),
            topology: None,
            target_epoch: 1,
            target_since: 0,
            target: OrdMap::new(),
            members: OrdMap::new(),
            static_members: OrdMap::new(),
            owners: OrdMap::new(),
            standbys: Holders::new(),
            warmups: Holders::new(),
            soft: SoftState::default(),
        }
    }

    pub(crate) fn state(&self) -> State {
        let topology = self.topology.as_ref().map(|topology| topology.epoch);
        if self.members.is_empty() {
            State::Empty
        } else if topology != Some(self.validated_topology) {
            State::NotReady
        } else if self.epoch > self.target_epoch {
            State::Assigning
        } else if self.members.values().all(|member| member.is_reconciled_to(self.target_epoch)) {
            State::Stable
        } else {
            State::Reconciling
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn wake_at(&self) -> Option<MonotonicMillis> {
        self.soft.wake_at()
    }

    pub(crate) fn set_soft(&mut self, soft: SoftState) {
        self.soft = soft;
    }

    /// Returns true if members use the offsets of `topic`.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        let topology = self.topology.as_ref().filter(|_| !self.is_empty());
        topology.is_some_and(|topology| topology.reader_of(topic).is_some())
    }

    pub(in crate::streams) fn member(&self, member_id: &str) -> Option<&Arc<Member>> {
        self.members.get(member_id)
    }

    pub(in crate::streams) fn static_member(&self, instance_id: &str) -> Option<&Arc<Member>> {
        self.member(self.static_members.get(instance_id)?)
    }

    /// Returns a member's target assignment.
    pub(in crate::streams) fn target_of(&self, member_id: &str) -> Arc<Tasks> {
        self.target.get(member_id).cloned().unwrap_or_default()
    }

    /// Returns the process that owns an active task, even if the task is pending revocation.
    pub(in crate::streams) fn owner_process(&self, task: &TaskId) -> Option<&str> {
        Some(&self.member(self.owners.get(task)?)?.process_id)
    }

    /// Returns true if a member of the process has the task as a standby.
    pub(in crate::streams) fn has_standby_on(&self, process_id: &str, task: &TaskId) -> bool {
        self.is_held_on(&self.standbys, process_id, task)
    }

    /// Returns true if a member of the process has the task as a warm-up.
    pub(in crate::streams) fn has_warmup_on(&self, process_id: &str, task: &TaskId) -> bool {
        self.is_held_on(&self.warmups, process_id, task)
    }

    fn is_held_on(&self, holders: &Holders, process_id: &str, task: &TaskId) -> bool {
        holders.get(task).into_iter().flatten().any(|member_id| {
            self.member(member_id).is_some_and(|member| member.process_id == process_id)
        })
    }

    /// Returns each member's process and tasks, including tasks pending revocation.
    #[cfg(test)]
    pub(crate) fn holdings(&self) -> BTreeMap<&str, Holding<'_>> {
        let names = |tasks: Vec<&TaskId>| {
            tasks.into_iter().map(|task| (task.subtopology.to_string(), task.partition)).collect()
        };
        let members = self.members.iter().map(|(id, member)| {
            let assigned = &member.assigned;
            let revoking = &member.revoking;
            let holding = Holding {
                process_id: &member.process_id,
                active: names(assigned.active.keys().chain(revoking.active.keys()).collect()),
                standby: names(assigned.standby.union(&revoking.standby).collect()),
            };
            (id.as_str(), holding)
        });
        members.collect()
    }

    /// Returns a copy of the group without its soft state.
    #[cfg(test)]
    pub(crate) fn hard_state(&self) -> Self {
        Self { soft: SoftState::default(), ..self.clone() }
    }
}

/// Tasks of a member, by subtopology and partition.
#[cfg(test)]
#[derive(Debug)]
pub(crate) struct Holding<'a> {
    pub(crate) process_id: &'a str,
    pub(crate) active: BTreeSet<(String, i32)>,
    pub(crate) standby: BTreeSet<(String, i32)>,
}
