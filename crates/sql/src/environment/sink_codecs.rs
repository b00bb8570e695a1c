//! Adapts a sink's codecs to what its topic and its schema accept.

use std::sync::Arc;

use bytes::Bytes;

use super::QueryEnvironment;
use crate::catalog::Source;
use crate::datum::{Datum, Row};
use crate::formats::codec::{Codec, CodecRef};
use crate::formats::{Format, FormatKind};
use crate::limits::RecordLimits;
use crate::processing_errors::{ErrorReporter, ProcessingError};
use crate::types::SqlType;

/// A codec that fails to serialize a row if the topic's schema validation would reject it. The
/// topic's gate then reports and skips the row.
struct ValidatingCodec {
    codec: CodecRef,
    limits: RecordLimits,
    is_validated: fn(&RecordLimits) -> bool,
}

impl Codec for ValidatingCodec {
    fn write(&self, row: &[Datum]) -> Result<Bytes, String> {
        let written = self.codec.write(row)?;
        if (self.is_validated)(&self.limits) {
            self.codec.validate(&written)?;
        }
        Ok(written)
    }

    fn read(&self, bytes: &Bytes) -> Result<Row, String> {
        self.codec.read(bytes)
    }
}

/// A codec that writes rows without the columns that its schema lacks, and reports each lost value.
struct OmittingCodec {
    codec: CodecRef,
    /// The index of each omitted column, with the error to report.
    omitted: Vec<(usize, ProcessingError)>,
    reporter: ErrorReporter,
}

impl Codec for OmittingCodec {
    fn write(&self, row: &[Datum]) -> Result<Bytes, String> {
        let mut row = row.to_vec();
        for (index, error) in &self.omitted {
            if row.get_mut(*index).is_some_and(|value| !std::mem::take(value).is_null()) {
                (self.reporter)(error.clone());
            }
        }
        self.codec.write(&row)
    }

    fn read(&self, bytes: &Bytes) -> Result<Row, String> {
        self.codec.read(bytes)
    }
}

/// A Protobuf codec that fails for a NULL element, which the format would turn into a default value.
struct ExactElementsCodec {
    codec: CodecRef,
    kinds: Vec<SqlType>,
}

impl Codec for ExactElementsCodec {
    fn write(&self, row: &[Datum]) -> Result<Bytes, String> {
        if row.iter().zip(&self.kinds).any(|(value, kind)| loses_null(value, kind)) {
            return Err(
                "Protobuf has no NULL in an array or a map. Use ARRAY_REMOVE, JSON or AVRO"
                    .to_owned(),
            );
        }
        self.codec.write(row)
    }

    fn read(&self, bytes: &Bytes) -> Result<Row, String> {
        self.codec.read(bytes)
    }
}

fn loses_null(value: &Datum, kind: &SqlType) -> bool {
    // The default of these types is not a valid value, and is read as NULL.
    let keeps_null = |kind: &SqlType| kind.is_text_in_ksqldb() || *kind == SqlType::Numeric;
    let is_lost =
        |element: &Datum, kind| element.is_null() && !keeps_null(kind) || loses_null(element, kind);
    match (value, kind) {
        (Datum::Array(elements), SqlType::Array(kind)) => {
            elements.iter().any(|element| is_lost(element, kind))
        }
        (Datum::Map(entries), SqlType::Map(_, kind)) => {
            entries.values().any(|element| is_lost(element, kind))
        }
        (Datum::Struct(fields), SqlType::Struct(kinds)) => {
            fields.iter().zip(kinds).any(|((_, field), (_, kind))| loses_null(field, kind))
        }
        _ => false,
    }
}

/// Makes the value codec of a view with PostgreSQL's rules reject the elements that it would change.
pub(super) fn with_exact_elements(codec: CodecRef, sink: &Source) -> CodecRef {
    let is_protobuf =
        matches!(sink.format.value.kind, FormatKind::Protobuf | FormatKind::ProtobufNosr);
    if is_protobuf && sink.has_exact_names && sink.value().any(|column| column.kind.is_nested()) {
        Arc::new(ExactElementsCodec {
            codec,
            kinds: sink.value().map(|column| column.kind.clone()).collect(),
        })
    } else {
        codec
    }
}

impl QueryEnvironment {
    /// Makes a sink's codec validate its output whenever `is_validated` holds for the topic.
    pub(super) fn validating(
        &self,
        codec: CodecRef,
        format: &Format,
        topic: &str,
        is_validated: fn(&RecordLimits) -> bool,
    ) -> CodecRef {
        // The other formats can only write data that is valid for its schema.
        match self.limits.as_ref().filter(|_| format.kind == FormatKind::JsonSr) {
            Some(limits) => {
                Arc::new(ValidatingCodec { codec, limits: limits.for_topic(topic), is_validated })
            }
            None => codec,
        }
    }

    /// Makes a sink's value codec omit the columns that its schema lacks. Such a query is rejected
    /// today, but one that an earlier release accepted must keep writing its rows.
    pub(super) fn omitting(&self, codec: CodecRef, sink: &Source) -> CodecRef {
        let Some((query, reporter)) = &self.reporting else { return codec };
        let missing = sink.value().enumerate().filter(|(_, column)| !codec.has_field(&column.name));
        let omitted: Vec<_> = missing
            .map(|(index, column)| {
                let message = format!(
                    "Column `{}` was not written to {}, because the query's schema has no such \
                     field. Register a schema that has the field, and create the query again.",
                    column.name, sink.format.topic
                );
                (index, ProcessingError::new(query, message, None, None))
            })
            .collect();
        if omitted.is_empty() {
            return codec;
        }
        Arc::new(OmittingCodec { codec, omitted, reporter: Arc::clone(reporter) })
    }
}
