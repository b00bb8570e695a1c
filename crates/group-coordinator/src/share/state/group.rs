//! State specific to share groups.

use std::sync::Arc;

use imbl::OrdMap;
use ottla_time::MonotonicMillis;
use ottla_wire::Uuid;

use super::state_partitions::StatePartitions;
use crate::modern::{GroupEpoch, ModernGroup};

/// Share group state, as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ShareGroupState {
    /// No members.
    Empty,
    /// The group has members. They always move directly to their target assignment.
    Stable,
}

impl ShareGroupState {
    /// Returns the state name used in responses.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Stable => "Stable",
        }
    }
}

pub(crate) type ShareGroup = ModernGroup<Share>;

/// Hard state specific to share groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Share {
    /// `None` if the group has never had share partition state.
    pub(in crate::share) state_partitions: Option<Arc<StatePartitions>>,
}

/// Soft state specific to share groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ShareSoftState {
    /// The last initialization attempt for each topic, until its result arrives.
    pub(in crate::share) attempts: OrdMap<Uuid, Attempt>,
}

/// An attempt to initialize a topic's partitions.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::share) struct Attempt {
    pub(in crate::share) started_at: MonotonicMillis,
    /// The state epoch of the request, which was the group epoch.
    pub(in crate::share) epoch: GroupEpoch,
}

impl ShareGroup {
    pub(crate) fn state(&self) -> ShareGroupState {
        if self.is_empty() { ShareGroupState::Empty } else { ShareGroupState::Stable }
    }

    /// Returns true if all members subscribe to the same topics.
    pub(in crate::share) fn is_homogeneous(&self) -> bool {
        let mut topics = self.members.values().map(|member| &member.details.topics);
        topics.next().is_none_or(|first| topics.all(|topics| topics == first))
    }
}
