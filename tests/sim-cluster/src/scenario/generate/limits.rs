//! Adds the topic with large records, and the limits that it runs into.

use ottla_sim_support::SimRng;

use super::{Choices, choose_settings};
use crate::scenario::{BULK_TOPIC, ProducerMode, Scenario, TopicSpec, WorkloadSpec};

/// A producer's unacknowledged requests can use up the budget.
const REQUEST_LIMITS: Choices = &[
    ("message.max.bytes", &["32768"]),
    ("queued.max.request.bytes", &["65536", "-1"]),
    ("socket.request.max.bytes", &["65536"]),
];

/// A compaction takes longer than the interval between retention checks.
const CLEANER_THROTTLE: Choices = &[("log.cleaner.io.max.bytes.per.second", &["200000"])];

const SEGMENTS: Choices = &[("internal.segment.bytes", &["65536"])];
const RETENTION: Choices = &[("retention.bytes", &["300000"])];
const COMPACTED: Choices =
    &[("cleanup.policy", &["compact,delete"]), ("min.cleanable.dirty.ratio", &["0"])];

/// Must run after the steps have been chosen, which would otherwise refer to the topic.
pub(super) fn add_bulk_topic(rng: &SimRng, scenario: &mut Scenario) {
    scenario.cluster.settings.extend(choose_settings(rng, REQUEST_LIMITS));
    let fills_volumes = rng.one_in(2);
    let is_compacted = !fills_volumes && rng.one_in(2);
    add(rng, scenario, fills_volumes, is_compacted);
}

/// Adds the topic with both retention and a throttled compaction.
pub(super) fn add_compacted_bulk_topic(rng: &SimRng, scenario: &mut Scenario) {
    add(rng, scenario, false, true);
}

fn add(rng: &SimRng, scenario: &mut Scenario, fills_volumes: bool, is_compacted: bool) {
    let cluster = &mut scenario.cluster;
    let min_insync_replicas = cluster.internal_min_insync_replicas;
    let mut configs = choose_settings(rng, SEGMENTS);
    if fills_volumes {
        // The WAL takes about 400,000 bytes.
        scenario.volume_free_bytes = Some(rng.pick(&[800_000, 1_200_000]));
    } else {
        configs.extend(choose_settings(rng, RETENTION));
    }
    if is_compacted {
        configs.extend(choose_settings(rng, COMPACTED));
        cluster.settings.extend(choose_settings(rng, CLEANER_THROTTLE));
    }
    let topic = scenario.topics.len();
    scenario.topics.push(TopicSpec {
        name: BULK_TOPIC.to_owned(),
        partitions: 1,
        replication_factor: rng.pick(&[2, 3]).min(cluster.brokers().count() as i16),
        min_insync_replicas,
        is_compacted,
        has_retention: true,
        configs,
    });
    scenario.workloads.push(WorkloadSpec::Producer { topic, mode: ProducerMode::Idempotent });
}
