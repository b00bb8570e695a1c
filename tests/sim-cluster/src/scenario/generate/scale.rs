//! Adds quiet partitions, a log with many segments, slow syncs and a long outage.

use std::time::Duration;

use ottla_sim_support::SimRng;

use super::{Choices, choose_settings};
use crate::scenario::{
    Action, AdminOperation, LongOutage, ProducerMode, QUIET_TOPIC, SEGMENTED_TOPIC, ScalePlan,
    Scenario, SegmentRemoval, Step, TopicSpec, WorkloadSpec,
};

/// By default, records and committed offsets would expire during the outage.
const LONG_RETENTION: Choices =
    &[("log.retention.hours", &["720"]), ("offsets.retention.minutes", &["43200"])];

const SEGMENTED: Choices = &[("segment.ms", &["1"])];

/// Must run after the steps have been chosen, which would otherwise refer to the new topics.
pub(super) fn add(rng: &SimRng, scenario: &mut Scenario) {
    use SegmentRemoval::{DeleteRecords, LowerRetention, RecreateTopic};
    let cluster = &mut scenario.cluster;
    cluster.settings.extend(choose_settings(rng, LONG_RETENTION));
    let quiet = TopicSpec {
        name: QUIET_TOPIC.to_owned(),
        partitions: rng.pick(&[16, 32, 64]),
        replication_factor: cluster.internal_replication_factor,
        min_insync_replicas: cluster.internal_min_insync_replicas,
        is_compacted: false,
        has_retention: false,
        configs: Vec::new(),
    };
    let segmented = TopicSpec {
        name: SEGMENTED_TOPIC.to_owned(),
        partitions: 1,
        has_retention: true,
        configs: choose_settings(rng, SEGMENTED),
        ..quiet.clone()
    };
    let topic = scenario.topics.len();
    scenario.topics.extend([segmented, quiet]);
    let mode = rng.pick(&[ProducerMode::Idempotent, ProducerMode::LeaderOnly]);
    scenario.workloads.push(WorkloadSpec::Producer { topic, mode });
    for _ in 0..rng.below(3) {
        let at = scenario.duration * rng.below(100) as u32 / 100;
        let value = rng.pick(&["1", "2000", "-1"]);
        let action = Action::Admin(AdminOperation::SetRetentionMs { topic, value });
        scenario.steps.push(Step { at, action });
    }
    scenario.steps.sort_by_key(|step| step.at);

    let brokers: Vec<_> = cluster.brokers().map(|node| node.id).collect();
    let absent = LongOutage::AbsentBroker(rng.pick(&brokers));
    scenario.scale = Some(ScalePlan {
        sync_latency: Duration::from_millis(rng.pick(&[0, 2, 8])),
        segments: rng.pick(&[20, 300]),
        removal: rng.pick(&[LowerRetention, LowerRetention, DeleteRecords, RecreateTopic]),
        outage: rng.pick(&[LongOutage::Stop, LongOutage::Kill, absent, absent]),
    });
}
