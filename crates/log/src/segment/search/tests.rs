//! Tests lookups in the directories that followers and cleaners of older Kafka releases wrote.
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_wire::records::BatchViews;
use ottla_world::disk::{read_file, replace_file};
use ottla_world::memory::MemoryDisk;
use ottla_world::{Disk, RealDisk};

use super::*;
use crate::fixture::{NOW, everything};
use crate::names::FileKind;
use crate::{Log, LogConfig, OpenLogOptions};

const RECORDED: [&str; 4] =
    ["3.9.0/follower-0", "3.9.0/cleaner-0", "4.0.0/follower-0", "4.0.0/cleaner-0"];
const DIRECTORY: &str = "/data/topic-0";

/// The base offset of the second segment, which has a single record.
const SEGMENT_END: i64 = 300;

/// A search for this offset or a later one has no reason to read the segment's first batch.
const INDEXED_FROM: i64 = 100;

/// A copy of a recorded directory.
struct Recording {
    disk: MemoryDisk,
    /// The batches of the first segment.
    batches: Vec<LocatedBatch>,
}

impl Recording {
    fn new(name: &str) -> Self {
        let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests/golden/log/older");
        let disk = MemoryDisk::new(1);
        disk.create_dir_all(Path::new(DIRECTORY)).unwrap();
        for entry in RealDisk.read_dir(&root.join(name)).unwrap() {
            let bytes = read_file(&RealDisk, &root.join(name).join(&entry.name), 1 << 20).unwrap();
            replace_file(&disk, &Path::new(DIRECTORY).join(&entry.name), &bytes).unwrap();
        }
        let mut recording = Self { disk, batches: Vec::new() };
        for batch in BatchViews::new(&recording.read(FileKind::Records)) {
            let position = recording.batches.last().map_or(0, LocatedBatch::end);
            recording.batches.push(LocatedBatch { position, header: *batch.unwrap().header() });
        }
        recording
    }

    fn read(&self, kind: FileKind) -> Vec<u8> {
        read_file(&self.disk, &kind.path(Path::new(DIRECTORY), 0), 1 << 20).unwrap()
    }

    fn write(&self, kind: FileKind, bytes: &[u8]) {
        replace_file(&self.disk, &kind.path(Path::new(DIRECTORY), 0), bytes).unwrap();
    }

    /// Replaces the offset index with an entry for every fourth batch.
    fn write_index(&self, offset_of: fn(&BatchHeader) -> i64) {
        let mut index = Vec::new();
        for batch in self.batches.iter().step_by(4).skip(1) {
            index.extend((offset_of(&batch.header) as u32).to_be_bytes());
            index.extend((batch.position as u32).to_be_bytes());
        }
        self.write(FileKind::OffsetIndex, &index);
    }

    fn set_base_offset(&self, batch: usize, base_offset: i64) {
        let mut bytes = self.read(FileKind::Records);
        let position = self.batches[batch].position as usize;
        bytes[position..position + 8].copy_from_slice(&base_offset.to_be_bytes());
        self.write(FileKind::Records, &bytes);
    }

    /// Makes every scan from the start of the segment fail.
    fn forbid_full_scans(&self) {
        self.set_base_offset(1, -1);
    }

    fn open(&self) -> Log {
        let config = LogConfig { segment_index_bytes: 1200, ..LogConfig::default() };
        let mut options = OpenLogOptions::new(DIRECTORY, Arc::new(config), NOW);
        options.clean = true;
        options.recovery_point = SEGMENT_END + 1;
        options.high_watermark = SEGMENT_END + 1;
        Log::open(Arc::new(self.disk.clone()), options).unwrap()
    }

    #[track_caller]
    fn assert_finds_offsets_from(&self, start: i64) {
        let log = self.open();
        for offset in start..SEGMENT_END {
            let expected = self.batches.iter().find(|batch| batch.header.last_offset() >= offset);
            let slice = log.read(everything(offset)).unwrap().slice;
            assert_eq!(slice.position(), expected.unwrap().position, "offset {offset}");
        }
    }
}

#[test]
fn offset_indexes_of_older_releases_are_used() {
    for name in RECORDED {
        let recording = Recording::new(name);
        recording.assert_finds_offsets_from(0);
        recording.forbid_full_scans();
        recording.assert_finds_offsets_from(INDEXED_FROM);
    }
}

#[test]
fn time_indexes_of_older_releases_are_used() {
    for name in RECORDED {
        let recording = Recording::new(name);
        let records = recording.read(FileKind::Records);
        recording.forbid_full_scans();
        let log = recording.open();
        // A record's timestamp is `NOW` plus its offset plus up to 40 ms.
        for timestamp in NOW + INDEXED_FROM + 40..NOW + SEGMENT_END + 50 {
            let first = BatchViews::new(&records).find_map(|batch| {
                batch.unwrap().find_record(1 << 20, |_, found| found >= timestamp).unwrap()
            });
            let expected = first.map_or(SEGMENT_END, |(offset, _)| offset);
            let found = log.offset_for_timestamp(timestamp).unwrap().unwrap();
            assert_eq!(found.offset, expected, "{name} at {timestamp}");
        }
    }
}

#[test]
fn index_of_first_offsets_is_used() {
    let recording = Recording::new(RECORDED[0]);
    recording.write_index(|header| header.base_offset);
    recording.assert_finds_offsets_from(0);
    recording.forbid_full_scans();
    recording.assert_finds_offsets_from(INDEXED_FROM);
}

#[test]
fn damaged_index_hides_no_batch() {
    let recording = Recording::new(RECORDED[1]);
    let index = recording.read(FileKind::OffsetIndex);
    // The low bytes of the offset and the position in the fifth entry.
    for byte in [35, 38, 39] {
        for bit in 0..8 {
            let mut damaged = index.clone();
            damaged[byte] ^= 1 << bit;
            recording.write(FileKind::OffsetIndex, &damaged);
            recording.assert_finds_offsets_from(0);
        }
    }
}

#[test]
fn damaged_base_offset_of_an_indexed_batch_is_detected() {
    for change in [-16, -1, 1, 16] {
        let recording = Recording::new(RECORDED[0]);
        recording.write_index(BatchHeader::last_offset);
        let header = recording.batches[40].header;
        recording.set_base_offset(40, header.base_offset + change);
        assert!(recording.open().read(everything(header.last_offset())).is_err(), "{change}");
    }
}
