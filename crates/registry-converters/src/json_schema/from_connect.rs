//! Converts Connect schemas to JSON Schemas. Keywords are ordered as in Confluent's converter, so
//! that a migrated source finds the schema that it has already registered.

use std::collections::BTreeSet;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::repeated::STRUCT_ID;
use ottla_connect_api::data::{Schema, SchemaType as Kind, logical};
use ottla_connect_api::json::Json;
use ottla_java::decimal::Decimal;
use ottla_java::order::{sort_as_hash_map, sort_as_sized_hash_map};

use super::write::has_text_keys;
use super::{ENUM, JsonSchema, KEY, NAMESPACE, NULL_SYMBOL, ONE_OF, TYPES, VALUE};

/// Converts a Connect schema to a JSON Schema.
pub fn schema(format: &JsonSchema, schema: &Schema) -> Result<Json, ConnectError> {
    SchemaGenerator { format, declared: BTreeSet::new() }.generate(schema, None)
}

type Member = (String, Json);

/// The keywords that describe a schema's type.
struct Shape {
    /// Keywords that precede the title.
    head: Vec<Member>,
    /// The `connect.type`, for types that JSON Schema cannot express.
    own: Option<&'static str>,
    /// Nested schemas, which come last.
    inner: Option<Member>,
}

struct SchemaGenerator<'a> {
    format: &'a JsonSchema,
    /// IDs of the structs that have been defined and can be referenced.
    declared: BTreeSet<String>,
}

/// Returns the anchor that references a schema within its document.
fn anchor(id: &str) -> String {
    format!("#{}", id.trim_start_matches('#'))
}

fn member(name: &str, value: impl Into<Json>) -> Member {
    (name.to_owned(), value.into())
}

impl SchemaGenerator<'_> {
    /// Describes a schema. `index` is its position among a struct's fields or a union's branches.
    fn generate(&mut self, schema: &Schema, index: Option<usize>) -> Result<Json, ConnectError> {
        let index = index.map(|index| member("connect.index", index as i64));
        let others = if schema.is(ONE_OF) {
            self.branches(schema)?
        } else if schema.optional {
            vec![self.required(schema, None)?]
        } else {
            return self.required(schema, index);
        };
        let null = schema.optional.then(|| Json::object([("type", "null".into())]));
        let one_of = member("oneOf", Json::Array(null.into_iter().chain(others).collect()));
        Ok(Json::Object(index.into_iter().chain([one_of]).collect()))
    }

    fn branches(&mut self, union: &Schema) -> Result<Vec<Json>, ConnectError> {
        let mut branches = Vec::with_capacity(union.fields.len());
        for (index, field) in union.fields.iter().enumerate() {
            let schema = Schema { optional: false, ..(*field.schema).clone() };
            branches.push(self.generate(&schema, Some(index))?);
        }
        Ok(branches)
    }

    /// Describes the non-null part of a schema.
    fn required(&mut self, schema: &Schema, index: Option<Member>) -> Result<Json, ConnectError> {
        if let Some(id) = schema.struct_id() {
            if self.declared.contains(id) {
                let reference = member("$ref", anchor(id));
                return Ok(Json::Object([reference].into_iter().chain(index).collect()));
            }
            if schema.repeats().is_some() {
                let message =
                    format!("the schema refers to the struct {id}, which does not enclose it");
                return Err(ConnectError::data(message));
            }
            self.declared.insert(id.to_owned());
        }
        let Shape { head: mut members, own, inner } = self.shape(schema)?;
        members.extend(schema.name.as_deref().map(|name| member("title", name)));
        members.extend(schema.doc.as_deref().map(|doc| member("description", doc)));
        if let Some(default) = &schema.default {
            let json = self.format.writer.value(Some(&required(schema)), default)?;
            members.extend(json.map(|json| member("default", as_default(json))));
        }
        members.extend(schema.struct_id().map(|id| member("$id", anchor(id))));
        members.extend(index);
        members.extend(schema.version.map(|version| member("connect.version", i64::from(version))));
        members.extend(own.map(|own| member("connect.type", own)));
        members.extend(parameters(schema).map(|own| member("connect.parameters", own)));
        members.extend(inner);
        Ok(Json::Object(members))
    }

    fn shape(&mut self, schema: &Schema) -> Result<Shape, ConnectError> {
        let missing =
            || ConnectError::data("the array or map schema is missing its key or value schema");
        let element = || schema.element.as_deref().ok_or_else(missing);
        let typed = |name: &str| vec![member("type", name)];
        let own = TYPES.iter().find(|(kind, ..)| *kind == schema.kind);
        Ok(match schema.kind {
            Kind::Map if has_text_keys(schema) => {
                let values = member("additionalProperties", self.generate(element()?, None)?);
                Shape { head: typed("object"), own: Some("map"), inner: Some(values) }
            }
            Kind::Map => {
                let key = schema.key.as_deref().ok_or_else(missing)?;
                let entry = vec![
                    (KEY.to_owned(), self.generate(key, Some(0))?),
                    (VALUE.to_owned(), self.generate(element()?, Some(1))?),
                ];
                let entry = [typed("object"), vec![properties(entry)]].concat();
                let items = member("items", Json::Object(entry));
                Shape { head: typed("array"), own: Some("map"), inner: Some(items) }
            }
            Kind::Array => {
                let items = member("items", self.generate(element()?, None)?);
                Shape { head: typed("array"), own: None, inner: Some(items) }
            }
            Kind::Struct => {
                let mut fields = Vec::with_capacity(schema.fields.len());
                for (index, field) in schema.fields.iter().enumerate() {
                    fields.push((field.name.clone(), self.generate(&field.schema, Some(index))?));
                }
                let mut head = typed("object");
                if !self.format.allows_additional_properties {
                    head.push(member("additionalProperties", false));
                }
                let inner = (!fields.is_empty()).then(|| properties(fields));
                Shape { head, own: None, inner }
            }
            Kind::String => Shape { head: text(schema), own: None, inner: None },
            // The `type` keyword comes last only for booleans.
            Kind::Boolean => {
                Shape { head: Vec::new(), own: None, inner: Some(member("type", "boolean")) }
            }
            Kind::Bytes
                if schema.is(logical::DECIMAL) && self.format.writer.decimals_as_numbers =>
            {
                Shape { head: typed("number"), own: Some("bytes"), inner: None }
            }
            _ => {
                let (_, json, own) = own.ok_or_else(missing)?;
                Shape { head: typed(json), own: Some(own), inner: None }
            }
        })
    }
}

fn required(schema: &Schema) -> Schema {
    Schema { optional: false, default: None, ..schema.clone() }
}

/// Builds the `properties` keyword in Java `HashMap` order, as Confluent's library does.
fn properties(mut fields: Vec<Member>) -> Member {
    sort_as_hash_map(&mut fields, |(name, _)| name);
    member("properties", Json::Object(fields))
}

/// Describes a string, or an enum if the schema's parameters list symbols.
fn text(schema: &Schema) -> Vec<Member> {
    if !schema.parameters.iter().any(|(name, _)| name == ENUM) {
        return vec![member("type", "string")];
    }
    let prefix = format!("{ENUM}.");
    let mut symbols: Vec<Option<&str>> = schema
        .parameters
        .iter()
        .filter_map(|(name, _)| name.strip_prefix(&prefix))
        .map(|symbol| (symbol != NULL_SYMBOL).then_some(symbol))
        .collect();
    // Null has the same hash as the empty string.
    sort_as_hash_map(&mut symbols, |symbol| symbol.unwrap_or_default());
    vec![member("enum", Json::Array(symbols.into_iter().map(Json::text_or_null).collect()))]
}

/// Returns the parameters that have no JSON Schema keyword.
fn parameters(schema: &Schema) -> Option<Json> {
    let is_own = |(name, _): &&(String, String)| !name.starts_with(NAMESPACE) && name != STRUCT_ID;
    let mut own: Vec<_> = schema.parameters.iter().filter(is_own).collect();
    let count = own.len();
    sort_as_hash_map(&mut own, |(name, _)| name);
    sort_as_sized_hash_map(&mut own, count, |(name, _)| name);
    let own = own.into_iter().map(|(name, value)| (name, value.as_str().into()));
    (count > 0).then(|| Json::object(own))
}

/// Normalizes a default as Confluent's library does: properties in Java `HashMap` order, and
/// numbers without trailing zeros.
fn as_default(json: Json) -> Json {
    match json {
        Json::Object(mut members) => {
            sort_as_hash_map(&mut members, |(name, _)| name);
            let members = members.into_iter().map(|(name, value)| (name, as_default(value)));
            Json::Object(members.collect())
        }
        Json::Array(items) => Json::Array(items.into_iter().map(as_default).collect()),
        Json::Double(number) if number.is_finite() => {
            Json::Number(shortened(&Json::Double(number).to_string()))
        }
        Json::Number(digits) => Json::Number(shortened(&digits)),
        other => other,
    }
}

fn shortened(number: &str) -> String {
    if number.contains(['e', 'E']) {
        let decimal = Decimal::parse(number);
        return decimal.map_or_else(|| number.to_owned(), |decimal| decimal.to_string());
    }
    if number.contains('.') {
        number.trim_end_matches('0').trim_end_matches('.').to_owned()
    } else {
        number.to_owned()
    }
}
