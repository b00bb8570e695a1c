//! Seeded changes to a source cluster, and the target state they must produce.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_client::admin::{
    Acl, AclOperation, AclPermission, AlterConfigOp, ConfigAlteration, ConfigResource,
    ConfigResourceKind, OffsetAndMetadata, PatternType,
};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_client::{Bytes, RecordHeader, TopicPartition};
use ottla_sim_support::SimRng;

use super::super::process::{create_acls, topic_acl};
use super::state::{Position, Record, State};
use crate::clients::node::Node;

/// The topics that each phase adds, and whether they are replicated.
const TOPICS: [&[(&str, bool)]; 3] = [
    &[
        ("orders", true),
        ("payments-internal", true),
        ("mm2-own.internal", false),
        ("x.replica", false),
    ],
    &[("audit.internal", true), ("c.checkpoints.internal", false), ("__private", false)],
    &[("mm2-notes", true), ("c.orders", true), (".hidden", false)],
];

/// Topic settings, their possible values, and whether they are replicated.
const CONFIGS: [(&str, [&str; 2], bool); 7] = [
    ("retention.ms", ["-1", "864000000"], true),
    ("segment.bytes", ["2000000", "50000000"], true),
    ("max.message.bytes", ["900000", "1500000"], true),
    ("compression.type", ["gzip", "zstd"], true),
    ("delete.retention.ms", ["864000000", "964000000"], true),
    ("message.timestamp.type", ["CreateTime", "CreateTime"], false),
    ("unclean.leader.election.enable", ["true", "false"], false),
];

/// The source cluster.
pub struct Input<'a> {
    node: &'a Node,
    rng: SimRng,
    /// True with `IdentityReplicationPolicy`.
    keeps_names: bool,
    phase: usize,
    /// Each topic's partition count, and the name of its copy if it has one.
    topics: BTreeMap<&'static str, (i32, Option<String>)>,
    pub expected: State,
}

impl<'a> Input<'a> {
    pub fn new(node: &'a Node, seed: u64) -> Input<'a> {
        Input {
            node,
            rng: SimRng::new(seed),
            keeps_names: seed % 2 == 1,
            phase: 0,
            topics: BTreeMap::new(),
            expected: State::default(),
        }
    }

    /// Returns the lines of MirrorMaker's file that the expected state depends on.
    pub fn settings(&self) -> String {
        let policy = if self.keeps_names { "Identity" } else { "Default" };
        format!(
            "offset.lag.max=0\nreplication.policy.class=org.apache.kafka.connect.mirror.{policy}ReplicationPolicy\n"
        )
    }

    /// Begins the next phase: adds topics and partitions, changes settings and ACLs, and writes records.
    pub async fn change(&mut self) {
        for (topic, (partitions, _)) in &mut self.topics {
            if self.rng.one_in(2) {
                *partitions += 1;
                self.node.grow(topic, *partitions).await;
            }
        }
        for (topic, is_replicated) in TOPICS[self.phase] {
            let partitions = self.rng.pick(&[1, 2, 3]);
            self.node.create(topic, partitions).await;
            let prefix = if self.keeps_names { "" } else { "a." };
            let copy = is_replicated.then(|| format!("{prefix}{topic}"));
            self.topics.insert(topic, (partitions, copy));
        }
        self.phase += 1;
        for (topic, (_, copy)) in self.topics.clone() {
            self.change_configs(topic, copy.as_deref()).await;
            self.add_acls(topic, copy.as_deref()).await;
        }
        self.write_transactions().await;
    }

    /// Writes one record to each partition, and commits the end offsets for this phase's group and
    /// two others.
    pub async fn append_and_commit(&mut self) {
        let producer =
            Producer::new(ProducerConfig::new(&self.node.address)).expect("the config is valid");
        let metadata = format!("phase {}", self.phase);
        let groups = ["always".to_owned(), format!("phase-{}", self.phase)];
        let mut offsets = Vec::new();
        for (partition, copy) in self.partitions() {
            let record = self.draw_record();
            let delivery =
                producer.send(produced(&partition, &record)).await.expect("the record is queued");
            let offset = delivery.await.expect("the write succeeds").offset + 1;
            offsets.push((
                partition,
                OffsetAndMetadata { offset, leader_epoch: None, metadata: metadata.clone() },
            ));
            let Some(copy) = copy else { continue };
            let records = self.expected.records.entry(copy.clone()).or_default();
            records.push(record);
            for group in &groups {
                let position = Position { records: records.len(), metadata: metadata.clone() };
                self.expected.positions.insert((group.clone(), copy.clone()), position);
            }
        }
        // Console consumer groups are excluded by default.
        for group in groups.iter().map(String::as_str).chain(["console-consumer-1"]) {
            let altered = self
                .node
                .admin()
                .alter_group_offsets(group, &offsets)
                .await
                .expect("the server responds");
            assert!(altered.iter().all(|(_, outcome)| outcome.is_ok()), "{altered:?}");
        }
    }

    /// Returns each source partition, with its copy if it has one.
    fn partitions(&self) -> Vec<(TopicPartition, Option<TopicPartition>)> {
        let mut all = Vec::new();
        for (topic, (partitions, copy)) in &self.topics {
            for number in 0..*partitions {
                let copy = copy.as_deref().map(|copy| TopicPartition::new(copy, number));
                all.push((TopicPartition::new(*topic, number), copy));
            }
        }
        all
    }

    async fn change_configs(&mut self, topic: &str, copy: Option<&str>) {
        let mut changes = Vec::new();
        let mut replicated = BTreeMap::new();
        for (name, values, is_replicated) in CONFIGS {
            let value = self.rng.one_in(2).then(|| self.rng.pick(&values).to_owned());
            if is_replicated && let Some(value) = &value {
                replicated.insert(name.to_owned(), value.clone());
            }
            changes
                .push((name.to_owned(), value.map_or(AlterConfigOp::Delete, AlterConfigOp::Set)));
        }
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() };
        let alteration = ConfigAlteration { resource, changes };
        let altered = self
            .node
            .admin()
            .alter_configs(&[alteration], false)
            .await
            .expect("the server responds");
        assert!(altered.iter().all(|(_, outcome)| outcome.is_ok()), "{altered:?}");
        if let Some(copy) = copy {
            self.expected.configs.insert(copy.to_owned(), replicated);
        }
    }

    async fn add_acls(&mut self, topic: &str, copy: Option<&str>) {
        use AclOperation::{All, Create, Describe, Read, Write};
        use AclPermission::{Allow, Deny};

        for _ in 0..4 {
            let user = self.rng.pick(&["ann", "bob", "*"]);
            let permission = self.rng.pick(&[Allow, Allow, Deny]);
            let operation = self.rng.pick(&[All, Create, Describe, Read, Write]);
            let acl = Acl {
                pattern: if self.rng.one_in(5) {
                    PatternType::Prefixed
                } else {
                    PatternType::Literal
                },
                host: self.rng.pick(&["*", "127.0.0.9"]).into(),
                ..topic_acl(topic, user, permission, operation)
            };
            create_acls(self.node, std::slice::from_ref(&acl)).await;
            let is_replicated =
                acl.pattern == PatternType::Literal && (permission, operation) != (Allow, Write);
            if is_replicated && let Some(copy) = copy {
                let operation =
                    if (permission, operation) == (Allow, All) { Read } else { operation };
                self.expected.acls.insert(Acl { name: copy.into(), operation, ..acl });
            }
        }
    }

    /// Writes transactions that span all partitions, and aborts every third one.
    async fn write_transactions(&mut self) {
        let config = ProducerConfig {
            transactional_id: Some("input".to_owned()),
            ..ProducerConfig::new(&self.node.address)
        };
        let producer = Producer::new(config).expect("the config is valid");
        producer.init_transactions().await.expect("the producer initializes");
        for transaction in 0..6 {
            let is_committed = transaction % 3 != 1;
            producer.begin_transaction().expect("the transaction begins");
            for (partition, copy) in self.partitions() {
                let records: Vec<Record> =
                    (0..self.rng.below(30)).map(|_| self.draw_record()).collect();
                for record in &records {
                    drop(
                        producer
                            .send(produced(&partition, record))
                            .await
                            .expect("the record is queued"),
                    );
                }
                if is_committed && let Some(copy) = copy {
                    self.expected.records.entry(copy).or_default().extend(records);
                }
            }
            producer.flush().await;
            if is_committed {
                producer.commit_transaction().await.expect("the commit succeeds");
            } else {
                producer.abort_transaction().await.expect("the abort succeeds");
            }
        }
    }

    fn draw_record(&self) -> Record {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
        let header = |_| RecordHeader {
            key: Bytes::from_static(self.rng.pick(&["trace", "trace", "größe", ""]).as_bytes()),
            value: self.draw_bytes(),
        };
        Record {
            timestamp: now.as_millis() as i64 - self.rng.between(0, 3_600_000),
            key: self.draw_bytes(),
            value: self.draw_bytes(),
            headers: (0..self.rng.below(4)).map(header).collect(),
        }
    }

    /// Randomly returns null, an empty array or arbitrary bytes.
    fn draw_bytes(&self) -> Option<Bytes> {
        let length = self.rng.pick(&[None, Some(0), Some(1), Some(8), Some(8), Some(200)])?;
        Some((0..length).map(|_| self.rng.below(256) as u8).collect())
    }
}

fn produced(partition: &TopicPartition, record: &Record) -> ProducerRecord {
    ProducerRecord {
        topic: partition.topic.to_string(),
        partition: Some(partition.partition),
        timestamp: Some(record.timestamp),
        key: record.key.clone(),
        value: record.value.clone(),
        headers: record.headers.clone(),
    }
}
