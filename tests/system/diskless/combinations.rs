//! Diskless topics combined with tiering, reassignment, `min.insync.replicas=2`, backups and restores.
//!
//! `OTTLA_TEST_SEED` reproduces a run's shape and random choices, and `OTTLA_TEST_STEPS` makes the
//! run longer.

use std::fs;

use ottla_wire::ErrorCode;
use tempfile::TempDir;

use super::deployment::Deployment;
use super::fixture::{PRODUCE_VERSION, STRAY};
use super::scenario::{Fault, Scenario, Shape, Step};
use crate::harness::client::{batch, produce_request};
use crate::harness::random::Random;
use crate::harness::wait::{until, until_true};
use crate::tiered::fixture::{TOPIC, files};

const DEFAULT_STEPS: usize = 12;

const SINGLE: Shape =
    Shape { brokers: 1, has_frequent_snapshots: true, keeps_local_segments: false };
const PAIR: Shape = Shape { brokers: 2, ..SINGLE };

#[test]
fn random_combinations_keep_every_acknowledged_record() {
    let mut random = Random::new();
    let steps = std::env::var("OTTLA_TEST_STEPS")
        .map_or(DEFAULT_STEPS, |steps| steps.parse().expect("OTTLA_TEST_STEPS is a number"));
    let mut scenario = Scenario::new(Shape {
        brokers: [1, 2, 2, 3, 3][random.below(5)],
        has_frequent_snapshots: !random.one_in(3),
        keeps_local_segments: random.one_in(2),
    });
    if !random.one_in(3) {
        scenario.run(&Step::ToggleTiering);
    }
    for remaining in (0..steps).rev() {
        // Restoring from the bucket leaves a single node, so it only happens near the end.
        let may_restore = remaining < 3;
        let step = loop {
            if let Some(step) = draw(&mut random, &scenario, may_restore) {
                break step;
            }
        };
        scenario.run(&step);
    }
}

/// Picks a random step. Returns `None` if the step is currently impossible or could legitimately
/// lose records.
fn draw(random: &mut Random, scenario: &Scenario, may_restore: bool) -> Option<Step> {
    let mut brokers: Vec<i32> = scenario.deployment.brokers().collect();
    for index in 1..brokers.len() {
        brokers.swap(index, random.below(index + 1));
    }
    let has_peers = brokers.len() > 1;
    let partition = scenario.partition();
    let has_other_copy = scenario.is_diskless || partition.replica_nodes.len() > 1;
    match random.below(20) {
        0 | 1 => Some(Step::ToggleDiskless),
        2..=4 => Some(Step::ToggleTiering),
        5 => Some(Step::ToggleMinIsr),
        6..=8 => {
            brokers.truncate(1 + random.below(brokers.len()));
            has_peers.then_some(Step::Reassign(brokers))
        }
        9 => (!partition.replica_nodes.contains(&brokers[0]))
            .then_some(Step::ReassignSlowly(brokers[0])),
        10..=15 => {
            let broker = if random.one_in(4) { brokers[0] } else { partition.leader_id };
            let fault = [Fault::Stop, Fault::Kill, Fault::LoseDisk][random.below(3)];
            let awaits_failover = random.one_in(2) && has_peers && has_other_copy;
            (has_other_copy || fault != Fault::LoseDisk).then_some(Step::Restart {
                broker,
                fault,
                awaits_failover,
            })
        }
        16 => scenario.is_diskless.then_some(Step::LoseAllDisks),
        17 => Some(Step::RestoreBackup),
        _ => (scenario.is_diskless && may_restore).then_some(Step::RestoreFromBucket),
    }
}

fn run(shape: Shape, steps: &[Step]) {
    let mut scenario = Scenario::new(shape);
    for step in steps {
        scenario.run(step);
    }
}

#[test]
fn remote_segments_survive_the_loss_of_the_disk_that_lists_them() {
    run(SINGLE, &[Step::ToggleTiering, Step::LoseAllDisks, Step::ToggleMinIsr]);
}

#[test]
fn single_replica_accepts_records_during_a_reassignment_with_min_isr_2() {
    run(PAIR, &[Step::ReassignSlowly(2)]);
}

#[test]
fn restored_backup_serves_later_records_and_does_not_reuse_producer_ids() {
    run(SINGLE, &[Step::ToggleTiering, Step::RestoreBackup]);
}

#[test]
fn response_has_no_leader_hint_for_a_partition_without_a_leader() {
    let mut scenario = Scenario::new(PAIR);
    scenario.run(&Step::ToggleDiskless);
    scenario.deployment.stop(1);
    until_true("the partition has no leader", || scenario.partition().leader_id == -1);
    let request = produce_request(TOPIC, batch(&[STRAY.as_bytes()]));
    let response =
        scenario.deployment.client(2).call(&request, PRODUCE_VERSION).expect("the server responds");
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, ErrorCode::NotLeaderOrFollower.code());
    assert_eq!(partition.current_leader, Default::default());
}

#[test]
fn snapshots_drop_the_records_that_a_restored_backup_has_discarded() {
    const SETTINGS: &str = "ottla.remote.snapshot.interval.ms=2000\n";
    let produce = |deployment: &Deployment, topic: &str, value: &[u8]| {
        let mut client = deployment.client(1);
        until("the record is written", || {
            client.produce(topic, &[value]).expect("the server responds").ok()
        });
    };
    let bucket = TempDir::new().expect("temp dir is created");
    let mut deployment = Deployment::start(1, bucket.path(), SETTINGS);
    for topic in ["refilled", "empty"] {
        deployment.client(1).create_topic(topic, 1, &[("ottla.remote.snapshot.enable", "true")]);
    }
    deployment.stop_all();
    deployment.back_up();
    deployment.start_all();
    produce(&deployment, "refilled", b"discarded");
    produce(&deployment, "empty", b"discarded");
    deployment.stop_all();
    let snapshots = bucket.path().join("snapshots");
    let mut discarded = files(&snapshots);
    discarded.retain(|key| key.contains("piece-"));
    // A periodic snapshot interrupted by the shutdown leaves an extra piece, which is only deleted
    // by a later sweep.
    assert!(discarded.len() >= 2, "{discarded:?}");

    deployment.restore_backup();
    fs::remove_dir_all(bucket.path().join("metadata")).expect("the removal succeeds");
    deployment.start_all();
    produce(&deployment, "refilled", b"kept");
    until_true("both snapshots are replaced", || {
        discarded.difference(&files(&snapshots)).count() >= 2
    });
    deployment.stop_all();
    let restored = Deployment::restore(bucket.path(), SETTINGS);
    assert_eq!(restored.client(1).read_all("refilled"), ["kept"]);
    assert_eq!(restored.client(1).end_offset("empty"), 0);
}
