//! A table commit, in the format of the REST catalog's `POST …/tables/{table}` request body.

use serde::{Deserialize, Serialize};

use super::{PartitionSpec, Properties, Schema, Snapshot, SnapshotRef};

/// Updates that a catalog applies atomically if the table meets the requirements. Serialized with
/// `serde`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Commit {
    pub requirements: Vec<Requirement>,
    pub updates: Vec<Update>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all_fields = "kebab-case")]
#[non_exhaustive]
pub enum Requirement {
    #[serde(rename = "assert-table-uuid")]
    TableUuid { uuid: String },
    /// If `snapshot_id` is `None`, the branch or tag must not exist.
    #[serde(rename = "assert-ref-snapshot-id")]
    Reference {
        #[serde(rename = "ref")]
        name: String,
        snapshot_id: Option<i64>,
    },
    #[serde(rename = "assert-last-assigned-field-id")]
    LastFieldId { last_assigned_field_id: i32 },
    #[serde(rename = "assert-current-schema-id")]
    CurrentSchema { current_schema_id: i32 },
    #[serde(rename = "assert-last-assigned-partition-id")]
    LastPartitionId { last_assigned_partition_id: i32 },
    #[serde(rename = "assert-default-spec-id")]
    DefaultSpec { default_spec_id: i64 },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
#[non_exhaustive]
pub enum Update {
    AddSchema {
        schema: Schema,
        /// Required by older catalogs. Newer catalogs compute it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        last_column_id: Option<i32>,
    },
    /// A `schema_id` of -1 selects the schema added by this commit.
    SetCurrentSchema {
        schema_id: i32,
    },
    AddSpec {
        spec: PartitionSpec,
    },
    SetDefaultSpec {
        spec_id: i64,
    },
    AddSnapshot {
        snapshot: Snapshot,
    },
    SetSnapshotRef {
        ref_name: String,
        #[serde(flatten)]
        reference: SnapshotRef,
    },
    RemoveSnapshotRef {
        ref_name: String,
    },
    RemoveSnapshots {
        snapshot_ids: Vec<i64>,
    },
    SetProperties {
        updates: Properties,
    },
    RemoveProperties {
        removals: Vec<String>,
    },
}
