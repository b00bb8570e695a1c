//! Reads manifests and manifest lists from any Iceberg writer, using the schema embedded in each
//! file.

use std::collections::BTreeMap;

use ottla_file_formats::avro::Reader;
use ottla_file_formats::parquet::Value;
use ottla_registry::decoding::Mismatch;
use ottla_registry::schema::InvalidSchema;
use ottla_registry::schema::avro::AvroSchema;
use ottla_registry::schema::avro::binary::{Reader as DatumReader, TopLevelBytes};

use super::{DataFile, EntryStatus, Manifest, ManifestEntry, PartitionSummary};
use crate::columns::{SchemaError, avro};
use crate::error::Error;
use crate::files::FileIo;
use crate::metadata::{Snapshot, Type};
use crate::partitioning::{Partition, PartitionValue};

/// Maximum Avro block size. Some writers put a whole manifest into one block.
const BLOCK_BYTES_MAX: usize = 256 << 20;

/// Why a manifest or a manifest list is invalid.
#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error(transparent)]
    Container(#[from] ottla_file_formats::Error),
    #[error(transparent)]
    InvalidSchema(#[from] InvalidSchema),
    #[error(transparent)]
    UnsupportedSchema(#[from] SchemaError),
    #[error("{0}")]
    Record(Box<Mismatch>),
    #[error("a record lacks a field")]
    MissingField,
}

/// Reads a snapshot's manifest list.
pub async fn read_list(files: &dyn FileIo, snapshot: &Snapshot) -> Result<Vec<Manifest>, Error> {
    let location = &snapshot.manifest_list;
    let bytes = files.read(location).await?;
    records(&bytes, manifest).map_err(|reason| Error::invalid(location, reason))
}

/// Reads the added and existing entries of a manifest.
pub async fn read_entries(
    files: &dyn FileIo,
    manifest: &Manifest,
) -> Result<Vec<ManifestEntry>, Error> {
    let bytes = files.read(&manifest.location).await?;
    let mut entries = records(&bytes, |record| entry(record, manifest))
        .map_err(|reason| Error::invalid(&manifest.location, reason))?;
    entries.retain(|entry| entry.status != EntryStatus::Deleted);
    Ok(entries)
}

fn records<T>(
    bytes: &[u8],
    convert: impl Fn(TypedValue<'_>) -> Option<T>,
) -> Result<Vec<T>, ReadError> {
    let reader = Reader::new(bytes, BLOCK_BYTES_MAX)?;
    let schema = AvroSchema::parse(reader.schema(), &[], false)?;
    let (kind, step) = avro::plan(&schema)?;
    let mut records = Vec::new();
    for block in reader {
        let block = block?;
        let mut rest = block.bytes.as_slice();
        for _ in 0..block.count {
            let mut datum = DatumReader::new(schema.layout(), rest, TopLevelBytes::LengthPrefixed);
            let value = datum.read_prefix(|node| avro::value(&step, node));
            let value = value.map_err(ReadError::Record)?;
            rest = datum.rest();
            records.push(convert(TypedValue(&kind, &value)).ok_or(ReadError::MissingField)?);
        }
    }
    Ok(records)
}

fn manifest(record: TypedValue<'_>) -> Option<Manifest> {
    // Older versions of the Iceberg library use different names for these fields.
    let files = |status: &str| {
        let count = |name: &str| record.number(&format!("{status}_{name}_count"));
        count("files").or_else(|| count("data_files"))
    };
    let rows = |status: &str| record.number(&format!("{status}_rows_count"));
    let summary = |summary: TypedValue<'_>| {
        Some(PartitionSummary {
            contains_null: summary.flag("contains_null")?,
            contains_nan: summary.flag("contains_nan"),
            lower_bound: summary.bytes("lower_bound"),
            upper_bound: summary.bytes("upper_bound"),
        })
    };
    Some(Manifest {
        location: record.text("manifest_path")?,
        bytes: record.number("manifest_length")?,
        spec_id: record.number("partition_spec_id")?,
        content: record.number("content").unwrap_or_default(),
        sequence_number: record.number("sequence_number").unwrap_or_default(),
        min_sequence_number: record.number("min_sequence_number").unwrap_or_default(),
        snapshot_id: record.number("added_snapshot_id")?,
        files: [files("added")?, files("existing")?, files("deleted")?],
        rows: [rows("added")?, rows("existing")?, rows("deleted")?],
        partitions: record.items("partitions").map(summary).collect::<Option<_>>()?,
    })
}

fn entry(record: TypedValue<'_>, manifest: &Manifest) -> Option<ManifestEntry> {
    let status = record.number("status")?;
    let statuses = [EntryStatus::Existing, EntryStatus::Added, EntryStatus::Deleted];
    let sequence_number = record.number("sequence_number").unwrap_or(manifest.sequence_number);
    let file = record.field("data_file")?;
    let counts = |name| file.by_id(name, |pair| pair.number("value"));
    let bounds = |name| file.by_id(name, |pair| pair.bytes("value"));
    Some(ManifestEntry {
        status: statuses.into_iter().find(|known| *known as i64 == status)?,
        snapshot_id: record.number("snapshot_id").unwrap_or(manifest.snapshot_id),
        sequence_number,
        file_sequence_number: record
            .number("file_sequence_number")
            .unwrap_or(manifest.sequence_number),
        file: DataFile {
            content: file.number("content").unwrap_or_default(),
            location: file.text("file_path")?,
            format: file.text("file_format")?,
            partition: Partition {
                spec_id: manifest.spec_id,
                value: file.field("partition").and_then(partition_value).unwrap_or_default(),
            },
            rows: file.number("record_count")?,
            bytes: file.number("file_size_in_bytes")?,
            column_sizes: counts("column_sizes"),
            value_counts: counts("value_counts"),
            null_counts: counts("null_value_counts"),
            nan_counts: counts("nan_value_counts"),
            lower_bounds: bounds("lower_bounds"),
            upper_bounds: bounds("upper_bounds"),
            equality_ids: file.items("equality_ids").filter_map(TypedValue::as_number).collect(),
        },
    })
}

fn partition_value(partition: TypedValue<'_>) -> Option<PartitionValue> {
    let Value::Struct(values) = partition.1 else { return None };
    PartitionValue::from_value(values.first()?)
}

/// A value paired with its type, so that fields can be looked up by name.
#[derive(Clone, Copy)]
struct TypedValue<'a>(&'a Type, &'a Value);

impl<'a> TypedValue<'a> {
    fn field(self, name: &str) -> Option<Self> {
        let Self(Type::Struct { fields }, Value::Struct(values)) = self else { return None };
        let (field, value) = fields.iter().zip(values).find(|(field, _)| field.name == name)?;
        Some(Self(&field.kind, value))
    }

    fn as_number(self) -> Option<i64> {
        match self.1 {
            Value::Int(number) => Some((*number).into()),
            Value::Long(number) => Some(*number),
            _ => None,
        }
    }

    fn number(self, name: &str) -> Option<i64> {
        self.field(name)?.as_number()
    }

    fn flag(self, name: &str) -> Option<bool> {
        let Value::Boolean(flag) = self.field(name)?.1 else { return None };
        Some(*flag)
    }

    fn text(self, name: &str) -> Option<String> {
        let Value::String(text) = self.field(name)?.1 else { return None };
        Some(text.clone())
    }

    fn bytes(self, name: &str) -> Option<Vec<u8>> {
        let Value::Bytes(bytes) = self.field(name)?.1 else { return None };
        Some(bytes.to_vec())
    }

    fn items(self, name: &str) -> impl Iterator<Item = TypedValue<'a>> + use<'a> {
        let (kind, items) = match self.field(name) {
            Some(Self(Type::List { element, .. }, Value::List(items))) => (&**element, &items[..]),
            _ => (self.0, &[][..]),
        };
        items.iter().map(move |item| TypedValue(kind, item))
    }

    /// Reads a map with integer keys, which Avro stores as a list of pairs.
    fn by_id<T>(self, name: &str, value: impl Fn(Self) -> Option<T>) -> BTreeMap<i64, T> {
        self.items(name).filter_map(|pair| Some((pair.number("key")?, value(pair)?))).collect()
    }
}
