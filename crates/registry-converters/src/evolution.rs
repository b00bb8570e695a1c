//! Registers a source's schemas so that an ordinary migration does not stop the source.
//!
//! A schema that is derived from a table knows nothing about the subject's earlier versions, so the
//! registry rejects it after `SET NOT NULL`, a rename, or the addition of a required column. The
//! converter then registers a variant that can also read the older records: those fields are
//! optional, and Protobuf fields keep their numbers. The registry checks the variant at the
//! subject's compatibility level, which is never changed.
//!
//! The strict rules of JSON Schema reject every new property, because an older record might have
//! had that property with another type. A source writes only declared properties, so the lenient
//! rules suffice. Ottla's registry accepts such a schema unless a user has set a level.

use std::sync::Arc;

use ottla_connect_api::data::{Schema, SchemaType as Kind, Struct, Value};
use ottla_registry::compatibility::{self, Level, Policy};
use ottla_registry::schema::{ParsedSchema, SchemaType};
use ottla_registry_client::ClientError;
use ottla_serializers::{
    Error, Field, RegistryClient, Schema as RegistrySchema, WriterSchema, WriterSettings, load,
};

use crate::converter::Format;

/// A writer schema, and the variant of the source's schema that it was generated from, if any.
pub type Resolved = (WriterSchema, Option<Arc<Schema>>);

/// Finds or registers the writer schemas of a topic.
pub struct Registration<'a, F> {
    pub format: &'a F,
    pub settings: &'a WriterSettings,
    pub registry: &'a RegistryClient,
    pub topic: &'a str,
}

impl<F: Format> Registration<'_, F> {
    /// Returns the writer schema for `schema`, whose text is in `described`.
    pub async fn resolve(
        &self,
        schema: Option<&Schema>,
        described: &RegistrySchema,
    ) -> Result<Resolved, Error> {
        let config = self.settings.config();
        let unchanged = || async { Ok((self.find(schema, described).await?, None)) };
        let Some(schema) = schema.filter(|own| config.auto_register && own.kind == Kind::Struct)
        else {
            return unchanged().await;
        };
        // The registry accepts shifted field numbers if the types match, so Protobuf cannot wait
        // for a rejection. Keys do wait, because they must keep the ID that they contain.
        if F::TYPE != SchemaType::Protobuf || config.field == Field::Key {
            match unchanged().await {
                Err(error) if is_incompatible(&error) => {}
                found => return found,
            }
        }
        let (subject, latest) = match self.latest(described).await {
            Err(error) if !error.is_outage() => return unchanged().await,
            found => found?,
        };
        let Some(evolved) = self.format.evolved(schema, &latest).map(Arc::new) else {
            return unchanged().await;
        };
        let text = self.format.to_schema_text(Some(&evolved));
        let described =
            RegistrySchema::new(F::TYPE, text.map_err(|error| Error::Data(error.message))?);
        let mut found = self.find(Some(&evolved), &described).await;
        if found.as_ref().is_err_and(is_incompatible)
            && is_readable(&load(self.registry, &described).await?, &latest)
        {
            self.registry
                .register_unless_restricted(&subject, &described, config.normalize)
                .await?;
            found = self.find(Some(&evolved), &described).await;
        }
        Ok((found?, Some(evolved)))
    }

    async fn find(
        &self,
        schema: Option<&Schema>,
        described: &RegistrySchema,
    ) -> Result<WriterSchema, Error> {
        let found = self.settings.find(self.registry, self.topic, described).await;
        if found.as_ref().is_err_and(|error| !error.is_outage())
            && let Some(text) = schema.and_then(|schema| self.format.to_legacy_schema_text(schema))
            && text != described.schema
        {
            let legacy = RegistrySchema::new(F::TYPE, text);
            match self.settings.find(self.registry, self.topic, &legacy).await {
                // The first error refers to the current schema.
                Err(error) if !error.is_outage() => {}
                stored => return stored,
            }
        }
        found
    }

    /// Returns the subject and its latest version, bypassing the cache.
    async fn latest(&self, described: &RegistrySchema) -> Result<(String, ParsedSchema), Error> {
        let subject = self.settings.subject(self.registry, self.topic, described).await?;
        let latest = self.registry.with_empty_cache().latest_details(&subject).await?;
        Ok((subject, load(self.registry, &latest.schema).await?))
    }
}

fn is_incompatible(error: &Error) -> bool {
    matches!(error, Error::Registry(ClientError::Refused { code: 409 | 40901, .. }))
}

/// Returns true if `schema` can read all records that a source has written with `latest`.
fn is_readable(schema: &ParsedSchema, latest: &ParsedSchema) -> bool {
    compatibility::check(Level::Backward, Policy::Lenient, schema, latest).is_empty()
}

/// Makes the fields optional for which records with the schema `latest` may have no value, and
/// widens the integers that are narrower than there.
pub fn relaxed(schema: &Schema, latest: &Schema) -> Schema {
    let mut schema = Schema { optional: schema.optional || latest.optional, ..schema.clone() };
    let is_narrower =
        matches!((schema.kind, latest.kind), (Kind::Int8 | Kind::Int16 | Kind::Int32, Kind::Int64));
    if is_narrower && schema.name.is_none() && latest.name.is_none() {
        schema.kind = Kind::Int64;
        schema.default = schema.default.as_ref().map(widened);
    }
    if latest.repeats().is_some() {
        return schema;
    }
    for field in &mut schema.fields {
        match latest.field(&field.name) {
            Some((_, known)) => field.schema = Arc::new(relaxed(&field.schema, known)),
            None if field.schema.default.is_some() => {}
            None => Arc::make_mut(&mut field.schema).optional = true,
        }
    }
    if let Some((element, known)) = schema.element.as_mut().zip(latest.element.as_ref()) {
        *element = Arc::new(relaxed(element, known));
    }
    schema
}

/// Removes the [untyped](Schema::is_untyped) fields, or returns `None` if there are none. The
/// registry would reject the real type of such a field later, and a reader that knows the field
/// reads null without it.
pub fn without_untyped(schema: &Schema) -> Option<Arc<Schema>> {
    let mut typed = schema.clone();
    typed.fields.retain(|field| !field.schema.is_untyped());
    let mut is_changed = typed.fields.len() < schema.fields.len();
    for inner in typed.fields.iter_mut().map(|field| &mut field.schema).chain(&mut typed.element) {
        if let Some(changed) = without_untyped(inner) {
            *inner = changed;
            is_changed = true;
        }
    }
    is_changed.then(|| Arc::new(typed))
}

/// Copies a value, giving its structs the corresponding parts of a [`relaxed`] schema, or of one
/// [`without_untyped`] fields.
pub fn with_schema(value: &Value, schema: &Arc<Schema>) -> Value {
    match (value, &schema.element) {
        (Value::Struct(record), _) if schema.repeats().is_none() => {
            let typed = record.fields().filter(|(field, _)| !field.schema.is_untyped());
            let fields = typed.map(|(_, value)| value).zip(&schema.fields);
            let values = fields.map(|(value, field)| with_schema(value, &field.schema)).collect();
            Value::Struct(Struct { schema: Arc::clone(schema), values })
        }
        (Value::Array(items), Some(element)) => {
            Value::Array(items.iter().map(|item| with_schema(item, element)).collect())
        }
        (Value::Map(entries), Some(element)) => {
            let entry = |(key, value): &(Value, Value)| (key.clone(), with_schema(value, element));
            Value::Map(entries.iter().map(entry).collect())
        }
        _ if schema.kind == Kind::Int64 => widened(value),
        _ => value.clone(),
    }
}

fn widened(value: &Value) -> Value {
    match *value {
        Value::Int8(number) => Value::Int64(number.into()),
        Value::Int16(number) => Value::Int64(number.into()),
        Value::Int32(number) => Value::Int64(number.into()),
        _ => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ottla_connect_api::config::Properties;
    use ottla_connect_api::data::{Field, SchemaAndValue};

    use super::*;
    use crate::avro::Avro;
    use crate::json_schema::JsonSchema;
    use crate::protobuf::Protobuf;

    /// The columns after each migration. `?` marks a nullable column, and `#` an integer.
    const VERSIONS: [&[&str]; 7] = [
        &["#id", "note?", "#total?"],
        &["#id", "note", "#total?"],
        &["#id", "title", "#total?"],
        &["#id", "title", "#total?", "added"],
        &["#id", "#total?", "added"],
        &["#id", "#total?"],
        &["#id", "#total?", "#count"],
    ];

    fn event(columns: &[&str]) -> SchemaAndValue {
        let column = |name: &&str| {
            let value = if name.starts_with('#') {
                Value::Int32(1)
            } else {
                Value::Bytes(vec![200].into())
            };
            let schema =
                Schema { optional: name.ends_with('?'), ..Schema::new(value.kind().unwrap()) };
            (Field::new(name.trim_matches(['#', '?']), schema), value)
        };
        let (fields, values) = columns.iter().map(column).unzip();
        let row = Arc::new(Schema { optional: true, ..Schema::structure(fields).named("t.Value") });
        let rows = ["before", "after"].map(|name| Field::new(name, Arc::clone(&row)));
        let schema = Arc::new(Schema::structure(rows.into()).named("t.Envelope"));
        let values = vec![Value::Null, Value::Struct(Struct { schema: row, values })];
        SchemaAndValue::new(Arc::clone(&schema), Value::Struct(Struct { schema, values }))
    }

    /// Returns the fields and their values. Protobuf orders the fields by number.
    fn unordered(value: &Value) -> BTreeSet<String> {
        value.to_string().split([',', '{', '}']).map(str::to_owned).collect()
    }

    /// Follows the migrations, and returns the text of the last version.
    fn migrate<F: Format>(policy: Policy) -> String {
        let format = F::new(&Properties::new());
        let parse = |text: &str| ParsedSchema::parse(F::TYPE, text, &[], true).expect(text);
        let mut text = format.to_schema_text(event(VERSIONS[0]).schema.as_ref()).unwrap();
        for columns in VERSIONS {
            let event = event(columns);
            let evolve = |latest: &str| {
                let evolved = format.evolved(event.schema.as_ref().unwrap(), &parse(latest));
                let evolved = Arc::new(evolved.unwrap());
                (format.to_schema_text(Some(&evolved)).unwrap(), evolved)
            };
            let (next, schema) = evolve(&text);
            assert_eq!(evolve(&next).0, next, "a restart must find the same version");
            let parsed = parse(&next);
            let found = compatibility::check(Level::Backward, policy, &parsed, &parse(&text));
            assert!(found.is_empty(), "{columns:?}: {found:?}");
            let mut bytes = Vec::new();
            let value = with_schema(&event.value, &schema);
            format.write(&parsed, &SchemaAndValue::new(schema, value), &mut bytes).unwrap();
            let schema = format.to_connect_schema(&parsed, &[0], None).unwrap();
            let read = format.read(&parsed, &[0], schema.as_ref(), &bytes).unwrap();
            assert_eq!(unordered(&read), unordered(&event.value));
            text = next;
        }
        text
    }

    #[test]
    fn migrations_are_backward_compatible() {
        migrate::<Avro>(Policy::Strict);
        migrate::<JsonSchema>(Policy::Lenient);
        let text = migrate::<Protobuf>(Policy::Strict);
        assert!(text.contains("total = 3;") && text.contains("count = 6;"), "{text}");
    }

    #[test]
    fn an_integer_is_as_wide_as_in_the_latest_version() {
        let key = |kind| Schema::structure(vec![Field::new("id", Schema::new(kind))]).named("Key");
        let schema = Arc::new(relaxed(&key(Kind::Int32), &key(Kind::Int64)));
        assert_eq!(*schema, key(Kind::Int64));
        let narrow = Struct { schema: Arc::new(key(Kind::Int32)), values: vec![Value::Int32(1)] };
        let wide = Struct { schema: Arc::clone(&schema), values: vec![Value::Int64(1)] };
        assert_eq!(with_schema(&Value::Struct(narrow), &schema), Value::Struct(wide));
    }

    #[test]
    fn untyped_fields_are_not_written() {
        let typed = event(&["#id", "note"]);
        let mut event = event(&["#id", "unknown?", "note"]);
        let Value::Struct(envelope) = &mut event.value else { panic!("expected a struct") };
        let Value::Struct(row) = &mut envelope.values[1] else { panic!("expected a row") };
        let unknown = Arc::make_mut(&mut Arc::make_mut(&mut row.schema).fields[1].schema);
        unknown.parameters.push((ottla_connect_api::data::UNTYPED.to_owned(), "true".to_owned()));
        let row = Arc::clone(&row.schema);
        for field in &mut Arc::make_mut(&mut envelope.schema).fields {
            field.schema = Arc::clone(&row);
        }
        let schema = without_untyped(&envelope.schema).expect("a field is untyped");
        assert_eq!(with_schema(&event.value, &schema), typed.value);
        assert_eq!(without_untyped(&schema), None);
    }

    #[test]
    fn marking_protobuf_fields_as_optional_is_compatible() {
        let format = Protobuf::new(&Properties::new());
        let schema = event(VERSIONS[0]).schema.unwrap();
        let parse =
            |text: &str| ParsedSchema::parse(SchemaType::Protobuf, text, &[], true).unwrap();
        let marked = parse(&format.to_schema_text(Some(&schema)).unwrap());
        let setting = ("optional.for.nullables".to_owned(), "false".to_owned());
        let unmarked = Protobuf::new(&Properties::from([setting])).to_schema_text(Some(&schema));
        let unmarked = parse(&unmarked.unwrap());
        let found = compatibility::check(Level::Full, Policy::Strict, &marked, &unmarked);
        assert!(found.is_empty(), "{found:?}");
    }

    #[test]
    fn the_order_of_json_schema_keywords_is_compatible() {
        let ratio = Schema { default: Some(Value::Float64(1.0)), ..Schema::new(Kind::Float64) };
        let fields = vec![Field::new("z", ratio), Field::new("a", Schema::optional(Kind::String))];
        let schema = Arc::new(Schema::structure(fields).named("Row"));
        let text = JsonSchema::new(&Properties::new()).to_schema_text(Some(&schema)).unwrap();
        let stored = r#"{"type":"object","properties":{
            "z":{"type":"number","connect.type":"float64","default":1.0,"connect.index":0},
            "a":{"oneOf":[{"type":"null"},{"type":"string"}],"connect.index":1}},"title":"Row"}"#;
        let parse = |text: &str| ParsedSchema::parse(SchemaType::Json, text, &[], true).unwrap();
        let found =
            compatibility::check(Level::Full, Policy::Strict, &parse(&text), &parse(stored));
        assert!(found.is_empty(), "{found:?}");
    }

    #[test]
    fn a_legacy_protobuf_map_needs_its_own_text() {
        let text = || Arc::new(Schema::new(Kind::String));
        let field = Field::new("tags", Schema::map(text(), text()));
        let schema = Arc::new(Schema::structure(vec![field]).named("Row"));
        let format = Protobuf::new(&Properties::new());
        let parse =
            |text: String| ParsedSchema::parse(SchemaType::Protobuf, &text, &[], true).unwrap();
        let current = parse(format.to_schema_text(Some(&schema)).unwrap());
        let stored = parse(format.to_legacy_schema_text(&schema).unwrap());
        assert!(!is_readable(&current, &stored));
    }
}
