//! Biases some seeds toward situations that independent random choices would rarely produce.

use ottla_sim_support::SimRng;

use crate::scenario::{ClusterSpec, TopicSpec};

/// The part of the system on which a seed concentrates.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Focus {
    None,
    /// The leader of one busy partition changes in quick succession, so that its logs diverge.
    Failovers,
    /// Brokers crash and lose unsynced data just when their files change.
    Crashes,
    /// A cluster with default settings loses one machine or disk at a time.
    Machines,
    /// Large records meet small volumes, small limits and quotas.
    Limits,
    /// Compacted logs lose their tails, to unclean elections or to power failures.
    Compaction,
}

impl Focus {
    /// The multiples of five are self-managed clusters.
    pub fn of(seed: u64) -> Self {
        match seed % 10 {
            1 | 6 => Self::Failovers,
            2 => Self::Crashes,
            7 => Self::Machines,
            3 => Self::Limits,
            4 => Self::Compaction,
            _ => Self::None,
        }
    }

    pub fn suits_cluster(self, cluster: &ClusterSpec) -> bool {
        let is_small = cluster.nodes.len() <= 4;
        let is_replicated = is_small && cluster.brokers().count() > 1;
        match self {
            Self::None => true,
            // The quorum has to stay available while the brokers take turns.
            Self::Failovers => is_replicated && cluster.brokers().all(|node| !node.is_controller),
            // Otherwise, no unsynced data could be lost.
            Self::Crashes => {
                is_replicated && !cluster.always_syncs() && cluster.internal_min_insync_replicas > 1
            }
            Self::Machines => cluster.durability.is_none() && cluster.machines <= 3,
            Self::Limits => is_small,
            Self::Compaction => Self::Failovers.suits_cluster(cluster) && !cluster.always_syncs(),
        }
    }

    pub fn suits_topics(self, topics: &[TopicSpec]) -> bool {
        let is_busy_and_replicated = |topic: &TopicSpec| {
            topic.partitions == 1
                && topic.replication_factor > 1
                && matches!(topic.setting("internal.segment.bytes"), Some("2048" | "4096"))
        };
        match self {
            Self::None | Self::Machines | Self::Limits => true,
            Self::Failovers | Self::Crashes => topics.iter().all(is_busy_and_replicated),
            Self::Compaction => topics.iter().all(|topic| {
                // The bucket would restore the tail of a diskless log.
                is_busy_and_replicated(topic)
                    && topic.is_compacted
                    && !topic.enables("ottla.diskless.enable")
            }),
        }
    }

    pub fn permits_loss(self, rng: &SimRng, topics: &[TopicSpec]) -> bool {
        // Diskless topics are still checked for loss in such runs.
        let has_diskless = topics.iter().any(|topic| topic.enables("ottla.diskless.enable"));
        match self {
            Self::None => rng.one_in(if has_diskless { 3 } else { 16 }),
            Self::Failovers => rng.one_in(3),
            Self::Crashes | Self::Machines | Self::Limits => false,
            // A leader that commits alone can compact records that no other replica has.
            Self::Compaction => topics.iter().all(|topic| topic.min_insync_replicas == 1),
        }
    }

    pub fn write_pause_max_ms(self) -> u64 {
        match self {
            Self::None | Self::Limits => 600,
            Self::Failovers | Self::Crashes | Self::Machines | Self::Compaction => 200,
        }
    }
}
