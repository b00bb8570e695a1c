//! Tests segments in message formats 0 and 1.
use ottla_ids::LeaderEpoch;
use ottla_wire::ErrorCode;
use ottla_world::disk::replace_file;

use super::*;
use crate::fixture::disk;
use crate::{CleanerMemory, CleanupPolicy, EpochStart, TieringConfig};

const SEGMENT: &[u8] =
    include_bytes!("../../../../../tests/golden/legacy/00000000000000000000.log");
const END: i64 = 35;

/// Opens a directory that contains only the segment.
fn recovered(clean: bool) -> Log {
    let disk = disk(1);
    disk.create_dir_all(Path::new(DIRECTORY)).unwrap();
    replace_file(&disk, &Path::new(DIRECTORY).join("00000000000000000000.log"), SEGMENT).unwrap();
    open_with(&disk, |options, config| {
        options.clean = clean;
        config.cleanup_policy = CleanupPolicy { delete: true, compact: true };
    })
}

#[test]
fn old_formats_are_recovered_and_served_unchanged() {
    for clean in [false, true] {
        let mut log = recovered(clean);
        assert_eq!(log.read(everything(0)).unwrap().slice.read().unwrap(), SEGMENT);
        for offset in (0..END).filter(|offset| ![28, 30].contains(offset)) {
            let slice = log.read(everything(offset)).unwrap().slice;
            let header = slice.batches().next().unwrap().unwrap().header;
            assert!((header.base_offset..=header.last_offset()).contains(&offset), "{offset}");
        }
        for (timestamp, offset) in [(0, 12), (1016, 16), (1024, 24), (1028, 29)] {
            assert_eq!(log.offset_for_timestamp(timestamp).unwrap().unwrap().offset, offset);
        }
        assert_eq!(append(&mut log, batch(&[NOW])).base_offset, END);
    }
}

#[test]
fn followers_copy_old_formats_but_producers_cannot_send_them() {
    let mut log = log_with(|config| config.segment_bytes = 300);
    let rejection = expect_rejection(&mut log, Bytes::from_static(&SEGMENT[..30]));
    assert_eq!(rejection.code, ErrorCode::InvalidRecord);
    log.append_as_follower(Bytes::from_static(SEGMENT), LeaderEpoch(0), NOW).unwrap();
    assert_eq!(ranges(&log, 0), ranges(&recovered(false), 0));
}

#[test]
fn old_formats_are_compacted_and_expire() {
    let mut log = recovered(false);
    log.roll(NOW).unwrap();
    log.flush(NOW).unwrap();
    log.update_high_watermark(END).unwrap();
    let plan = log.plan_compaction(NOW).unwrap().unwrap();
    plan.run(&mut log, &CleanerMemory::default(), NOW).unwrap();
    let bytes = log.read(everything(0)).unwrap().slice.read().unwrap();
    let records = BatchViews::new(&bytes).flat_map(|batch| batch.unwrap().reader().unwrap());
    let offsets: Vec<i64> = records.map(|record| record.unwrap().offset).collect();
    assert_eq!(offsets, [21, 23, 29, 31, 32, 33, 34]);
    assert_eq!(log.delete_old_segments(NOW).unwrap(), 1);
}

#[test]
fn tiered_replicas_agree_on_the_epoch_of_old_formats() {
    let mut leader = recovered(true);
    leader.set_tiering(Some(TieringConfig::default())).unwrap();
    let mut follower = log_with(|_| {});
    follower.set_tiering(Some(TieringConfig::default())).unwrap();
    follower.append_as_follower(Bytes::from_static(SEGMENT), LeaderEpoch(7), NOW).unwrap();
    for log in [leader, follower] {
        let expected = EpochStart { leader_epoch: LeaderEpoch(0), start_offset: 0 };
        assert_eq!(log.leader_epochs(), [expected]);
    }
}
