//! The JSON converter, with or without a schema envelope around each value.

mod numbers;
mod reading;
mod text;

use std::sync::{Arc, Mutex, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

pub(crate) use self::numbers::parse_keeping_digits;
use self::reading::{Defaults, Reading, VALUE_BYTES};
pub use self::reading::{check_json_size, content_bytes};
use super::{Converter, converter_type};
use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, Width, checks};
use crate::data::calendar::DAY_MS;
use crate::data::java_text::hash_map_order;
use crate::data::repeated::Around;
use crate::data::{
    Field, Schema, SchemaAndValue, SchemaType, Struct, Value, logical, long_decimal, long_number,
};
use crate::error::ConnectError;
use crate::json::Json;

/// The initial buffer capacity for a serialized value.
const INITIAL_CAPACITY_BYTES: usize = 512;

const REPLACE_NULL: &str = "replace.null.with.default";

const NO_ENVELOPE: &str = "JsonConverter with schemas.enable requires \"schema\" and \"payload\" fields and may not \
     contain additional fields. If you are trying to deserialize plain JSON data, set schemas.enable=false in your \
     converter configuration.";

pub fn config() -> ConfigDef {
    let key = |name, kind, documentation| {
        ConfigKey::new(name, kind, documentation).importance(Importance::High)
    };
    ConfigDef::new([
        converter_type(),
        key(
            "schemas.enable",
            ConfigType::Boolean,
            "Whether each serialized value includes its schema.",
        )
        .or("true")
        .shown("Schemas", 0, Width::Medium, "Enable Schemas"),
        key("schemas.cache.size", ConfigType::Int, "Number of schemas to cache.").or("1000").shown(
            "Schemas",
            1,
            Width::Medium,
            "Schema Cache Size",
        ),
        key("schema.content", ConfigType::String, "Schema of all values that are read, as JSON.")
            .or_null()
            .shown("Schemas", 2, Width::Medium, "Schema Content"),
        key("decimal.format", ConfigType::String, "Format of decimals: BASE64 or NUMERIC.")
            .or("BASE64")
            .importance(Importance::Low)
            .check(|name, value| checks::one_of_any_case(name, value, &["NUMERIC", "BASE64"]))
            .shown("Serialization", 0, Width::Medium, "Decimal Format"),
        key(
            REPLACE_NULL,
            ConfigType::Boolean,
            "Whether to replace null in an optional field with the field's default.",
        )
        .or("false")
        .importance(Importance::Low)
        .shown("Serialization", 1, Width::Medium, "Replace null with default"),
    ])
}

/// Converts between JSON and values.
pub struct JsonConverter {
    with_schemas: bool,
    decimals_as_numbers: bool,
    embeds_undeclared: bool,
    has_plain_variable_decimals: bool,
    defaults: Defaults,
    /// `schema.content`.
    schema: Option<Arc<Schema>>,
    /// The last schema written, and its text.
    written: Mutex<Option<(Arc<Schema>, String)>>,
    /// The last schema read, and its JSON.
    read: Mutex<Option<(Json, Option<Arc<Schema>>)>>,
}

impl JsonConverter {
    /// Creates a converter with the given settings.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn new(properties: &Properties) -> Result<Self, ConnectError> {
        let mut properties = properties.clone();
        properties.entry("converter.type".to_owned()).or_insert_with(|| "value".to_owned());
        let settings = config().parse(&properties)?;
        let schema = match settings.text("schema.content").filter(|text| !text.is_empty()) {
            None => None,
            Some(text) => {
                let invalid = |error| {
                    ConnectError::data(format!(
                        "Failed to parse schema in converter config due to: {error}"
                    ))
                };
                schema_from_json(&Json::parse(text.as_bytes()).map_err(invalid)?)?
            }
        };
        let defaults = if settings.flag(REPLACE_NULL) {
            Defaults::Always
        } else if properties.contains_key(REPLACE_NULL) {
            Defaults::Never
        } else {
            Defaults::UnlessNullable
        };
        Ok(Self {
            with_schemas: settings.flag("schemas.enable"),
            decimals_as_numbers: settings.string("decimal.format").eq_ignore_ascii_case("NUMERIC"),
            embeds_undeclared: false,
            has_plain_variable_decimals: false,
            defaults,
            schema,
            written: Mutex::default(),
            read: Mutex::default(),
        })
    }

    /// Creates a converter that wraps each value in an envelope with its schema.
    pub fn with_schemas() -> Self {
        Self { with_schemas: true, ..Self::without_schemas(false) }
    }

    /// Creates a converter for plain JSON, which `value_of_json` can read back with an external
    /// schema.
    pub fn without_schemas(decimals_as_numbers: bool) -> Self {
        let written = Mutex::default();
        let read = Mutex::default();
        Self {
            with_schemas: false,
            decimals_as_numbers,
            embeds_undeclared: false,
            has_plain_variable_decimals: false,
            defaults: Defaults::UnlessNullable,
            schema: None,
            written,
            read,
        }
    }

    /// Sets whether nulls in optional fields are preserved, as they are initially, or replaced with
    /// the field's default.
    #[must_use]
    pub fn keeping_nulls(self, keeps: bool) -> Self {
        Self { defaults: if keeps { Defaults::UnlessNullable } else { Defaults::Always }, ..self }
    }

    /// Writes [undeclared](Schema::is_undeclared) properties as they were, instead of as strings.
    #[must_use]
    pub fn embedding_undeclared(self) -> Self {
        Self { embeds_undeclared: true, ..self }
    }

    /// Writes Debezium's `VariableScaleDecimal` as a number, instead of as an object with its scale
    /// and its bytes.
    #[must_use]
    pub fn with_plain_variable_decimals(self) -> Self {
        Self { has_plain_variable_decimals: true, ..self }
    }

    fn schema_text(&self, schema: &Arc<Schema>) -> Result<String, ConnectError> {
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, text)) = written.as_ref().filter(|(known, _)| Arc::ptr_eq(known, schema)) {
            return Ok(text.clone());
        }
        let text = self.schema_to_json(schema)?.to_string();
        *written = Some((Arc::clone(schema), text.clone()));
        Ok(text)
    }

    fn schema_to_json(&self, schema: &Schema) -> Result<Json, ConnectError> {
        let mut members = vec![("type".to_owned(), Json::from(type_name(schema.kind)))];
        let mut add = |name: &str, value: Json| members.push((name.to_owned(), value));
        // A list of mixed types has no element schema.
        let inner = |schema: &Option<Arc<Schema>>| match schema {
            Some(schema) => self.schema_to_json(schema),
            None => Ok(Json::Null),
        };
        match schema.kind {
            SchemaType::Array => add("items", inner(&schema.element)?),
            SchemaType::Map => {
                add("keys", inner(&schema.key)?);
                add("values", inner(&schema.element)?);
            }
            _ => {}
        }
        if schema.kind == SchemaType::Struct {
            let mut fields = Vec::new();
            for field in &schema.fields {
                let mut json = self.schema_to_json(&field.schema)?;
                if let Json::Object(members) = &mut json {
                    members.push(("field".to_owned(), field.name.as_str().into()));
                }
                fields.push(json);
            }
            add("fields", Json::Array(fields));
        }
        add("optional", schema.optional.into());
        if let Some(name) = &schema.name {
            add("name", name.as_str().into());
        }
        if let Some(version) = schema.version {
            add("version", i64::from(version).into());
        }
        if let Some(doc) = &schema.doc {
            add("doc", doc.as_str().into());
        }
        if !schema.parameters.is_empty() {
            let parameters = schema.parameters.iter();
            add(
                "parameters",
                Json::object(parameters.map(|(name, value)| (name, value.as_str().into()))),
            );
        }
        if let Some(default) = &schema.default {
            add("default", self.to_json(Some(schema), default)?);
        }
        Ok(Json::Object(members))
    }

    /// Converts a value to JSON, without the schema envelope.
    ///
    /// # Errors
    /// Fails if the value does not match its schema or cannot be represented in JSON.
    pub fn to_json(&self, schema: Option<&Schema>, value: &Value) -> Result<Json, ConnectError> {
        if value.is_null() {
            let Some(schema) = schema else { return Ok(Json::Null) };
            return match self.defaults.for_null(schema) {
                Some(default) => self.to_json(Some(schema), default),
                None if schema.optional => Ok(Json::Null),
                None => Err(ConnectError::data(
                    "Conversion error: null value for field that is required and has no default value",
                )),
            };
        }
        if let Some(schema) = schema
            && let Some(json) = self.logical_to_json(schema, value)?
        {
            return Ok(json);
        }
        if schema.is_none()
            && (matches!(value, Value::Decimal(_)) || long_number::text(value).is_some())
        {
            return Ok(Json::Number(value.to_string()));
        }
        let kind = match schema {
            Some(schema) => schema.kind,
            None => value.kind().ok_or_else(|| {
                let class = value.java_class();
                ConnectError::data(format!(
                    "Java class {class} does not have corresponding schema type."
                ))
            })?,
        };
        Ok(match (kind, value) {
            (SchemaType::Int8, Value::Int8(number)) => i64::from(*number).into(),
            (SchemaType::Int16, Value::Int16(number)) => i64::from(*number).into(),
            (SchemaType::Int32, Value::Int32(number)) => i64::from(*number).into(),
            (SchemaType::Int64, Value::Int64(number)) => (*number).into(),
            (SchemaType::Float32, Value::Float32(number)) if number.is_finite() => {
                Json::Number(value.to_string())
            }
            (SchemaType::Float32, Value::Float32(_)) => value.to_string().into(),
            (SchemaType::Float64, Value::Float64(number)) => Json::Double(*number),
            (SchemaType::Boolean, Value::Boolean(flag)) => (*flag).into(),
            (SchemaType::String, Value::String(text)) => text.as_str().into(),
            (SchemaType::Bytes, Value::Bytes(bytes)) => STANDARD.encode(bytes).into(),
            (SchemaType::Array, Value::Array(items)) => {
                let element = schema.and_then(|schema| schema.element.as_deref());
                let items = items.iter().map(|item| self.to_json(element, item));
                Json::Array(items.collect::<Result<_, _>>()?)
            }
            (SchemaType::Map, Value::Map(entries)) => self.map_to_json(schema, entries)?,
            (SchemaType::Struct, Value::Struct(record)) => {
                if schema.is_some_and(|schema| !schema.takes(&record.schema)) {
                    return Err(ConnectError::data("Mismatching schema."));
                }
                let fields = record.fields().map(|(field, value)| {
                    Ok((field.name.clone(), self.to_json(Some(&field.schema), value)?))
                });
                Json::Object(fields.collect::<Result<_, _>>()?)
            }
            (kind, value) => {
                let message = format!("Invalid type for {}: {}", kind.name(), value.java_class());
                return Err(ConnectError::data(message));
            }
        })
    }

    /// Converts a map with string keys to an object, and any other map to an array of pairs.
    fn map_to_json(
        &self,
        schema: Option<&Schema>,
        entries: &[(Value, Value)],
    ) -> Result<Json, ConnectError> {
        let key = schema.and_then(|schema| schema.key.as_deref());
        let element = schema.and_then(|schema| schema.element.as_deref());
        let by_name = match key {
            Some(key) => key.kind == SchemaType::String,
            None => entries.iter().all(|(key, _)| key.as_str().is_some()),
        };
        let mut members = Vec::new();
        let mut pairs = Vec::new();
        for (name, value) in hash_map_order(entries) {
            let value = self.to_json(element, value)?;
            match name.as_str().filter(|_| by_name) {
                Some(name) => members.push((name.to_owned(), value)),
                None => pairs.push(Json::Array(vec![self.to_json(key, name)?, value])),
            }
        }
        Ok(if by_name { Json::Object(members) } else { Json::Array(pairs) })
    }

    fn logical_to_json(
        &self,
        schema: &Schema,
        value: &Value,
    ) -> Result<Option<Json>, ConnectError> {
        let json = match (schema.name.as_deref(), value) {
            (Some(logical::DECIMAL), Value::Decimal(decimal))
                if decimal.unscaled != 0 && schema.scale() != Some(decimal.scale) =>
            {
                return Err(ConnectError::data(
                    "Decimal value has mismatching scale for given Decimal schema",
                ));
            }
            (Some(logical::DECIMAL), Value::Decimal(decimal)) if self.decimals_as_numbers => {
                Json::Number(decimal.to_string())
            }
            (Some(logical::DECIMAL), Value::Decimal(decimal)) => {
                STANDARD.encode(decimal.to_bytes()).into()
            }
            (Some(logical::DECIMAL), Value::Bytes(bytes)) if self.decimals_as_numbers => {
                Json::Number(long_decimal::text(bytes, schema.scale().unwrap_or(0)))
            }
            (Some(logical::DATE), Value::Date(ms)) if ms % DAY_MS != 0 => {
                return Err(ConnectError::data(
                    "Kafka Connect Date type should not have any time fields set to non-zero values.",
                ));
            }
            (Some(logical::DATE), Value::Date(ms)) => (ms / DAY_MS).into(),
            (Some(logical::TIME), Value::Date(ms)) if !(0..=DAY_MS).contains(ms) => {
                return Err(ConnectError::data(
                    "Kafka Connect Time type should not have any date fields set to non-zero values.",
                ));
            }
            (Some(logical::TIME | logical::TIMESTAMP), Value::Date(ms)) => (*ms).into(),
            _ if self.has_plain_variable_decimals
                && let Some((unscaled, scale)) = long_decimal::variable(value) =>
            {
                Json::Number(long_decimal::text(unscaled, scale))
            }
            (_, Value::String(text)) if self.embeds_undeclared && schema.is_undeclared() => {
                // A transform may have replaced the JSON text.
                return Ok(Json::parse_exact(text).ok());
            }
            _ => return Ok(None),
        };
        Ok(Some(json))
    }

    fn schema_in(&self, json: &Json) -> Result<Option<Arc<Schema>>, ConnectError> {
        let mut read = self.read.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, schema)) = read.as_ref().filter(|(known, _)| known == json) {
            return Ok(schema.clone());
        }
        let schema = schema_from_json(json)?;
        *read = Some((json.clone(), schema.clone()));
        Ok(schema)
    }
}

impl Converter for JsonConverter {
    fn to_bytes(
        &self,
        _topic: &str,
        value: &SchemaAndValue,
    ) -> Result<Option<Bytes>, ConnectError> {
        if value.schema.is_none() && value.value.is_null() {
            return Ok(None);
        }
        let mut payload = String::with_capacity(INITIAL_CAPACITY_BYTES);
        self.write(&mut payload, value.schema.as_deref(), &value.value)?;
        if !self.with_schemas {
            return Ok(Some(payload.into()));
        }
        let schema = match &value.schema {
            Some(schema) => self.schema_text(schema)?,
            None => "null".to_owned(),
        };
        Ok(Some(["{\"schema\":", &schema, ",\"payload\":", &payload, "}"].concat().into()))
    }

    fn to_value(
        &self,
        _topic: &str,
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConnectError> {
        let Some(bytes) = bytes.filter(|bytes| self.with_schemas || !bytes.is_empty()) else {
            return Ok(SchemaAndValue::NULL);
        };
        if bytes.is_empty() {
            return Err(ConnectError::data(NO_ENVELOPE));
        }
        check_json_size(bytes)?;
        if !self.with_schemas
            && self.schema.is_none()
            && let Ok(exact) = Json::parse_exact(bytes)
        {
            return self.read_with(&exact, &Reading::new(self.defaults, Some(bytes.len())));
        }
        let json = Json::parse_first(bytes).map_err(|error| {
            let message =
                "Converting byte[] to Kafka Connect data failed due to serialization error: ";
            ConnectError::data(message).caused_by(ConnectError::with_class(
                "org.apache.kafka.common.errors.SerializationException",
                error,
            ))
        })?;
        let reading = Reading::new(self.defaults, Some(bytes.len()));
        let read = self.read_with(&json, &reading);
        // Keeping the digits of every number is slower, so only these records are parsed twice.
        if reading.needs_digits.get()
            && let Ok(exact) = Json::parse_exact(bytes)
        {
            let (schema, payload) = match &self.schema {
                Some(schema) => (Some(Arc::clone(schema)), &exact),
                None => (self.schema_in(envelope(&json)?.0)?, envelope(&exact)?.1),
            };
            let reading = Reading::new(self.defaults, Some(bytes.len()));
            let value = to_value(schema.as_ref(), payload, &reading, None)?;
            return Ok(SchemaAndValue { schema, value });
        }
        read
    }
}

impl JsonConverter {
    /// Converts already parsed JSON to a value.
    ///
    /// # Errors
    /// Fails if an expected schema is missing or the payload does not match the schema.
    pub fn read(&self, json: &Json) -> Result<SchemaAndValue, ConnectError> {
        self.read_with(json, &Reading::new(self.defaults, None))
    }

    fn read_with(&self, json: &Json, reading: &Reading) -> Result<SchemaAndValue, ConnectError> {
        if let Some(schema) = &self.schema {
            let value = to_value(Some(schema), json, reading, None)?;
            return Ok(SchemaAndValue { schema: Some(Arc::clone(schema)), value });
        }
        if !self.with_schemas {
            return Ok(SchemaAndValue {
                schema: None,
                value: to_value(None, json, reading, None)?,
            });
        }
        let (schema, payload) = envelope(json)?;
        let schema = self.schema_in(schema)?;
        let value = to_value(schema.as_ref(), payload, reading, None)?;
        Ok(SchemaAndValue { schema, value })
    }
}

/// Returns the schema and the payload of an envelope.
fn envelope(json: &Json) -> Result<(&Json, &Json), ConnectError> {
    let parts = json.get("schema").zip(json.get("payload"));
    parts.filter(|_| json.members().len() == 2).ok_or_else(|| ConnectError::data(NO_ENVELOPE))
}

fn type_name(kind: SchemaType) -> &'static str {
    match kind {
        SchemaType::Int8 => "int8",
        SchemaType::Int16 => "int16",
        SchemaType::Int32 => "int32",
        SchemaType::Int64 => "int64",
        SchemaType::Float32 => "float",
        SchemaType::Float64 => "double",
        SchemaType::Boolean => "boolean",
        SchemaType::String => "string",
        SchemaType::Bytes => "bytes",
        SchemaType::Array => "array",
        SchemaType::Map => "map",
        SchemaType::Struct => "struct",
    }
}

/// Parses a schema from JSON. Returns `None` for null.
fn schema_from_json(json: &Json) -> Result<Option<Arc<Schema>>, ConnectError> {
    if json.is_null() {
        return Ok(None);
    }
    let Some(name) = json.get("type").and_then(Json::as_str) else {
        return Err(ConnectError::data("Schema must contain 'type' field"));
    };
    let kind = crate::data::TYPES
        .into_iter()
        .find(|kind| type_name(*kind) == name)
        .ok_or_else(|| ConnectError::data(format!("Unknown schema type: {name}")))?;
    let inner = |name: &str, message: &str| match json.get(name) {
        Some(inner) => schema_from_json(inner)?.ok_or_else(|| ConnectError::data(message)),
        None => Err(ConnectError::data(message)),
    };
    let mut schema = Schema::new(kind);
    match kind {
        SchemaType::Array => {
            schema.element = Some(inner("items", "Array schema did not specify the element type")?)
        }
        SchemaType::Map => {
            schema.key = Some(inner("keys", "Map schema did not specify the key type")?);
            schema.element = Some(inner("values", "Map schema did not specify the value type")?);
        }
        SchemaType::Struct => schema.fields = fields_from_json(json)?,
        _ => {}
    }
    schema.optional = json.get("optional") == Some(&Json::Boolean(true));
    schema.name = json.get("name").and_then(Json::as_str).map(str::to_owned);
    schema.version = json.get("version").and_then(Json::as_i64).map(|version| version as i32);
    schema.doc = json.get("doc").and_then(Json::as_str).map(str::to_owned);
    if let Some(Json::Object(parameters)) = json.get("parameters") {
        for (name, value) in parameters {
            let Some(value) = value.as_str() else {
                return Err(ConnectError::data("Schema parameters must have string values."));
            };
            schema.parameters.push((name.clone(), value.to_owned()));
        }
    }
    if let Some(default) = json.get("default") {
        let default = to_value(
            Some(&Arc::new(schema.clone())),
            default,
            &Reading::new(Defaults::UnlessNullable, Some(0)),
            None,
        )?;
        schema.default = Some(default).filter(|default| !default.is_null());
    }
    Ok(Some(Arc::new(schema)))
}

fn fields_from_json(json: &Json) -> Result<Vec<Field>, ConnectError> {
    let Some(Json::Array(fields)) = json.get("fields") else {
        return Err(ConnectError::data("Struct schema's \"fields\" argument is not an array."));
    };
    let field = |json: &Json| {
        let Some(name) = json.get("field").and_then(Json::as_str) else {
            return Err(ConnectError::data("Struct schema's field name not specified properly"));
        };
        let schema = schema_from_json(json)?;
        schema.map(|schema| Field::new(name, schema)).ok_or_else(|| {
            ConnectError::data("Struct schema's \"fields\" argument is not an array.")
        })
    };
    fields.iter().map(field).collect()
}

/// Converts JSON to a value of the given schema.
///
/// # Errors
/// Fails if the JSON does not match the schema.
pub fn value_of_json(schema: Option<&Arc<Schema>>, json: &Json) -> Result<Value, ConnectError> {
    to_value(schema, json, &Reading::new(Defaults::UnlessNullable, None), None)
}

/// Converts JSON to a value of `schema`, whose enclosing structs are in `scope`. Without a schema,
/// a number becomes an int64, a double or a decimal, whichever keeps its digits.
fn to_value(
    schema: Option<&Arc<Schema>>,
    json: &Json,
    reading: &Reading,
    scope: Option<&Around<'_>>,
) -> Result<Value, ConnectError> {
    let Some(schema) = schema else { return schemaless(json, reading) };
    reading.spend(VALUE_BYTES + json.as_str().map_or(0, str::len))?;
    if json.is_null() {
        return match reading.defaults.for_null(schema) {
            Some(default) => {
                reading.spend(content_bytes(default))?;
                Ok(default.clone())
            }
            _ if schema.optional => Ok(Value::Null),
            _ => Err(ConnectError::data(format!(
                "Invalid null value for required {} field",
                schema.kind.name()
            ))),
        };
    }
    let is_integer = matches!(
        schema.kind,
        SchemaType::Int8 | SchemaType::Int16 | SchemaType::Int32 | SchemaType::Int64
    );
    if matches!(json, Json::Double(_)) && (is_integer || schema.is(logical::DECIMAL)) {
        reading.needs_digits.set(true);
    }
    if let Some(value) = logical_value(schema, json)? {
        return Ok(value);
    }
    let (schema, scope) = Around::resolve(schema, scope).ok_or_else(|| {
        let id = schema.struct_id().unwrap_or_default();
        ConnectError::data(format!(
            "The schema refers to the struct {id}, which does not enclose it"
        ))
    })?;
    let value = match schema.kind {
        SchemaType::Int8 => numbers::integer(json, schema.kind)?.map(Value::Int8),
        SchemaType::Int16 => numbers::integer(json, schema.kind)?.map(Value::Int16),
        SchemaType::Int32 => numbers::integer(json, schema.kind)?.map(Value::Int32),
        SchemaType::Int64 => numbers::integer(json, schema.kind)?.map(Value::Int64),
        SchemaType::Float32 => numbers::float(json)?.map(Value::Float32),
        SchemaType::Float64 => numbers::double(json)?.map(Value::Float64),
        SchemaType::Boolean => match json {
            Json::Boolean(flag) => Some(Value::Boolean(*flag)),
            _ => None,
        },
        SchemaType::String => json.as_str().map(|text| Value::String(text.to_owned())),
        SchemaType::Bytes => match json.as_str().map(|text| STANDARD.decode(text)) {
            Some(Ok(bytes)) => Some(Value::Bytes(bytes.into())),
            Some(Err(_)) => return Err(ConnectError::data("Invalid bytes field")),
            None => None,
        },
        SchemaType::Array => match json {
            Json::Array(items) => {
                let element = schema.element.as_ref();
                let items = items.iter().map(|item| to_value(element, item, reading, scope));
                Some(Value::Array(items.collect::<Result<_, _>>()?))
            }
            _ => None,
        },
        SchemaType::Map => Some(map_value(schema, json, reading, scope)?),
        SchemaType::Struct => match json {
            Json::Object(_) => {
                let inside = Around::fields_of(schema, scope);
                let field = |field: &Field| match (json.get(&field.name), &field.schema.default) {
                    (None, Some(default)) if reading.defaults != Defaults::Never => {
                        reading.spend(VALUE_BYTES + content_bytes(default))?;
                        Ok(default.clone())
                    }
                    (json, _) => {
                        let json = json.unwrap_or(&Json::Null);
                        to_value(Some(&field.schema), json, reading, Some(&inside))
                    }
                };
                let values = schema.fields.iter().map(field).collect::<Result<_, _>>()?;
                Some(Value::Struct(Struct { schema: Arc::clone(schema), values }))
            }
            _ => {
                let class = node_name(json);
                return Err(ConnectError::data(format!(
                    "Structs should be encoded as JSON objects, but found {class}"
                )));
            }
        },
    };
    value.ok_or_else(|| {
        let kind = schema.kind.name();
        ConnectError::data(format!("Invalid type for {kind}: {}", node_name(json)))
    })
}

fn map_value(
    schema: &Schema,
    json: &Json,
    reading: &Reading,
    scope: Option<&Around<'_>>,
) -> Result<Value, ConnectError> {
    let element = schema.element.as_ref();
    let by_name = schema.key.as_ref().is_some_and(|key| key.kind == SchemaType::String);
    let entries = match json {
        Json::Object(members) if by_name => members
            .iter()
            .map(|(name, value)| {
                Ok((Value::String(name.clone()), to_value(element, value, reading, scope)?))
            })
            .collect::<Result<_, ConnectError>>()?,
        Json::Array(pairs) if !by_name => pairs
            .iter()
            .map(|pair| match pair {
                Json::Array(pair) if pair.len() == 2 => Ok((
                    to_value(schema.key.as_ref(), &pair[0], reading, scope)?,
                    to_value(element, &pair[1], reading, scope)?,
                )),
                _ => Err(ConnectError::data("Found invalid map entry, expected length 2")),
            })
            .collect::<Result<_, ConnectError>>()?,
        other => {
            let form = if by_name { "objects" } else { "arrays" };
            let kind = if by_name { "string" } else { "non-string" };
            let found = node_name(other);
            return Err(ConnectError::data(format!(
                "Maps with {kind} fields should be encoded as JSON {form}, but found {found}"
            )));
        }
    };
    Ok(Value::Map(entries))
}

fn schemaless(json: &Json, reading: &Reading) -> Result<Value, ConnectError> {
    reading.spend(VALUE_BYTES + json.as_str().map_or(0, str::len))?;
    Ok(match json {
        Json::Null => Value::Null,
        Json::Boolean(flag) => Value::Boolean(*flag),
        Json::Integer(number) => Value::Int64(*number),
        Json::Double(_) | Json::Number(_) => {
            reading.needs_digits.set(true);
            numbers::schemaless(json)?
        }
        Json::String(text) => Value::String(text.clone()),
        Json::Array(items) => Value::Array(
            items.iter().map(|item| schemaless(item, reading)).collect::<Result<_, _>>()?,
        ),
        Json::Object(members) => {
            let members = members.iter().map(|(name, value)| {
                Ok((Value::String(name.clone()), schemaless(value, reading)?))
            });
            Value::Map(members.collect::<Result<_, ConnectError>>()?)
        }
    })
}

fn logical_value(schema: &Schema, json: &Json) -> Result<Option<Value>, ConnectError> {
    let number = |name: &str| {
        let invalid = || {
            let found = node_name(json);
            ConnectError::data(format!(
                "Invalid type for {name}, underlying representation should be integer but was {found}"
            ))
        };
        json.as_i64().ok_or_else(invalid)
    };
    Ok(Some(match schema.name.as_deref() {
        Some(logical::DATE) => {
            let days = i32::try_from(number("Date")?);
            Value::Date(i64::from(days.map_err(|_| numbers::unfit(json, schema.kind))?) * DAY_MS)
        }
        Some(logical::TIME) => Value::Date(number("Time")?),
        Some(logical::TIMESTAMP) => Value::Date(number("Timestamp")?),
        Some(logical::DECIMAL) => {
            let scale = schema.scale().ok_or_else(|| {
                ConnectError::data("Invalid Decimal schema: scale parameter not found.")
            })?;
            let decimal = match json {
                Json::String(text) => {
                    let bytes = STANDARD.decode(text).ok();
                    bytes.and_then(|bytes| long_decimal::from_bytes(&bytes, scale))
                }
                other => {
                    let text = other.to_string();
                    let short = text.parse().ok().map(Value::Decimal);
                    short.or_else(|| long_decimal::value(&text, scale))
                }
            };
            decimal.ok_or_else(|| ConnectError::data("Invalid bytes for Decimal field"))?
        }
        _ => return Ok(None),
    }))
}

fn node_name(json: &Json) -> &'static str {
    match json {
        Json::Null => "NULL",
        Json::Boolean(_) => "BOOLEAN",
        Json::Integer(_) | Json::Double(_) | Json::Number(_) => "NUMBER",
        Json::String(_) => "STRING",
        Json::Array(_) => "ARRAY",
        Json::Object(_) => "OBJECT",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converter(with_schemas: bool) -> JsonConverter {
        let properties = [("schemas.enable".to_owned(), with_schemas.to_string())].into();
        JsonConverter::new(&properties).expect("valid")
    }

    #[test]
    fn values_with_schemas_round_trip() {
        let text = r#"{"schema":{"type":"struct","fields":[{"type":"int32","optional":false,"field":"id"},{"type":"int64","optional":true,"name":"org.apache.kafka.connect.data.Timestamp","version":1,"field":"at"},{"type":"bytes","optional":false,"name":"org.apache.kafka.connect.data.Decimal","version":1,"parameters":{"scale":"2"},"field":"price"},{"type":"map","keys":{"type":"int8","optional":false},"values":{"type":"double","optional":false},"optional":false,"field":"m"}],"optional":false,"name":"N","version":3},"payload":{"id":7,"at":null,"price":"BNI=","m":[[1,1.0E10]]}}"#;
        let converter = converter(true);
        let value = converter.to_value("t", Some(&Bytes::from(text))).expect("a struct");
        let bytes = converter.to_bytes("t", &value).expect("JSON").expect("not null");
        assert_eq!(std::str::from_utf8(&bytes), Ok(text));
        assert_eq!(value.value.to_string(), "Struct{id=7,price=12.34,m={1=1.0E10}}");
    }

    fn read(properties: &[(&str, &str)], schema: &str, payload: &str) -> Result<String, String> {
        let pairs = properties.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let converter = JsonConverter::new(&pairs.collect()).expect("valid");
        let text = Bytes::from(format!(r#"{{"schema":{schema},"payload":{payload}}}"#));
        let read = converter.to_value("t", Some(&text));
        read.map(|read| read.value.to_string()).map_err(|error| error.trace())
    }

    #[test]
    fn an_explicit_null_is_replaced_only_on_request() {
        let field =
            |name| format!(r#"{{"field":"{name}","type":"int8","optional":true,"default":7}}"#);
        let schema =
            format!(r#"{{"type":"struct","fields":[{},{}]}}"#, field("null"), field("absent"));
        for (properties, expected) in [
            (&[][..], "Struct{absent=7}"),
            (&[(REPLACE_NULL, "true")], "Struct{null=7,absent=7}"),
            (&[(REPLACE_NULL, "false")], "Struct{}"),
        ] {
            assert_eq!(read(properties, &schema, r#"{"null":null}"#).as_deref(), Ok(expected));
        }
        let schema = Schema { default: Some(Value::Int8(7)), ..Schema::optional(SchemaType::Int8) };
        assert_eq!(converter(true).to_json(Some(&schema), &Value::Null), Ok(Json::Null));
    }

    #[test]
    fn exact_numbers_keep_their_value_or_are_rejected() {
        let decimal =
            format!(r#""bytes","name":"{}","parameters":{{"scale":"2"}}"#, logical::DECIMAL);
        for (kind, number, expected) in [
            (r#""int32""#, "3000000000", None),
            (r#""int32""#, "19.99", None),
            (r#""int32""#, "19.0", Some("19")),
            (r#""int8""#, "-128", Some("-128")),
            (r#""int64""#, "9007199254740993.0", Some("9007199254740993")),
            (r#""int64""#, "9223372036854775808", None),
            (r#""float""#, "1e39", None),
            (r#""double""#, "1e999", None),
            (decimal.as_str(), "12345678901234567890.10", Some("12345678901234567890.10")),
        ] {
            let result = read(&[], &format!(r#"{{"type":{kind}}}"#), number);
            assert_eq!(result.as_deref().ok(), expected, "{kind} {number}");
            assert!(!result.is_err_and(|trace| trace.contains(number)));
        }
        let hash = Bytes::from("[12345678901234567891]");
        let plain = JsonConverter::without_schemas(false);
        assert_eq!(plain.to_bytes("", &plain.to_value("", Some(&hash)).unwrap()), Ok(Some(hash)));
        assert_eq!(read(&[], "null", &"1".repeat(40)), Ok("1".repeat(40)));
        assert_eq!(read(&[], "null", "100000000000000000000").as_deref(), Ok("1.0E20"));
    }

    #[test]
    fn a_number_without_a_schema_keeps_its_digits() {
        let plain = JsonConverter::without_schemas(false);
        let expansion = "0.1000000000000000055511151231257827021181583404541015625";
        let padded = format!("1.234567890123456789{}", "0".repeat(30));
        let third = format!("0.{}", "3".repeat(40));
        let power = "57896044618658097711785492504343953926634992332820282019728792003956564819968";
        for (number, expected) in [
            ("1234567890.123456789012", Some("1234567890.123456789012")),
            ("0.10000000000000000001", Some("0.10000000000000000001")),
            // The nearest doubles have these digits too, but are printed with fewer.
            ("1234567890.12345672", Some("1234567890.12345672")),
            ("1234567890123456.25", Some("1234567890123456.25")),
            ("-9007199254740993.0", Some("-9007199254740993.0")),
            (&padded, Some("1.234567890123456789")),
            (&third, Some(third.as_str())),
            (power, Some(power)),
            ("1e-400", Some("1e-400")),
            ("1e999", Some("1e999")),
            (expansion, Some("0.1")),
        ] {
            let value = plain.to_value("", Some(&Bytes::from(number.to_owned())));
            let written = value.ok().and_then(|value| plain.to_bytes("", &value).unwrap());
            assert_eq!(written.as_deref(), expected.map(str::as_bytes), "{number}");
            assert_eq!(read(&[], "null", number).ok().as_deref(), expected, "{number}");
        }
        for double in [
            "19.989999999999998",
            "0.10000000000000001",
            "1.0000000000000001e-05",
            "6.0221407599999999e+23",
            "0.30000000000000004",
            "19.990000000000000000",
            "-0.0",
            "1e300",
            "5e-324",
        ] {
            let read = plain.to_value("", Some(&Bytes::from(double))).unwrap();
            assert_eq!(read.value, Value::Float64(double.parse().unwrap()));
        }
    }

    #[test]
    fn defaults_count_against_the_limit_on_decoding() {
        let item = format!(r#"{{"type":"string","default":"{}"}}"#, "A".repeat(4000));
        let nulls = "null,".repeat(50_000);
        let text =
            format!(r#"{{"schema":{{"type":"array","items":{item}}},"payload":[{nulls}null]}}"#);
        let error = converter(true).to_value("t", Some(&Bytes::from(text))).expect_err("an error");
        assert!(error.message.contains("decodes to more than 64 MiB"), "{}", error.message);
    }

    #[test]
    fn text_with_too_many_values_is_rejected_before_it_is_parsed() {
        // The array is not closed, so parsing it would report a syntax error instead.
        let text = Bytes::from(format!("[{}", "0,".repeat(3_000_000)));
        let error = converter(false).to_value("t", Some(&text)).expect_err("an error");
        assert!(error.message.contains("decodes to more than"), "{}", error.message);
    }

    #[test]
    fn a_time_may_be_the_end_of_the_day() {
        let converts = |ms| {
            let schema = Some(Arc::new(Schema::logical(logical::TIME, 0)));
            let value = SchemaAndValue { schema, value: Value::Date(ms) };
            converter(false).to_bytes("t", &value).is_ok()
        };
        assert!(converts(DAY_MS) && !converts(DAY_MS + 1));
    }

    #[test]
    fn non_finite_numbers_round_trip() {
        for (kind, numbers) in [
            ("double", [f64::NAN, f64::INFINITY, f64::NEG_INFINITY].map(Value::Float64)),
            ("float", [f32::NAN, f32::INFINITY, f32::NEG_INFINITY].map(Value::Float32)),
        ] {
            let schema = format!(r#"{{"type":"{kind}","optional":false}}"#);
            let schema = Json::parse(schema.as_bytes()).expect("JSON");
            let schema = schema_from_json(&schema).expect("valid").expect("a schema");
            for number in numbers {
                let text = number.to_string();
                let converter = converter(true);
                let value = SchemaAndValue { schema: Some(Arc::clone(&schema)), value: number };
                let bytes = converter.to_bytes("t", &value).expect("JSON");
                let read = converter.to_value("t", bytes.as_ref()).expect("a number");
                assert_eq!(read.value.to_string(), text, "{kind}");
            }
        }
    }

    #[test]
    fn plain_json_needs_schemas_to_be_disabled() {
        let bytes = Bytes::from(r#"{"a":1,"b":[0.5]}"#);
        let rejected = converter(true).to_value("t", Some(&bytes)).expect_err("no envelope");
        assert!(rejected.message.starts_with("JsonConverter with schemas.enable requires"));
        let plain = converter(false);
        let value = plain.to_value("t", Some(&bytes)).expect("a map");
        assert_eq!(value.value.entry("a"), Some(&Value::Int64(1)));
        assert_eq!(plain.to_bytes("t", &value).expect("JSON"), Some(bytes));
    }

    #[test]
    fn recursive_structs_round_trip() {
        let text = r#"{"schema":{"type":"struct","fields":[{"type":"int32","optional":false,"field":"id"},{"type":"array","items":{"type":"struct","fields":[],"optional":false,"parameters":{"ottla.connect.struct.id":"N"}},"optional":true,"field":"below"}],"optional":false,"name":"N","parameters":{"ottla.connect.struct.id":"N"}},"payload":{"id":1,"below":[{"id":2,"below":null},{"id":3,"below":[]}]}}"#;
        let converter = converter(true);
        let value = converter.to_value("t", Some(&Bytes::from(text))).expect("a struct");
        let bytes = converter.to_bytes("t", &value).expect("JSON").expect("not null");
        assert_eq!(std::str::from_utf8(&bytes), Ok(text));
        assert_eq!(
            value.value.to_string(),
            "Struct{id=1,below=[Struct{id=2}, Struct{id=3,below=[]}]}"
        );
        let alone = text.replacen(
            r#""parameters":{"ottla.connect.struct.id":"N"}},"payload""#,
            r#""parameters":{}},"payload""#,
            1,
        );
        let rejected = converter.to_value("t", Some(&Bytes::from(alone))).expect_err("no struct N");
        assert!(rejected.message.contains("does not enclose it"), "{rejected}");
    }
}
