//! Tests the offsets and the history that a table records.

use super::bench::Bench;
use crate::{Mode, Progress, Record, WriteMode};

#[test]
fn offsets_without_records_are_committed() {
    let mut bench = Bench::new(Mode::Raw, WriteMode::Append);
    bench.send(None, Some(b"v"));
    bench.commit();
    bench.writer.skip_to(0, 1);
    bench.writer.skip_to(1, 0);
    assert!(!bench.writer.has_pending());
    bench.writer.skip_to(0, 8);
    bench.commit();
    assert_eq!(Progress::of(&bench.table).unwrap().next_offsets, [(0, 8)].into());
    assert_eq!(bench.rows().len(), 1);
}

#[test]
fn history_survives_a_restart_but_not_a_commit_of_an_older_version() {
    let mut bench = Bench::new(Mode::Schema, WriteMode::Append);
    for (offset, leader_epoch) in [(0, 3), (2, 4), (3, 4)] {
        let record = Record { offset, value: Some(b"no schema"), ..Record::default() };
        bench.append(&record).unwrap();
        bench.writer.note_last_record(&record, leader_epoch);
    }
    bench.writer.note_gap(0, "a gap".to_owned());
    bench.commit();
    bench.restart();
    let progress = bench.writer.progress().clone();
    let last = progress.last_record(0).unwrap();
    assert_eq!((last.offset, last.leader_epoch, last.epoch_start), (3, 4, 1));
    let history = &progress.history.partitions[&0];
    assert_eq!(history.bad_records.as_ref().unwrap().count, 3);
    assert_eq!(history.gaps.as_ref().unwrap().last_ms, Some(progress.history.since_ms));
    assert_eq!(Progress::parse("", &progress.to_bytes()), Ok(progress));

    let stale = bench.table.properties["ottla.history"].clone();
    bench.send(None, Some(b"no schema"));
    bench.commit();
    bench.table.properties.insert("ottla.history".to_owned(), stale);
    assert_eq!(Progress::of(&bench.table).unwrap().last_record(0), None);
}

#[test]
fn totals_are_counted_from_the_files_if_the_last_snapshot_has_none() {
    let mut bench = Bench::new(Mode::Raw, WriteMode::Upsert);
    for _ in 0..3 {
        bench.send(Some("key"), Some(b"v"));
        bench.commit();
        let summary = &mut bench.table.snapshots.last_mut().unwrap().summary;
        summary.retain(|name, _| !name.ends_with("-deletes") && name != "total-files-size");
    }
    bench.send(Some("key"), Some(b"v"));
    bench.commit();
    assert_eq!(bench.table.current_snapshot().unwrap().summary["total-position-deletes"], "3");
    assert_eq!(bench.rows().len(), 1);
}

#[test]
fn only_an_offset_without_a_history_may_end_before_markers() {
    let mut bench = Bench::new(Mode::Raw, WriteMode::Append);
    bench.send(None, Some(b"v"));
    bench.commit();
    assert!(!bench.writer.progress().may_end_before_markers(0));
    bench.table.properties.remove("ottla.history");
    bench.restart();
    assert!(bench.writer.progress().may_end_before_markers(0));
    bench.writer.skip_to(0, 2);
    bench.commit();
    bench.restart();
    assert!(!bench.writer.progress().may_end_before_markers(0));
}

#[test]
fn counts_of_bad_records_and_gaps_survive_a_recreated_topic() {
    let mut bench = Bench::new(Mode::Schema, WriteMode::Append);
    for partition in [0, 3] {
        let record = Record { partition, value: Some(b"no schema"), ..Record::default() };
        bench.append(&record).unwrap();
        bench.writer.note_last_record(&record, 1);
    }
    bench.writer.note_gap(3, "a gap".to_owned());
    bench.commit();
    bench.source.topic_id = "second".to_owned();
    bench.restart();
    assert_eq!(bench.writer.progress().last_record(0), None);
    bench.send(None, Some(b"no schema"));
    bench.commit();
    let history = Progress::of(&bench.table).unwrap().history;
    assert_eq!(history.partitions.len(), 1);
    assert_eq!(history.partitions[&0].bad_records.as_ref().unwrap().count, 3);
    assert_eq!(history.partitions[&0].gaps.as_ref().unwrap().count, 1);
}
