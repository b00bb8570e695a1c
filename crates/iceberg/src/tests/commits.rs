//! Tests how commits are applied and how offsets are recovered.

use serde_json::json;

use super::bench::{Bench, longs};
use crate::metadata::{Commit, Update};
use crate::{Error, Mode, Progress, Record, Refusal, TableMetadata, WriteMode, Writer};

fn bench_with(values: &[&str]) -> Bench {
    let mut bench = Bench::new(Mode::Raw, WriteMode::Append);
    for value in values {
        bench.send_parts(&[value.as_bytes()]);
        bench.commit();
    }
    bench
}

fn updates(updates: serde_json::Value) -> Commit {
    serde_json::from_value(json!({"requirements": [], "updates": updates})).unwrap()
}

fn move_main(bench: &mut Bench, id: i64) {
    let update = json!({"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": id});
    bench.apply(&updates(json!([update]))).unwrap();
}

#[test]
fn commit_has_the_members_of_the_rest_catalog() {
    let mut bench = Bench::new(Mode::Schema, WriteMode::Append);
    let prefix = bench.avro(&[("n", json!("int"))]);
    bench.send_parts(&[&prefix, &longs(&[1])]);
    let commit = json!(bench.plan().unwrap().unwrap());
    let requirements = json!([
        {"type": "assert-table-uuid", "uuid": bench.table.table_uuid},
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
    let mut bench = bench_with(&["a"]);
    bench.send_parts(&[b"b"]);
    let late = bench.plan().unwrap().unwrap();
    let repeated = bench.plan().unwrap().unwrap();
    bench.apply(&late).unwrap();
    assert!(matches!(bench.apply(&repeated), Err(Refusal::Conflict(_))));
    assert_eq!(bench.plan(), Ok(None));
    assert_eq!(bench.values(), json!([{"value": "a"}, {"value": "b"}]));
}

#[test]
fn writer_whose_records_another_has_committed_is_overtaken() {
    let mut bench = bench_with(&["a"]);
    let other = Writer::open(bench.store.clone(), &bench.table, bench.source.clone(), 99).unwrap();
    bench.send_parts(&[b"b"]);
    bench.plan().unwrap();
    let first = std::mem::replace(&mut bench.writer, other);
    bench.send_parts(&[b"b"]);
    bench.commit();
    bench.writer = first;
    assert!(matches!(bench.plan(), Err(Error::Overtaken(_))));
}

#[test]
fn offsets_survive_external_snapshots_and_snapshot_expiration() {
    let mut bench = bench_with(&["a", "b"]);
    let ours: Vec<_> = bench.table.snapshots.iter().map(|snapshot| snapshot.snapshot_id).collect();
    let list = &bench.table.current_snapshot().unwrap().manifest_list;
    let foreign = json!({"snapshot-id": 5, "parent-snapshot-id": ours[1], "sequence-number": 3, "timestamp-ms": 1,
        "manifest-list": list, "summary": {"operation": "replace"}});
    bench.apply(&updates(json!([{"action": "add-snapshot", "snapshot": foreign}]))).unwrap();
    move_main(&mut bench, 5);
    bench.restart();
    assert_eq!(bench.writer.next_offset(0), Some(2));
    bench
        .apply(&Commit {
            updates: vec![Update::RemoveSnapshots { snapshot_ids: ours }],
            ..Commit::default()
        })
        .unwrap();
    bench.restart();
    assert_eq!(bench.writer.next_offset(0), Some(2));
    bench.append(&Record { offset: 1, value: Some(b"again"), ..Record::default() }).unwrap();
    assert!(!bench.writer.has_pending());
}

#[test]
fn table_that_is_rolled_back_is_filled_again() {
    let mut bench = bench_with(&["a", "b"]);
    let first = bench.table.snapshots[0].snapshot_id;
    move_main(&mut bench, first);
    bench.send_parts(&[b"c"]);
    assert!(matches!(bench.plan(), Err(Error::Overtaken(_))));
    bench.restart();
    assert_eq!(bench.writer.next_offset(0), Some(1));
}

#[test]
fn recreated_topic_is_read_from_its_beginning() {
    let mut bench = bench_with(&["a", "b"]);
    bench.source.topic_id = "second".to_owned();
    bench.restart();
    assert_eq!(bench.writer.next_offset(0), None);
    bench.send_parts(&[b"c"]);
    bench.commit();
    let progress = Progress::of(&bench.table).unwrap();
    assert_eq!((progress.topic_id.as_str(), progress.next_offsets[&0]), ("second", 1));
    assert_eq!(bench.rows().len(), 3);
}

#[test]
fn members_and_columns_of_other_programs_are_kept() {
    let mut bench = bench_with(&[]);
    let mut table = json!(bench.table);
    table["statistics"] = json!([{"snapshot-id": 1, "statistics-path": "s", "file-size-in-bytes": 9,
        "file-footer-size-in-bytes": 8, "blob-metadata": []}]);
    table["last-column-id"] = json!(12);
    table["schemas"][0]["identifier-field-ids"] = json!([3]);
    table["schemas"][0]["fields"].as_array_mut().unwrap().extend([
        json!({"id": 11, "name": "id", "required": false, "type": "uuid", "doc": "theirs"}),
        json!({"id": 12, "name": "hash", "required": false, "type": "fixed[4]"}),
    ]);
    bench.table = TableMetadata::parse("", table.to_string().as_bytes()).unwrap();
    bench.source.mode = Mode::Schema;
    bench.restart();
    bench.send_parts(&[b"bad"]);
    bench.commit();
    let after = json!(bench.table);
    assert_eq!(after["statistics"], table["statistics"]);
    assert_eq!(after["schemas"][1]["identifier-field-ids"], json!([3]));
    assert_eq!(after["schemas"][1]["fields"][2], table["schemas"][0]["fields"][2]);
    assert_eq!((bench.rows().len(), bench.table.last_column_id), (1, 15));
}

#[test]
fn metadata_files_beyond_the_bound_of_their_log_are_deleted() {
    let mut bench = bench_with(&[]);
    let bound = json!({"write.metadata.previous-versions-max": "3"});
    for _ in 0..10 {
        bench.apply(&updates(json!([{"action": "set-properties", "updates": bound}]))).unwrap();
    }
    assert_eq!((bench.table.metadata_log.len(), bench.store.files.lock().unwrap().len()), (3, 4));
}
