use std::sync::Arc;

use super::history::roundings;
use super::*;

fn offsets(values: &[i64]) -> Offsets {
    (0..).zip(values.iter().copied()).collect()
}

fn mark(view: &str, end: i64, source: i64) -> Mark {
    let frontier = [(view.into(), offsets(&[end])), ("t".into(), offsets(&[0, source]))].into();
    let span = i64::MIN..i64::MAX;
    Mark {
        writer: view.into(),
        topic: view.into(),
        frontier,
        span,
        cut: 3,
        topic_ids: BTreeMap::new(),
        status: MarkStatus::Published,
    }
}

fn cuts_with(marks: impl IntoIterator<Item = Mark>) -> Cuts {
    let cuts = Cuts::new(|| {});
    cuts.set_writers(["a", "b"].map(|view| (view.into(), view.into())).into());
    marks.into_iter().for_each(|mark| cuts.write(&CutRecord::Mark(Arc::new(mark))));
    for (offset, (key, value)) in (0..).zip(cuts.take_outgoing()) {
        cuts.apply(offset, 0, &key, value.as_deref());
    }
    cuts
}

#[test]
fn records_keep_their_stored_format() {
    let cut = CutRecord::Cut("t".into(), offsets(&[1, 0, 2, 0]));
    let mark = CutRecord::Mark(Arc::new(Mark {
        span: 4..5,
        topic_ids: [("t".into(), 7)].into(),
        ..mark("a", 1, 2)
    }));
    let marked =
        &[&b"\x01\0\x06\x08\x0a\x02a\x02a\x02\x02\0\x02t\x04\0\x04\x01"[..], &7_u128.to_be_bytes()]
            .concat()[..];
    for (record, key, value) in
        [(cut, "cut t", &b"\x01\x06\x02\0\x04"[..]), (mark, "mark a", marked)]
    {
        assert_eq!(record.key(), key);
        assert_eq!(record.encode_value().as_deref(), Some(value));
        assert_eq!(CutRecord::decode(key.as_bytes(), Some(value)), Some(record));
        assert_eq!(CutRecord::decode(key.as_bytes(), Some(&value[..value.len() - 1])), None);
    }
}

#[test]
fn the_latest_common_state_is_chosen() {
    let of_a = [10, 20, 40].map(|source| mark("a", source + 1, source));
    let of_b = [10, 20, 30].map(|source| mark("b", source + 2, source));
    let cuts = cuts_with(of_a.into_iter().chain(of_b));
    let state = cuts.agree(["a", "b"]).expect("both have stopped at 20");
    let expected = [("a", &[21][..]), ("b", &[22]), ("t", &[0, 20])];
    assert_eq!(state.frontier, expected.map(|(topic, ends)| (topic.into(), offsets(ends))).into());
    assert_eq!(cuts.agree(["a"]).expect("a mark").frontier["a"], offsets(&[41]));
}

#[test]
fn marks_for_other_times_or_of_unfinished_replacements_do_not_agree() {
    let earlier = Mark { span: 0..7, ..mark("a", 1, 5) };
    let later = Mark { span: 7..9, ..mark("b", 1, 5) };
    assert_eq!(cuts_with([earlier, later]).agree(["a", "b"]), None);
    assert_eq!(
        cuts_with([Mark { status: MarkStatus::Replacing, ..mark("a", 1, 5) }]).agree(["a"]),
        None
    );
}

#[test]
fn round_offsets_are_preferred() {
    assert_eq!(Vec::from_iter(roundings(9, 23)), [16, 20, 22, 23]);
    assert_eq!(Vec::from_iter(roundings(21, 23)), [22, 23]);
    assert_eq!(Vec::from_iter(roundings(0, 0)), [0]);
}
