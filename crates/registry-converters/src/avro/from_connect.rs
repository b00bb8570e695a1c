//! Converts Connect schemas to Avro schemas.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::repeated::STRUCT_ID;
use ottla_connect_api::data::{Field, Schema, SchemaType, logical};
use ottla_registry::json::{Json, Members};

use super::{Avro, DEFAULT_NAME, ENUM, FIXED_SIZE, MAP_ENTRY, NAMESPACE, PRECISION, UNION, write};

/// Record name for the entries of an unnamed map.
const MAP_ENTRY_NAME: &str = "io.confluent.connect.avro.MapEntry";

/// Schema for schemaless data. Each value is stored in the field named after its type.
pub const ANYTHING: &str = r#"{"type":"record","name":"Anything","namespace":"io.confluent.connect.avro","fields":[
{"name":"boolean","type":["null","boolean"],"default":null},{"name":"bytes","type":["null","bytes"],"default":null},
{"name":"double","type":["null","double"],"default":null},{"name":"float","type":["null","float"],"default":null},
{"name":"int","type":["null","int"],"default":null},{"name":"long","type":["null","long"],"default":null},
{"name":"string","type":["null","string"],"default":null},
{"name":"array","type":["null",{"type":"array","items":"Anything"}],"default":null},
{"name":"map","type":["null",{"type":"array","items":{"type":"record","name":"MapEntry","fields":[
{"name":"key","type":"Anything"},{"name":"value","type":"Anything"}]}}],"default":null}]}"#;

/// Returns the Avro schema as JSON text.
pub fn text(format: &Avro, schema: &Schema) -> Result<String, ConnectError> {
    let mut generator = SchemaGenerator { format, declared: Vec::new(), unnamed: 0 };
    Ok(generator.schema(schema, false)?.to_string())
}

struct SchemaGenerator<'a> {
    format: &'a Avro,
    /// The types defined so far, with their full names. Later uses refer to them by name.
    declared: Vec<(Schema, String)>,
    unnamed: usize,
}

fn word(schema: &Schema) -> &'static str {
    match schema.kind {
        SchemaType::Int8 | SchemaType::Int16 | SchemaType::Int32 => "int",
        SchemaType::Int64 => "long",
        SchemaType::Float32 => "float",
        SchemaType::Float64 => "double",
        SchemaType::Boolean => "boolean",
        SchemaType::String => "string",
        SchemaType::Bytes => "bytes",
        SchemaType::Array => "array",
        SchemaType::Map => "map",
        SchemaType::Struct => "record",
    }
}

/// Returns the value of a schema parameter.
pub fn parameter<'a>(schema: &'a Schema, name: &str) -> Option<&'a str> {
    let found = schema.parameters.iter().find(|(known, _)| known == name);
    found.map(|(_, value)| value.as_str())
}

fn required(schema: &Schema) -> Schema {
    Schema { optional: false, ..schema.clone() }
}

fn number(number: i64) -> Json {
    Json::Number(number.into())
}

impl SchemaGenerator<'_> {
    fn schema(&mut self, schema: &Schema, ignores_optional: bool) -> Result<Json, ConnectError> {
        if schema.is(UNION) {
            return self.union(schema);
        }
        let described = self.generate(schema)?;
        if !schema.optional || ignores_optional {
            return Ok(described);
        }
        // A union's default must match its first branch.
        let null = Json::from("null");
        let has_default = schema.default.is_some() && schema.kind != SchemaType::Struct;
        Ok(Json::Array(if has_default { vec![described, null] } else { vec![null, described] }))
    }

    fn union(&mut self, schema: &Schema) -> Result<Json, ConnectError> {
        let mut branches = Vec::new();
        if schema.optional {
            branches.push(Json::from("null"));
        }
        for field in &schema.fields {
            branches.push(self.schema(&required(&field.schema), true)?);
        }
        Ok(Json::Array(branches))
    }

    fn generate(&mut self, schema: &Schema) -> Result<Json, ConnectError> {
        let mut members = Members::new();
        members.insert("type".to_owned(), word(schema).into());
        match schema.kind {
            SchemaType::Struct => {
                if let Some(id) = schema.repeats() {
                    let is_target = |(known, _): &&(Schema, String)| known.struct_id() == Some(id);
                    let found = self.declared.iter().rev().find(is_target);
                    let missing = || {
                        let message = format!(
                            "the schema refers to the struct {id}, which does not enclose it"
                        );
                        ConnectError::data(message)
                    };
                    return found.map(|(_, name)| name.as_str().into()).ok_or_else(missing);
                }
                let plain = required(schema);
                if let Some(name) = self.known(&plain)? {
                    return Ok(name);
                }
                self.record(&plain, &mut members)?;
            }
            SchemaType::Array => {
                let element = element(schema)?;
                members.insert("items".to_owned(), self.schema(element, false)?);
            }
            SchemaType::Map => self.map(schema, &mut members)?,
            SchemaType::String if self.format.is_enhanced && parameter(schema, ENUM).is_some() => {
                let name = parameter(schema, ENUM).unwrap_or_default();
                let own = required(schema).named(name);
                if let Some(name) = self.known(&own)? {
                    return Ok(name);
                }
                self.enumeration(schema, &own, &mut members);
            }
            SchemaType::Bytes => {
                if is_fixed(schema)
                    && let Some(name) = self.known(&required(schema))?
                {
                    return Ok(name);
                }
                self.bytes(schema, &mut members);
            }
            _ => {}
        }
        self.add_meta(schema, &mut members)?;
        let kind = match schema.name.as_deref() {
            Some(logical::DECIMAL) => Some("decimal"),
            Some(logical::DATE) => Some("date"),
            Some(logical::TIME) => Some("time-millis"),
            Some(logical::TIMESTAMP) => Some("timestamp-millis"),
            _ => None,
        };
        members.extend(kind.map(|kind| ("logicalType".to_owned(), Json::from(kind))));
        let own = schema.parameters.iter().filter(|(name, _)| name.starts_with("avro"));
        members.extend(own.map(|(name, value)| (name.clone(), value.as_str().into())));
        if members.len() == 1 {
            return Ok(word(schema).into());
        }
        Ok(Json::Object(members))
    }

    /// Returns a type's name if it has already been defined. As in Confluent's converter, types are
    /// matched by name, even if their versions or parameters differ.
    fn known(&self, schema: &Schema) -> Result<Option<Json>, ConnectError> {
        let is_target = |(known, _): &&(Schema, String)| match &schema.name {
            Some(name) => known.name.as_ref() == Some(name),
            None => known == schema,
        };
        let Some((known, name)) = self.declared.iter().find(is_target) else { return Ok(None) };
        if has_same_data(known, schema) {
            Ok(Some(name.as_str().into()))
        } else {
            let message =
                format!("the schema has two types with the name {name}, which Avro does not allow");
            Err(ConnectError::data(message))
        }
    }

    /// Inserts a type's name and namespace, and returns its full name.
    fn insert_name(&mut self, schema: &Schema, members: &mut Members) -> String {
        let (namespace, name) = match schema.name.as_deref().filter(|name| !name.is_empty()) {
            Some(full) => match full.rsplit_once('.') {
                Some((namespace, name)) => (Some(namespace.to_owned()), name.to_owned()),
                None => (None, full.to_owned()),
            },
            None => {
                self.unnamed += 1;
                let suffix =
                    if self.unnamed > 1 { self.unnamed.to_string() } else { String::new() };
                (Some(NAMESPACE.to_owned()), format!("{DEFAULT_NAME}{suffix}"))
            }
        };
        let full = match &namespace {
            Some(namespace) => format!("{namespace}.{name}"),
            None => name.clone(),
        };
        members.insert("name".to_owned(), Json::Text(name));
        // An empty namespace prevents the type from inheriting the enclosing record's namespace.
        members.insert("namespace".to_owned(), Json::Text(namespace.unwrap_or_default()));
        full
    }

    fn record(&mut self, schema: &Schema, members: &mut Members) -> Result<(), ConnectError> {
        let name = self.insert_name(schema, members);
        self.declared.push((schema.clone(), name));
        let doc = parameter(schema, &format!("{NAMESPACE}.record.doc"));
        members.extend(doc.map(|doc| ("doc".to_owned(), doc.into())));
        let mut fields = Vec::with_capacity(schema.fields.len());
        for field in &schema.fields {
            let doc = parameter(schema, &format!("{NAMESPACE}.field.doc.{}", field.name));
            fields.push(self.field(&field.name, &field.schema, doc)?);
        }
        members.insert("fields".to_owned(), Json::Array(fields));
        Ok(())
    }

    fn field(
        &mut self,
        name: &str,
        schema: &Schema,
        doc: Option<&str>,
    ) -> Result<Json, ConnectError> {
        let mut members = Members::new();
        members.insert("name".to_owned(), name.into());
        members.insert("type".to_owned(), self.schema(schema, false)?);
        members.extend(doc.map(|doc| ("doc".to_owned(), doc.into())));
        let default = match &schema.default {
            Some(default) => Some(write::default_value(schema, default)?),
            None => schema.optional.then_some(Json::Null),
        };
        members.extend(default.map(|default| ("default".to_owned(), default)));
        Ok(Json::Object(members))
    }

    /// Describes a map as an Avro map if its keys are strings, and as an array of entries
    /// otherwise.
    fn map(&mut self, schema: &Schema, members: &mut Members) -> Result<(), ConnectError> {
        let key = key(schema)?;
        let value = element(schema)?;
        if write::has_text_keys(schema) {
            members.insert("values".to_owned(), self.schema(value, false)?);
            return Ok(());
        }
        let parts = [("key", &schema.key), ("value", &schema.element)];
        let parts = parts.into_iter().filter_map(|(name, part)| Some((name, part.clone()?)));
        let own = Schema::structure(parts.map(|(name, part)| Field::new(name, part)).collect());
        let own = own.named(schema.name.as_deref().unwrap_or(MAP_ENTRY_NAME));
        members.insert("type".to_owned(), "array".into());
        if let Some(name) = self.known(&own)? {
            members.insert("items".to_owned(), name);
            return Ok(());
        }
        let mut entry = Members::new();
        entry.insert("type".to_owned(), "record".into());
        let name = self.insert_name(&own, &mut entry);
        if schema.name.is_some() {
            entry.insert("connect.internal.type".to_owned(), MAP_ENTRY.into());
        }
        self.declared.push((own, name));
        let fields = vec![self.field("key", key, None)?, self.field("value", value, None)?];
        entry.insert("fields".to_owned(), Json::Array(fields));
        members.insert("items".to_owned(), Json::Object(entry));
        Ok(())
    }

    /// Describes an enum, whose name is taken from `own`.
    fn enumeration(&mut self, schema: &Schema, own: &Schema, members: &mut Members) {
        let name = self.insert_name(own, members);
        members.insert("type".to_owned(), "enum".into());
        // Confluent's converter counts the enum as an unnamed type even though it has a name.
        self.unnamed += usize::from(schema.name.is_none());
        let simple = schema.name.as_deref().map(|name| name.rsplit('.').next().unwrap_or(name));
        let about = |what: &str| parameter(schema, &format!("{NAMESPACE}.enum.{what}.{}", simple?));
        members.extend(about("doc").map(|doc| ("doc".to_owned(), doc.into())));
        let prefix = format!("{ENUM}.");
        let symbols = schema.parameters.iter().filter_map(|(name, _)| name.strip_prefix(&prefix));
        members.insert("symbols".to_owned(), Json::Array(symbols.map(Json::from).collect()));
        members.extend(about("default").map(|symbol| ("default".to_owned(), symbol.into())));
        self.declared.push((own.clone(), name));
    }

    fn bytes(&mut self, schema: &Schema, members: &mut Members) {
        let size = parameter(schema, FIXED_SIZE).and_then(|size| size.parse().ok());
        if let Some(size) = size.filter(|_| is_fixed(schema)) {
            members.insert("type".to_owned(), "fixed".into());
            let name = self.insert_name(schema, members);
            members.insert("size".to_owned(), number(size));
            self.declared.push((required(schema), name));
        }
        if schema.is(logical::DECIMAL) {
            let precision = parameter(schema, PRECISION).and_then(|text| text.parse().ok());
            members.insert("scale".to_owned(), number(schema.scale().unwrap_or(0).into()));
            let precision = precision.unwrap_or(super::PRECISION_DEFAULT);
            members.insert("precision".to_owned(), number(precision));
        }
    }

    fn add_meta(&self, schema: &Schema, members: &mut Members) -> Result<(), ConnectError> {
        if !self.format.has_meta {
            return Ok(());
        }
        let mut add = |name: &str, value: Json| members.insert(format!("connect.{name}"), value);
        if let Some(doc) = &schema.doc {
            add("doc", doc.as_str().into());
        }
        if let Some(version) = schema.version {
            add("version", number(version.into()));
        }
        let flag = format!("{NAMESPACE}.field.default");
        // Avro expresses recursion through type names, so the struct ID is not needed.
        let is_kept = |(name, _): &&(String, String)| *name != flag && name != STRUCT_ID;
        let parameters: Members = schema
            .parameters
            .iter()
            .filter(is_kept)
            .map(|(name, value)| (name.clone(), value.as_str().into()))
            .collect();
        if !parameters.is_empty() {
            add("parameters", Json::Object(parameters));
        }
        if let Some(default) = &schema.default
            && parameter(schema, &flag).is_none()
        {
            add("default", write::default_value(schema, default)?);
        }
        if let Some(name) = &schema.name {
            add("name", name.as_str().into());
        }
        match schema.kind {
            SchemaType::Int8 => drop(add("type", "int8".into())),
            SchemaType::Int16 => drop(add("type", "int16".into())),
            _ => {}
        }
        Ok(())
    }
}

/// Returns true if the schema maps to Avro's `fixed`, which requires a name and a size.
pub fn is_fixed(schema: &Schema) -> bool {
    schema.name.is_some() && parameter(schema, FIXED_SIZE).is_some()
}

/// Returns true if both schemas describe the same values, ignoring other metadata.
fn has_same_data(one: &Schema, other: &Schema) -> bool {
    let same = |one: &Option<Arc<Schema>>, other: &Option<Arc<Schema>>| match (one, other) {
        (Some(one), Some(other)) => Arc::ptr_eq(one, other) || has_same_data(one, other),
        (one, other) => one.is_none() && other.is_none(),
    };
    if one.repeats().is_some() || other.repeats().is_some() {
        return one.struct_id() == other.struct_id();
    }
    let fields = || one.fields.iter().zip(&other.fields);
    one.kind == other.kind
        && one.name == other.name
        && one.optional == other.optional
        && parameter(one, FIXED_SIZE) == parameter(other, FIXED_SIZE)
        && one.scale() == other.scale()
        && one.fields.len() == other.fields.len()
        && fields().all(|(one, other)| {
            one.name == other.name
                && (Arc::ptr_eq(&one.schema, &other.schema)
                    || has_same_data(&one.schema, &other.schema))
        })
        && same(&one.key, &other.key)
        && same(&one.element, &other.element)
}

/// Returns the schema of an array's elements or a map's values.
pub fn element(schema: &Schema) -> Result<&Schema, ConnectError> {
    let missing = || ConnectError::data("the array or map schema has no value schema");
    schema.element.as_deref().ok_or_else(missing)
}

/// Returns the schema of a map's keys.
pub fn key(schema: &Schema) -> Result<&Schema, ConnectError> {
    schema.key.as_deref().ok_or_else(|| ConnectError::data("the map schema has no key schema"))
}
