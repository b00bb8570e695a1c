//! Tests that drive tasks against in-memory object storage the way the worker does.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_connect_api::config::Properties;
use ottla_connect_api::data::{
    Decimal, Field, Schema, SchemaAndValue, SchemaType, Struct, Value, logical,
};
use ottla_connect_api::record::{ConnectRecord, Header};
use ottla_connect_api::{
    Connector as _, RecordPosition, SinkOffsets, SinkPartition, SinkTask as _,
};
use ottla_file_formats::{avro, parquet};
use ottla_object_store::{Encryption, Environment, Faults, MemoryStore, ObjectStore as _};

use crate::S3Sink;
use crate::config::{SinkConfig, store_settings};
use crate::keys::{AVRO, BYTES, JSON, PARQUET, definition};
use crate::task::S3Task;

mod access;
mod crashes;
mod formats;
mod names;
mod recreation;
mod settings;

const PARTITIONER: &str = "partitioner.class=io.confluent.connect.storage.partitioner";

/// Adds space-separated settings to the settings that every sink requires.
fn properties(more: &str) -> Properties {
    let all =
        format!("s3.bucket.name=b format.class={JSON} flush.size=3 s3.retry.backoff.ms=0 {more}");
    let pairs = all.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// A task for partition 0 of the topic `t`.
struct Sink {
    task: S3Task,
    store: Arc<MemoryStore>,
    now_ms: Arc<AtomicI64>,
    /// The offset after the batches that the task has accepted.
    reached: i64,
}

impl Sink {
    fn new(settings: &str) -> Self {
        Self::on(&MemoryStore::new(0, 0), settings, 0)
    }

    fn on(store: &Arc<MemoryStore>, settings: &str, reached: i64) -> Self {
        let properties = properties(settings);
        let config =
            SinkConfig::new(&properties, &definition().parse(&properties).unwrap()).unwrap();
        let now_ms = Arc::new(AtomicI64::new(0));
        let clock = Arc::clone(&now_ms);
        let clock = Box::new(move || clock.load(Ordering::Relaxed));
        let task =
            S3Task::with_clock(SinkConfig { part_bytes: 64, ..config }, store.clone(), clock);
        Self { task, store: Arc::clone(store), now_ms, reached }
    }

    fn with_topic_id(mut self, topic_id: &str) -> Self {
        self.task.topic_identified(&partition(), topic_id);
        self
    }

    /// Makes one attempt. Returns the offsets of rejected records, or `None` after a transient
    /// failure.
    async fn attempt(&mut self, records: &[ConnectRecord]) -> Option<Vec<i64>> {
        let position = |offset| RecordPosition { topic: "t".into(), partition: 0, offset };
        let positions: Vec<_> = (self.reached..).take(records.len()).map(position).collect();
        if let Err(error) = self.task.put_from(records, &positions).await {
            assert!(error.is_retriable(), "{error}");
            return None;
        }
        self.reached += records.len() as i64;
        Some(
            self.task.refused_records().iter().map(|(index, _)| positions[*index].offset).collect(),
        )
    }

    async fn put(&mut self, records: impl IntoIterator<Item = ConnectRecord>) -> Vec<i64> {
        self.attempt(&Vec::from_iter(records)).await.expect("the store should be available")
    }

    async fn tick(&mut self, now_ms: i64) {
        self.now_ms.store(now_ms, Ordering::Relaxed);
        self.task.tick().await.unwrap();
    }

    async fn committable(&mut self) -> Option<i64> {
        let reached = SinkOffsets::from([(partition(), self.reached)]);
        let offset = self.task.committable(&reached).await.unwrap().into_values().next();
        offset.map(|offset| offset.min(self.reached))
    }

    async fn text(&self, key: &str) -> String {
        let bytes = self
            .store
            .get(key)
            .await
            .unwrap_or_else(|error| panic!("{error}: {:?}", self.store.keys()));
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Returns the keys in the bucket, except for the markers of native types.
    fn keys(&self) -> Vec<String> {
        self.store.keys().into_iter().filter(|key| !key.contains("_native-types/")).collect()
    }

    /// Summarizes each object as its shortened key and the first number on each line:
    /// `partition=0/3: 3 4`.
    async fn objects(&self) -> Vec<String> {
        let mut objects = Vec::new();
        for key in self.keys() {
            let (directory, name) =
                key.trim_start_matches("topics/t/").split_once("t+0+").expect("a name");
            let offset: i64 = name.trim_end_matches(".json").parse().expect("an offset");
            let ids: Vec<_> =
                self.text(&key).await.lines().map(|line| id_in(line).to_string()).collect();
            objects.push(format!("{directory}{offset}: {}", ids.join(" ")));
        }
        objects
    }
}

fn partition() -> SinkPartition {
    SinkPartition { topic: "t".into(), partition: 0 }
}

fn id_in(line: &str) -> i64 {
    line.split(|next: char| !next.is_ascii_digit())
        .find_map(|digits| digits.parse().ok())
        .expect("a number")
}

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

/// Builds a record whose value is a struct with the given fields.
fn record_of(version: i32, fields: Vec<(&str, Schema, Value)>) -> ConnectRecord {
    let (fields, values) =
        fields.into_iter().map(|(name, schema, value)| (Field::new(name, schema), value)).unzip();
    let schema =
        Arc::new(Schema { version: Some(version), ..Schema::structure(fields).named("Row") });
    ConnectRecord::new(
        "t",
        SchemaAndValue::new(Arc::clone(&schema), Value::Struct(Struct { schema, values })),
    )
}

/// Builds a record with the fields `id` and `kind`. Version 2 widens `id` and adds `note`.
fn record(id: i64, version: i32, kind: &str) -> ConnectRecord {
    let kind = ("kind", Schema::new(SchemaType::String), text(kind));
    let note = Schema { default: Some(text("none")), ..Schema::optional(SchemaType::String) };
    let fields = match version {
        1 => vec![("id", Schema::new(SchemaType::Int32), Value::Int32(id as i32)), kind],
        _ => vec![
            ("id", Schema::new(SchemaType::Int64), Value::Int64(id)),
            kind,
            ("note", note, Value::Null),
        ],
    };
    record_of(version, fields)
}

fn plain(ids: std::ops::Range<i64>) -> impl Iterator<Item = ConnectRecord> {
    ids.map(|id| record(id, 1, "a"))
}

fn tombstone() -> ConnectRecord {
    ConnectRecord {
        key: SchemaAndValue::string("gone"),
        ..ConnectRecord::new("t", SchemaAndValue::NULL)
    }
}
