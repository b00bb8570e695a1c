//! Adds a diskless topic whose leader fails just after its tiering is disabled. Independent steps
//! would almost never do that while the latest snapshot refers to remote segments.

use std::time::Duration;

use ottla_sim_support::SimRng;

use super::{Choices, choose_settings};
use crate::scenario::{
    Action, AdminOperation, BucketFault, CrashPoint, NodeFault, ProducerMode, Scenario, Step,
    Target, TopicSpec, WorkloadSpec,
};

const SETTINGS: Choices = &[
    ("internal.segment.bytes", &["2048"]),
    ("local.retention.bytes", &["4096", "-2"]),
    ("ottla.diskless.enable", &["true"]),
    ("remote.storage.enable", &["true"]),
];

/// The time for the cluster to recover from the other steps, and then for the failover.
const PAUSE: Duration = Duration::from_secs(6);

/// Keeps the leader from writing its next snapshot.
const BUCKET_OUTAGE: Duration = Duration::from_secs(1);

/// Must run after the other steps have been chosen.
pub(super) fn add(rng: &SimRng, scenario: &mut Scenario) {
    let topic = scenario.topics.len();
    scenario.topics.push(TopicSpec {
        name: "untiered".to_owned(),
        partitions: 1,
        replication_factor: 1,
        min_insync_replicas: scenario.cluster.internal_min_insync_replicas,
        is_compacted: false,
        has_retention: false,
        configs: choose_settings(rng, SETTINGS),
    });
    for workload in &mut scenario.workloads {
        if let WorkloadSpec::Transactions { topics } = workload {
            topics.push(topic);
        }
    }
    scenario.workloads.push(WorkloadSpec::Producer { topic, mode: ProducerMode::Idempotent });

    let at = scenario.duration + PAUSE;
    let outage = Action::Bucket { fault: BucketFault::Outage, duration: BUCKET_OUTAGE };
    let kill = Action::Node {
        target: Target::Leader { topic, partition: 0 },
        fault: NodeFault::Kill(CrashPoint::Now),
        duration: PAUSE,
    };
    scenario.steps.extend([
        Step { at, action: outage },
        Step { at, action: Action::Admin(AdminOperation::SetTiering { topic, is_enabled: false }) },
        Step { at: at + BUCKET_OUTAGE * rng.below(150) as u32 / 100, action: kill },
    ]);
    scenario.duration = at + PAUSE;
}
