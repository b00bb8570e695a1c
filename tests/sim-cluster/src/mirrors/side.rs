//! One of the two clusters. The invariants of a single cluster also hold for mirrored partitions,
//! except while a mirror truncates them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use ottla_mirror::state::{MirrorPartition, Notice, Phase, Rejection, Status, Stored as _};
use ottla_wire::{TopicIdPartition, TopicPartition};

use super::logs::Log;
use crate::cluster::Cluster;
use crate::faults::FaultInjector;
use crate::invariants::Invariants;
use crate::scenario::Scenario;
use crate::{Violation, coverage, trace};

pub(super) struct Side {
    pub cluster: Cluster,
    pub faults: FaultInjector,
    invariants: Invariants,
    /// The newest state of each partition that is or was mirrored, and its metadata offset.
    mirrored: BTreeMap<TopicPartition, MirrorPartition>,
    metadata_offset: i64,
}

impl Side {
    pub fn new(
        scenario: &Arc<Scenario>,
        trimmed_topics: BTreeSet<String>,
        cluster: Cluster,
        seed: u64,
    ) -> Self {
        let mut invariants = Invariants::new(scenario);
        invariants.expect_deletions(trimmed_topics);
        if scenario.permits_loss {
            invariants.permit_loss();
        }
        let faults = FaultInjector::new(Arc::clone(scenario), seed);
        Self { cluster, faults, invariants, mirrored: BTreeMap::new(), metadata_offset: -1 }
    }

    pub fn check(&mut self) -> Result<(), Violation> {
        self.invariants.check(&self.cluster.running())
    }

    pub fn check_consistency(&mut self) -> Result<(), Violation> {
        self.invariants.check_consistency(&self.cluster.running())
    }

    pub fn recovered(&self) -> Result<(), String> {
        self.cluster.healthy()?;
        self.invariants.recovered(&self.cluster.running())
    }

    /// Reports the changes of mirrored partitions to the trace, the counters and the invariants.
    pub fn observe_mirrors(&mut self) {
        let Some(image) = self.cluster.image() else { return };
        if image.provenance.offset <= self.metadata_offset {
            return;
        }
        self.metadata_offset = image.provenance.offset;
        for topic in image.topics.iter() {
            for &index in topic.partitions.keys() {
                let id = TopicIdPartition::new(topic.id, index);
                let Some(state) = MirrorPartition::find(&image, id) else { continue };
                let partition = TopicPartition::new(&*topic.name, index);
                let before = self.mirrored.insert(partition.clone(), state.clone());
                if before.as_ref() != Some(&state) {
                    trace::event(format_args!("{partition}: {state:?}"));
                    let before = before.unwrap_or_default();
                    count_branches(&before, &state);
                    self.invariants.observe_mirror(id, &before, &state);
                }
            }
        }
    }

    /// Returns the state of each mirrored partition of the topic, in order.
    pub fn states(&self, topic: &str) -> Vec<MirrorPartition> {
        let own = self.mirrored.iter().filter(|(partition, _)| *partition.topic == *topic);
        own.map(|(_, state)| state.clone()).collect()
    }

    /// Returns true if a mirror has rejected the topic, and does not try again by itself.
    pub fn awaits_start(&self, topic: &str) -> bool {
        let Some(image) = self.cluster.image() else { return false };
        Rejection::all(&image)
            .iter()
            .any(|(key, it)| key.ends_with(topic) && it.status == Status::Paused)
    }

    pub fn partition_count(&self, topic: &str) -> Option<usize> {
        Some(self.cluster.image()?.topics.by_name(topic)?.partitions.len())
    }

    /// Returns the logs of each partition's replicas, once they have equal offsets and no open
    /// transaction.
    pub fn settled_logs(&self, topic: &str) -> Result<Vec<Vec<Log>>> {
        let nodes = self.cluster.running();
        self.invariants.settled(&nodes, topic).map_err(anyhow::Error::msg)?;
        let count = self.partition_count(topic).context("the topic does not exist")?;
        let mut logs = vec![Vec::new(); count];
        for node in &nodes {
            for (id, replica, status) in node.online_replicas() {
                if **replica.topic() == *topic {
                    logs[id.partition as usize].push(Log::read(node.id, &replica, &status)?);
                }
            }
        }
        Ok(logs)
    }
}

fn count_branches(before: &MirrorPartition, after: &MirrorPartition) {
    if before.failure.is_none() && after.failure.is_some() {
        coverage::hit("mirror fails");
    }
    match (before.phase, after.phase) {
        (Phase::Aligning(_), Phase::Truncating { .. }) => coverage::hit("way back truncates"),
        (Phase::Mirroring, Phase::Truncating { .. }) => {
            coverage::hit("mirror follows an unclean election");
        }
        (Phase::Aligning(_) | Phase::Truncating { .. }, Phase::Stopping { .. }) => {
            coverage::hit("stop during a truncation");
        }
        _ => {}
    }
    for notice in after.notices.iter().filter(|notice| !before.notices.contains(notice)) {
        coverage::hit(match notice {
            Notice::Missed { .. } => "deletion passes the mirror",
            Notice::Compacted { .. } => "compaction passes the mirror",
            Notice::SetAside { .. } => "records set aside",
            Notice::Aborted { .. } => "stop aborts a transaction",
        });
    }
}
