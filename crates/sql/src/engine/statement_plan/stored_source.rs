//! The stored form of a stream, table or materialized view, and of its columns.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::catalog::{KeyWindow, MaterializedView, Source, TimestampColumn, TopicFormat, ViewKey};
use crate::formats::Format;
use crate::parser::syntax::{ColumnRule, SourceKind};
use crate::row_error::OnError;
use crate::types::{Column, ColumnRole, SqlType};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct StoredSource {
    name: String,
    #[serde(rename = "type", with = "StoredKind")]
    kind: SourceKind,
    columns: Vec<StoredColumn>,
    topic: String,
    partitions: i32,
    replicas: i16,
    key_format: Format,
    value_format: Format,
    #[serde(default)]
    has_bare_key: bool,
    #[serde(default)]
    has_bare_value: bool,
    #[serde(default)]
    is_read_only: bool,
    window: Option<KeyWindow>,
    query: Option<String>,
    watermark_delay_ms: Option<i64>,
    view: Option<StoredView>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rules: Option<Vec<ColumnRule>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_exact_names: bool,
    timestamp: Option<String>,
    timestamp_format: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "SourceKind", rename_all = "lowercase")]
enum StoredKind {
    Stream,
    Table,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredView {
    has_opaque_key: bool,
    owns_topic: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    skips_failed_rows: bool,
    inferred: Vec<StoredSource>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredColumn {
    name: String,
    #[serde(rename = "type")]
    kind: SqlType,
    /// Absent for a value column.
    role: Option<StoredRole>,
    header: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum StoredRole {
    Key,
    Header,
}

impl From<Source> for StoredSource {
    fn from(source: Source) -> Self {
        let view = source.view.map(|view| StoredView {
            has_opaque_key: view.key == ViewKey::Opaque,
            owns_topic: view.owns_topic,
            skips_failed_rows: view.on_error == OnError::Skip,
            inferred: view.inferred.iter().map(|input| Source::clone(input).into()).collect(),
        });
        Self {
            name: source.name,
            kind: source.kind,
            columns: source.columns.into_iter().map(StoredColumn::from).collect(),
            topic: source.format.topic,
            partitions: source.partitions,
            replicas: source.replicas,
            key_format: source.format.key,
            value_format: source.format.value,
            has_bare_key: source.format.is_key_unwrapped,
            has_bare_value: source.format.is_value_unwrapped,
            is_read_only: source.is_read_only,
            window: source.format.window,
            query: source.query,
            watermark_delay_ms: source.watermark_delay_ms,
            view,
            rules: source.rules,
            has_exact_names: source.has_exact_names,
            timestamp: source.timestamp.as_ref().map(|column| column.name.clone()),
            timestamp_format: source.timestamp.and_then(|column| column.format),
        }
    }
}

impl From<StoredSource> for Source {
    fn from(stored: StoredSource) -> Self {
        let view = stored.view.map(|view| MaterializedView {
            key: if view.has_opaque_key { ViewKey::Opaque } else { ViewKey::Columns },
            owns_topic: view.owns_topic,
            on_error: if view.skips_failed_rows { OnError::Skip } else { OnError::Fail },
            inferred: view.inferred.into_iter().map(|input| Arc::new(input.into())).collect(),
        });
        let format = stored.timestamp_format;
        Self {
            name: stored.name,
            kind: stored.kind,
            columns: stored.columns.into_iter().map(Column::from).collect(),
            format: TopicFormat {
                topic: stored.topic,
                key: stored.key_format,
                value: stored.value_format,
                is_key_unwrapped: stored.has_bare_key,
                is_value_unwrapped: stored.has_bare_value,
                window: stored.window,
            },
            timestamp: stored.timestamp.map(|name| TimestampColumn { name, format }),
            watermark_delay_ms: stored.watermark_delay_ms,
            view,
            rules: stored.rules,
            has_exact_names: stored.has_exact_names,
            is_read_only: stored.is_read_only,
            query: stored.query,
            partitions: stored.partitions,
            replicas: stored.replicas,
        }
    }
}

impl From<Column> for StoredColumn {
    fn from(Column { name, kind, role }: Column) -> Self {
        let (role, header) = match role {
            ColumnRole::Value => (None, None),
            ColumnRole::Key => (Some(StoredRole::Key), None),
            ColumnRole::Header(key) => (Some(StoredRole::Header), key),
        };
        Self { name, kind, role, header }
    }
}

impl From<StoredColumn> for Column {
    fn from(StoredColumn { name, kind, role, header }: StoredColumn) -> Self {
        let role = match role {
            None => ColumnRole::Value,
            Some(StoredRole::Key) => ColumnRole::Key,
            Some(StoredRole::Header) => ColumnRole::Header(header),
        };
        Self { name, kind, role }
    }
}
