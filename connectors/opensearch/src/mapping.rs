//! Derives an index mapping from a record's schema. Performs no I/O.

use ottla_connect_api::data::instants::{MICRO_TIMESTAMP, ZONED_TIMESTAMP};
use ottla_connect_api::data::{Schema, SchemaType, logical};
use ottla_connect_api::json::Json;

use crate::document::DocumentBuilder;

/// The longest string that is indexed in the `keyword` subfield for sorting and aggregation.
const KEYWORD_CHARACTERS_MAX: i64 = 256;

/// Returns the field mappings for a schema. The result is empty unless it is a struct or map.
pub fn properties(documents: &DocumentBuilder<'_>, schema: &Schema) -> Vec<(String, Json)> {
    let parts = [("key", &schema.key), ("value", &schema.element)].into_iter();
    // The Java connectors add `key` and `value` fields for every map, even if it is written as an
    // object.
    let parts = parts
        .filter(|_| schema.kind == SchemaType::Map)
        .filter_map(|(name, part)| Some((name, part.as_ref()?)));
    let fields = schema.fields.iter().map(|field| (field.name.as_str(), &field.schema));
    let mapped = fields
        .chain(parts)
        .filter_map(|(name, part)| Some((name.to_owned(), field(documents, part)?)));
    mapped.collect()
}

/// Returns a field's mapping, or `None` if its type is unknown or mixed, which is left to the server.
fn field(documents: &DocumentBuilder<'_>, schema: &Schema) -> Option<Json> {
    let kind = match (schema.name.as_deref(), schema.kind) {
        _ if schema.is_untyped() => return None,
        (Some(logical::DATE | logical::TIME | logical::TIMESTAMP), _) => "date",
        (Some(MICRO_TIMESTAMP | ZONED_TIMESTAMP), _) => "date",
        (Some(logical::DECIMAL), _) | (_, SchemaType::Float64) => "double",
        (Some("io.debezium.data.VariableScaleDecimal" | "VariableScaleDecimal"), _) => "double",
        (_, SchemaType::Boolean) => "boolean",
        (_, SchemaType::Int8) => "byte",
        (_, SchemaType::Int16) => "short",
        (_, SchemaType::Int32) => "integer",
        (_, SchemaType::Int64) => "long",
        (_, SchemaType::Float32) => "float",
        (_, SchemaType::Bytes) => return Some(Json::object([("type", "binary".into())])),
        (_, SchemaType::String) => return Some(text()),
        (_, SchemaType::Array) => return field(documents, schema.element.as_deref()?),
        (_, SchemaType::Map | SchemaType::Struct) => {
            return Some(Json::object([(
                "properties",
                Json::Object(properties(documents, schema)),
            )]));
        }
    };
    let mut members = vec![("type", Json::from(kind))];
    let mapping = Json::object(members.clone());
    let default = documents.default_of(schema);
    let default = default.and_then(|default| documents.json(schema, default, &mapping).ok());
    members.extend(default.map(|default| ("null_value", default)));
    // These types can be infinite. The document keeps such a value, although it is not indexed.
    if schema.is(MICRO_TIMESTAMP) || schema.is(ZONED_TIMESTAMP) {
        members.push(("ignore_malformed", true.into()));
    }
    Some(Json::object(members))
}

fn text() -> Json {
    let keyword = [("type", "keyword".into()), ("ignore_above", KEYWORD_CHARACTERS_MAX.into())];
    let fields = Json::object([("keyword", Json::object(keyword))]);
    Json::object([("type", "text".into()), ("fields", fields)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::Vendor;
    use crate::tests::{config, typed};

    #[test]
    fn mappings_match_the_java_connectors() {
        let config =
            config(Vendor::Aiven, &[("replace.null.with.default", "true")]).expect("valid");
        let documents = DocumentBuilder::new(&config);
        let mapped = properties(&documents, &typed().value.schema.expect("a schema"));
        let expected = r#"{"price": {"type": "double"}, "long": {"type": "double"},
            "day": {"type": "date", "null_value": 86400000}, "at": {"type": "date"},
            "count": {"type": "short", "null_value": 7},
            "tags": {"properties": {
                "key": {"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}},
                "value": {"type": "boolean"}}},
            "sizes": {"properties": {"key": {"type": "integer"}, "value": {"type": "binary"}}},
            "parts": {"properties": {"weight": {"type": "float"}}}}"#;
        assert_eq!(Ok(Json::Object(mapped)), Json::parse(expected.as_bytes()));
        assert_eq!(properties(&documents, &Schema::new(SchemaType::String)), []);
    }

    #[test]
    fn precise_timestamps_are_dates_and_untyped_fields_have_no_mapping() {
        use ottla_connect_api::data::{UNTYPED, Value};

        let config = config(Vendor::Aiven, &[]).expect("valid");
        let documents = DocumentBuilder::new(&config);
        let schema = Schema::new(SchemaType::Int64).named(MICRO_TIMESTAMP);
        let mapping = field(&documents, &schema).expect("a mapping");
        let json = |mapping| documents.json(&schema, &Value::Int64(1_000_001), mapping).unwrap();
        assert_eq!(json(&mapping), "1970-01-01T00:00:01.000001Z".into());
        assert_eq!(json(&Json::Null), Json::Integer(1_000_001));
        let parameters = vec![(UNTYPED.to_owned(), "true".to_owned())];
        assert_eq!(
            field(&documents, &Schema { parameters, ..Schema::new(SchemaType::Bytes) }),
            None
        );
    }
}
