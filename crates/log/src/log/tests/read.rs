//! Tests reads by offset and timestamp, and their bounds.
use ottla_wire::records::{Compression, CompressionType};

use super::*;
use crate::{Error, ReadError};

/// Creates ten batches of two records across several segments, 10 ms apart.
fn ten_batches() -> Log {
    let mut log = log_with(|config| config.segment_bytes = 400);
    for number in 0..10 {
        append(&mut log, batch(&[NOW + number * 10, NOW + number * 10 + 1]));
    }
    assert!(log.segment_count() >= 3, "{}", log.segment_count());
    log.update_high_watermark(13).unwrap();
    log
}

#[test]
fn every_offset_finds_its_batch() {
    let log = ten_batches();
    for offset in 0..20 {
        let read = log.read(everything(offset)).unwrap();
        let bytes = read.slice.read().unwrap();
        let found = first_batch(&bytes);
        assert!(found.base_offset <= offset && offset <= found.last_offset(), "{offset}");
    }
    assert!(log.read(everything(20)).unwrap().slice.is_empty());
    for offset in [-1, 21] {
        assert!(
            matches!(log.read(everything(offset)), Err(ReadError::OutOfRange { .. })),
            "{offset}"
        );
    }
}

#[test]
fn isolation_bounds_the_slice() {
    let log = ten_batches();
    for (start, expected) in [(0, true), (11, true), (12, false), (13, false), (14, false)] {
        let read =
            log.read(ReadOptions { isolation: Isolation::HighWatermark, ..everything(start) });
        let slice = read.unwrap().slice;
        assert_eq!(!slice.is_empty(), expected, "{start}");
        for batch in BatchViews::new(&slice.read().unwrap()) {
            assert!(batch.unwrap().last_offset() < 13);
        }
    }
}

#[test]
fn reads_respect_size_limits() {
    let log = ten_batches();
    let size = log.read(everything(0)).unwrap().slice.read().unwrap();
    let one = first_batch(&size).bytes().len();
    for (max_bytes, min_one_batch, expected) in
        [(1, true, one), (1, false, 0), (0, false, 0), (one + 5, true, one + 5), (one, false, one)]
    {
        let read = log.read(ReadOptions { max_bytes, min_one_batch, ..everything(0) }).unwrap();
        assert_eq!(read.slice.len(), expected, "{max_bytes} {min_one_batch}");
        assert_eq!(read.slice.read().unwrap().len(), expected);
    }
    let slice = log.read(everything(0)).unwrap().slice;
    assert_eq!(slice.clone().truncated(7).len(), 7);
    assert!(slice.truncated(0).is_empty());
}

#[test]
fn offsets_are_found_by_timestamp() {
    let mut log = ten_batches();
    for (timestamp, expected) in [
        (0, Some(0)),
        (NOW, Some(0)),
        (NOW + 1, Some(1)),
        (NOW + 2, Some(2)),
        (NOW + 55, Some(12)),
        (NOW + 91, Some(19)),
        (NOW + 92, None),
    ] {
        let found = log.offset_for_timestamp(timestamp).unwrap();
        assert_eq!(found.map(|found| found.offset), expected, "{timestamp}");
    }
    assert_eq!(log.max_timestamp_offset().unwrap().unwrap().offset, 19);
    append(&mut log, batch(&[NOW + 3, NOW + 500, NOW + 500, NOW + 4]));
    append(&mut log, batch(&[NOW + 5]));
    assert_eq!(log.max_timestamp_offset().unwrap().unwrap().offset, 21);
    assert_eq!(log.offset_for_timestamp(NOW + 400).unwrap().unwrap().offset, 21);
    log.increment_log_start_offset(6).unwrap();
    assert_eq!(log.offset_for_timestamp(0).unwrap().unwrap().offset, 6);
    assert!(log_with(|_| {}).max_timestamp_offset().unwrap().is_none());
}

#[test]
fn timestamp_lookups_respect_the_decompression_limit() {
    let compression = Compression::new(CompressionType::Gzip);
    let options = BatchOptions { compression, ..BatchOptions::default() };
    let mut log = log_with(|_| {});
    // The later timestamp needs one more byte, so the records are 28 and 29 bytes long.
    append(&mut log, batch_with(options, &[NOW, NOW + 100]));
    let lowered = LogConfig { max_decompressed_message_bytes: 28, ..(**log.config()).clone() };
    log.update_config(Arc::new(lowered));
    assert_eq!(log.offset_for_timestamp(NOW).unwrap().unwrap().offset, 0);
    for found in [log.offset_for_timestamp(NOW + 1), log.max_timestamp_offset()] {
        assert!(
            matches!(found, Err(Error::RecordTooLarge { bytes: 29, maximum: 28, .. })),
            "{found:?}"
        );
    }
}

#[test]
fn many_small_batches_are_found_through_the_index() {
    let mut log = log_with(|config| {
        config.segment_bytes = 1 << 20;
        config.segment_index_bytes = 4096;
    });
    for _ in 0..1000 {
        append(&mut log, batch(&[NOW]));
    }
    for offset in [0, 1, 499, 500, 933, 934, 999] {
        let bytes = log
            .read(ReadOptions { max_bytes: 1, ..everything(offset) })
            .unwrap()
            .slice
            .read()
            .unwrap();
        assert_eq!(first_batch(&bytes).base_offset, offset);
    }
}

#[test]
fn batches_of_a_slice_are_found_by_their_headers() {
    let mut log = log_with(|config| {
        config.segment_bytes = 1 << 20;
        config.segment_index_bytes = 4096;
    });
    for number in 0..100 {
        append(&mut log, batch(&[NOW + number, NOW + number]));
    }
    let slice = log.read(everything(5)).unwrap().slice;
    let found: Vec<_> = slice.batches().map(Result::unwrap).collect();
    let offsets: Vec<i64> = found.iter().map(|batch| batch.header.base_offset).collect();
    assert_eq!(offsets, (2..100).map(|number| number * 2).collect::<Vec<_>>());
    // A partial batch is skipped.
    let length = slice.len();
    assert_eq!(slice.clone().truncated(length - 1).batches().count(), found.len() - 1);
    let third = found[2];
    let last = found[found.len() - 1];
    assert_eq!((third.start, last.end), (found[1].end, length));
    let rest = slice.truncated(third.end).after(third.start);
    assert_eq!(first_batch(&rest.read().unwrap()).base_offset, 8);
}
