//! Tests how commits are applied and how offsets are recovered.

use serde_json::json;

use super::fixture::{Fixture, longs};
use crate::metadata::{Commit, Update};
use crate::{CommitError, Error, Mode, Record, TableMetadata, WriteMode, Writer};

fn fixture_with(values: &[&str]) -> Fixture {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Append);
    for value in values {
        fixture.send_parts(&[value.as_bytes()]);
        fixture.commit();
    }
    fixture
}

fn updates(updates: serde_json::Value) -> Commit {
    serde_json::from_value(json!({"requirements": [], "updates": updates})).unwrap()
}

fn move_main(fixture: &mut Fixture, id: i64) {
    let update = json!({"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": id});
    fixture.apply(&updates(json!([update]))).unwrap();
}

#[test]
fn commit_has_the_members_of_the_rest_catalog() {
    let mut fixture = Fixture::new(Mode::Schema, WriteMode::Append);
    let prefix = fixture.avro(&[("n", json!("int"))]);
    fixture.send_parts(&[&prefix, &longs(&[1])]);
    let commit = json!(fixture.plan().unwrap().unwrap());
    let requirements = json!([
        {"type": "assert-table-uuid", "uuid": fixture.table.table_uuid},
        {"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": null},
        {"type": "assert-current-schema-id", "current-schema-id": 0},
        {"type": "assert-last-assigned-field-id", "last-assigned-field-id": 9},
    ]);
    assert_eq!(commit["requirements"], requirements);
    let actions: Vec<_> =
        commit["updates"].as_array().unwrap().iter().map(|update| &update["action"]).collect();
    assert_eq!(
        actions,
        ["add-schema", "set-current-schema", "add-snapshot", "set-snapshot-ref", "set-properties"]
    );
    let added = json!({"id": 10, "name": "n", "required": false, "type": "int"});
    assert_eq!(commit["updates"][0]["schema"]["fields"][1], added);
    assert_eq!(commit["updates"][2]["snapshot"]["summary"]["ottla.next-offsets"], r#"{"0":1}"#);
}

#[test]
fn commit_that_arrives_after_its_retry_was_planned_is_applied_once() {
    let mut fixture = fixture_with(&["a"]);
    fixture.send_parts(&[b"b"]);
    let late = fixture.plan().unwrap().unwrap();
    let repeated = fixture.plan().unwrap().unwrap();
    fixture.apply(&late).unwrap();
    assert!(matches!(fixture.apply(&repeated), Err(CommitError::Conflict(_))));
    assert_eq!(fixture.plan(), Ok(None));
    assert_eq!(fixture.values(), json!([{"value": "a"}, {"value": "b"}]));
}

#[test]
fn writer_detects_a_concurrent_commit_of_its_records() {
    let mut fixture = fixture_with(&["a"]);
    let other =
        Writer::open(fixture.store.clone(), &fixture.table, fixture.source.clone(), 99).unwrap();
    fixture.send_parts(&[b"b"]);
    fixture.plan().unwrap();
    let first = std::mem::replace(&mut fixture.writer, other);
    fixture.send_parts(&[b"b"]);
    fixture.commit();
    fixture.writer = first;
    assert!(matches!(fixture.plan(), Err(Error::ConcurrentWrite(_))));
}

#[test]
fn offsets_survive_external_snapshots_and_snapshot_expiration() {
    let mut fixture = fixture_with(&["a", "b"]);
    let ours: Vec<_> =
        fixture.table.snapshots.iter().map(|snapshot| snapshot.snapshot_id).collect();
    let list = &fixture.table.current_snapshot().unwrap().manifest_list;
    let foreign = json!({"snapshot-id": 5, "parent-snapshot-id": ours[1], "sequence-number": 3, "timestamp-ms": 1,
        "manifest-list": list, "summary": {"operation": "replace"}});
    fixture.apply(&updates(json!([{"action": "add-snapshot", "snapshot": foreign}]))).unwrap();
    move_main(&mut fixture, 5);
    fixture.restart();
    assert_eq!(fixture.writer.next_offset(0), Some(2));
    fixture
        .apply(&Commit {
            updates: vec![Update::RemoveSnapshots { snapshot_ids: ours }],
            ..Commit::default()
        })
        .unwrap();
    fixture.restart();
    assert_eq!(fixture.writer.next_offset(0), Some(2));
    fixture.append(&Record { offset: 1, value: Some(b"again"), ..Record::default() }).unwrap();
    assert!(!fixture.writer.has_pending());
}

#[test]
fn table_that_is_rolled_back_is_filled_again() {
    let mut fixture = fixture_with(&["a", "b"]);
    let first = fixture.table.snapshots[0].snapshot_id;
    move_main(&mut fixture, first);
    fixture.send_parts(&[b"c"]);
    assert!(matches!(fixture.plan(), Err(Error::ConcurrentWrite(_))));
    fixture.restart();
    assert_eq!(fixture.writer.next_offset(0), Some(1));
}

#[test]
fn recreated_topic_is_read_from_its_beginning() {
    let mut fixture = fixture_with(&["a", "b"]);
    fixture.source.topic_id = "second".to_owned();
    fixture.restart();
    assert_eq!(fixture.writer.next_offset(0), None);
    fixture.send_parts(&[b"c"]);
    fixture.commit();
    let progress = fixture.table.progress().unwrap();
    assert_eq!((progress.topic_id.as_str(), progress.next_offsets[&0]), ("second", 1));
    assert_eq!(fixture.rows().len(), 3);
}

#[test]
fn members_and_columns_of_other_programs_are_kept() {
    let mut fixture = fixture_with(&[]);
    let mut table = json!(fixture.table);
    table["statistics"] = json!([{"snapshot-id": 1, "statistics-path": "s", "file-size-in-bytes": 9,
        "file-footer-size-in-bytes": 8, "blob-metadata": []}]);
    table["last-column-id"] = json!(12);
    table["schemas"][0]["identifier-field-ids"] = json!([3]);
    table["schemas"][0]["fields"].as_array_mut().unwrap().extend([
        json!({"id": 11, "name": "id", "required": false, "type": "uuid", "doc": "theirs"}),
        json!({"id": 12, "name": "hash", "required": false, "type": "fixed[4]"}),
    ]);
    fixture.table = TableMetadata::parse("", table.to_string().as_bytes()).unwrap();
    fixture.source.mode = Mode::Schema;
    fixture.restart();
    fixture.send_parts(&[b"bad"]);
    fixture.commit();
    let after = json!(fixture.table);
    assert_eq!(after["statistics"], table["statistics"]);
    assert_eq!(after["schemas"][1]["identifier-field-ids"], json!([3]));
    assert_eq!(after["schemas"][1]["fields"][2], table["schemas"][0]["fields"][2]);
    assert_eq!((fixture.rows().len(), fixture.table.last_column_id), (1, 15));
}

#[test]
fn metadata_files_beyond_the_bound_of_their_log_are_deleted() {
    let mut fixture = fixture_with(&[]);
    let bound = json!({"write.metadata.previous-versions-max": "3"});
    for _ in 0..10 {
        fixture.apply(&updates(json!([{"action": "set-properties", "updates": bound}]))).unwrap();
    }
    assert_eq!(
        (fixture.table.metadata_log.len(), fixture.store.files.lock().unwrap().len()),
        (3, 4)
    );
}
