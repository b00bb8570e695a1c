use ottla_ids::NodeId;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::properties::parse;
use ottla_metadata::version::{OTTLA_GROUP_CONFIGS_FEATURE, TIERING_FEATURE};
use ottla_wire::messages::MetadataRecord;
use ottla_wire::messages::register_broker_record::BrokerFeature;

use super::*;
use crate::fixture::{TestController, broker_record};
use crate::request::Settings;

const SYSTEM: &str = "remote.log.storage.system.enable=true";
const ON: &str = "remote.storage.enable=true";

/// Parses space-separated settings.
fn values(text: &str) -> Values {
    parse(&text.replace(' ', "\n")).into_iter().map(|each| (each.key, each.value)).collect()
}

fn new_fixture(file: &str) -> TestController {
    let (server, _) = ServerConfig::new(parse(&file.replace(' ', "\n"))).expect("valid");
    let mut fixture = TestController::with_settings(Settings::new("cluster", NodeId(1), server));
    fixture.add_brokers(&[1]);
    fixture
}

fn error_message(fixture: &TestController, before: &str, after: &str) -> String {
    let checked = fixture.controller.check_object_storage(&values(before), &values(after));
    checked.err().and_then(|error| error.message).unwrap_or_default()
}

#[test]
fn invalid_tiered_topics_return_kafkas_error_messages() {
    let fixture = new_fixture(&format!("{SYSTEM} log.retention.hours=1"));
    for (set, expected) in [
        ("", ""),
        ("cleanup.policy=", ""),
        ("cleanup.policy=delete,compact", "only supports topics with cleanup.policy=delete"),
        ("local.retention.ms=3600000 local.retention.bytes=-1", ""),
        (
            "local.retention.ms=3600001",
            "Invalid value 3600001 for configuration local.retention.ms: Value must not be more than retention.ms \
             property value: 3600000",
        ),
        (
            "retention.bytes=5 local.retention.bytes=-1",
            "not be -1 as retention.bytes value is set as 5.",
        ),
        ("retention.ms=-1 local.retention.ms=-1 remote.copy.lag.ms=9", ""),
        ("remote.copy.lag.ms=3600001", "not exceed local.retention.ms (effective value: 3600000)"),
        ("local.retention.bytes=5 remote.copy.lag.bytes=6", "(effective value: 5)"),
        ("remote.log.copy.disable=true local.retention.ms=3600000", ""),
        ("remote.log.copy.disable=true local.retention.ms=1", "the `local.retention.ms` and"),
    ] {
        let found = error_message(&fixture, "", &format!("{ON} {set}"));
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{set}: {found}"
        );
    }
    assert_eq!(error_message(&fixture, "", "local.retention.ms=3600001"), "", "not tiered");
}

#[test]
fn tiering_ends_only_with_its_remote_segments() {
    let mut fixture = new_fixture(SYSTEM);
    fixture.topic("a", &[&[1]]);
    let is_tiered = |fixture: &TestController| {
        fixture.controller.image.configs.topic("a").is_some_and(|own| tiering::is_enabled(own))
    };
    for value in ["true", "false"] {
        fixture.set_topic_config("a", "remote.storage.enable", value);
        assert!(is_tiered(&fixture));
    }
    assert!(error_message(&fixture, ON, "").starts_with("It is invalid to disable remote storage"));
    fixture.set_topic_config("a", "remote.log.delete.on.disable", "true");
    fixture.set_topic_config("a", "remote.storage.enable", "false");
    assert!(!is_tiered(&fixture));
}

#[test]
fn broker_without_tiering_keeps_topics_from_being_tiered() {
    let mut fixture = new_fixture(SYSTEM);
    let group_keys = OTTLA_GROUP_CONFIGS_FEATURE.0;
    let tiering = TIERING_FEATURE.0;
    for (id, extra_features) in [(2, vec![group_keys, tiering]), (3, vec![group_keys])] {
        assert_eq!(error_message(&fixture, "", ON), "");
        let mut record = broker_record(id, None, false);
        let MetadataRecord::RegisterBroker(broker) = &mut record else { unreachable!() };
        let feature = |name: &str| BrokerFeature { name: name.to_owned(), ..Default::default() };
        broker.features.extend(extra_features.into_iter().map(feature));
        fixture.controller.image.apply(&record).expect("a new broker");
    }
    assert!(error_message(&fixture, "", ON).contains("broker 3 has no tiered storage"));
    assert_eq!(error_message(&fixture, ON, &format!("{ON} retention.ms=5")), "");
}

#[test]
fn tables_need_a_store() {
    let raw = "ottla.iceberg.mode=raw";
    let without = new_fixture("");
    assert!(error_message(&without, "", raw).contains("Set ottla.remote.storage.url"));
    assert_eq!(error_message(&without, raw, "ottla.iceberg.mode=off"), "");
    assert_eq!(error_message(&new_fixture("ottla.remote.storage.url=file:///a"), "", raw), "");
}

#[test]
fn broker_retention_limits_must_be_consistent() {
    let check = |file: &str, set: &str| {
        let file = values(file);
        let set = values(set);
        let now = Layers { broker: None, cluster: None, file: &file };
        check_broker(now, Layers { cluster: Some(&set), ..now })
    };
    let expected = "Invalid value -1 for configuration log.local.retention.ms: Value must not be -1 as \
                    log.retention.ms value is set as 604800000.";
    assert_eq!(check("", "log.local.retention.ms=-1"), Err(expected.to_owned()));
    assert_eq!(check("log.retention.ms=-1", "log.local.retention.ms=-1"), Ok(()));
    assert_eq!(check("log.local.retention.ms=-1", "num.io.threads=9"), Ok(()));
}
