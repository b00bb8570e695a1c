//! Tests the pure comparison.

use bytes::BytesMut;
use ottla_wire::records::{
    BatchBuilder, BatchMut, BatchOptions, BatchView, EndTransactionMarker, retain,
};

use super::comparison::Comparison;
use super::last_values::{KEYS_MAX, LastValues};

/// Builds a log with one batch per word. `k=v` is a record, `k` a tombstone, and `-` a gap. Commas join
/// records in a batch. `+` starts a transactional batch, and `COMMIT` and `ABORT` are markers.
fn log(text: &str) -> Vec<BytesMut> {
    let mut batches = Vec::new();
    let mut offset = 0;
    for word in text.split_whitespace() {
        if word != "-" {
            let mut bytes = batch(word);
            BatchMut::first(&mut bytes).unwrap().set_base_offset(offset);
            batches.push(bytes);
        }
        offset += word.split(',').count() as i64;
    }
    batches
}

fn batch(word: &str) -> BytesMut {
    if matches!(word, "COMMIT" | "ABORT") {
        let marker = EndTransactionMarker { is_commit: word == "COMMIT", coordinator_epoch: 0 };
        return marker.batch(7, 0, 1).unwrap();
    }
    let is_transactional = word.starts_with('+');
    let mut builder = BatchBuilder::new(BatchOptions { is_transactional, ..Default::default() });
    builder.set_producer(7, 0, 0);
    for record in word.trim_start_matches('+').split(',') {
        let mut parts = record.split('=').map(str::as_bytes);
        builder.append(1, parts.next(), parts.next(), &[]).unwrap();
    }
    builder.build().unwrap()
}

/// Returns the unsafe findings or the error, which must not depend on the sizes of the reads.
fn differences(logs: &[Vec<BytesMut>; 2], is_compacted: bool) -> String {
    let end_of = |batch: &BytesMut| BatchView::first(batch).unwrap().next_offset();
    let end = logs.iter().flatten().map(end_of).max().unwrap();
    let results = [[1, 1], [2, 3], [1000, 1]].map(|batches_per_read| {
        let mut comparison = Comparison::new(0..end, is_compacted);
        comparison.last_values = is_compacted.then(LastValues::default);
        while let Some(offset) = comparison.next_offset() {
            let side = comparison.next_side();
            let rest = logs[side as usize].iter().skip_while(|batch| end_of(batch) <= offset);
            let read = rest.take(batches_per_read[side as usize]).flatten().copied().collect();
            if let Err(error) = comparison.add(side, read) {
                return error;
            }
        }
        let findings = comparison.findings("t-0").into_iter();
        findings.filter(|found| found.is_unsafe).map(|found| found.text).collect()
    });
    assert!(results.iter().all(|result| *result == results[0]), "{results:?}");
    results[0].clone()
}

#[test]
fn batches_must_be_equal_without_compaction() {
    for (destination, expected) in [
        ("a,b - c d", ""),
        ("a,b - x y", "t-0 has 2 batch(es) with different checksums, the first at offset 3."),
        ("- - - c", "t-0 has 2 batch(es) only on the source, the first at offset 0."),
        ("a,b x c d", "t-0 has 1 batch(es) only on the destination, the first at offset 2."),
    ] {
        assert_eq!(differences(&["a,b - c d", destination].map(log), false), expected);
    }
}

#[test]
fn damage_is_found_although_the_stored_checksums_are_equal() {
    let mut logs = ["a b c"; 2].map(log);
    *logs[1][1].last_mut().unwrap() ^= 1;
    assert!(
        differences(&logs, false).starts_with("The destination has a corrupt batch at offset 1")
    );
}

#[test]
fn compaction_may_remove_only_what_does_not_affect_the_last_values() {
    for (full, compacted, is_equal) in [
        ("a=1 a=2", "- a=2", true),
        ("a=1 a=2", "a=1 -", false),
        ("a=1 a=2", "a=9 a=2", false),
        ("a=1 b=2", "- b=2", false),
        ("a=1 a", "- -", true),
        ("a=1 a", "a=1 -", false),
        ("a=1 +a=2 ABORT", "a=1 - -", true),
        ("a=1 +a=2 ABORT", "- +a=2 ABORT", false),
        ("+a=1 COMMIT", "+a=1 -", false),
        ("+a=1 a=2 COMMIT", "- a=2 -", true),
        ("+a=1 ABORT +b=1 COMMIT", "+a=1 - +b=1 COMMIT", false),
    ] {
        for logs in [[full, compacted], [compacted, full]] {
            let found = differences(&logs.map(log), true);
            assert_eq!(found.is_empty(), is_equal, "{logs:?}: {found}");
        }
    }
}

#[test]
fn batch_that_the_cleaner_has_rewritten_is_equal() {
    let original = batch("a=1,b=1,a");
    let view = BatchView::first(&original).unwrap();
    let rewritten = retain(&view, Some(5000), usize::MAX, |record| record.offset > 0);
    assert_eq!(differences(&[vec![original], vec![rewritten.unwrap().unwrap()]], true), "");
}

#[test]
fn both_logs_use_the_same_sample_of_many_keys() {
    let count = KEYS_MAX * 3;
    let keys = (0..count).map(|key| format!("{key}=1")).collect::<Vec<_>>().join(",");
    let source = log(&format!("{keys} {keys}"));
    assert_eq!(differences(&[source.clone(), source[1..].to_vec()], true), "");
    let found = differences(&[source.clone(), source[..1].to_vec()], true);
    let reported: usize = found.split(' ').nth(2).unwrap().parse().unwrap();
    assert!((1..=KEYS_MAX).contains(&reported), "{found}");
}
