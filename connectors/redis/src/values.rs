//! Converts values to Redis strings. Performs no I/O.

use std::borrow::Cow;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, Value, logical, long_decimal};
use ottla_connect_api::json::Json;

pub type Text<'a> = Cow<'a, [u8]>;

/// Returns bytes unchanged, and formats any other value as Java does.
pub fn text(value: &Value) -> Text<'_> {
    match value {
        Value::String(text) => Cow::Borrowed(text.as_bytes()),
        Value::Bytes(bytes) => Cow::Borrowed(&bytes[..]),
        other => Cow::Owned(other.to_string().into_bytes()),
    }
}

/// Converts a record key.
///
/// # Errors
/// Fails if other keys would have the same string.
pub fn key_text(key: &Value) -> Result<Text<'_>, ConnectError> {
    if contains(key, has_milliseconds) {
        return Err(ConnectError::data(
            "The key has a time whose milliseconds would be lost; hint: convert it with the \
             TimestampConverter transform",
        ));
    }
    complete_text(key)
}

/// Converts a field of a hash or stream entry.
///
/// # Errors
/// Fails if the value has nested bytes.
pub fn field_text<'a>(schema: Option<&Schema>, value: &'a Value) -> Result<Text<'a>, ConnectError> {
    if let Value::Bytes(unscaled) = value
        && let Some(scale) =
            schema.filter(|schema| schema.is(logical::DECIMAL)).and_then(Schema::scale)
    {
        return Ok(Cow::Owned(long_decimal::text(unscaled, scale).into_bytes()));
    }
    if let Some((unscaled, scale)) = long_decimal::variable(value) {
        return Ok(Cow::Owned(long_decimal::text(unscaled, scale).into_bytes()));
    }
    if let Value::String(json) = value
        && schema.is_some_and(Schema::is_undeclared)
        && let Ok(Json::String(text)) = Json::parse(json.as_bytes())
    {
        return Ok(Cow::Owned(text.into_bytes()));
    }
    if let Value::Date(ms) = value
        && has_milliseconds(value)
    {
        // Java's format, which ends with the zone and the year, has no milliseconds.
        let fraction = format!(".{:03} UTC", ms.rem_euclid(1000));
        return Ok(Cow::Owned(value.to_string().replace(" UTC", &fraction).into_bytes()));
    }
    if contains(value, has_milliseconds) {
        ottla_connect_warnings::warn(
            "times",
            "nested times are written without their milliseconds; hint: use the Flatten transform",
        );
    }
    complete_text(value)
}

/// Like [`text`], but rejects nested bytes, whose contents Java's format omits.
fn complete_text(value: &Value) -> Result<Text<'_>, ConnectError> {
    let is_bytes = |value: &Value| matches!(value, Value::Bytes(_));
    if !is_bytes(value) && contains(value, is_bytes) {
        return Err(ConnectError::data(
            "Bytes within a struct, map or array have no string form; hint: use the Flatten or \
             ExtractField transform",
        ));
    }
    Ok(text(value))
}

fn has_milliseconds(value: &Value) -> bool {
    matches!(value, Value::Date(ms) if ms % 1000 != 0)
}

/// Returns whether any scalar in a value satisfies `test`.
fn contains(value: &Value, test: fn(&Value) -> bool) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| contains(item, test)),
        Value::Struct(record) => record.values.iter().any(|item| contains(item, test)),
        Value::Map(entries) => {
            entries.iter().any(|(key, item)| contains(key, test) || contains(item, test))
        }
        scalar => test(scalar),
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::convert::JsonConverter;

    use super::*;

    #[test]
    fn variable_scale_decimals_and_undeclared_strings_are_plain_text() {
        let variable = r#""type":"struct","name":"io.debezium.data.VariableScaleDecimal",
            "fields":[{"field":"scale","type":"int32"},{"field":"value","type":"bytes"}]"#;
        let undeclared = r#""type":"string","parameters":{"ottla.connect.undeclared":"true"}"#;
        for (schema, payload, expected) in
            [(variable, r#"{"scale":2,"value":"B88="}"#, "19.99"), (undeclared, r#""\"a\"""#, "a")]
        {
            let json = format!(r#"{{"schema":{{{schema}}},"payload":{payload}}}"#);
            let json = Json::parse(json.as_bytes()).unwrap();
            let read = JsonConverter::with_schemas().read(&json).unwrap();
            let text = field_text(read.schema.as_deref(), &read.value).unwrap();
            assert_eq!(&*text, expected.as_bytes());
        }
    }
}
