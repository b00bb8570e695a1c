//! Record schemas, either parsed from Avro notation or inferred from a document as in the Java
//! connector. Performs no I/O.

use std::sync::{Arc, LazyLock};

use ottla_connect_api::convert::value_of_json;
use ottla_connect_api::data::{Field, Schema, SchemaType, logical};
use ottla_connect_api::json::Json;

use crate::bson::{Bson, Document};

/// The name of a top-level inferred schema.
const TOP: &str = "default";

/// The schema of null and of an empty array's elements. Any other schema replaces it when merging.
/// It is compared by pointer.
static UNKNOWN: LazyLock<Arc<Schema>> = LazyLock::new(|| optional(SchemaType::String));

/// Returns the default key schema.
pub fn token_schema() -> Schema {
    Schema::structure(vec![Field::new("_id", Schema::new(SchemaType::String))]).named("keySchema")
}

/// Returns the default value schema.
pub fn event_schema() -> Schema {
    let required = |name: &str| Field::new(name, Schema::new(SchemaType::String));
    let text = |name: &str| Field::new(name, optional(SchemaType::String));
    let long = |name: &str| Field::new(name, optional(SchemaType::Int64));
    let maybe = |name: &str, schema: Schema| Field::new(name, Schema { optional: true, ..schema });
    let record = |name: &str, fields| maybe(name, Schema::structure(fields).named(name));
    let truncation = vec![required("field"), Field::new("newSize", Schema::new(SchemaType::Int32))];
    let update = vec![
        text("updatedFields"),
        maybe("removedFields", Schema::array(Schema::new(SchemaType::String).into())),
        maybe(
            "truncatedArrays",
            Schema::array(Schema::structure(truncation).named("truncatedArray").into()),
        ),
        text("disambiguatedPaths"),
    ];
    let fields = vec![
        required("_id"),
        text("operationType"),
        text("fullDocumentBeforeChange"),
        text("fullDocument"),
        record("ns", vec![required("db"), text("coll")]),
        record("to", vec![required("db"), text("coll")]),
        text("documentKey"),
        record("updateDescription", update),
        text("clusterTime"),
        long("wallTime"),
        long("txnNumber"),
        record("lsid", vec![required("id"), required("uid")]),
    ];
    Schema::structure(fields).named("ChangeStream")
}

/// Parses an Avro record schema. Unlike in Avro, field names may contain dots, because they are
/// paths.
///
/// # Errors
/// Fails if the schema is invalid or unsupported.
pub fn from_avro(text: &str) -> Result<Schema, String> {
    let schema = avro(&Json::parse(text.as_bytes())?, "", &mut Vec::new())?;
    let is_record = schema.kind == SchemaType::Struct && !schema.optional;
    if is_record { Ok(schema) } else { Err("Expected a record".to_owned()) }
}

/// Converts an Avro type. `records` holds the record types defined so far.
fn avro(json: &Json, namespace: &str, records: &mut Vec<Schema>) -> Result<Schema, String> {
    let member = |name: &str| json.get(name).ok_or_else(|| format!("A type lacks {name}"));
    let name = match json {
        Json::Array(branches) => {
            let null = Json::from("null");
            return match branches.as_slice() {
                [first, second] if (*first == null) != (*second == null) => {
                    let branch = if *first == null { second } else { first };
                    Ok(Schema { optional: true, ..avro(branch, namespace, records)? })
                }
                _ => Err("A union must consist of null and one other type".to_owned()),
            };
        }
        Json::String(name) => name,
        _ => member("type")?.as_str().unwrap_or_default(),
    };
    Ok(match name {
        "string" => Schema::new(SchemaType::String),
        "bytes" => Schema::new(SchemaType::Bytes),
        "int" => Schema::new(SchemaType::Int32),
        "long" => Schema::new(SchemaType::Int64),
        "float" => Schema::new(SchemaType::Float32),
        "double" => Schema::new(SchemaType::Float64),
        "boolean" => Schema::new(SchemaType::Boolean),
        "array" => Schema::array(avro(member("items")?, namespace, records)?.into()),
        "map" => {
            let values = avro(member("values")?, namespace, records)?;
            Schema::map(Schema::new(SchemaType::String).into(), values.into())
        }
        "record" => avro_record(json, namespace, records)?,
        _ => {
            let known = records.iter().find(|record| record.is(&full_name(namespace, name)));
            let reason = "enum, fixed and recursive record types cannot be used";
            known.cloned().ok_or_else(|| format!("The type '{name}' is not supported; {reason}"))?
        }
    })
}

fn avro_record(json: &Json, outer: &str, records: &mut Vec<Schema>) -> Result<Schema, String> {
    let name_of = |json: &Json| {
        json.get("name").and_then(Json::as_str).map(str::to_owned).ok_or("A name is missing")
    };
    let name =
        full_name(json.get("namespace").and_then(Json::as_str).unwrap_or(outer), &name_of(json)?);
    let namespace = name.rsplit_once('.').unwrap_or_default().0;
    let mut fields = Vec::new();
    for field in json.get("fields").ok_or("A record lacks fields")?.elements() {
        let mut schema = avro(field.get("type").ok_or("A field lacks type")?, namespace, records)?;
        if let Some(default) = field.get("default").filter(|_| !schema.optional) {
            let value = value_of_json(Some(&Arc::new(schema.clone())), default);
            schema.default = Some(value.map_err(|error| error.message)?);
        }
        fields.push(Field::new(name_of(field)?, schema));
    }
    let record = Schema::structure(fields).named(&name);
    records.push(record.clone());
    Ok(record)
}

fn full_name(namespace: &str, name: &str) -> String {
    let is_full = namespace.is_empty() || name.contains('.');
    if is_full { name.to_owned() } else { format!("{namespace}.{name}") }
}

/// Infers a schema from a document's fields.
pub fn infer(document: &Document) -> Schema {
    Schema { optional: false, ..infer_document(TOP, document) }
}

fn infer_document(path: &str, document: &Document) -> Schema {
    let fields = document.0.iter().map(|(name, value)| {
        let is_plain = path == TOP || name == "_id";
        let path = if is_plain { name.clone() } else { format!("{path}_{name}") };
        Field::new(name, infer_value(&path, value))
    });
    structure(path, fields.collect())
}

fn infer_value(path: &str, value: &Bson) -> Arc<Schema> {
    let logical = |name, scale| Arc::new(Schema { optional: true, ..Schema::logical(name, scale) });
    match value {
        Bson::Null => Arc::clone(&UNKNOWN),
        Bson::Boolean(_) => optional(SchemaType::Boolean),
        Bson::Int32(_) => optional(SchemaType::Int32),
        Bson::Int64(_) => optional(SchemaType::Int64),
        Bson::Double(_) => optional(SchemaType::Float64),
        Bson::Binary(..) => optional(SchemaType::Bytes),
        Bson::Decimal(number) => {
            logical(logical::DECIMAL, number.to_decimal().map_or(0, |it| it.scale))
        }
        Bson::Date(_) | Bson::Timestamp(..) => logical(logical::TIMESTAMP, 0),
        Bson::Document(document) => infer_document(path, document).into(),
        Bson::Array(items) => {
            let schemas = items.iter().map(|item| infer_value(path, item));
            array(path, schemas.fold(Arc::clone(&UNKNOWN), |all, next| merge(&all, &next)))
        }
        _ => optional(SchemaType::String),
    }
}

/// Merges two schemas, falling back to a string schema if they are incompatible.
fn merge(first: &Arc<Schema>, second: &Arc<Schema>) -> Arc<Schema> {
    let name = first.name.as_deref().unwrap_or_default();
    match (&first.element, &second.element) {
        _ if Arc::ptr_eq(first, &UNKNOWN) => Arc::clone(second),
        _ if Arc::ptr_eq(second, &UNKNOWN) || first == second => Arc::clone(first),
        (Some(item), Some(other)) => array(name, merge(item, other)),
        _ if first.kind == SchemaType::Struct && second.kind == SchemaType::Struct => {
            let mut fields = first.fields.clone();
            for field in &second.fields {
                match fields.iter_mut().find(|known| known.name == field.name) {
                    Some(known) => known.schema = merge(&known.schema, &field.schema),
                    None => fields.push(field.clone()),
                }
            }
            structure(name, fields).into()
        }
        _ => optional(SchemaType::String),
    }
}

fn structure(name: &str, mut fields: Vec<Field>) -> Schema {
    fields.sort_by(|item, other| {
        (item.name != "_id", &item.name).cmp(&(other.name != "_id", &other.name))
    });
    Schema { optional: true, ..Schema::structure(fields).named(name) }
}

fn array(name: &str, element: Arc<Schema>) -> Arc<Schema> {
    Arc::new(Schema { optional: true, ..Schema::array(element).named(name) })
}

fn optional(kind: SchemaType) -> Arc<Schema> {
    Arc::new(Schema::optional(kind))
}
