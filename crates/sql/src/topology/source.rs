//! Source nodes, which convert records to rows.

use std::sync::Arc;

use ottla_registry::framing::{KEY_HEADER, VALUE_HEADER};
use ottla_streams_core::dsl::{Consumed, Stream, Table};
use ottla_streams_core::error::Result;
use ottla_streams_core::extractor::TimestampExtractor;
use ottla_streams_core::functions::Nullable;
use ottla_streams_core::record::Headers;
use ottla_streams_core::serde::SerdeRef;
use ottla_streams_core::task::ProcessorContext;
use ottla_streams_core::value::Value;

use super::flow::Flow;
use super::shared_topic::{ConcatenatingSerde, select_columns};
use super::used_columns::UsedColumns;
use super::{TableUse, TopologyBuilder, split_key};
use crate::catalog::Source;
use crate::datum::{Datum, Row};
use crate::environment::serdes::CodecSerde;
use crate::environment::{DefaultTime, ExtraColumn, RecordParts};
use crate::processing_errors::UNKNOWN;
use crate::row::RowValue;
use crate::stored::SourceRowSerde;

/// Returns the name of the state store for an input table.
pub(super) fn store_name(source: &Source) -> String {
    format!("KsqlTopic-{}", source.name.replace(|c: char| !c.is_ascii_alphanumeric(), "_"))
}

impl TopologyBuilder<'_> {
    /// Builds a table from a source's topic. Unused columns are null.
    pub(super) fn source(
        &self,
        source: &Source,
        used: &UsedColumns,
        table_use: TableUse<'_>,
    ) -> Result<Table> {
        let rows = SourceRowSerde::shared(source.value().count(), source.row_columns().len());
        let store = self.table_store(store_name(source), source.format.window, rows, table_use)?;
        let mut flow = self.records(source, used)?;
        flow.steps.require_table_key(self.environment.clone());
        flow.stream()?.to_table(Some(store), None)
    }

    /// Builds a stream of rows from a source's topic. Unused columns are null.
    pub(super) fn records(&self, source: &Source, used: &UsedColumns) -> Result<Flow> {
        let topic = &source.format.topic;
        let readers: Vec<_> = self
            .sources
            .iter()
            .map(Arc::as_ref)
            .filter(|reader| reader.format.topic == *topic)
            .collect();
        let mut stream = if readers.len() > 1 {
            self.shared_records(source, &readers)?
        } else {
            self.exclusive_records(source, used)?
        };
        if !source.has_key() {
            stream = stream.map(Arc::new(|_, value| Ok((None, value.cloned()))), None)?;
        }
        Ok(Flow::from_records(stream, RowConverter::new(source, used)))
    }

    /// Reads a topic that has a single source, decoding only the columns in use.
    fn exclusive_records(&self, source: &Source, used: &UsedColumns) -> Result<Stream> {
        let columns = |includes: fn(&UsedColumns, usize) -> bool| {
            let time = source.timestamp.as_ref().map(|time| &time.name);
            let values = source.value().enumerate();
            values
                .map(|(index, column)| includes(used, index) || time == Some(&column.name))
                .collect()
        };
        let values = CodecSerde::for_used_columns(
            self.environment.value_codec(source)?,
            columns(UsedColumns::contains),
            Some(columns(UsedColumns::is_required)),
            &self.environment,
        );
        self.streams.stream(&source.format.topic[..], self.consumed(source, &[source], values)?)
    }

    /// Reads a topic for all its `readers`, and selects the columns of one of them.
    fn shared_records(&self, source: &Source, readers: &[&Source]) -> Result<Stream> {
        let mut parts = Vec::new();
        for reader in readers {
            parts.push((
                CodecSerde::for_values(self.environment.value_codec(reader)?),
                reader.value().count(),
            ));
        }
        let consumed = self.consumed(source, readers, Arc::new(ConcatenatingSerde { parts }))?;
        let stream = self.streams.stream(&source.format.topic[..], consumed)?;
        let earlier = readers.iter().take_while(|reader| reader.name != source.name);
        let start: usize = earlier.map(|reader| reader.value().count()).sum();
        select_columns(&stream, start..start + source.value().count())
    }

    /// Returns the options for a source's topic. `values` decodes the value columns for all its
    /// `readers`.
    fn consumed(&self, source: &Source, readers: &[&Source], values: SerdeRef) -> Result<Consumed> {
        let keyed = readers.iter().find(|reader| reader.has_key());
        let key_serde = match keyed {
            Some(keyed) => self.environment.key_serde(keyed)?,
            None => <bytes::Bytes as ottla_streams_core::serde::Basic>::serde(),
        };
        let value_columns = || readers.iter().flat_map(|reader| reader.value());
        let column = source.timestamp.as_ref().and_then(|timestamp| {
            let mut columns = value_columns().chain(source.key());
            let index = columns.position(|column| column.name == timestamp.name)?;
            Some(self.environment.timestamp_reader(
                Some(index),
                value_columns().count(),
                timestamp.format.as_deref(),
            ))
        });
        let is_checked = self.environment.default_time == DefaultTime::Checked;
        let clock =
            column.or_else(|| is_checked.then(|| self.environment.timestamp_reader(None, 0, None)));
        Ok(Consumed {
            key_serde: Some(key_serde),
            value_serde: Some(values),
            timestamp_extractor: clock.map(|clock| Arc::new(clock) as Arc<dyn TimestampExtractor>),
            offset_reset_policy: Some(self.environment.resets.for_kind(source.kind)),
            ..Consumed::default()
        })
    }
}

/// Converts a deserialized record to a row by appending the columns that are not part of its value.
#[derive(Clone)]
pub(super) struct RowConverter {
    /// Number of value columns.
    values: usize,
    added: Vec<ExtraColumn>,
    /// Index of the first key column.
    first_key_index: usize,
}

impl RowConverter {
    /// Creates a converter that appends the non-value columns of [`Source::row_columns`].
    fn new(source: &Source, used: &UsedColumns) -> Self {
        let values = source.value().count();
        let mut added = ExtraColumn::all(source);
        let first_key_index = source.first_key_index();
        for (index, column) in added.iter_mut().enumerate() {
            if !used.contains(values + index) {
                *column = ExtraColumn::Unused;
            }
        }
        Self { values, added, first_key_index }
    }

    /// Omits trailing unused columns.
    pub fn trim_unused_columns(&mut self) {
        let used = self.added.iter().rposition(|added| *added != ExtraColumn::Unused);
        self.added.truncate(used.map_or(0, |last| last + 1));
    }

    /// Returns the index of the first key column if only key and value columns are used, in which
    /// case the full row need not be built.
    pub fn key_only_index(&self) -> Option<usize> {
        let is_key =
            |added: &ExtraColumn| matches!(added, ExtraColumn::Unused | ExtraColumn::Key(_));
        self.added.iter().all(is_key).then_some(self.first_key_index)
    }

    /// Admits a source record, a row or a tombstone, into the query. Extends the value to a full row
    /// if `needs_full_row` is true.
    pub fn admit(
        &self,
        context: &ProcessorContext<'_>,
        key: Nullable<'_>,
        value: Option<Value>,
        timestamp: i64,
        headers: &Headers,
        needs_full_row: bool,
    ) -> Result<Option<Value>> {
        let value = match value {
            Some(value) if needs_full_row => {
                Some(self.fill(context, value, key, timestamp, headers)?)
            }
            value => value,
        };
        // Results have their own schema IDs but keep all other headers.
        headers.remove_all(&[KEY_HEADER, VALUE_HEADER]);
        Ok(value)
    }

    /// Extends a record's value to a full row.
    fn fill(
        &self,
        context: &ProcessorContext<'_>,
        mut value: Value,
        key: Nullable<'_>,
        timestamp: i64,
        headers: &Headers,
    ) -> Result<Value> {
        if !self.added.is_empty() {
            if value.get_mut::<RowValue>().is_none() {
                value = Value::new(value.take::<RowValue>()?);
            }
            if let Some(row) = value.get_mut::<RowValue>().map(RowValue::to_mut) {
                row.reserve(self.values + self.added.len() - row.len());
                row.resize(self.values, Datum::Null);
                self.extend(row, context, key, timestamp, headers);
            }
        }
        Ok(value)
    }

    /// Returns true if the column at an index belongs to the key.
    pub fn is_key(&self, index: usize) -> bool {
        let added = index.checked_sub(self.values).and_then(|index| self.added.get(index));
        matches!(added, Some(ExtraColumn::Key(_)))
    }

    /// Returns the row for a record with a null value. Only the key columns are populated.
    pub fn key_only_row(&self, key: Nullable<'_>) -> Row {
        let key = split_key(key).0;
        let mut row = vec![Datum::Null; self.values];
        row.extend(self.added.iter().map(|added| match added {
            ExtraColumn::Key(index) => key.get(*index).cloned().unwrap_or_default(),
            _ => Datum::Null,
        }));
        row
    }

    fn extend(
        &self,
        row: &mut Row,
        context: &ProcessorContext<'_>,
        key: Nullable<'_>,
        timestamp: i64,
        headers: &Headers,
    ) {
        let has = |predicate: &dyn Fn(&ExtraColumn) -> bool| self.added.iter().any(predicate);
        let headers = if has(&|added| matches!(added, ExtraColumn::Header(_))) {
            headers.to_vec()
        } else {
            Vec::new()
        };
        let index = if has(&|added| matches!(added, ExtraColumn::Partition | ExtraColumn::Offset)) {
            context.record_metadata()
        } else {
            None
        };
        let (key, window) = split_key(key);
        let (partition, offset) =
            index.map_or((UNKNOWN, -1), |index| (index.partition, index.offset));
        let parts = RecordParts { key, window, timestamp, partition, offset, headers: &headers };
        row.extend(self.added.iter().map(|added| added.read(&parts)));
    }
}
