//! Everything that MirrorMaker writes to a target cluster for its users.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

use ottla_client::admin::{
    Acl, AclFilter, ConfigResource, ConfigResourceKind, ConfigSource, DescribeConfigsOptions,
    GroupsFilter,
};
use ottla_client::{
    Bytes, Consumer, ConsumerConfig, ConsumerRecord, Error, RecordHeader, TopicPartition,
};

use crate::clients::node::Node;

/// The topics and groups that MirrorMaker itself uses on the target cluster.
const OWN: [&str; 6] = [
    "mm2-configs.a.internal",
    "mm2-offsets.a.internal",
    "mm2-status.a.internal",
    "a.checkpoints.internal",
    "heartbeats",
    "a-mm2",
];

/// The parts of a record that must arrive unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub timestamp: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<RecordHeader>,
}

impl From<ConsumerRecord> for Record {
    fn from(record: ConsumerRecord) -> Record {
        let ConsumerRecord { timestamp, key, value, headers, .. } = record;
        Record { timestamp, key, value, headers }
    }
}

/// A group's position in a partition.
#[derive(Debug, PartialEq, Eq)]
pub struct Position {
    /// The number of records before the offset. Offsets themselves depend on the number of transaction markers.
    pub records: usize,
    pub metadata: String,
}

/// The state of a target cluster.
#[derive(Default)]
pub struct State {
    /// The settings that each topic overrides.
    pub configs: BTreeMap<String, BTreeMap<String, String>>,
    /// The committed records of each partition.
    pub records: BTreeMap<TopicPartition, Vec<Record>>,
    pub acls: BTreeSet<Acl>,
    pub positions: BTreeMap<(String, TopicPartition), Position>,
}

impl State {
    pub async fn read(node: &Node) -> Result<State, Error> {
        let admin = node.admin();
        let mut state = State::default();
        let mut partitions = Vec::new();
        for topic in admin.cluster().metadata_of_all().await?.topics.values() {
            let name = topic.name.to_string();
            if name.starts_with("__") || OWN.contains(&name.as_str()) {
                continue;
            }
            let numbers = 0..topic.partitions.len() as i32;
            partitions.extend(numbers.map(|number| TopicPartition::new(name.as_str(), number)));
            let resource = ConfigResource { kind: ConfigResourceKind::Topic, name };
            let options = DescribeConfigsOptions::default();
            for (resource, entries) in admin.describe_configs(&[resource], &options).await? {
                let own = entries?
                    .into_iter()
                    .filter(|entry| entry.source == ConfigSource::DynamicTopic)
                    .map(|entry| (entry.name, entry.value.unwrap_or_default()));
                state.configs.insert(resource.name, own.collect());
            }
        }
        state.acls = admin.describe_acls(&AclFilter::ANY).await?.into_iter().collect();
        let records = read_records(node, &partitions).await?;
        let (groups, _) = admin.list_groups(&GroupsFilter::default()).await?;
        for group in groups.into_iter().filter(|group| !OWN.contains(&group.group_id.as_str())) {
            for (partition, committed) in admin.list_group_offsets(&group.group_id, None).await? {
                let Some(committed) = committed? else { continue };
                let all = records.get(&partition).map(Vec::as_slice).unwrap_or_default();
                let records = all.partition_point(|record| record.offset < committed.offset);
                let position = Position { records, metadata: committed.metadata };
                state.positions.insert((group.group_id.clone(), partition), position);
            }
        }
        for (partition, records) in records {
            state.records.insert(partition, records.into_iter().map(Record::from).collect());
        }
        Ok(state)
    }

    /// Describes each difference from the `expected` state.
    pub fn differences(&self, expected: &State) -> Vec<String> {
        let mut differences = compare(&self.configs, &expected.configs);
        differences.extend(compare(&self.positions, &expected.positions));
        differences.extend(compare(&self.counts(), &expected.counts()));
        for (partition, expected) in &expected.records {
            let found = self.records.get(partition).into_iter().flatten();
            if let Some((found, expected)) =
                found.zip(expected).find(|(found, expected)| found != expected)
            {
                differences.push(format!("{partition}: found {found:?}, expected {expected:?}"));
            }
        }
        differences
            .extend(self.acls.difference(&expected.acls).map(|acl| format!("unexpected {acl:?}")));
        differences
            .extend(expected.acls.difference(&self.acls).map(|acl| format!("missing {acl:?}")));
        differences
    }

    pub fn summary(&self) -> String {
        format!(
            "{} topics, {} partitions, {} records, {} ACLs and {} offsets are as expected",
            self.configs.len(),
            self.records.len(),
            self.counts().values().sum::<usize>(),
            self.acls.len(),
            self.positions.len()
        )
    }

    fn counts(&self) -> BTreeMap<&TopicPartition, usize> {
        self.records.iter().map(|(partition, records)| (partition, records.len())).collect()
    }
}

fn compare<K: Ord + Debug, V: PartialEq + Debug>(
    found: &BTreeMap<K, V>,
    expected: &BTreeMap<K, V>,
) -> Vec<String> {
    let keys: BTreeSet<&K> = found.keys().chain(expected.keys()).collect();
    keys.into_iter()
        .filter(|key| found.get(*key) != expected.get(*key))
        .map(|key| format!("{key:?}: found {:?}, expected {:?}", found.get(key), expected.get(key)))
        .collect()
}

/// Reads the committed records of the partitions.
async fn read_records(
    node: &Node,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, Vec<ConsumerRecord>>, Error> {
    let mut records: BTreeMap<TopicPartition, Vec<ConsumerRecord>> =
        partitions.iter().map(|partition| (partition.clone(), Vec::new())).collect();
    if partitions.is_empty() {
        return Ok(records);
    }
    let config = ConsumerConfig::from_pairs([
        ("bootstrap.servers", node.address.as_str()),
        ("auto.offset.reset", "earliest"),
        ("isolation.level", "read_committed"),
    ]);
    let mut consumer = Consumer::new(config.expect("the config is valid"))?;
    consumer.assign(partitions).await?;
    for (partition, end) in consumer.end_offsets(partitions).await? {
        while consumer.position(&partition).await? < end {
            for record in consumer.poll(Duration::from_millis(50)).await? {
                records.entry(record.topic_partition()).or_default().push(record);
            }
        }
    }
    Ok(records)
}
