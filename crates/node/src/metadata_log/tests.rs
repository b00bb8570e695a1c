//! Tests for writing, loading and deleting metadata snapshots, and for reading Kafka's snapshots.

use std::path::Path;
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::properties::parse;
use ottla_metadata::{MetadataImage, MetadataVersion, Provenance, Replayer};
use ottla_raft::{LogIndex, LogPosition, VoterSet};
use ottla_supervision::{JobKind, JobMonitor};
use ottla_time::MonotonicMillis;
use ottla_wire::Uuid;
use ottla_wire::messages::{ConfigRecord, FeatureLevelRecord, MetadataRecord, TopicRecord};
use ottla_world::memory::{Faults, ManualClock, MemoryDisk};
use ottla_world::{Disk, OpenMode};

use super::log::{DIRECTORY, MetadataLog, Now, StartingImage, encode_batch};
use super::snapshot_file::{self, SnapshotId};

const NOW: i64 = 1_700_000_000_000;
const DAY: i64 = 24 * 60 * 60 * 1000;
const EPOCH: LeaderEpoch = LeaderEpoch(1);

/// Returns the same time for both clocks.
fn at(time_ms: i64) -> Now {
    Now { wall_ms: time_ms, monotonic_ms: MonotonicMillis(time_ms) }
}

fn config(lines: &str) -> ServerConfig {
    let (config, _) = ServerConfig::new(parse(lines)).expect("valid config");
    config
}

fn disk() -> Arc<dyn Disk> {
    let disk = MemoryDisk::new(1);
    disk.create_dir_all(Path::new("/data")).expect("a directory");
    Arc::new(disk)
}

fn topic(number: u64) -> MetadataRecord {
    MetadataRecord::Topic(TopicRecord {
        name: format!("topic-{number}"),
        topic_id: Uuid::from_halves(1, number),
        ..TopicRecord::default()
    })
}

fn level() -> MetadataRecord {
    MetadataRecord::FeatureLevel(FeatureLevelRecord {
        name: "metadata.version".to_owned(),
        feature_level: MetadataVersion::LATEST.0,
        ..FeatureLevelRecord::default()
    })
}

/// A log and its image, as the quorum thread maintains them.
struct LoadedLog {
    disk: Arc<dyn Disk>,
    log: MetadataLog,
    replayer: Replayer,
    jobs: JobMonitor,
    clock: Arc<ManualClock>,
    now_ms: i64,
}

impl LoadedLog {
    fn open(disk: &Arc<dyn Disk>, config: &ServerConfig, now_ms: i64) -> Result<Self, String> {
        let clock = Arc::new(ManualClock::new(now_ms));
        let jobs = JobMonitor::new(clock.clone());
        let opened = MetadataLog::open(disk, Path::new("/data"), config, &jobs, at(now_ms));
        let (log, StartingImage { image, next_offset }) =
            opened.map_err(|error| error.to_string())?;
        let mut replayer = Replayer::new(image);
        let end = log.end();
        log.replay(next_offset, end, |records, provenance| {
            let records = records.iter().map(|(_, record)| record);
            replayer.apply_batch(records, provenance).map(|_| ())
        })
        .map_err(|error| error.to_string())?;
        Ok(Self { disk: Arc::clone(disk), log, replayer, jobs, clock, now_ms })
    }

    /// Appends and commits a record, then writes and deletes snapshots as they are due.
    fn commit(&mut self, record: MetadataRecord) {
        self.now_ms += 60_000;
        let before = self.log.bytes();
        let version = |record: &MetadataRecord| MetadataVersion::LATEST.record_version(record);
        let records = [record];
        let position = LogPosition { epoch: EPOCH, offset: self.log.end() };
        let batch = encode_batch(&records, version, position, self.now_ms).expect("encoded");
        let end = self.log.append(batch, self.now_ms).expect("appended");
        self.log.flush(self.now_ms).expect("synced");
        self.log.commit_before(end).expect("committed");
        let provenance = Provenance { offset: end - 1, epoch: EPOCH, timestamp_ms: self.now_ms };
        self.replayer.apply_batch(&records, provenance).expect("the record applies cleanly");
        let bytes = self.log.bytes().saturating_sub(before);
        let index = LogIndex::new(VoterSet::default());
        self.log.committed(bytes, self.replayer.image(), &index, MonotonicMillis(self.now_ms));
        self.log.finish_snapshot();
        self.log.clean(self.now_ms, MonotonicMillis(self.now_ms)).expect("cleaned");
    }

    fn snapshots(&self) -> Vec<SnapshotId> {
        let directory = Path::new("/data").join(DIRECTORY);
        snapshot_file::list(self.disk.as_ref(), &directory).expect("a directory")
    }

    /// Returns the image without its provenance.
    fn metadata(&self) -> MetadataImage {
        MetadataImage { provenance: Provenance::EMPTY, ..self.replayer.image().clone() }
    }
}

#[test]
fn log_before_the_oldest_snapshot_is_deleted() {
    let disk = disk();
    let lines = "metadata.log.max.record.bytes.between.snapshots=400\nmetadata.log.segment.ms=1\n\
                 metadata.max.retention.bytes=12000\n";
    let config = config(lines);
    let mut loaded = LoadedLog::open(&disk, &config, NOW).expect("a new log");
    loaded.commit(level());
    for number in 0..60 {
        loaded.commit(topic(number));
    }
    let ids = loaded.snapshots();
    assert!((2..9).contains(&ids.len()), "{ids:?}");
    assert!(loaded.log.start() > 10, "the log before the oldest snapshot is gone");
    assert!(loaded.log.start() <= ids[0].offset);
    let metadata = loaded.metadata();
    let end = loaded.log.end();
    let now_ms = loaded.now_ms;
    loaded.log.close(now_ms).expect("closed");
    let again = LoadedLog::open(&disk, &config, now_ms).expect("a log with snapshots");
    assert_eq!(again.metadata(), metadata);
    assert_eq!(again.log.end(), end);
    // The rest of the log can't be used without a snapshot.
    again.log.close(now_ms).expect("closed");
    let directory = Path::new("/data").join(DIRECTORY);
    for id in ids {
        disk.remove_file(&directory.join(format!("{id}.checkpoint"))).expect("removed");
    }
    let error = LoadedLog::open(&disk, &config, now_ms)
        .map(|_| ())
        .expect_err("the start of the log is missing");
    assert!(error.contains("cannot open the metadata log"), "{error}");
}

#[test]
fn failed_snapshot_is_listed_until_the_next_one_is_written() {
    let memory = MemoryDisk::new(1);
    let disk: Arc<dyn Disk> = Arc::new(memory.clone());
    let config = config("metadata.log.max.record.bytes.between.snapshots=1\n");
    let mut loaded = LoadedLog::open(&disk, &config, NOW).expect("a new log");
    loaded.commit(level());
    // Snapshots create files, but appends do not.
    memory.set_faults(Faults { directory_error_one_in: 1, ..Faults::default() });
    loaded.commit(topic(1));
    loaded.clock.advance(JobKind::GRACE);
    assert_eq!(loaded.jobs.failing()[0].kind.name, "metadata-snapshot");
    memory.set_faults(Faults::default());
    loaded.commit(topic(2));
    assert_eq!(loaded.jobs.failing(), []);
}

#[test]
fn snapshots_are_written_and_deleted_by_time() {
    let disk = disk();
    let lines = format!(
        "metadata.log.max.snapshot.interval.ms={}\nmetadata.max.retention.ms={}\n\
         metadata.max.retention.bytes=-1\n",
        10 * 60_000,
        DAY
    );
    let mut loaded = LoadedLog::open(&disk, &config(&lines), NOW).expect("a new log");
    loaded.commit(level());
    for number in 0..9 {
        loaded.commit(topic(number));
    }
    assert_eq!(loaded.snapshots().len(), 1, "one snapshot per ten minutes");
    loaded.now_ms += 2 * DAY;
    loaded.commit(topic(100));
    assert_eq!(loaded.snapshots().len(), 1, "the first snapshot expires once a newer one exists");
    let never = "metadata.log.max.snapshot.interval.ms=0\n";
    let mut loaded = LoadedLog::open(&self::disk(), &config(never), NOW).expect("a new log");
    loaded.now_ms += 30 * DAY;
    loaded.commit(level());
    assert_eq!(loaded.snapshots(), []);
}

#[test]
fn log_that_ends_before_its_snapshot_continues_after_it() {
    let disk = disk();
    let config = config("metadata.log.max.record.bytes.between.snapshots=1\n");
    let mut loaded = LoadedLog::open(&disk, &config, NOW).expect("a new log");
    for record in [level(), topic(1), topic(2)] {
        loaded.commit(record);
    }
    let metadata = loaded.metadata();
    let now_ms = loaded.now_ms;
    let newest = *loaded.snapshots().last().expect("a snapshot");
    drop(loaded);
    let segment = Path::new("/data").join(DIRECTORY).join("00000000000000000000.log");
    disk.open(&segment, OpenMode::Write).expect("a segment").set_len(0).expect("truncated");
    let again = LoadedLog::open(&disk, &config, now_ms).expect("a log behind its snapshot");
    assert_eq!(again.metadata(), metadata);
    assert_eq!(again.log.start(), newest.offset);
}

#[test]
fn controller_does_not_truncate_committed_records() {
    let edits: [fn(&mut Vec<u8>); 3] =
        [|bytes| bytes[70] ^= 1, |bytes| bytes.truncate(bytes.len() - 1), Vec::clear];
    for edit in edits {
        let disk = disk();
        let mut loaded = LoadedLog::open(&disk, &config(""), NOW).expect("a new log");
        loaded.commit(level());
        loaded.commit(topic(1));
        drop(loaded);
        let segment = Path::new("/data").join(DIRECTORY).join("00000000000000000000.log");
        let read = || ottla_world::disk::read_file(disk.as_ref(), &segment, 1 << 20).expect("read");
        let mut bytes = read();
        edit(&mut bytes);
        ottla_world::disk::replace_file(disk.as_ref(), &segment, &bytes).expect("written");
        let error = LoadedLog::open(&disk, &config(""), NOW).map(drop).expect_err("it is damaged");
        assert!(error.contains("00000000000000000000.log"), "{error}");
        assert_eq!(read(), bytes);
        let broker = LoadedLog::open(&disk, &config("process.roles=broker\n"), NOW);
        assert!(broker.expect("a broker fetches the records again").log.end() < 2);
    }
}

#[test]
fn damaged_snapshot_is_an_error_and_unfinished_one_is_removed() {
    let disk = disk();
    let config = config("metadata.log.max.record.bytes.between.snapshots=1\n");
    let mut loaded = LoadedLog::open(&disk, &config, NOW).expect("a new log");
    loaded.commit(level());
    let id = *loaded.snapshots().last().expect("a snapshot");
    let directory = Path::new("/data").join(DIRECTORY);
    let part = directory.join("00000000000000000009-0000000001.checkpoint.part");
    disk.open(&part, OpenMode::Create).expect("a file");
    assert_eq!(loaded.snapshots(), [id]);
    assert!(!disk.exists(&part).expect("a directory"));
    let path = directory.join(format!("{id}.checkpoint"));
    let file = disk.open(&path, OpenMode::Write).expect("the snapshot");
    let whole = file.len().expect("the file size");
    file.set_len(whole - 90).expect("truncated");
    let read = snapshot_file::read(disk.as_ref(), &directory, id).expect_err("no footer");
    assert!(read.to_string().contains("snapshot 0000000000000000000"), "{read}");
}

#[test]
fn corrupt_fetched_snapshot_does_not_prevent_a_restart() {
    let disk = disk();
    let config = config("metadata.log.max.record.bytes.between.snapshots=1\n");
    let mut loaded = LoadedLog::open(&disk, &config, NOW).expect("a new log");
    loaded.commit(level());
    loaded.commit(topic(1));
    let known = loaded.snapshots();
    let metadata = loaded.metadata();
    let newer = LogPosition { epoch: EPOCH, offset: 1_000 };
    loaded.log.write_snapshot(newer, 0, &vec![7; 500].into()).expect("written");
    let error = loaded.log.install_snapshot(newer, at(NOW)).expect_err("the snapshot is corrupt");
    assert!(error.to_string().contains("0000001000"), "{error}");
    assert_eq!(loaded.snapshots(), known);
    drop(loaded);
    // Earlier versions renamed the file before validating it.
    let directory = Path::new("/data").join(DIRECTORY);
    let path = directory.join(format!("{}.checkpoint", SnapshotId::from(newer)));
    ottla_world::disk::replace_file(disk.as_ref(), &path, &[7; 500]).expect("written");
    let again = LoadedLog::open(&disk, &config, NOW).expect("a log with older snapshots");
    assert_eq!((again.metadata(), again.snapshots()), (metadata, known));
    // Older snapshots are not loaded.
    let oldest = directory.join(format!("{}.checkpoint", again.snapshots()[0]));
    drop(again);
    ottla_world::disk::replace_file(disk.as_ref(), &oldest, &[7; 500]).expect("written");
    LoadedLog::open(&disk, &config, NOW).expect("a log with a newer snapshot");
}

#[test]
fn new_replica_refetches_a_corrupt_snapshot() {
    let disk = disk();
    let directory = Path::new("/data").join(DIRECTORY);
    disk.create_dir_all(&directory).expect("a directory");
    let path = directory.join("00000000000000000009-0000000001.checkpoint");
    ottla_world::disk::replace_file(disk.as_ref(), &path, &[7; 500]).expect("written");
    let loaded = LoadedLog::open(&disk, &config(""), NOW).expect("an empty log");
    assert_eq!((loaded.log.end(), loaded.snapshots()), (0, vec![]));
}

#[test]
fn kafka_snapshot_round_trips() {
    let bytes = include_bytes!("../../../../tests/golden/metadata/kafka-4.3.1.checkpoint");
    let disk = disk();
    let directory = Path::new("/data");
    let id = SnapshotId { offset: 349, epoch: LeaderEpoch(1) };
    let path = directory.join(format!("{id}.checkpoint"));
    ottla_world::disk::replace_file(disk.as_ref(), &path, bytes).expect("written");
    let original = snapshot_file::read(disk.as_ref(), directory, id).expect("Kafka's snapshot");
    let provenance =
        Provenance { offset: 348, epoch: LeaderEpoch(1), timestamp_ms: original.timestamp_ms };
    let mut replayer = Replayer::default();
    replayer.load_snapshot(&original.records, provenance).expect("the records apply cleanly");
    let image = replayer.image();
    assert_eq!(image.topics.by_name("golden").expect("a topic").partitions.len(), 3);
    let is_retention = |record: &MetadataRecord| matches!(record, MetadataRecord::Config(ConfigRecord { value: Some(value), .. }) if value == "12345");
    assert!(original.records.iter().any(is_retention));

    snapshot_file::write(disk.as_ref(), directory, image, &original.quorum).expect("written");
    let ours = snapshot_file::read(disk.as_ref(), directory, id).expect("our snapshot");
    let mut again = Replayer::default();
    again.load_snapshot(&ours.records, provenance).expect("the records apply cleanly");
    assert_eq!(again.image(), image, "the order matches Kafka's wherever Kafka defines one");
    assert_eq!(ours.quorum, original.quorum, "the voters are kept");
    assert_eq!(ours.timestamp_ms, original.timestamp_ms);
    let size = disk.metadata(&path).expect("a file").len;
    assert_eq!(size, bytes.len() as u64, "the sizes match exactly");
}

#[test]
fn snapshot_with_newer_levels_is_rejected_with_the_downgrade() {
    let disk = disk();
    let config = config("metadata.log.max.record.bytes.between.snapshots=1\n");
    let mut loaded = LoadedLog::open(&disk, &config, NOW).expect("a new log");
    let newer = FeatureLevelRecord {
        name: "metadata.version".to_owned(),
        feature_level: MetadataVersion::LATEST.0 + 1,
        ..FeatureLevelRecord::default()
    };
    loaded.commit(MetadataRecord::FeatureLevel(newer));
    loaded.log.close(NOW).expect("closed");
    let error = LoadedLog::open(&disk, &config, NOW)
        .map(|_| ())
        .expect_err("the log was written by a newer version");
    let downgrade = format!("downgrade --feature metadata.version={}", MetadataVersion::LATEST.0);
    assert!(error.contains("and this version supports 7 to"), "{error}");
    assert!(error.contains(&downgrade), "{error}");
}
