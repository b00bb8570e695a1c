//! The formats in which `PRINT` shows keys and values.

use std::fmt;

use ottla_http_server::check_json_size;
use ottla_java::hex::to_hex;
use ottla_java::number::double_text;
use ottla_registry::framing::{Framed, SchemaId};
use ottla_registry::schema::SchemaType;
use ottla_registry::schema::avro::binary::TopLevelBytes;
use ottla_sql::catalog::{KeyWindow, Source};
use ottla_sql::datum::Datum;
use ottla_sql::formats::{self, FormatKind, avro, protobuf};
use ottla_sql::json::Json;
use ottla_sql::schemas::Schemas;
use ottla_sql::types::{Column, SqlType};

/// Plausible window bounds for a key of unknown format: the years 2000 to 2100.
const PLAUSIBLE_TIMES_MS: std::ops::Range<i64> = 946_684_800_000..4_102_444_800_000;

/// A record key or value.
#[derive(Clone, Copy)]
pub(super) struct Data<'a> {
    pub bytes: &'a [u8],
    /// The record's schema ID header value.
    pub id_header: Option<&'a [u8]>,
    pub schemas: &'a dyn Schemas,
}

/// The format of a topic's keys or values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Format {
    encoding: Encoding,
    window: Option<WindowKind>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Encoding {
    Avro(TopLevelBytes),
    Protobuf,
    JsonSr,
    Json,
    Integer,
    Bigint,
    Double,
    /// Eight bytes of unknown meaning, which are shown as a `BIGINT`.
    BigintOrDouble,
    String,
    Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WindowKind {
    Session,
    Hopping,
    Tumbling,
    HoppingOrTumbling,
}

impl Format {
    /// The format that a stream or table declares for its keys, if it has key columns.
    pub fn for_keys(source: &Source) -> Option<Self> {
        let window = source.format.window.map(|window| match window {
            KeyWindow::Session => WindowKind::Session,
            KeyWindow::Hopping(_) => WindowKind::Hopping,
            KeyWindow::Tumbling(_) => WindowKind::Tumbling,
        });
        let encoding = Encoding::declared(&source.format.key, source.key().next()?)?;
        Some(Self { encoding, window })
    }

    /// The format that a stream or table declares for its values.
    pub fn for_values(source: &Source) -> Option<Self> {
        let encoding = Encoding::declared(&source.format.value, source.value().next()?)?;
        Some(Self { encoding, window: None })
    }

    pub fn guess_value(data: Data<'_>) -> Self {
        Self { encoding: Encoding::guess(data), window: None }
    }

    pub fn guess_key(data: Data<'_>) -> Self {
        let plausible = |bytes| split_time(bytes).filter(|(_, ms)| PLAUSIBLE_TIMES_MS.contains(ms));
        let Some((rest, start)) = plausible(data.bytes) else { return Self::guess_value(data) };
        let (bytes, window) = match plausible(rest) {
            Some((key, end)) if start <= end => (key, WindowKind::Session),
            _ => (rest, WindowKind::HoppingOrTumbling),
        };
        Self { encoding: Encoding::guess(Data { bytes, ..data }), window: Some(window) }
    }

    /// Formats a key or value, or returns `None` if the data is not in this format.
    pub fn render(self, data: Data<'_>) -> Option<String> {
        let Some(window) = self.window else { return self.encoding.render(data) };
        let (rest, start) = split_time(data.bytes)?;
        // Only session window keys include the window end.
        let (bytes, end) = match window {
            WindowKind::Session => split_time(rest).map(|(key, end)| (key, end.to_string()))?,
            _ => (rest, "-".to_owned()),
        };
        let key = self.encoding.render(Data { bytes, ..data })?;
        Some(format!("[{key}@{start}/{end}]"))
    }

    /// Returns true for the fallback format, which matches any data and so predicts nothing about
    /// the next record.
    pub fn is_unrecognized(self) -> bool {
        self.encoding == Encoding::Bytes
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.encoding.name();
        match self.window {
            None => f.write_str(name),
            Some(WindowKind::Session) => write!(f, "SESSION({name})"),
            Some(WindowKind::Hopping) => write!(f, "HOPPING({name})"),
            Some(WindowKind::Tumbling) => write!(f, "TUMBLING({name})"),
            Some(WindowKind::HoppingOrTumbling) => write!(f, "HOPPING({name}) or TUMBLING({name})"),
        }
    }
}

impl Encoding {
    fn declared(format: &formats::Format, first: &Column) -> Option<Self> {
        Some(match (format.kind, &first.kind) {
            (FormatKind::None, _) => return None,
            (FormatKind::Avro, _) => {
                Self::Avro(TopLevelBytes::from_legacy(format.has_legacy_bytes()))
            }
            (FormatKind::Protobuf, _) => Self::Protobuf,
            (FormatKind::JsonSr, _) => Self::JsonSr,
            (FormatKind::Json, _) => Self::Json,
            (FormatKind::Kafka, SqlType::Integer) => Self::Integer,
            (FormatKind::Kafka, SqlType::Bigint) => Self::Bigint,
            (FormatKind::Kafka, SqlType::Double) => Self::Double,
            (FormatKind::Kafka, SqlType::Bytes) | (FormatKind::ProtobufNosr, _) => Self::Bytes,
            (FormatKind::Kafka | FormatKind::Delimited, _) => Self::String,
        })
    }

    fn guess(data: Data<'_>) -> Self {
        if let Some(encoding) = Self::registered(data) {
            return encoding;
        }
        match printable(data.bytes) {
            Some(text) if looks_like_json(text) => Self::Json,
            Some(_) => Self::String,
            None if data.bytes.len() == 8 => Self::BigintOrDouble,
            None if data.bytes.len() == 4 => Self::Integer,
            None => Self::Bytes,
        }
    }

    /// The encoding of the schema that the data refers to.
    fn registered(data: Data<'_>) -> Option<Self> {
        let schema = match Framed::read(data.id_header, data.bytes)?.id {
            SchemaId::Id(id) => data.schemas.by_id(id.cast_unsigned())?,
            SchemaId::Guid(guid) => data.schemas.try_by_guid(guid).ok()??,
        };
        Some(match schema.kind {
            SchemaType::Avro => Self::Avro(TopLevelBytes::Raw),
            SchemaType::Protobuf => Self::Protobuf,
            SchemaType::Json => Self::JsonSr,
        })
    }

    fn name(self) -> &'static str {
        match self {
            Self::Avro(_) => "AVRO",
            Self::Protobuf => "PROTOBUF",
            Self::JsonSr => "JSON_SR",
            Self::Json => "JSON",
            Self::Integer => "KAFKA_INT",
            Self::Bigint => "KAFKA_BIGINT",
            Self::Double => "KAFKA_DOUBLE",
            Self::BigintOrDouble => "KAFKA_BIGINT or KAFKA_DOUBLE",
            Self::String => "KAFKA_STRING",
            Self::Bytes => "BYTES",
        }
    }

    fn render(self, data: Data<'_>) -> Option<String> {
        let bytes = data.bytes;
        let framed = || Framed::read(data.id_header, bytes);
        let decoded = |value: Result<Datum, String>| match value {
            Ok(value) => format!("{:#}", crate::json::datum(&value)),
            Err(error) => format!("<{error}>"),
        };
        Some(match self {
            Self::Avro(bytes) => decoded(avro::decode_with(data.schemas, framed()?, bytes)),
            Self::Protobuf => decoded(protobuf::decode_with(data.schemas, framed()?)),
            Self::JsonSr => String::from_utf8_lossy(framed()?.data()).into_owned(),
            Self::Json | Self::String if bytes.contains(&0) => return None,
            Self::Json | Self::String => String::from_utf8_lossy(bytes).into_owned(),
            Self::Integer => i32::from_be_bytes(bytes.try_into().ok()?).to_string(),
            Self::Bigint | Self::BigintOrDouble => {
                i64::from_be_bytes(bytes.try_into().ok()?).to_string()
            }
            Self::Double => double_text(f64::from_be_bytes(bytes.try_into().ok()?)),
            Self::Bytes => to_hex(bytes),
        })
    }
}

/// Returns true for a JSON object or array. If the text has too many values to parse, only its
/// outer brackets are checked. That is enough, because JSON and strings are displayed the same way.
fn looks_like_json(text: &str) -> bool {
    let has_brackets = matches!(text.trim_end().as_bytes(), [b'{', .., b'}'] | [b'[', .., b']']);
    has_brackets && (check_json_size(text.as_bytes()).is_err() || Json::parse_exact(text).is_ok())
}

/// Splits off the timestamp at the end of a windowed key. The key itself is never empty.
fn split_time(bytes: &[u8]) -> Option<(&[u8], i64)> {
    let (rest, time) = bytes.split_last_chunk()?;
    (!rest.is_empty()).then_some((rest, i64::from_be_bytes(*time)))
}

/// Returns the bytes as a string if they are printable UTF-8.
fn printable(bytes: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(bytes).ok()?;
    text.chars().all(|c| !c.is_control() || c.is_whitespace()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_of_a_text_with_many_values_is_guessed_without_parsing() {
        assert!(looks_like_json("{\"a\": [1]}\n"));
        assert!(!looks_like_json("[0,oops]"));
        let values = "0,".repeat(300_000);
        assert!(looks_like_json(&format!("[{values}oops]")));
        assert!(!looks_like_json(&format!("[{values}")));
    }
}
