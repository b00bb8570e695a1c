//! Converts record keys and values to documents. Performs no I/O.

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::java_text::hash_map_order;
use ottla_connect_api::data::{Schema, SchemaAndValue, Value, logical, long_number};
use ottla_connectors_common::placeholders::{PLACEHOLDER, Placeholders};

use crate::bson::{Bson, Decimal128, Document};

/// Converts a struct, map, JSON string or BSON bytes to a document. Returns `None` for null.
///
/// # Errors
/// Fails for any other data.
pub fn document(
    data: &SchemaAndValue,
    fills_defaults: bool,
) -> Result<Option<Document>, ConnectError> {
    let document = match &data.value {
        Value::Null => return Ok(None),
        Value::String(text) => Document::parse(text),
        Value::Bytes(bytes) => {
            Document::decode(bytes).ok_or("the bytes are not valid BSON".to_owned())
        }
        value => match bson(data.schema.as_deref(), value, fills_defaults)? {
            Bson::Document(document) => Ok(document),
            _ => Err("expected a struct, a map, JSON or BSON".to_owned()),
        },
    };
    document.map(Some).map_err(|reason| ConnectError::data(format!("not a document: {reason}")))
}

/// Returns the fields that hold Debezium's placeholder for a value that the source database did not
/// send.
pub fn unavailable_fields<'a>(placeholders: &Placeholders, value: &'a Value) -> Vec<&'a str> {
    match value {
        Value::Struct(record) => {
            let unavailable = record
                .fields()
                .filter(|(field, value)| placeholders.is_placeholder(&field.schema, value));
            unavailable.map(|(field, _)| field.name.as_str()).collect()
        }
        Value::Map(entries) => {
            let unavailable =
                entries.iter().filter(|(_, value)| value.as_str() == Some(PLACEHOLDER));
            unavailable.filter_map(|(name, _)| name.as_str()).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the value that a struct's field is written with.
pub fn field_value<'a>(schema: &'a Schema, value: &'a Value, fills_defaults: bool) -> &'a Value {
    schema.default.as_ref().filter(|_| fills_defaults && value.is_null()).unwrap_or(value)
}

/// Converts a value. Debezium's types are left to [`native`](super::native).
///
/// # Errors
/// Fails if a declared decimal does not fit `Decimal128`.
pub fn bson(
    schema: Option<&Schema>,
    value: &Value,
    fills_defaults: bool,
) -> Result<Bson, ConnectError> {
    let element = schema.and_then(|schema| schema.element.as_deref());
    let too_long = || ConnectError::data("a decimal has more than the 34 digits of Decimal128");
    Ok(match value {
        Value::Null => Bson::Null,
        Value::Int8(number) => Bson::Int32((*number).into()),
        Value::Int16(number) => Bson::Int32((*number).into()),
        Value::Int32(number) => Bson::Int32(*number),
        Value::Int64(number) => Bson::Int64(*number),
        Value::Float32(number) => Bson::Double((*number).into()),
        Value::Float64(number) => Bson::Double(*number),
        Value::Boolean(flag) => Bson::Boolean(*flag),
        Value::String(text) => Bson::String(text.clone()),
        Value::Date(ms) => Bson::Date(*ms),
        // Without a schema, nothing declares a type, so a string can keep what `Decimal128` cannot.
        Value::Decimal(decimal) if schema.is_none() => number(&decimal.to_string()),
        Value::Struct(_) if let Some(digits) = long_number::text(value) => number(digits),
        Value::Decimal(decimal) => Bson::Decimal(Decimal128::new(*decimal).ok_or_else(too_long)?),
        Value::Bytes(_) if schema.is_some_and(|schema| schema.is(logical::DECIMAL)) => {
            return Err(too_long());
        }
        Value::Bytes(bytes) => Bson::Binary(0, bytes.to_vec()),
        Value::Array(items) => Bson::Array(
            items
                .iter()
                .map(|item| bson(element, item, fills_defaults))
                .collect::<Result<_, _>>()?,
        ),
        Value::Map(entries) => {
            // Field order must match the Java connector's, because a reordered `_id` is a different
            // ID.
            let entries = hash_map_order(entries).into_iter();
            let fields = entries
                .map(|(name, value)| Ok((name.to_string(), bson(element, value, fills_defaults)?)));
            Bson::Document(Document(fields.collect::<Result<_, ConnectError>>()?))
        }
        Value::Struct(record) => {
            let fields = record.fields().map(|(field, value)| {
                let value = field_value(&field.schema, value, fills_defaults);
                Ok((field.name.clone(), bson(Some(&field.schema), value, fills_defaults)?))
            });
            Bson::Document(Document(fields.collect::<Result<_, ConnectError>>()?))
        }
    })
}

/// Converts a number to `Decimal128`, or to a string if that type cannot hold it.
pub fn number(digits: &str) -> Bson {
    Decimal128::parse(digits).map_or_else(|| Bson::String(digits.to_owned()), Bson::Decimal)
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::convert::JsonConverter;
    use ottla_connect_api::json::Json;

    use super::*;

    #[test]
    fn numbers_without_a_schema_keep_their_digits() {
        let decimal = |digits| Bson::Decimal(Decimal128::parse(digits).expect("it fits"));
        let [long, longer] = [36, 78].map(|length| "7".repeat(length));
        for (digits, expected) in [
            ("1e-400", decimal("1e-400")),
            ("0.10000000000000000001", decimal("0.10000000000000000001")),
            (long.as_str(), Bson::String(long.clone())),
            (longer.as_str(), Bson::String(longer.clone())),
        ] {
            let json = Json::parse_exact(digits).expect("a number");
            let data = JsonConverter::without_schemas(false).read(&json).expect("a value");
            assert_eq!(bson(None, &data.value, false).ok(), Some(expected));
        }
    }
}
