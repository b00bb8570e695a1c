//! Parses arbitrary record batches twice: unchanged, and with a corrected checksum so that the
//! fuzzer gets past that check.
#![no_main]
use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use ottla_wire::records::{
    BatchLimits, BatchView, BatchViews, Batches, Compression, EndTransactionMarker, RecordRules,
    TimestampType, rebuild, validate_produce,
};

const BYTES_MAX: usize = 1 << 20;

fuzz_target!(|data: &[u8]| {
    read_everything(data);
    let mut fixed = data.to_vec();
    if let Ok(view) = BatchView::first(&fixed) {
        let crc = view.compute_crc();
        fixed[17..21].copy_from_slice(&crc.to_be_bytes());
        read_everything(&fixed);
    }
});

fn read_everything(data: &[u8]) {
    let limits = BatchLimits { bytes_max: BYTES_MAX };
    let rules = RecordRules {
        now_ms: 0,
        timestamp_type: TimestampType::CreateTime,
        before_max_ms: i64::MAX,
        after_max_ms: i64::MAX,
        needs_key: false,
    };
    let verdict = validate_produce(data, 9, &limits, &rules);
    if let Ok((view, summary)) = &verdict
        && summary.records_bytes <= BYTES_MAX
    {
        // Every record in an accepted batch must be readable.
        let records = view.records(BYTES_MAX).expect("accepted batches can be read");
        let read = records.views().map(|record| record.expect("accepted records can be read"));
        assert_eq!(read.count(), summary.count as usize);
    }
    for batch in Batches::new(Bytes::copy_from_slice(data)).flatten() {
        let Ok(records) = batch.records(BYTES_MAX) else { continue };
        for record in records.iter().flatten() {
            let _ = EndTransactionMarker::read(record.key.as_deref(), record.value.as_deref());
        }
    }
    for batch in BatchViews::new(data).flatten() {
        if let Ok(again) = rebuild(&batch, Compression::NONE, BYTES_MAX) {
            let again = BatchView::first(&again).expect("a rebuilt batch should parse");
            again.check_crc().expect("a rebuilt batch should have a valid checksum");
        }
    }
}
