//! Encodes the value, key and headers of records that have the same schemas and can share a file.
//! Performs no I/O.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::text::to_text;
use ottla_connect_api::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use ottla_connect_api::record::{ConnectRecord, Header};

use crate::format::{Datum, Encoder, Format};
use crate::projection::Compatibility;

static HEADER: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let text = |name| Field::new(name, Schema::new(SchemaType::String));
    Arc::new(Schema::structure(vec![text("key"), text("value")]))
});
static HEADERS: LazyLock<Arc<Schema>> =
    LazyLock::new(|| Arc::new(Schema::array(Arc::clone(&HEADER))));

/// The part of each record that an object holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Value,
    Key,
    Headers,
}

/// Encoders for the records that may share a file.
pub struct Shape {
    pub views: Vec<View>,
}

/// The encoder for one part of a record.
pub struct View {
    part: Part,
    schema: Option<Arc<Schema>>,
    /// A single-field wrapper struct, if the format requires one.
    envelope: Option<Arc<Schema>>,
    /// For example, `.keys.avro`.
    pub extension: String,
    pub encoder: Encoder,
}

impl Shape {
    /// Builds the shape of a record. A tombstone's shape has no value view.
    ///
    /// # Errors
    /// Fails if a format cannot represent one of the record's schemas.
    pub fn for_record(
        record: &ConnectRecord,
        parts: &[(Part, Format)],
    ) -> Result<Self, ConnectError> {
        let parts =
            parts.iter().filter(|(part, _)| *part != Part::Value || !record.value.value.is_null());
        let views = parts.map(|(part, format)| View::new(*part, format, record));
        Ok(Self { views: views.collect::<Result<_, _>>()? })
    }

    pub fn fits(&self, record: &ConnectRecord) -> bool {
        self.value_view().is_none() == record.value.value.is_null()
            && self.views.iter().all(|view| view.fits(record))
    }

    /// Projects the record's value onto this shape's schema, if only the value's schema differs.
    pub fn project(
        &self,
        record: &ConnectRecord,
        compatibility: Compatibility,
    ) -> Option<SchemaAndValue> {
        let schema = self.value_view()?.schema.as_ref()?;
        let others_fit =
            self.views.iter().all(|view| view.part == Part::Value || view.fits(record));
        if others_fit && !record.value.value.is_null() {
            compatibility.project(&record.value, schema)
        } else {
            None
        }
    }

    /// Encodes one datum per view, using `value` instead of the record's value.
    ///
    /// # Errors
    /// Fails if a part does not match its schema or format.
    pub fn encode(
        &self,
        record: &ConnectRecord,
        value: &SchemaAndValue,
    ) -> Result<Vec<Datum>, ConnectError> {
        self.views.iter().map(|view| view.encode(record, value)).collect()
    }

    fn value_view(&self) -> Option<&View> {
        self.views.iter().find(|view| view.part == Part::Value)
    }
}

impl View {
    fn new(part: Part, format: &Format, record: &ConnectRecord) -> Result<Self, ConnectError> {
        let schema = schema_of(part, record).cloned();
        let envelope = |name, field| {
            let field = Field::new(field, schema.clone()?);
            Some(Arc::new(Schema::structure(vec![field]).named(name)))
        };
        let (infix, envelope) = match part {
            Part::Value => ("", None),
            Part::Key => (".keys", envelope("RecordKey", "key").filter(|_| format.is_parquet())),
            Part::Headers => {
                let is_enveloped = format.is_parquet() || format.is_json();
                (".headers", envelope("RecordHeaders", "headers").filter(|_| is_enveloped))
            }
        };
        let encoder = format.encoder(envelope.as_ref().or(schema.as_ref()))?;
        Ok(Self {
            part,
            schema,
            envelope,
            extension: format!("{infix}{}", format.extension),
            encoder,
        })
    }

    fn fits(&self, record: &ConnectRecord) -> bool {
        match (&self.schema, schema_of(self.part, record)) {
            // Most records share the same schema instance.
            (Some(own), Some(other)) => {
                Arc::ptr_eq(own, other)
                    || own == other
                    || (matches!(self.encoder, Encoder::Json(..)) && declare_the_same(own, other))
            }
            (own, other) => own.is_none() && other.is_none(),
        }
    }

    fn encode(
        &self,
        record: &ConnectRecord,
        value: &SchemaAndValue,
    ) -> Result<Datum, ConnectError> {
        let part = match self.part {
            Part::Value => Cow::Borrowed(value),
            Part::Key => Cow::Borrowed(&record.key),
            Part::Headers => Cow::Owned(headers(&record.headers)?),
        };
        let Some(envelope) = &self.envelope else { return self.encoder.encode(&part) };
        let fields = Struct { schema: Arc::clone(envelope), values: vec![part.into_owned().value] };
        self.encoder.encode(&SchemaAndValue::new(Arc::clone(envelope), Value::Struct(fields)))
    }
}

/// Returns true if two schemas have the same structure apart from their undeclared properties.
fn declare_the_same(one: &Schema, other: &Schema) -> bool {
    fn declared(schema: &Schema) -> impl Iterator<Item = &Field> {
        schema.fields.iter().filter(|field| !field.schema.is_undeclared())
    }
    fn nested(schema: &Schema) -> impl Iterator<Item = &Arc<Schema>> {
        declared(schema).map(|field| &field.schema).chain(&schema.key).chain(&schema.element)
    }
    (one.kind, one.optional, &one.name, one.version, &one.parameters)
        == (other.kind, other.optional, &other.name, other.version, &other.parameters)
        && declared(one).map(|field| &field.name).eq(declared(other).map(|field| &field.name))
        && nested(one)
            .zip(nested(other))
            .all(|(one, other)| Arc::ptr_eq(one, other) || declare_the_same(one, other))
}

fn schema_of(part: Part, record: &ConnectRecord) -> Option<&Arc<Schema>> {
    match part {
        Part::Value => record.value.schema.as_ref(),
        Part::Key => record.key.schema.as_ref(),
        Part::Headers => Some(&HEADERS),
    }
}

fn headers(headers: &[Header]) -> Result<SchemaAndValue, ConnectError> {
    let entry = |Header { key, value }: &Header| {
        if value.value.is_null() {
            return Err(ConnectError::data(format!(
                "the header {key} is null, but header files can hold only strings"
            )));
        }
        let values = vec![Value::String(key.clone()), Value::String(to_text(&value.value))];
        Ok(Value::Struct(Struct { schema: Arc::clone(&HEADER), values }))
    };
    let entries = headers.iter().map(entry).collect::<Result<_, _>>()?;
    Ok(SchemaAndValue::new(Arc::clone(&HEADERS), Value::Array(entries)))
}
