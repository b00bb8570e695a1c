//! Converts a JSON Schema model to a Connect schema.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::convert::value_of_json;
use ottla_connect_api::data::repeated::STRUCT_ID;
use ottla_connect_api::data::{Field, Schema, SchemaType};
use ottla_connect_api::json::Json;
use ottla_registry::model::{Kind, Meaning, Model, Presence, Record, Type, TypeId};

use super::{ENUM, KEY, NULL_SYMBOL, ONE_OF, VALUE};
use crate::converter::STRUCTS_MAX;
use crate::struct_cache::StructCache;

/// Maximum nesting depth of schemas.
const DEPTH_MAX: usize = 64;

/// The schema name for a string that holds a JSON value of any type.
const JSON_TEXT: &str = "io.debezium.data.Json";

/// Returns the Connect schema for a model. Fields and branches keep the model's order.
pub fn schema(model: &Model, is_optional_unless_required: bool) -> Result<Schema, ConnectError> {
    let mut mapper = Mapper {
        model,
        is_optional_unless_required,
        open: Vec::new(),
        repeated: BTreeSet::new(),
        cache: StructCache::default(),
        depth: 0,
        structs: 0,
    };
    mapper.schema(model.root(), false)
}

struct Mapper<'a> {
    model: &'a Model,
    is_optional_unless_required: bool,
    /// The structs that enclose the current schema.
    open: Vec<TypeId>,
    /// The structs that contain themselves.
    repeated: BTreeSet<TypeId>,
    cache: StructCache<(TypeId, bool)>,
    depth: usize,
    /// Number of structs expanded so far.
    structs: usize,
}

fn unsupported(reason: &str) -> ConnectError {
    ConnectError::data(format!("Unsupported schema: {reason}"))
}

impl Mapper<'_> {
    fn schema(&mut self, id: TypeId, is_optional: bool) -> Result<Schema, ConnectError> {
        if self.depth == DEPTH_MAX {
            return Err(unsupported("it is nested too deeply, or is recursive outside an object"));
        }
        let (id, is_nullable) = self.model.unwrap_nullable(id);
        let is_optional = is_optional || is_nullable;
        self.depth += 1;
        let schema = match self.model.kind(id) {
            Kind::Record(_) | Kind::Union { .. } => self.shared_struct(id, is_optional),
            _ => self.expand(id, is_optional),
        };
        self.depth -= 1;
        schema
    }

    /// Maps a struct once, using a reference wherever it occurs inside itself.
    fn shared_struct(&mut self, id: TypeId, is_optional: bool) -> Result<Schema, ConnectError> {
        let struct_id = format!("#id{}", id.index() + 1);
        if let Some(position) = self.open.iter().position(|open| *open == id) {
            self.repeated.insert(id);
            self.cache.record_reference(position);
            return Ok(Schema { optional: is_optional, ..Schema::repeated(struct_id) });
        }
        if let Some(known) = self.cache.get(&(id, is_optional)) {
            return Ok(known);
        }
        self.structs += 1;
        if self.structs > STRUCTS_MAX && !self.repeated.is_empty() {
            return Err(unsupported("it has too many mutually recursive objects"));
        }
        let outer = self.cache.enter();
        self.open.push(id);
        let schema = self.expand(id, is_optional);
        self.open.pop();
        let mut schema = schema?;
        if self.repeated.contains(&id) {
            schema.parameters.push((STRUCT_ID.to_owned(), struct_id));
        }
        self.cache.leave(outer, self.open.len(), (id, is_optional), &schema);
        Ok(schema)
    }

    fn expand(&mut self, id: TypeId, is_optional: bool) -> Result<Schema, ConnectError> {
        let declared = self.model.get(id);
        let mut schema = match &declared.kind {
            Kind::Any | Kind::Null => json_text(),
            Kind::Boolean => Schema::new(SchemaType::Boolean),
            Kind::Int8 => Schema::new(SchemaType::Int8),
            Kind::Int16 => Schema::new(SchemaType::Int16),
            Kind::Int32 => Schema::new(SchemaType::Int32),
            Kind::Int64 | Kind::UInt32 | Kind::UInt64 => Schema::new(SchemaType::Int64),
            Kind::Float32 => Schema::new(SchemaType::Float32),
            // A double would round such a number.
            Kind::Float64
                if matches!(declared.meaning(), Some(Meaning::Decimal { scale: None, .. })) =>
            {
                Schema::structure(vec![
                    Field::new("scale", Schema::new(SchemaType::Int32)),
                    Field::new("value", Schema::new(SchemaType::Bytes)),
                ])
            }
            Kind::Float64 => Schema::new(SchemaType::Float64),
            Kind::String => Schema::new(SchemaType::String),
            Kind::Bytes | Kind::Fixed(_) | Kind::ExactNumber => Schema::new(SchemaType::Bytes),
            Kind::Enum(symbols) => enumeration(symbols),
            Kind::Array(item) => Schema::array(self.element(*item)?),
            Kind::Entries(entry) => {
                let [key, value] = entry_types(self.model, *entry)?;
                Schema::map(self.element(key)?, self.element(value)?)
            }
            // Unless `connect.type` is `map`, Confluent's converter drops all members of such an object.
            Kind::Map { key, value } => Schema::map(self.element(*key)?, self.element(*value)?),
            Kind::Record(record) => Schema::structure(self.fields(record)?),
            Kind::Union { .. } => Schema::structure(self.branches(id)?).named(ONE_OF),
        };
        schema.optional |= is_optional;
        annotate(&mut schema, declared);
        Ok(schema)
    }

    fn element(&mut self, id: TypeId) -> Result<Arc<Schema>, ConnectError> {
        self.schema(id, false).map(Arc::new)
    }

    fn branches(&mut self, union: TypeId) -> Result<Vec<Field>, ConnectError> {
        let mut fields = Vec::new();
        for (index, branch) in self.model.branches(union).into_iter().enumerate() {
            fields.push(Field::new(format!("{ONE_OF}.field.{index}"), self.schema(branch, true)?));
        }
        Ok(fields)
    }

    fn fields(&mut self, record: &Record) -> Result<Vec<Field>, ConnectError> {
        let mut fields = Vec::with_capacity(record.fields.len());
        for field in &record.fields {
            let is_optional = match field.presence {
                Presence::Required => false,
                Presence::Optional => self.is_optional_unless_required,
                Presence::Conditional => true,
            };
            fields.push(Field::new(field.name.clone(), self.schema(field.id, is_optional)?));
        }
        Ok(fields)
    }
}

/// Returns the schema of a string that holds a JSON value of any type.
pub fn json_text() -> Schema {
    Schema::optional(SchemaType::String).named(JSON_TEXT)
}

/// Returns the key and value types of a map entry.
pub fn entry_types(model: &Model, entry: TypeId) -> Result<[TypeId; 2], ConnectError> {
    let field = |name: &str| match model.kind(model.unwrap_nullable(entry).0) {
        Kind::Record(record) => record.fields.iter().find(|field| field.name == name),
        _ => None,
    };
    match (field(KEY), field(VALUE)) {
        (Some(key), Some(value)) => Ok([key.id, value.id]),
        _ => Err(unsupported("map entries must have the properties key and value")),
    }
}

fn annotate(schema: &mut Schema, declared: &Type) {
    let annotations = &declared.annotations;
    // Keep the name of a union or of JSON text, because it determines how values are read.
    if schema.name.is_none() {
        schema.name.clone_from(&declared.name);
    }
    schema.version = annotations.version;
    schema.doc.clone_from(&annotations.description);
    schema.parameters.extend(annotations.parameters.iter().cloned());
    let Some(default) = &annotations.default else { return };
    let text = matches!(declared.kind, Kind::Any).then(|| Json::String(format!("{default:#}")));
    match value_of_json(Some(&Arc::new(schema.clone())), text.as_ref().unwrap_or(default)) {
        Ok(default) => schema.default = Some(default),
        Err(error) => {
            let message =
                format!("ignoring the invalid default {default} in a JSON Schema: {error}");
            ottla_connect_warnings::warn(&message, &message);
        }
    }
}

fn enumeration(symbols: &[Json]) -> Schema {
    let parameter = |symbol: &Json| {
        let text = match symbol {
            Json::Null => NULL_SYMBOL.to_owned(),
            other => other.as_str().map_or_else(|| other.to_string(), str::to_owned),
        };
        (format!("{ENUM}.{text}"), text)
    };
    let parameters = [(ENUM.to_owned(), String::new())]
        .into_iter()
        .chain(symbols.iter().map(parameter))
        .collect();
    let optional = symbols.iter().any(Json::is_null);
    Schema { parameters, optional, ..Schema::new(SchemaType::String) }
}
