//! Partition log tests on an in-memory disk.
mod append;
mod append_time;
mod crash;
mod damage;
mod descriptors;
mod full_disk;
mod golden;
mod old_formats;
mod padding;
mod producers;
mod read;
mod recovery;
mod recovery_marker;
mod retention;
mod simulated;
mod slow_syncs;
mod steps;
mod table_hold;
mod tiering;
mod transactions;

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ottla_wire::records::{BatchBuilder, BatchOptions, BatchView, BatchViews};
use ottla_world::Disk;
use ottla_world::memory::MemoryDisk;

pub(super) use crate::fixture::{NOW, everything, in_transaction, leader, marker};
use crate::{
    AppendError, AppendInfo, AppendOrigin, AppendRejection, Isolation, LeaderAppendOptions, Log,
    LogConfig, OpenLogOptions, ReadOptions, Verification,
};

pub(super) const DIRECTORY: &str = "/data/topic-0";

/// Configures small files to keep the in-memory disk small.
pub(super) fn small() -> LogConfig {
    LogConfig {
        segment_bytes: 10_000,
        segment_index_bytes: 240,
        index_interval_bytes: 200,
        ..LogConfig::default()
    }
}

pub(super) fn open_with(
    disk: &MemoryDisk,
    change: impl FnOnce(&mut OpenLogOptions, &mut LogConfig),
) -> Log {
    let mut config = small();
    let mut options = OpenLogOptions::new(DIRECTORY, Arc::new(LogConfig::default()), NOW);
    change(&mut options, &mut config);
    options.config = Arc::new(config);
    Log::open(Arc::new(disk.clone()) as Arc<dyn Disk>, options).unwrap()
}

pub(super) fn open(disk: &MemoryDisk) -> Log {
    open_with(disk, |_, _| {})
}

/// Creates a log with modified settings on a new disk.
pub(super) fn log_with(change: impl FnOnce(&mut LogConfig)) -> Log {
    open_with(&MemoryDisk::new(1), |_, config| change(config))
}

/// Builds a batch with one record, including key and value, for each timestamp.
pub(super) fn batch_with(options: BatchOptions, timestamps: &[i64]) -> Bytes {
    let mut builder = BatchBuilder::new(options);
    for (index, timestamp) in timestamps.iter().enumerate() {
        builder
            .append(*timestamp, Some(format!("k{index}").as_bytes()), Some(&[7; 20]), &[])
            .unwrap();
    }
    builder.build().unwrap().freeze()
}

pub(super) fn batch(timestamps: &[i64]) -> Bytes {
    batch_with(BatchOptions::default(), timestamps)
}

pub(super) fn produced(
    producer_id: i64,
    producer_epoch: i16,
    base_sequence: i32,
    count: usize,
) -> Bytes {
    let options =
        BatchOptions { producer_id, producer_epoch, base_sequence, ..BatchOptions::default() };
    batch_with(options, &vec![NOW; count])
}

pub(super) fn append(log: &mut Log, records: Bytes) -> AppendInfo {
    log.append(records, AppendOrigin::Client, leader(0)).unwrap()
}

pub(super) fn expect_rejection(log: &mut Log, records: Bytes) -> AppendRejection {
    match log.append(records, AppendOrigin::Client, leader(0)) {
        Err(AppendError::Rejected(rejection)) => rejection,
        other => panic!("expected a rejection, got {other:?}"),
    }
}

/// Returns the base and last offset of every batch from `start` to the end of the log.
pub(super) fn ranges(log: &Log, start: i64) -> Vec<(i64, i64)> {
    let mut found = Vec::new();
    let mut next = start;
    while next < log.log_end_offset() {
        let bytes = log.read(everything(next)).unwrap().slice.read().unwrap();
        for batch in BatchViews::new(&bytes) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            found.push((batch.base_offset, batch.last_offset()));
        }
        let end = found.last().expect("a read below the log end offset returns a batch").1 + 1;
        assert!(
            end > next,
            "nothing at offset {next} (log end {}): {found:?}",
            log.log_end_offset()
        );
        next = end;
    }
    found
}

/// Lists the file names in the log's directory.
pub(super) fn names(disk: &MemoryDisk) -> Vec<String> {
    let entries = disk.read_dir(Path::new(DIRECTORY)).unwrap();
    entries.into_iter().map(|entry| entry.name).collect()
}

pub(super) fn first_batch(bytes: &Bytes) -> BatchView<'_> {
    BatchView::first(bytes).unwrap()
}
