//! Chooses the topics and the clients that use them.

use ottla_sim_support::SimRng;

use super::{Choices, Focus, choose_settings, index_below};
use crate::scenario::{ClusterSpec, GroupProtocol, ProducerMode, TopicSpec, WorkloadSpec};

const COMMON: Choices = &[("internal.segment.bytes", &["2048", "4096", "8192", "1000000"])];
const COMPACTED: Choices =
    &[("cleanup.policy", &["compact"]), ("min.cleanable.dirty.ratio", &["0", "0.1", "0.5"])];
const RETENTION: Choices = &[("retention.bytes", &["4096", "8192"])];
const TIERED: Choices =
    &[("remote.storage.enable", &["true"]), ("local.retention.bytes", &["1", "4096", "-2"])];
const DISKLESS: Choices = &[("ottla.diskless.enable", &["true"])];
const THROTTLED: Choices = &[
    ("follower.replication.throttled.replicas", &["*"]),
    ("leader.replication.throttled.replicas", &["*"]),
];

pub(super) fn generate(rng: &SimRng, cluster: &ClusterSpec, is_throttled: bool) -> Vec<TopicSpec> {
    (0..rng.pick(&[1, 1, 2, 2, 3])).map(|index| topic(rng, cluster, index, is_throttled)).collect()
}

fn topic(rng: &SimRng, cluster: &ClusterSpec, index: usize, is_throttled: bool) -> TopicSpec {
    let is_diskless = cluster.has_bucket && rng.one_in(2);
    let is_tiered = cluster.has_bucket && rng.one_in(2);
    let is_compacted = !is_tiered && rng.one_in(3);
    let has_retention = !is_compacted && rng.one_in(6);
    // Lossy faults are allowed only if all topics tolerate them, so the topics share this setting.
    let min_insync_replicas = cluster.internal_min_insync_replicas;
    let replication_factor = if is_diskless {
        rng.pick(&[1, 1, 2, 3])
    } else {
        rng.pick(&[1, 2, 3, 3]).max(min_insync_replicas)
    };
    let mut configs = vec![("min.insync.replicas", min_insync_replicas.to_string())];
    for (is_enabled, choices) in [
        (true, COMMON),
        (is_compacted, COMPACTED),
        (has_retention, RETENTION),
        (is_tiered, TIERED),
        (is_diskless, DISKLESS),
        (is_throttled, THROTTLED),
    ] {
        if is_enabled {
            configs.extend(choose_settings(rng, choices));
        }
    }
    TopicSpec {
        name: format!("topic{index}"),
        partitions: rng.pick(&[1, 1, 1, 2, 2, 4]),
        replication_factor: replication_factor.min(cluster.brokers().count() as i16),
        min_insync_replicas,
        is_compacted,
        has_retention,
        configs,
    }
}

pub(super) fn workloads(
    rng: &SimRng,
    topics: &[TopicSpec],
    permits_loss: bool,
    focus: Focus,
) -> Vec<WorkloadSpec> {
    use ProducerMode::{Idempotent, LeaderOnly, Plain};
    let topic = || index_below(rng, topics.len());
    let protocol = || rng.pick(&[GroupProtocol::Classic, GroupProtocol::Consumer]);
    let members = || rng.pick(&[1, 2, 2, 3]);
    let mut workloads = Vec::new();
    // As in Kafka, a transaction stays open forever if its marker or its state is lost.
    let has_transactions = !permits_loss && rng.one_in(3);
    if has_transactions {
        workloads.push(WorkloadSpec::Transactions { topics: (0..topics.len()).collect() });
    }
    for topic in 0..topics.len() {
        let diverges = focus == Focus::Failovers;
        if diverges {
            workloads.push(WorkloadSpec::Producer { topic, mode: LeaderOnly });
        }
        if !(has_transactions || diverges) || rng.one_in(2) {
            let mode =
                rng.pick(&[Idempotent, Idempotent, Idempotent, Idempotent, Plain, LeaderOnly]);
            workloads.push(WorkloadSpec::Producer { topic, mode });
        }
    }
    if focus == Focus::Limits && rng.one_in(2) {
        workloads.push(WorkloadSpec::FailingJob { topic: topic() });
    }
    if rng.one_in(2) {
        workloads.push(WorkloadSpec::Consumer { topic: topic(), reads_committed: rng.one_in(2) });
    }
    if rng.one_in(4) {
        workloads.push(WorkloadSpec::Group {
            topic: topic(),
            protocol: protocol(),
            members: members(),
        });
    }
    if rng.one_in(6) {
        workloads.push(WorkloadSpec::ShareGroup { topic: topic(), members: members() });
    }
    if !permits_loss && topics.len() > 1 && rng.one_in(6) {
        workloads.push(WorkloadSpec::Copier { from: 0, to: 1, protocol: protocol() });
    }
    workloads
}
