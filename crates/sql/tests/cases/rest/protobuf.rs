//! Converts Protobuf result rows to text.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_registry::schema::protobuf::ProtobufSchema;
use ottla_sql::json::Json;
use protox::prost_reflect::{DynamicMessage, Value};

/// Replaces the bytes of each row in a response with readable text.
pub fn readable(parts: &[Json]) -> Result<Vec<Json>, String> {
    let schema = parts
        .first()
        .and_then(|part| part.get("header")?.get("protoSchema"))
        .and_then(Json::as_str)
        .ok_or("the header has no schema")?;
    let parsed = ProtobufSchema::parse(schema, &[]).map_err(|error| error.to_string())?;
    let message = parsed.file().messages().next().ok_or("the schema has no message")?;
    let read = |part: &Json| {
        let Some(bytes) = part.get("row").and_then(|row| row.get("protobufBytes")) else {
            return Ok(part.clone());
        };
        let bytes = STANDARD
            .decode(bytes.as_str().unwrap_or_default())
            .map_err(|error| error.to_string())?;
        let decoded = DynamicMessage::decode(message.clone(), &bytes[..])
            .map_err(|error| error.to_string())?;
        let mut text = String::new();
        write(&decoded, "", &mut text);
        Ok(Json::Object(vec![("row".to_owned(), Json::String(text))]))
    };
    parts.iter().map(read).collect()
}

fn write(message: &DynamicMessage, indent: &str, text: &mut String) {
    for (field, value) in message.fields() {
        let values: Vec<&Value> = match value {
            Value::List(values) => values.iter().collect(),
            other => vec![other],
        };
        for value in values {
            *text += &match value {
                Value::Message(inner) => {
                    let mut nested = String::new();
                    write(inner, &format!("{indent}  "), &mut nested);
                    format!("{indent}{} {{\n{nested}{indent}}}\n", field.name())
                }
                value => format!("{indent}{}: {}\n", field.name(), simple(value)),
            };
        }
    }
}

fn simple(value: &Value) -> String {
    match value {
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::F64(value) => ottla_java::number::double_text(*value),
        Value::String(value) => format!("{value:?}"),
        Value::Bytes(value) => format!("{:?}", String::from_utf8_lossy(value)),
        other => format!("{other:?}"),
    }
}
