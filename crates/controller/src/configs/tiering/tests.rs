use ottla_ids::NodeId;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::properties::parse;
use ottla_metadata::version::{OWN_GROUP_KEYS_MARK, TIERING_MARK};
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

fn lab(file: &str) -> TestController {
    let (server, _) = ServerConfig::new(parse(&file.replace(' ', "\n"))).expect("valid");
    let mut lab = TestController::begun_with(Settings::new("cluster", NodeId(1), server));
    lab.add_brokers(&[1]);
    lab
}

fn refusal(lab: &TestController, before: &str, after: &str) -> String {
    let checked = lab.controller.check_object_storage(&values(before), &values(after));
    checked.err().and_then(|refusal| refusal.message).unwrap_or_default()
}

#[test]
fn invalid_tiered_topics_return_kafkas_error_messages() {
    let lab = lab(&format!("{SYSTEM} log.retention.hours=1"));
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
        let found = refusal(&lab, "", &format!("{ON} {set}"));
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{set}: {found}"
        );
    }
    assert_eq!(refusal(&lab, "", "local.retention.ms=3600001"), "", "not tiered");
}

#[test]
fn tiering_ends_only_with_its_remote_segments() {
    let mut lab = lab(SYSTEM);
    lab.topic("a", &[&[1]]);
    let is_tiered = |lab: &TestController| {
        lab.controller.image.configs.topic("a").is_some_and(|own| tiering::is_enabled(own))
    };
    for value in ["true", "false"] {
        lab.set_topic_config("a", "remote.storage.enable", value);
        assert!(is_tiered(&lab));
    }
    assert!(refusal(&lab, ON, "").starts_with("It is invalid to disable remote storage"));
    lab.set_topic_config("a", "remote.log.delete.on.disable", "true");
    lab.set_topic_config("a", "remote.storage.enable", "false");
    assert!(!is_tiered(&lab));
}

#[test]
fn broker_without_tiering_keeps_topics_from_being_tiered() {
    let mut lab = lab(SYSTEM);
    let group_keys = OWN_GROUP_KEYS_MARK.0;
    let tiering = TIERING_MARK.0;
    for (id, marks) in [(2, vec![group_keys, tiering]), (3, vec![group_keys])] {
        assert_eq!(refusal(&lab, "", ON), "");
        let mut record = broker_record(id, None, false);
        let MetadataRecord::RegisterBroker(broker) = &mut record else { unreachable!() };
        let feature = |name: &str| BrokerFeature { name: name.to_owned(), ..Default::default() };
        broker.features.extend(marks.into_iter().map(feature));
        lab.controller.image.apply(&record).expect("a new broker");
    }
    assert!(refusal(&lab, "", ON).contains("broker 3 has no tiered storage"));
    assert_eq!(refusal(&lab, ON, &format!("{ON} retention.ms=5")), "");
}

#[test]
fn tables_need_a_store() {
    let raw = "ottla.iceberg.mode=raw";
    let without = lab("");
    assert!(refusal(&without, "", raw).contains("Set ottla.remote.storage.url"));
    assert_eq!(refusal(&without, raw, "ottla.iceberg.mode=off"), "");
    assert_eq!(refusal(&lab("ottla.remote.storage.url=file:///a"), "", raw), "");
}

#[test]
fn limits_of_brokers_fit_each_other() {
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
