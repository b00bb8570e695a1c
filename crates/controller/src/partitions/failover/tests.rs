use ottla_metadata::config::topic::OTTLA_DISKLESS_ENABLE;
use ottla_metadata::{MetadataImage, NO_LEADER};
use ottla_state_machine::Machine;
use ottla_wire::Uuid;
use ottla_wire::messages::{
    BrokerHeartbeatRequest, MetadataRecord, ResponseBody, alter_partition_request,
};

use super::*;
use crate::fixture::TestController;
use crate::partitions::tests::{alter, assign, expire_session, isr_request, reassign};

/// Sets up brokers with object storage and the diskless topic `t`.
fn fixture_with(brokers: &[i32], replicas: &[&[i32]], has_elr: bool) -> TestController {
    let mut fixture = TestController::with_store(brokers, has_elr);
    fixture.topic("t", replicas);
    fixture.set_topic_config("t", OTTLA_DISKLESS_ENABLE.name(), "true");
    fixture
}

/// Requests failover for partitions of `t` at the given leader epoch. Returns each partition's new
/// leader or error code.
fn send(fixture: &mut TestController, indexes: &[i32], leader_epoch: i32) -> Vec<Result<i32, i16>> {
    let partitions = indexes.iter().map(|index| Wanted {
        partition_index: *index,
        leader_epoch,
        ..Default::default()
    });
    let topic = alter_partition_request::TopicData {
        topic_id: fixture.controller.image.topics.id_of("t").expect("the topic exists"),
        partitions: partitions.collect(),
        ..Default::default()
    };
    let request = AlterPartitionRequest { topics: vec![topic], ..Default::default() };
    let ResponseBody::AlterPartition(response) = fixture.call(request, FAILOVER_VERSION).1 else {
        panic!()
    };
    let responses = response.topics[0].partitions.iter();
    responses
        .map(|each| if each.error_code == 0 { Ok(each.leader_id) } else { Err(each.error_code) })
        .collect()
}

/// Fails over `t-0` and returns its new state.
#[track_caller]
fn fail_over(fixture: &mut TestController) -> PartitionImage {
    let epoch = fixture.partition("t", 0).leader_epoch;
    let response = send(fixture, &[0], epoch.0);
    let partition = fixture.partition("t", 0);
    assert_eq!(response, [Ok(partition.leader.0)]);
    assert_eq!(partition.leader_epoch, epoch.next());
    assert_eq!(partition.leader_recovery, LeaderRecovery::Recovering);
    assert_eq!(partition.isr, [partition.leader]);
    assert!(partition.elr.is_empty() && partition.last_known_elr.is_empty());
    partition
}

fn directory_of(broker: u64) -> Uuid {
    Uuid::from_halves(1_000, broker)
}

fn change_broker(fixture: &mut TestController, id: i32, change: impl FnOnce(&mut BrokerImage)) {
    let broker = fixture.controller.image.brokers.get_mut(&NodeId(id)).expect("registered");
    change(std::sync::Arc::make_mut(broker));
}

/// Broker 1 reports that the first of its two directories has failed.
fn fail_directory(fixture: &mut TestController) {
    change_broker(fixture, 1, |broker| broker.directories.push(directory_of(11)));
    let request = BrokerHeartbeatRequest {
        broker_id: 1,
        broker_epoch: fixture.epoch(1),
        offline_log_dirs: vec![directory_of(1)],
        ..Default::default()
    };
    fixture.call(request, 1);
}

/// Kills and restarts a broker.
fn crash(fixture: &mut TestController, broker: i32, incarnation: u64) {
    fixture.now += 9_000;
    assert_eq!(fixture.register(broker, incarnation, -1), 0);
    fixture.heartbeat(broker, false);
}

#[test]
fn stalled_broker_takes_over_no_partition() {
    let mut fixture = fixture_with(&[1, 2, 3], &[&[1]], true);
    expire_session(&mut fixture, 1, &[2, 3]);
    fixture.report_stall(2);
    assert_eq!(fail_over(&mut fixture).leader, NodeId(3));
}

#[test]
fn every_loss_of_a_leader_leaves_its_claim_valid() {
    let losses: [fn(&mut TestController); 7] = [
        |fixture| assign(fixture, 1, directory::full(directory_of(1))),
        |fixture| {
            let request = BrokerHeartbeatRequest {
                broker_id: 1,
                broker_epoch: fixture.epoch(1),
                want_fence: true,
                ..Default::default()
            };
            fixture.call(request, 1);
        },
        |fixture| expire_session(fixture, 1, &[2]),
        |fixture| {
            while !fixture.heartbeat(1, true).should_shut_down {
                fixture.heartbeat(2, false);
            }
        },
        fail_directory,
        |fixture| {
            expire_session(fixture, 1, &[2]);
            assert_eq!(fixture.register(1, 2, -1), 0);
        },
        |fixture| {
            let request = ottla_wire::messages::UnregisterBrokerRequest {
                broker_id: 1,
                ..Default::default()
            };
            fixture.call(request, 0);
        },
    ];
    for (case, lose) in losses.into_iter().enumerate() {
        for has_elr in [true, false] {
            let mut fixture = fixture_with(&[1, 2], &[&[1]], has_elr);
            assert!(
                !is_complete_in_storage(&fixture.partition("t", 0), LeaderEpoch::NONE),
                "the partition has a leader"
            );
            lose(&mut fixture);
            assert!(
                is_complete_in_storage(&fixture.partition("t", 0), LeaderEpoch(0)),
                "{case} {has_elr}"
            );
            let partition = fail_over(&mut fixture);
            assert_eq!(partition.replicas, [NodeId(2)], "{case} {has_elr}");
            assert_eq!(partition.directories, [directory_of(2)]);
        }
    }
}

#[test]
fn new_leader_that_never_served_passes_the_claim_on() {
    let mut fixture = fixture_with(&[1, 2, 3], &[&[1]], true);
    expire_session(&mut fixture, 1, &[2, 3]);
    assert_eq!(fail_over(&mut fixture).leader, NodeId(2));
    expire_session(&mut fixture, 2, &[3]);
    assert!(is_complete_in_storage(&fixture.partition("t", 0), LeaderEpoch(0)));
    assert_eq!(fail_over(&mut fixture).replicas, [NodeId(3)]);
}

#[test]
fn claim_outlives_any_number_of_recovering_leaders_and_a_controller_change() {
    let mut fixture = fixture_with(&[1, 2, 3, 4, 5], &[&[1, 2]], true);
    expire_session(&mut fixture, 1, &[2, 3, 4, 5]);
    for (leader, others) in [(2, &[3, 4, 5][..]), (3, &[4, 5]), (4, &[5])] {
        expire_session(&mut fixture, leader, others);
        let mut reloaded = MetadataImage::empty();
        for record in fixture.controller.image.records() {
            reloaded.apply(&record).unwrap();
        }
        let partition = reloaded.topics.by_name("t").unwrap().partition(0).unwrap();
        assert!(is_complete_in_storage(partition, LeaderEpoch(0)), "{partition:?}");
        assert!(!is_complete_in_storage(partition, partition.leader_epoch.next()));
        fail_over(&mut fixture);
    }
}

#[test]
fn leader_that_has_recovered_needs_its_own_claim() {
    let mut fixture = fixture_with(&[1, 2], &[&[1]], true);
    crash(&mut fixture, 1, 2);
    let served_epoch = fixture.partition("t", 0).leader_epoch;
    let recovered = isr_request(&fixture, &[1]);
    alter(&mut fixture, 1, recovered);
    crash(&mut fixture, 1, 3);
    crash(&mut fixture, 1, 4);
    expire_session(&mut fixture, 1, &[]);
    let partition = fixture.partition("t", 0);
    assert!(!is_complete_in_storage(&partition, LeaderEpoch(0)));
    assert!(is_complete_in_storage(&partition, served_epoch));
}

#[test]
fn claims_from_before_a_switch_are_stale_whatever_follows() {
    for has_elr in [true, false] {
        for (switches, crashes) in [(1, 0), (2, 0), (1, 1), (2, 1), (3, 2)] {
            let mut fixture = fixture_with(&[1], &[&[1]], has_elr);
            for value in ["false", "true"].repeat(switches) {
                fixture.set_topic_config("t", OTTLA_DISKLESS_ENABLE.name(), value);
            }
            (0..crashes).for_each(|number| crash(&mut fixture, 1, 2 + number));
            expire_session(&mut fixture, 1, &[]);
            let partition = fixture.partition("t", 0);
            assert!(
                !is_complete_in_storage(&partition, LeaderEpoch(0)),
                "{switches} {crashes}: {partition:?}"
            );
        }
    }
}

#[test]
fn request_holds_only_for_the_partition_that_was_seen() {
    let rejected = |code: ErrorCode| [Err(code.code())];
    let mut fixture = fixture_with(&[1, 2], &[&[1]], true);
    assert_eq!(send(&mut fixture, &[0], 0), rejected(ErrorCode::ElectionNotNeeded));
    assert_eq!(send(&mut fixture, &[1], 0), rejected(ErrorCode::UnknownTopicOrPartition));
    crash(&mut fixture, 1, 2);
    expire_session(&mut fixture, 1, &[2]);
    assert_eq!(send(&mut fixture, &[0], 1), rejected(ErrorCode::FencedLeaderEpoch));
    let mut ordinary = TestController::with_store(&[1, 2], true);
    ordinary.topic("t", &[&[1]]);
    expire_session(&mut ordinary, 1, &[2]);
    assert_eq!(send(&mut ordinary, &[0], 1), rejected(ErrorCode::InvalidRequest));
}

#[test]
fn brokers_that_cannot_serve_get_nothing() {
    let mut fixture = fixture_with(&[1, 2, 3, 4], &[&[1]], true);
    fixture.extra_features.clear();
    fixture.add_brokers(&[5]);
    fail_directory(&mut fixture);
    change_broker(&mut fixture, 2, |broker| broker.fenced = true);
    change_broker(&mut fixture, 3, |broker| broker.in_controlled_shutdown = true);
    change_broker(&mut fixture, 4, |broker| {
        broker.cordoned_directories = Some(vec![directory_of(4)])
    });
    assert_eq!(send(&mut fixture, &[0], 1), [Err(ErrorCode::EligibleLeadersNotAvailable.code())]);
    assert_eq!(fixture.partition("t", 0).leader, NO_LEADER);
}

#[test]
fn partitions_go_to_the_brokers_that_lead_fewest() {
    let mut fixture = fixture_with(&[1, 2, 3], &[&[1], &[1], &[1], &[1], &[2], &[2]], true);
    expire_session(&mut fixture, 1, &[2, 3]);
    assert_eq!(send(&mut fixture, &[0, 1, 2, 3], 1), [Ok(3), Ok(3), Ok(2), Ok(3)]);
}

#[test]
fn replica_that_is_out_of_sync_or_empty_goes_before_other_brokers() {
    for is_lost in [false, true] {
        let mut fixture = fixture_with(&[1, 2, 3], &[&[1, 3], &[3, 2]], true);
        let alone = isr_request(&fixture, &[1]);
        alter(&mut fixture, 1, alone);
        if is_lost {
            let lost = PartitionChangeRecord {
                topic_id: fixture.controller.image.topics.id_of("t").expect("the topic exists"),
                partition_id: 0,
                directories: Some(vec![directory_of(1), directory::LOST]),
                ..Default::default()
            };
            fixture.controller.apply(fixture.offset, &MetadataRecord::PartitionChange(lost));
        }
        expire_session(&mut fixture, 1, &[2, 3]);
        let partition = fail_over(&mut fixture);
        assert_eq!((partition.leader, partition.replicas), (NodeId(3), vec![NodeId(1), NodeId(3)]));
        assert_eq!(partition.directories, [directory_of(1), directory_of(3)]);
    }
}

#[test]
fn new_leader_replaces_the_replica_in_its_rack_and_clears_the_elr() {
    let mut fixture = fixture_with(&[1, 2, 3], &[&[1, 2]], true);
    fixture.set_topic_config("t", "min.insync.replicas", "2");
    for (id, rack) in [(1, "a"), (2, "b"), (3, "b")] {
        change_broker(&mut fixture, id, |broker| broker.rack = Some(rack.to_owned()));
    }
    expire_session(&mut fixture, 2, &[1, 3]);
    expire_session(&mut fixture, 1, &[3]);
    assert_eq!(fixture.partition("t", 0).elr, [1, 2].map(NodeId));
    assert_eq!(fail_over(&mut fixture).replicas, [1, 3].map(NodeId));
}

#[test]
fn reassignment_in_progress_keeps_its_target() {
    let mut fixture = fixture_with(&[1, 2, 3], &[&[1]], true);
    reassign(&mut fixture, Some(&[3]));
    expire_session(&mut fixture, 1, &[2, 3]);
    let partition = fail_over(&mut fixture);
    assert!(partition.replicas == [NodeId(3)] && !partition.is_reassigning());

    reassign(&mut fixture, Some(&[1]));
    expire_session(&mut fixture, 3, &[2]);
    let PartitionImage { replicas, adding, removing, .. } = fail_over(&mut fixture);
    assert_eq!(
        (replicas, adding, removing),
        (vec![NodeId(1), NodeId(2)], vec![NodeId(1)], vec![NodeId(2)])
    );
}

#[test]
fn follower_that_never_served_passes_the_claim_on_unless_the_topic_was_switched() {
    for is_switched in [false, true] {
        let mut fixture = fixture_with(&[1, 2, 3], &[&[1, 2]], true);
        if is_switched {
            fixture.set_topic_config("t", OTTLA_DISKLESS_ENABLE.name(), "false");
            fixture.set_topic_config("t", OTTLA_DISKLESS_ENABLE.name(), "true");
        }
        expire_session(&mut fixture, 1, &[2, 3]);
        expire_session(&mut fixture, 2, &[3]);
        assert_eq!(
            is_complete_in_storage(&fixture.partition("t", 0), LeaderEpoch(0)),
            !is_switched
        );
    }
}

#[test]
fn replica_that_is_being_added_does_not_raise_the_minimum_for_eligibility() {
    let mut fixture = fixture_with(&[1, 2, 3], &[&[1]], true);
    fixture.set_topic_config("t", "min.insync.replicas", "2");
    reassign(&mut fixture, Some(&[2, 3]));
    for isr in [&[1, 2][..], &[1]] {
        let change = isr_request(&fixture, isr);
        alter(&mut fixture, 1, change);
    }
    // The leader keeps acknowledging on its own, so broker 2 falls behind.
    let partition = fixture.partition("t", 0);
    assert_eq!((partition.isr, partition.elr), (vec![NodeId(1)], vec![]));
}

#[test]
fn request_fails_over_a_partition_only_once() {
    let mut fixture = fixture_with(&[1, 2, 3], &[&[1]], true);
    expire_session(&mut fixture, 1, &[2, 3]);
    let epoch = fixture.partition("t", 0).leader_epoch;
    let response = send(&mut fixture, &[0, 0], epoch.0);
    assert_eq!(response, [Ok(2), Err(ErrorCode::InvalidRequest.code())]);
    assert_eq!(fixture.partition("t", 0).leader_epoch, epoch.next());
}
