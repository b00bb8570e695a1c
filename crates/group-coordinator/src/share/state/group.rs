//! The state of a share group: its members, target assignment and assignable partitions.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use ottla_state_machine::Millis;
use ottla_time::MonotonicMillis;

use super::member::Member;
use super::soft_state::SoftState;
use super::state_partitions::StatePartitions;
use crate::consumer::Assignment;

/// Share group state, as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
    /// No members.
    Empty,
    /// The group has members. They always move directly to their target assignment.
    Stable,
}

impl State {
    /// Returns the state name used in responses.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Stable => "Stable",
        }
    }
}

/// A share group with its hard and soft state.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(PartialEq))]
pub(crate) struct ShareGroup {
    pub(crate) id: String,
    pub(in crate::share) epoch: i32,
    /// Hash of the subscribed topics at the last group epoch.
    pub(in crate::share) metadata_hash: i64,
    pub(in crate::share) target_epoch: i32,
    /// Wall-clock time at which the target assignment was computed, or zero if it is unknown or
    /// there is none.
    pub(in crate::share) target_since: Millis,
    pub(in crate::share) target: OrdMap<String, Arc<Assignment>>,
    pub(in crate::share) members: OrdMap<String, Arc<Member>>,
    /// `None` if the group has never had share partition state.
    pub(in crate::share) state_partitions: Option<Arc<StatePartitions>>,
    pub(in crate::share) soft: SoftState,
}

impl ShareGroup {
    pub(crate) fn new(id: String) -> Self {
        Self {
            id,
            epoch: 1,
            metadata_hash: 0,
            target_epoch: 1,
            target_since: 0,
            target: OrdMap::new(),
            members: OrdMap::new(),
            state_partitions: None,
            soft: SoftState::default(),
        }
    }

    pub(crate) fn state(&self) -> State {
        if self.is_empty() { State::Empty } else { State::Stable }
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

    /// Returns a copy of the group without its soft state.
    #[cfg(test)]
    pub(crate) fn hard_state(&self) -> Self {
        Self { soft: SoftState::default(), ..self.clone() }
    }

    /// Returns the topics that at least one member subscribes to.
    pub(in crate::share) fn subscribed_topics(&self) -> BTreeSet<&str> {
        let topics = self.members.values().flat_map(|member| &member.topics);
        topics.map(String::as_str).collect()
    }

    /// Returns true if all members subscribe to the same topics.
    pub(in crate::share) fn is_homogeneous(&self) -> bool {
        let mut topics = self.members.values().map(|member| &member.topics);
        topics.next().is_none_or(|first| topics.all(|topics| topics == first))
    }
}
