//! Tests the zero padding added at high write rates.
use ottla_world::memory::{Faults, MemoryDisk};

use super::*;
use crate::names::FileKind;

const PADDING_BYTES: u64 = 64 * 1024;

fn fast(disk: &MemoryDisk) -> Log {
    open_with(disk, |_, config| config.segment_bytes = 1 << 20)
}

fn value(bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(NOW, None, Some(&vec![7; bytes]), &[]).unwrap();
    builder.build().unwrap().freeze()
}

fn file_bytes(disk: &MemoryDisk) -> u64 {
    disk.metadata(&FileKind::Records.path(Path::new(DIRECTORY), 0)).unwrap().len
}

fn offsets(count: i64) -> Vec<(i64, i64)> {
    (0..count).map(|offset| (offset, offset)).collect()
}

/// Returns a log that was written quickly, and the size of its records.
fn grown(disk: &MemoryDisk) -> (Log, u64) {
    let mut log = fast(disk);
    let bytes = (0..5).map(|_| append(&mut log, value(30_000)).bytes).sum();
    assert!(log.has_padding());
    assert_eq!((file_bytes(disk) % PADDING_BYTES, file_bytes(disk) > bytes), (0, true));
    (log, bytes)
}

#[test]
fn padding_is_trimmed_when_log_is_idle_rolled_or_closed() {
    let ends: [fn(&mut Log); 3] = [
        |log| {
            assert!(log.trim_padding(NOW + 1).unwrap(), "the log is still being written");
            assert!(log.has_padding());
            assert!(!log.trim_padding(NOW + 250).unwrap());
        },
        |log| log.roll(NOW).unwrap(),
        |log| {
            let _ = log.close(NOW).unwrap();
        },
    ];
    for end in ends {
        let disk = MemoryDisk::new(1);
        let (mut log, bytes) = grown(&disk);
        assert_eq!(ranges(&log, 0), offsets(5));
        end(&mut log);
        assert_eq!((file_bytes(&disk), log.has_padding()), (bytes, false));
        assert_eq!(ranges(&log, 0), offsets(5));
    }
}

#[test]
fn append_after_trim_follows_the_records() {
    let disk = MemoryDisk::new(1);
    let (mut log, bytes) = grown(&disk);
    assert!(!log.trim_padding(NOW + 250).unwrap());
    let more = append(&mut log, value(10)).bytes;
    assert_eq!((file_bytes(&disk), ranges(&log, 0)), (bytes + more, offsets(6)));
}

#[test]
fn recovery_trims_padding_after_a_kill() {
    let disk = MemoryDisk::new(1);
    let (log, bytes) = grown(&disk);
    drop(log);
    disk.kill();
    let log = fast(&disk);
    assert_eq!((file_bytes(&disk), ranges(&log, 0)), (bytes, offsets(5)));
}

#[test]
fn records_are_written_when_padding_does_not_fit() {
    let disk = MemoryDisk::new(1);
    let mut log = fast(&disk);
    for _ in 0..3 {
        append(&mut log, value(30_000));
    }
    let path = |name: &String| Path::new(DIRECTORY).join(name);
    let used: u64 = names(&disk).iter().map(|name| disk.metadata(&path(name)).unwrap().len).sum();
    // The records need 30,000 bytes, and padding to the next multiple of 64 KiB would need 41,000.
    disk.set_faults(Faults { capacity_bytes: used + 40_000, ..Faults::default() });
    append(&mut log, value(30_000));
    assert!(log.has_padding());
    assert_eq!(ranges(&log, 0), offsets(4));
}
