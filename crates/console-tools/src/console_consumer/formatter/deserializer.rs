//! Converts bytes to text as Kafka's deserializer classes do.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::io::Write as _;

use encoding_rs::{UTF_16BE, UTF_16LE};
use ottla_java::number::{double_text, float_text};
use ottla_tool_options::connect::Properties;
use ottla_tool_options::output;

use super::FormatError;
use super::windowed::Windowed;

pub(super) const PACKAGE: &str = "org.apache.kafka.common.serialization.";

/// The part of a record to deserialize.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    Key,
    Value,
    Headers,
}

/// A deserializer whose result is printed as Java would print it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Deserializer {
    /// No deserializer: the bytes are printed unchanged.
    Raw,
    Text(Encoding),
    Short,
    Integer,
    Long,
    Float,
    Double,
    Boolean,
    Uuid,
    Void,
    Bytes,
    ByteArray,
    ByteBuffer,
    Windowed(Windowed),
}

/// The supported Java character sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Utf8,
    Latin1,
    Ascii,
    /// Big-endian, unless a byte order mark says otherwise.
    Utf16,
    Utf16Be,
    Utf16Le,
}

impl Deserializer {
    /// Returns the deserializer configured for `field`. For an unknown class, logs an error and
    /// falls back to raw bytes.
    pub(super) fn for_field(field: Field, properties: &Properties) -> Self {
        let key = match field {
            Field::Key => "key.deserializer",
            Field::Value => "value.deserializer",
            Field::Headers => "headers.deserializer",
        };
        let Some(class) = properties.get(key) else { return Self::Raw };
        let encoding = encoding(field, key, properties);
        let created = match Windowed::from_class_name(class, key, properties) {
            Some(windowed) => windowed.map(Self::Windowed),
            None => Self::from_class_name(class, encoding)
                .ok_or_else(|| format!("java.lang.ClassNotFoundException: {class}")),
        };
        created.unwrap_or_else(|exception| {
            output::log_error(
                format_args!("Unable to instantiate a deserializer from {class}"),
                "org.apache.kafka.tools.consumer.DefaultMessageFormatter",
            );
            output::tolerated_error(exception);
            Self::Raw
        })
    }

    /// Returns the deserializer for a class name, with default settings.
    pub(super) fn plain(class: &str) -> Option<Self> {
        Self::from_class_name(class, Encoding::Utf8)
    }

    fn from_class_name(class: &str, encoding: Encoding) -> Option<Self> {
        Some(match class.strip_prefix(PACKAGE)?.strip_suffix("Deserializer")? {
            "String" => Self::Text(encoding),
            "Short" => Self::Short,
            "Integer" => Self::Integer,
            "Long" => Self::Long,
            "Float" => Self::Float,
            "Double" => Self::Double,
            "Boolean" => Self::Boolean,
            "UUID" => Self::Uuid,
            "Void" => Self::Void,
            "Bytes" => Self::Bytes,
            "ByteArray" => Self::ByteArray,
            "ByteBuffer" => Self::ByteBuffer,
            _ => return None,
        })
    }

    /// Appends the value as Java's `toString()` would format it.
    pub(super) fn write(&self, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), FormatError> {
        // Writing to memory cannot fail.
        let _ = match self {
            Self::Raw => out.write_all(bytes),
            Self::Text(encoding) => out.write_all(encoding.decode(bytes).as_bytes()),
            Self::Short => write!(out, "{}", i16::from_be_bytes(fixed_size(bytes, "Short")?)),
            Self::Integer => write!(out, "{}", i32::from_be_bytes(fixed_size(bytes, "Integer")?)),
            Self::Long => write!(out, "{}", i64::from_be_bytes(fixed_size(bytes, "Long")?)),
            Self::Float => {
                let value = f32::from_be_bytes(fixed_size(bytes, "Float")?);
                out.write_all(float_text(value).as_bytes())
            }
            Self::Double => {
                let value = f64::from_be_bytes(fixed_size(bytes, "Double")?);
                out.write_all(double_text(value).as_bytes())
            }
            Self::Boolean => match fixed_size(bytes, "Boolean")? {
                [0] => out.write_all(b"false"),
                [1] => out.write_all(b"true"),
                [other] => {
                    return Err(serialization_error(&format!(
                        "Unexpected byte received by BooleanDeserializer: {}",
                        other.cast_signed()
                    )));
                }
            },
            Self::Uuid => out.write_all(uuid(bytes)?.as_bytes()),
            Self::Windowed(windowed) => return windowed.write(bytes, out),
            Self::Void => {
                return Err(FormatError(
                    "java.lang.IllegalArgumentException: Data should be null for a VoidDeserializer."
                        .to_owned(),
                ));
            }
            Self::Bytes => out.write_all(escaped(bytes).as_bytes()),
            // Java prints the array's type and identity hash. The length is more useful than that
            // arbitrary number.
            Self::ByteArray => write!(out, "[B@{:x}", bytes.len()),
            Self::ByteBuffer => {
                let size = bytes.len();
                write!(out, "java.nio.HeapByteBuffer[pos=0 lim={size} cap={size}]")
            }
        };
        Ok(())
    }
}

fn encoding(field: Field, prefix: &str, properties: &Properties) -> Encoding {
    // Headers use the same setting names as values.
    let own = if field == Field::Key { "key" } else { "value" };
    let specific = properties.get(&format!("{prefix}.{own}.deserializer.encoding"));
    let name = specific.or_else(|| properties.get(&format!("{prefix}.deserializer.encoding")));
    name.and_then(|name| Encoding::from_name(name)).unwrap_or(Encoding::Utf8)
}

impl Encoding {
    fn from_name(name: &str) -> Option<Self> {
        Some(match name.to_ascii_uppercase().as_str() {
            "UTF-8" | "UTF8" => Self::Utf8,
            "ISO-8859-1" | "ISO8859_1" | "LATIN1" => Self::Latin1,
            "US-ASCII" | "ASCII" => Self::Ascii,
            "UTF-16" => Self::Utf16,
            "UTF-16BE" => Self::Utf16Be,
            "UTF-16LE" => Self::Utf16Le,
            _ => return None,
        })
    }

    fn decode(self, bytes: &[u8]) -> Cow<'_, str> {
        match self {
            Self::Utf8 => String::from_utf8_lossy(bytes),
            Self::Latin1 => encoding_rs::mem::decode_latin1(bytes),
            Self::Ascii => {
                let ascii =
                    |byte: &u8| if byte.is_ascii() { char::from(*byte) } else { '\u{fffd}' };
                bytes.iter().map(ascii).collect()
            }
            Self::Utf16 => UTF_16BE.decode(bytes).0,
            Self::Utf16Be => UTF_16BE.decode_without_bom_handling(bytes).0,
            Self::Utf16Le => UTF_16LE.decode_without_bom_handling(bytes).0,
        }
    }
}

fn serialization_error(message: &str) -> FormatError {
    FormatError(format!("org.apache.kafka.common.errors.SerializationException: {message}"))
}

fn fixed_size<const N: usize>(bytes: &[u8], name: &str) -> Result<[u8; N], FormatError> {
    bytes.try_into().map_err(|_| {
        let subject = if name == "Float" || name == "Double" { "Deserializer" } else { name };
        let name = if subject == "Deserializer" {
            subject.to_owned()
        } else {
            format!("{name}Deserializer")
        };
        serialization_error(&format!("Size of data received by {name} is not {N}"))
    })
}

/// Parses five hexadecimal groups like Java's `UUID.fromString`, and formats them like `toString`.
fn uuid(bytes: &[u8]) -> Result<String, FormatError> {
    let invalid = || serialization_error("Error parsing data into UUID");
    let text = std::str::from_utf8(bytes).map_err(|_| invalid())?;
    let parts: Vec<&str> = text.split('-').collect();
    if parts.len() != 5 || text.len() > 36 {
        return Err(invalid());
    }
    let widths = [8, 4, 4, 4, 12];
    let mut formatted = String::new();
    for (index, (part, width)) in parts.iter().zip(widths).enumerate() {
        let number = u64::from_str_radix(part, 16).map_err(|_| invalid())?;
        let kept = number & ((1 << (4 * width)) - 1);
        let dash = if index == 0 { "" } else { "-" };
        // Writing to a string cannot fail.
        let _ = write!(formatted, "{dash}{kept:0width$x}");
    }
    Ok(formatted)
}

/// Formats bytes like Kafka's `Bytes` class: printable ASCII unchanged, and everything else in
/// hexadecimal.
fn escaped(bytes: &[u8]) -> String {
    let mut formatted = String::new();
    for byte in bytes {
        match byte {
            b' '..=b'~' if *byte != b'\\' => formatted.push(char::from(*byte)),
            // Writing to a string cannot fail.
            _ => {
                let _ = write!(formatted, "\\x{byte:02X}");
            }
        }
    }
    formatted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format_value(class: &str, bytes: &[u8]) -> Result<String, String> {
        let deserializer =
            Deserializer::from_class_name(&format!("{PACKAGE}{class}"), Encoding::Utf8);
        let mut out = Vec::new();
        let result = deserializer.expect("a known class").write(bytes, &mut out);
        let convert_error = |FormatError(text): FormatError| {
            text.rsplit_once(": ").map_or(text.clone(), |(_, message)| message.to_owned())
        };
        result.map_err(convert_error).map(|()| String::from_utf8_lossy(&out).into_owned())
    }

    #[test]
    fn values_are_formatted_like_java() {
        let cases: [(&str, &[u8], Result<&str, &str>); 14] = [
            ("StringDeserializer", b"a\xff", Ok("a\u{fffd}")),
            ("ShortDeserializer", b"v1", Ok("30257")),
            ("IntegerDeserializer", &[0xff, 0xff, 0xff, 0xff], Ok("-1")),
            ("LongDeserializer", &[0, 0, 0, 0, 0, 0, 1, 0], Ok("256")),
            ("LongDeserializer", b"v1", Err("Size of data received by LongDeserializer is not 8")),
            ("DoubleDeserializer", &1.5f64.to_be_bytes(), Ok("1.5")),
            ("FloatDeserializer", &0.1f32.to_be_bytes(), Ok("0.1")),
            ("DoubleDeserializer", b"v", Err("Size of data received by Deserializer is not 8")),
            ("BooleanDeserializer", &[1], Ok("true")),
            ("BooleanDeserializer", &[7], Err("7")),
            ("UUIDDeserializer", b"1-2-3-4-5", Ok("00000001-0002-0003-0004-000000000005")),
            ("UUIDDeserializer", b"v1", Err("Error parsing data into UUID")),
            ("BytesDeserializer", b"a\\\x00\xff", Ok("a\\x5C\\x00\\xFF")),
            ("ByteBufferDeserializer", b"v1", Ok("java.nio.HeapByteBuffer[pos=0 lim=2 cap=2]")),
        ];
        for (class, bytes, expected) in cases {
            let expected = expected.map(str::to_owned).map_err(str::to_owned);
            assert_eq!(format_value(class, bytes), expected, "{class} {bytes:?}");
        }
    }

    #[test]
    fn encodings_match_java() {
        let cases = [
            ("ISO-8859-1", &b"\xe9"[..], "é"),
            ("us-ascii", b"a\xe9", "a\u{fffd}"),
            ("UTF-16BE", b"\x00a", "a"),
            ("UTF-16LE", b"a\x00", "a"),
            ("UTF-16", b"\xfe\xff\x00a", "a"),
            ("UTF-16", b"\xff\xfea\x00", "a"),
            ("UTF-16", b"\x00a\x00", "a\u{fffd}"),
        ];
        for (name, bytes, expected) in cases {
            assert_eq!(
                Encoding::from_name(name).expect("a known name").decode(bytes),
                expected,
                "{name}"
            );
        }
        assert_eq!(Encoding::from_name("klingon"), None);
    }
}
