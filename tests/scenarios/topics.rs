//! Writes and administers a scenario's input topics, and reads its output topics.
//!
//! Every operation returns once its effect is visible, and panics if it fails.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::SocketAddrV4;
use std::time::Duration;

use harness::service::request;
use harness::test_cluster::TestCluster;
use harness::wait::{until, until_true};
use ottla_client::admin::{
    CreateTopicsOptions, NewPartitions, NewTopic, QuotaAlteration, TopicRef,
};
use ottla_client::{
    Admin, Bytes, ClientConfig, Cluster, Consumer, ConsumerConfig, ConsumerRecord, Error, PerItem,
    Producer, ProducerConfig, ProducerRecord, TopicPartition,
};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::generate::KEYS;
use crate::model::{self, Record, Schema};
use crate::results::Results;
use crate::scenario::{Deployment, Kind, Output};

pub const EVENTS: &str = "events";
pub const BALANCES: &str = "balances";
pub const NAMES: &str = "names";

/// The client ID of the test itself, which is never throttled.
const CLIENT_ID: &str = "scenario";
const THROTTLED_BYTES_PER_SECOND: f64 = 30_000.0;
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

pub struct Topics {
    bootstrap_servers: String,
    /// The registry, if events are written in Avro. Otherwise, they are comma-separated.
    registry: Option<SocketAddrV4>,
    admin: Admin,
    outputs: Vec<Output>,
    consumer: Consumer,
    results: Results,
    /// The offset after the last committed record of each input partition.
    ends: BTreeMap<TopicPartition, i64>,
    runtime: Runtime,
}

impl Topics {
    /// Creates all topics, and fills `names` with rows that are older than any event.
    pub fn create(deployment: &Deployment, cluster: &TestCluster, first_event_ms: i64) -> Topics {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("the runtime starts");
        let bootstrap_servers = cluster.bootstrap_servers();
        let settings = [
            ("bootstrap.servers", bootstrap_servers),
            ("isolation.level", "read_committed"),
            ("auto.offset.reset", "earliest"),
        ];
        let config = ConsumerConfig::from_pairs(settings).expect("the settings are valid");
        let (admin, consumer) = runtime.block_on(async {
            let client = Cluster::new(ClientConfig::new(bootstrap_servers));
            (client.map(Admin::new), Consumer::new(config))
        });
        let is_sql = deployment.kind == Kind::Sql;
        let mut topics = Topics {
            bootstrap_servers: bootstrap_servers.to_owned(),
            registry: is_sql.then(|| cluster.http_address("schema_registry")),
            admin: admin.expect("the admin client starts"),
            outputs: deployment.outputs.clone(),
            consumer: consumer.expect("the consumer starts"),
            results: Results::default(),
            ends: BTreeMap::new(),
            runtime,
        };
        for name in [EVENTS, BALANCES, NAMES] {
            topics.create_topic(name, deployment.partitions);
        }
        for output in &deployment.outputs {
            topics.create_topic(&output.name(), 1);
        }
        let partitions = topics.output_partitions();
        topics.runtime.block_on(topics.consumer.assign(&partitions)).expect("a new consumer");

        let mut names = Vec::new();
        for partition in 0..deployment.partitions {
            for key in (0..KEYS).map(|index| model::key(partition, index)) {
                names.push(ProducerRecord {
                    partition: Some(partition as i32),
                    timestamp: Some(first_event_ms - 3_600_000),
                    key: Some(key.clone().into()),
                    ..ProducerRecord::new(NAMES, model::name(&key))
                });
            }
        }
        topics.send(names);
        topics
    }

    fn create_topic(&self, name: &str, partitions: usize) {
        let partitions = Some(partitions as i32);
        let topics = [NewTopic { name: name.to_owned(), partitions, ..NewTopic::default() }];
        self.succeed(self.admin.create_topics(&topics, CreateTopicsOptions::default()));
    }

    /// Deletes `events` and creates it again.
    pub fn recreate(&mut self, partitions: usize) {
        self.succeed(self.admin.delete_topics(&[TopicRef::Name(EVENTS.to_owned())]));
        self.create_topic(EVENTS, partitions);
        self.ends.retain(|partition, _| &*partition.topic != EVENTS);
    }

    pub fn add_partitions(&self, total: usize) {
        let added =
            NewPartitions { topic: EVENTS.to_owned(), total: total as i32, assignments: None };
        self.succeed(self.admin.create_partitions(&[added], false));
    }

    pub fn delete_records(&self, partition: usize, before: i64) {
        self.succeed(self.admin.delete_records(&[(events_partition(partition), before)]));
    }

    /// Sets or removes a quota for all producers except the test's own.
    pub fn set_throttled(&self, is_throttled: bool) {
        let quota = |client_id: Option<&str>, rate: f64| QuotaAlteration {
            entity: vec![("client-id".to_owned(), client_id.map(str::to_owned))],
            changes: vec![("producer_byte_rate".to_owned(), is_throttled.then_some(rate))],
        };
        let quotas = [quota(Some(CLIENT_ID), 1e9), quota(None, THROTTLED_BYTES_PER_SECOND)];
        self.succeed(self.admin.alter_client_quotas(&quotas, false));
    }

    #[track_caller]
    fn succeed<K: Debug, V>(&self, call: impl Future<Output = Result<PerItem<K, V>, Error>>) {
        for (item, result) in self.runtime.block_on(call).expect("the cluster responds") {
            if let Err(error) = result {
                panic!("the request for {item:?} failed: {error}");
            }
        }
    }

    /// Writes records to `events`, and returns their offsets.
    pub fn write(&mut self, records: &[Record], schema: Schema) -> Vec<i64> {
        self.send(self.encode(records, schema))
    }

    /// Updates or deletes a row of `balances`.
    pub fn update(&mut self, key: &str, amount: Option<i64>) {
        self.send(vec![ProducerRecord {
            key: Some(key.to_owned().into()),
            value: amount.map(|amount| amount.to_string().into()),
            ..ProducerRecord::new(BALANCES, "")
        }]);
    }

    /// Writes records to `events` in a transaction, and aborts it.
    pub fn abort(&self, records: &[Record], schema: Schema) {
        let records = self.encode(records, schema);
        let aborted = self.runtime.block_on(async {
            let producer = self.producer(&[("transactional.id", CLIENT_ID)])?;
            producer.init_transactions().await?;
            producer.begin_transaction()?;
            for record in records {
                producer.send(record).await?.await?;
            }
            producer.abort_transaction().await?;
            // This returns after the markers are written, so they cannot land among later records.
            self.producer(&[("transactional.id", CLIENT_ID)])?.init_transactions().await
        });
        aborted.expect("the transaction is aborted");
    }

    fn send(&mut self, records: Vec<ProducerRecord>) -> Vec<i64> {
        let written = self.runtime.block_on(async {
            let producer = self.producer(&[])?;
            let mut written = Vec::new();
            for record in records {
                written.push(producer.send(record).await?.await?);
            }
            Ok::<_, Error>(written)
        });
        let written = written.expect("the records are written");
        self.ends.extend(written.iter().map(|one| (one.partition.clone(), one.offset + 1)));
        written.iter().map(|one| one.offset).collect()
    }

    /// Creates a producer, which knows nothing about earlier topics with the same names.
    fn producer(&self, settings: &[(&str, &str)]) -> Result<Producer, Error> {
        let common = [
            ("bootstrap.servers", &*self.bootstrap_servers),
            ("client.id", CLIENT_ID),
            ("linger.ms", "0"),
        ];
        Producer::new(ProducerConfig::from_pairs([&common[..], settings].concat())?)
    }

    fn encode(&self, records: &[Record], schema: Schema) -> Vec<ProducerRecord> {
        let schema_id = self.registry.map(|registry| register(registry, schema));
        let encode = |record: &Record| {
            let value: Bytes = match schema_id {
                Some(id) => avro(record, id, schema).into(),
                None => format!("<{},{},{}>", record.key, record.item(), record.group).into(),
            };
            ProducerRecord {
                partition: Some(record.partition as i32),
                timestamp: Some(record.timestamp),
                key: Some(record.key.clone().into()),
                ..ProducerRecord::new(EVENTS, value)
            }
        };
        records.iter().map(encode).collect()
    }

    /// Returns the offset after the last committed record in a partition of `events`.
    pub fn end_of_records(&self, partition: usize) -> i64 {
        self.ends.get(&events_partition(partition)).copied().unwrap_or(0)
    }

    /// Requires committed offsets even in the partitions of `events` that are empty.
    pub fn expect_commits_in_all_partitions(&mut self, partitions: usize) {
        for partition in 0..partitions {
            self.ends.entry(events_partition(partition)).or_insert(0);
        }
    }

    /// Describes the first reader that has not committed all of its input. A reader is a part of a
    /// group ID, and a topic.
    pub fn commit_difference(&self, readers: &[(String, &str)]) -> Option<String> {
        let groups = self.runtime.block_on(self.admin.list_groups(&Default::default()));
        let (groups, _) = groups.expect("the cluster responds");
        let has_committed = |group: &str, topic: &str| {
            let offsets = self.runtime.block_on(self.admin.list_group_offsets(group, None));
            let offsets = offsets.unwrap_or_default().into_iter();
            let offsets: BTreeMap<_, _> =
                offsets.filter_map(|(key, one)| Some((key, one.ok()??.offset))).collect();
            let mut ends = self.ends.iter().filter(|(partition, _)| &*partition.topic == topic);
            ends.all(|(partition, end)| offsets.get(partition).is_some_and(|offset| offset >= end))
        };
        let (name, topic) = readers.iter().find(|(name, topic)| {
            let mut ids = groups.iter().map(|group| &group.group_id).filter(|id| id.contains(name));
            !ids.any(|id| has_committed(id, topic))
        })?;
        Some(format!("{name} has not committed {topic}; the ends are {:?}", self.ends))
    }

    /// Reads the output topics for a moment, and returns all results so far.
    pub fn results(&mut self) -> Results {
        let records = self.runtime.block_on(self.consumer.poll(POLL_TIMEOUT));
        for record in records.expect("the outputs are readable") {
            let output = self.outputs.iter().find(|output| output.name() == *record.topic);
            add_result(&mut self.results, *output.expect("only outputs are assigned"), &record);
        }
        self.results.clone()
    }

    pub fn read_to_end(&mut self) {
        let partitions = self.output_partitions();
        let ends = self.runtime.block_on(self.consumer.end_offsets(&partitions));
        for (partition, end) in ends.expect("the cluster responds") {
            until_true("the outputs are read to their end", || {
                self.results();
                self.runtime.block_on(self.consumer.position(&partition)).is_ok_and(|at| at >= end)
            });
        }
    }

    fn output_partitions(&self) -> Vec<TopicPartition> {
        self.outputs.iter().map(|output| TopicPartition::new(output.name(), 0)).collect()
    }
}

fn events_partition(partition: usize) -> TopicPartition {
    TopicPartition::new(EVENTS, partition as i32)
}

/// Returns the key, the item and the group of a comma-separated event, or `None` if it is cut off.
pub fn parse_event(text: &str) -> Option<[&str; 3]> {
    let (_, fields) = text.strip_suffix('>')?.rsplit_once('<')?;
    fields.split(',').collect::<Vec<_>>().try_into().ok()
}

/// Registers the schema of `events`, and returns its ID.
fn register(registry: SocketAddrV4, schema: Schema) -> u32 {
    let mut fields = vec![
        json!({"name": "id", "type": "int"}),
        json!({"name": "category", "type": "string"}),
        json!({"name": "amount", "type": if schema.is_wide { "long" } else { "int" }}),
    ];
    let added = |index| json!({"name": format!("added{index}"), "type": "int", "default": 0});
    fields.extend((0..schema.added_fields).map(added));
    let schema = json!({"type": "record", "name": "Event", "fields": fields});
    let body = json!({"schema": schema.to_string()}).to_string();
    until("the schema is registered", || {
        let (_, response) = request(registry, "POST", "/subjects/events-value/versions", &body)?;
        Some(serde_json::from_str::<Value>(&response).ok()?["id"].as_u64()? as u32)
    })
}

/// Encodes a record by hand, so that the input does not depend on the code under test.
fn avro(record: &Record, schema_id: u32, schema: Schema) -> Vec<u8> {
    let mut bytes = [&[0][..], &schema_id.to_be_bytes()].concat();
    push_varint(&mut bytes, record.id as u64);
    push_varint(&mut bytes, record.group.len() as u64);
    bytes.extend(record.group.bytes());
    push_varint(&mut bytes, record.amount as u64);
    bytes.resize(bytes.len() + schema.added_fields, 0);
    bytes
}

fn push_varint(bytes: &mut Vec<u8>, value: u64) {
    let mut zigzag = value << 1;
    while zigzag >= 0x80 {
        bytes.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    bytes.push(zigzag as u8);
}

/// Adds an output record. Its value is a comma-separated list of items, which a ksqlDB query puts in
/// quotes. A view writes an object with the key and the list.
fn add_result(results: &mut Results, output: Output, record: &ConsumerRecord) {
    let key = record.key.as_deref().unwrap_or_default();
    let text = |suffix_bytes: usize| String::from_utf8_lossy(&key[..key.len() - suffix_bytes]);
    let time = |suffix_bytes: usize| {
        let bytes = key[key.len() - suffix_bytes..].first_chunk().expect("a windowed key");
        i64::from_be_bytes(*bytes)
    };
    let key = match output {
        Output::Windowed | Output::Closed => format!("{}@{}", text(8), time(8)),
        Output::Sessions => format!("{}@{}/{}", text(16), time(8), time(16)),
        _ => text(0).into_owned(),
    };
    let value = record.value_str().map(|value| value.trim_matches('"'));
    let view_row =
        value.and_then(|value| serde_json::from_str::<BTreeMap<String, String>>(value).ok());
    let (key, value) = match &view_row {
        Some(row) => (&row["k"], Some(&*row["v"])),
        None => (&key, value),
    };
    if output.is_table() {
        results.replace(output, key, value.map(items).unwrap_or_default());
    } else {
        results.append(output, key, value.unwrap_or("null").to_owned());
    }
}

pub fn items(list: &str) -> Vec<String> {
    list.split_terminator(',').map(str::to_owned).collect()
}
