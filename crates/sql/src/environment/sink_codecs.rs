//! Adapts a sink's codecs to what its topic and its schema accept.

use std::sync::Arc;

use bytes::Bytes;

use super::QueryEnvironment;
use crate::catalog::Source;
use crate::datum::{Datum, Row};
use crate::formats::codec::{Codec, CodecRef};
use crate::formats::{Format, FormatKind, SCHEMA_ID};
use crate::limits::RecordLimits;
use crate::processing_errors::{ErrorReporter, ProcessingError};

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

/// A Protobuf codec that fails for a NULL that its schema would turn into a default value.
struct NullCheckingCodec(CodecRef);

impl Codec for NullCheckingCodec {
    fn write(&self, row: &[Datum]) -> Result<Bytes, String> {
        let written = self.0.write(row)?;
        if row.iter().any(has_null) && !keep_nulls(row, &self.0.read(&written)?) {
            return Err(
                "The Protobuf schema cannot hold a NULL of this row. Use COALESCE, or the \
                        schema that the view generates by default"
                    .to_owned(),
            );
        }
        Ok(written)
    }

    fn read(&self, bytes: &Bytes) -> Result<Row, String> {
        self.0.read(bytes)
    }
}

fn parts(value: &Datum) -> Vec<&Datum> {
    match value {
        Datum::Array(elements) => elements.iter().collect(),
        Datum::Map(entries) => entries.values().collect(),
        Datum::Struct(fields) => fields.iter().map(|(_, field)| field).collect(),
        _ => Vec::new(),
    }
}

fn has_null(value: &Datum) -> bool {
    value.is_null() || parts(value).into_iter().any(has_null)
}

fn keep_nulls<'d>(
    written: impl IntoIterator<Item = &'d Datum>,
    read: impl IntoIterator<Item = &'d Datum>,
) -> bool {
    written.into_iter().zip(read).all(|(written, read)| {
        if written.is_null() { read.is_null() } else { keep_nulls(parts(written), parts(read)) }
    })
}

/// Makes the codec of a view with PostgreSQL's rules reject the NULLs that a chosen Protobuf schema
/// or representation would change.
pub(super) fn checking_nulls(codec: CodecRef, sink: &Source, format: &Format) -> CodecRef {
    let is_protobuf = matches!(format.kind, FormatKind::Protobuf | FormatKind::ProtobufNosr);
    let is_exact = format.has_exact_nulls() && format.property(SCHEMA_ID).is_none();
    if is_protobuf && sink.has_exact_names && !is_exact {
        Arc::new(NullCheckingCodec(codec))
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
