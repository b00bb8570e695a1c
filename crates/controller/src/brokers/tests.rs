use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::NO_LEADER;
use ottla_state_machine::Machine;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::*;
use ottla_wire::{ErrorCode, Uuid};

use super::fence::PARTITIONS_PER_STEP_MAX;
use crate::fixture::TestController;

#[test]
fn registered_brokers_are_unfenced_once_they_have_caught_up() {
    let mut fixture = TestController::new();
    assert_eq!(fixture.register(1, 1, -1), 0);
    let epoch = fixture.epoch(1);
    let lagging = BrokerHeartbeatRequest {
        broker_id: 1,
        broker_epoch: epoch,
        current_metadata_offset: fixture.offset - 2,
        ..Default::default()
    };
    let ResponseBody::BrokerHeartbeat(response) = fixture.call(lagging, 1).1 else { panic!() };
    assert!(response.is_fenced && !response.is_caught_up);
    let response = fixture.heartbeat(1, false);
    assert!(!response.is_fenced && response.is_caught_up && !response.should_shut_down);
    assert!(fixture.controller.is_active(NodeId(1)));
}

#[test]
fn invalid_registrations_are_rejected() {
    let good = |fixture: &mut TestController| {
        assert_eq!(fixture.register(1, 1, -1), 0);
        fixture.heartbeat(1, false);
    };
    let mut fixture = TestController::new();
    good(&mut fixture);
    // A second process uses the same ID while the first is alive.
    assert_eq!(fixture.register(1, 2, -1), ErrorCode::DuplicateBrokerRegistration.code());
    fixture.now += 9_000;
    assert_eq!(fixture.register(1, 2, -1), 0);

    type Mutation = fn(&mut BrokerRegistrationRequest);
    let cases: [(Mutation, ErrorCode); 6] = [
        (|request| request.cluster_id = "other".to_owned(), ErrorCode::InconsistentClusterId),
        (|request| request.log_dirs = vec![], ErrorCode::InvalidRegistration),
        (
            |request| request.log_dirs = vec![Uuid::from_halves(0, 1)],
            ErrorCode::InvalidRegistration,
        ),
        (
            |request| request.log_dirs = vec![Uuid::from_halves(1_000, 1)],
            ErrorCode::InvalidRegistration,
        ),
        (|request| request.features = vec![], ErrorCode::InvalidRegistration),
        (|request| request.is_migrating_zk_broker = true, ErrorCode::BrokerIdNotRegistered),
    ];
    for (at, (mutate, code)) in cases.into_iter().enumerate() {
        let mut request = BrokerRegistrationRequest {
            broker_id: 2,
            cluster_id: "cluster".to_owned(),
            incarnation_id: Uuid::from_halves(3, 3),
            log_dirs: vec![Uuid::from_halves(9, 9)],
            ..Default::default()
        };
        mutate(&mut request);
        let (records, response) = fixture.call(request, 4);
        let ResponseBody::BrokerRegistration(response) = response else { panic!("{response:?}") };
        assert_eq!((at, response.error_code, records.len()), (at, code.code(), 0));
    }
}

#[test]
fn brokers_without_heartbeats_are_fenced_until_the_next_one() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[1, 2]]);
    assert_eq!(fixture.partition("t", 0).leader, NodeId(1));
    fixture.now += 5_000;
    fixture.heartbeat(2, false);
    let due = fixture.now + 4_000;
    assert!(fixture.controller.next_deadline().is_some_and(|at| at <= due));
    fixture.now = due.saturating_sub(1);
    while !fixture.expire().is_empty() {}
    assert!(fixture.controller.is_active(NodeId(1)));
    fixture.now = due;
    fixture.expire();
    assert!(!fixture.controller.is_active(NodeId(1)));
    let partition = fixture.partition("t", 0);
    assert_eq!(
        (partition.leader, partition.leader_epoch, partition.isr),
        (NodeId(2), LeaderEpoch(1), vec![NodeId(2)])
    );
    fixture.heartbeat(1, false);
    assert!(fixture.controller.is_active(NodeId(1)));
    // Out of sync: it must catch up before it may lead.
    assert_eq!(fixture.partition("t", 0).leader, NodeId(2));
}

#[test]
fn brokers_that_are_reported_gone_are_fenced_and_register_again_at_once() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[1, 2]]);
    let final_heartbeat = BrokerHeartbeatRequest {
        broker_id: 1,
        broker_epoch: fixture.epoch(1),
        want_fence: true,
        want_shut_down: true,
        ..Default::default()
    };
    fixture.call(final_heartbeat.clone(), 1);
    fixture.expire();
    assert_eq!(
        (fixture.controller.is_active(NodeId(1)), fixture.partition("t", 0).leader),
        (false, NodeId(2))
    );
    // If the report was a false positive, the next heartbeat unfences the broker.
    fixture.heartbeat(1, false);
    assert!(fixture.controller.is_active(NodeId(1)));
    fixture.call(final_heartbeat, 1);
    assert_eq!(fixture.register(1, 2, -1), 0);
}

#[test]
fn last_in_sync_replica_is_not_fenced_on_request() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    fixture.topic("t", &[&[1, 2, 3]]);
    for broker_id in [1, 2, 3] {
        let broker_epoch = fixture.epoch(broker_id);
        let request = BrokerHeartbeatRequest {
            broker_id,
            broker_epoch,
            want_fence: true,
            ..Default::default()
        };
        fixture.call(request, 1);
        assert_eq!(fixture.controller.is_active(NodeId(broker_id)), broker_id == 3);
    }
    assert_eq!(fixture.partition("t", 0).leader, NodeId(3));
}

/// Returns a cluster in which broker 1 has reported a stall, and has the only replica of `last`.
fn with_stalled_broker() -> (TestController, BrokerHeartbeatResponse) {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    fixture.topic("last", &[&[1]]);
    fixture.topic("shared", &[&[1, 2], &[2, 1]]);
    let response = fixture.report_stall(1);
    (fixture, response)
}

#[test]
fn stalled_broker_keeps_only_the_partitions_that_need_it() {
    let (fixture, response) = with_stalled_broker();
    for (topic, index, leader) in [("last", 0, 1), ("shared", 0, 2), ("shared", 1, 2)] {
        let partition = fixture.partition(topic, index);
        assert_eq!((partition.leader, partition.isr), (NodeId(leader), vec![NodeId(leader)]));
    }
    assert!(response.is_fenced, "the broker must stop serving what it has lost");
}

#[test]
fn stalled_broker_does_not_delay_the_shutdown_of_another() {
    let (mut fixture, _) = with_stalled_broker();
    fixture.topic("other", &[&[2]]);
    assert!(!fixture.heartbeat(2, true).should_shut_down);
    fixture.heartbeat(3, false);
    assert!(fixture.heartbeat(2, true).should_shut_down);
}

#[test]
fn shutdown_waits_one_session_for_a_broker_whose_metadata_has_stopped() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[2]]);
    assert!(!fixture.heartbeat(2, true).should_shut_down);
    for (elapsed_ms, may_stop) in [(0, false), (8_999, false), (1, true)] {
        fixture.now += elapsed_ms;
        let broker_epoch = fixture.epoch(1);
        let outdated = BrokerHeartbeatRequest { broker_id: 1, broker_epoch, ..Default::default() };
        fixture.send_heartbeat(outdated);
        assert_eq!(fixture.heartbeat(2, true).should_shut_down, may_stop);
    }
}

#[test]
fn leadership_does_not_move_to_a_stalled_broker() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    fixture.topic("pair", &[&[1, 2]]);
    fixture.topic("triple", &[&[1, 2, 3]]);
    // A broker with many partitions is still in some ISRs after its first report.
    let stall = super::sessions::SessionUpdate::Stall { broker: NodeId(2), is_stalled: true };
    fixture.controller.sessions.update(stall);
    fixture.report_stall(1);
    assert_eq!(fixture.partition("pair", 0).leader, NodeId(1));
    assert_eq!(fixture.partition("triple", 0).leader, NodeId(3));
}

#[test]
fn stalled_broker_leads_no_new_partition_until_it_recovers() {
    let (mut fixture, _) = with_stalled_broker();
    for (name, replication_factor) in [("single", 1), ("triple", 3)] {
        let topic = create_topics_request::CreatableTopic {
            name: name.to_owned(),
            num_partitions: 6,
            replication_factor,
            ..Default::default()
        };
        fixture.call(CreateTopicsRequest { topics: vec![topic], ..Default::default() }, 7);
        assert!((0..6).all(|index| !fixture.partition(name, index).isr.contains(&NodeId(1))));
    }
    assert!(!fixture.heartbeat(1, false).is_fenced);
    fixture.topic("later", &[&[1, 2]]);
    assert_eq!(fixture.partition("later", 0).leader, NodeId(1));
}

#[test]
fn heartbeats_tell_only_leaders_that_they_have_missed_a_change() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3, 4]);
    let outdated_brokers = |fixture: &mut TestController, applied_offset| -> Vec<i32> {
        let is_outdated = |broker: &i32| {
            let question =
                RawTaggedField { tag: crate::LEADERSHIP_OFFSET_TAG, data: Default::default() };
            let request = BrokerHeartbeatRequest {
                broker_id: *broker,
                broker_epoch: fixture.epoch(*broker),
                current_metadata_offset: applied_offset,
                unknown_tagged_fields: vec![question],
                ..Default::default()
            };
            !fixture.send_heartbeat(request).unknown_tagged_fields.is_empty()
        };
        [1, 2, 3].into_iter().filter(is_outdated).collect()
    };
    let before_creation = fixture.offset - 1;
    fixture.topic("t", &[&[1, 2, 4], &[4, 3, 2]]);
    let after_creation = fixture.offset - 1;
    assert_eq!(outdated_brokers(&mut fixture, before_creation), [1]);
    assert_eq!(outdated_brokers(&mut fixture, after_creation), [0; 0]);

    // Broker 1 loses a follower, and broker 3 is elected.
    fixture.heartbeat(4, true);
    assert_eq!(outdated_brokers(&mut fixture, after_creation), [1, 3]);

    let before_addition = fixture.offset - 1;
    let partition = alter_partition_reassignments_request::ReassignablePartition {
        replicas: Some(vec![1, 2, 3]),
        ..Default::default()
    };
    let topic = alter_partition_reassignments_request::ReassignableTopic {
        name: "t".to_owned(),
        partitions: vec![partition],
        ..Default::default()
    };
    fixture
        .call(AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() }, 0);
    assert_eq!(outdated_brokers(&mut fixture, before_addition), [1]);

    let before_deletion = fixture.offset - 1;
    fixture
        .call(DeleteTopicsRequest { topic_names: vec!["t".to_owned()], ..Default::default() }, 5);
    assert_eq!(outdated_brokers(&mut fixture, before_deletion), [1, 3]);
}

#[test]
fn brokers_with_many_partitions_are_fenced_in_steps() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    let count = PARTITIONS_PER_STEP_MAX + 1;
    let both: &[i32] = &[1, 2];
    let alone: &[i32] = &[1];
    fixture.topic("t", &vec![both; count]);
    fixture.topic("alone", &[alone]);
    fixture.now += 5_000;
    fixture.heartbeat(2, false);
    fixture.now += 4_000;
    assert_eq!(fixture.expire().len(), PARTITIONS_PER_STEP_MAX);
    assert!(fixture.controller.is_active(NodeId(1)));
    // Records for the remaining partition, the single-replica partition, and the broker itself.
    assert_eq!(fixture.expire().len(), 3);
    assert!(!fixture.controller.is_active(NodeId(1)));
    assert_eq!(fixture.controller.index.led_by(NodeId(2)).count(), count);
    assert_eq!(fixture.partition("alone", 0).leader, NO_LEADER);
}

#[test]
fn partitions_that_wait_for_a_lost_broker_are_looked_at_once() {
    let mut fixture = TestController::without_elr(&[1, 2]);
    let alone: &[i32] = &[1];
    fixture.topic("t", &vec![alone; PARTITIONS_PER_STEP_MAX + 1]);
    fixture.now += 5_000;
    fixture.heartbeat(2, false);
    fixture.now += 4_000;
    assert_eq!(fixture.expire().len(), PARTITIONS_PER_STEP_MAX);
    let index = &fixture.controller.index;
    assert_eq!(
        (index.served_in_sync(NodeId(1)).count(), index.waiting_for(NodeId(1)).count()),
        (1, 1_000)
    );
    assert_eq!(fixture.expire().len(), 2);
    assert!(!fixture.controller.is_active(NodeId(1)));
    fixture.heartbeat(1, false);
    assert_eq!(fixture.expire().len(), 1);
    assert_eq!(fixture.controller.index.led_by(NodeId(1)).count(), PARTITIONS_PER_STEP_MAX + 1);
}

/// Runs steps until none is due, and returns each step's record count.
fn steps(fixture: &mut TestController) -> Vec<usize> {
    let mut steps = Vec::new();
    while fixture.controller.next_deadline().is_some_and(|at| at <= fixture.now) {
        steps.push(fixture.expire().len());
        assert!(steps.len() < 100, "the steps should terminate: {steps:?}");
    }
    steps
}

#[test]
fn brokers_with_many_partitions_leave_and_return_in_steps() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    let count = 2 * PARTITIONS_PER_STEP_MAX + 1;
    let both: &[i32] = &[1, 2];
    let alone: &[i32] = &[1];
    fixture.topic("alone", &vec![alone; count]);
    fixture.topic("t", &[both]);
    assert!(!fixture.heartbeat(1, true).should_shut_down);
    fixture.heartbeat(2, false);
    assert!(!fixture.heartbeat(1, true).should_shut_down, "the broker still leads partitions");
    // The next controller continues the work.
    let settings = fixture.controller.settings.clone();
    let image = fixture.controller.image().clone();
    fixture.controller = crate::controller::Controller::from_image(settings, image);
    fixture.run(crate::request::Request::activate([0, 0]));
    assert_eq!(steps(&mut fixture), [PARTITIONS_PER_STEP_MAX, 2, 0]);
    assert_eq!(
        (fixture.controller.index.led_by(NodeId(1)).count(), fixture.partition("t", 0).leader),
        (0, NodeId(2))
    );
    fixture.heartbeat(2, false);
    assert!(fixture.heartbeat(1, true).should_shut_down);

    let epoch = fixture.epoch(1);
    assert_eq!(fixture.register(1, 2, epoch), 0);
    fixture.heartbeat(1, false);
    assert_eq!(fixture.controller.index.led_by(NodeId(1)).count(), PARTITIONS_PER_STEP_MAX);
    let settings = fixture.controller.settings.clone();
    let image = fixture.controller.image().clone();
    fixture.controller = crate::controller::Controller::from_image(settings, image);
    fixture.run(crate::request::Request::activate([0, 0]));
    assert_eq!(steps(&mut fixture), [PARTITIONS_PER_STEP_MAX, 1]);
    assert_eq!(fixture.controller.index.led_by(NodeId(1)).count(), count);
}

#[test]
fn killed_brokers_with_many_partitions_register_once_these_have_changed() {
    let rejected = ErrorCode::DuplicateBrokerRegistration.code();
    let count = PARTITIONS_PER_STEP_MAX + 1;
    let alone: &[i32] = &[1];
    for was_fenced in [false, true] {
        let mut fixture = TestController::with_brokers(&[1]);
        fixture.topic("t", &vec![alone; count]);
        fixture.now += 9_000;
        if was_fenced {
            steps(&mut fixture);
        }
        assert_eq!(fixture.register(1, 2, -1), rejected);
        steps(&mut fixture);
        assert!(!fixture.controller.is_active(NodeId(1)));
        assert_eq!(fixture.register(1, 2, -1), 0);
        assert!(fixture.partition("t", 0).elr.is_empty(), "the replica may be missing records");
        fixture.heartbeat(1, false);
        steps(&mut fixture);
        assert_eq!(fixture.controller.index.led_by(NodeId(1)).count(), count);
    }
}

#[test]
fn single_brokers_lead_again_after_an_unclean_shutdown() {
    let mut fixture = TestController::with_brokers(&[1]);
    fixture.topic("t", &[&[1]]);
    fixture.now += 60_000;
    assert_eq!(fixture.register(1, 2, -1), 0);
    assert_eq!(fixture.partition("t", 0).leader, NO_LEADER);
    fixture.heartbeat(1, false);
    let partition = fixture.partition("t", 0);
    assert_eq!((partition.leader, partition.isr), (NodeId(1), vec![NodeId(1)]));
}

#[test]
fn controlled_shutdown_waits_for_new_leaders() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[1, 2]]);
    let response = fixture.heartbeat(1, true);
    assert!(!response.should_shut_down && !response.is_fenced);
    assert_eq!(fixture.partition("t", 0).leader, NodeId(2));
    // Broker 2 has not read those records yet.
    assert!(!fixture.heartbeat(1, true).should_shut_down);
    fixture.heartbeat(2, false);
    let response = fixture.heartbeat(1, true);
    assert!(response.should_shut_down && response.is_fenced);
    assert!(!fixture.controller.is_active(NodeId(1)));
}

#[test]
fn last_brokers_shut_down_at_once_and_lead_again_later() {
    let mut fixture = TestController::with_brokers(&[1]);
    fixture.topic("t", &[&[1]]);
    fixture.heartbeat(1, true);
    let partition = fixture.partition("t", 0);
    assert_eq!((partition.leader, partition.elr), (NO_LEADER, vec![NodeId(1)]));
    assert!(fixture.heartbeat(1, true).should_shut_down);
    let epoch = fixture.epoch(1);
    assert_eq!(
        fixture.register(1, 2, epoch),
        0,
        "a broker that was cleared to shut down should have no session"
    );
    fixture.heartbeat(1, false);
    let partition = fixture.partition("t", 0);
    assert_eq!(
        (partition.leader, partition.isr, partition.elr),
        (NodeId(1), vec![NodeId(1)], vec![])
    );
}

#[test]
fn older_broker_epochs_are_rejected() {
    let mut fixture = TestController::with_brokers(&[1]);
    for (broker_id, broker_epoch) in [(1, fixture.epoch(1) - 1), (7, 0)] {
        let request = BrokerHeartbeatRequest { broker_id, broker_epoch, ..Default::default() };
        let (records, response) = fixture.call(request, 1);
        let ResponseBody::BrokerHeartbeat(response) = response else { panic!("{response:?}") };
        assert_eq!(response.error_code, ErrorCode::StaleBrokerEpoch.code());
        assert_eq!(records, []);
    }
}

#[test]
fn unregistered_brokers_are_removed() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[1, 2]]);
    let send = |fixture: &mut TestController, broker_id: i32| {
        let request = UnregisterBrokerRequest { broker_id, ..Default::default() };
        match fixture.call(request, 0).1 {
            ResponseBody::UnregisterBroker(response) => {
                (response.error_code, response.error_message)
            }
            other => panic!("{other:?}"),
        }
    };
    let missing = "Broker ID 9 is not currently registered".to_owned();
    assert_eq!(send(&mut fixture, 9), (ErrorCode::BrokerIdNotRegistered.code(), Some(missing)));
    // Kafka leaves the message at its default, which is empty.
    assert_eq!(send(&mut fixture, 1), (0, Some(String::new())));
    assert!(fixture.controller.image().broker(NodeId(1)).is_none());
    assert_eq!(fixture.partition("t", 0).leader, NodeId(2));
}

#[test]
fn local_brokers_register_at_once_after_a_crash() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    let image = fixture.controller.image().clone();
    let settings = fixture.controller.settings.clone();
    fixture.controller = crate::controller::Controller::from_image(settings, image);
    fixture.run(crate::request::Request::activate([0, 0]));
    assert_eq!(fixture.register(2, 2, -1), ErrorCode::DuplicateBrokerRegistration.code());
    assert_eq!(fixture.register(1, 2, -1), 0);
    assert_eq!(fixture.register(1, 3, -1), 0);
    fixture.heartbeat(1, false);
    assert_eq!(fixture.register(1, 4, -1), ErrorCode::DuplicateBrokerRegistration.code());
}

#[test]
fn no_op_records_pause_while_a_broker_reports_a_full_volume() {
    let mut fixture = TestController::with_brokers(&[1]);
    let mut writes_no_op = |unknown_tagged_fields| {
        let request = BrokerHeartbeatRequest {
            broker_id: 1,
            broker_epoch: fixture.epoch(1),
            unknown_tagged_fields,
            ..Default::default()
        };
        fixture.call(request, 2);
        fixture.now += 1_000;
        fixture.expire().iter().any(|record| matches!(record, MetadataRecord::NoOp(_)))
    };
    assert!(writes_no_op(Vec::new()));
    let full = RawTaggedField { tag: super::VOLUME_FULL_TAG, data: Default::default() };
    assert!(!writes_no_op(vec![full]));
    assert!((0..20).any(|_| writes_no_op(Vec::new())));
}
