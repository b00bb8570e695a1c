//! Tests that a task sees what another task writes to a global store after the first lookup.

use std::sync::Arc;

use bytes::Bytes;

use super::test_disk::Disk;
use super::{StoreSupplier, Stores};
use crate::dsl::{Consumed, StreamsBuilder};
use crate::record::Record;
use crate::serde::Basic;
use crate::task::{InputRecord, Processor, ProcessorContext, Task};
use crate::topology::TaskOptions;
use crate::value::Value;
use crate::windows::Window;
use crate::{Result, StreamsConfig};

const STORE: &str = "global";
const RETENTION_MS: i64 = 120_000;
/// The first two times share a segment, and the third is in the next one.
const TIMES: [i64; 3] = [1_000, 2_000, 70_000];

type Put = fn(&mut ProcessorContext<'_>, i64) -> Result<()>;

/// Calls a function with the timestamp of each record.
struct Writer(Put);

impl Processor for Writer {
    fn process(&mut self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        (self.0)(context, record.timestamp)
    }
}

fn key() -> Value {
    Value::new("key".to_owned())
}

fn start(supplier: &StoreSupplier, put: Put, disk: &Disk) -> Task {
    let config = StreamsConfig::new([("application.id", "app")]);
    let builder = StreamsBuilder::new(config.clone()).expect("a valid configuration");
    let serde = || Some(<String as Basic>::serde());
    let store = Stores::store_builder(supplier.clone(), serde(), serde());
    let consumed = Consumed { key_serde: serde(), value_serde: serde(), ..Consumed::default() };
    let writer = Arc::new(move || Box::new(Writer(put)) as Box<dyn Processor>);
    builder.add_global_store(&store, "updates", consumed, writer).expect("a store");
    let topology = builder.build().expect("a topology");
    let mut task = topology.start(&config, &TaskOptions::default()).expect("a task");
    task.keep_on_disk(STORE, Box::new(disk.clone()));
    task
}

fn assert_reader_sees_each_write(
    supplier: &StoreSupplier,
    put: Put,
    count: fn(&mut ProcessorContext<'_>) -> Result<usize>,
) {
    let disk = Disk::default();
    let mut writer = start(supplier, put, &disk);
    let mut reader = start(supplier, put, &disk);
    for (written, timestamp) in TIMES.into_iter().enumerate() {
        assert_eq!(count(&mut reader.context()).expect("readable"), written);
        let record = InputRecord {
            topic: "updates".into(),
            partition: 0,
            offset: timestamp,
            timestamp,
            key: Some(Bytes::from_static(b"key")),
            value: Some(Bytes::from_static(b"value")),
            headers: Vec::new(),
        };
        writer.update_global(record).expect("written");
        disk.write(writer.take_changes(STORE).expect("readable"));
    }
    assert_eq!(count(&mut reader.context()).expect("readable"), TIMES.len());
}

#[test]
fn readers_see_new_windows() {
    for duplicates in [false, true] {
        assert_reader_sees_each_write(
            &Stores::persistent_window_store(STORE, RETENTION_MS, 1000, duplicates).expect("valid"),
            |context, time| context.window_store(STORE)?.put(&key(), Some(&key()), time, time),
            |context| Ok(context.window_store(STORE)?.fetch_range(&key(), 0, RETENTION_MS)?.len()),
        );
    }
}

#[test]
fn readers_see_new_sessions() {
    assert_reader_sees_each_write(
        &Stores::persistent_session_store(STORE, RETENTION_MS).expect("valid"),
        |context, time| {
            context.session_store(STORE)?.put(&key(), Window::of_size(time, 0), Some(&key()))
        },
        |context| Ok(context.session_store(STORE)?.find_sessions(&key(), 0, i64::MAX)?.len()),
    );
}
