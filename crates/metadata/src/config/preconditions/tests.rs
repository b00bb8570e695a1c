use ottla_ids::NodeId;
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::register_broker_record::BrokerFeature;
use ottla_wire::messages::{FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord};

use super::*;
use crate::ResourceType::{self, Broker, Group, Topic};
use crate::image::tests::config;
use crate::version::{MIRRORS_FEATURE, OTTLA_GROUP_CONFIGS_FEATURE, SHARE_VERSION, TABLES_FEATURE};
use crate::{MetadataDelta, config as settings};

const CURRENT_RELEASE: [&str; 2] = [OTTLA_GROUP_CONFIGS_FEATURE.0, MIRRORS_FEATURE.0];
const CONTENT: &str = "ottla.schema.validation.mode=content";

/// Parses settings that are separated by ` & `.
fn values(text: &str) -> Values {
    let pairs = text.split(" & ").filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

struct Node {
    tracker: Tracker,
    image: MetadataImage,
}

impl Node {
    fn new(file: &str) -> Self {
        let (tracker, _) = Tracker::new(NodeId(1), values(file), true);
        let mut node = Self { tracker, image: MetadataImage::empty() };
        let name = SHARE_VERSION.to_owned();
        let level = FeatureLevelRecord { name, feature_level: 2, ..Default::default() };
        node.apply([MetadataRecord::FeatureLevel(level)]);
        node.register(1, &CURRENT_RELEASE);
        node
    }

    fn apply(&mut self, records: impl IntoIterator<Item = MetadataRecord>) -> Vec<String> {
        let mut delta = MetadataDelta::new(self.image.clone());
        for record in records {
            delta.apply(&record).expect("a valid record");
        }
        self.image = delta.next().clone();
        self.tracker.apply(&delta)
    }

    fn register(&mut self, broker_id: i32, names: &[&str]) -> Vec<String> {
        let feature =
            |name: &&str| BrokerFeature { name: (*name).to_owned(), ..Default::default() };
        let features = names.iter().map(feature).collect();
        let record = RegisterBrokerRecord { broker_id, features, ..Default::default() };
        self.apply([MetadataRecord::RegisterBroker(record)])
    }

    fn store(&mut self, kind: ResourceType, text: &str) -> Vec<String> {
        let owner = resource(kind).name;
        self.apply(
            values(text).iter().map(|(name, value)| config(kind.code(), &owner, name, Some(value))),
        )
    }

    fn accepts(&self, kind: ResourceType, text: &str) -> bool {
        let layers = Layers { broker: None, cluster: None, file: &Values::new() };
        check_change(&resource(kind), &values(text), layers, &self.image).is_ok()
    }

    fn reported(&self) -> Vec<String> {
        self.tracker.report().0.into_iter().map(|(problem, _)| problem.description).collect()
    }

    /// Asserts that only the first of the settings is reported.
    #[track_caller]
    fn assert_reports_first(&self, text: &str) {
        let (name, _) = text.split_once('=').expect("a setting");
        let reported = self.reported();
        assert!(matches!(&reported[..], [one] if one.starts_with(name)), "{text}: {reported:?}");
    }
}

fn resource(kind: ResourceType) -> ConfigResource {
    ConfigResource { kind, name: if kind == Broker { "" } else { "a" }.to_owned() }
}

#[test]
fn every_listed_name_belongs_to_a_setting() {
    let nodes = settings::broker::all().map(|entry| entry.key.name);
    let topics = settings::topic::TOPIC_KEYS.iter().map(|entry| entry.key.name);
    let known: Vec<&str> = nodes.chain(topics).collect();
    for listed in
        [node::TABLE, security::TABLE, topic::TABLE].concat().iter().flat_map(|one| one.settings)
    {
        assert!(
            known.iter().any(|name| name.starts_with(listed.trim_end_matches('*'))),
            "{listed}"
        );
    }
}

#[test]
fn ineffective_value_is_rejected_when_set_and_only_reported_when_stored() {
    for (kind, text) in [
        (Broker, "ottla.topic.protected=\"orders,payments\""),
        (Broker, "ottla.topic.protected=orders;payments"),
        (Broker, "ottla.topic.protected=orders|payments # important"),
        (Broker, "ottla.topic.protect=orders"),
        (Broker, "ottla.topic.name.pattern=a.*,b.*"),
        (Broker, "ottla.balancer.exclude.topics=a b"),
        (Broker, "confluent.balancer.exclude.topic.prefixes=a*"),
        (Broker, CONTENT),
    ] {
        let mut node = Node::new("");
        assert!(!node.accepts(kind, text), "{text}");
        assert_eq!(node.store(kind, text).len(), 1, "{text}");
        node.assert_reports_first(text);
        assert!(node.accepts(kind, &format!("{text} & compression.type=lz4")), "{text}");
        assert_eq!(node.store(kind, "compression.type=lz4"), [""; 0], "{text}");
    }
}

#[test]
fn dependent_values_and_kafkas_settings_are_reported_but_never_rejected() {
    for (kind, text) in [
        (Broker, "ottla.topic.protected=__consumer_offsets"),
        (Broker, "confluent.balancer.enable=true & ottla.balancer.mode=off"),
        (Broker, "confluent.balancer.heal.uneven.load.trigger=ANY_UNEVEN_LOAD"),
        (Broker, "ottla.diskless.upload.interval.ms=50"),
        (Topic, CONTENT),
        (
            Topic,
            "ottla.schema.validation.mode=value-content & confluent.key.schema.validation=true",
        ),
        (Topic, "redpanda.key.subject.name.strategy=RecordNameStrategy"),
        (Topic, "ottla.iceberg.hold.max.ms=5 & ottla.iceberg.mode=off"),
        (Topic, "ottla.iceberg.write.mode=upsert"),
        (Group, "share.release.backoff.max.ms=5"),
        (Group, "share.release.backoff.max.ms=5 & share.release.backoff.ms=6"),
        (Topic, "ottla.schema.validation.mode=id"),
        (Broker, "some.plugin.setting=1"),
        (Broker, "sasl.enabled.mechanisms=PLAIN"),
        (Group, "streams.num.warmup.replicas=1"),
        (Group, "errors.deadletterqueue.copy.record.enable=true"),
        (Group, "errors.deadletterqueue.topic.name=without-prefix"),
    ] {
        let mut node = Node::new("");
        assert!(node.accepts(kind, text), "{text}");
        node.store(kind, text);
        node.assert_reports_first(text);
    }
}

#[test]
fn ineffective_values_in_a_file_are_reported() {
    for file in [
        "ottla.topic.protected=[orders]",
        "ottla.topic.partitions.max=5 & process.roles=broker",
        "ottla.topic.protect=a & process.roles=controller",
        "ottla.audit.events=produce",
        "ottla.audit.exclude.topics=logs.* & ottla.audit.enable=true",
        "ottla.audit.exclude.principals=User:a;User:b & ottla.audit.enable=true",
        "super.users=User:a",
        "super.users=User:a,User:b & authorizer.class.name=x",
        "super.users=user:a & authorizer.class.name=x",
        "allow.everyone.if.no.acl.found=false",
        "ssl.client.auth=required",
        "listener.name.SSL.ssl.client.auth=required & listeners=SSL://:1",
        "sasl.kerberos.principal.to.local.rules=RULE:[1:$1]",
        "sasl.kerberos.principal.to.local.rules=RULE:[1:$1](.*@A)s/@.*// & listeners=SASL_SSL://:1",
        "ottla.oauthbearer.groups.claim.name=roles & listeners=SASL_SSL://:1",
        "ottla.remote.storage.url=s3://a",
        "ottla.remote.storage.sse=AES256 & ottla.remote.storage.url=file:///a & ottla.iceberg.config=a",
        "ottla.iceberg.listener=a:1",
        "confluent.basic.auth.user.info=a:b",
        "confluent.ssl.protocol=TLSv1.3 & confluent.schema.registry.url=http://a",
        "ottla.console.masks=a:b",
        "ottla.bootstrap.scram=a",
    ] {
        Node::new(file).assert_reports_first(file);
    }
}

#[test]
fn effective_and_default_values_in_a_file_are_not_reported() {
    for file in [
        r"ottla.topic.protected=^billing\..*$,_schemas & ottla.topic.name.pattern=[a-z]{1,9}[0-9]",
        "ottla.balancer.mode=off & ottla.balancer.exclude.topics=a & confluent.balancer.enable=false",
        "ottla.audit.enable=false & ottla.console.listener= & ssl.client.auth=none",
        "super.users=User:CN=a,O=b;Group:c; & authorizer.class.name=x",
        "listener.name.a.ssl.client.auth=required & listener.security.protocol.map=A:SASL_SSL",
        "sasl.kerberos.principal.to.local.rules=RULE:[1:$1@$0](.*@A)s/@.*//,DEFAULT & listeners=SASL_SSL://:1",
        "process.roles=controller & config.providers.env.class=a & sasl.enabled.mechanisms=PLAIN",
    ] {
        assert_eq!(Node::new(file).reported(), [""; 0], "{file}");
    }
}

#[test]
fn feature_can_be_switched_off_while_its_settings_remain() {
    let mut node = Node::new("");
    let enabled = format!("{CONTENT} & confluent.value.schema.validation=true");
    assert!(node.accepts(Topic, &enabled));
    assert_eq!(node.store(Topic, &enabled), [""; 0]);
    assert!(node.accepts(Topic, CONTENT));
    assert!(node.accepts(Topic, "confluent.key.subject.name.strategy=TopicNameStrategy"));
    assert!(node.accepts(Topic, "ottla.schema.validation.mode=id"));
    assert_eq!(node.store(Topic, "confluent.value.schema.validation=false").len(), 1);
}

#[test]
fn registrations_decide_whether_tables_and_ordered_queues_are_reported() {
    let mut node = Node::new("");
    node.store(Group, "share.ordering=key");
    node.store(Topic, "ottla.iceberg.mode=raw");
    node.assert_reports_first("ottla.iceberg.mode=");
    let writer = [CURRENT_RELEASE.as_slice(), &[TABLES_FEATURE.0]].concat();
    let older_release = vec![OTTLA_GROUP_CONFIGS_FEATURE.0];
    for features in [writer, older_release] {
        node.register(2, &features);
        assert_eq!(node.reported(), [""; 0]);
    }
    assert_eq!(node.register(2, &[]).len(), 2);
}

#[test]
fn many_topics_share_one_warning_and_the_report_is_bounded() {
    let mut node = Node::new("ottla.topic.protected=a;b");
    let record = |n| config(Topic.code(), &format!("t{n}"), "ottla.iceberg.hold.max.ms", Some("1"));
    let warnings = node.apply((0..300).map(record));
    assert!(matches!(&warnings[..], [one] if one.contains("and 295 more")), "{warnings:?}");
    let report = node.tracker.report();
    assert_eq!(report.0.len(), 200);
    let field = report.field().expect("the strings are short");
    assert_eq!(IneffectiveSettings::find(&[field]).expect("a valid field"), Some(report));
}
