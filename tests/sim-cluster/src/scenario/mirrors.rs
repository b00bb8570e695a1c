//! The plan of a run with two clusters, between which mirrors move the topics.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::ops::Range;
use std::time::Duration;

use ottla_mirror::command::Action as MirrorOperation;

use super::{Action, Scenario};

/// The nodes of the second cluster have the IDs above this number.
pub const SECOND_CLUSTER_BASE: i32 = 100;

/// Everything that a seed of `--mirrors` decides before the run starts.
#[derive(Clone, Debug)]
pub struct MirrorScenario {
    /// The cluster in which the topics are created, and the cluster to which they move. Both list the
    /// same topics and workloads, and have no steps of their own.
    pub sides: [Scenario; 2],
    /// The settings of every mirror.
    pub settings: Vec<(&'static str, String)>,
    /// One plan for each topic.
    pub migrations: Vec<MigrationPlan>,
    /// The steps and their times, in order.
    pub steps: Vec<(Duration, MirrorStep)>,
}

impl MirrorScenario {
    /// Returns the topics that get a DeleteRecords request on either side. A mirror passes it on.
    pub fn trimmed_topics(&self) -> BTreeSet<String> {
        let actions = self.steps.iter().filter_map(|(_, step)| match step {
            MirrorStep::Local { action, .. } => Some(action),
            _ => None,
        });
        self.sides[0].topics_trimmed_by(actions)
    }
}

/// How an operator moves one topic.
#[derive(Clone, Debug)]
pub struct MigrationPlan {
    /// The workloads that move with the topic.
    pub applications: Range<usize>,
    /// The workload of a group that moves to the second cluster before the topic does.
    pub early_group: usize,
    /// The value of `mirror.unclean.leader.election.enable`.
    pub follows_unclean_elections: bool,
    /// The move to the second cluster, and possibly the way back.
    pub switches: Vec<Switch>,
}

/// How a mirrored topic becomes writable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    /// The applications on the source keep running.
    Stop,
    /// The applications on the source stop first.
    Promote,
    /// The applications on the source stop while the promotion is waiting.
    PromoteUnderLoad,
}

/// `side` is an index into [`MirrorScenario::sides`].
#[derive(Clone, Debug)]
pub enum MirrorStep {
    /// A fault or an operation within one cluster.
    Local { side: usize, action: Action },
    /// Holds back the packets between the clusters, on one in `one_in` links.
    Separate { one_in: u64, duration: Duration },
    /// Applies an operation to the mirror that copies the topic to this side.
    Operate { side: usize, topic: usize, operation: MirrorOperation },
    /// Permits the next stage of a migration: creating the topic, creating a mirror, or a switch.
    /// The remaining stages follow when the faults have ended.
    Advance { topic: usize },
}

/// Shows everything except the steps.
impl Display for MirrorScenario {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        for (side, scenario) in self.sides.iter().enumerate() {
            write!(formatter, "side {side}: {scenario}")?;
        }
        writeln!(formatter, "mirrors: {:?}", self.settings)?;
        self.migrations.iter().try_for_each(|plan| writeln!(formatter, "{plan:?}"))
    }
}
