//! Topics read by several sources in the same query.
//!
//! Kafka Streams has one source node per topic, with a single serde. That serde decodes the value
//! once for each source and concatenates the columns, and each source then selects its own.

use std::ops::Range;

use bytes::Bytes;
use ottla_streams_core::dsl::Stream;
use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::record::Header;
use ottla_streams_core::serde::{Serde, SerdeRef};
use ottla_streams_core::value::Value;

use super::row_mapper;
use crate::datum::{Datum, Row};
use crate::row::RowValue;

/// Decodes a value into the columns of several sources.
pub(super) struct ConcatenatingSerde {
    /// Each source's serde and value column count.
    pub parts: Vec<(SerdeRef, usize)>,
}

impl Serde for ConcatenatingSerde {
    fn serialize(&self, topic: &str, _value: &Value) -> Result<Bytes> {
        let message = format!("The source topic {topic} is read-only");
        Err(Error::new(ErrorKind::IllegalState, message))
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        self.deserialize_with_headers(topic, &[], bytes)
    }

    fn deserialize_with_headers(
        &self,
        topic: &str,
        headers: &[Header],
        bytes: &Bytes,
    ) -> Result<Value> {
        let mut row = Row::new();
        for (serde, count) in &self.parts {
            let end = row.len() + count;
            let part = serde.deserialize_with_headers(topic, headers, bytes)?;
            row.extend_from_slice(part.cast::<RowValue>()?);
            row.resize(end, Datum::Null);
        }
        Ok(Value::new(RowValue::from(row)))
    }
}

/// Returns a stream with the `columns` of one source.
pub(super) fn select_columns(stream: &Stream, columns: Range<usize>) -> Result<Stream> {
    let mapper = row_mapper(move |_, row| row[columns.clone()].iter().cloned().collect());
    stream.map_values(mapper, None)
}
