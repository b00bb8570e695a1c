//! Converts row changes to Debezium events. Performs no I/O.
//!
//! A row holds the unmasked values of the table's [`EventColumn`]s, in column order. Masks are
//! applied when the event is built.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Field, Schema, SchemaAndValue, Struct, Value};
use ottla_connect_api::record::{ConnectRecord, Header};
use ottla_connectors_common::tolerance::Tolerance;

use crate::aliases::Aliases;
use crate::config::CdcConfig;
use crate::envelope::{Operation, envelope_schema};
use crate::key_widths;
use crate::masks::Mask;
use crate::naming::Naming;

/// Minimum number of hexadecimal digits with which the hashes of a table's keys are distinct in
/// practice.
const KEY_HASH_DIGITS_MIN: usize = 20;

/// A column that appears in events. A key column that the filters exclude appears only in record
/// keys and comes after all other columns.
pub struct EventColumn {
    pub name: String,
    pub schema: Arc<Schema>,
    /// The column's maximum string length.
    pub length: Option<usize>,
    /// Placeholder for a value that the server did not send.
    pub placeholder: Option<Value>,
}

/// Schemas of a table's events.
pub struct TableEvents {
    pub schema: String,
    pub name: String,
    topic: String,
    columns: Vec<(EventColumn, Option<Mask>)>,
    key: Option<(Arc<Schema>, Vec<usize>)>,
    /// The schemas that a key keeps if its values fit.
    earlier_keys: Vec<Arc<Schema>>,
    value: Arc<Schema>,
    envelope: Arc<Schema>,
    has_tombstones: bool,
    skips_deletes: bool,
    skips_updates: bool,
    skips_unchanged: bool,
    tolerance: Tolerance,
}

impl TableEvents {
    /// Builds the event schemas for a table. `source` is the schema of the `source` field.
    ///
    /// # Errors
    /// Fails if a key column is not among `columns`, if two columns get the same field name, or if
    /// a configured mask cannot be applied to its column.
    pub fn new(
        config: &CdcConfig,
        schema: &str,
        name: &str,
        aliases: &Aliases,
        columns: Vec<EventColumn>,
        key: &[String],
        source: Arc<Schema>,
    ) -> Result<TableEvents, ConnectError> {
        let naming = &config.naming;
        let topic = naming.topic(&[schema, name]);
        let named = |part: &str| naming.schema(&format!("{topic}.{part}"));
        let table = format!("{schema}.{name}");
        check_field_names(naming, &table, &columns)?;
        let masked = |column: EventColumn| {
            with_mask(config, &aliases.names(schema, name, &column.name), column, key)
        };
        let columns: Vec<_> = columns.into_iter().map(masked).collect::<Result<_, _>>()?;
        let field = |column: &EventColumn| {
            Field::new(naming.field(&column.name), Arc::clone(&column.schema))
        };
        let index = |name: &String| {
            columns.iter().position(|(column, _)| column.name == *name).ok_or_else(|| {
                ConnectError::config(format!(
                    "key column {table}.{name} cannot be captured, so different rows would get \
                     the same key; hint: list other columns that identify a row in \
                     message.key.columns, or exclude the table"
                ))
            })
        };
        let indexes: Vec<usize> = key.iter().map(index).collect::<Result<_, _>>()?;
        let key = (!indexes.is_empty()).then(|| {
            let fields = indexes.iter().map(|index| field(&columns[*index].0)).collect();
            (Arc::new(Schema::structure(fields).named(&named("Key"))), indexes)
        });
        let shown = columns
            .iter()
            .map(|(column, _)| column)
            .filter(|column| config.filter.has_column(schema, name, &column.name, aliases));
        let row = Schema::structure(shown.map(field).collect());
        let value = Arc::new(Schema { optional: true, ..row.named(&named("Value")) });
        Ok(TableEvents {
            envelope: Arc::new(envelope_schema(&named("Envelope"), &value, source)),
            schema: schema.to_owned(),
            name: name.to_owned(),
            topic,
            columns,
            earlier_keys: key.iter().flat_map(|(key, _)| config.keys.widths.record(key)).collect(),
            key,
            value,
            has_tombstones: config.has_tombstones,
            skips_deletes: false,
            skips_updates: false,
            skips_unchanged: config.skips_unchanged,
            tolerance: config.tolerance,
        })
    }

    /// Applies `skipped.operations` to each event that an update produces, as Debezium does for
    /// PostgreSQL. For MySQL, it skips only whole changes.
    pub fn with_skipped_events(self, config: &CdcConfig) -> TableEvents {
        TableEvents {
            skips_deletes: config.skips(Operation::Delete),
            skips_updates: config.skips(Operation::Update),
            ..self
        }
    }

    /// Returns the schema of the `source` field.
    pub fn source_schema(&self) -> &Arc<Schema> {
        &self.envelope.fields[2].schema
    }

    /// Returns the record key for a row, or null if the table has no key.
    pub fn key(&self, row: &[Value]) -> SchemaAndValue {
        let Some((schema, indexes)) = &self.key else { return SchemaAndValue::NULL };
        // Keys are not truncated, because two rows could end up with the same key.
        let value = |index: &usize| match &self.columns[*index] {
            (column, Some(mask @ Mask::Hash(_))) => mask.apply(&row[*index], column.length),
            _ => row[*index].clone(),
        };
        let values: Vec<Value> = indexes.iter().map(value).collect();
        let kept = self.earlier_keys.iter().find_map(|earlier| key_widths::fit(&values, earlier));
        let key = kept.unwrap_or_else(|| Struct { schema: Arc::clone(schema), values });
        SchemaAndValue { schema: Some(Arc::clone(&key.schema)), value: Value::Struct(key) }
    }

    /// Returns the names of the key columns.
    pub fn key_columns(&self) -> Vec<&str> {
        let indexes = self.key.iter().flat_map(|(_, indexes)| indexes);
        indexes.map(|index| self.columns[*index].0.name.as_str()).collect()
    }

    /// Handles a value of the column at `index` that cannot be converted. Returns null to use in
    /// its place, or `None` if the row must be skipped.
    ///
    /// # Errors
    /// Returns `error` with the remedy if such values are not tolerated.
    pub fn skip_value(
        &self,
        index: usize,
        error: ConnectError,
    ) -> Result<Option<Value>, ConnectError> {
        let (column, _) = &self.columns[index];
        let is_key = self.key.as_ref().is_some_and(|(_, indexes)| indexes.contains(&index));
        let is_nullable = column.schema.optional && !is_key;
        let what = if is_nullable { "a value" } else { "a row with a value" };
        let what = format!("{what} of column {}.{}.{}", self.schema, self.name, column.name);
        self.tolerance.skip(&what, error)?;
        Ok(is_nullable.then_some(Value::Null))
    }

    /// Returns the records for a change. A delete is followed by a tombstone, if enabled, and a key
    /// change becomes a delete and a create.
    pub fn records(
        &self,
        operation: Operation,
        before: Option<Vec<Value>>,
        after: Option<Vec<Value>>,
        source: Value,
        now_ns: i64,
    ) -> Vec<ConnectRecord> {
        let deletion = |before: Vec<Value>, source| {
            let event = self.event(Operation::Delete, Some(before), None, source, now_ns);
            let tombstone = self.has_tombstones.then(|| ConnectRecord {
                key: event.key.clone(),
                ..ConnectRecord::new(&self.topic, SchemaAndValue::NULL)
            });
            std::iter::once(event).chain(tombstone).collect::<Vec<_>>()
        };
        match (before, after) {
            (Some(before), Some(after))
                if self.skips_unchanged && are_identical(&before, &after) =>
            {
                Vec::new()
            }
            (Some(before), Some(after)) if !self.is_same_key(&before, &after) => {
                let header = |name: &str, row: &[Value]| Header {
                    key: format!("__debezium.{name}"),
                    value: self.key(row),
                };
                let old_key = header("oldkey", &before);
                let new_key = header("newkey", &after);
                let mut records =
                    if self.skips_deletes { Vec::new() } else { deletion(before, source.clone()) };
                records.iter_mut().for_each(|record| record.headers.push(new_key.clone()));
                let mut creation = self.event(Operation::Create, None, Some(after), source, now_ns);
                creation.headers.push(old_key);
                records.push(creation);
                records
            }
            _ if self.skips_updates && operation == Operation::Update => Vec::new(),
            (Some(before), None) => deletion(before, source),
            (before, after) => vec![self.event(operation, before, after, source, now_ns)],
        }
    }

    fn is_same_key(&self, before: &[Value], after: &[Value]) -> bool {
        let mut indexes = self.key.iter().flat_map(|(_, indexes)| indexes);
        // Truncated hashes of different values may be equal.
        indexes.all(|index| before[*index] == after[*index]) || self.key(before) == self.key(after)
    }

    /// Builds a single change event.
    pub fn event(
        &self,
        operation: Operation,
        before: Option<Vec<Value>>,
        after: Option<Vec<Value>>,
        source: Value,
        now_ns: i64,
    ) -> ConnectRecord {
        let key = after.as_ref().or(before.as_ref()).map(|row| self.key(row));
        let row = |row: Option<Vec<Value>>| {
            row.map_or(Value::Null, |row| Value::Struct(self.masked(row)))
        };
        let values = vec![
            row(before),
            row(after),
            source,
            Value::Null,
            Value::String(operation.code().to_owned()),
            Value::Int64(now_ns / 1_000_000),
            Value::Int64(now_ns / 1000),
            Value::Int64(now_ns),
        ];
        let value = Value::Struct(Struct { schema: Arc::clone(&self.envelope), values });
        let value = SchemaAndValue { schema: Some(Arc::clone(&self.envelope)), value };
        let mut record = ConnectRecord::new(&self.topic, value);
        record.key = key.unwrap_or(SchemaAndValue::NULL);
        record
    }

    /// Returns a row as it appears in events: masked, and without the excluded columns.
    pub fn masked(&self, mut values: Vec<Value>) -> Struct {
        values.truncate(self.value.fields.len());
        for (value, (column, mask)) in values.iter_mut().zip(&self.columns) {
            let Some(mask) = mask else { continue };
            // The placeholder for an unsent value reveals nothing, and once altered it would be
            // mistaken for a real value.
            if matches!(mask, Mask::Asterisks(_)) || column.placeholder.as_ref() != Some(&*value) {
                *value = mask.apply(value, column.length);
            }
        }
        Struct { schema: Arc::clone(&self.value), values }
    }
}

/// Compares values as they appear in events: NaN equals itself, and the two zeros differ.
pub fn are_identical(left: &[Value], right: &[Value]) -> bool {
    left.len() == right.len()
        && left.iter().zip(right).all(|pair| match pair {
            (Value::Float32(left), Value::Float32(right)) => left.to_bits() == right.to_bits(),
            (Value::Float64(left), Value::Float64(right)) => left.to_bits() == right.to_bits(),
            (Value::Array(left), Value::Array(right)) => are_identical(left, right),
            (Value::Struct(left), Value::Struct(right)) => {
                are_identical(&left.values, &right.values)
            }
            (left, right) => left == right,
        })
}

fn check_field_names(
    naming: &Naming,
    table: &str,
    columns: &[EventColumn],
) -> Result<(), ConnectError> {
    let mut owners = HashMap::new();
    for EventColumn { name, .. } in columns {
        if let Some(other) = owners.insert(naming.field(name), name) {
            return Err(ConnectError::config(format!(
                "columns {other} and {name} of {table} would share the field {}; hint: set \
                 field.name.adjustment.mode=avro_unicode, or exclude one column",
                naming.field(name)
            )));
        }
    }
    Ok(())
}

/// Looks up the mask for a column's names, and records it in the column's schema.
fn with_mask(
    config: &CdcConfig,
    names: &[String],
    mut column: EventColumn,
    key: &[String],
) -> Result<(EventColumn, Option<Mask>), ConnectError> {
    let full = &names[0];
    let Some(mask) = config.masks.for_column(names, &column.schema)? else {
        return Ok((column, None));
    };
    if matches!(mask, Mask::Asterisks(_)) && key.contains(&column.name) {
        return Err(ConnectError::config(format!(
            "column {full} is part of the key, so masking it would give all rows the same key: \
             use column.mask.hash.v2, or list other columns in message.key.columns"
        )));
    }
    let is_short = column.length.is_some_and(|length| length < KEY_HASH_DIGITS_MIN);
    if matches!(mask, Mask::Hash(_)) && is_short && key.contains(&column.name) {
        if config.keys.has_first_format() {
            let message = format!(
                "the hashes of key column {full} are cut to its length, so different rows can \
                 share a key; hint: a new connector keeps the whole hash"
            );
            ottla_connect_warnings::warn(&message, &message);
        } else {
            column.length = None;
        }
    }
    let schema = Arc::make_mut(&mut column.schema);
    mask.describe(schema);
    schema.default = schema.default.as_ref().map(|default| mask.apply(default, column.length));
    Ok((column, Some(mask.clone())))
}
