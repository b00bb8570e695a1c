//! Files damaged by a crash, a disk or an operator. The node rebuilds what it can, truncates torn
//! writes and reports any loss. Other partitions are unaffected.

use std::fs::{self, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use ottla_wire::records::BatchViews;

use crate::harness::client::Client;
use crate::harness::node::{Node, Setup, durability};
use crate::harness::random::Random;
use crate::harness::wait::until_true;

const COUNT: usize = 400;

/// A topic with several segments to damage, and another topic that must stay intact.
struct DamagedLog {
    setup: Setup,
    values: Vec<Bytes>,
}

impl DamagedLog {
    /// Writes the records, then shuts the node down cleanly if `clean_shutdown` is set, or kills it
    /// otherwise.
    fn written(clean_shutdown: bool) -> DamagedLog {
        let setup = Setup::new().set("log.index.interval.bytes", 1000);
        let node = setup.start();
        let mut client = Client::connect(node.address);
        client.create_topic("spoiled", 1, &[("segment.bytes", "1048576")]);
        client.create_topic("whole", 1, &[]);
        let value = |number| Bytes::from(format!("{number} {}", "z".repeat(8_000)));
        let values: Vec<Bytes> = (0..COUNT).map(value).collect();
        for value in &values {
            client
                .produce("spoiled", &[value])
                .expect("the server responds")
                .expect("the write succeeds");
        }
        client
            .produce("whole", &[b"untouched"])
            .expect("the server responds")
            .expect("the write succeeds");
        let damaged = DamagedLog { setup, values };
        if clean_shutdown {
            drop(node.stop())
        } else {
            damaged.kill_after(node, &damaged.values[COUNT - 1])
        }
        damaged.files(".log").iter().for_each(|path| cut_to_records(path));
        damaged
    }

    /// Kills the node once its write-ahead log, if it has one, contains `value`. A flush of the
    /// segment can acknowledge a record earlier.
    fn kill_after(&self, node: Node, value: &[u8]) {
        if durability() != "os" {
            until_true("the write-ahead log has the record", || {
                let wal = fs::read(self.setup.data.join("ottla-journal-0")).unwrap_or_default();
                wal.windows(value.len()).any(|bytes| bytes == value)
            });
        }
        node.kill();
    }

    fn directory(&self) -> PathBuf {
        self.setup.data.join("spoiled-0")
    }

    /// Returns the topic's files with this suffix, sorted.
    fn files(&self, ending: &str) -> Vec<PathBuf> {
        files(&self.directory(), ending)
    }

    /// Restarts the node, and checks that the first `count` records exist and that appends continue
    /// after them.
    #[track_caller]
    fn restarts_with(&self, count: usize) -> Node {
        let node = self.setup.start();
        let mut client = Client::connect(node.address);
        assert_eq!(client.read_all("whole"), ["untouched"]);
        assert!(
            client.read_all("spoiled") == self.values[..count],
            "expected exactly the first {count} records"
        );
        let next = client.produce("spoiled", &[b"next"]).expect("the server responds");
        assert_eq!(next, Ok(count as i64));
        assert!(!node.output().contains("panicked"), "{}", node.output());
        node
    }
}

impl DamagedLog {
    /// Restarts the node after the record that [`DamagedLog::restarts_with`] wrote was cut from the
    /// segment. The record is lost unless the write-ahead log has it.
    #[track_caller]
    fn restarts_without_the_next(&self, count: usize) -> Node {
        if durability() == "os" {
            return self.restarts_with(count);
        }
        let node = self.setup.start();
        let mut client = Client::connect(node.address);
        assert_eq!(client.read_all("whole"), ["untouched"]);
        let found = client.read_all("spoiled");
        assert!(
            found[..count] == self.values[..count],
            "expected exactly the first {count} records"
        );
        assert_eq!(found[count..], ["next"]);
        assert!(!node.output().contains("panicked"), "{}", node.output());
        node
    }
}

fn files(directory: &Path, ending: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("the directory exists");
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.retain(|path| path.to_string_lossy().ends_with(ending));
    paths.sort();
    paths
}

/// Removes the zeros that a node preallocates at the end of a fast-growing segment.
fn cut_to_records(path: &Path) {
    let bytes = fs::read(path).expect("a file");
    let whole =
        BatchViews::new(&bytes).map_while(Result::ok).map(|batch| batch.size()).sum::<usize>();
    truncate_by(path, bytes.len() as u64 - whole as u64);
}

fn truncate_by(path: &Path, bytes: u64) {
    let file = OpenOptions::new().write(true).open(path).expect("a file");
    let length = file.metadata().expect("a file").len();
    file.set_len(length.saturating_sub(bytes)).expect("a writable file");
}

fn append(path: &Path, bytes: &[u8]) {
    let mut file = OpenOptions::new().append(true).open(path).expect("a file");
    file.write_all(bytes).expect("a writable file");
}

fn overwrite(path: &Path, position: u64, bytes: &[u8]) {
    let mut file = OpenOptions::new().write(true).open(path).expect("a file");
    file.seek(SeekFrom::Start(position)).expect("a file");
    file.write_all(bytes).expect("a writable file");
}

/// Unless `ottla.durability` is `os`, the write-ahead log restores what a segment has lost.
#[test]
fn only_a_torn_last_batch_is_truncated() {
    let has_wal = durability() != "os";
    let left = if has_wal { COUNT } else { COUNT - 1 };
    for torn in [1, 4_000, 8_000] {
        let damaged = DamagedLog::written(false);
        truncate_by(damaged.files(".log").last().expect("a segment"), torn);
        let node = damaged.restarts_with(left);
        node.wait_for_output("truncating incomplete or corrupt data at the end of a segment");
        if has_wal {
            node.wait_for_output(
                "records restored from the write-ahead log partition=spoiled-0 batches=1 ",
            );
        }
        damaged.kill_after(node, b"next");
        // Also tear the batch that replaced the torn one.
        let last = damaged.files(".log").pop().expect("a segment");
        cut_to_records(&last);
        truncate_by(&last, torn.min(10));
        damaged.restarts_without_the_next(left).stop();
    }
}

#[test]
fn garbage_after_the_last_batch_is_truncated() {
    let mut random = Random::new();
    let damaged = DamagedLog::written(false);
    let last = damaged.files(".log").pop().expect("a segment");
    let length = fs::metadata(&last).expect("a file").len();
    append(&last, &random.bytes(5_000));
    damaged.kill_after(damaged.restarts_with(COUNT), b"next");
    // A journaling file system leaves zeros if it persisted the length but not the contents.
    overwrite(&last, length, &[0; 100_000]);
    OpenOptions::new()
        .write(true)
        .open(&last)
        .expect("a file")
        .set_len(length + 100_000)
        .expect("the file is resized");
    damaged.restarts_without_the_next(COUNT).kill();
}

#[test]
fn indexes_and_snapshots_of_any_kind_are_rebuilt() {
    let mut random = Random::new();
    for clean_shutdown in [false, true] {
        let damaged = DamagedLog::written(clean_shutdown);
        for ending in [".index", ".timeindex", ".snapshot"] {
            let found = damaged.files(ending);
            assert!(!found.is_empty(), "no {ending}");
            for (number, path) in found.iter().enumerate() {
                match number % 4 {
                    0 => {
                        let count = 96 + random.below(4_000);
                        fs::write(path, random.bytes(count)).expect("the write succeeds");
                    }
                    1 => truncate_by(path, 5),
                    2 => fs::write(path, []).expect("the write succeeds"),
                    _ => fs::remove_file(path).expect("the removal succeeds"),
                }
            }
        }
        damaged.restarts_with(COUNT).stop();
    }
}

#[test]
fn damaged_checkpoints_are_ignored() {
    let mut random = Random::new();
    for clean_shutdown in [false, true] {
        let damaged = DamagedLog::written(clean_shutdown);
        let noise = random.bytes(300);
        fs::write(damaged.directory().join("leader-epoch-checkpoint"), &noise)
            .expect("the write succeeds");
        for name in [
            "recovery-point-offset-checkpoint",
            "replication-offset-checkpoint",
            "log-start-offset-checkpoint",
        ] {
            fs::write(damaged.setup.data.join(name), &noise).expect("the write succeeds");
        }
        damaged.restarts_with(COUNT).stop();
        // Stale checkpoints, as on a disk that lost its last writes.
        fs::write(damaged.setup.data.join("recovery-point-offset-checkpoint"), "0\n0\n")
            .expect("the write succeeds");
        fs::write(damaged.setup.data.join("replication-offset-checkpoint"), "")
            .expect("the write succeeds");
        let node = damaged.setup.start();
        assert_eq!(Client::connect(node.address).end_offset("spoiled"), COUNT as i64 + 1);
        node.stop();
    }
}

/// Damage to an essential file takes one partition offline or fails the startup, with an
/// explanation.
#[test]
fn damage_beyond_repair_is_reported() {
    let damaged = DamagedLog::written(true);
    fs::write(damaged.directory().join("partition.metadata"), "noise").expect("the write succeeds");
    let node = damaged.setup.start();
    let mut client = Client::connect(node.address);
    assert_eq!(client.read_all("whole"), ["untouched"]);
    node.wait_for_output("partition.metadata");
    assert!(!node.output().contains("panicked"), "{}", node.output());
    node.stop();
    assert_eq!(damaged.files(".log").len(), 4, "records were removed");

    let damaged = DamagedLog::written(true);
    let metadata = damaged.setup.data.join("__cluster_metadata-0");
    fs::write(metadata.join("quorum-state"), "noise").expect("the write succeeds");
    let ended = damaged.setup.fail();
    for text in ["error: ", "quorum-state", "hint: "] {
        assert!(ended.output.contains(text), "no {text:?} in {}", ended.output);
    }
    assert!(!ended.output.contains("panicked"), "{}", ended.output);
}

#[test]
fn a_torn_metadata_log_keeps_what_was_before() {
    let mut random = Random::new();
    let damaged = DamagedLog::written(false);
    let log = files(&damaged.setup.data.join("__cluster_metadata-0"), ".log").pop().expect("a log");
    append(&log, &random.bytes(100));
    let committed = log.with_file_name("ottla-committed");
    let committed_before = fs::read(&committed).expect("a file");
    damaged.restarts_with(COUNT).kill();
    // The last batch was written during startup. A crash can tear it only before it is committed.
    fs::write(&committed, committed_before).expect("the write succeeds");
    truncate_by(&log, 3);
    let node = damaged.setup.start();
    let mut client = Client::connect(node.address);
    assert_eq!(client.end_offset("spoiled"), COUNT as i64 + 1);
    assert_eq!(client.read_all("whole"), ["untouched"]);
    node.stop();
}

/// Bit flips in the middle of the metadata log fail the startup. If the operator accepts the loss of
/// the topics, their records must not be deleted as a result.
#[test]
fn a_metadata_log_that_is_broken_in_the_middle_costs_no_records() {
    let damaged = DamagedLog::written(false);
    let metadata = damaged.setup.data.join("__cluster_metadata-0");
    let log = files(&metadata, ".log").pop().expect("a log");
    let mut bytes = Vec::new();
    fs::File::open(&log).expect("a file").read_to_end(&mut bytes).expect("the read succeeds");
    let name = b"spoiled";
    let at = bytes
        .windows(name.len())
        .position(|window| window == name)
        .expect("the name should be present");
    overwrite(&log, at as u64, b"SPOILED");
    let records: u64 =
        damaged.files(".log").iter().map(|path| fs::metadata(path).expect("a file").len()).sum();
    let ended = damaged.setup.fail();
    assert!(ended.output.contains("ottla-committed"), "{}", ended.output);
    fs::remove_file(metadata.join("ottla-committed")).expect("the removal succeeds");
    // The node starts without the topics both times, and keeps their records.
    for _ in 0..2 {
        let node = damaged.setup.start();
        node.wait_for_output("spoiled-0.");
        node.stop();
    }
    let kept: u64 = walk(&damaged.setup.data)
        .iter()
        .filter(|path| path.to_string_lossy().contains("spoiled-0."))
        .filter(|path| path.extension().is_some_and(|extension| extension == "log"))
        .map(|path| fs::metadata(path).expect("a file").len())
        .sum();
    assert_eq!(kept, records, "{:#?}", walk(&damaged.setup.data));
}

fn walk(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("the directory exists") {
        let path = entry.expect("an entry").path();
        if path.is_dir() { found.extend(walk(&path)) } else { found.push(path) }
    }
    found
}
