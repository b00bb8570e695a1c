//! Shared setup: nodes that tier segments immediately, topics with small segments, and records
//! whose values derive from their offsets.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_wire::ErrorCode;
use ottla_wire::messages::ListOffsetsRequest;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};

use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::wait::{until, until_true};

pub const TOPIC: &str = "archive";

/// Special ListOffsets timestamps.
pub const EARLIEST: i64 = -2;
pub const EARLIEST_LOCAL: i64 = -4;
pub const LATEST_TIERED: i64 = -5;

/// Node settings for frequent tiering and retention checks.
pub const QUICK: &str = "remote.log.storage.system.enable=true\nremote.log.manager.task.interval.ms=100\n\
                         log.retention.check.interval.ms=100\nlog.initial.task.delay.ms=0\n\
                         log.segment.delete.delay.ms=0\nrlmm.config.remote.log.metadata.topic.num.partitions=3\n";

/// Topic settings for 20 records per segment, with two or three segments kept on local disk.
pub const TIERED: [(&str, &str); 3] = [
    ("remote.storage.enable", "true"),
    ("internal.segment.bytes", "24000"),
    ("local.retention.bytes", "30000"),
];

/// Maximum number of local records in such a topic once tiering has caught up.
const LOCAL_RECORDS_MAX: i64 = 60;

const RECORDS_PER_BATCH: usize = 5;
pub const VALUE_BYTES: usize = 1000;

/// Returns a single node with [`QUICK`] and these extra configuration lines.
pub fn node_with(lines: &str) -> Setup {
    let pairs = QUICK.lines().chain(lines.lines()).filter_map(|line| line.split_once('='));
    pairs.fold(Setup::new(), |setup, (key, value)| setup.set(key, value))
}

/// Returns a single node and the directory that serves as its bucket.
pub fn node_with_directory_store() -> (Setup, PathBuf) {
    let setup = node_with("");
    let store = setup.directory().join("store");
    (setup.set("ottla.remote.storage.url", format!("file://{}", store.display())), store)
}

/// Returns the value of the record at `offset`.
pub fn value(offset: i64) -> String {
    format!("{offset:09}.").repeat(VALUE_BYTES / 10)
}

/// Appends the records for these offsets to partition 0.
#[track_caller]
pub fn write(client: &mut Client, offsets: Range<i64>) {
    for first in offsets.clone().step_by(RECORDS_PER_BATCH) {
        let values: Vec<String> = (first..offsets.end).take(RECORDS_PER_BATCH).map(value).collect();
        let values: Vec<&[u8]> = values.iter().map(String::as_bytes).collect();
        let written = until("a batch is written", || {
            client.produce(TOPIC, &values).expect("the server responds").ok()
        });
        assert_eq!(written, first);
    }
}

/// Reads these offsets as a consumer does, and compares their values.
#[track_caller]
pub fn read(client: &mut Client, offsets: Range<i64>) {
    let mut next = offsets.start;
    while next < offsets.end {
        let values = until(&format!("the record at {next}"), || {
            let fetched = client.fetch(TOPIC, next).expect("the server responds");
            assert_ne!(fetched, Err(ErrorCode::OffsetOutOfRange.code()), "at {next}");
            fetched.ok().filter(|values| !values.is_empty())
        });
        for found in values {
            assert!(found == value(next), "unexpected value at offset {next}");
            next += 1;
        }
    }
}

/// Returns the ListOffsets result for a timestamp.
#[track_caller]
pub fn offset_at(client: &mut Client, timestamp: i64) -> i64 {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
    let topics =
        vec![ListOffsetsTopic { name: TOPIC.to_owned(), partitions, ..Default::default() }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
    until(&format!("the offset of time {timestamp}"), || {
        let response = client.call(&request, 9).expect("the server responds");
        let partition = &response.topics[0].partitions[0];
        (partition.error_code == 0).then_some(partition.offset)
    })
}

/// Waits until only the last segments before `end` are on the leader's disk.
#[track_caller]
pub fn wait_until_offloaded(client: &mut Client, end: i64) {
    until_true("old segments leave the disk", || {
        offset_at(client, EARLIEST_LOCAL) >= end - LOCAL_RECORDS_MAX
    });
}

/// Returns the relative paths of the files under `directory`. Skips hidden files, the directories used
/// for restores, and the cluster's identity and heartbeat.
pub fn files(directory: &Path) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        match entry.file_type() {
            _ if name.starts_with('.') => {}
            _ if name.ends_with("identity.json") || name.ends_with("heartbeat.json") => {}
            _ if name.ends_with("metadata") || name.ends_with("snapshots") => {}
            Ok(kind) if kind.is_dir() => {
                found.extend(
                    files(&entry.path()).into_iter().map(|inner| format!("{name}/{inner}")),
                );
            }
            _ => drop(found.insert(name)),
        }
    }
    found
}

/// Returns the sorted base offsets of the segments under `directory`.
pub fn segments(directory: &Path) -> Vec<i64> {
    let names = files(directory)
        .into_iter()
        .filter(|name| Path::new(name).extension().is_some_and(|end| end == "log"));
    let base = |name: String| name.rsplit('/').next()?.get(..20)?.parse().ok();
    let mut offsets: Vec<i64> = names.filter_map(base).collect();
    offsets.sort_unstable();
    offsets
}

/// Returns partition 0's directory within a node's data directory.
pub fn log_directory(data: &Path) -> PathBuf {
    data.join(format!("{TOPIC}-0"))
}
