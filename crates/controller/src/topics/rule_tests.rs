//! Tests that every request that creates, expands, reassigns or deletes a topic follows the topic
//! rules.

use ottla_ids::NodeId;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{
    OTTLA_TOPIC_NAME_PATTERN, OTTLA_TOPIC_PARTITIONS_MAX, OTTLA_TOPIC_PROTECTED,
    OTTLA_TOPIC_REPLICATION_FACTOR_MIN,
};
use ottla_metadata::config::properties::parse;
use ottla_metadata::{ConfigResource, ResourceType};
use ottla_state_machine::Machine as _;
use ottla_wire::ErrorCode;
use ottla_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use ottla_wire::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_wire::messages::create_topics_request::CreatableTopic;
use ottla_wire::messages::delete_topics_request::DeleteTopicState;
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::{
    AlterPartitionReassignmentsRequest, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteTopicsRequest, IncrementalAlterConfigsRequest, MetadataRecord, ResponseBody,
};

use super::tests::{assigned, topic};
use crate::configs::config_record;
use crate::fixture::TestController;
use crate::{Controller, Settings};

/// The setting that an error message names, if a request was rejected by a rule.
type Outcome = Result<(), &'static str>;

fn fixture(file: &str) -> TestController {
    let (server, _) = ServerConfig::new(parse(file)).expect("valid");
    let mut fixture = TestController::with_settings(Settings::new("cluster", NodeId(1), server));
    fixture.add_brokers(&[1, 2, 3]);
    fixture
}

#[track_caller]
fn outcome(records: &[MetadataRecord], code: i16, message: Option<&str>) -> Outcome {
    if code == 0 {
        return Ok(());
    }
    assert_eq!(code, ErrorCode::PolicyViolation.code(), "{message:?}");
    assert!(records.is_empty(), "{records:?}");
    let message = message.expect("a message");
    let settings = [
        OTTLA_TOPIC_NAME_PATTERN.name(),
        OTTLA_TOPIC_PARTITIONS_MAX.name(),
        OTTLA_TOPIC_PROTECTED.name(),
        OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name(),
    ];
    Err(settings.into_iter().find(|name| message.contains(name)).expect(message))
}

fn create(fixture: &mut TestController, topic: CreatableTopic, validate_only: bool) -> Outcome {
    let request = CreateTopicsRequest { topics: vec![topic], validate_only, ..Default::default() };
    let (records, response) = fixture.call(request, 7);
    let ResponseBody::CreateTopics(response) = response else { panic!("{response:?}") };
    let result = &response.topics[0];
    outcome(&records, result.error_code, result.error_message.as_deref())
}

fn expand(fixture: &mut TestController, name: &str, count: i32) -> Outcome {
    let name = name.to_owned();
    let topic = CreatePartitionsTopic { name, count, assignments: None, ..Default::default() };
    let request = CreatePartitionsRequest { topics: vec![topic], ..Default::default() };
    let (records, response) = fixture.call(request, 3);
    let ResponseBody::CreatePartitions(response) = response else { panic!("{response:?}") };
    let result = &response.results[0];
    outcome(&records, result.error_code, result.error_message.as_deref())
}

fn delete(fixture: &mut TestController, topic: DeleteTopicState) -> Outcome {
    let request = DeleteTopicsRequest { topics: vec![topic], ..Default::default() };
    let (records, response) = fixture.call(request, 6);
    let ResponseBody::DeleteTopics(response) = response else { panic!("{response:?}") };
    let result = &response.responses[0];
    outcome(&records, result.error_code, result.error_message.as_deref())
}

fn reassign(fixture: &mut TestController, name: &str, replicas: Option<&[i32]>) -> Outcome {
    let replicas = replicas.map(<[i32]>::to_vec);
    let partitions = vec![ReassignablePartition { replicas, ..Default::default() }];
    let topics =
        vec![ReassignableTopic { name: name.to_owned(), partitions, ..Default::default() }];
    let (records, response) =
        fixture.call(AlterPartitionReassignmentsRequest { topics, ..Default::default() }, 0);
    let ResponseBody::AlterPartitionReassignments(response) = response else {
        panic!("{response:?}")
    };
    let result = &response.responses[0].partitions[0];
    outcome(&records, result.error_code, result.error_message.as_deref())
}

/// Sets or deletes a dynamic setting, and returns the error message.
fn set(
    fixture: &mut TestController,
    broker: &str,
    name: &str,
    value: Option<&str>,
) -> Option<String> {
    let config = AlterableConfig {
        name: name.to_owned(),
        config_operation: i8::from(value.is_none()),
        value: value.map(str::to_owned),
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

#[test]
fn new_topics_follow_the_rules_with_defaults_assignments_and_validation() {
    let mut fixture = fixture(&format!(
        "{OTTLA_TOPIC_NAME_PATTERN}=t.*\n{OTTLA_TOPIC_PARTITIONS_MAX}=2\n{OTTLA_TOPIC_REPLICATION_FACTOR_MIN}=2\nnum.partitions=3"
    ));
    let two: &[i32] = &[1, 2];
    for (new, expected) in [
        (topic("other", 1, 2), Err(OTTLA_TOPIC_NAME_PATTERN.name())),
        (topic("t", 3, 2), Err(OTTLA_TOPIC_PARTITIONS_MAX.name())),
        (topic("t", i32::MAX, 2), Err(OTTLA_TOPIC_PARTITIONS_MAX.name())),
        (topic("t", -1, 2), Err(OTTLA_TOPIC_PARTITIONS_MAX.name())),
        (topic("t", 1, 1), Err(OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name())),
        (topic("t", 1, -1), Err(OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name())),
        (assigned("t", &[(0, two), (1, two), (2, two)]), Err(OTTLA_TOPIC_PARTITIONS_MAX.name())),
        (assigned("t", &[(0, &[1])]), Err(OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name())),
        (topic("t1", 2, 2), Ok(())),
        (assigned("t2", &[(0, two), (1, two)]), Ok(())),
        (topic("__consumer_offsets", 50, 1), Ok(())),
    ] {
        for validate_only in [true, false] {
            assert_eq!(create(&mut fixture, new.clone(), validate_only), expected, "{new:?}");
        }
    }
}

/// Applications create their topics at every start, and accept only this error.
#[test]
fn existing_topic_is_reported_as_existing_and_a_violation_affects_only_its_topic() {
    let mut fixture = fixture("");
    fixture.topic("old", &[&[1]]);
    assert_eq!(set(&mut fixture, "", OTTLA_TOPIC_NAME_PATTERN.name(), Some("t.*")), None);
    let topics = ["old", "other", "t"].map(|name| topic(name, 1, 1)).to_vec();
    let (_, response) = super::tests::create(&mut fixture, topics);
    let codes: Vec<_> = response.topics.iter().map(|topic| topic.error_code).collect();
    let expected = [ErrorCode::TopicAlreadyExists, ErrorCode::PolicyViolation, ErrorCode::None];
    assert_eq!(codes, expected.map(ErrorCode::code));
}

#[test]
fn added_partitions_follow_the_limits_but_not_the_name_pattern() {
    let mut fixture = fixture("");
    fixture.topic("single", &[&[1]]);
    fixture.topic("double", &[&[1, 2]]);
    fixture.topic("__transaction_state", &[&[1]]);
    for (name, value) in [
        (OTTLA_TOPIC_NAME_PATTERN.name(), "t"),
        (OTTLA_TOPIC_PARTITIONS_MAX.name(), "3"),
        (OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name(), "2"),
    ] {
        assert_eq!(set(&mut fixture, "", name, Some(value)), None);
    }
    assert_eq!(expand(&mut fixture, "double", 3), Ok(()));
    assert_eq!(expand(&mut fixture, "double", 4), Err(OTTLA_TOPIC_PARTITIONS_MAX.name()));
    assert_eq!(expand(&mut fixture, "double", i32::MAX), Err(OTTLA_TOPIC_PARTITIONS_MAX.name()));
    assert_eq!(expand(&mut fixture, "single", 2), Err(OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name()));
    assert_eq!(expand(&mut fixture, "__transaction_state", 4), Ok(()));
}

#[test]
fn protected_topics_cannot_be_deleted_by_name_or_id() {
    let mut fixture = fixture(&format!("{OTTLA_TOPIC_PROTECTED}=a,prod.*"));
    let topic_id = fixture.topic("prod1", &[&[1]]);
    fixture.topic("preprod1", &[&[1]]);
    let named = |name: &str| DeleteTopicState { name: Some(name.to_owned()), ..Default::default() };
    let by_id = DeleteTopicState { name: None, topic_id, ..Default::default() };
    assert_eq!(delete(&mut fixture, named("prod1")), Err(OTTLA_TOPIC_PROTECTED.name()));
    assert_eq!(delete(&mut fixture, by_id.clone()), Err(OTTLA_TOPIC_PROTECTED.name()));
    assert_eq!(delete(&mut fixture, named("preprod1")), Ok(()));
    assert_eq!(set(&mut fixture, "", OTTLA_TOPIC_PROTECTED.name(), Some("")), None);
    assert_eq!(delete(&mut fixture, by_id), Ok(()));
}

#[test]
fn reassignments_cannot_lower_the_replication_factor_below_the_minimum() {
    let mut fixture = fixture("");
    for name in ["triple", "__consumer_offsets"] {
        fixture.topic(name, &[&[1, 2, 3]]);
    }
    fixture.topic("single", &[&[1]]);
    assert_eq!(set(&mut fixture, "", OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name(), Some("3")), None);
    assert_eq!(
        reassign(&mut fixture, "triple", Some(&[1, 2])),
        Err(OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name())
    );
    assert_eq!(reassign(&mut fixture, "__consumer_offsets", Some(&[1])), Ok(()));
    // A topic that predates the rule can move and grow, and its moves can be canceled.
    for target in [Some(&[2][..]), None, Some(&[1, 2])] {
        assert_eq!(reassign(&mut fixture, "single", target), Ok(()), "{target:?}");
    }
    assert_eq!(set(&mut fixture, "", OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name(), Some("2")), None);
    assert_eq!(reassign(&mut fixture, "triple", Some(&[1, 2])), Ok(()));
}

#[test]
fn dynamic_rules_are_validated_and_override_the_file_until_they_are_deleted() {
    let mut fixture = fixture(&format!("{OTTLA_TOPIC_PARTITIONS_MAX}=1"));
    for (broker, name, value, reason) in [
        ("", OTTLA_TOPIC_NAME_PATTERN.name(), "(", "not a valid regular expression"),
        ("", OTTLA_TOPIC_PROTECTED.name(), "a,[", "not a valid regular expression"),
        ("", OTTLA_TOPIC_PARTITIONS_MAX.name(), "0", "at least 1"),
        ("", OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name(), "x", "Not a number"),
        ("1", OTTLA_TOPIC_PARTITIONS_MAX.name(), "2", "--entity-default"),
    ] {
        let message = set(&mut fixture, broker, name, Some(value)).expect("an error");
        assert!(message.contains(name) && message.contains(reason), "{message}");
    }
    assert_eq!(set(&mut fixture, "", OTTLA_TOPIC_PARTITIONS_MAX.name(), Some("2")), None);
    assert_eq!(create(&mut fixture, topic("t", 2, 1), true), Ok(()));
    assert_eq!(set(&mut fixture, "", OTTLA_TOPIC_PARTITIONS_MAX.name(), None), None);
    assert_eq!(
        create(&mut fixture, topic("t", 2, 1), true),
        Err(OTTLA_TOPIC_PARTITIONS_MAX.name())
    );
}

#[test]
fn rules_are_restored_from_a_snapshot_and_after_an_aborted_transaction() {
    let mut fixture = fixture("");
    assert_eq!(set(&mut fixture, "", OTTLA_TOPIC_NAME_PATTERN.name(), Some("t.*")), None);
    let Controller { settings, image, .. } = &fixture.controller;
    fixture.controller = Controller::from_image(settings.clone(), image.clone());
    assert_eq!(
        create(&mut fixture, topic("other", 1, 1), true),
        Err(OTTLA_TOPIC_NAME_PATTERN.name())
    );

    for record in [
        MetadataRecord::BeginTransaction(Default::default()),
        config_record(&ConfigResource::all_brokers(), OTTLA_TOPIC_NAME_PATTERN.name(), None),
        MetadataRecord::AbortTransaction(Default::default()),
    ] {
        fixture.controller.apply(fixture.offset, &record);
        fixture.offset += 1;
    }
    assert_eq!(
        create(&mut fixture, topic("other", 1, 1), true),
        Err(OTTLA_TOPIC_NAME_PATTERN.name())
    );
}
