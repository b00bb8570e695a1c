//! The input to the server-side assignors, and the selection of an assignor by name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_wire::Uuid;

use super::{mixed, range, uniform};
use crate::modern::Assignment;

/// A member with its subscription and previous target assignment.
#[derive(Clone, Debug)]
pub(crate) struct Subscriber {
    pub(crate) instance_id: Option<String>,
    /// Subscribed topics that exist.
    pub(crate) topics: Arc<BTreeSet<Uuid>>,
    pub(crate) current: Arc<Assignment>,
}

/// A group's members and topics.
#[derive(Clone, Debug)]
pub(crate) struct GroupSpec {
    pub(crate) members: BTreeMap<String, Subscriber>,
    /// Each topic's partition count.
    pub(crate) partitions: BTreeMap<Uuid, i32>,
    /// Set if all members subscribe to the same topics.
    pub(crate) is_homogeneous: bool,
}

/// A server-side assignor that can be listed in `group.consumer.assignors`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    Uniform,
    Range,
}

impl Assignor {
    /// Looks up an assignor by its name or by its Apache Kafka class name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        const PACKAGE: &str = "org.apache.kafka.coordinator.group.assignor.";
        match name.strip_prefix(PACKAGE).unwrap_or(name) {
            "uniform" | "UniformAssignor" => Some(Self::Uniform),
            "range" | "RangeAssignor" => Some(Self::Range),
            _ => None,
        }
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Computes each member's target assignment.
    pub(crate) fn assign(self, spec: &GroupSpec) -> BTreeMap<String, Assignment> {
        match self {
            Self::Range => range::assign(spec),
            Self::Uniform if spec.is_homogeneous => uniform::assign(spec),
            Self::Uniform => mixed::assign(spec),
        }
    }
}

impl GroupSpec {
    pub(super) fn partition_count(&self, topic: &Uuid) -> i32 {
        self.partitions.get(topic).copied().unwrap_or(0)
    }
}
