//! Derives an index mapping from a record's schema. Performs no I/O.

use ottla_connect_api::data::instants::{DATE, MICRO_TIMESTAMP, MILLI_TIMESTAMP, ZONED_TIMESTAMP};
use ottla_connect_api::data::{Schema, SchemaType, logical};
use ottla_connect_api::json::Json;

use crate::document::{DocumentBuilder, property};

/// The longest string that is indexed in the `keyword` subfield for sorting and aggregation.
const KEYWORD_CHARACTERS_MAX: i64 = 256;
/// Debezium's types that are mapped as dates.
const DATES: [&str; 4] = [DATE, MILLI_TIMESTAMP, MICRO_TIMESTAMP, ZONED_TIMESTAMP];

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

/// Removes the fields that `mapping` already has. The server would reject all fields if one of them
/// had another type.
pub fn unmapped(fields: &[(String, Json)], mapping: &Json) -> Vec<(String, Json)> {
    let remaining = fields.iter().filter_map(|(name, field)| {
        let known = property(mapping, name);
        if known.is_null() {
            return Some((name.clone(), field.clone()));
        }
        let inner = unmapped(field.get("properties")?.members(), known);
        let is_extended = !inner.is_empty() && known.get("type").is_none();
        is_extended.then(|| (name.clone(), Json::object([("properties", Json::Object(inner))])))
    });
    remaining.collect()
}

/// Returns a field's mapping, or `None` if its type is unknown or mixed, which is left to the server.
fn field(documents: &DocumentBuilder<'_>, schema: &Schema) -> Option<Json> {
    let kind = match (schema.name.as_deref(), schema.kind) {
        _ if schema.is_untyped() => return None,
        (Some(logical::DATE | logical::TIME | logical::TIMESTAMP), _) => "date",
        (Some(name), _) if DATES.contains(&name) => "date",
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
    if DATES.iter().any(|name| schema.is(name)) {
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

    #[test]
    fn debezium_dates_are_written_as_their_mapping_reads_them() {
        use ottla_connect_api::data::Value;

        let config = config(Vendor::Aiven, &[]).expect("valid");
        let documents = DocumentBuilder::new(&config);
        for (name, value, expected) in
            [(DATE, Value::Int32(1), 86_400_000), (MILLI_TIMESTAMP, Value::Int64(7), 7)]
        {
            let schema = Schema::new(value.kind().expect("a type")).named(name);
            let mapping = field(&documents, &schema).expect("a mapping");
            assert_eq!(mapping.get("type"), Some(&Json::from("date")));
            assert_eq!(documents.json(&schema, &value, &mapping), Ok(Json::Integer(expected)));
        }
        let schema = Schema::new(SchemaType::Int64).named(MICRO_TIMESTAMP);
        for (format, expected) in [("epoch_micros", 7001), ("epoch_millis", 7)] {
            let mapping = Json::object([("type", "date".into()), ("format", format.into())]);
            let json = documents.json(&schema, &Value::Int64(7001), &mapping);
            assert_eq!(json, Ok(Json::Integer(expected)));
        }
    }

    #[test]
    fn mapped_fields_keep_their_types() {
        let parse = |text: &str| Json::parse(text.as_bytes()).expect("JSON");
        let wanted = parse(
            r#"{"at": {"type": "date"}, "new": {"type": "date"},
            "row": {"properties": {"at": {"type": "date"}, "new": {"type": "date"}}}}"#,
        );
        let mapping = parse(
            r#"{"properties": {"at": {"type": "long"},
            "row": {"properties": {"at": {"type": "long"}}}}}"#,
        );
        let expected =
            r#"{"new": {"type": "date"}, "row": {"properties": {"new": {"type": "date"}}}}"#;
        assert_eq!(Json::Object(unmapped(wanted.members(), &mapping)), parse(expected));
    }
}
