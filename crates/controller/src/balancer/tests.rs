use ottla_balancer::Goal;
use ottla_metadata::config::broker::balancer::BalancerValues;
use ottla_metadata::config::broker::{OTTLA_BALANCER_HEAL_AFTER_MS, OTTLA_BALANCER_MODE};
use ottla_metadata::config::topic::OTTLA_DISKLESS_ENABLE;
use ottla_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use ottla_wire::messages::alter_partition_request::{PartitionData, TopicData};
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionRequest, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest, ResponseBody,
};

use super::*;
use crate::fixture::TestController;
use crate::{FAILOVER_VERSION, Request};

const LEADERS: &str = "leader.replication.throttled.replicas";
const FOLLOWERS: &str = "follower.replication.throttled.replicas";

fn fixture() -> TestController {
    let mut fixture = TestController::with_brokers(&[1, 2, 3]);
    fixture.topic("t", &[&[1, 2]]);
    fixture
}

fn basis(fixture: &TestController) -> Arc<MetadataImage> {
    Arc::new(fixture.controller.image.clone())
}

fn start(to: &[i32]) -> Actions {
    let planned = Move {
        partition: TopicPartition::new("t", 0),
        from: NodeId::from_wire(&[1, 2]),
        to: NodeId::from_wire(to),
        bytes: 0,
        goal: Goal::Replicas,
    };
    Actions { starts: vec![(planned, Reason::Automatic)], ..Actions::default() }
}

fn cancel() -> Actions {
    Actions { cancels: vec![TopicPartition::new("t", 0)], ..Actions::default() }
}

/// Runs a command that is based on the current metadata, and returns the number of records.
fn run(fixture: &mut TestController, actions: Actions, throttle: i64) -> usize {
    let command = BalancerCommand { basis: basis(fixture), actions, throttle };
    fixture.run(Request::balance(command)).0.len()
}

fn value(fixture: &TestController, resource: &ConfigResource, name: &str) -> Option<String> {
    fixture.controller.image.configs.get(resource)?.get(name).cloned()
}

fn rate(fixture: &TestController, broker: i32, rate: Rate) -> Option<String> {
    value(fixture, &ConfigResource::broker(NodeId(broker)), rate.setting())
}

fn lists(fixture: &TestController) -> [String; 2] {
    let list = |name| value(fixture, &ConfigResource::topic("t"), name).unwrap_or_default();
    [LEADERS, FOLLOWERS].map(list)
}

/// Sets a broker setting, and returns the error message if it is rejected.
fn set(fixture: &mut TestController, broker: &str, name: &str, value: &str) -> Option<String> {
    let config = AlterableConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: ResourceType::Broker.code(),
        resource_name: broker.to_owned(),
        configs: vec![config],
        ..Default::default()
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let ResponseBody::IncrementalAlterConfigs(mut response) = fixture.call(request, 1).1 else {
        panic!("the response has the wrong type");
    };
    response.responses.remove(0).error_message
}

fn set_isr(fixture: &mut TestController, isr: &[i32]) {
    let current = fixture.partition("t", 0);
    let partition = PartitionData {
        leader_epoch: current.leader_epoch.0,
        partition_epoch: current.partition_epoch.0,
        new_isr: isr.to_vec(),
        ..Default::default()
    };
    let topic_id = fixture.controller.image.topics.id_of("t").expect("the topic exists");
    let request = AlterPartitionRequest {
        broker_id: current.leader.0,
        broker_epoch: fixture.epoch(current.leader.0),
        topics: vec![TopicData { topic_id, partitions: vec![partition], ..Default::default() }],
        ..Default::default()
    };
    fixture.call(request, 2);
}

/// Reassigns the partition as an operator.
fn reassign(fixture: &mut TestController, replicas: &[i32]) {
    let partition =
        ReassignablePartition { replicas: Some(replicas.to_vec()), ..Default::default() };
    let topic = ReassignableTopic {
        name: "t".to_owned(),
        partitions: vec![partition],
        ..Default::default()
    };
    fixture
        .call(AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() }, 1);
}

fn recreate_topic(fixture: &mut TestController) {
    fixture
        .call(DeleteTopicsRequest { topic_names: vec!["t".to_owned()], ..Default::default() }, 5);
    fixture.topic("t", &[&[1, 2]]);
}

#[test]
fn move_is_throttled_until_it_ends_and_then_leaves_nothing_behind() {
    let mut fixture = fixture();
    let configs = fixture.controller.image.configs.clone();
    run(&mut fixture, start(&[3, 1]), 100);
    assert_eq!(lists(&fixture), ["0:1,0:2", "0:3"]);
    assert_eq!(run(&mut fixture, Actions::default(), 100), 0, "nothing has changed");
    run(&mut fixture, Actions::default(), 200);
    assert_eq!(rate(&fixture, 3, Rate::Follower).as_deref(), Some("200"));

    set_isr(&mut fixture, &[1, 2, 3]);
    assert_eq!(fixture.partition("t", 0).leader, NodeId(1));
    run(&mut fixture, Actions::default(), 200);
    let partition = fixture.partition("t", 0);
    assert_eq!((NodeId::to_wire(&partition.replicas), partition.leader), (vec![3, 1], NodeId(3)));
    assert_eq!(fixture.controller.image.configs, configs);
}

#[test]
fn operators_throttles_are_kept_even_if_they_equal_the_balancers() {
    let mut fixture = fixture();
    fixture.set_topic_config("t", LEADERS, "0:2,7:1");
    set(&mut fixture, "1", Rate::Leader.setting(), "5");
    run(&mut fixture, start(&[3, 2]), 100);
    assert_eq!(lists(&fixture), ["0:2,7:1", "0:3"], "the slower rate on broker 1 is avoided");
    set(&mut fixture, "3", Rate::Follower.setting(), "100");

    run(&mut fixture, cancel(), 100);
    assert_eq!(NodeId::to_wire(&fixture.partition("t", 0).replicas), [1, 2]);
    assert_eq!(lists(&fixture), ["0:2,7:1", ""]);
    let rates = [(1, Rate::Leader), (1, Rate::Follower), (3, Rate::Follower)];
    let rates = rates.map(|(broker, kind)| rate(&fixture, broker, kind).unwrap_or_default());
    assert_eq!(rates, ["5", "", "100"]);
    assert_eq!(ledger(&fixture.controller.image), Ledger::default());
}

#[test]
fn canceling_keeps_a_new_replica_that_is_in_sync_if_an_original_is_not() {
    for (isr, expected) in [(&[1, 3][..], [1, 3]), (&[1, 2, 3], [1, 2])] {
        let mut fixture = fixture();
        fixture.add_brokers(&[4]);
        run(&mut fixture, start(&[3, 4]), 100);
        set_isr(&mut fixture, isr);
        run(&mut fixture, cancel(), 100);
        let partition = fixture.partition("t", 0);
        assert_eq!(NodeId::to_wire(&partition.replicas), expected);
        assert_eq!(NodeId::to_wire(&partition.isr), expected);
    }
}

#[test]
fn move_can_be_canceled_after_a_diskless_failover() {
    let mut fixture = TestController::with_store(&[1, 2, 3, 4], true);
    fixture.topic("t", &[&[1, 2]]);
    fixture.set_topic_config("t", OTTLA_DISKLESS_ENABLE.name(), "true");
    run(&mut fixture, start(&[3, 2]), 100);
    for broker in [3, 2, 1] {
        fixture.heartbeat(broker, true);
    }
    let leader_epoch = fixture.partition("t", 0).leader_epoch.0;
    let partitions = vec![PartitionData { leader_epoch, ..Default::default() }];
    let topic_id = fixture.controller.image.topics.id_of("t").expect("the topic exists");
    let topics = vec![TopicData { topic_id, partitions, ..Default::default() }];
    fixture.call(AlterPartitionRequest { topics, ..Default::default() }, FAILOVER_VERSION);
    assert_eq!(NodeId::to_wire(&fixture.partition("t", 0).replicas), [3, 2, 4]);

    run(&mut fixture, cancel(), 100);
    assert_eq!(NodeId::to_wire(&fixture.partition("t", 0).replicas), [4, 2]);
    assert_eq!(lists(&fixture), ["", ""]);
    assert_eq!(ledger(&fixture.controller.image), Ledger::default());
}

#[test]
fn operators_reassignment_to_the_balancers_target_is_neither_canceled_nor_throttled() {
    for has_detour in [false, true] {
        let mut fixture = fixture();
        fixture.add_brokers(&[4]);
        run(&mut fixture, start(&[3, 2]), 100);
        if has_detour {
            reassign(&mut fixture, &[4, 2]);
            set_isr(&mut fixture, &[1, 2, 4]);
            assert!(!fixture.partition("t", 0).is_reassigning());
        }
        reassign(&mut fixture, &[3, 2]);
        run(&mut fixture, cancel(), 100);
        assert_eq!(fixture.partition("t", 0).adding, [NodeId(3)], "detour: {has_detour}");
        assert_eq!(lists(&fixture), ["", ""], "detour: {has_detour}");
    }
}

#[test]
fn operators_replacement_keeps_only_the_list_entries_for_the_operators_rates() {
    let mut fixture = fixture();
    fixture.add_brokers(&[4]);
    run(&mut fixture, start(&[3, 2]), 100);
    set(&mut fixture, "1", Rate::Leader.setting(), "5");
    reassign(&mut fixture, &[4, 2]);
    run(&mut fixture, Actions::default(), 100);
    assert_eq!(lists(&fixture), ["0:1", ""]);

    set_isr(&mut fixture, &[1, 2, 4]);
    run(&mut fixture, Actions::default(), 100);
    assert_eq!(lists(&fixture), ["", ""]);
    assert_eq!(ledger(&fixture.controller.image), Ledger::default());
}

#[test]
fn leader_is_not_throttled_while_an_original_replica_catches_up() {
    let mut fixture = fixture();
    run(&mut fixture, start(&[3, 2]), 100);
    set_isr(&mut fixture, &[1]);
    run(&mut fixture, Actions::default(), 100);
    assert_eq!(lists(&fixture), ["", "0:3"]);
    set_isr(&mut fixture, &[1, 2]);
    run(&mut fixture, Actions::default(), 100);
    assert_eq!(lists(&fixture), ["0:1,0:2", "0:3"]);
}

#[test]
fn stale_plan_is_not_carried_out() {
    let changes: [fn(&mut TestController); 4] = [
        recreate_topic,
        |fixture| set_isr(fixture, &[1]),
        |fixture| drop(fixture.heartbeat(3, true)),
        |fixture| drop(set(fixture, "3", "ottla.decommission", "true")),
    ];
    for change in changes {
        let mut fixture = fixture();
        let command =
            BalancerCommand { basis: basis(&fixture), actions: start(&[3, 2]), throttle: 1 };
        change(&mut fixture);
        assert_eq!(fixture.run(Request::balance(command)).0, []);
    }
}

#[test]
fn recreated_topic_does_not_inherit_a_move() {
    let mut fixture = fixture();
    run(&mut fixture, start(&[3, 2]), 100);
    recreate_topic(&mut fixture);
    fixture.set_topic_config("t", FOLLOWERS, "0:3");
    run(&mut fixture, cancel(), 100);
    assert_eq!(lists(&fixture), ["", "0:3"]);
    assert_eq!(ledger(&fixture.controller.image), Ledger::default());
}

#[test]
fn reordering_elects_the_new_leader_at_once() {
    let mut fixture = fixture();
    assert_eq!(run(&mut fixture, start(&[2, 1]), 100), 1);
    assert_eq!(fixture.partition("t", 0).leader, NodeId(2));
}

#[test]
fn settings_are_validated_and_apply_only_to_the_whole_cluster() {
    let mut fixture = fixture();
    let message = set(&mut fixture, "", "ottla.balancer.exclude.topics", "a.*,(b");
    assert!(message.is_some_and(|text| text.contains("(b is not a valid regular expression")));
    let message = set(&mut fixture, "1", OTTLA_BALANCER_MODE.name(), "continuous");
    assert!(message.is_some_and(|text| text.contains("--entity-default")));
    assert_eq!(set(&mut fixture, "", OTTLA_BALANCER_MODE.name(), "continuous"), None);
}

#[test]
fn confluents_settings_are_synonyms_and_dynamic_values_override_the_file() {
    let values = |pairs: &[(&str, &str)]| -> Values {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    };
    let file = values(&[
        ("confluent.balancer.enable", "true"),
        ("confluent.balancer.heal.broker.failure.threshold.ms", "7"),
        ("confluent.balancer.exclude.topic.prefixes", "a."),
        ("ottla.balancer.exclude.topics", "b+"),
    ]);
    let from_file = BalancerValues { cluster: None, file: &file };
    assert_eq!(
        [from_file.text(OTTLA_BALANCER_MODE), from_file.text(OTTLA_BALANCER_HEAL_AFTER_MS)],
        ["membership", "7"]
    );
    assert_eq!(from_file.excluded_topics(), ["b+", r"a\..*"]);

    let trigger = values(&[("confluent.balancer.heal.uneven.load.trigger", "ANY_UNEVEN_LOAD")]);
    assert_eq!(
        BalancerValues { cluster: Some(&trigger), file: &file }.text(OTTLA_BALANCER_MODE),
        "continuous"
    );
    let disabled = values(&[("confluent.balancer.enable", "false")]);
    let file = values(&[(OTTLA_BALANCER_MODE.name(), "continuous")]);
    assert_eq!(
        BalancerValues { cluster: Some(&disabled), file: &file }.text(OTTLA_BALANCER_MODE),
        "off"
    );
}
