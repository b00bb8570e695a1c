//! Tests the offsets and the history that a table records.

use super::fixture::Fixture;
use crate::{Mode, Progress, Record, WriteMode};

#[test]
fn offsets_without_records_are_committed() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Append);
    fixture.send(None, Some(b"v"));
    fixture.commit();
    fixture.writer.skip_to(0, 1);
    fixture.writer.skip_to(1, 0);
    assert!(!fixture.writer.has_pending());
    fixture.writer.skip_to(0, 8);
    fixture.commit();
    assert_eq!(fixture.table.progress().unwrap().next_offsets, [(0, 8)].into());
    assert_eq!(fixture.rows().len(), 1);
}

#[test]
fn history_survives_a_restart_but_not_a_commit_of_an_older_version() {
    let mut fixture = Fixture::new(Mode::Schema, WriteMode::Append);
    for (offset, leader_epoch) in [(0, 3), (2, 4), (3, 4)] {
        let record = Record { offset, value: Some(b"no schema"), ..Record::default() };
        fixture.append(&record).unwrap();
        fixture.writer.set_last_record(&record, leader_epoch);
    }
    fixture.writer.record_gap(0, "a gap".to_owned());
    fixture.commit();
    fixture.restart();
    let progress = fixture.writer.progress().clone();
    let last = progress.last_record(0).unwrap();
    assert_eq!((last.offset, last.leader_epoch, last.epoch_start), (3, 4, 1));
    let history = &progress.history.partitions[&0];
    assert_eq!(history.bad_records.as_ref().unwrap().count, 3);
    assert_eq!(history.gaps.as_ref().unwrap().last_ms, Some(progress.history.since_ms));
    assert_eq!(Progress::parse("", &progress.to_bytes()).unwrap(), progress);

    let stale = fixture.table.properties["ottla.history"].clone();
    fixture.send(None, Some(b"no schema"));
    fixture.commit();
    fixture.table.properties.insert("ottla.history".to_owned(), stale);
    assert_eq!(fixture.table.progress().unwrap().last_record(0), None);
}

#[test]
fn totals_are_counted_from_the_files_if_the_last_snapshot_has_none() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Upsert);
    for _ in 0..3 {
        fixture.send(Some("key"), Some(b"v"));
        fixture.commit();
        let summary = &mut fixture.table.snapshots.last_mut().unwrap().summary;
        summary.retain(|name, _| !name.ends_with("-deletes") && name != "total-files-size");
    }
    fixture.send(Some("key"), Some(b"v"));
    fixture.commit();
    assert_eq!(fixture.table.current_snapshot().unwrap().summary["total-position-deletes"], "3");
    assert_eq!(fixture.rows().len(), 1);
}

#[test]
fn only_an_offset_without_a_history_may_end_before_markers() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Append);
    fixture.send(None, Some(b"v"));
    fixture.commit();
    assert!(!fixture.writer.progress().may_end_before_markers(0));
    fixture.table.properties.remove("ottla.history");
    fixture.restart();
    assert!(fixture.writer.progress().may_end_before_markers(0));
    fixture.writer.skip_to(0, 2);
    fixture.commit();
    fixture.restart();
    assert!(!fixture.writer.progress().may_end_before_markers(0));
}

#[test]
fn counts_of_bad_records_and_gaps_survive_a_recreated_topic() {
    let mut fixture = Fixture::new(Mode::Schema, WriteMode::Append);
    for partition in [0, 3] {
        let record = Record { partition, value: Some(b"no schema"), ..Record::default() };
        fixture.append(&record).unwrap();
        fixture.writer.set_last_record(&record, 1);
    }
    fixture.writer.record_gap(3, "a gap".to_owned());
    fixture.commit();
    fixture.source.topic_id = "second".to_owned();
    fixture.restart();
    assert_eq!(fixture.writer.progress().last_record(0), None);
    fixture.send(None, Some(b"no schema"));
    fixture.commit();
    let history = fixture.table.progress().unwrap().history;
    assert_eq!(history.partitions.len(), 1);
    assert_eq!(history.partitions[&0].bad_records.as_ref().unwrap().count, 3);
    assert_eq!(history.partitions[&0].gaps.as_ref().unwrap().count, 1);
}
