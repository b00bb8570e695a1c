//! The keys in the store of a query's result.
//!
//! # Stored encoding
//!
//! A key is the number of its columns in four big-endian bytes, followed by their values. In a view
//! with PostgreSQL's rules, the leading [`ordered_columns`] are sort keys, so that the store has the
//! order of these columns. Other values are normalized by [`Batch::write_key`].

use bytes::{Bytes, BytesMut};
use ottla_streams_core::Result;
use ottla_streams_core::serde::Serde;
use ottla_streams_core::value::Value;

use super::entries::malformed_state;
use super::result::EncodedRowSerde;
use crate::batch::{Batch, BatchBuilder, can_read_ordered, read_ordered, write_ordered};
use crate::catalog::Source;
use crate::datum::{Datum, Row};
use crate::expression::cast::convert;
use crate::row::RowValue;
use crate::standard::Plan;
use crate::stored::read_value;
use crate::types::{Columns, SqlType};

/// Returns the number of leading key columns by which a view with PostgreSQL's rules is sorted.
pub(crate) fn ordered_columns<'k>(kinds: impl Iterator<Item = &'k SqlType>) -> usize {
    kinds.take_while(|kind| can_read_ordered(kind)).count()
}

/// Encodes and decodes keys. As a [`Serde`], it writes an encoded key or the [`RowValue`] that a pull
/// query looks up, and reads a [`RowValue`].
#[derive(Clone)]
pub(crate) struct KeySerde {
    /// The result columns that make up the key, without the bounds of a window.
    positions: Vec<usize>,
    columns: Columns,
    /// The number of leading columns that are sort keys.
    ordered: usize,
}

impl KeySerde {
    /// Describes the key of a plan whose result has the columns of `sink`.
    pub fn new(plan: &Plan, sink: &Source) -> Self {
        let result = plan.result();
        let positions: Vec<_> =
            result.key.iter().flatten().copied().take(sink.key().count()).collect();
        let columns: Columns =
            positions.iter().map(|index| result.columns[*index].clone()).collect();
        let is_ordered = sink.view.is_some() && plan.fails_rows;
        let kinds = columns.iter().map(|(_, kind)| kind);
        let ordered = if is_ordered { ordered_columns(kinds) } else { 0 };
        Self { positions, columns, ordered }
    }

    /// Returns the bytes with which all keys start.
    pub fn prefix(&self) -> [u8; 4] {
        let count = u32::try_from(self.columns.len());
        count.expect("a statement's size limits its columns").to_be_bytes()
    }

    /// Appends the key of a row of the result.
    pub fn write(&self, batch: &Batch, row: usize, out: &mut Vec<u8>) {
        self.write_columns(batch, row, &self.positions, out);
    }

    /// Returns the key that has these values.
    pub fn encode(&self, key: &[Datum]) -> Bytes {
        let mut builder = BatchBuilder::new(&self.columns);
        key.iter().for_each(|value| builder.push(value.clone()));
        builder.end_row(1, 0);
        let mut bytes = Vec::new();
        self.write_columns(&builder.finish(), 0, &Vec::from_iter(0..key.len()), &mut bytes);
        bytes.into()
    }

    fn write_columns(&self, batch: &Batch, row: usize, columns: &[usize], out: &mut Vec<u8>) {
        out.extend(self.prefix());
        let (ordered, others) = columns.split_at(self.ordered);
        ordered.iter().for_each(|column| write_ordered(batch.columns[*column].value(row), out));
        batch.write_key(row, others, out);
    }

    /// Returns the values of a key.
    pub fn decode(&self, bytes: &[u8]) -> Result<Row> {
        let mut rest = bytes.strip_prefix(&self.prefix()).ok_or_else(malformed_state)?;
        let read = |(index, (_, kind)): (usize, &(String, SqlType))| {
            if index < self.ordered {
                return read_ordered(&mut rest, kind);
            }
            let value = read_value(&mut rest)?;
            // Normalization loses the scale.
            let has_scale = kind.any(&|kind| matches!(kind, SqlType::Decimal(..)));
            Some(if has_scale { convert(&value, kind).unwrap_or(value) } else { value })
        };
        let key: Option<Row> = self.columns.iter().enumerate().map(read).collect();
        key.ok_or_else(malformed_state)
    }
}

impl Serde for KeySerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        match RowValue::columns(Some(value)) {
            Some(key) => Ok(self.encode(key)),
            None => EncodedRowSerde.serialize(topic, value),
        }
    }

    fn serialize_into(&self, topic: &str, value: &Value, out: &mut BytesMut) -> Result<bool> {
        EncodedRowSerde.serialize_into(topic, value, out)
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<Value> {
        Ok(Value::new(RowValue::from(self.decode(bytes)?)))
    }
}
