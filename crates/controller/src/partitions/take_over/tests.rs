use ottla_metadata::NO_LEADER;
use ottla_metadata::config::tiering::DISKLESS_ENABLE;
use ottla_state_machine::Machine;
use ottla_wire::Uuid;
use ottla_wire::messages::{BrokerHeartbeatRequest, ResponseBody, alter_partition_request};

use super::*;
use crate::fixture::TestController;
use crate::partitions::tests::{alter, reassign, silence, wanted};

/// Sets up brokers with object storage and the diskless topic `t`.
fn lab_with(brokers: &[i32], replicas: &[&[i32]], has_elr: bool) -> TestController {
    let mut lab = TestController::with_store(brokers, has_elr);
    lab.topic("t", replicas);
    lab.set_topic_config("t", DISKLESS_ENABLE, "true");
    lab
}

/// Requests failover for partitions of `t` in one leader epoch. Returns each new leader or error
/// code.
fn ask(lab: &mut TestController, indexes: &[i32], leader_epoch: i32) -> Vec<Result<i32, i16>> {
    let partitions = indexes.iter().map(|index| Wanted {
        partition_index: *index,
        leader_epoch,
        ..Default::default()
    });
    let topic = alter_partition_request::TopicData {
        topic_id: lab.controller.image.topics.id_of("t").expect("the topic exists"),
        partitions: partitions.collect(),
        ..Default::default()
    };
    let request = AlterPartitionRequest { topics: vec![topic], ..Default::default() };
    let ResponseBody::AlterPartition(answer) = lab.call(request, TAKE_OVER_VERSION).1 else {
        panic!()
    };
    let answers = answer.topics[0].partitions.iter();
    answers
        .map(|each| if each.error_code == 0 { Ok(each.leader_id) } else { Err(each.error_code) })
        .collect()
}

/// Fails over `t-0` and returns its new state.
#[track_caller]
fn given(lab: &mut TestController) -> PartitionImage {
    let epoch = lab.partition("t", 0).leader_epoch;
    let answer = ask(lab, &[0], epoch.0);
    let partition = lab.partition("t", 0);
    assert_eq!(answer, [Ok(partition.leader.0)]);
    assert_eq!(partition.leader_epoch, epoch.next());
    assert_eq!(partition.leader_recovery, LeaderRecovery::Recovering);
    assert_eq!(partition.isr, [partition.leader]);
    assert!(partition.elr.is_empty() && partition.last_known_elr.is_empty());
    partition
}

fn directory_of(broker: u64) -> Uuid {
    Uuid::from_halves(1_000, broker)
}

fn change_broker(lab: &mut TestController, id: i32, change: impl FnOnce(&mut BrokerImage)) {
    let broker = lab.controller.image.brokers.get_mut(&NodeId(id)).expect("registered");
    change(std::sync::Arc::make_mut(broker));
}

/// Broker 1 reports that the first of its two directories has failed.
fn fail_directory(lab: &mut TestController) {
    change_broker(lab, 1, |broker| broker.directories.push(directory_of(11)));
    let request = BrokerHeartbeatRequest {
        broker_id: 1,
        broker_epoch: lab.epoch(1),
        offline_log_dirs: vec![directory_of(1)],
        ..Default::default()
    };
    lab.call(request, 1);
}

/// Kills and restarts a broker.
fn crash(lab: &mut TestController, broker: i32, incarnation: u64) {
    lab.now += 9_000;
    assert_eq!(lab.register(broker, incarnation, -1), 0);
    lab.heartbeat(broker, false);
}

#[test]
fn every_loss_of_a_leader_leaves_its_claim_valid() {
    let losses: [fn(&mut TestController); 5] = [
        |lab| silence(lab, 1, &[2]),
        |lab| {
            while !lab.heartbeat(1, true).should_shut_down {
                lab.heartbeat(2, false);
            }
        },
        fail_directory,
        |lab| {
            silence(lab, 1, &[2]);
            assert_eq!(lab.register(1, 2, -1), 0);
        },
        |lab| {
            let request = ottla_wire::messages::UnregisterBrokerRequest {
                broker_id: 1,
                ..Default::default()
            };
            lab.call(request, 0);
        },
    ];
    for (case, lose) in losses.into_iter().enumerate() {
        for has_elr in [true, false] {
            let mut lab = lab_with(&[1, 2], &[&[1]], has_elr);
            assert!(
                !is_whole_in_store(&lab.partition("t", 0), LeaderEpoch::NONE),
                "it has a leader"
            );
            lose(&mut lab);
            assert!(is_whole_in_store(&lab.partition("t", 0), LeaderEpoch(0)), "{case} {has_elr}");
            let partition = given(&mut lab);
            assert_eq!(partition.replicas, [NodeId(2)], "{case} {has_elr}");
            assert_eq!(partition.directories, [directory_of(2)]);
        }
    }
}

#[test]
fn taker_that_never_served_passes_the_claim_on() {
    let mut lab = lab_with(&[1, 2, 3], &[&[1]], true);
    silence(&mut lab, 1, &[2, 3]);
    assert_eq!(given(&mut lab).leader, NodeId(2));
    silence(&mut lab, 2, &[3]);
    assert!(is_whole_in_store(&lab.partition("t", 0), LeaderEpoch(0)));
    assert_eq!(given(&mut lab).replicas, [NodeId(3)]);
}

#[test]
fn claims_from_before_a_switch_are_stale_whatever_follows() {
    for has_elr in [true, false] {
        for (switches, crashes) in [(1, 0), (2, 0), (1, 1), (2, 1), (3, 2)] {
            let mut lab = lab_with(&[1], &[&[1]], has_elr);
            for value in ["false", "true"].repeat(switches) {
                lab.set_topic_config("t", DISKLESS_ENABLE, value);
            }
            (0..crashes).for_each(|number| crash(&mut lab, 1, 2 + number));
            silence(&mut lab, 1, &[]);
            let partition = lab.partition("t", 0);
            assert!(
                !is_whole_in_store(&partition, LeaderEpoch(0)),
                "{switches} {crashes}: {partition:?}"
            );
        }
    }
}

#[test]
fn request_holds_only_for_the_partition_that_was_seen() {
    let refused = |code: ErrorCode| [Err(code.code())];
    let mut lab = lab_with(&[1, 2], &[&[1]], true);
    assert_eq!(ask(&mut lab, &[0], 0), refused(ErrorCode::ElectionNotNeeded));
    assert_eq!(ask(&mut lab, &[1], 0), refused(ErrorCode::UnknownTopicOrPartition));
    crash(&mut lab, 1, 2);
    silence(&mut lab, 1, &[2]);
    assert_eq!(ask(&mut lab, &[0], 1), refused(ErrorCode::FencedLeaderEpoch));
    let mut ordinary = TestController::with_store(&[1, 2], true);
    ordinary.topic("t", &[&[1]]);
    silence(&mut ordinary, 1, &[2]);
    assert_eq!(ask(&mut ordinary, &[0], 1), refused(ErrorCode::InvalidRequest));
}

#[test]
fn brokers_that_cannot_serve_get_nothing() {
    let mut lab = lab_with(&[1, 2, 3, 4], &[&[1]], true);
    lab.marks.clear();
    lab.add_brokers(&[5]);
    fail_directory(&mut lab);
    change_broker(&mut lab, 2, |broker| broker.fenced = true);
    change_broker(&mut lab, 3, |broker| broker.in_controlled_shutdown = true);
    change_broker(&mut lab, 4, |broker| broker.cordoned_directories = Some(vec![directory_of(4)]));
    assert_eq!(ask(&mut lab, &[0], 1), [Err(ErrorCode::EligibleLeadersNotAvailable.code())]);
    assert_eq!(lab.partition("t", 0).leader, NO_LEADER);
}

#[test]
fn partitions_go_to_the_brokers_that_lead_fewest() {
    let mut lab = lab_with(&[1, 2, 3], &[&[1], &[1], &[1], &[1], &[2], &[2]], true);
    silence(&mut lab, 1, &[2, 3]);
    assert_eq!(ask(&mut lab, &[0, 1, 2, 3], 1), [Ok(3), Ok(3), Ok(2), Ok(3)]);
}

#[test]
fn replica_that_is_out_of_sync_or_empty_goes_before_other_brokers() {
    for is_lost in [false, true] {
        let mut lab = lab_with(&[1, 2, 3], &[&[1, 3], &[3, 2]], true);
        let alone = wanted(&lab, &[1]);
        alter(&mut lab, 1, alone);
        if is_lost {
            let lost = PartitionChangeRecord {
                topic_id: lab.controller.image.topics.id_of("t").expect("the topic exists"),
                partition_id: 0,
                directories: Some(vec![directory_of(1), directory::LOST]),
                ..Default::default()
            };
            lab.controller.apply(lab.offset, &MetadataRecord::PartitionChange(lost));
        }
        silence(&mut lab, 1, &[2, 3]);
        let partition = given(&mut lab);
        assert_eq!((partition.leader, partition.replicas), (NodeId(3), vec![NodeId(1), NodeId(3)]));
        assert_eq!(partition.directories, [directory_of(1), directory_of(3)]);
    }
}

#[test]
fn taker_replaces_the_replica_of_its_rack_and_ends_eligibility() {
    let mut lab = lab_with(&[1, 2, 3], &[&[1, 2]], true);
    lab.set_topic_config("t", "min.insync.replicas", "2");
    for (id, rack) in [(1, "a"), (2, "b"), (3, "b")] {
        change_broker(&mut lab, id, |broker| broker.rack = Some(rack.to_owned()));
    }
    silence(&mut lab, 2, &[1, 3]);
    silence(&mut lab, 1, &[3]);
    assert_eq!(lab.partition("t", 0).elr, [1, 2].map(NodeId));
    assert_eq!(given(&mut lab).replicas, [1, 3].map(NodeId));
}

#[test]
fn reassignment_under_way_keeps_its_target() {
    let mut lab = lab_with(&[1, 2, 3], &[&[1]], true);
    reassign(&mut lab, Some(&[3]));
    silence(&mut lab, 1, &[2, 3]);
    let partition = given(&mut lab);
    assert!(partition.replicas == [NodeId(3)] && !partition.is_reassigning());

    reassign(&mut lab, Some(&[1]));
    silence(&mut lab, 3, &[2]);
    let PartitionImage { replicas, adding, removing, .. } = given(&mut lab);
    assert_eq!(
        (replicas, adding, removing),
        (vec![NodeId(1), NodeId(2)], vec![NodeId(1)], vec![NodeId(2)])
    );
}

#[test]
fn follower_that_never_served_passes_the_claim_on_unless_the_topic_was_switched() {
    for is_switched in [false, true] {
        let mut lab = lab_with(&[1, 2, 3], &[&[1, 2]], true);
        if is_switched {
            lab.set_topic_config("t", DISKLESS_ENABLE, "false");
            lab.set_topic_config("t", DISKLESS_ENABLE, "true");
        }
        silence(&mut lab, 1, &[2, 3]);
        silence(&mut lab, 2, &[3]);
        assert_eq!(is_whole_in_store(&lab.partition("t", 0), LeaderEpoch(0)), !is_switched);
    }
}

#[test]
fn replica_that_is_being_added_does_not_raise_the_minimum_for_eligibility() {
    let mut lab = lab_with(&[1, 2, 3], &[&[1]], true);
    lab.set_topic_config("t", "min.insync.replicas", "2");
    reassign(&mut lab, Some(&[2, 3]));
    for isr in [&[1, 2][..], &[1]] {
        let change = wanted(&lab, isr);
        alter(&mut lab, 1, change);
    }
    // The leader keeps acknowledging on its own, so broker 2 falls behind.
    let partition = lab.partition("t", 0);
    assert_eq!((partition.isr, partition.elr), (vec![NodeId(1)], vec![]));
}
