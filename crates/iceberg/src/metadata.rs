//! Table metadata, in the JSON format of metadata files and the REST catalog. Unknown fields are
//! preserved.

mod apply;
mod commit;
mod schema;

use std::collections::{BTreeMap, HashMap};

pub use apply::{AppliedCommit, CommitError};
pub use commit::{Commit, Requirement, Update};
pub use schema::{Field, Primitive, Schema, Type};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::columns;
use crate::error::Error;
use crate::record::Mode;

/// The branch that readers see.
pub(crate) const MAIN: &str = "main";

/// The table property that limits how many previous metadata files are kept, and its default.
const METADATA_LOG_MAX: (&str, usize) = ("write.metadata.previous-versions-max", 100);

const DEFAULT_SPEC_ID: &str = "default-spec-id";
const LAST_PARTITION_ID: &str = "last-partition-id";

pub type Properties = BTreeMap<String, String>;

/// JSON fields that are preserved without being modeled.
pub type ExtraFields = serde_json::Map<String, Value>;

/// One version of a table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct TableMetadata {
    pub format_version: i32,
    pub table_uuid: String,
    pub location: String,
    #[serde(default)]
    pub last_sequence_number: i64,
    pub last_updated_ms: i64,
    pub last_column_id: i32,
    pub schemas: Vec<Schema>,
    pub current_schema_id: i32,
    pub partition_specs: Vec<PartitionSpec>,
    #[serde(default)]
    pub properties: Properties,
    /// Some writers use -1 for no snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_snapshot_id: Option<i64>,
    #[serde(default)]
    pub snapshots: Vec<Snapshot>,
    #[serde(default)]
    pub refs: BTreeMap<String, SnapshotRef>,
    #[serde(default)]
    pub snapshot_log: Vec<SnapshotLogEntry>,
    #[serde(default)]
    pub metadata_log: Vec<MetadataLogEntry>,
    #[serde(flatten)]
    pub other: ExtraFields,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PartitionSpec {
    pub spec_id: i32,
    pub fields: Vec<Value>,
}

/// The state of a table's files at a point in time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Snapshot {
    pub snapshot_id: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_snapshot_id: Option<i64>,
    #[serde(default)]
    pub sequence_number: i64,
    pub timestamp_ms: i64,
    pub manifest_list: String,
    #[serde(default)]
    pub summary: Properties,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_id: Option<i32>,
    #[serde(flatten)]
    pub other: ExtraFields,
}

/// A branch or a tag.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SnapshotRef {
    pub snapshot_id: i64,
    /// `branch` or `tag`.
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(flatten)]
    pub other: ExtraFields,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SnapshotLogEntry {
    pub snapshot_id: i64,
    pub timestamp_ms: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct MetadataLogEntry {
    pub metadata_file: String,
    pub timestamp_ms: i64,
}

impl TableMetadata {
    /// Creates an empty, unpartitioned table for the built-in catalog. `seed` must be random, and
    /// becomes the table's UUID.
    #[must_use]
    pub fn new(location: &str, mode: Mode, seed: u128, now_ms: i64) -> Self {
        let (schema, last_column_id) = columns::initial_schema(mode);
        let table = json!({
            "format-version": 2,
            "table-uuid": uuid::Builder::from_random_bytes(seed.to_be_bytes()).into_uuid().to_string(),
            "location": location.trim_end_matches('/'),
            "last-updated-ms": now_ms,
            "last-column-id": last_column_id,
            "schemas": [schema],
            "current-schema-id": 0,
            "partition-specs": [{"spec-id": 0, "fields": []}],
            "default-spec-id": 0,
            "last-partition-id": 999,
            "sort-orders": [{"order-id": 0, "fields": []}],
            "default-sort-order-id": 0,
            "properties": {columns::LEGACY_AVRO_BYTES: "false"},
        });
        serde_json::from_value(table).expect("the literal is valid table metadata")
    }

    /// Returns the request body that creates the same table in an external REST catalog. If
    /// `location` is `None`, the catalog chooses it.
    #[must_use]
    pub fn create_request(name: &str, location: Option<&str>, mode: Mode) -> Value {
        let mut request = json!({
            "name": name,
            "schema": columns::initial_schema(mode).0,
            "partition-spec": {"spec-id": 0, "fields": []},
            "stage-create": false,
            "properties": {
                "format-version": "2",
                "write.metadata.delete-after-commit.enabled": "true",
                columns::LEGACY_AVRO_BYTES: "false",
            },
        });
        if let Some(location) = location {
            request["location"] = location.into();
        }
        request
    }

    /// Parses the metadata file from `location`. Metadata embedded in a catalog response is
    /// deserialized directly with `serde`.
    ///
    /// # Errors
    /// Fails if the bytes are not valid table metadata.
    pub fn parse(location: &str, bytes: &[u8]) -> Result<Self, Error> {
        serde_json::from_slice(bytes).map_err(|error| Error::invalid(location, error))
    }

    /// Serializes the metadata file.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("all map keys are strings")
    }

    #[must_use]
    pub fn current_schema(&self) -> Option<&Schema> {
        self.schemas.iter().find(|schema| schema.schema_id == self.current_schema_id)
    }

    #[must_use]
    pub fn current_snapshot(&self) -> Option<&Snapshot> {
        self.snapshot(self.current_snapshot_id?)
    }

    #[must_use]
    pub fn snapshot(&self, id: i64) -> Option<&Snapshot> {
        self.snapshots.iter().rev().find(|snapshot| snapshot.snapshot_id == id)
    }

    /// Returns the current snapshot and its unexpired ancestors, newest first.
    pub(crate) fn ancestors(&self) -> impl Iterator<Item = &Snapshot> {
        self.ancestors_of(self.current_snapshot_id)
    }

    pub(crate) fn ancestors_of(&self, id: Option<i64>) -> impl Iterator<Item = &Snapshot> {
        let mut left: HashMap<_, _> =
            self.snapshots.iter().map(|snapshot| (snapshot.snapshot_id, snapshot)).collect();
        let first = id.and_then(|id| left.remove(&id));
        std::iter::successors(first, move |child| left.remove(&child.parent_snapshot_id?))
    }

    /// Returns the ID of the partition spec that other programs write with and that query engines
    /// show.
    pub(crate) fn default_spec_id(&self) -> i64 {
        self.other.get(DEFAULT_SPEC_ID).and_then(Value::as_i64).unwrap_or_default()
    }

    /// Returns the highest partition field ID. IDs start at 1000.
    pub(crate) fn last_partition_id(&self) -> i32 {
        self.other.get(LAST_PARTITION_ID).and_then(Value::as_i64).unwrap_or(999) as i32
    }

    /// Returns the value of a property, if it is set and valid.
    pub(crate) fn property<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.properties.get(name)?.parse().ok()
    }

    /// Checks that Ottla can write to the table. Returns the current schema and the ID of the
    /// unpartitioned spec.
    pub(crate) fn check_writable(&self) -> Result<(&Schema, i32), Error> {
        let unsupported = |reason: &str| Error::Unsupported(reason.to_owned());
        if self.format_version != 2 {
            let version = self.format_version;
            return Err(unsupported(&format!("it has format version {version}, not 2")));
        }
        let schema =
            self.current_schema().ok_or_else(|| unsupported("it has no current schema"))?;
        let spec = self.partition_specs.iter().find(|spec| spec.fields.is_empty());
        Ok((schema, spec.ok_or_else(|| unsupported("it was created with partitions"))?.spec_id))
    }
}
