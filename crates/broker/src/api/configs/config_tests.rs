//! Tests that group, client metrics and logger configurations are described as in Apache Kafka.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metadata::ResourceType;
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_configs_request::DescribeConfigsResource;
use ottla_wire::messages::describe_configs_response::DescribeConfigsResult;
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::{
    ConfigRecord, DescribeConfigsRequest, IncrementalAlterConfigsRequest, MetadataRecord,
    RequestBody, ResponseBody,
};
use parking_lot::Mutex;

use super::describe_configs::describe_configs;
use crate::api::forwarded::forward;
use crate::fixture::{Fixture, context};
use crate::log_levels::LogLevels;

const LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

fn describe(fixture: &Fixture, kind: i8, name: &str) -> DescribeConfigsResult {
    let resource = DescribeConfigsResource {
        resource_type: kind,
        resource_name: name.to_owned(),
        configuration_keys: None,
        ..DescribeConfigsResource::default()
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        include_synonyms: true,
        include_documentation: true,
        ..DescribeConfigsRequest::default()
    };
    describe_configs(&fixture.broker, &context(4), &request)
        .expect("a response within the size limit")
        .results
        .remove(0)
}

/// Formats each setting as `name|value|source|synonyms`.
fn lines(result: &DescribeConfigsResult) -> Vec<String> {
    let line = |config: &ottla_wire::messages::describe_configs_response::DescribeConfigsResourceResult| {
        let synonyms: Vec<String> = config
            .synonyms
            .iter()
            .map(|entry| format!("{}={}:{}", entry.name, entry.value.as_deref().unwrap_or("-"), entry.source))
            .collect();
        let value = config.value.as_deref().unwrap_or("-");
        format!("{}|{value}|{}|{}", config.name, config.config_source, synonyms.join(","))
    };
    result.configs.iter().map(line).collect()
}

fn set(kind: i8, resource: &str, name: &str, value: &str) -> MetadataRecord {
    MetadataRecord::Config(ConfigRecord {
        resource_type: kind,
        resource_name: resource.to_owned(),
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..ConfigRecord::default()
    })
}

#[tokio::test]
async fn groups_and_subscriptions_describe_values_and_synonyms() {
    let mut fixture = Fixture::new();
    fixture.apply([
        set(GROUP, "g", "consumer.session.timeout.ms", "50000"),
        set(CLIENT_METRICS, "m", "interval.ms", "5000"),
    ]);
    let group = lines(&describe(&fixture, GROUP, "g"));
    assert_eq!(group.len(), 21);
    for expected in [
        "consumer.assignment.interval.ms|1000|5|group.consumer.assignment.interval.ms=1000:5",
        "consumer.session.timeout.ms|50000|8|consumer.session.timeout.ms=50000:8,\
         group.consumer.session.timeout.ms=45000:5",
        "share.auto.offset.reset|latest|5|share.auto.offset.reset=latest:5",
        "streams.num.standby.replicas|0|5|group.streams.num.standby.replicas=0:5",
    ] {
        assert!(group.iter().any(|line| line == expected), "{expected} is not in {group:#?}");
    }
    assert_eq!(
        lines(&describe(&fixture, CLIENT_METRICS, "m")),
        ["interval.ms|5000|7|interval.ms=5000:7", "match||5|", "metrics||5|"]
    );
    assert_eq!(lines(&describe(&fixture, CLIENT_METRICS, "x"))[0], "interval.ms|300000|5|");
    for (kind, name, message) in [
        (GROUP, "", "Group name must not be empty"),
        (CLIENT_METRICS, "", "Client metrics subscription name must not be empty"),
        (LOGGER, "", "Broker id must not be empty"),
        (LOGGER, "7", "Unexpected broker id, expected 1 but received 7"),
        (99, "", ErrorCode::InvalidRequest.message()),
    ] {
        let result = describe(&fixture, kind, name);
        assert_eq!(result.error_code, ErrorCode::InvalidRequest.code());
        assert_eq!(result.error_message.as_deref(), Some(message));
    }
}

#[tokio::test]
async fn secrets_of_brokers_are_described_without_their_values() {
    let mut fixture = Fixture::new();
    let own = |name, value| set(ResourceType::Broker.code(), "1", name, value);
    fixture.apply([
        own("listener.name.a.ssl.key.password", "hush"),
        own("listener.name.a.plain.sasl.jaas.config", "hush"),
        own("listener.name.a.ssl.truststore.location", "/t"),
        own("a.plug-in.of.somebody", "hush"),
    ]);
    let result = describe(&fixture, ResourceType::Broker.code(), "1");
    let broker = lines(&result);
    for expected in [
        "listener.name.a.ssl.key.password|-|2|listener.name.a.ssl.key.password=-:2",
        "listener.name.a.plain.sasl.jaas.config|-|2|listener.name.a.plain.sasl.jaas.config=-:2",
        "listener.name.a.ssl.truststore.location|/t|2|listener.name.a.ssl.truststore.location=/t:2",
        "a.plug-in.of.somebody|-|2|a.plug-in.of.somebody=-:2",
    ] {
        assert!(broker.iter().any(|line| line == expected), "{expected} in {broker:#?}");
    }
    assert!(!format!("{result:?}").contains("hush"));
}

#[tokio::test]
async fn broker_settings_ignore_synonyms_in_other_units() {
    let mut fixture = Fixture::new();
    fixture.apply([
        set(ResourceType::Broker.code(), "", "log.retention.hours", "48"),
        set(ResourceType::Broker.code(), "", "log.roll.hours", "5"),
    ]);
    let broker = lines(&describe(&fixture, ResourceType::Broker.code(), "1"));
    for expected in [
        "log.retention.hours|48|3|",
        "log.retention.minutes|-|3|",
        "log.retention.ms|-|3|",
        "log.roll.hours|5|3|",
        "log.roll.ms|-|3|",
    ] {
        assert!(broker.iter().any(|line| line.starts_with(expected)), "{expected} in {broker:#?}");
    }
}

#[tokio::test]
async fn described_values_are_normalized() {
    let mut fixture = Fixture::new();
    let broker = ResourceType::Broker.code();
    fixture.apply([
        set(broker, "", "log.cleanup.policy", "compact , delete"),
        set(broker, "", "log.cleaner.min.cleanable.ratio", ".5"),
        set(broker, "", "auto.create.topics.enable", "FALSE"),
        set(broker, "", "message.max.bytes", "+2000000"),
        set(GROUP, "g", "consumer.session.timeout.ms", " 050000 "),
        set(CLIENT_METRICS, "m", "interval.ms", " 05000"),
    ]);
    fixture.create("t", 1, &[("retention.ms", " 0700 ")]);
    for (kind, name, expected) in [
        (broker, "1", "log.cleanup.policy|compact,delete|3|"),
        (broker, "1", "log.cleaner.min.cleanable.ratio|0.5|3|"),
        (broker, "1", "auto.create.topics.enable|false|3|"),
        (broker, "", "message.max.bytes|2000000|3|"),
        (ResourceType::Topic.code(), "t", "cleanup.policy|compact,delete|3|"),
        (ResourceType::Topic.code(), "t", "max.message.bytes|2000000|3|"),
        (ResourceType::Topic.code(), "t", "retention.ms|700|1|"),
        (GROUP, "g", "consumer.session.timeout.ms|50000|8|"),
        (CLIENT_METRICS, "m", "interval.ms|5000|7|"),
    ] {
        let described = lines(&describe(&fixture, kind, name));
        let found = described.iter().any(|line| line.starts_with(expected));
        assert!(found, "{expected} is not in {described:#?}");
    }
}

/// Log levels stored in a map.
#[derive(Default)]
struct FakeLogLevels(Mutex<BTreeMap<String, String>>);

impl LogLevels for FakeLogLevels {
    fn all(&self) -> BTreeMap<String, String> {
        self.0.lock().clone()
    }

    fn exists(&self, target: &str) -> bool {
        target == "root" || target.starts_with("ottla")
    }

    fn set(&self, target: &str, level: Option<&str>) {
        let mut levels = self.0.lock();
        match level {
            Some(level) => levels.insert(target.to_owned(), level.to_owned()),
            None => levels.remove(target),
        };
    }
}

async fn alter(fixture: &Fixture, name: &str, value: &str, operation: i8) -> (i16, String) {
    let config = AlterableConfig {
        name: name.to_owned(),
        config_operation: operation,
        value: Some(value.to_owned()),
        ..AlterableConfig::default()
    };
    let resource = AlterConfigsResource {
        resource_type: LOGGER,
        resource_name: "1".to_owned(),
        configs: vec![config],
        ..AlterConfigsResource::default()
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let body = RequestBody::IncrementalAlterConfigs(Box::new(request));
    let Some(ResponseBody::IncrementalAlterConfigs(mut response)) =
        forward(&fixture.broker, &context(1), body).await
    else {
        panic!("expected the broker to respond without forwarding");
    };
    let result = response.responses.remove(0);
    (result.error_code, result.error_message.unwrap_or_default())
}

#[tokio::test]
async fn log_levels_are_altered_on_this_broker() {
    let fixture = Fixture::new();
    assert_eq!(describe(&fixture, LOGGER, "1").configs, []);
    fixture.broker.log_levels.install(Arc::new(FakeLogLevels::default()));
    assert_eq!(alter(&fixture, "root", "WARN", 0).await, (0, String::new()));
    assert_eq!(alter(&fixture, "ottla_log", "TRACE", 0).await.0, 0);
    let shown = lines(&describe(&fixture, LOGGER, "1"));
    assert_eq!(shown, ["ottla_log|TRACE|6|", "root|WARN|6|"]);
    assert_eq!(alter(&fixture, "ottla_log", "", 1).await.0, 0);
    assert_eq!(describe(&fixture, LOGGER, "1").configs.len(), 1);
    let config = ErrorCode::InvalidConfig.code();
    let request = ErrorCode::InvalidRequest.code();
    for (name, value, operation, code, message) in [
        ("nope", "INFO", 0, config, "Logger nope does not exist!"),
        ("nope", "", 1, config, "Logger nope does not exist!"),
        (
            "root",
            "fatal",
            0,
            config,
            "Cannot set the log level of root to fatal as it is not a supported log level. \
             Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN",
        ),
        ("root", "", 1, request, "Removing the log level of the root logger is not allowed"),
        (
            "root",
            "INFO",
            2,
            request,
            "APPEND operation is not allowed for the BROKER_LOGGER resource",
        ),
    ] {
        let response = alter(&fixture, name, value, operation).await;
        assert_eq!(response, (code, message.to_owned()));
    }
    assert_eq!(lines(&describe(&fixture, LOGGER, "1")), ["root|WARN|6|"]);
}

#[tokio::test]
async fn responses_for_missing_resources_are_bounded() {
    let mut fixture = Fixture::new();
    fixture.create("t", 1, &[]);
    let describe_many = |kind: ResourceType, name: &dyn Fn(usize) -> String, count: usize| {
        let resource = |index| DescribeConfigsResource {
            resource_type: kind.code(),
            resource_name: name(index),
            ..DescribeConfigsResource::default()
        };
        let request = DescribeConfigsRequest {
            resources: (0..count).map(resource).collect(),
            ..DescribeConfigsRequest::default()
        };
        describe_configs(&fixture.broker, &context(4), &request)
            .map(|response| response.results.len())
    };
    let group = |index: usize| format!("g{index}");
    assert_eq!(describe_many(ResourceType::Group, &group, 1_000), Ok(1_000));
    assert!(describe_many(ResourceType::Group, &group, 40_000).is_err());
    let topic = |_: usize| "t".to_owned();
    assert_eq!(describe_many(ResourceType::Topic, &topic, 100), Ok(100));
    assert!(describe_many(ResourceType::Topic, &topic, 40_000).is_err());
    let broker = |index: usize| "0".repeat(index % 1_000) + "1";
    assert!(describe_many(ResourceType::Broker, &broker, 10_000).is_err());
}
