//! Writes manifests and manifest lists in format version 2, with the field IDs from the Iceberg
//! specification.

use std::collections::BTreeMap;

use ottla_file_formats::avro::{Codec, Writer};
use ottla_registry::framing::write_number;
use ottla_registry::schema::avro::binary::{begin_block, write_sized};
use serde_json::{Value, json};

use super::{DATA, Manifest, ManifestEntry, PartitionSummary};
use crate::files::digest;
use crate::metadata::{Primitive, Schema, Snapshot};
use crate::partitioning::{BoundSpec, PartitionField, PartitionValue};

/// Encodes a manifest for the given table schema and partition spec.
pub fn manifest_bytes(
    manifest: &Manifest,
    schema: &Schema,
    spec: &BoundSpec,
    entries: &[ManifestEntry],
) -> Vec<u8> {
    let content = if manifest.content == DATA { "data" } else { "deletes" };
    let metadata = [
        ("schema", json!(schema).to_string()),
        ("schema-id", schema.schema_id.to_string()),
        ("partition-spec", json!(spec.to_metadata().fields).to_string()),
        ("partition-spec-id", manifest.spec_id.to_string()),
        ("content", content.to_owned()),
    ];
    let write = |entry: &ManifestEntry, out: &mut Vec<u8>| write_entry(entry, spec, out);
    container(&manifest.location, &entry_schema(spec), &metadata, entries, write)
}

pub fn list_bytes(snapshot: &Snapshot, manifests: &[Manifest]) -> Vec<u8> {
    let metadata = [
        ("snapshot-id", snapshot.snapshot_id.to_string()),
        ("parent-snapshot-id", json!(snapshot.parent_snapshot_id).to_string()),
        ("sequence-number", snapshot.sequence_number.to_string()),
    ];
    container(&snapshot.manifest_list, &manifest_schema(), &metadata, manifests, write_manifest)
}

fn container<T>(
    location: &str,
    schema: &Value,
    metadata: &[(&str, String)],
    records: &[T],
    write: impl Fn(&T, &mut Vec<u8>),
) -> Vec<u8> {
    let metadata: Vec<_> = metadata
        .iter()
        .map(|(key, value)| (*key, value.as_str()))
        .chain([("format-version", "2")])
        .collect();
    let marker = digest(location.as_bytes()).to_be_bytes();
    let mut writer = Writer::new(&schema.to_string(), &metadata, Codec::Deflate, marker);
    for record in records {
        let mut datum = Vec::new();
        write(record, &mut datum);
        writer.append(&datum).expect("deflating into memory does not fail");
    }
    writer.finish().expect("deflating into memory does not fail")
}

fn manifest_schema() -> Value {
    let summary = [
        required(509, "contains_null", "boolean"),
        optional(518, "contains_nan", "boolean"),
        optional(510, "lower_bound", "bytes"),
        optional(511, "upper_bound", "bytes"),
    ];
    let fields = [
        required(500, "manifest_path", "string"),
        required(501, "manifest_length", "long"),
        required(502, "partition_spec_id", "int"),
        required(517, "content", "int"),
        required(515, "sequence_number", "long"),
        required(516, "min_sequence_number", "long"),
        required(503, "added_snapshot_id", "long"),
        required(504, "added_files_count", "int"),
        required(505, "existing_files_count", "int"),
        required(506, "deleted_files_count", "int"),
        required(512, "added_rows_count", "long"),
        required(513, "existing_rows_count", "long"),
        required(514, "deleted_rows_count", "long"),
        optional(507, "partitions", list(508, record("r508", &summary))),
    ];
    record("manifest_file", &fields)
}

fn write_manifest(manifest: &Manifest, out: &mut Vec<u8>) {
    write_sized(manifest.location.as_bytes(), out);
    let Manifest {
        bytes, spec_id, content, sequence_number, min_sequence_number, snapshot_id, ..
    } = *manifest;
    let numbers = [bytes, spec_id, content, sequence_number, min_sequence_number, snapshot_id];
    for number in numbers.into_iter().chain(manifest.files).chain(manifest.rows) {
        write_number(number, out);
    }
    write_optional(Some(&manifest.partitions), out, |all, out| write_list(all, out, write_summary));
}

fn write_summary(summary: &PartitionSummary, out: &mut Vec<u8>) {
    out.push(summary.contains_null.into());
    write_optional(summary.contains_nan, out, |flag, out| out.push(flag.into()));
    write_optional(summary.lower_bound.as_deref(), out, write_sized);
    write_optional(summary.upper_bound.as_deref(), out, write_sized);
}

fn entry_schema(spec: &BoundSpec) -> Value {
    let partition: Vec<_> = spec.field.iter().map(partition_field).collect();
    let file = [
        required(134, "content", "int"),
        required(100, "file_path", "string"),
        required(101, "file_format", "string"),
        required(102, "partition", record("r102", &partition)),
        required(103, "record_count", "long"),
        required(104, "file_size_in_bytes", "long"),
        optional(108, "column_sizes", map(117, "long")),
        optional(109, "value_counts", map(119, "long")),
        optional(110, "null_value_counts", map(121, "long")),
        optional(137, "nan_value_counts", map(138, "long")),
        optional(125, "lower_bounds", map(126, "bytes")),
        optional(128, "upper_bounds", map(129, "bytes")),
        optional(135, "equality_ids", list(136, "int".into())),
    ];
    let fields = [
        required(0, "status", "int"),
        optional(1, "snapshot_id", "long"),
        optional(3, "sequence_number", "long"),
        optional(4, "file_sequence_number", "long"),
        required(2, "data_file", record("r2", &file)),
    ];
    record("manifest_entry", &fields)
}

fn partition_field(field: &PartitionField) -> Value {
    let kind = match &field.kind {
        Primitive::Date => json!({"type": "int", "logicalType": "date"}),
        other => other.to_string().into(),
    };
    optional(field.id, &avro_name(&field.name), kind)
}

/// Escapes the characters that Avro does not allow in names, as Iceberg's libraries do.
fn avro_name(name: &str) -> String {
    let mut escaped = String::new();
    if name.starts_with(|first: char| first.is_ascii_digit()) {
        escaped.push('_');
    }
    for character in name.chars() {
        if character.is_ascii_alphanumeric() || character == '_' {
            escaped.push(character);
        } else {
            escaped.push_str(&format!("_x{:X}", u32::from(character)));
        }
    }
    escaped
}

fn write_partition_value(value: &PartitionValue, out: &mut Vec<u8>) {
    write_number((*value != PartitionValue::Null).into(), out);
    match value {
        PartitionValue::Null => {}
        PartitionValue::Boolean(flag) => out.push((*flag).into()),
        PartitionValue::Integer(number) => write_number(*number, out),
        PartitionValue::String(text) => write_sized(text.as_bytes(), out),
    }
}

fn write_entry(entry: &ManifestEntry, spec: &BoundSpec, out: &mut Vec<u8>) {
    write_number(entry.status as i64, out);
    for number in [entry.snapshot_id, entry.sequence_number, entry.file_sequence_number] {
        write_optional(Some(number), out, write_number);
    }
    let file = &entry.file;
    write_number(file.content, out);
    write_sized(file.location.as_bytes(), out);
    write_sized(file.format.as_bytes(), out);
    if spec.field.is_some() {
        write_partition_value(&file.partition.value, out);
    }
    write_number(file.rows, out);
    write_number(file.bytes, out);
    for counts in [&file.column_sizes, &file.value_counts, &file.null_counts, &file.nan_counts] {
        write_map(counts, out, |count, out| write_number(*count, out));
    }
    for bounds in [&file.lower_bounds, &file.upper_bounds] {
        write_map(bounds, out, |bound, out| write_sized(bound, out));
    }
    let ids = Some(&file.equality_ids).filter(|ids| !ids.is_empty());
    write_optional(ids, out, |ids, out| write_list(ids, out, |id, out| write_number(*id, out)));
}

fn required(id: i32, name: &str, kind: impl Into<Value>) -> Value {
    json!({"name": name, "type": kind.into(), "field-id": id})
}

fn optional(id: i32, name: &str, kind: impl Into<Value>) -> Value {
    json!({"name": name, "type": ["null", kind.into()], "default": null, "field-id": id})
}

fn record(name: &str, fields: &[Value]) -> Value {
    json!({"type": "record", "name": name, "fields": fields})
}

fn list(element_id: i32, element: Value) -> Value {
    json!({"type": "array", "items": element, "element-id": element_id})
}

/// Returns the schema of a map keyed by field ID. The value field has the ID `key_id + 1`.
fn map(key_id: i32, value: &str) -> Value {
    let value_id = key_id + 1;
    let pair = [required(key_id, "key", "int"), required(value_id, "value", value)];
    let pair = record(&format!("k{key_id}_v{value_id}"), &pair);
    json!({"type": "array", "items": pair, "logicalType": "map"})
}

fn write_optional<T>(value: Option<T>, out: &mut Vec<u8>, write: impl Fn(T, &mut Vec<u8>)) {
    write_number(value.is_some().into(), out);
    if let Some(value) = value {
        write(value, out);
    }
}

fn write_list<I>(items: I, out: &mut Vec<u8>, write: impl Fn(I::Item, &mut Vec<u8>))
where
    I: IntoIterator<IntoIter: ExactSizeIterator>,
{
    let items = items.into_iter();
    begin_block(items.len(), out);
    items.for_each(|item| write(item, out));
    out.push(0);
}

fn write_map<T>(map: &BTreeMap<i64, T>, out: &mut Vec<u8>, write: impl Fn(&T, &mut Vec<u8>)) {
    write_optional(Some(map), out, |map, out| {
        write_list(map, out, |(id, value), out| {
            write_number(*id, out);
            write(value, out);
        });
    });
}
