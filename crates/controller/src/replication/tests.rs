//! Tests of automatic replication, with the real planner.

use ottla_balancer::{Round, Rounds};
use ottla_metadata::ResourceType;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::properties::parse;
use ottla_metadata::decommission;
use ottla_time::MonotonicTime;
use ottla_wire::additions::{Addition as _, DefaultReplication, FixedReplication};
use ottla_wire::messages::alter_configs_request::AlterConfigsResource;
use ottla_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use ottla_wire::messages::alter_partition_request::{PartitionData, TopicData};
use ottla_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::messages::{
    AlterConfigsRequest, AlterPartitionReassignmentsRequest, AlterPartitionRequest,
    CreateTopicsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest, RemoveTopicRecord,
    ResponseBody, UnregisterBrokerRequest,
};

use super::*;
use crate::balancer::{BalancerCommand, ledger, snapshot};
use crate::fixture::TestController;
use crate::{Request, Settings};

/// Creates a cluster that Ottla has formed, or else a migrated cluster.
fn cluster(is_formed: bool, file: &str, brokers: &[i32]) -> TestController {
    let (server, _) = ServerConfig::new(parse(file)).expect("valid");
    let mut settings = Settings::new("cluster", NodeId(1), server);
    let record = bootstrap_record(settings.server.values());
    settings.bootstrap_records.extend(record.filter(|_| is_formed));
    let mut fixture = TestController::with_settings(settings);
    fixture.add_brokers(brokers);
    fixture
}

fn topic(name: &str, replication_factor: i16, min_isr: Option<&str>) -> CreatableTopic {
    let configs = min_isr.map(|value| CreatableTopicConfig {
        name: MIN_ISR.to_owned(),
        value: Some(value.to_owned()),
        ..Default::default()
    });
    CreatableTopic {
        name: name.to_owned(),
        num_partitions: 1,
        replication_factor,
        configs: Vec::from_iter(configs),
        ..Default::default()
    }
}

fn create(fixture: &mut TestController, topics: Vec<CreatableTopic>) {
    fixture.call(CreateTopicsRequest { topics, ..Default::default() }, 7);
}

/// Returns a topic's number of replicas and its own minimum.
fn shape<'a>(fixture: &'a TestController, name: &str) -> (usize, Option<&'a str>) {
    let own = fixture.controller.image.configs.topic(name);
    let min_isr = own.and_then(|own| own.get(MIN_ISR)).map(String::as_str);
    (fixture.partition(name, 0).replicas.len(), min_isr)
}

/// Runs a round of the balancer in the mode `off`.
fn round(fixture: &mut TestController) {
    let basis = Arc::new(fixture.controller.image.clone());
    let round = Round {
        settings: &ottla_balancer::Settings::default(),
        ledger: &ledger(&basis),
        is_requested: false,
        has_traffic: false,
        now: MonotonicTime::ZERO,
    };
    let cluster = snapshot(&basis, fixture.controller.settings.server.values());
    let actions = Rounds::default().run(cluster, round).actions;
    fixture.run(Request::balance(BalancerCommand { basis, actions, throttle: 100 }));
}

/// Lets the replicas on all running brokers catch up.
fn catch_up(fixture: &mut TestController) {
    let image = fixture.controller.image.clone();
    for topic in image.topics.iter() {
        let current = topic.partition(0).expect("one partition");
        let running = current.replicas.iter().filter(|id| fixture.controller.is_active(**id));
        let partitions = vec![PartitionData {
            leader_epoch: current.leader_epoch.0,
            partition_epoch: current.partition_epoch.0,
            new_isr: running.map(|id| id.0).collect(),
            ..Default::default()
        }];
        let request = AlterPartitionRequest {
            broker_id: current.leader.0,
            broker_epoch: fixture.epoch(current.leader.0),
            topics: vec![TopicData { topic_id: topic.id, partitions, ..Default::default() }],
            ..Default::default()
        };
        fixture.call(request, 2);
    }
}

fn settle(fixture: &mut TestController) {
    for _ in 0..8 {
        round(fixture);
        catch_up(fixture);
    }
    assert!(!fixture.controller.replication_policy().has_work());
    assert_eq!(ledger(&fixture.controller.image), Default::default());
}

/// Sends a request that changes settings, and returns its error message.
fn alter(fixture: &mut TestController, request: IncrementalAlterConfigsRequest) -> Option<String> {
    let ResponseBody::IncrementalAlterConfigs(mut response) = fixture.call(request, 1).1 else {
        panic!("unexpected response type");
    };
    response.responses.remove(0).error_message
}

fn set_for_cluster(fixture: &mut TestController, name: &str, value: &str) {
    let change = (name.to_owned(), Some(value.to_owned()));
    let mut request = decommission::settings_request(NodeId(1), [change]);
    assert_eq!(request.resources[0].resource_type, ResourceType::Broker.code());
    request.resources[0].resource_name.clear();
    assert_eq!(alter(fixture, request), None);
}

fn reassign(fixture: &mut TestController, name: &str, replicas: &[i32]) {
    let partitions =
        vec![ReassignablePartition { replicas: Some(replicas.to_vec()), ..Default::default() }];
    let topics =
        vec![ReassignableTopic { name: name.to_owned(), partitions, ..Default::default() }];
    fixture.call(AlterPartitionReassignmentsRequest { topics, ..Default::default() }, 0);
}

#[test]
fn new_topic_has_a_replica_per_broker_unless_someone_has_chosen() {
    for (is_formed, file, brokers, factor, min_isr, expected) in [
        (true, "", 1, -1, None, (1, None)),
        (true, "", 2, -1, None, (2, None)),
        (true, "", 3, -1, None, (3, Some("2"))),
        (true, "", 5, -1, None, (3, Some("2"))),
        (true, "", 5, 4, None, (4, Some("2"))),
        (true, "", 5, 2, None, (2, None)),
        (true, "", 3, -1, Some("1"), (3, Some("1"))),
        (true, "default.replication.factor=1", 3, -1, None, (1, None)),
        (true, "min.insync.replicas=1", 3, -1, None, (3, None)),
        (true, "min.insync.replicas=3", 3, -1, None, (3, None)),
        (true, "ottla.replication.automatic=false", 3, -1, None, (1, None)),
        (false, "", 3, -1, None, (1, None)),
        (false, "", 3, 3, None, (3, None)),
    ] {
        let mut fixture = cluster(is_formed, file, &Vec::from_iter(1..=brokers));
        create(&mut fixture, vec![topic("t", factor, min_isr)]);
        assert_eq!(shape(&fixture, "t"), expected, "{is_formed} {file} {brokers} {factor}");
        assert!(!fixture.controller.replication_policy().has_work(), "{file} {brokers} {factor}");
    }
}

#[test]
fn marks_and_minimums_do_not_count_toward_the_size_of_a_request() {
    let mut fixture = cluster(true, "", &[1, 2, 3]);
    create(&mut fixture, vec![CreatableTopic { num_partitions: 9999, ..topic("t", -1, None) }]);
    assert_eq!(shape(&fixture, "t"), (3, Some("2")));
}

#[test]
fn topic_is_created_while_a_broker_is_down() {
    let mut fixture = cluster(true, "", &[1, 2]);
    fixture.register(3, 1, -1);
    create(&mut fixture, vec![topic("t", -1, None)]);
    assert_eq!(shape(&fixture, "t"), (3, Some("2")));
    assert_eq!(fixture.partition("t", 0).isr.len(), 2);
}

#[test]
fn minimum_rises_only_after_the_third_replica_is_in_sync() {
    let mut fixture = cluster(true, "", &[1]);
    create(&mut fixture, vec![topic("t", -1, None)]);
    fixture.add_brokers(&[2, 3, 4]);
    assert!(fixture.controller.replication_policy().has_work());
    for replicas in [2, 3] {
        round(&mut fixture);
        round(&mut fixture);
        assert_eq!(shape(&fixture, "t"), (replicas, None));
        let own = fixture.controller.image.configs.topic("t").expect("the move is throttled");
        assert!(own.contains_key("follower.replication.throttled.replicas"));
        catch_up(&mut fixture);
        round(&mut fixture);
    }
    settle(&mut fixture);
    assert_eq!(shape(&fixture, "t"), (3, Some("2")));
    assert_eq!(fixture.controller.image.configs.topic("t").expect("the minimum").len(), 1);
}

#[test]
fn only_defaults_follow_the_cluster() {
    let mut fixture = cluster(true, "", &[1]);
    let internal = |name, includes_min_isr| CreatableTopic {
        unknown_tagged_fields: vec![DefaultReplication { includes_min_isr }.field().unwrap()],
        ..topic(name, 3, Some("1"))
    };
    let defaults = ["default", "pinned", "reassigned", "moved", "minimum"];
    create(&mut fixture, defaults.map(|name| topic(name, -1, None)).into());
    create(
        &mut fixture,
        vec![topic("explicit", 1, None), internal("a", true), internal("b", false)],
    );
    fixture.topic("assigned", &[&[1]]);
    let unknown_tagged_fields = vec![FixedReplication(vec!["pinned".to_owned()]).field().unwrap()];
    let pin = AlterPartitionReassignmentsRequest { unknown_tagged_fields, ..Default::default() };
    fixture.call(pin, 0);
    fixture.set_topic_config("minimum", MIN_ISR, "1");
    fixture.add_brokers(&[2, 3]);
    reassign(&mut fixture, "reassigned", &[1, 2]);
    reassign(&mut fixture, "moved", &[2]);
    settle(&mut fixture);
    for (name, expected) in [
        ("default", (3, Some("2"))),
        ("moved", (3, Some("2"))),
        ("a", (3, Some("2"))),
        ("b", (3, Some("1"))),
        ("minimum", (3, Some("1"))),
        ("reassigned", (2, None)),
        ("pinned", (1, None)),
        ("explicit", (1, None)),
        ("assigned", (1, None)),
    ] {
        assert_eq!(shape(&fixture, name), expected, "{name}");
    }
    reassign(&mut fixture, "explicit", &[1, 2, 3]);
    settle(&mut fixture);
    assert_eq!(shape(&fixture, "explicit"), (3, Some("2")));
}

#[test]
fn operators_minimum_for_the_cluster_replaces_the_automatic_minimum() {
    for value in ["1", "3"] {
        let mut fixture = cluster(true, "", &[1, 2, 3]);
        let names = ["t", "confirmed", "__transaction_state"];
        create(&mut fixture, names.map(|name| topic(name, -1, None)).into());
        fixture.set_topic_config("confirmed", MIN_ISR, "2");
        set_for_cluster(&mut fixture, MIN_ISR, value);
        settle(&mut fixture);
        assert_eq!(names.map(|name| shape(&fixture, name).1), [None, Some("2"), Some("2")]);
    }
}

#[test]
fn decommission_removes_automatic_replicas_and_cancellation_restores_them() {
    let mut fixture = cluster(true, "", &[1, 2, 3]);
    create(&mut fixture, vec![topic("t", -1, None)]);
    for (id, is_requested, expected) in [
        (3, true, (2, None)),
        (3, false, (3, Some("2"))),
        (3, true, (2, None)),
        (2, true, (1, None)),
    ] {
        assert_eq!(alter(&mut fixture, decommission::request(id, is_requested)), None);
        settle(&mut fixture);
        assert_eq!(shape(&fixture, "t"), expected);
    }
    assert_eq!(fixture.partition("t", 0).leader, NodeId(1));
}

#[test]
fn decommission_keeps_the_replicas_that_are_required() {
    for (file, factor, is_running) in
        [("", 3, true), ("ottla.topic.replication.factor.min=3", -1, true), ("", -1, false)]
    {
        let mut fixture = cluster(true, file, &[1, 3]);
        fixture.register(2, 1, -1);
        if is_running {
            fixture.heartbeat(2, false);
        }
        create(&mut fixture, vec![topic("t", factor, None)]);
        let error = alter(&mut fixture, decommission::request(3, true)).expect("an error");
        assert!(error.contains("Too few brokers would remain"), "{error}");
    }
}

#[test]
fn decommission_keeps_the_replicas_that_a_chosen_minimum_needs() {
    for (file, own) in [("", Some("2")), ("min.insync.replicas=2", None)] {
        let mut fixture = cluster(true, file, &[1, 2, 3]);
        create(&mut fixture, vec![topic("t", -1, own)]);
        assert_eq!(alter(&mut fixture, decommission::request(3, true)), None);
        settle(&mut fixture);
        let error = alter(&mut fixture, decommission::request(2, true)).expect("an error");
        assert!(error.contains("Too few brokers would remain"), "{error}");
    }
}

#[test]
fn two_brokers_that_are_down_can_be_decommissioned() {
    let mut fixture = cluster(true, "", &[1]);
    fixture.register(2, 1, -1);
    fixture.register(3, 1, -1);
    create(&mut fixture, vec![topic("t", -1, None)]);
    for id in [2, 3] {
        assert_eq!(alter(&mut fixture, decommission::request(id, true)), None);
    }
    settle(&mut fixture);
    assert_eq!(shape(&fixture, "t"), (1, None));
}

#[test]
fn replica_on_an_unregistered_broker_is_no_copy() {
    let mut fixture = cluster(true, "", &[1, 2, 3]);
    create(&mut fixture, vec![topic("t", -1, None)]);
    fixture.call(UnregisterBrokerRequest { broker_id: 3, ..Default::default() }, 0);
    settle(&mut fixture);
    assert_eq!(shape(&fixture, "t").1, None);
    fixture.add_brokers(&[4]);
    settle(&mut fixture);
    assert_eq!(shape(&fixture, "t"), (3, Some("2")));
    assert!(fixture.partition("t", 0).isr.contains(&NodeId(4)));
}

#[test]
fn replacing_all_settings_keeps_the_automatic_minimum() {
    let mut fixture = cluster(true, "", &[1, 2, 3]);
    create(&mut fixture, vec![topic("t", -1, None), topic("chosen", -1, Some("3"))]);
    let resources = ["t", "chosen"].map(|name| AlterConfigsResource {
        resource_type: ResourceType::Topic.code(),
        resource_name: name.to_owned(),
        ..Default::default()
    });
    fixture.call(AlterConfigsRequest { resources: resources.into(), ..Default::default() }, 2);
    assert_eq!([shape(&fixture, "t").1, shape(&fixture, "chosen").1], [Some("2"), None]);
}

#[test]
fn opting_in_leaves_a_larger_factor_alone() {
    let mut fixture = cluster(false, "", &[1, 2, 3, 4]);
    create(&mut fixture, vec![topic("_schemas", 4, None)]);
    set_for_cluster(&mut fixture, OTTLA_REPLICATION_AUTOMATIC.name(), "true");
    settle(&mut fixture);
    assert!(alter(&mut fixture, decommission::request(4, true)).is_some());
}

#[test]
fn migrated_cluster_changes_only_its_audit_topic_until_an_operator_opts_in() {
    let mut fixture = cluster(false, "share.coordinator.state.topic.replication.factor=1", &[1]);
    let names = ["t", "__share_group_state", "__consumer_offsets", "_schemas"];
    create(&mut fixture, names.map(|name| topic(name, -1, None)).into());
    let transactions = topic("__transaction_state", 1, Some("1"));
    create(&mut fixture, vec![transactions, topic(AUDIT_TOPIC, 1, None)]);
    fixture.add_brokers(&[2, 3]);
    settle(&mut fixture);
    assert_eq!(names.map(|name| shape(&fixture, name).0), [1; 4]);
    assert_eq!(shape(&fixture, AUDIT_TOPIC), (3, Some("2")));
    set_for_cluster(&mut fixture, OTTLA_REPLICATION_AUTOMATIC.name(), "true");
    settle(&mut fixture);
    assert_eq!(names.map(|name| shape(&fixture, name).0), [1, 1, 3, 3]);
    assert_eq!(shape(&fixture, "__transaction_state"), (3, Some("2")));
}

#[test]
fn mark_has_a_stable_format_and_ends_with_its_topic() {
    let mut fixture = cluster(true, "", &[1]);
    create(&mut fixture, vec![topic("a", -1, None), topic("b", -1, None)]);
    let stored = |fixture: &TestController| {
        let resource = ConfigResource::broker(NodeId(-3));
        Values::clone(fixture.controller.image.configs.get(&resource).expect("a flag"))
    };
    let topic_id = fixture.controller.image.topics.id_of("b").expect("created");
    assert_eq!(stored(&fixture)[&format!("ottla.topic.{topic_id}")], "replicas,min.isr");
    let topic_names = vec!["a".to_owned()];
    fixture.call(DeleteTopicsRequest { topic_names, ..Default::default() }, 5);
    assert_eq!(stored(&fixture).len(), 2);
    // Apache Kafka's controller deletes a topic without its mark.
    let removal = MetadataRecord::RemoveTopic(RemoveTopicRecord { topic_id, ..Default::default() });
    ottla_state_machine::Machine::apply(&mut fixture.controller, fixture.offset, &removal);
    fixture.offset += 1;
    settle(&mut fixture);
    assert_eq!(stored(&fixture), Values::from([("ottla.automatic".into(), "true".into())]));
}
