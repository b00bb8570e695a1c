//! Conversions between strings and bytes, for a column of one type and a field of the other.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use super::{Format, exact};
use crate::datum::Datum;

/// How a string corresponds to bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TextEncoding {
    /// The rule of Avro and Protobuf, in which a field can change between `string` and `bytes`.
    Utf8,
    /// The rule of JSON, and of sources that have [`Format::has_legacy_bytes`].
    Base64,
}

impl TextEncoding {
    pub fn for_format(format: &Format) -> Self {
        if format.has_legacy_bytes() { Self::Base64 } else { Self::Utf8 }
    }

    /// Converts a string for a `bytes` field. Returns `None` if it is not in this encoding.
    pub fn to_bytes(self, text: &str) -> Option<Bytes> {
        match self {
            Self::Utf8 => Some(Bytes::copy_from_slice(text.as_bytes())),
            Self::Base64 => STANDARD.decode(text).ok().map(Bytes::from),
        }
    }

    /// Converts a value for a `string` field.
    pub fn to_text(self, value: &Datum) -> Result<String, String> {
        match (self, value) {
            (Self::Utf8, Datum::Bytes(bytes)) => exact::text(bytes).map(str::to_owned),
            _ => Ok(value.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_registry::schema::SchemaType;

    use super::*;
    use crate::formats::codec::{CodecRef, Layout};
    use crate::formats::{FormatKind, codec};
    use crate::schemas::{MemorySchemas, Schemas};
    use crate::types::SqlType;

    fn codec_for(format: &Format, field: &str, column: SqlType) -> CodecRef {
        let avro = r#"{"type":"record","name":"R","fields":[{"name":"v","type":"TYPE"}]}"#;
        let (kind, schema) = match format.kind {
            FormatKind::Avro => (SchemaType::Avro, avro),
            _ => (SchemaType::Protobuf, r#"syntax = "proto3"; message R { TYPE v = 1; }"#),
        };
        let schemas: Arc<dyn Schemas> = Arc::new(MemorySchemas::default());
        schemas.register("t-value", kind, &schema.replace("TYPE", field)).unwrap();
        let columns = [("V".to_owned(), column)];
        let layout = Layout { columns: &columns, is_unwrapped: false, subject: "t-value" };
        codec(format, &layout, &schemas).unwrap()
    }

    #[test]
    fn only_legacy_sources_convert_with_base64() {
        for kind in [FormatKind::Avro, FormatKind::Protobuf] {
            let mut legacy = Format::from(kind);
            legacy.use_legacy_bytes();
            for (format, text) in [(kind.into(), "abcd"), (legacy, "YWJjZA==")] {
                for field in ["string", "bytes"] {
                    let as_text = codec_for(&format, field, SqlType::String);
                    let as_bytes = codec_for(&format, field, SqlType::Bytes);
                    let text = [Datum::string(text)];
                    let bytes = [Datum::Bytes("abcd".into())];
                    assert_eq!(as_text.read(&as_bytes.write(&bytes).unwrap()).unwrap(), text);
                    assert_eq!(as_bytes.read(&as_text.write(&text).unwrap()).unwrap(), bytes);
                }
            }
        }
    }

    #[test]
    fn invalid_utf8_is_not_converted() {
        let row = [Datum::Bytes(vec![0xff].into())];
        for format in [FormatKind::Avro, FormatKind::Protobuf].map(Format::from) {
            let written = codec_for(&format, "bytes", SqlType::Bytes).write(&row).unwrap();
            assert!(codec_for(&format, "bytes", SqlType::String).read(&written).is_err());
            assert!(codec_for(&format, "string", SqlType::Bytes).write(&row).is_err());
        }
    }
}
