//! Formats records with schemas from a schema registry, as Confluent's formatters do.

use std::io::Write as _;
use std::sync::Arc;

use ottla_client::consumer::ConsumerRecord;
use ottla_serializers as serializers;
use ottla_serializers::ReaderSettings;
use ottla_tool_options::connect::Properties;
use ottla_wire::records::TimestampType;

use super::FormatError;
use super::deserializer::{Deserializer, Field};
use crate::schema_formats;

/// Prints selected fields of a record, with the key and value as JSON.
#[derive(Debug)]
pub(in crate::console_consumer) struct SchemaFormatter {
    prints_timestamp: bool,
    prints_partition: bool,
    prints_offset: bool,
    prints_headers: bool,
    prints_key: bool,
    prints_ids: bool,
    separator: Vec<u8>,
    line_separator: Vec<u8>,
    headers_separator: Vec<u8>,
    id_separator: Vec<u8>,
    /// `key.deserializer`, for keys without a schema.
    plain_key: Option<Deserializer>,
    headers: Deserializer,
    key: serializers::Deserializer,
    value: serializers::Deserializer,
}

impl SchemaFormatter {
    pub(super) fn new(properties: &Properties) -> Result<Self, FormatError> {
        let flag = |key: &str| {
            properties.get(key).is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
        };
        let bytes = |key: &str, default: &str| {
            properties.get(key).map_or(default, String::as_str).as_bytes().to_vec()
        };
        let invalid = |error: serializers::ConfigError| {
            FormatError(format!("org.apache.kafka.common.config.ConfigException: {error}"))
        };
        let registry = Arc::new(schema_formats::registry(properties).map_err(invalid)?);
        let deserializer = |field| {
            let settings = ReaderSettings::from_properties(field, properties).map_err(invalid)?;
            Ok(serializers::Deserializer::with_settings(Arc::clone(&registry), settings))
        };
        let has_plain_key = properties.contains_key("key.deserializer");
        Ok(Self {
            prints_timestamp: flag("print.timestamp"),
            prints_partition: flag("print.partition"),
            prints_offset: flag("print.offset"),
            prints_headers: flag("print.headers"),
            prints_key: flag("print.key"),
            prints_ids: flag("print.schema.ids"),
            separator: bytes("key.separator", "\t"),
            line_separator: bytes("line.separator", "\n"),
            headers_separator: bytes("headers.separator", "\n"),
            id_separator: bytes("schema.id.separator", "\t"),
            plain_key: has_plain_key.then(|| Deserializer::for_field(Field::Key, properties)),
            headers: Deserializer::for_field(Field::Headers, properties),
            key: deserializer(serializers::Field::Key)?,
            value: deserializer(serializers::Field::Value)?,
        })
    }

    pub(super) async fn write(
        &self,
        record: &ConsumerRecord,
        out: &mut Vec<u8>,
    ) -> Result<(), FormatError> {
        self.write_position(record, out)?;
        if self.prints_key {
            match (&self.plain_key, record.key.as_deref()) {
                (Some(plain), key) => plain.write(key.unwrap_or(b"null"), out)?,
                (None, key) => self.write_data(&self.key, record, key, out).await?,
            }
            out.extend_from_slice(&self.separator);
        }
        self.write_data(&self.value, record, record.value.as_deref(), out).await?;
        out.extend_from_slice(&self.line_separator);
        Ok(())
    }

    fn write_position(
        &self,
        record: &ConsumerRecord,
        out: &mut Vec<u8>,
    ) -> Result<(), FormatError> {
        let timestamp = match record.timestamp_type {
            TimestampType::CreateTime => "CreateTime",
            TimestampType::LogAppendTime => "LogAppendTime",
        };
        for (is_printed, text) in [
            (self.prints_timestamp, format!("{timestamp}:{}", record.timestamp)),
            (self.prints_partition, format!("Partition:{}", record.partition)),
            (self.prints_offset, format!("Offset:{}", record.offset)),
        ] {
            if is_printed {
                out.extend_from_slice(text.as_bytes());
                out.extend_from_slice(&self.separator);
            }
        }
        if !self.prints_headers {
            return Ok(());
        }
        if record.headers.is_empty() {
            out.extend_from_slice(b"NO_HEADERS");
        }
        for (index, header) in record.headers.iter().enumerate() {
            if index > 0 {
                out.extend_from_slice(&self.headers_separator);
            }
            out.extend_from_slice(header.key_text().as_bytes());
            out.push(b':');
            self.headers.write(header.value.as_deref().unwrap_or(b"null"), out)?;
        }
        out.extend_from_slice(&self.separator);
        Ok(())
    }

    async fn write_data(
        &self,
        deserializer: &serializers::Deserializer,
        record: &ConsumerRecord,
        bytes: Option<&[u8]>,
        out: &mut Vec<u8>,
    ) -> Result<(), FormatError> {
        let headers = &record.headers;
        let Some(bytes) = bytes else {
            out.extend_from_slice(b"null");
            return Ok(());
        };
        let failed = |error: serializers::Error| {
            FormatError(format!("org.apache.kafka.common.errors.SerializationException: {error}"))
        };
        let json = deserializer.deserialize_json_with_headers(&record.topic, headers, bytes).await;
        out.extend_from_slice(json.map_err(failed)?.as_bytes());
        if self.prints_ids {
            let id = deserializer.schema_id(headers, bytes).map_err(failed)?;
            out.extend_from_slice(&self.id_separator);
            // Writing to memory cannot fail.
            let _ = write!(out, "{id}");
        }
        Ok(())
    }
}
