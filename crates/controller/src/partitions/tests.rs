use ottla_ids::{LeaderEpoch, NodeId, PartitionEpoch};
use ottla_metadata::version::{ELR_VERSION, OTTLA_GROUP_CONFIGS_FEATURE};
use ottla_metadata::{LeaderRecovery, NO_LEADER, directory};
use ottla_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use ottla_wire::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use ottla_wire::messages::assign_replicas_to_dirs_request as assignments;
use ottla_wire::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_wire::messages::elect_leaders_request::TopicPartitions;
use ottla_wire::messages::update_features_request::FeatureUpdateKey;
use ottla_wire::messages::*;
use ottla_wire::{ErrorCode, Uuid};

use super::leaders::SCANNED_PER_STEP_MAX;
use crate::fixture::TestController;

fn state(fixture: &TestController, broker_id: i32) -> BrokerState {
    BrokerState { broker_id, broker_epoch: fixture.epoch(broker_id), ..Default::default() }
}

/// Builds an ISR change request from the leader of `t-0`.
pub(crate) fn isr_request(fixture: &TestController, isr: &[i32]) -> PartitionData {
    let partition = fixture.partition("t", 0);
    PartitionData {
        partition_index: 0,
        leader_epoch: partition.leader_epoch.0,
        partition_epoch: partition.partition_epoch.0,
        new_isr_with_epochs: isr.iter().map(|id| state(fixture, *id)).collect(),
        leader_recovery_state: 0,
        ..Default::default()
    }
}

pub(crate) fn alter(
    fixture: &mut TestController,
    broker_id: i32,
    partition: PartitionData,
) -> (i16, Vec<i32>) {
    let topic_id = fixture.controller.image().topics.id_of("t").expect("the topic exists");
    let topic = TopicData { topic_id, partitions: vec![partition], ..Default::default() };
    let request = AlterPartitionRequest {
        broker_id,
        broker_epoch: fixture.epoch(broker_id),
        topics: vec![topic],
        ..Default::default()
    };
    let ResponseBody::AlterPartition(response) = fixture.call(request, 3).1 else { panic!() };
    let partition = &response.topics[0].partitions[0];
    (partition.error_code, partition.isr.clone())
}

pub(super) fn reassign(
    fixture: &mut TestController,
    replicas: Option<&[i32]>,
) -> (i16, Option<String>) {
    let partition = ReassignablePartition {
        partition_index: 0,
        replicas: replicas.map(<[i32]>::to_vec),
        ..Default::default()
    };
    let topic = ReassignableTopic {
        name: "t".to_owned(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };
    let ResponseBody::AlterPartitionReassignments(response) = fixture.call(request, 1).1 else {
        panic!()
    };
    let partition = &response.responses[0].partitions[0];
    (partition.error_code, partition.error_message.clone())
}

fn elect(fixture: &mut TestController, election_type: i8, topic: &str) -> (i16, Option<String>) {
    let topics =
        TopicPartitions { topic: topic.to_owned(), partitions: vec![0], ..Default::default() };
    let request = ElectLeadersRequest {
        election_type,
        topic_partitions: Some(vec![topics]),
        ..Default::default()
    };
    let ResponseBody::ElectLeaders(response) = fixture.call(request, 2).1 else { panic!() };
    let partition = &response.replica_election_results[0].partition_result[0];
    (partition.error_code, partition.error_message.clone())
}

/// Lets one broker's session expire while the other brokers keep sending heartbeats.
pub(super) fn expire_session(fixture: &mut TestController, broker: i32, others: &[i32]) {
    fixture.now += 9_000;
    for other in others {
        fixture.heartbeat(*other, false);
    }
    while fixture.controller.is_active(NodeId(broker)) {
        fixture.expire();
    }
}

#[test]
fn leaders_shrink_and_grow_their_isrs() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    fixture.topic("t", &[&[1, 2, 3]]);
    for isr in [&[1, 2][..], &[1], &[1, 2, 3]] {
        let request = isr_request(&fixture, isr);
        assert_eq!(alter(&mut fixture, 1, request), (0, isr.to_vec()));
        assert_eq!(NodeId::to_wire(&fixture.partition("t", 0).isr), isr);
        assert_eq!(fixture.partition("t", 0).leader_epoch, LeaderEpoch(0));
    }
}

#[test]
fn invalid_isrs_are_rejected() {
    use ErrorCode as E;
    type Mutation = fn(&mut PartitionData);
    let cases: [(i32, Mutation, ErrorCode); 9] = [
        (1, |requested| requested.partition_index = 9, E::UnknownTopicOrPartition),
        (1, |requested| requested.leader_epoch += 1, E::NotController),
        (1, |requested| requested.partition_epoch += 1, E::NotController),
        (1, |requested| requested.leader_epoch -= 1, E::FencedLeaderEpoch),
        (2, |_| (), E::InvalidRequest),
        (1, |requested| requested.partition_epoch -= 1, E::InvalidUpdateVersion),
        (1, |requested| requested.new_isr_with_epochs.remove(0).broker_id = 0, E::InvalidRequest),
        (1, |requested| requested.leader_recovery_state = 1, E::InvalidRequest),
        (1, |requested| requested.new_isr_with_epochs[1].broker_epoch += 1, E::IneligibleReplica),
    ];
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    fixture.topic("t", &[&[1, 2]]);
    for (broker, mutate, code) in cases {
        let mut request = isr_request(&fixture, &[1, 2]);
        mutate(&mut request);
        assert_eq!(alter(&mut fixture, broker, request).0, code.code(), "{code}");
    }
    assert_eq!(fixture.partition("t", 0).partition_epoch, PartitionEpoch(0));
}

#[test]
fn reassignments_complete_once_new_replicas_are_in_sync() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    fixture.topic("t", &[&[1, 2]]);
    assert_eq!(reassign(&mut fixture, Some(&[3, 2])), (0, None));
    let open = fixture.partition("t", 0);
    assert_eq!(
        (open.replicas, open.adding, open.removing),
        (vec![NodeId(3), NodeId(2), NodeId(1)], vec![NodeId(3)], vec![NodeId(1)])
    );
    let request = ListPartitionReassignmentsRequest::default();
    let request = ListPartitionReassignmentsRequest { topics: None, ..request };
    let ResponseBody::ListPartitionReassignments(list) = fixture.call(request, 0).1 else {
        panic!()
    };
    assert_eq!(list.topics[0].partitions[0].adding_replicas, [3]);
    // The last step removes the leader, whose request gets NEW_LEADER_ELECTED.
    let request = isr_request(&fixture, &[1, 2, 3]);
    assert_eq!(alter(&mut fixture, 1, request).0, ErrorCode::NewLeaderElected.code());
    let done = fixture.partition("t", 0);
    assert_eq!((done.replicas.as_slice(), done.leader), (&[NodeId(3), NodeId(2)][..], NodeId(3)));
    assert!(!done.is_reassigning());
}

#[test]
fn cancelled_reassignments_restore_the_replicas() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    fixture.topic("t", &[&[1, 2]]);
    assert_eq!(reassign(&mut fixture, None), (85, None), "Kafka returns no message for this error");
    reassign(&mut fixture, Some(&[3, 2]));
    assert_eq!(reassign(&mut fixture, None), (0, None));
    let partition = fixture.partition("t", 0);
    assert_eq!(
        (partition.replicas.as_slice(), partition.leader),
        (&[NodeId(2), NodeId(1)][..], NodeId(1))
    );
    assert!(!partition.is_reassigning());
    assert_eq!(partition.directories.len(), 2);
}

#[test]
fn preferred_leaders_are_elected_on_request_and_periodically() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[1, 2]]);
    let settled = (84, Some(ErrorCode::ElectionNotNeeded.message().to_owned()));
    assert_eq!(elect(&mut fixture, 0, "t"), settled);
    assert_eq!(elect(&mut fixture, 0, "nn"), (3, Some("No such topic as nn".to_owned())));
    expire_session(&mut fixture, 1, &[2]);
    assert_eq!(fixture.partition("t", 0).leader, NodeId(2));
    assert_eq!(elect(&mut fixture, 0, "t").0, ErrorCode::PreferredLeaderNotAvailable.code());
    fixture.heartbeat(1, false);
    let request = isr_request(&fixture, &[2, 1]);
    assert_eq!(alter(&mut fixture, 2, request).0, 0);
    // The controller also runs the election automatically every five minutes.
    fixture.now += 300_000;
    for _ in 0..20 {
        fixture.heartbeat(1, false);
        fixture.heartbeat(2, false);
        fixture.expire();
    }
    assert_eq!(fixture.partition("t", 0).leader, NodeId(1));
}

#[test]
fn unknown_election_type_without_partitions_is_not_an_error() {
    let mut fixture = TestController::with_brokers(&[1]);
    fixture.topic("t", &[&[1]]);
    for (topic_partitions, expected) in
        [(Some(Vec::new()), ErrorCode::None), (None, ErrorCode::InvalidRequest)]
    {
        let request = ElectLeadersRequest {
            election_type: 7,
            topic_partitions,
            ..ElectLeadersRequest::default()
        };
        let ResponseBody::ElectLeaders(response) = fixture.call(request, 2).1 else { panic!() };
        assert_eq!(response.error_code, expected.code());
    }
}

#[test]
fn unclean_elections_must_be_enabled_for_the_topic() {
    for (enabled, leader) in [("false", NO_LEADER), ("true", NodeId(2))] {
        let mut fixture = TestController::with_brokers(&[1, 2]);
        fixture.topic("t", &[&[1, 2]]);
        fixture.set_topic_config("t", "unclean.leader.election.enable", enabled);
        let request = isr_request(&fixture, &[1]);
        alter(&mut fixture, 1, request);
        expire_session(&mut fixture, 1, &[2]);
        let partition = fixture.partition("t", 0);
        assert_eq!(partition.leader, leader, "{enabled}");
        if leader == NodeId(2) {
            assert_eq!(partition.isr, [NodeId(2)]);
            assert_eq!(partition.leader_recovery, LeaderRecovery::Recovering);
        }
    }
}

#[test]
fn periodic_elections_continue_past_partitions_without_their_preferred_leader() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    let lost_assignment: &[i32] = &[3, 1];
    fixture.topic("lost", &vec![lost_assignment; SCANNED_PER_STEP_MAX]);
    fixture.topic("t", &[&[2, 1]]);
    expire_session(&mut fixture, 3, &[1, 2]);
    expire_session(&mut fixture, 2, &[1]);
    fixture.heartbeat(2, false);
    let request = isr_request(&fixture, &[1, 2]);
    assert_eq!(alter(&mut fixture, 1, request), (0, vec![1, 2]));
    fixture.now += 300_000;
    fixture.heartbeat(1, false);
    fixture.heartbeat(2, false);
    let steps = (1..=3).find(|_| {
        fixture.expire();
        fixture.partition("t", 0).leader == NodeId(2)
    });
    assert!(steps.is_some_and(|steps| steps <= 2), "{steps:?}");
}

#[test]
fn replicas_stay_eligible_below_min_insync_replicas() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[1, 2]]);
    fixture.set_topic_config("t", "min.insync.replicas", "2");
    expire_session(&mut fixture, 2, &[1]);
    let partition = fixture.partition("t", 0);
    assert_eq!(
        (partition.isr.as_slice(), partition.elr.as_slice()),
        (&[NodeId(1)][..], &[NodeId(2)][..])
    );
    expire_session(&mut fixture, 1, &[]);
    let partition = fixture.partition("t", 0);
    assert_eq!((partition.leader, partition.elr), (NO_LEADER, vec![NodeId(1), NodeId(2)]));
    // The eligible replica's broker comes back first and becomes leader with no data loss.
    fixture.heartbeat(2, false);
    let partition = fixture.partition("t", 0);
    assert_eq!((partition.leader, partition.isr.as_slice()), (NodeId(2), &[NodeId(2)][..]));
    assert_eq!(partition.leader_recovery, LeaderRecovery::Recovered);
    assert_eq!(partition.elr, [NodeId(1)]);
}

/// A broker reports which directory holds its `t-0` replica.
pub(super) fn assign(fixture: &mut TestController, broker_id: i32, directory: Uuid) {
    let topic = assignments::TopicData {
        topic_id: fixture.controller.image().topics.id_of("t").expect("the topic exists"),
        partitions: vec![assignments::PartitionData::default()],
        ..Default::default()
    };
    let directory =
        assignments::DirectoryData { id: directory, topics: vec![topic], ..Default::default() };
    let request = AssignReplicasToDirsRequest {
        broker_id,
        broker_epoch: fixture.epoch(broker_id),
        directories: vec![directory],
        ..Default::default()
    };
    let ResponseBody::AssignReplicasToDirs(response) = fixture.call(request, 0).1 else { panic!() };
    assert_eq!(
        (response.error_code, response.directories[0].topics[0].partitions[0].error_code),
        (0, 0)
    );
}

#[test]
fn replicas_on_full_volumes_leave_the_isr_except_for_the_last() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[1, 2]]);
    for broker in [1, 2] {
        assign(&mut fixture, broker, directory::full(Uuid::from_halves(1_000, broker as u64)));
        let partition = fixture.partition("t", 0);
        assert_eq!((partition.leader, partition.isr), (NodeId(2), vec![NodeId(2)]));
    }
}

/// Sets up `t-0` with broker 1 as leader and broker 2 in the ELR after a clean shutdown.
fn fixture_with_eligible_replica() -> TestController {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[1, 2]]);
    fixture.set_topic_config("t", "min.insync.replicas", "2");
    fixture.heartbeat(2, true);
    assert_eq!(
        (fixture.partition("t", 0).isr, fixture.partition("t", 0).elr),
        (vec![NodeId(1)], vec![NodeId(2)])
    );
    fixture
}

/// An unregistered broker may come back with different disks and without its records.
#[test]
fn unregistered_brokers_are_not_eligible_when_they_come_back() {
    let mut fixture = fixture_with_eligible_replica();
    let epoch = fixture.epoch(2);
    fixture.call(UnregisterBrokerRequest { broker_id: 2, ..Default::default() }, 0);
    assert_eq!(fixture.register(2, 9, epoch), 0);
    assert!(fixture.partition("t", 0).elr.is_empty());
    fixture.heartbeat(2, false);
    expire_session(&mut fixture, 1, &[2]);
    assert_eq!(
        (fixture.partition("t", 0).leader, fixture.partition("t", 0).elr),
        (NO_LEADER, vec![NodeId(1)])
    );
    fixture.heartbeat(1, false);
    assert_eq!(fixture.partition("t", 0).leader, NodeId(1));
}

#[test]
fn replicas_without_their_log_are_not_eligible() {
    let mut fixture = fixture_with_eligible_replica();
    let epoch = fixture.epoch(2);
    assert_eq!(fixture.register(2, 9, epoch), 0);
    assert_eq!(fixture.partition("t", 0).elr, [NodeId(2)], "the shutdown was clean");
    assign(&mut fixture, 2, directory::LOST);
    assert!(fixture.partition("t", 0).elr.is_empty());
    fixture.heartbeat(2, false);
    assign(&mut fixture, 2, Uuid::from_halves(1_000, 2));
    expire_session(&mut fixture, 1, &[2]);
    assert_eq!(fixture.partition("t", 0).leader, NO_LEADER);
    fixture.heartbeat(1, false);
    assert_eq!(fixture.partition("t", 0).leader, NodeId(1));
}

#[test]
fn any_replica_leads_when_all_have_lost_their_log() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[1, 2]]);
    expire_session(&mut fixture, 2, &[1]);
    expire_session(&mut fixture, 1, &[]);
    for broker in [1, 2] {
        assert_eq!(fixture.register(broker, 9, -1), 0);
        assign(&mut fixture, broker, directory::LOST);
        assert_eq!(fixture.partition("t", 0).leader, NO_LEADER);
    }
    // Broker 1 was the last one in sync, and does not come back.
    fixture.heartbeat(2, false);
    assert_eq!(
        (fixture.partition("t", 0).leader, fixture.partition("t", 0).isr),
        (NodeId(2), vec![NodeId(2)])
    );
}

/// A broker deletes a removed replica's log.
#[test]
fn removed_replicas_are_not_eligible_when_they_are_added_again() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3, 4]);
    fixture.topic("t", &[&[1, 2, 4]]);
    fixture.set_topic_config("t", "min.insync.replicas", "3");
    expire_session(&mut fixture, 4, &[1, 2, 3]);
    expire_session(&mut fixture, 2, &[1, 3]);
    assert_eq!(fixture.partition("t", 0).elr, [2, 4].map(NodeId));
    reassign(&mut fixture, Some(&[1, 2, 3]));
    let request = isr_request(&fixture, &[1, 3]);
    assert_eq!(alter(&mut fixture, 1, request).0, 0);
    assert_eq!(
        (fixture.partition("t", 0).replicas, fixture.partition("t", 0).elr),
        (vec![NodeId(1), NodeId(2), NodeId(3)], vec![NodeId(2)])
    );
}

/// A leaderless partition's ISR can become empty only if ELR was disabled when it lost its leader.
#[test]
fn last_replica_in_sync_is_the_last_known_leader() {
    let mut fixture = TestController::with_brokers(&[1]);
    fixture.topic("t", &[&[1]]);
    let set_level = |fixture: &mut TestController, max_version_level, upgrade_type| {
        let feature = ELR_VERSION.to_owned();
        let update =
            FeatureUpdateKey { feature, max_version_level, upgrade_type, ..Default::default() };
        let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
        let ResponseBody::UpdateFeatures(response) = fixture.call(request, 1).1 else { panic!() };
        assert_eq!(response.error_code, 0, "{response:?}");
    };
    set_level(&mut fixture, 0, 2);
    expire_session(&mut fixture, 1, &[]);
    assert_eq!(
        (fixture.partition("t", 0).leader, fixture.partition("t", 0).isr),
        (NO_LEADER, vec![NodeId(1)])
    );
    set_level(&mut fixture, 1, 1);
    assert_eq!(fixture.register(1, 9, -1), 0);
    let partition = fixture.partition("t", 0);
    assert_eq!((partition.isr, partition.last_known_elr), (vec![], vec![NodeId(1)]));
    fixture.heartbeat(1, false);
    assert_eq!(fixture.partition("t", 0).leader, NodeId(1));
}

#[test]
fn replica_stays_eligible_until_the_only_remaining_machine_confirms_the_isr() {
    for is_confirmed in [false, true] {
        let mut fixture = TestController::new();
        for (broker, machine) in [(1, "ottla.machine.a"), (2, "ottla.machine.b")] {
            let (_, range) = OTTLA_GROUP_CONFIGS_FEATURE;
            fixture.extra_features = vec![OTTLA_GROUP_CONFIGS_FEATURE, (machine, range)];
            fixture.add_brokers(&[broker]);
        }
        fixture.topic("t", &[&[1, 2]]);
        fixture.heartbeat(1, true);
        let partition = fixture.partition("t", 0);
        assert_eq!((partition.isr, partition.elr), (vec![NodeId(2)], vec![NodeId(1)]));
        if is_confirmed {
            let request = isr_request(&fixture, &[2]);
            assert_eq!(alter(&mut fixture, 2, request), (0, vec![2]));
        }
        expire_session(&mut fixture, 2, &[]);
        assert_eq!(fixture.register(2, 9, -1), 0);
        fixture.heartbeat(2, false);
        let expected = if is_confirmed { NodeId(2) } else { NO_LEADER };
        assert_eq!(fixture.partition("t", 0).leader, expected, "only broker 1 is known complete");
    }
}

#[test]
fn requests_reassign_ten_thousand_partitions_at_most() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    for name in ["a", "b"] {
        fixture.topic(name, &[&[1][..]; 5_001]);
    }
    let partition = |partition_index| ReassignablePartition {
        partition_index,
        replicas: Some(vec![2]),
        ..Default::default()
    };
    let topic = |name: &str| ReassignableTopic {
        name: name.to_owned(),
        partitions: (0..5_001).map(partition).collect(),
        ..Default::default()
    };
    let topics = vec![topic("a"), topic("b")];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    let (records, response) = fixture.call(request, 1);
    let ResponseBody::AlterPartitionReassignments(response) = response else { panic!() };
    let responses = response.responses.iter().flat_map(|topic| &topic.partitions);
    let rejected = responses.filter(|partition| partition.error_code == -1).count();
    assert_eq!((records.len(), rejected), (10_000, 2));
}

#[test]
fn request_reassigns_a_partition_only_once() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    fixture.topic("t", &[&[1, 2]]);
    let target =
        |replicas| ReassignablePartition { replicas: Some(replicas), ..Default::default() };
    let partitions = vec![target(vec![1, 2, 3]), target(vec![2, 1])];
    let topic = ReassignableTopic { name: "t".to_owned(), partitions, ..Default::default() };
    let request = AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };
    let ResponseBody::AlterPartitionReassignments(response) = fixture.call(request, 1).1 else {
        panic!()
    };
    assert_eq!(response.responses[0].partitions[1].error_code, ErrorCode::InvalidRequest.code());
    assert_eq!(NodeId::to_wire(&fixture.partition("t", 0).replicas), [1, 2, 3]);
}

#[test]
fn request_changes_an_isr_only_once() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    let topic_id = fixture.topic("t", &[&[1, 2, 3]]);
    let partitions = vec![isr_request(&fixture, &[1]), isr_request(&fixture, &[1, 2])];
    let request = AlterPartitionRequest {
        broker_id: 1,
        broker_epoch: fixture.epoch(1),
        topics: vec![TopicData { topic_id, partitions, ..Default::default() }],
        ..Default::default()
    };
    let ResponseBody::AlterPartition(response) = fixture.call(request, 3).1 else { panic!() };
    assert_eq!(response.topics[0].partitions[1].error_code, ErrorCode::InvalidRequest.code());
    assert_eq!(fixture.partition("t", 0).isr, [NodeId(1)]);
}

#[test]
fn request_elects_a_leader_only_once() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("t", &[&[1, 2]]);
    reassign(&mut fixture, Some(&[2, 1]));
    let topic =
        TopicPartitions { topic: "t".to_owned(), partitions: vec![0, 0], ..Default::default() };
    let request = ElectLeadersRequest { topic_partitions: Some(vec![topic]), ..Default::default() };
    let (records, response) = fixture.call(request, 2);
    let ResponseBody::ElectLeaders(response) = response else { panic!() };
    let results = &response.replica_election_results[0].partition_result;
    assert_eq!((results[0].error_code, results[1].error_code), (0, 0));
    assert_eq!(records.len(), 1);
    assert_eq!(fixture.partition("t", 0).leader, NodeId(2));
}

#[test]
fn partition_added_during_a_reassignment_has_the_target_replication_factor() {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    fixture.topic("t", &[&[1, 2]]);
    assert_eq!(reassign(&mut fixture, Some(&[1, 3])), (0, None));
    let topic = CreatePartitionsTopic {
        name: "t".to_owned(),
        count: 2,
        assignments: None,
        ..Default::default()
    };
    fixture.call(CreatePartitionsRequest { topics: vec![topic], ..Default::default() }, 3);
    assert_eq!(fixture.partition("t", 1).replicas.len(), 2);
}
