use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::{
    AlterConfigsRequest, IncrementalAlterConfigsRequest, MetadataRecord, ResponseBody,
    alter_configs_request,
};

use crate::fixture::TestController;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const METRICS: i8 = 16;
const GROUP: i8 = 32;

fn alter(
    fixture: &mut TestController,
    resource: (i8, &str),
    change: (&str, Option<&str>, i8),
) -> (Vec<MetadataRecord>, i16, Option<String>) {
    let config = AlterableConfig {
        name: change.0.to_owned(),
        value: change.1.map(str::to_owned),
        config_operation: change.2,
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: resource.0,
        resource_name: resource.1.to_owned(),
        configs: vec![config],
        ..Default::default()
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let (records, response) = fixture.call(request, 1);
    let ResponseBody::IncrementalAlterConfigs(mut response) = response else {
        panic!("{response:?}")
    };
    let reply = response.responses.pop().expect("one response per resource");
    (records, reply.error_code, reply.error_message)
}

#[test]
fn rejected_changes_have_kafkas_messages() {
    type Case<'a> = ((i8, &'a str), (&'a str, Option<&'a str>, i8), i16, &'a str);
    let cases: [Case<'_>; 35] = [
        (
            (BROKER, ""),
            ("confluent.value.schema.validation", Some("true"), 0),
            40,
            "confluent.value.schema.validation is a topic setting and has no effect on a broker. Set it on each topic.",
        ),
        (
            (TOPIC, "ok.1"),
            ("retention.ms", Some("5"), 2),
            40,
            "Can't APPEND to key retention.ms because its type is not LIST.",
        ),
        ((TOPIC, "nope"), ("retention.ms", Some("5"), 0), 3, "The topic 'nope' does not exist."),
        (
            (TOPIC, ""),
            ("retention.ms", Some("5"), 0),
            42,
            "Default topic resources are not allowed.",
        ),
        (
            (TOPIC, "b d"),
            ("retention.ms", Some("5"), 0),
            17,
            "Topic name is invalid: 'b d' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'",
        ),
        ((TOPIC, "ok.1"), ("nope", Some("5"), 0), 40, "Unknown topic config name: nope"),
        (
            (TOPIC, "ok.1"),
            ("retention.ms", Some("q"), 0),
            40,
            "Invalid value q for configuration retention.ms: Not a number of type LONG",
        ),
        ((TOPIC, "ok.1"), ("retention.ms", Some("5"), 9), 42, "Unknown operation type 9"),
        ((BROKER, "7"), ("log.retention.ms", Some("5"), 0), 102, "No node with id 7 found."),
        (
            (BROKER, "x"),
            ("log.retention.ms", Some("5"), 0),
            42,
            "Unable to parse broker name as a base 10 number.",
        ),
        ((BROKER, "-1"), ("log.retention.ms", Some("5"), 0), 42, "Invalid negative broker ID."),
        (
            (BROKER, "1"),
            ("min.insync.replicas", Some("1"), 0),
            40,
            "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
        ),
        (
            (BROKER, ""),
            ("min.insync.replicas", None, 1),
            40,
            "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.",
        ),
        (
            (GROUP, ""),
            ("consumer.session.timeout.ms", Some("50000"), 0),
            42,
            "Default group resources are not allowed.",
        ),
        ((GROUP, "g"), ("nope", Some("1"), 0), 40, "Unknown group config name: nope"),
        (
            (GROUP, "g"),
            ("consumer.session.timeout.ms", Some("x"), 0),
            40,
            "Invalid value x for configuration consumer.session.timeout.ms: Not a number of type INT",
        ),
        (
            (GROUP, "g"),
            ("consumer.heartbeat.interval.ms", Some("0"), 0),
            40,
            "Invalid value 0 for configuration consumer.heartbeat.interval.ms: Value must be at least 1",
        ),
        ((METRICS, ""), ("interval.ms", Some("500"), 0), 42, "Subscription name can't be empty"),
        (
            (METRICS, "s"),
            ("interval.ms", Some("1"), 0),
            42,
            "Invalid value 1 for interval.ms, interval must be between 100 and 3600000 (1 hour)",
        ),
        ((METRICS, "s"), ("nope", Some("1"), 0), 42, "Unknown client metrics configuration: nope"),
        ((3, "s"), ("nope", Some("1"), 0), 35, "Unknown resource type 3."),
        (
            (GROUP, "g"),
            ("consumer.session.timeout.ms", Some("44999"), 0),
            40,
            "consumer.session.timeout.ms must be in the range 45000 to 60000 inclusive.",
        ),
        (
            (GROUP, "g"),
            ("share.partition.max.record.locks", Some("4001"), 0),
            40,
            "share.partition.max.record.locks must be in the range 100 to 4000 inclusive.",
        ),
        (
            (GROUP, "g"),
            ("streams.num.standby.replicas", Some("3"), 0),
            40,
            "streams.num.standby.replicas must be less than or equal to 2",
        ),
        (
            (GROUP, "g"),
            ("streams.task.offset.interval.ms", Some("14999"), 0),
            40,
            "streams.task.offset.interval.ms must be greater than or equal to 15000",
        ),
        (
            (GROUP, "g"),
            ("streams.assignor.name", Some("x"), 0),
            40,
            "streams.assignor.name 'x' is not a registered task assignor. Registered assignors are: [sticky].",
        ),
        (
            (GROUP, "g"),
            ("streams.rack.aware.assignment.tags", Some("a,a"), 0),
            40,
            "streams.rack.aware.assignment.tags must not contain duplicate tag keys.",
        ),
        (
            (GROUP, "g"),
            ("share.ordering", Some("key"), 0),
            40,
            "share.ordering has no effect on partitions that broker 1 leads. Every registered broker must run a release of Ottla that supports this setting.",
        ),
        (
            (GROUP, "g"),
            ("errors.deadletterqueue.topic.name", Some("__x"), 0),
            40,
            "errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'",
        ),
        (
            (GROUP, "g"),
            ("share.auto.offset.reset", Some("x"), 0),
            40,
            "Invalid value x for configuration share.auto.offset.reset: Invalid value `x` for configuration share.auto.offset.reset. The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.",
        ),
        (
            (METRICS, "s"),
            ("match", Some("client_id=a,client_id=["), 0),
            40,
            "Illegal client matching pattern: client_id=[",
        ),
        (
            (METRICS, "s"),
            ("match", Some("client_id="), 0),
            40,
            "Illegal client matching pattern: client_id=",
        ),
        (
            (METRICS, "s"),
            ("match", Some("client_id=a,"), 0),
            40,
            "Configuration 'match' values must not be empty.",
        ),
        (
            (METRICS, "s"),
            ("metrics", Some(","), 0),
            40,
            "Configuration 'metrics' values must not be empty.",
        ),
        (
            (METRICS, "s"),
            ("match", Some("client_id=a=b"), 0),
            40,
            "Illegal client matching pattern: client_id=a=b",
        ),
    ];
    let mut fixture = TestController::with_brokers(&[1]);
    fixture.topic("ok.1", &[&[1]]);
    for (resource, change, code, message) in cases {
        let (records, found, message_text) = alter(&mut fixture, resource, change);
        assert_eq!(
            (found, message_text.as_deref()),
            (code, Some(message)),
            "{resource:?} {change:?}"
        );
        assert_eq!(records, [], "{message}");
    }
}

#[test]
fn values_are_set_appended_subtracted_and_deleted() {
    let mut fixture = TestController::with_brokers(&[1]);
    fixture.topic("t", &[&[1]]);
    let steps: [(&str, Option<&str>, i8, Option<&str>); 7] = [
        ("cleanup.policy", Some("compact"), 2, Some("delete,compact")),
        ("cleanup.policy", Some("compact"), 2, Some("delete,compact")),
        ("cleanup.policy", Some("delete"), 3, Some("compact")),
        ("cleanup.policy", None, 1, None),
        ("retention.ms", Some("9"), 0, Some("9")),
        ("retention.ms", Some("9"), 0, Some("9")),
        ("unknown.key", None, 1, None),
    ];
    for (key, value, operation, expected) in steps {
        let (_, code, message) = alter(&mut fixture, (TOPIC, "t"), (key, value, operation));
        assert_eq!((code, message), (0, None), "{key}");
        let values = fixture.controller.image().configs.topic("t");
        let found = values.and_then(|values| values.get(key)).map(String::as_str);
        assert_eq!(found, expected, "{key} {value:?} {operation}");
    }
    // An unchanged value is not written again, except for brokers, which reload it.
    assert_eq!(alter(&mut fixture, (TOPIC, "t"), ("retention.ms", Some("9"), 0)).0.len(), 0);
    for _ in 0..2 {
        let change = ("log.retention.ms", Some("9"), 0);
        assert_eq!(alter(&mut fixture, (BROKER, "1"), change).0.len(), 1);
    }
}

#[test]
fn new_minimums_clear_eligible_replicas() {
    let mut fixture = TestController::with_brokers(&[1]);
    fixture.topic("t", &[&[1]]);
    let (records, ..) = alter(&mut fixture, (TOPIC, "t"), ("min.insync.replicas", Some("2"), 0));
    let names: Vec<&str> = records
        .iter()
        .map(|record| match record {
            MetadataRecord::Config(record) => record.name.as_str(),
            MetadataRecord::ClearElr(record) => record.topic_name.as_str(),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(names, ["min.insync.replicas", "t"]);
}

#[test]
fn alter_configs_deletes_values_it_does_not_name() {
    let mut fixture = TestController::with_brokers(&[1]);
    fixture.topic("t", &[&[1]]);
    fixture.set_topic_config("t", "retention.ms", "1");
    fixture.set_topic_config("t", "segment.ms", "2");
    let config = alter_configs_request::AlterableConfig {
        name: "segment.ms".to_owned(),
        value: Some("3".to_owned()),
        ..Default::default()
    };
    let resource = alter_configs_request::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: "t".to_owned(),
        configs: vec![config],
        ..Default::default()
    };
    let resources = vec![resource.clone()];
    fixture.call(AlterConfigsRequest { resources, ..Default::default() }, 2);
    let values = fixture.controller.image().configs.topic("t").expect("one value is left");
    assert_eq!(values.iter().collect::<Vec<_>>(), [(&"segment.ms".to_owned(), &"3".to_owned())]);

    let resources = vec![resource.clone(), resource];
    let (records, response) =
        fixture.call(AlterConfigsRequest { resources, ..Default::default() }, 2);
    let ResponseBody::AlterConfigs(response) = response else { panic!("{response:?}") };
    assert_eq!((records.len(), response.responses.len()), (0, 1));
    assert_eq!(response.responses[0].error_message.as_deref(), Some("Duplicate resource."));
}

#[test]
fn requests_for_more_than_ten_thousand_records_are_rejected() {
    let named = |count: usize| (0..count).map(|index| format!("listener.name.n{index}.value"));
    for (count, code) in [(10_000, 0), (10_001, 44)] {
        let config = |name| AlterableConfig { name, value: text("1"), ..Default::default() };
        let resource_type = BROKER;
        let resource_name = "1".to_owned();
        let configs = named(count).map(config).collect();
        let resource =
            AlterConfigsResource { resource_type, resource_name, configs, ..Default::default() };
        let resources = vec![resource];
        let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
        let (records, response) = TestController::with_brokers(&[1]).call(request, 1);
        let ResponseBody::IncrementalAlterConfigs(response) = response else { panic!() };
        assert_eq!(response.responses[0].error_code, code, "{count}");
        assert_eq!(records.is_empty(), code != 0, "{count}");

        let config = |name| alter_configs_request::AlterableConfig {
            name,
            value: text("1"),
            ..Default::default()
        };
        let resource = alter_configs_request::AlterConfigsResource {
            resource_type: BROKER,
            resource_name: "1".to_owned(),
            configs: named(count).map(config).collect(),
            ..Default::default()
        };
        let resources = vec![resource];
        let request = AlterConfigsRequest { resources, ..Default::default() };
        let (records, response) = TestController::with_brokers(&[1]).call(request, 2);
        let ResponseBody::AlterConfigs(response) = response else { panic!() };
        assert_eq!(response.responses[0].error_code, code, "{count}");
        assert_eq!(records.is_empty(), code != 0, "{count}");
    }
}

fn text(value: &str) -> Option<String> {
    Some(value.to_owned())
}

#[test]
fn replacing_all_cluster_settings_keeps_the_identity_of_the_bucket() {
    let mut fixture = TestController::without_elr(&[1]);
    for (name, value) in [("ottla.remote.storage.id", "first"), ("log.retention.ms", "5")] {
        assert_eq!(alter(&mut fixture, (BROKER, ""), (name, Some(value), 0)).1, 0);
    }
    let resource =
        alter_configs_request::AlterConfigsResource { resource_type: BROKER, ..Default::default() };
    let request = AlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let (records, _) = fixture.call(request, 2);
    let [MetadataRecord::Config(deleted)] = &records[..] else { panic!("{records:?}") };
    assert_eq!(deleted.name, "log.retention.ms");
}
