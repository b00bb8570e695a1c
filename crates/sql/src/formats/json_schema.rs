//! The `JSON_SR` format: JSON with a JSON Schema in the schema registry.

mod legacy;
mod values;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use bytes::Bytes;
use ottla_registry::decoding::Budget;
use ottla_registry::framing::SchemaId;
use ottla_registry::model::{Kind, Model};
use ottla_registry::schema::json_schema::JsonSchema;
use ottla_registry::validation::Steps;
use ottla_registry::validation::json::JsonValidator;

use self::values::{base64_scale, find_decimals, unwrap_unions};
use super::codec::{Codec, Layout, add_framing, parse_framing};
use super::json_text::{JsonCodec, Scales};
use super::registered::{VARIABLE_DECIMAL, writer_schema};
use super::{Format, SCHEMA_ID, infer};
use crate::datum::{Datum, Row};
use crate::error::{Error, Result};
use crate::json::{self, Json};
use crate::schemas::{NO_SCHEMA, RegisteredSchema, Schemas, find, missing_schema_error};
use crate::types::SqlType;
use crate::version::PlanVersion;

/// Codec for the `JSON_SR` format.
pub struct JsonSchemaCodec {
    json: JsonCodec,
    writer: Option<RegisteredSchema>,
    /// Compiled on first use. It is `None` if the writer schema is invalid.
    validator: OnceLock<Option<JsonValidator>>,
    /// Why the writer schema cannot be used for writing, if applicable.
    write_error: Option<String>,
    /// Schema properties that have no corresponding column.
    extra_properties: Vec<String>,
    schemas: Arc<dyn Schemas>,
    /// The writer schema's model, if the schema has multi-type unions.
    unions: Option<Model>,
    /// Schemas accepted for reading. Those with Base64-encoded decimals are stored with their
    /// parsed model.
    readers: Mutex<HashMap<SchemaId, Option<Arc<Model>>>>,
}

impl JsonSchemaCodec {
    /// Creates a codec for the given columns.
    pub fn new(layout: &Layout<'_>, format: &Format, schemas: &Arc<dyn Schemas>) -> Result<Self> {
        let writer = writer_schema(format, layout.subject, &**schemas)?;
        let known = match &writer {
            Some(schema) if format.property(SCHEMA_ID).is_some() && !layout.is_unwrapped => {
                // Omit properties that older releases did not infer as columns, because they might
                // not be nullable.
                match legacy::root_type(&schema.text)? {
                    Some(SqlType::Struct(fields)) => fields,
                    _ => Vec::new(),
                }
            }
            _ => Vec::new(),
        };
        let is_other = |name: &String| !layout.columns.iter().any(|(column, _)| column == name);
        let extra_properties = known.into_iter().map(|(name, _)| name).filter(is_other).collect();
        let write_error = writer.as_ref().and_then(|schema| schema.restrictions.writes.clone());
        let model = writer.as_ref().and_then(|schema| parse_model(schema).ok());
        Ok(Self {
            unions: model.filter(has_unions),
            json: JsonCodec::new(layout.columns.to_vec(), layout.is_unwrapped)
                .with_exact_integers()
                .ignoring_unused_columns(),
            writer,
            validator: OnceLock::new(),
            write_error,
            extra_properties,
            schemas: schemas.clone(),
            readers: Mutex::default(),
        })
    }

    /// Rejects a schema whose rules must be executed on read. Returns the schema's model if it is
    /// needed to read the data.
    fn reader(&self, id: SchemaId) -> std::result::Result<Option<Arc<Model>>, String> {
        let mut readers = self.readers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(model) = readers.get(&id) {
            return Ok(model.clone());
        }
        // JSON whose schema is missing or invalid is read without it.
        let model = match find(&*self.schemas, id) {
            Err(error) if error == missing_schema_error(id) => None,
            found => parse_model(&found?).ok(),
        };
        let has_decimals = |model: &Model| model.types().any(|one| base64_scale(one).is_some());
        let model = model.filter(has_decimals).map(Arc::new);
        readers.insert(id, model.clone());
        Ok(model)
    }
}

fn has_unions(model: &Model) -> bool {
    model.types().any(|declared| match &declared.kind {
        Kind::Union { branches, .. } => {
            branches.iter().filter(|id| !model.is_null(**id)).count() > 1
        }
        _ => false,
    })
}

impl Codec for JsonSchemaCodec {
    fn write(&self, row: &[Datum]) -> std::result::Result<Bytes, String> {
        let id = self.writer.as_ref().ok_or(NO_SCHEMA)?.id;
        self.write_error.clone().map_or(Ok(()), Err)?;
        let mut json = self.json.to_json(row);
        if let Json::Object(members) = &mut json {
            members.extend(self.extra_properties.iter().map(|name| (name.clone(), Json::Null)));
        }
        if let Some(model) = &self.unions {
            unwrap_unions(model, model.root(), &mut json);
        }
        Ok(add_framing(id, format!("{json:#}").as_bytes()))
    }

    fn validate(&self, written: &[u8]) -> std::result::Result<(), String> {
        let writer = self.writer.as_ref().ok_or(NO_SCHEMA)?;
        let compile = || {
            JsonValidator::new(&JsonSchema::parse(&writer.text, &writer.dependencies).ok()?).ok()
        };
        // The broker rejects every record of an invalid schema, which must fail the query.
        let Some(validator) = self.validator.get_or_init(compile) else { return Ok(()) };
        let data = parse_framing(None, written)?.data();
        let checked = validator.validate(data, &mut Steps::for_input(data.len()));
        checked
            .map_err(|mismatch| format!("It is not valid for schema ID {}: {mismatch}", writer.id))
    }

    fn read(&self, bytes: &Bytes) -> std::result::Result<Row, String> {
        self.read_with_id(None, bytes)
    }

    fn read_with_id(&self, id: Option<&[u8]>, bytes: &Bytes) -> std::result::Result<Row, String> {
        self.read_columns(id, bytes, &|_| true)
    }

    fn read_columns(
        &self,
        id: Option<&[u8]>,
        bytes: &Bytes,
        is_used: &dyn Fn(usize) -> bool,
    ) -> std::result::Result<Row, String> {
        let framed = parse_framing(id, bytes)?;
        let Some(model) = self.reader(framed.id)? else {
            return self.json.parse_used_columns(framed.data(), is_used);
        };
        let mut budget = Budget::for_json(framed.data())?;
        let document = Json::parse_exact(framed.data())?;
        let mut scales = Scales::new();
        find_decimals(&model, model.root(), &document, &mut scales, &mut budget)?;
        self.json.document_to_row(&document, &scales, budget, is_used)
    }

    fn recover_used(&self, id: Option<&[u8]>, bytes: &Bytes, used: &[bool]) -> Option<Row> {
        let framed = parse_framing(id, bytes).ok()?;
        // Without its schema, a Base64-encoded decimal could be misread.
        let needs_schema = self.reader(framed.id).ok()?.is_some();
        if needs_schema { None } else { self.json.recover_used_columns(framed.data(), used) }
    }
}

/// Generates the JSON Schema for the columns.
pub fn generate_schema(layout: &Layout<'_>) -> String {
    match layout.columns {
        [(_, kind)] if layout.is_unwrapped => nullable(kind, None).to_string(),
        columns => properties(columns).to_string(),
    }
}

fn properties(columns: &[(String, SqlType)]) -> Json {
    let members = columns
        .iter()
        .enumerate()
        .map(|(number, (name, kind))| (name.clone(), nullable(kind, Some(number))));
    Json::object([("type", json::text("object")), ("properties", Json::Object(members.collect()))])
}

fn nullable(kind: &SqlType, index: Option<usize>) -> Json {
    let mut members = Vec::new();
    if let Some(index) = index {
        members.push(("connect.index", json::number(index)));
    }
    members.push((
        "oneOf",
        Json::Array(vec![Json::object([("type", json::text("null"))]), type_schema(kind)]),
    ));
    Json::object(members)
}

fn logical(kind: &str, connect: &str, title: &str) -> Json {
    Json::object([
        ("type", json::text(kind)),
        ("title", json::text(format!("org.apache.kafka.connect.data.{title}"))),
        ("connect.version", json::number(1)),
        ("connect.type", json::text(connect)),
    ])
}

fn type_schema(kind: &SqlType) -> Json {
    let simple = |kind: &str, connect: &str| {
        Json::object([("type", json::text(kind)), ("connect.type", json::text(connect))])
    };
    match kind {
        SqlType::Boolean => simple("boolean", "boolean"),
        SqlType::Integer => simple("integer", "int32"),
        SqlType::Bigint => simple("integer", "int64"),
        SqlType::Double => simple("number", "float64"),
        SqlType::Smallint => simple("integer", "int16"),
        SqlType::Real => simple("number", "float32"),
        SqlType::Timestamptz => Json::object([
            ("type", json::text("string")),
            ("title", json::text("io.debezium.time.ZonedTimestamp")),
        ]),
        SqlType::String
        | SqlType::Char(_)
        | SqlType::Interval
        | SqlType::Uuid
        | SqlType::LocalTime
        | SqlType::LocalTimestamp => simple("string", "string"),
        SqlType::Numeric => Json::object([
            ("type", json::text("number")),
            ("title", json::text(format!("io.debezium.data.{VARIABLE_DECIMAL}"))),
        ]),
        // Any value but null, which is the other branch.
        SqlType::Json | SqlType::Jsonb => {
            let kinds = ["object", "array", "string", "number", "boolean"];
            Json::object([("type", Json::Array(kinds.map(json::text).into()))])
        }
        SqlType::Bytes => simple("string", "bytes"),
        SqlType::Date => logical("integer", "int32", "Date"),
        SqlType::Time => logical("integer", "int32", "Time"),
        SqlType::Timestamp => logical("integer", "int64", "Timestamp"),
        SqlType::Decimal(precision, scale) => {
            let mut schema = logical("number", "bytes", "Decimal");
            if let Json::Object(members) = &mut schema {
                let parameters = Json::object([
                    ("scale", json::text(scale.to_string())),
                    ("connect.decimal.precision", json::text(precision.to_string())),
                ]);
                members.push(("connect.parameters".to_owned(), parameters));
            }
            schema
        }
        SqlType::Array(element) => {
            Json::object([("type", json::text("array")), ("items", nullable(element, None))])
        }
        SqlType::Map(_, value) => Json::object([
            ("type", json::text("object")),
            ("connect.type", json::text("map")),
            ("additionalProperties", nullable(value, None)),
        ]),
        SqlType::Struct(fields) => properties(fields),
    }
}

/// Returns the type of a schema's values, or `None` if SQL has no type for them.
pub fn root_type(schema: &RegisteredSchema, version: PlanVersion) -> Result<Option<SqlType>> {
    if version == PlanVersion::V1 {
        return legacy::root_type(&schema.text);
    }
    infer::root_type(&parse_model(schema).map_err(Error::new)?, version)
}

pub(super) fn parse_model(schema: &RegisteredSchema) -> std::result::Result<Model, String> {
    let parsed = JsonSchema::parse(&schema.text, &schema.dependencies);
    parsed.and_then(|parsed| parsed.model().cloned()).map_err(|error| error.to_string())
}
