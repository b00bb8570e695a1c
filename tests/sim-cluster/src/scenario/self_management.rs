//! The parts of a scenario in which the cluster forms, balances and heals itself.

use std::time::Duration;

use super::{Step, Target};

/// One in this many seeds has a self-managed cluster.
pub const SELF_MANAGED_SEED_STRIDE: u64 = 5;

/// The replication rate that an operator sets on single brokers. The balancer never uses it.
pub const OPERATOR_RATE: &str = "20001";

/// The nodes start empty with `ottla.auto.format=true`. The initial voters are the seeds.
#[derive(Clone, Debug)]
pub struct SelfManagement {
    pub mode: BalancerMode,
    /// `ottla.balancer.interval.ms`.
    pub interval: Duration,
    /// Starts the first nodes, and injects faults while they form the cluster. Ordered by time.
    pub formation: Vec<Step>,
    /// The time until the faults of the formation are healed.
    pub formation_duration: Duration,
    /// Whether a decommissioned node joins again with empty disks after the faults have ended.
    pub reuses_node_id: bool,
    /// Set if the cluster starts as one node and has no replication settings.
    pub growth: Option<Growth>,
}

/// A cluster whose topics follow its size. The scenario's replication factors and minimums are 1,
/// which is all that such a topic guarantees at every moment. Diskless topics keep that factor.
#[derive(Clone, Copy, Debug)]
pub struct Growth {
    /// Whether a broker is decommissioned once all nodes have joined and the topics have grown.
    pub shrinks_again: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BalancerMode {
    Off,
    Membership,
    Continuous,
}

impl BalancerMode {
    /// Returns the value of `ottla.balancer.mode`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Membership => "membership",
            Self::Continuous => "continuous",
        }
    }
}

/// A change to the set of nodes.
#[derive(Clone, Copy, Debug)]
pub enum MembershipChange {
    /// Starts a node for the first time.
    Join {
        node: i32,
    },
    /// Crashes a node that never returns.
    Die {
        target: Target,
        loses_power: bool,
    },
    Decommission {
        target: Target,
        cancel_after: Option<Duration>,
    },
}
