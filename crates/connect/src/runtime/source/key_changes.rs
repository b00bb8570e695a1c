//! Notices that a captured table has another key, and puts a [barrier](crate::runtime::barrier) in its
//! topic if that has several partitions.
//!
//! A task compares each key with the table's previous key. For a table's first record, it compares
//! the key with the last records of the topic instead, which also show the barrier that is in force.
//! Nothing else needs to be stored for a restart.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::{ConsumerRecord, Error, ErrorCode, ProducerRecord, RecordHeader};
use ottla_connect_api::config::Properties;
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_warnings::{resolve, retrying};
use tokio::time::sleep;

use super::delete_events::member;
use super::key_shape::{Encoding, KeyShape};
use super::{RETRY_BACKOFF, SourceRunner};
use crate::runtime::barrier::{BARRIER_HEADER, Barrier};
use crate::runtime::errors::ErrorPolicy;
use crate::runtime::stall::StallWatch;
use crate::runtime::topic_reader::TopicReader;

/// Number of offsets that are read at the end of each partition, unless they have no record.
const TAIL_OFFSETS: i64 = 8;
/// Subject of the warning about a topic that cannot be read at the moment.
const READ: &str = "reading a topic for key changes";

/// A task's keys and barriers.
#[derive(Default)]
pub struct KeyChanges {
    /// The latest key of each table, by its topic before the transforms.
    keys: HashMap<String, (Arc<Schema>, KeyShape)>,
    /// The barriers, by their topics after the transforms.
    barriers: HashMap<String, (Barrier, RecordHeader)>,
}

/// A change event's key before the transforms, whose schema differs from that of the previous key.
pub struct UncheckedKey {
    topic: String,
    table: Option<Value>,
    schema: Arc<Schema>,
    shape: KeyShape,
}

impl KeyChanges {
    /// Returns the key of a change event if it must be [checked](SourceRunner::check_key).
    pub fn unchecked(&self, event: &ConnectRecord) -> Option<UncheckedKey> {
        let schema = event.key.schema.as_ref().filter(|schema| !schema.fields.is_empty())?;
        let (_, row) = event.value.schema.as_ref()?.field("before")?;
        let is_known = |(known, _): &(Arc<Schema>, KeyShape)| Arc::ptr_eq(known, schema);
        if row.kind != SchemaType::Struct || self.keys.get(&event.topic).is_some_and(is_known) {
            return None;
        }
        Some(UncheckedKey {
            topic: event.topic.clone(),
            table: table_of(event).cloned(),
            schema: Arc::clone(schema),
            shape: KeyShape::of(&event.key),
        })
    }

    /// Adds the header of the topic's barrier, if it has one.
    pub fn add_header(&mut self, record: &mut ProducerRecord) {
        let Some((barrier, header)) = self.barriers.get(&record.topic) else { return };
        if barrier.is_expired(now_ms()) {
            self.barriers.remove(&record.topic);
            return;
        }
        // A repeated record may have an earlier barrier.
        record.headers.retain(|header| header.key != BARRIER_HEADER);
        record.headers.push(header.clone());
    }

    fn set_barrier(&mut self, topic: &str, barrier: Barrier) {
        let header = barrier.to_header();
        self.barriers.insert(topic.to_owned(), (barrier, header));
    }
}

impl SourceRunner {
    /// Adds a barrier if the table's earlier records have another key. `topic` and `routed` are the
    /// event's topic and key after the transforms.
    pub(super) async fn check_key(
        &mut self,
        key: UncheckedKey,
        topic: &str,
        routed: &SchemaAndValue,
    ) {
        let is_changed = match self.key_changes.keys.get(&key.topic) {
            Some((_, previous)) => differs(previous, &key.shape),
            None => loop {
                match self.resume_topic(topic, routed, key.table.as_ref()).await {
                    Ok(is_changed) => break is_changed,
                    Err(error) if !may_retry(topic, &error).await => break false,
                    Err(_) => {}
                }
            },
        };
        resolve(READ);
        if is_changed {
            self.add_barrier(topic).await;
        }
        self.key_changes.keys.insert(key.topic, (key.schema, key.shape));
    }

    /// Makes sinks apply the topic's records so far before any later record.
    pub(super) async fn add_barrier(&mut self, topic: &str) {
        StallWatch::new("the records before a key change").wait(self.producer.flush()).await;
        while let Err(error) = self.try_to_add_barrier(topic).await
            && may_retry(topic, &error).await
        {}
        resolve(READ);
    }

    async fn try_to_add_barrier(&mut self, topic: &str) -> Result<(), Error> {
        let Some(mut reader) = self.open_if_partitioned(topic).await? else { return Ok(()) };
        let end = reader.offsets(OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await?;
        reader.close().await;
        let offsets: Vec<i64> = end.by_partition.into_values().collect();
        tracing::info!(task = %self.id, topic, ?offsets, "sinks will apply the records before a key change first");
        let barrier = Barrier { time_ms: now_ms(), topic_id: end.topic_id.to_string(), offsets };
        self.key_changes.set_barrier(topic, barrier);
        Ok(())
    }

    async fn open_if_partitioned(&mut self, topic: &str) -> Result<Option<TopicReader>, Error> {
        let cluster = self.producer.cluster();
        let image =
            StallWatch::new("a request for metadata").wait(cluster.metadata_of(&[topic])).await?;
        if image.partitions_of(topic).len() <= 1 {
            return Ok(None);
        }
        TopicReader::open(&self.client, cluster, topic).await.map(Some)
    }

    /// Adopts the topic's latest barrier. Returns true if the table's last records after that barrier
    /// have a key with another shape.
    async fn resume_topic(
        &mut self,
        topic: &str,
        key: &SchemaAndValue,
        table: Option<&Value>,
    ) -> Result<bool, Error> {
        let Some(mut reader) = self.open_if_partitioned(topic).await? else { return Ok(false) };
        let mut tail = read_tail(&mut reader).await?;
        let stored = tail.iter().filter_map(|record| Barrier::of(record, reader.topic_id()));
        let own = self.key_changes.barriers.get(topic).map(|(barrier, _)| barrier.clone());
        let latest = stored.chain(own).max();
        reader.close().await;
        if let Some(barrier) = latest {
            tail.retain(|record| barrier.precedes(record));
            self.key_changes.set_barrier(topic, barrier);
        }
        let policy = ErrorPolicy::new(&Properties::new());
        let mut events = Vec::new();
        for record in tail.iter().filter(|record| record.key.is_some()) {
            events.extend(self.stages.to_record(&policy, record, &mut |_| {}).await.ok().flatten());
        }
        if events.iter().filter_map(table_of).any(|other| Some(other) != table) {
            events.retain(|event| table_of(event) == table);
        }
        if events.is_empty() {
            return Ok(false);
        }
        let Some(current) = self.shape(topic, key.clone()).await else { return Ok(false) };
        Ok(events.iter().any(|event| differs(&KeyShape::of(&event.key), &current)))
    }
}

/// Returns the last committed records of each partition.
async fn read_tail(reader: &mut TopicReader) -> Result<Vec<ConsumerRecord>, Error> {
    let first = reader.offsets(OffsetSpec::Earliest, IsolationLevel::ReadCommitted).await?;
    let mut end = reader.offsets(OffsetSpec::Latest, IsolationLevel::ReadCommitted).await?;
    let mut tail: Vec<ConsumerRecord> = Vec::new();
    let mut length = TAIL_OFFSETS;
    while !end.by_partition.is_empty() {
        let mut start = end.clone();
        for (partition, offset) in &mut start.by_partition {
            *offset = first.get(*partition).max(*offset - length);
        }
        reader.seek(&start, &end).await?;
        while let Some(records) = reader.next().await? {
            tail.extend(records);
        }
        // The other partitions have had only aborted records and transaction markers so far.
        start.by_partition.retain(|partition, offset| {
            *offset > first.get(*partition) && tail.iter().all(|one| one.partition != *partition)
        });
        end = start;
        length = (2 * length).min(1024);
    }
    Ok(tail)
}

/// Reports an error, and waits before the next attempt. Returns false if the topic may not be read.
async fn may_retry(topic: &str, error: &Error) -> bool {
    if error.code() == Some(ErrorCode::TopicAuthorizationFailed) {
        tracing::info!(topic, "cannot look for a key change, because the topic may not be read");
        return false;
    }
    retrying(READ, format!("cannot read {topic} to look for a key change, will retry: {error}"));
    sleep(RETRY_BACKOFF).await;
    true
}

fn differs(earlier: &KeyShape, current: &KeyShape) -> bool {
    earlier.encoding(current, |_, _| false) != Encoding::Current
}

fn table_of(event: &ConnectRecord) -> Option<&Value> {
    member(member(&event.value.value, "source")?, "table")
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}
