//! Checks that the streaming reader and writer agree with the batch builder across chunk
//! boundaries.

use ottla_wire::records::{
    Batch, BatchBuilder, BatchError, BatchOptions, Compression, CompressionType,
    DecompressionLimits, HeaderView, Record, RecordError, RecordRules, TimestampType,
    check_new_records, rebuild_within, retain,
};

/// Sizes around the reader's 1 MiB chunk size. Together they exceed the writer's 4 MiB buffer.
const VALUE_SIZES: [usize; 8] = [0, (1 << 20) - 30, 9, 3 << 20, 1, 1 << 20, 700_000, 5];
const HEADERS: [HeaderView<'static>; 2] = [HeaderView { key: b"h", value: None }; 2];

fn batch(kind: CompressionType) -> Batch {
    let options = BatchOptions { compression: Compression::new(kind), ..BatchOptions::default() };
    let mut builder = BatchBuilder::new(options);
    for (index, size) in (0u8..).zip(VALUE_SIZES) {
        let value = vec![index; size];
        builder.append(index.into(), Some(&[index]), Some(&value), &HEADERS).expect("a record");
    }
    Batch::first(&builder.build().expect("a batch").freeze()).expect("a complete batch")
}

/// Reads a batch without the streaming reader.
fn whole(batch: &Batch) -> Vec<Record> {
    batch.check_crc().expect("a valid checksum");
    batch.records(usize::MAX).expect("a valid batch").iter().map(Result::unwrap).collect()
}

#[test]
fn reader_returns_the_same_records_from_any_offset() {
    for kind in CompressionType::ALL {
        let batch = batch(kind);
        let expected = whole(&batch);
        for first in [0, 2, 4, 8] {
            let reader = batch.reader().expect("a reader").starting_at(first as i64);
            let read: Vec<Record> = reader.map(Result::unwrap).collect();
            assert!(read == expected[first..], "{kind} from {first}");
        }
    }
}

#[test]
fn reader_reports_a_wrong_record_count() {
    const COUNT_LAST_BYTE: usize = 60;
    for kind in [CompressionType::None, CompressionType::Zstd] {
        let batch = batch(kind);
        for (count, expected) in [
            (7, BatchError::BytesAfterLastRecord { count: 7 }),
            (9, RecordError::PrematureEnd.into()),
        ] {
            let mut bytes = batch.bytes().to_vec();
            bytes[COUNT_LAST_BYTE] = count;
            let reader = Batch::first(&bytes.into()).expect("a batch").reader().expect("a reader");
            assert_eq!(reader.filter_map(Result::err).collect::<Vec<_>>(), [expected], "{kind}");
        }
    }
}

#[test]
fn large_batches_are_rewritten_with_every_codec() {
    let source = batch(CompressionType::Zstd);
    let mut expected = whole(&source);
    let rebuilt = CompressionType::ALL.map(|kind| {
        let bytes = rebuild_within(&source.view(), Compression::new(kind), usize::MAX);
        let rebuilt = Batch::first(&bytes.expect("a batch").freeze()).expect("a complete batch");
        assert_eq!(rebuilt.attributes.compression(), Ok(kind));
        assert!(whole(&rebuilt) == expected, "{kind}");
        rebuilt
    });
    expected.retain(|record| record.offset % 7 != 0);
    for batch in rebuilt {
        let kept = retain(&batch.view(), None, usize::MAX, |record| record.offset % 7 != 0);
        let kept = Batch::first(&kept.expect("a batch").expect("records").freeze())
            .expect("a complete batch");
        assert!(whole(&kept) == expected);
        assert_eq!(kept.last_offset(), 7);
    }
    let uncompressed = rebuild_within(&source.view(), Compression::NONE, 1 << 20).map(drop);
    assert!(matches!(uncompressed, Err(BatchError::TooLarge { .. })), "{uncompressed:?}");
}

#[test]
fn each_decompression_limit_rejects_a_compressed_batch_only() {
    let rules = RecordRules {
        now_ms: 0,
        timestamp_type: TimestampType::CreateTime,
        before_max_ms: i64::MAX,
        after_max_ms: i64::MAX,
        needs_key: false,
    };
    let enough =
        DecompressionLimits { record_bytes_max: 4 << 20, batch_bytes_max: 6 << 20, headers_max: 2 };
    let compressed = batch(CompressionType::Zstd);
    let uncompressed = batch(CompressionType::None);
    check_new_records(&compressed.view(), &rules, &enough).expect("within the limits");
    for (limits, message) in [
        (DecompressionLimits { record_bytes_max: 3 << 20, ..enough }, "maximum record size"),
        (DecompressionLimits { batch_bytes_max: 5 << 20, ..enough }, "decompresses to more than"),
        (DecompressionLimits { headers_max: 1, ..enough }, "has 2 headers"),
    ] {
        let error = check_new_records(&compressed.view(), &rules, &limits).expect_err(message);
        assert!(error.to_string().contains(message), "{error}");
        check_new_records(&uncompressed.view(), &rules, &limits).expect("no limit applies");
    }
}
