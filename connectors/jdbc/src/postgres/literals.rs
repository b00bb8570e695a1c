//! Formats values for `hstore` and bit string columns, whose syntax differs from that of the
//! field's type. Performs no I/O.

use ottla_connect_api::convert::check_json_size;
use ottla_connect_api::data::{Schema, Value};
use ottla_connect_api::json::Json;

/// Maximum declared length of a bit string. Debezium reports a larger length for an unbounded bit
/// string.
const BITS_MAX: usize = 83_886_080;

/// Formats a value for a column of this type. Returns `None` if it needs no special formatting.
pub fn text(value: &Value, schema: &Schema, column: &str) -> Option<String> {
    // The catalog quotes `bit`, and schema-qualifies an extension's types if it is not on the
    // search path.
    match (column.rsplit('.').next()?.trim_matches('"'), value) {
        ("bit" | "bit varying", Value::Boolean(flag)) => Some(u8::from(*flag).to_string()),
        ("bit" | "bit varying", Value::Bytes(bytes)) if schema.is("io.debezium.data.Bits") => {
            Some(bits(bytes, schema))
        }
        ("hstore", Value::String(json)) => {
            check_json_size(json.as_bytes()).ok()?;
            let Json::Object(members) = Json::parse(json.as_bytes()).ok()? else { return None };
            hstore(members.iter().map(|(key, value)| {
                (value.is_null() || value.as_str().is_some())
                    .then(|| (key.as_str(), value.as_str()))
            }))
        }
        ("hstore", Value::Map(entries)) => hstore(entries.iter().map(|(key, value)| {
            let key = key.as_str()?;
            (value.is_null() || value.as_str().is_some()).then(|| (key, value.as_str()))
        })),
        _ => None,
    }
}

/// Formats a bit string. Debezium stores the least significant byte first and omits leading zeros.
fn bits(bytes: &[u8], schema: &Schema) -> String {
    let digits: String = bytes.iter().rev().map(|byte| format!("{byte:08b}")).collect();
    let digits = digits.trim_start_matches('0');
    let length = schema.parameters.iter().find(|(name, _)| name == "length");
    let length = length
        .and_then(|(_, length)| length.parse::<usize>().ok())
        .filter(|length| *length <= BITS_MAX);
    "0".repeat(length.unwrap_or(1).saturating_sub(digits.len())) + digits
}

/// Formats an `hstore` literal. Returns `None` if a key or value is not a string.
fn hstore<'a>(pairs: impl Iterator<Item = Option<(&'a str, Option<&'a str>)>>) -> Option<String> {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    let pairs = pairs.map(|pair| {
        let (key, value) = pair?;
        Some(format!("{}=>{}", quoted(key), value.map_or_else(|| "NULL".to_owned(), quoted)))
    });
    Some(pairs.collect::<Option<Vec<String>>>()?.join(","))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::SchemaType;

    use super::*;

    #[test]
    fn json_objects_become_hstores_and_bits_become_digits() {
        let mut schema = Schema::new(SchemaType::Bytes).named("io.debezium.data.Bits");
        schema.parameters.push(("length".to_owned(), "13".to_owned()));
        let string = |text: &str| Value::String(text.to_owned());
        for (value, column, expected) in [
            (string(r#"{"a":"\"","b c":null}"#), "hstore", Some(r#""a"=>"\"","b c"=>NULL"#)),
            (
                Value::Map(vec![(string("a"), string("1"))]),
                "extensions.hstore",
                Some(r#""a"=>"1""#),
            ),
            (string("a=>1"), "hstore", None),
            (Value::Boolean(true), "\"bit\"", Some("1")),
            (Value::Bytes(vec![5, 1].into()), "\"bit\"", Some("0000100000101")),
            (Value::Bytes(vec![5].into()), "bytea", None),
        ] {
            assert_eq!(text(&value, &schema, column).as_deref(), expected, "{value}");
        }
    }
}
