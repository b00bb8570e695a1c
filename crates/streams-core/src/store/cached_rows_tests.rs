//! Tests reading and writing rows through the cache.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use super::StoredRows;
use super::test_disk::Disk;
use crate::error::Error;
use crate::gate::{Gate, GateRef, LeavingRecord};
use crate::record::RecordMetadata;
use crate::serde::{Basic, Serde, SerdeRef};
use crate::task::{InputRecord, Task};
use crate::topology::TaskOptions;
use crate::value::Value;
use crate::{Consumed, Materialized, Result, StreamsBuilder, StreamsConfig};

/// Serde that counts its serializations.
struct CountingSerde {
    inner: SerdeRef,
    /// True if the cache may keep values unserialized.
    is_exact: bool,
    written: Arc<AtomicUsize>,
}

impl Serde for CountingSerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        self.written.fetch_add(1, Ordering::Relaxed);
        self.inner.serialize(topic, value)
    }

    fn exact_size(&self, value: &Value) -> Option<usize> {
        self.inner.exact_size(value).filter(|_| self.is_exact)
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        self.inner.deserialize(topic, bytes)
    }
}

fn config(cache: &str) -> StreamsConfig {
    StreamsConfig::new([("application.id", "app"), ("statestore.cache.max.bytes", cache)])
}

fn process(task: &mut Task, offset: i64, key: &str, value: Option<Bytes>) {
    let topic = "in".into();
    let key = Some(Bytes::copy_from_slice(key.as_bytes()));
    let headers = Vec::new();
    let record =
        InputRecord { topic, partition: 0, offset, timestamp: offset, key, value, headers };
    task.add_record(record).expect("accepted");
    assert!(task.process().expect("processed"));
}

#[test]
fn values_are_serialized_once_per_commit() {
    for (cache, is_exact, expected) in [("1000000", true, 1), ("1000000", false, 9), ("0", true, 9)]
    {
        let config = config(cache);
        let builder = StreamsBuilder::new(&config);
        let written = Arc::new(AtomicUsize::new(0));
        let serde = CountingSerde { inner: i64::serde(), is_exact, written: Arc::clone(&written) };
        let options =
            Materialized { value_serde: Some(Arc::new(serde)), ..Materialized::named("sums") };
        let input = builder.stream::<String, i64>("in");
        input.group_by_key().reduce_with(|sum, value| sum + value, options);
        let topology = builder.build().expect("a topology");
        let mut task = topology.start(&config, &TaskOptions::default()).expect("a task");
        for offset in 1..10 {
            process(&mut task, offset, "a", Some(offset.write()));
        }
        task.commit().expect("committed");
        assert_eq!(written.load(Ordering::Relaxed), expected, "cache of {cache} bytes");
        let last = task.take_produced().pop().expect("a change");
        assert_eq!((last.value, last.timestamp), (Some(45_i64.write()), Some(9)));
    }
}

#[test]
fn standby_tasks_have_their_newest_rows_after_a_query() {
    let config = config("1000000");
    let builder = StreamsBuilder::new(&config);
    let options = Materialized { value_serde: Some(i64::serde()), ..Materialized::named("sums") };
    let input = builder.stream::<String, i64>("in");
    input.group_by_key().reduce_with(|sum, value| sum + value, options);
    let topology = builder.build().expect("a topology");
    let mut task = topology.task(&config, &TaskOptions::default()).expect("a task");
    for sum in [1_i64, 2] {
        let topic = "changelog".into();
        let key = Some(Bytes::from_static(b"a"));
        let value = Some(sum.write());
        let headers = Vec::new();
        let record =
            InputRecord { topic, partition: 0, offset: sum, timestamp: sum, key, value, headers };
        task.restore("sums", &record).expect("restored");
        let mut context = task.context();
        let mut store = context.key_value_store("sums").expect("a store");
        let row = store.get(&Value::new("a".to_owned())).expect("readable").expect("a row");
        assert_eq!(row.value.get::<i64>(), Some(&sum));
    }
}

/// The latest value for each key, as a consumer of the topic would see it.
type Rows = BTreeMap<String, String>;

fn text(bytes: &Bytes) -> String {
    String::from_utf8(bytes.to_vec()).expect("text")
}

fn rows_of(task: &mut Task) -> Rows {
    let mut context = task.context();
    let rows = context.key_value_store("rows").expect("a store").all().expect("readable");
    let text = |value: &Value| value.get::<String>().expect("text").clone();
    rows.iter().map(|(key, row)| (text(key), text(&row.value))).collect()
}

/// Gate that accepts values of up to 20 bytes and records the sizes and timestamps that it checks.
#[derive(Default)]
struct SizeLimitGate(Mutex<Vec<(Option<usize>, i64)>>);

impl Gate for SizeLimitGate {
    fn takes(&self, record: &LeavingRecord<'_>) -> bool {
        self.0.lock().expect("not poisoned").push((record.value_bytes, record.timestamp));
        record.value_bytes.is_none_or(|bytes| bytes <= 20)
    }

    fn leaves_out(&self, _: &Error, _: Option<&RecordMetadata>) -> bool {
        false
    }
}

#[test]
fn gates_see_the_serialized_size() {
    let run = |is_exact: bool, expected: usize| {
        let mut config = config("1000000");
        let gate = Arc::new(SizeLimitGate::default());
        let shared: GateRef = gate.clone();
        config.guard_topics(Arc::new(move |_| Arc::clone(&shared)));
        let builder = StreamsBuilder::new(&config);
        let inner = String::serde();
        let written = Arc::new(AtomicUsize::new(0));
        let serde: SerdeRef = Arc::new(CountingSerde { inner, is_exact, written: written.clone() });
        let consumed = Consumed { value_serde: Some(serde), ..Consumed::default() };
        builder.table_with::<String, String>("in", consumed, Materialized::named("rows"));
        let topology = builder.build().expect("a topology");
        let mut task = topology.start(&config, &TaskOptions::default()).expect("a task");
        for (offset, value) in (1..).zip(["first", "last", "more than the topic takes"]) {
            process(&mut task, offset, "a", Some(value.into()));
        }
        task.commit().expect("committed");
        assert_eq!(written.load(Ordering::Relaxed), expected);
        assert_eq!(rows_of(&mut task), Rows::from([("a".to_owned(), "last".to_owned())]));
        gate.0.lock().expect("not poisoned").clone()
    };
    let sizes = run(true, 1);
    assert_eq!(sizes, [(Some(13), 1), (Some(12), 2), (Some(33), 3)]);
    assert_eq!(run(false, 3), sizes);
}

#[test]
fn rows_are_the_last_ones_written_whatever_the_cache_holds() {
    for seed in 1..100_u64 {
        let mut random_state = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
        let mut next = |bound: u64| {
            random_state ^= random_state << 13;
            random_state ^= random_state >> 7;
            random_state ^= random_state << 17;
            random_state % bound
        };
        let config = config(["300", "900", "100000"][seed as usize % 3]);
        let builder = StreamsBuilder::new(&config);
        let inner = String::serde();
        let is_exact = seed % 2 == 0;
        let written = Arc::default();
        let serde: SerdeRef = Arc::new(CountingSerde { inner, is_exact, written });
        let consumed = Consumed { value_serde: Some(serde), ..Consumed::default() };
        let table =
            builder.table_with::<String, String>("in", consumed, Materialized::named("rows"));
        table.to_stream().to("out");
        let topology = builder.build().expect("a topology");
        let mut task = topology.start(&config, &TaskOptions::default()).expect("a task");
        let disk = Disk::default();
        task.keep_on_disk("rows", Box::new(disk.clone()));
        let mut expected = Rows::new();
        let mut topics = BTreeMap::<Arc<str>, Rows>::new();
        for offset in 0..300 {
            let key = format!("key-{}", next(20));
            if next(5) == 0 {
                process(&mut task, offset, &key, None);
                expected.remove(&key);
            } else {
                process(&mut task, offset, &key, Some(format!("value-{offset}").into()));
                expected.insert(key, format!("value-{offset}"));
            }
            if next(10) == 0 {
                assert_eq!(rows_of(&mut task), expected, "seed {seed}");
            }
            if next(20) == 0 || offset == 299 {
                task.commit().expect("committed");
                disk.write(task.take_changes("rows").expect("readable"));
                for record in task.take_produced() {
                    let rows = topics.entry(record.topic).or_default();
                    let key = text(&record.key.expect("a key"));
                    match record.value {
                        Some(value) => rows.insert(key, text(&value)),
                        None => rows.remove(&key),
                    };
                }
            }
        }
        assert_eq!(rows_of(&mut task), expected, "seed {seed}");
        assert_eq!(topics.len(), 2, "seed {seed}: output and changelog");
        assert!(topics.values().all(|rows| *rows == expected), "seed {seed}");
        let stored = disk.range((Bound::Unbounded, Bound::Unbounded)).count();
        assert_eq!(stored, expected.len(), "seed {seed}");
    }
}
