//! Tests file compaction, snapshot expiration and orphan file cleanup.

use ottla_java::calendar::DAY_MS;
use serde_json::json;

use super::bench::{Bench, LOCATION, run};
use crate::manifest;
use crate::upkeep::Limits;
use crate::{Files as _, Mode, Progress, WriteMode};

fn commit_each(bench: &mut Bench, count: usize) {
    for _ in 0..count {
        bench.send_parts(&[b"value"]);
        bench.commit();
    }
}

fn change(bench: &mut Bench, update: serde_json::Value) {
    let commit = json!({"requirements": [], "updates": [update]});
    bench.apply(&serde_json::from_value(commit).unwrap()).unwrap();
}

#[test]
fn merges_leave_few_files_with_the_same_rows_and_offsets() {
    let mut bench = Bench::new(Mode::Raw, WriteMode::Append);
    commit_each(&mut bench, 7);
    bench.merge(&Limits::default());
    assert_eq!(bench.table.snapshots.len(), 7);
    commit_each(&mut bench, 13);
    let rows = bench.rows();
    let progress = Progress::of(&bench.table);
    let manifests = |bench: &Bench| {
        run(manifest::read_list(&*bench.store, bench.table.current_snapshot().unwrap())).unwrap()
    };
    bench.merge(&Limits { file_bytes: 1, ..Limits::default() });
    assert_eq!((bench.live().len(), manifests(&bench).len()), (20, 1));
    bench.merge(&Limits::default());
    assert_eq!((bench.live().len(), bench.rows()), (1, rows));

    let summary = &bench.table.current_snapshot().unwrap().summary;
    assert!(progress.unwrap().summary().iter().all(|(name, value)| summary[name] == *value));
    let entries = run(manifest::read_entries(&*bench.store, &manifests(&bench)[0])).unwrap();
    let offsets = (&entries[0].file.lower_bounds[&3][..], &entries[0].file.upper_bounds[&3][..]);
    assert_eq!(offsets, (&0_i64.to_le_bytes()[..], &19_i64.to_le_bytes()[..]));
}

#[test]
fn snapshots_stay_for_their_age_after_they_are_replaced_and_while_they_are_tagged() {
    let mut bench = Bench::new(Mode::Raw, WriteMode::Append);
    let limits = Limits::default();
    commit_each(&mut bench, 10);
    let tagged = bench.table.snapshots[1].snapshot_id;
    change(
        &mut bench,
        json!({"action": "set-snapshot-ref", "ref-name": "t", "type": "tag", "snapshot-id": tagged}),
    );
    bench.now_ms += DAY_MS;
    bench.merge(&limits);
    let data_files = |bench: &Bench| {
        bench.store.files.lock().unwrap().keys().filter(|key| key.contains("/data/")).count()
    };
    bench.expire(&limits);
    assert_eq!((bench.table.snapshots.len(), data_files(&bench)), (3, 11));
    bench.now_ms += DAY_MS;
    change(&mut bench, json!({"action": "set-properties", "updates": {"gc.enabled": "false"}}));
    bench.expire(&limits);
    assert_eq!(bench.table.snapshots.len(), 3);
    change(&mut bench, json!({"action": "remove-properties", "removals": ["gc.enabled"]}));
    bench.expire(&limits);
    assert_eq!((bench.table.snapshots.len(), data_files(&bench)), (2, 3));
    assert_eq!((bench.orphans(0), bench.rows().len()), (Vec::new(), 10));
}

#[test]
fn orphans_are_old_files_of_commits_that_were_never_taken() {
    let mut bench = Bench::new(Mode::Raw, WriteMode::Append);
    commit_each(&mut bench, 2);
    for name in ["metadata/version-hint.text", "notes.txt"] {
        run(bench.store.write(&format!("{LOCATION}/{name}"), "".into())).unwrap();
    }
    let before = bench.store.files.lock().unwrap().clone();
    bench.send_parts(&[b"lost"]);
    bench.plan().unwrap();
    assert!(bench.orphans(bench.now_ms - 2 * DAY_MS).is_empty());
    let orphans = bench.orphans(bench.now_ms - 4 * DAY_MS);
    bench.delete(&orphans);
    assert_eq!((orphans.len(), &*bench.store.files.lock().unwrap()), (3, &before));
}
