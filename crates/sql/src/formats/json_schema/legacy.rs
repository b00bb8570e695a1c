//! Type inference for plan version 1, which recognizes only the schemas that SQL itself writes and
//! omits other members. It must not change, because the columns of existing sources depend on it.

use crate::error::{Error, Result};
use crate::json::Json;
use crate::types::SqlType;

pub fn root_type(text: &str) -> Result<Option<SqlType>> {
    Ok(type_of(&Json::parse_exact(text).map_err(Error::new)?, 0))
}

fn parameter(schema: &Json, name: &str) -> Option<u32> {
    schema.get("connect.parameters")?.get(name)?.as_str()?.parse().ok()
}

fn type_of(schema: &Json, depth: u32) -> Option<SqlType> {
    if depth > 50 {
        return None;
    }
    let inner = |schema: &Json| type_of(schema, depth + 1);
    if let Some(choices) = schema.get("oneOf").or_else(|| schema.get("anyOf")) {
        let is_null = |choice: &&Json| choice.get("type").and_then(Json::as_str) == Some("null");
        let mut others = choices.elements().iter().filter(|choice| !is_null(choice));
        return others.next().and_then(inner);
    }
    let connect = schema.get("connect.type").and_then(Json::as_str).unwrap_or_default();
    let title = schema.get("title").and_then(Json::as_str).unwrap_or_default();
    match title.strip_prefix("org.apache.kafka.connect.data.") {
        Some("Date") => return Some(SqlType::Date),
        Some("Time") => return Some(SqlType::Time),
        Some("Timestamp") => return Some(SqlType::Timestamp),
        Some("Decimal") => {
            let precision = parameter(schema, "connect.decimal.precision").unwrap_or(64);
            return Some(SqlType::Decimal(precision, parameter(schema, "scale").unwrap_or(0)));
        }
        _ => {}
    }
    Some(match schema.get("type").and_then(Json::as_str)? {
        "boolean" => SqlType::Boolean,
        "integer" if matches!(connect, "int8" | "int16" | "int32") => SqlType::Integer,
        "integer" => SqlType::Bigint,
        "number" => SqlType::Double,
        "string" if connect == "bytes" => SqlType::Bytes,
        "string" => SqlType::String,
        "array" => SqlType::array(inner(schema.get("items")?)?),
        "object" if connect == "map" => {
            SqlType::map(SqlType::String, inner(schema.get("additionalProperties")?)?)
        }
        "object" => {
            let members = schema.get("properties").map_or(&[][..], Json::members);
            let index = |schema: &Json| {
                schema.get("connect.index").and_then(Json::as_i64).unwrap_or(i64::MAX)
            };
            let mut members: Vec<_> = members.iter().collect();
            members.sort_by_key(|(_, schema)| index(schema));
            let fields = members
                .into_iter()
                .filter_map(|(name, schema)| Some((name.clone(), inner(schema)?)));
            SqlType::Struct(fields.collect())
        }
        _ => return None,
    })
}
