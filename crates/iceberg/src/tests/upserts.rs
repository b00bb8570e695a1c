//! Tests replacing and deleting rows by key.

use ottla_registry::schema::SchemaType;
use serde_json::json;

use super::fixture::{Fixture, longs, record, text};
use crate::maintenance::MaintenanceLimits;
use crate::{Error, Mode, Record, WriteMode, Writer};

#[test]
fn last_record_of_a_key_is_its_row_within_and_across_commits() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Upsert);
    let send = |fixture: &mut Fixture, changes: &[(Option<&str>, Option<&str>)]| {
        changes.iter().for_each(|(key, value)| fixture.send(*key, value.map(str::as_bytes)));
        fixture.commit();
        fixture
            .rows()
            .iter()
            .map(|row| row["value"].as_str().unwrap())
            .collect::<Vec<_>>()
            .join(" ")
    };
    let a = Some("a");
    let b = Some("b");
    let c = Some("c");
    assert_eq!(send(&mut fixture, &[(a, None)]), "");
    let changes = [
        (a, Some("a1")),
        (b, Some("b1")),
        (a, Some("a2")),
        (c, Some("c1")),
        (c, None),
        (None, Some("x")),
    ];
    assert_eq!(send(&mut fixture, &changes), "b1 a2 x");
    assert_eq!(send(&mut fixture, &[(b, None), (b, Some("b2")), (None, Some("y"))]), "a2 x b2 y");
    fixture.restart();
    assert_eq!(send(&mut fixture, &[(a, None)]), "x b2 y");
    fixture.merge(&MaintenanceLimits::default());
    assert_eq!(fixture.live().iter().map(|live| live.file.rows).sum::<i64>(), 3);
    assert_eq!(send(&mut fixture, &[(b, Some("b3"))]), "x y b3");
}

#[test]
fn changes_of_debezium_are_applied_and_others_are_kept_as_bad() {
    let mut fixture = Fixture::new(Mode::Schema, WriteMode::Debezium);
    let row = json!(["null", record("Value", &[("n", json!("int"))])]);
    let prefix = fixture.avro(&[
        ("before", row),
        ("after", json!(["null", "Value"])),
        ("op", json!("string")),
    ]);
    let changes = [
        (Some("1"), &[0, 1, 10][..], "r"),
        (Some("2"), &[0, 1, 20], "c"),
        (Some("1"), &[1, 10, 1, 11], "u"),
        (Some("2"), &[1, 20, 0], "d"),
        (None, &[1, 30, 0], "d"),
        (None, &[0, 0], "m"),
    ];
    for (key, rows, operation) in changes {
        fixture.send(key, Some(&[&prefix[..], &longs(rows), &text(operation)].concat()));
        fixture.commit();
    }
    let rows = fixture.values();
    assert_eq!((&rows[0], rows.as_array().unwrap().len()), (&json!({"n": 11}), 3));
    assert_eq!(rows[1]["kafka_error"]["reason"], "a deletion without a key names no row");
    assert_eq!(
        rows[2]["kafka_error"]["reason"],
        "schema 1: operation m has no row, and is not applied"
    );

    fixture.source.mode = Mode::Raw;
    let raw = Writer::open(fixture.store.clone(), &fixture.table, fixture.source.clone(), 99);
    assert!(matches!(raw, Err(Error::Unsupported(_))));
}

#[test]
fn truncation_deletes_earlier_rows_unless_the_topic_has_several_tables() {
    let mut fixture = Fixture::new(Mode::Schema, WriteMode::Debezium);
    let prefix = fixture.avro(&[
        ("after", json!(["null", record("Value", &[("n", json!("int"))])])),
        ("source", record("Source", &[("table", json!("string"))])),
        ("op", json!("string")),
    ]);
    // Each event has a partition, a timestamp, a table, and a row unless it is a truncation.
    let send = |fixture: &mut Fixture, events: &[(i32, i64, &str, Option<i64>)]| {
        for &(partition, timestamp_ms, table, row) in events {
            let (after, operation) = row.map_or((vec![0], "t"), |number| (vec![1, number], "c"));
            let value = [&prefix[..], &longs(&after), &text(table), &text(operation)].concat();
            let key = row.map(i64::to_be_bytes);
            let record = Record {
                partition,
                offset: fixture.writer.next_offset(partition).unwrap_or_default(),
                timestamp_ms,
                key: key.as_ref().map(|key| &key[..]),
                value: Some(&value),
                headers: Vec::new(),
            };
            fixture.append(&record).unwrap();
        }
        fixture.commit();
        fixture.restart();
        let mut numbers = Vec::from_iter(fixture.rows().iter().filter_map(|row| row["n"].as_i64()));
        numbers.sort_unstable();
        numbers
    };
    send(&mut fixture, &[(0, 10, "a", Some(1)), (1, 10, "a", Some(2))]);
    send(&mut fixture, &[(1, 11, "a", Some(2)), (1, 21, "a", Some(3))]);
    let events = [(0, 20, "a", Some(4)), (0, 20, "a", None), (0, 20, "a", Some(5))];
    assert_eq!(send(&mut fixture, &events), [3, 5]);
    assert_eq!(send(&mut fixture, &[(2, 19, "a", Some(6)), (2, 22, "a", Some(7))]), [3, 5, 7]);
    fixture.merge(&MaintenanceLimits::default());
    assert_eq!(send(&mut fixture, &[(0, 30, "a", None)]), [0; 0]);
    assert_eq!(fixture.rows().len(), 0);
    send(&mut fixture, &[(0, 40, "b", Some(8))]);
    assert_eq!(send(&mut fixture, &[(0, 50, "a", None)]), [8]);
    assert_eq!(fixture.rows().len(), 1);
}

/// Returns whether a key replaces the row of a key with another schema.
fn is_same_key(format: SchemaType, keys: [(&str, &[u8]); 2]) -> bool {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Upsert);
    for (offset, (schema, data)) in (0..).zip(keys) {
        let key = [&fixture.register(format, schema), data].concat();
        if offset > 0 {
            fixture.set_key_schemas();
        }
        let record = Record { offset, key: Some(&key), value: Some(b"v"), ..Record::default() };
        fixture.append(&record).unwrap();
        fixture.commit();
    }
    fixture.rows().len() == 1
}

#[test]
fn avro_keys_are_compared_by_their_content() {
    let int = || json!("int");
    let optional = || json!(["null", "long"]);
    let date = json!({"type": "int", "logicalType": "date"});
    let old = record("Key", &[("a", int()), ("b", int())]).to_string();
    let cases = [
        (record("Key", &[("a", json!("long")), ("b", int())]), &[7, 8][..], true),
        (record("Key", &[("b", int()), ("a", int())]), &[8, 7], true),
        (record("Key", &[("b", int()), ("a", int())]), &[7, 8], false),
        (record("Key", &[("a", optional()), ("b", int())]), &[1, 7, 8], true),
        (record("Key", &[("a", int()), ("b", int()), ("c", optional())]), &[7, 8, 0], true),
        (record("Key", &[("a", int()), ("b", int()), ("c", optional())]), &[7, 8, 1, 0], false),
        (record("Key", &[("a", date), ("b", int())]), &[7, 8], false),
        (record("Other", &[("a", int()), ("b", int())]), &[7, 8], false),
    ];
    for (new, data, expected) in cases {
        let keys = [(&*old, &*longs(&[7, 8])), (&*new.to_string(), &*longs(data))];
        assert_eq!(is_same_key(SchemaType::Avro, keys), expected, "{new} with {data:?}");
    }
}

#[test]
fn json_and_protobuf_keys_are_compared_without_their_schema_id() {
    for (data, expected) in [(b"7", true), (b"8", false)] {
        let keys = [(r#"{"type":"integer"}"#, &b"7"[..]), (r#"{"type":"number"}"#, data)];
        assert_eq!(is_same_key(SchemaType::Json, keys), expected);
    }
    let old = r#"syntax = "proto3"; message Key { int32 id = 1; }"#;
    for (new, expected) in [(old.replace("32", "64"), true), (old.replace("Key", "Other"), false)] {
        let keys = [(old, &[0, 8, 7][..]), (&*new, &[0, 8, 7])];
        assert_eq!(is_same_key(SchemaType::Protobuf, keys), expected);
    }
}

#[test]
fn the_delete_of_a_renamed_protobuf_key_spares_the_row_of_the_current_key() {
    for (field, data, reason) in [
        ("k = 1", [0, 8, 7], "renamed"),
        ("k = 1", [0, 8, 8], "redefined"),
        ("k = 2", [0, 16, 7], "renamed"),
    ] {
        let mut fixture = Fixture::new(Mode::Raw, WriteMode::Upsert);
        let [old, new] = [("id = 1", [0, 8, 7]), (field, data)].map(|(field, data)| {
            let schema = format!(r#"syntax = "proto3"; message Key {{ int32 {field}; }}"#);
            [&fixture.register(SchemaType::Protobuf, &schema), &data[..]].concat()
        });
        fixture.set_key_schemas();
        let row = |offset, key| Record { offset, key, value: Some(b"v"), ..Record::default() };
        let headers = vec![(&b"__ottla.former.key"[..], Some(reason.as_bytes()))];
        let delete = Record { value: None, headers, ..row(2, Some(&old[..])) };
        for record in [row(0, Some(&old[..])), row(1, Some(&new[..])), delete] {
            fixture.append(&record).unwrap();
        }
        fixture.commit();
        assert_eq!(fixture.rows().len(), 1, "{field}, {reason}");
    }
}
