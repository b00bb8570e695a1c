//! Runs a single task from an X1 benchmark application without a cluster, to profile instruction
//! counts:
//!
//! ```text
//! valgrind --tool=callgrind --collect-atstart=no --toggle-collect='*measured*' streams-task APPLICATION RECORDS
//! ```
//!
//! Dividing the instruction count by the number of records gives the task's cost per record. This
//! excludes the consumer, the producer and the on-disk database.

extern crate ottla_streams_core as ottla_streams;

#[path = "instance/topologies.rs"]
mod topologies;

use std::collections::BTreeMap;
use std::hint::black_box;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use ottla_streams::store::{Bounds, StoredRange, StoredRows};
use ottla_streams::task::{InputRecord, Task};
use ottla_streams::topology::TaskOptions;
use ottla_streams::{Result, StreamsBuilder, StreamsConfig};

/// Number of keys in each of the four partitions.
const KEYS: usize = 25_000;
/// Number of records that the task receives and processes before its output is collected.
const FETCH_RECORDS: usize = 250;
/// Number of records between commits: about half a second of input.
const COMMIT_RECORDS: usize = 20_000;
const CACHES: &str = "2621440";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [application, records] = &arguments[..] else {
        eprintln!("usage: [CACHES=BYTES] streams-task APPLICATION RECORDS");
        return ExitCode::from(2);
    };
    let records = records.parse().expect("expected a record count");
    let produced = run(application, records).expect("the task should run");
    println!("{application}: {records} records, {produced} written");
    ExitCode::SUCCESS
}

fn run(application: &str, records: usize) -> Result<usize> {
    let cache = std::env::var("CACHES").unwrap_or_else(|_| CACHES.to_owned());
    let config = StreamsConfig::new([
        ("application.id", "profile"),
        ("bootstrap.servers", "127.0.0.1:1"),
        ("statestore.cache.max.bytes", &cache),
    ]);
    let builder = StreamsBuilder::new(&config);
    topologies::add(application, &builder, "profile")?;
    let mut task = builder.build()?.start(&config, &TaskOptions::default())?;
    let disk = Disk::default();
    for store in task.stores_on_disk() {
        task.keep_on_disk(&store, Box::new(disk.clone()));
    }
    if application == "stream-table-join" {
        feed(&mut task, &disk, &input("rows", KEYS))?;
    }
    let first = input("input", KEYS);
    let rest = input("input", records);
    if application == "restore" {
        feed(&mut task, &disk, &first[..FETCH_RECORDS])?;
        return restored(&mut task, &disk, &changelog(records));
    }
    feed(&mut task, &disk, &first)?;
    measured(&mut task, &disk, &rest)
}

/// Returns the records that `streams-instance feed` would write. Key and value share a buffer, as
/// they do in a fetch response.
fn input(topic: &str, records: usize) -> Vec<InputRecord> {
    let topic: Arc<str> = topic.into();
    let record = |record: usize| {
        let key = format!("key-{}", record.wrapping_mul(7_368_787) % KEYS);
        let bytes = Bytes::from(format!("{key}{record:0>100}"));
        InputRecord {
            topic: Arc::clone(&topic),
            partition: 0,
            offset: record as i64,
            timestamp: 1_700_000_000_000 + record as i64 / 25,
            key: Some(bytes.slice(..key.len())),
            value: Some(bytes.slice(key.len()..)),
            headers: Vec::new(),
        }
    };
    (0..records).map(record).collect()
}

/// Returns the changelog records for a count-by-key aggregation.
fn changelog(records: usize) -> Vec<InputRecord> {
    let mut input = input("changelog", records);
    for (number, record) in input.iter_mut().enumerate() {
        record.key = Some(format!("key-{number}").into());
        record.value = Some(Bytes::copy_from_slice(&1_i64.to_be_bytes()));
    }
    input
}

#[inline(never)]
fn measured(task: &mut Task, disk: &Disk, input: &[InputRecord]) -> Result<usize> {
    feed(task, disk, input)
}

/// Processes records in batches, as a stream thread does. Returns the number of output records.
fn feed(task: &mut Task, disk: &Disk, input: &[InputRecord]) -> Result<usize> {
    let mut written = 0;
    let mut produced = Vec::new();
    let mut uncommitted = 0;
    for records in input.chunks(FETCH_RECORDS) {
        for record in records {
            task.add_record(record.clone())?;
        }
        while task.process()? {}
        task.exchange_produced(&mut produced);
        written += black_box(&produced).len();
        uncommitted += records.len();
        if uncommitted >= COMMIT_RECORDS {
            uncommitted = 0;
            written += commit(task, disk)?;
        }
    }
    written += commit(task, disk)?;
    Ok(written)
}

fn commit(task: &mut Task, disk: &Disk) -> Result<usize> {
    black_box(task.commit()?);
    let written = black_box(task.take_produced()).len();
    save(task, disk)?;
    Ok(written)
}

fn save(task: &mut Task, disk: &Disk) -> Result<()> {
    for store in task.stores_on_disk() {
        disk.write(task.take_changes(&store)?);
    }
    Ok(())
}

#[inline(never)]
fn restored(task: &mut Task, disk: &Disk, changelog: &[InputRecord]) -> Result<usize> {
    for records in changelog.chunks(COMMIT_RECORDS) {
        for record in records {
            task.restore("counts", record)?;
        }
        save(task, disk)?;
    }
    Ok(0)
}

/// In-memory stand-in for the on-disk database that backs the stores.
#[derive(Clone, Default)]
struct Disk(Arc<Mutex<BTreeMap<Bytes, Bytes>>>);

impl Disk {
    #[inline(never)]
    fn write(&self, changes: Vec<(Bytes, Option<Bytes>)>) {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for (key, value) in changes {
            match value {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
    }
}

impl StoredRows for Disk {
    fn get(&self, key: &Bytes) -> Result<Option<Bytes>> {
        Ok(self.0.lock().unwrap_or_else(PoisonError::into_inner).get(key).cloned())
    }

    fn range(&self, bounds: Bounds) -> StoredRange<'_> {
        let rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let found = rows.range(bounds).map(|(key, value)| Ok((key.clone(), value.clone())));
        Box::new(found.collect::<Vec<_>>().into_iter())
    }

    fn approximate_len(&self) -> usize {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).len()
    }
}
