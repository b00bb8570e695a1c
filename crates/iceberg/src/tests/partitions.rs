//! Tests partitioned tables. The fixture's reader checks that each row is in a file belonging to
//! its partition.

use std::collections::BTreeSet;

use serde_json::json;

use super::fixture::{Fixture, longs, text};
use crate::maintenance::MaintenanceLimits;
use crate::manifest::DATA;
use crate::partitioning::PartitionValue;
use crate::{Mode, Record, WriteMode};

const HOUR_MS: i64 = 60 * 60 * 1000;

/// Returns the spec ID and partition value of each data file, sorted.
fn data_files(fixture: &Fixture) -> Vec<(i64, PartitionValue)> {
    let mut files: Vec<_> = fixture
        .live()
        .into_iter()
        .map(|live| live.file)
        .filter(|file| file.content == DATA)
        .map(|file| (file.partition.spec_id, file.partition.value))
        .collect();
    files.sort();
    files
}

#[test]
fn rows_are_partitioned_by_the_hour_or_day_of_their_timestamp() {
    for (setting, expected) in [("hour", &[0, 1, 25][..]), ("day", &[0, 1])] {
        let mut fixture = Fixture::new(Mode::Raw, WriteMode::Append);
        fixture.partition_by(setting);
        for (offset, timestamp_ms) in (0..).zip([0, HOUR_MS, HOUR_MS - 1, 25 * HOUR_MS, -1]) {
            let record = Record { offset, timestamp_ms, value: Some(b"v"), ..Record::default() };
            fixture.append(&record).unwrap();
        }
        fixture.commit();
        let values = expected.iter().map(|value| PartitionValue::Integer(*value));
        let files: Vec<_> =
            [PartitionValue::Null].into_iter().chain(values).map(|one| (1, one)).collect();
        assert_eq!(data_files(&fixture), files);
        assert_eq!(fixture.rows().len(), 5);
        let name = format!("kafka.timestamp.{setting}");
        let field = json!({"source-id": 4, "field-id": 1000, "name": name, "transform": setting});
        assert_eq!(fixture.table.partition_specs[1].fields, [field]);
        assert_eq!(fixture.table.default_spec_id(), 1);
    }
}

#[test]
fn upsert_moves_a_row_between_partitions_and_merging_keeps_them_apart() {
    let mut fixture = Fixture::new(Mode::Schema, WriteMode::Upsert);
    let prefix = fixture.avro(&[("region", json!("string")), ("n", json!("int"))]);
    let send = |fixture: &mut Fixture, key: &str, region: &str, number: i64| {
        fixture.send(Some(key), Some(&[&prefix[..], &text(region), &longs(&[number])].concat()));
    };
    send(&mut fixture, "moves", "before partitioning", 0);
    fixture.commit();
    fixture.partition_by("identity(region)");
    for number in 1..=20 {
        send(&mut fixture, "moves", ["east", "west"][number as usize % 2], number);
        send(&mut fixture, &format!("east {number}"), "east", number);
        send(&mut fixture, &format!("west {number}"), "west", number);
        fixture.commit();
    }
    let rows = fixture.rows();
    assert_eq!(rows.len(), 41);
    fixture.merge(&MaintenanceLimits::default());
    assert_eq!(fixture.rows(), rows);
    let region = |name: &str| (1, PartitionValue::String(name.to_owned()));
    assert_eq!(data_files(&fixture), [region("east"), region("west")]);
    assert_eq!(fixture.live().len(), 2, "no deletes are left");
}

#[test]
fn rows_that_cannot_be_partitioned_are_kept_without_a_partition() {
    let mut fixture = Fixture::new(Mode::Schema, WriteMode::Append);
    fixture.partition_by("identity(region)");
    let without_column = fixture.avro(&[("n", json!("int"))]);
    fixture.send_parts(&[&without_column, &longs(&[1])]);
    fixture.commit();
    assert_eq!(
        fixture.writer.partitioning_error().unwrap().to_string(),
        "the table has no column region"
    );

    let with_column = fixture.avro(&[("region", json!("string"))]);
    fixture.send_parts(&[&with_column, &text("east")]);
    fixture.send_parts(&[&with_column, &text(&"long".repeat(100))]);
    fixture.commit();
    assert_eq!(fixture.writer.partitioning_error(), None);
    let east = (1, PartitionValue::String("east".to_owned()));
    assert_eq!(data_files(&fixture), [(0, PartitionValue::Null), (0, PartitionValue::Null), east]);

    fixture.partition_by("day(region)");
    fixture.send_parts(&[&with_column, &text("east")]);
    fixture.commit();
    assert!(
        fixture
            .writer
            .partitioning_error()
            .unwrap()
            .to_string()
            .contains("not supported by day(region)")
    );
    assert_eq!(fixture.rows().len(), 4);
}

#[test]
fn more_partitions_than_open_files_keep_their_rows() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Upsert);
    fixture.partition_by("identity(kafka.offset)");
    for number in 0..270 {
        fixture.send(Some(&(number % 260).to_string()), Some(b"v"));
    }
    fixture.commit();
    let offset = |row: &serde_json::Value| row["kafka"]["offset"].as_i64().unwrap();
    assert_eq!(fixture.rows().iter().map(offset).collect::<BTreeSet<_>>(), (10..270).collect());
}

#[test]
fn turning_partitioning_off_restores_the_default_spec_without_fields() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Append);
    for (setting, default_spec_id) in [("day", 1), ("none", 0), ("day", 1)] {
        fixture.partition_by(setting);
        fixture.send(None, Some(b"v"));
        fixture.commit();
        assert_eq!(fixture.table.default_spec_id(), default_spec_id, "{setting}");
    }
    assert_eq!(fixture.table.partition_specs.len(), 2);
}
