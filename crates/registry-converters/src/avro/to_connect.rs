//! Converts Avro schemas to Connect schemas.

use std::collections::BTreeSet;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::instants::ZONED_TIMESTAMP;
use ottla_connect_api::data::repeated::STRUCT_ID;
use ottla_connect_api::data::{Field, Schema, SchemaType, Struct, Value, logical, long_decimal};
use ottla_registry::json::{Json, Members};
use ottla_registry::model::{LogicalType, Meaning, PREFERRED_CONNECT_NAME, TimeUnit};
use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, Record, TypeId};

use super::{
    Avro, DEFAULT_NAME, ENUM, FIXED_SIZE, MAP_ENTRY, NAMESPACE, PRECISION, PRECISION_DEFAULT, UNION,
};
use crate::converter::STRUCTS_MAX;
use crate::struct_cache::StructCache;
use crate::zoned;

/// Converts an Avro schema. `version` is its version in the subject.
pub fn schema(
    format: &Avro,
    avro: &AvroSchema,
    version: Option<i32>,
) -> Result<Schema, ConnectError> {
    let open = Vec::new();
    let repeated = BTreeSet::new();
    let known = StructCache::default();
    let mut mapper = SchemaMapper { format, avro, open, repeated, cache: known, records: 0 };
    mapper.schema(avro.root(), UsageContext { version, ..UsageContext::default() })
}

struct SchemaMapper<'a> {
    format: &'a Avro,
    avro: &'a AvroSchema,
    /// The records that enclose the current type.
    open: Vec<TypeId>,
    /// Recursive records.
    repeated: BTreeSet<TypeId>,
    cache: StructCache<TypeId>,
    /// Number of records expanded so far.
    records: usize,
}

/// Properties that a schema inherits from the context in which it is used.
#[derive(Default)]
struct UsageContext<'a> {
    is_optional: bool,
    default: Option<&'a Json>,
    version: Option<i32>,
}

fn text<'a>(attributes: &'a Members, name: &str) -> Option<&'a str> {
    attributes.get(name).and_then(Json::as_text)
}

fn whole(attributes: &Members, name: &str) -> Option<i64> {
    match attributes.get(name) {
        Some(Json::Number(number)) => number.as_i64(),
        _ => None,
    }
}

/// Returns the name of the field that represents a union branch.
pub fn branch_name(format: &Avro, kind: &Kind) -> String {
    match kind.named() {
        Some(named) if format.is_enhanced => named.name.full(),
        _ => kind.simple_name().to_owned(),
    }
}

/// Returns true if the type is the entry record of a map that is encoded as an array.
fn is_map_entry(avro: &AvroSchema, id: TypeId) -> bool {
    let Kind::Record(named, record) = avro.kind(id) else { return false };
    let is_named = named.name.full() == format!("{NAMESPACE}.{MAP_ENTRY}");
    record.fields.len() == 2 && (is_named || avro.is_map_entry(id))
}

impl SchemaMapper<'_> {
    fn schema(&mut self, id: TypeId, usage: UsageContext<'_>) -> Result<Schema, ConnectError> {
        let avro = self.avro;
        let kind = avro.kind(id);
        let attributes = avro.attributes(id);
        if let Kind::Union(branches) = kind {
            return self.union(branches, usage);
        }
        let mut schema = self.bare(id, kind, attributes)?;
        self.add_meta(&mut schema, attributes, &usage);
        let own = attributes.iter().filter(|(name, _)| name.starts_with("avro"));
        schema.parameters.extend(own.map(|(name, value)| {
            (name.clone(), value.as_text().map_or_else(|| value.to_string(), str::to_owned))
        }));
        let default = usage.default.or_else(|| attributes.get("connect.default"));
        schema.default = default.and_then(|default| value_of(&schema, default));
        if schema.name.is_none() {
            let own = kind.named().map(|named| named.name.full());
            let name = text(attributes, "connect.name").map(str::to_owned).or(own);
            let unnamed = format!("{NAMESPACE}.{DEFAULT_NAME}");
            schema.name = name.filter(|name| !name.starts_with(&unnamed));
        }
        schema.optional = usage.is_optional;
        Ok(schema)
    }

    fn union(
        &mut self,
        branches: &[TypeId],
        usage: UsageContext<'_>,
    ) -> Result<Schema, ConnectError> {
        let avro = self.avro;
        let is_null = |id: &TypeId| avro.kind(*id).is_null();
        let others: Vec<TypeId> = branches.iter().filter(|id| !is_null(id)).copied().collect();
        let has_null = others.len() < branches.len();
        if let [only] = others.as_slice() {
            let usage = UsageContext { is_optional: has_null, default: None, ..usage };
            return self.schema(*only, usage);
        }
        let mut fields = Vec::new();
        for branch in others {
            let inner = UsageContext { is_optional: true, ..UsageContext::default() };
            let name = branch_name(self.format, avro.kind(branch));
            fields.push(Field::new(name, self.schema(branch, inner)?));
        }
        let optional = has_null || usage.is_optional;
        Ok(Schema { optional, ..Schema::structure(fields).named(UNION) })
    }

    /// Converts a type without its `connect.*` metadata.
    fn bare(
        &mut self,
        id: TypeId,
        kind: &Kind,
        attributes: &Members,
    ) -> Result<Schema, ConnectError> {
        let meaning = LogicalType::from_avro(attributes).map(|logical| logical.meaning);
        Ok(match kind {
            Kind::Primitive(Primitive::Null) => {
                let message = "Standalone null schemas are not supported by this converter";
                return Err(ConnectError::data(message));
            }
            Kind::Primitive(Primitive::Boolean) => Schema::new(SchemaType::Boolean),
            Kind::Primitive(Primitive::Int) => match (meaning, text(attributes, "connect.type")) {
                (Some(Meaning::Date), _) => Schema::logical(logical::DATE, 0),
                (Some(Meaning::Time(TimeUnit::Milliseconds)), _) => {
                    Schema::logical(logical::TIME, 0)
                }
                (None, Some("int8")) => Schema::new(SchemaType::Int8),
                (None, Some("int16")) => Schema::new(SchemaType::Int16),
                _ => Schema::new(SchemaType::Int32),
            },
            Kind::Primitive(Primitive::Long)
                if meaning == Some(Meaning::Timestamp(TimeUnit::Milliseconds)) =>
            {
                Schema::logical(logical::TIMESTAMP, 0)
            }
            Kind::Primitive(Primitive::Long)
                if meaning == Some(Meaning::Timestamp(TimeUnit::Microseconds))
                    && text(attributes, PREFERRED_CONNECT_NAME) == Some(ZONED_TIMESTAMP) =>
            {
                zoned::schema()
            }
            Kind::Primitive(Primitive::Long) => Schema::new(SchemaType::Int64),
            Kind::Primitive(Primitive::Float) => Schema::new(SchemaType::Float32),
            Kind::Primitive(Primitive::Double) => Schema::new(SchemaType::Float64),
            Kind::Primitive(Primitive::String) => Schema::new(SchemaType::String),
            Kind::Primitive(Primitive::Bytes) | Kind::Fixed(..) => {
                let mut schema = match meaning {
                    Some(Meaning::Decimal { precision, scale }) => decimal(precision, scale),
                    _ => Schema::new(SchemaType::Bytes),
                };
                if let Kind::Fixed(_, size) = kind {
                    schema.parameters.push((FIXED_SIZE.to_owned(), size.to_string()));
                }
                schema
            }
            Kind::Enum(named, symbols) => {
                let about = |what: &str, text: Option<&String>| {
                    let text = text.filter(|_| self.format.has_meta)?;
                    Some((format!("{NAMESPACE}.enum.{what}.{}", named.name.simple), text.clone()))
                };
                let about = about("doc", named.documentation.as_ref())
                    .into_iter()
                    .chain(about("default", symbols.default.as_ref()));
                let name = [(ENUM.to_owned(), named.name.full())];
                let symbols = symbols
                    .symbols
                    .iter()
                    .map(|symbol| (format!("{ENUM}.{symbol}"), symbol.clone()));
                let parameters = about.chain(name).chain(symbols).collect();
                Schema { parameters, ..Schema::new(SchemaType::String) }
            }
            Kind::Array(items) if is_map_entry(self.avro, *items) => {
                let avro = self.avro;
                let Kind::Record(_, entry) = avro.kind(*items) else {
                    return Err(ConnectError::data("map entries must be records"));
                };
                let [key, value] = [0, 1].map(|index| entry.fields[index].schema);
                let key = self.schema(key, UsageContext::default())?;
                Schema::map(key.into(), self.schema(value, UsageContext::default())?.into())
            }
            Kind::Array(items) => {
                Schema::array(self.schema(*items, UsageContext::default())?.into())
            }
            Kind::Map(values) => {
                let values = self.schema(*values, UsageContext::default())?;
                Schema::map(Schema::new(SchemaType::String).into(), values.into())
            }
            Kind::Record(named, record) => {
                let name = named.name.full();
                if let Some(depth) = self.open.iter().position(|open| *open == id) {
                    self.repeated.insert(id);
                    self.cache.record_reference(depth);
                    return Ok(Schema::repeated(name));
                }
                if let Some(known) = self.cache.get(&id) {
                    return Ok(known);
                }
                self.records += 1;
                if self.records > STRUCTS_MAX && !self.repeated.is_empty() {
                    let message = format!(
                        "Unsupported schema: too many mutually recursive records at {name}"
                    );
                    return Err(ConnectError::data(message));
                }
                let outer = self.cache.enter();
                self.open.push(id);
                let fields = self.fields(record);
                self.open.pop();
                let mut schema = Schema::structure(fields?);
                if self.format.has_meta {
                    schema.parameters = docs(named.documentation.as_deref(), record);
                }
                if self.repeated.contains(&id) {
                    schema.parameters.push((STRUCT_ID.to_owned(), name));
                }
                self.cache.leave(outer, self.open.len(), id, &schema);
                schema
            }
            Kind::Union(_) => return Err(ConnectError::data("a union has no schema of its own")),
        })
    }

    fn fields(&mut self, record: &Record) -> Result<Vec<Field>, ConnectError> {
        let mut fields = Vec::with_capacity(record.fields.len());
        for field in &record.fields {
            let default = field.default.as_ref().filter(|default| **default != Json::Null);
            let usage = UsageContext { default, ..UsageContext::default() };
            let mut schema = self.schema(field.schema, usage)?;
            // When a named type is reused, its parameters are stored on the field.
            let own = field.attributes.get("connect.parameters").and_then(Json::as_object);
            for (name, value) in own.into_iter().flatten().filter(|_| self.format.has_meta) {
                let Some(value) = value.as_text() else { continue };
                schema.parameters.retain(|(known, _)| known != name);
                schema.parameters.push((name.clone(), value.to_owned()));
            }
            fields.push(Field::new(field.name.clone(), schema));
        }
        Ok(fields)
    }

    fn add_meta(&self, schema: &mut Schema, attributes: &Members, usage: &UsageContext<'_>) {
        let version =
            whole(attributes, "connect.version").and_then(|version| version.try_into().ok());
        schema.version = version.or(schema.version).or(usage.version);
        if !self.format.has_meta {
            return;
        }
        schema.doc = text(attributes, "connect.doc").map(str::to_owned);
        let parameters = attributes.get("connect.parameters").and_then(Json::as_object);
        for (name, value) in parameters.into_iter().flatten() {
            let Some(value) = value.as_text() else { continue };
            if !schema.parameters.iter().any(|(known, _)| known == name) {
                schema.parameters.push((name.clone(), value.to_owned()));
            }
        }
        if usage.default.is_some() && !attributes.contains_key("connect.default") {
            let flag = format!("{NAMESPACE}.field.default");
            schema.parameters.push((flag, "true".to_owned()));
        }
    }
}

fn decimal(precision: Option<u32>, scale: Option<i32>) -> Schema {
    let mut schema = Schema::logical(logical::DECIMAL, scale.unwrap_or(0));
    let precision = precision.filter(|precision| i64::from(*precision) != PRECISION_DEFAULT);
    schema
        .parameters
        .extend(precision.map(|precision| (PRECISION.to_owned(), precision.to_string())));
    schema
}

fn docs(record_doc: Option<&str>, record: &Record) -> Vec<(String, String)> {
    let record_doc = record_doc.map(|doc| (format!("{NAMESPACE}.record.doc"), doc.to_owned()));
    let field_docs = record.fields.iter().filter_map(|field| {
        let doc = field.documentation.clone()?;
        Some((format!("{NAMESPACE}.field.doc.{}", field.name), doc))
    });
    record_doc.into_iter().chain(field_docs).collect()
}

/// Converts a default value. Returns `None` if it does not match the schema, because Confluent's
/// converter ignores such defaults.
fn value_of(schema: &Schema, json: &Json) -> Option<Value> {
    let number = match json {
        Json::Number(number) => Some(number),
        _ => None,
    };
    let integer = || number.and_then(serde_json::Number::as_i64);
    let bytes = || -> Option<Vec<u8>> {
        json.as_text()?.chars().map(|one| u8::try_from(u32::from(one)).ok()).collect()
    };
    const DAY_MS: i64 = 86_400_000;
    Some(match schema.kind {
        SchemaType::Int8 => Value::Int8(integer()?.try_into().ok()?),
        SchemaType::Int16 => Value::Int16(integer()?.try_into().ok()?),
        SchemaType::Int32 if schema.is(logical::DATE) => {
            Value::Date(integer()?.checked_mul(DAY_MS)?)
        }
        SchemaType::Int32 if schema.is(logical::TIME) => Value::Date(integer()?),
        SchemaType::Int32 => Value::Int32(integer()?.try_into().ok()?),
        SchemaType::Int64 if schema.is(logical::TIMESTAMP) => Value::Date(integer()?),
        SchemaType::Int64 => Value::Int64(integer()?),
        SchemaType::Float32 => Value::Float32(number?.as_f64()? as f32),
        SchemaType::Float64 => Value::Float64(number?.as_f64()?),
        SchemaType::Boolean => match json {
            Json::Bool(flag) => Value::Boolean(*flag),
            _ => return None,
        },
        SchemaType::String => Value::String(json.as_text()?.to_owned()),
        SchemaType::Bytes => match schema.scale() {
            Some(scale) => long_decimal::from_bytes(&bytes()?, scale)?,
            None => Value::Bytes(bytes()?.into()),
        },
        SchemaType::Array => {
            let element = schema.element.as_deref()?;
            let items = json.as_array()?.iter().map(|item| value_of(element, item));
            Value::Array(items.collect::<Option<_>>()?)
        }
        SchemaType::Map => {
            let element = schema.element.as_deref()?;
            let entry = |(name, value): (&String, &Json)| {
                Some((Value::String(name.clone()), value_of(element, value)?))
            };
            Value::Map(json.as_object()?.iter().map(entry).collect::<Option<_>>()?)
        }
        SchemaType::Struct if schema.repeats().is_some() => return None,
        SchemaType::Struct => {
            let members = json.as_object()?;
            let field = |field: &Field| match members.get(&field.name) {
                None | Some(Json::Null) => Some(Value::Null),
                Some(value) => value_of(&field.schema, value),
            };
            let values = schema.fields.iter().map(field).collect::<Option<_>>()?;
            Value::Struct(Struct { schema: schema.clone().into(), values })
        }
    })
}
