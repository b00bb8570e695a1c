//! Tests partitioned tables. The fixture's reader checks that each row is in a file of its
//! partition.

use std::collections::BTreeSet;

use serde_json::json;

use super::bench::{Bench, longs, text};
use crate::manifest::DATA;
use crate::partitioning::PartitionValue;
use crate::upkeep::Limits;
use crate::{Mode, Record, WriteMode};

const HOUR_MS: i64 = 60 * 60 * 1000;

/// Returns the spec ID and partition value of each data file, sorted.
fn data_files(bench: &Bench) -> Vec<(i64, PartitionValue)> {
    let mut files: Vec<_> = bench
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
        let mut bench = Bench::new(Mode::Raw, WriteMode::Append);
        bench.partition_by(setting);
        for (offset, timestamp_ms) in (0..).zip([0, HOUR_MS, HOUR_MS - 1, 25 * HOUR_MS, -1]) {
            let record = Record { offset, timestamp_ms, value: Some(b"v"), ..Record::default() };
            bench.append(&record).unwrap();
        }
        bench.commit();
        let values = expected.iter().map(|value| PartitionValue::Integer(*value));
        let files: Vec<_> =
            [PartitionValue::Null].into_iter().chain(values).map(|one| (1, one)).collect();
        assert_eq!(data_files(&bench), files);
        assert_eq!(bench.rows().len(), 5);
        let name = format!("kafka.timestamp.{setting}");
        let field = json!({"source-id": 4, "field-id": 1000, "name": name, "transform": setting});
        assert_eq!(bench.table.partition_specs[1].fields, [field]);
        assert_eq!(bench.table.default_spec_id(), 1);
    }
}

#[test]
fn upsert_moves_a_row_between_partitions_and_merging_keeps_them_apart() {
    let mut bench = Bench::new(Mode::Schema, WriteMode::Upsert);
    let prefix = bench.avro(&[("region", json!("string")), ("n", json!("int"))]);
    let send = |bench: &mut Bench, key: &str, region: &str, number: i64| {
        bench.send(Some(key), Some(&[&prefix[..], &text(region), &longs(&[number])].concat()));
    };
    send(&mut bench, "moves", "before partitioning", 0);
    bench.commit();
    bench.partition_by("identity(region)");
    for number in 1..=20 {
        send(&mut bench, "moves", ["east", "west"][number as usize % 2], number);
        send(&mut bench, &format!("east {number}"), "east", number);
        send(&mut bench, &format!("west {number}"), "west", number);
        bench.commit();
    }
    let rows = bench.rows();
    assert_eq!(rows.len(), 41);
    bench.merge(&Limits::default());
    assert_eq!(bench.rows(), rows);
    let region = |name: &str| (1, PartitionValue::String(name.to_owned()));
    assert_eq!(data_files(&bench), [region("east"), region("west")]);
    assert_eq!(bench.live().len(), 2, "no deletes are left");
}

#[test]
fn rows_that_cannot_be_partitioned_are_kept_without_a_partition() {
    let mut bench = Bench::new(Mode::Schema, WriteMode::Append);
    bench.partition_by("identity(region)");
    let without_column = bench.avro(&[("n", json!("int"))]);
    bench.send_parts(&[&without_column, &longs(&[1])]);
    bench.commit();
    assert_eq!(bench.writer.partitioning_error(), Some("the table has no column region"));

    let with_column = bench.avro(&[("region", json!("string"))]);
    bench.send_parts(&[&with_column, &text("east")]);
    bench.send_parts(&[&with_column, &text(&"long".repeat(100))]);
    bench.commit();
    assert_eq!(bench.writer.partitioning_error(), None);
    let east = (1, PartitionValue::String("east".to_owned()));
    assert_eq!(data_files(&bench), [(0, PartitionValue::Null), (0, PartitionValue::Null), east]);

    bench.partition_by("day(region)");
    bench.send_parts(&[&with_column, &text("east")]);
    bench.commit();
    assert!(bench.writer.partitioning_error().unwrap().contains("not supported by day(region)"));
    assert_eq!(bench.rows().len(), 4);
}

#[test]
fn more_partitions_than_open_files_keep_their_rows() {
    let mut bench = Bench::new(Mode::Raw, WriteMode::Upsert);
    bench.partition_by("identity(kafka.offset)");
    for number in 0..270 {
        bench.send(Some(&(number % 260).to_string()), Some(b"v"));
    }
    bench.commit();
    let offset = |row: &serde_json::Value| row["kafka"]["offset"].as_i64().unwrap();
    assert_eq!(bench.rows().iter().map(offset).collect::<BTreeSet<_>>(), (10..270).collect());
}

#[test]
fn turning_partitioning_off_restores_the_default_spec_without_fields() {
    let mut bench = Bench::new(Mode::Raw, WriteMode::Append);
    for (setting, default_spec_id) in [("day", 1), ("none", 0), ("day", 1)] {
        bench.partition_by(setting);
        bench.send(None, Some(b"v"));
        bench.commit();
        assert_eq!(bench.table.default_spec_id(), default_spec_id, "{setting}");
    }
    assert_eq!(bench.table.partition_specs.len(), 2);
}
