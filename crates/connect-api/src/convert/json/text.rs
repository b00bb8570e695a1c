//! A fast path for [`JsonConverter::to_json`] that serializes common types without building a tree.

use std::fmt::{Display, Write as _};

use super::JsonConverter;
use crate::data::{Schema, SchemaType, Value};
use crate::error::ConnectError;
use crate::json::Json;

/// The lowest UTF-8 lead byte of characters that are escaped as surrogate pairs, as in Java.
const FOUR_BYTES: u8 = 0xf0;
/// Whether each byte is written without an escape. A lookup is faster than four comparisons.
const IS_PLAIN: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = b' ';
    while byte < FOUR_BYTES {
        table[byte as usize] = byte != b'"' && byte != b'\\';
        byte += 1;
    }
    table
};

impl JsonConverter {
    pub(super) fn write(
        &self,
        out: &mut String,
        schema: Option<&Schema>,
        value: &Value,
    ) -> Result<(), ConnectError> {
        match (schema.map(|schema| (schema.kind, schema)), value) {
            (Some((SchemaType::Struct, schema)), Value::Struct(record))
                if schema.takes(&record.schema) && !self.has_plain_variable_decimals =>
            {
                out.push('{');
                for (index, (field, value)) in record.fields().enumerate() {
                    if index > 0 {
                        out.push(',');
                    }
                    write_text(out, &field.name);
                    out.push(':');
                    self.write(out, Some(&field.schema), value)?;
                }
                out.push('}');
            }
            (Some((SchemaType::String, schema)), Value::String(text))
                if !(self.embeds_undeclared && schema.is_undeclared()) =>
            {
                write_text(out, text);
            }
            (Some((SchemaType::Int32, _)), Value::Int32(number)) => write_integer(out, *number),
            (Some((SchemaType::Int64, _)), Value::Int64(number)) => write_integer(out, *number),
            _ => match self.to_json(schema, value)? {
                Json::Null => out.push_str("null"),
                Json::String(text) => write_text(out, &text),
                json => display(out, json),
            },
        }
        Ok(())
    }
}

fn write_text(out: &mut String, text: &str) {
    if text.bytes().fold(true, |is_plain, byte| is_plain & IS_PLAIN[usize::from(byte)]) {
        out.push('"');
        out.push_str(text);
        out.push('"');
    } else {
        display(out, Json::from(text));
    }
}

fn write_integer(out: &mut String, number: impl itoa::Integer) {
    out.push_str(itoa::Buffer::new().format(number));
}

fn display(out: &mut String, value: impl Display) {
    // Writing to a string never fails.
    let _ = write!(out, "{value}");
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::convert::Converter as _;

    #[test]
    fn undeclared_properties_are_embedded_on_request() {
        let parameters = vec![(crate::data::UNDECLARED.to_owned(), "true".to_owned())];
        let schema = Schema { parameters, ..Schema::optional(SchemaType::String) };
        let written = |converter: JsonConverter| {
            let mut text = String::new();
            let value = Value::String("[1.50]".to_owned());
            converter.write(&mut text, Some(&schema), &value).expect("the write succeeds");
            text
        };
        assert_eq!(written(JsonConverter::without_schemas(false)), r#""[1.50]""#);
        assert_eq!(written(JsonConverter::without_schemas(false).embedding_undeclared()), "[1.50]");
    }

    #[test]
    fn streamed_json_matches_the_tree() {
        let provided = r#"{"schema":{"type":"struct","fields":[{"type":"string","field":"é"},{"type":"string","field":"a\"b"},
            {"type":"int32","field":"n"},{"type":"int64","optional":true,"default":7,"field":"d"},{"type":"string","field":"s"},
            {"type":"struct","optional":true,"fields":[{"type":"double","field":"x"}],"field":"inner"}]},
            "payload":{"é":"€\u007f","a\"b":"\\\n","n":-1,"d":null,"s":"😀","inner":{"x":1e30}}}"#;
        let converter = JsonConverter::with_schemas();
        let read = converter.to_value("", Some(&Bytes::from(provided))).expect("a value");
        let schema = read.schema.as_deref();
        let mut text = String::new();
        converter.write(&mut text, schema, &read.value).expect("the write succeeds");
        assert_eq!(text, converter.to_json(schema, &read.value).expect("a tree").to_string());
    }
}
