//! Updates leaders and ISRs when a broker's availability changes, and runs the periodic leader
//! elections.

use ottla_ids::NodeId;
use ottla_metadata::config::broker::{
    LEADER_IMBALANCE_CHECK_INTERVAL_SECONDS, UNCLEAN_LEADER_ELECTION_INTERVAL_MS,
};
use ottla_metadata::config::topic;
use ottla_metadata::config::{TopicSetting, resolve};
use ottla_metadata::version::ELR_VERSION;
use ottla_metadata::{NO_LEADER, PartitionImage, TopicImage};
use ottla_state_machine::{Decision, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::MetadataRecord;
use ottla_wire::{TopicIdPartition, Uuid};

use super::change::{Election, PartitionChange};
use crate::controller::{Controller, SoftStateUpdate};

/// Limits on the elections performed and the partitions examined in one step. The next step resumes
/// immediately.
const ELECTIONS_PER_STEP_MAX: usize = 1_000;
pub(super) const SCANNED_PER_STEP_MAX: usize = 5_000;

/// When a partition scan, or its next step, is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScanDue {
    pub(crate) at: MonotonicMillis,
    /// The last partition of the previous step, or `None` at the start of a scan.
    after: Option<TopicIdPartition>,
}

impl ScanDue {
    pub(crate) fn first(at: MonotonicMillis) -> Self {
        Self { at, after: None }
    }
}

/// The topic settings that affect leader election.
#[derive(Clone, Copy, Debug)]
pub(super) struct ElectionRules {
    /// `min.insync.replicas`, capped at the replication factor.
    min_isr: usize,
    /// `unclean.leader.election.enable`.
    allows_unclean: bool,
}

/// Caches the most recent topic and its rules while iterating over partitions grouped by topic.
#[derive(Clone, Copy, Default)]
struct TopicCache<'a>(Option<(&'a TopicImage, ElectionRules)>);

impl<'a> TopicCache<'a> {
    fn get(
        &mut self,
        controller: &'a Controller,
        topic: Uuid,
    ) -> Option<(&'a TopicImage, ElectionRules)> {
        if self.0.is_none_or(|(last, _)| last.id != topic) {
            let topic: &TopicImage = controller.image.topics.by_id(topic)?;
            self.0 = Some((topic, controller.election_rules(topic)));
        }
        self.0
    }
}

/// A change in a broker's availability. One field holds the broker ID, and the other two are -1.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BrokerChange {
    /// A broker that may no longer lead and leaves every ISR.
    pub leaving: NodeId,
    /// A broker that may lead, although the image still shows it as fenced.
    pub joining: NodeId,
    /// A broker that may have lost records and leaves every ISR and ELR.
    pub unclean: NodeId,
}

impl BrokerChange {
    pub const NONE: Self = Self { leaving: NO_LEADER, joining: NO_LEADER, unclean: NO_LEADER };

    pub fn leaving(broker: NodeId) -> Self {
        Self { leaving: broker, ..Self::NONE }
    }
}

impl Controller {
    /// Returns the partition changes that result from a broker change.
    pub(crate) fn partition_changes(
        &self,
        changed: BrokerChange,
        partitions: impl Iterator<Item = TopicIdPartition>,
    ) -> Vec<MetadataRecord> {
        self.partition_changes_iter(changed, partitions).collect()
    }

    /// Like `follow`, but computes the changes lazily.
    pub(crate) fn partition_changes_iter(
        &self,
        changed: BrokerChange,
        partitions: impl Iterator<Item = TopicIdPartition>,
    ) -> impl Iterator<Item = MetadataRecord> {
        let mut last = TopicCache::default();
        partitions.filter_map(move |key| {
            let (topic, rules) = last.get(self, key.topic_id)?;
            let change = self.change_after(changed, rules, key, topic.partition(key.partition)?);
            change.build().map(MetadataRecord::PartitionChange)
        })
    }

    /// Prepares the partition change that results from a broker change.
    pub(super) fn change_after<'a>(
        &'a self,
        changed: BrokerChange,
        rules: ElectionRules,
        key: TopicIdPartition,
        partition: &'a PartitionImage,
    ) -> PartitionChange<'a> {
        // A stalled broker is elected only as a last resort.
        let is_passed_over = move |replica: NodeId| {
            let is_better = |other: NodeId| other != changed.unclean && !self.is_stalled(other);
            self.is_stalled(replica)
                && replica != partition.leader
                && self.image.successors(partition, changed.leaving).any(is_better)
        };
        let may_lead = move |replica: NodeId| {
            replica != changed.leaving
                && replica != changed.unclean
                && (replica == changed.joining || self.is_active(replica))
                && !is_passed_over(replica)
        };
        let mut change = self.change_with_min_isr(rules.min_isr, key, partition, may_lead);
        if rules.allows_unclean {
            change.election = Election::Unclean;
        }
        if changed.unclean != NO_LEADER {
            change.unclean_shutdown = Some(changed.unclean);
        }
        change.isr.retain(|id| *id != changed.leaving && *id != changed.unclean);
        change
    }

    /// Returns true if a broker is registered, unfenced and not in controlled shutdown.
    pub(crate) fn is_active(&self, broker: NodeId) -> bool {
        self.image.broker(broker).is_some_and(|broker| broker.is_active())
    }

    /// Returns true if eligible leader replicas are enabled (KIP-966).
    pub(crate) fn elr_enabled(&self) -> bool {
        self.image.feature_level(ELR_VERSION) > 0
    }

    pub(super) fn election_rules(&self, topic: &TopicImage) -> ElectionRules {
        let allows_unclean = self.unclean_election_enabled(&topic.name);
        ElectionRules { min_isr: self.effective_min_isr(topic), allows_unclean }
    }

    /// Returns a topic's `min.insync.replicas`, capped at its replication factor.
    pub(crate) fn effective_min_isr(&self, topic: &TopicImage) -> usize {
        let requested =
            self.topic_value(topic::MIN_INSYNC_REPLICAS, &topic.name).parse().unwrap_or(1);
        let replicas = topic.partition(0).map_or(1, |partition| partition.replicas.len());
        replicas.min(requested)
    }

    /// Returns a topic's `unclean.leader.election.enable`.
    pub(crate) fn unclean_election_enabled(&self, topic: &str) -> bool {
        self.topic_value(topic::UNCLEAN_LEADER_ELECTION_ENABLE, topic).eq_ignore_ascii_case("true")
    }

    fn topic_value<T>(&self, setting: TopicSetting<T>, topic: &str) -> String {
        let own = self.image.configs.topic(topic).map(AsRef::as_ref);
        resolve::topic_value(setting.entry(), own, self.layers())
    }

    /// Runs preferred leader elections every `leader.imbalance.check.interval.seconds`.
    pub(crate) fn balance_leaders(&self, now: MonotonicMillis) -> Decision<Self> {
        let Some(due) = self.balance_due.filter(|due| due.at <= now) else {
            return Decision::nothing();
        };
        let partitions = self.index.imbalanced(due.after);
        let change = |key: TopicIdPartition, rules: ElectionRules, partition| {
            Some(self.election(Election::Preferred, key, rules, partition))
        };
        let (records, next) = self.change_where(partitions, change, now);
        let next = next.unwrap_or_else(|| ScanDue::first(now + self.balance_interval_ms()));
        Decision {
            records,
            touches: vec![SoftStateUpdate::BalanceDue(next)],
            ..Decision::nothing()
        }
    }

    /// Runs unclean leader elections for topics that allow them, every
    /// `unclean.leader.election.interval.ms`.
    pub(crate) fn elect_unclean_leaders(&self, now: MonotonicMillis) -> Decision<Self> {
        let Some(due) = self.unclean_election_due.filter(|due| due.at <= now) else {
            return Decision::nothing();
        };
        let change = |key: TopicIdPartition, rules: ElectionRules, partition| {
            rules.allows_unclean.then(|| self.election(Election::Unclean, key, rules, partition))
        };
        let (records, next) = self.change_where(self.index.leaderless(due.after), change, now);
        let next =
            next.unwrap_or_else(|| ScanDue::first(now + self.unclean_election_interval_ms()));
        Decision {
            records,
            touches: vec![SoftStateUpdate::UncleanElectionDue(next)],
            ..Decision::nothing()
        }
    }

    /// Runs the next step of the elections started by [`Controller::elect_missing`].
    pub(crate) fn elect_missing_leaders(&self, now: MonotonicMillis) -> Decision<Self> {
        let after = self.missing_leaders_due.and_then(|due| due.after);
        let (records, next) = self.elect_missing(BrokerChange::NONE, after, now);
        Decision {
            records,
            touches: vec![SoftStateUpdate::MissingLeadersDue(next)],
            ..Decision::nothing()
        }
    }

    /// Runs one step of elections for leaderless partitions, resuming past `after`. Also returns
    /// when the next step is due, unless the scan is complete.
    pub(crate) fn elect_missing(
        &self,
        changed: BrokerChange,
        after: Option<TopicIdPartition>,
        now: MonotonicMillis,
    ) -> (Vec<MetadataRecord>, Option<ScanDue>) {
        let change = |key: TopicIdPartition, rules: ElectionRules, partition| {
            Some(self.change_after(changed, rules, key, partition))
        };
        self.change_where(self.index.leaderless(after), change, now)
    }

    fn election<'a>(
        &'a self,
        election: Election,
        key: TopicIdPartition,
        rules: ElectionRules,
        partition: &'a PartitionImage,
    ) -> PartitionChange<'a> {
        let is_active = |id| self.is_active(id);
        let mut change = self.change_with_min_isr(rules.min_isr, key, partition, is_active);
        change.election = election;
        change
    }

    /// Runs one step of a partition scan and builds the changes that `change` returns. Also returns
    /// when the next step is due, unless the scan is complete.
    fn change_where<'a>(
        &'a self,
        partitions: impl Iterator<Item = TopicIdPartition>,
        change: impl Fn(
            TopicIdPartition,
            ElectionRules,
            &'a PartitionImage,
        ) -> Option<PartitionChange<'a>>,
        now: MonotonicMillis,
    ) -> (Vec<MetadataRecord>, Option<ScanDue>) {
        let mut records = Vec::new();
        let mut last = TopicCache::default();
        let mut elect = |key: TopicIdPartition| {
            let (topic, rules) = last.get(self, key.topic_id)?;
            let change = change(key, rules, topic.partition(key.partition)?)?;
            change.build().map(MetadataRecord::PartitionChange)
        };
        for (scanned, key) in (1..).zip(partitions) {
            records.extend(elect(key));
            if records.len() >= ELECTIONS_PER_STEP_MAX || scanned >= SCANNED_PER_STEP_MAX {
                return (records, Some(ScanDue { at: now, after: Some(key) }));
            }
        }
        (records, None)
    }

    pub(crate) fn balance_interval_ms(&self) -> Millis {
        self.settings.server.long(LEADER_IMBALANCE_CHECK_INTERVAL_SECONDS).saturating_mul(1_000)
    }

    pub(crate) fn unclean_election_interval_ms(&self) -> Millis {
        self.settings.server.long(UNCLEAN_LEADER_ELECTION_INTERVAL_MS)
    }
}
