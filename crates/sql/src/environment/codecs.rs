//! Creates the codecs for a stream or a table.

use std::sync::Arc;

use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::serde::SerdeRef;

use super::QueryEnvironment;
use super::serdes::{CodecSerde, windowed};
use super::sink_codecs::checking_nulls;
use crate::catalog::Source;
use crate::formats::codec::{CodecRef, Layout, codec};
use crate::formats::json_text::{InferredJsonCodec, JsonCodec};
use crate::formats::{Format, FormatKind, INFERRED, INFERRED_EXACTLY};
use crate::limits::RecordLimits;
use crate::processing_errors::ProcessingError;
use crate::types::{Column, SqlType};

impl QueryEnvironment {
    /// Returns the codec that writes a sink's keys, without their windows.
    pub fn sink_key_codec(&self, sink: &Source) -> Result<CodecRef> {
        let format = &sink.format;
        let codec = checking_nulls(self.key_codec(sink)?, sink, &format.key);
        Ok(self.validating(codec, &format.key, &format.topic, RecordLimits::validates_keys))
    }

    /// Returns the codec that writes a sink's values.
    pub fn sink_value_codec(&self, sink: &Source) -> Result<CodecRef> {
        let format = &sink.format;
        let codec =
            checking_nulls(self.omitting(self.value_codec(sink)?, sink), sink, &format.value);
        Ok(self.validating(codec, &format.value, &format.topic, RecordLimits::validates_values))
    }

    /// Returns the serde for a source's keys.
    pub fn key_serde(&self, source: &Source) -> Result<SerdeRef> {
        Ok(windowed(CodecSerde::for_keys(self.key_codec(source)?), source.format.window))
    }

    /// Returns the codec for a source's keys, without their windows.
    pub fn key_codec(&self, source: &Source) -> Result<CodecRef> {
        let format = &source.format;
        let subject = format!("{}-key", format.topic);
        let layout = Layout {
            columns: &pairs(source.key()),
            is_unwrapped: format.is_key_unwrapped,
            subject: &subject,
        };
        self.codec(&format.key, &layout)
    }

    /// Returns the codec for a source's values.
    pub fn value_codec(&self, source: &Source) -> Result<CodecRef> {
        let format = &source.format;
        if let Some(inference) = format.value.property(INFERRED) {
            let environment = self.clone();
            let report = Box::new(move |message| environment.report(message, None));
            let columns = pairs(source.value());
            let is_lenient = inference != INFERRED_EXACTLY;
            return Ok(Arc::new(InferredJsonCodec::new(
                &columns,
                &format.topic,
                is_lenient,
                report,
            )));
        }
        let subject = format!("{}-value", format.topic);
        let layout = Layout {
            columns: &pairs(source.value()),
            is_unwrapped: format.is_value_unwrapped,
            subject: &subject,
        };
        self.codec(&format.value, &layout)
    }

    /// Creates a codec. In the `JSON` format, it reports each number whose fraction it drops.
    fn codec(&self, format: &Format, layout: &Layout<'_>) -> Result<CodecRef> {
        let (FormatKind::Json, Some((query, reporter))) = (format.kind, self.reporting.clone())
        else {
            return codec(format, layout, &self.schemas)
                .map_err(|error| Error::new(ErrorKind::Topology, error.message.clone()));
        };
        let subject = layout.subject.to_owned();
        let report = move |number: &str| {
            let message = format!(
                "The fraction of the number {number} in {subject} was dropped. Declare its column \
                 as DOUBLE or DECIMAL to keep it."
            );
            reporter(ProcessingError::new(&query, message, None, None));
        };
        let json = JsonCodec::new(layout.columns.to_vec(), layout.is_unwrapped);
        Ok(Arc::new(json.with_truncation_listener(Box::new(report))))
    }
}

/// Returns true if ksqlDB writes a null value when the sink's only value column is null.
pub(crate) fn has_nullable_value(sink: &Source) -> bool {
    let kind = sink.format.value.kind;
    sink.value().count() == 1
        && (sink.format.is_value_unwrapped && kind.can_unwrap() || kind == FormatKind::Kafka)
}

fn pairs<'c>(columns: impl Iterator<Item = &'c Column>) -> Vec<(String, SqlType)> {
    columns.map(|column| (column.name.clone(), column.kind.clone())).collect()
}
