//! Tests of the boundary between problems and warnings.

use super::*;
use crate::source::fixtures::{config, facts, names, types};

/// Returns the number of warnings, or `None` if the table is rejected.
fn warnings(facts: &TableFacts, settings: &[(&str, &str)], stage: Stage) -> Option<usize> {
    let checked = table(facts, &types(), &config(settings).unwrap(), stage);
    checked.ok().map(|(_, warnings)| warnings.len())
}

#[test]
fn a_partial_key_is_rejected_unless_it_is_unique() {
    for mut facts in [
        TableFacts { generated: names("b"), ..facts("a:int4", "a b") },
        TableFacts { unpublished: names("b"), ..facts("a:int4 b:int4", "a b") },
        facts("a:int4 b:pg_lsn", "a b"),
    ] {
        assert_eq!(warnings(&facts, &[], Stage::Streaming), None);
        assert_eq!(warnings(&facts, &[(KEY_SETTING, ".*:a,b")], Stage::Streaming), None);
        let settings = [(KEY_SETTING, "public.t:a"), ("column.exclude.list", "public.t.b")];
        assert_eq!(warnings(&facts, &settings, Stage::Streaming), Some(0));
        facts.unique_keys.push(names("a"));
        assert_eq!(warnings(&facts, &[], Stage::Streaming), Some(2));
    }
}

#[test]
fn a_key_outside_the_replica_identity_is_reported_if_deletes_need_it() {
    let mut facts = facts("id:int4 code:text note:text", "id");
    facts.leaves[0].identity = ReplicaIdentity::Columns(names("code"));
    assert_eq!(warnings(&facts, &[], Stage::Snapshot), Some(1));
    for (setting, count) in [
        ((KEY_SETTING, "public.t:code"), 0),
        ((KEY_SETTING, "public.t:note"), 1),
        (("skipped.operations", "d"), 0),
        (("snapshot.mode", "INITIAL_ONLY"), 0),
        (("replica.identity.autoset.values", "public.t:FULL"), 0),
    ] {
        assert_eq!(warnings(&facts, &[setting], Stage::Snapshot), Some(count), "{setting:?}");
    }
    facts.omits_deletes = true;
    assert_eq!(warnings(&facts, &[], Stage::Snapshot), Some(1));
    facts.omits_updates = true;
    assert_eq!(warnings(&facts, &[], Stage::Snapshot), Some(0));
}

#[test]
fn missing_access_rejects_only_snapshots() {
    let no_data = [("snapshot.mode", "no_data")];
    for facts in [
        TableFacts { hides_rows: true, ..facts("id:int4", "id") },
        TableFacts { unreadable: names("id"), ..facts("id:int4", "id") },
    ] {
        assert_eq!(warnings(&facts, &[], Stage::Snapshot), None);
        assert_eq!(warnings(&facts, &no_data, Stage::Chunk), None);
        assert_eq!(warnings(&facts, &no_data, Stage::Snapshot), Some(0));
        assert!(warnings(&facts, &[], Stage::Restart).is_some());
    }
}

#[test]
fn rounded_and_nullable_keys_are_reported() {
    let double = [("decimal.handling.mode", "double")];
    assert_eq!(warnings(&facts("id:numeric", "id"), &[], Stage::Snapshot), Some(0));
    assert_eq!(warnings(&facts("id:numeric", "id"), &double, Stage::Snapshot), Some(1));
    assert_eq!(warnings(&facts("id:int4?", "id"), &[], Stage::Snapshot), Some(1));
}

#[test]
fn uncaptured_children_are_reported() {
    let children = vec![("public".to_owned(), "t_2026".to_owned())];
    let facts = TableFacts { children, ..facts("id:int4", "id") };
    assert_eq!(warnings(&facts, &[], Stage::Snapshot), Some(0));
    assert_eq!(warnings(&facts, &[(TABLES_SETTING, "public.t")], Stage::Snapshot), Some(1));
}
