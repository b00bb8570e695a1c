//! Tests file compaction, snapshot expiration and orphan file cleanup.

use ottla_java::calendar::DAY_MS;
use serde_json::json;

use super::fixture::{Fixture, LOCATION, run};
use crate::maintenance::MaintenanceLimits;
use crate::manifest;
use crate::{FileIo as _, Mode, WriteMode};

fn commit_each(fixture: &mut Fixture, count: usize) {
    for _ in 0..count {
        fixture.send_parts(&[b"value"]);
        fixture.commit();
    }
}

fn change(fixture: &mut Fixture, update: serde_json::Value) {
    let commit = json!({"requirements": [], "updates": [update]});
    fixture.apply(&serde_json::from_value(commit).unwrap()).unwrap();
}

#[test]
fn merges_leave_few_files_with_the_same_rows_and_offsets() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Append);
    commit_each(&mut fixture, 7);
    fixture.merge(&MaintenanceLimits::default());
    assert_eq!(fixture.table.snapshots.len(), 7);
    commit_each(&mut fixture, 13);
    let rows = fixture.rows();
    let progress = fixture.table.progress();
    let manifests = |fixture: &Fixture| {
        run(manifest::read_list(&*fixture.store, fixture.table.current_snapshot().unwrap()))
            .unwrap()
    };
    fixture.merge(&MaintenanceLimits { file_bytes: 1, ..MaintenanceLimits::default() });
    assert_eq!((fixture.live().len(), manifests(&fixture).len()), (20, 1));
    fixture.merge(&MaintenanceLimits::default());
    assert_eq!((fixture.live().len(), fixture.rows()), (1, rows));

    let summary = &fixture.table.current_snapshot().unwrap().summary;
    let expected = crate::progress::summary(&progress.unwrap());
    assert!(expected.iter().all(|(name, value)| summary[name] == *value));
    let entries = run(manifest::read_entries(&*fixture.store, &manifests(&fixture)[0])).unwrap();
    let offsets = (&entries[0].file.lower_bounds[&3][..], &entries[0].file.upper_bounds[&3][..]);
    assert_eq!(offsets, (&0_i64.to_le_bytes()[..], &19_i64.to_le_bytes()[..]));
}

#[test]
fn snapshots_stay_for_their_age_after_they_are_replaced_and_while_they_are_tagged() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Append);
    let limits = MaintenanceLimits::default();
    commit_each(&mut fixture, 10);
    let tagged = fixture.table.snapshots[1].snapshot_id;
    change(
        &mut fixture,
        json!({"action": "set-snapshot-ref", "ref-name": "t", "type": "tag", "snapshot-id": tagged}),
    );
    fixture.now_ms += DAY_MS;
    fixture.merge(&limits);
    let data_files = |fixture: &Fixture| {
        fixture.store.files.lock().unwrap().keys().filter(|key| key.contains("/data/")).count()
    };
    fixture.expire(&limits);
    assert_eq!((fixture.table.snapshots.len(), data_files(&fixture)), (3, 11));
    fixture.now_ms += DAY_MS;
    change(&mut fixture, json!({"action": "set-properties", "updates": {"gc.enabled": "false"}}));
    fixture.expire(&limits);
    assert_eq!(fixture.table.snapshots.len(), 3);
    change(&mut fixture, json!({"action": "remove-properties", "removals": ["gc.enabled"]}));
    fixture.expire(&limits);
    assert_eq!((fixture.table.snapshots.len(), data_files(&fixture)), (2, 3));
    assert_eq!((fixture.orphans(0), fixture.rows().len()), (Vec::new(), 10));
}

#[test]
fn orphans_are_old_files_of_unapplied_commits() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Append);
    commit_each(&mut fixture, 2);
    for name in ["metadata/version-hint.text", "notes.txt"] {
        run(fixture.store.write(&format!("{LOCATION}/{name}"), "".into())).unwrap();
    }
    let before = fixture.store.files.lock().unwrap().clone();
    fixture.send_parts(&[b"lost"]);
    fixture.plan().unwrap();
    assert!(fixture.orphans(fixture.now_ms - 2 * DAY_MS).is_empty());
    let orphans = fixture.orphans(fixture.now_ms - 4 * DAY_MS);
    fixture.delete(&orphans);
    assert_eq!((orphans.len(), &*fixture.store.files.lock().unwrap()), (3, &before));
}
