use ottla_ids::NodeId;
use ottla_wire::ErrorCode;
use ottla_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::messages::{
    AlterConfigsRequest, CreateTopicsRequest, ResponseBody, alter_configs_request,
};

use super::*;
use crate::fixture::TestController;
use crate::partitions::tests::{alter, isr_request};

const ON: (&str, &str) = (OTTLA_DISKLESS_ENABLE.name(), "true");
const OFF: (&str, &str) = (OTTLA_DISKLESS_ENABLE.name(), "false");
const SNAPSHOTS: (&str, &str) = (OTTLA_REMOTE_SNAPSHOT_ENABLE.name(), "true");

fn error_message(code: i16, message: Option<&String>) -> String {
    assert_eq!(code, message.map_or(ErrorCode::None, |_| ErrorCode::InvalidConfig).code());
    message.cloned().unwrap_or_default()
}

/// Creates a topic and returns the error message.
fn create(
    fixture: &mut TestController,
    name: &str,
    factor: i16,
    values: &[(&str, &str)],
) -> String {
    let configs = values.iter().map(|(name, value)| CreatableTopicConfig {
        name: (*name).to_owned(),
        value: Some((*value).to_owned()),
        ..Default::default()
    });
    let topic = CreatableTopic {
        name: name.to_owned(),
        num_partitions: 2,
        replication_factor: factor,
        configs: configs.collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let ResponseBody::CreateTopics(response) = fixture.call(request, 7).1 else { panic!() };
    error_message(response.topics[0].error_code, response.topics[0].error_message.as_ref())
}

/// Replaces the configuration of topic `t` and returns the error message.
fn replace(fixture: &mut TestController, values: &[(&str, &str)]) -> String {
    let configs = values.iter().map(|(name, value)| alter_configs_request::AlterableConfig {
        name: (*name).to_owned(),
        value: Some((*value).to_owned()),
        ..Default::default()
    });
    let resource = alter_configs_request::AlterConfigsResource {
        resource_type: 2,
        resource_name: "t".to_owned(),
        configs: configs.collect(),
        ..Default::default()
    };
    let request = AlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let ResponseBody::AlterConfigs(response) = fixture.call(request, 2).1 else { panic!() };
    error_message(response.responses[0].error_code, response.responses[0].error_message.as_ref())
}

#[test]
fn diskless_settings_need_object_storage_on_every_node() {
    let mut without = TestController::with_brokers(&[1]);
    let mut mixed = TestController::with_store(&[1], true);
    assert_eq!(create(&mut mixed, "t", 1, &[ON, SNAPSHOTS]), "");
    mixed.extra_features.clear();
    mixed.add_brokers(&[2]);
    for key in [ON, SNAPSHOTS] {
        assert!(create(&mut without, "a", 1, &[key]).contains("needs an object store. Set"));
        assert!(create(&mut mixed, "a", 1, &[key]).contains("broker 2 would ignore it"));
    }
    assert_eq!(
        create(&mut without, "a", 1, &[OFF, (OTTLA_REMOTE_SNAPSHOT_ENABLE.name(), "false")]),
        ""
    );
    assert_eq!(replace(&mut mixed, &[ON, SNAPSHOTS, ("retention.ms", "5")]), "");
}

#[test]
fn keys_are_rejected_where_they_would_not_work() {
    let mut fixture = TestController::with_store(&[1], true);
    for name in INTERNAL_TOPICS {
        assert!(create(&mut fixture, name, 1, &[ON]).contains("writes to internal topics"));
    }
    assert!(
        create(&mut fixture, SEGMENTS_TOPIC, 1, &[SNAPSHOTS]).contains("Leave the setting unset")
    );
    assert_eq!(create(&mut fixture, "__consumer_offsets", 1, &[SNAPSHOTS]), "");
    assert_eq!(create(&mut fixture, "t", 1, &[ON, ("cleanup.policy", "compact")]), "");
    assert!(
        replace(&mut fixture, &[ON, (OTTLA_REMOTE_SNAPSHOT_ENABLE.name(), "false")])
            .contains("cannot be combined")
    );
}

#[test]
fn diskless_topics_have_one_replica_unless_they_name_more() {
    let mut fixture = TestController::with_store(&[1, 2, 3], true);
    for (name, factor, key, expected) in [("a", -1, ON, 1), ("b", 3, ON, 3), ("t", -1, OFF, 2)] {
        assert_eq!(create(&mut fixture, name, factor, &[key]), "");
        assert_eq!(fixture.partition(name, 1).replicas.len(), expected, "{name}");
    }
    let before = fixture.partition("t", 1);
    assert_eq!(replace(&mut fixture, &[ON]), "");
    assert_eq!(fixture.partition("t", 1), before);
}

#[test]
fn switching_off_begins_leader_epochs() {
    let mut fixture = TestController::with_store(&[1, 2], true);
    fixture.topic("t", &[&[1, 2], &[2, 1]]);
    for (epoch, values) in [(1, &[OFF][..]), (3, &[])] {
        assert_eq!(replace(&mut fixture, &[ON]), "");
        assert_eq!(replace(&mut fixture, values), "");
        assert_eq!(replace(&mut fixture, &[]), "");
        let found = [0, 1].map(|index| fixture.partition("t", index));
        assert_eq!(
            found.map(|each| (each.leader.0, each.leader_epoch.0)),
            [(1, epoch), (2, epoch)]
        );
    }
}

#[test]
fn switching_off_waits_until_all_partitions_are_served() {
    let mut fixture = TestController::with_store(&[1, 2], true);
    fixture.topic("t", &[&[1], &[2]]);
    assert_eq!(replace(&mut fixture, &[ON]), "");
    fixture.now += 9_000;
    fixture.register(2, 2, -1);
    for state in ["t-1 has no leader", "t-1 is being recovered"] {
        assert!(replace(&mut fixture, &[OFF]).contains(state));
        assert!(replace(&mut fixture, &[]).contains(state));
        fixture.heartbeat(2, false);
    }
}

#[test]
fn switching_off_waits_for_a_follower_that_was_elected_cleanly() {
    let mut fixture = TestController::with_store(&[1, 2], true);
    fixture.topic("t", &[&[1, 2]]);
    assert_eq!(replace(&mut fixture, &[ON]), "");
    fixture.heartbeat(1, true);
    assert_eq!(fixture.partition("t", 0).leader, NodeId(2));
    assert!(replace(&mut fixture, &[OFF]).contains("t-0 is being recovered"));
}

#[test]
fn switching_off_waits_for_eligible_replicas_outside_the_isr() {
    let mut fixture = TestController::with_store(&[1, 2], true);
    fixture.topic("t", &[&[1, 2]]);
    fixture.set_topic_config("t", "min.insync.replicas", "2");
    fixture.heartbeat(2, true);
    fixture.set_topic_config("t", OTTLA_DISKLESS_ENABLE.name(), "true");
    assert_eq!(fixture.partition("t", 0).elr, [NodeId(2)]);
    let error = replace(&mut fixture, &[OFF, ("min.insync.replicas", "2")]);
    assert!(error.contains("t-0 has fewer in-sync replicas"), "{error}");
    fixture.set_topic_config("t", "min.insync.replicas", "1");
    fixture.set_topic_config("t", OTTLA_DISKLESS_ENABLE.name(), "false");
    let partition = fixture.partition("t", 0);
    assert_eq!((partition.isr, partition.elr), (vec![NodeId(1)], vec![]));
}

#[test]
fn new_partition_needs_no_claim_until_it_is_served_or_switched() {
    let created = || {
        let mut fixture = TestController::with_store(&[1], true);
        assert_eq!(create(&mut fixture, "t", 1, &[ON]), "");
        fixture
    };
    let awaits_claim = |fixture: &mut TestController| {
        fixture.heartbeat(1, true);
        let partition = fixture.partition("t", 0);
        assert!(!partition.has_leader());
        partition.awaits_first_claim()
    };
    assert!(awaits_claim(&mut created()));

    let mut served = created();
    let report = isr_request(&served, &[1]);
    alter(&mut served, 1, report);
    assert!(!awaits_claim(&mut served));
    assert!(crate::is_complete_in_storage(&served.partition("t", 0), LeaderEpoch(0)));

    let mut switched = created();
    assert_eq!(replace(&mut switched, &[OFF]), "");
    assert_eq!(replace(&mut switched, &[ON]), "");
    assert!(!awaits_claim(&mut switched));
}
