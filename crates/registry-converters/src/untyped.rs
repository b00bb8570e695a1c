//! Finds types for [untyped](Schema::is_untyped) fields in the earlier versions of a subject.
//!
//! A sink leaves the column of an absent field unchanged, so a null must be written if the field has
//! ever had a value. A field that no version has is omitted, because any type that is invented for
//! it would make the registry reject the real type later.

use std::sync::Arc;

use ottla_connect_api::data::{Field, Schema, SchemaType, Struct, Value};
use ottla_serializers::{Error, Schema as RegistrySchema, load};

use crate::converter::Format;
use crate::evolution::{Registration, without_untyped};

/// Maximum number of versions that are searched.
const VERSIONS_MAX: usize = 100;

/// Returns `schema` with the types that the subject knows, or `None` if it knows none.
///
/// # Errors
/// Fails if the registry is unavailable.
pub async fn completed<F: Format>(
    registration: &Registration<'_, F>,
    schema: Option<&Arc<Schema>>,
) -> Result<Option<Arc<Schema>>, Error> {
    let Some(schema) = schema.filter(|_| registration.settings.config().auto_register) else {
        return Ok(None);
    };
    let Some(typed) = without_untyped(schema) else { return Ok(None) };
    let Ok(text) = registration.format.to_schema_text(Some(&typed)) else { return Ok(None) };
    let described = RegistrySchema::new(F::TYPE, text);
    Ok(unless_rejected(search(registration, schema, &described).await)?.flatten())
}

/// Searches the versions, starting with the latest.
async fn search<F: Format>(
    registration: &Registration<'_, F>,
    schema: &Arc<Schema>,
    described: &RegistrySchema,
) -> Result<Option<Arc<Schema>>, Error> {
    let Registration { format, settings, registry, topic } = *registration;
    let subject = settings.subject(registry, topic, described).await?;
    let uncached = registry.with_empty_cache();
    let latest = uncached.latest_details(&subject).await?.version.unwrap_or(0);
    let mut completed = None;
    for number in (1..=latest).rev().take(VERSIONS_MAX) {
        let version = registry.version_details(&subject, number).await;
        let Some(version) = unless_rejected(version.map_err(Error::from))? else { continue };
        let known = format.to_connect_schema(&load(registry, &version.schema).await?, &[0], None);
        let own = completed.as_ref().unwrap_or(schema);
        let Some(next) = known.ok().flatten().and_then(|known| with_types(own, &known)) else {
            continue;
        };
        // A user may have deleted the version because of this type.
        let id = uncached.id_of(&subject, &version.schema, false).await;
        if unless_rejected(id.map_err(Error::from))?.is_none() {
            continue;
        }
        if without_untyped(completed.insert(next)).is_none() {
            break;
        }
    }
    Ok(completed)
}

/// Turns any error but an outage into `None`.
fn unless_rejected<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_outage() => Err(error),
        result => Ok(result.ok()),
    }
}

/// Gives the untyped fields the types that they have in `known`, or returns `None` if it has none.
pub fn with_types(schema: &Arc<Schema>, known: &Schema) -> Option<Arc<Schema>> {
    if schema.is_untyped() {
        // An empty array fits only an array, and a null fits any type.
        let fits = schema.kind != SchemaType::Array || known.kind == SchemaType::Array;
        return as_inferred(known).filter(|_| fits && !known.is_untyped());
    }
    let mut changed = None;
    for (index, field) in schema.fields.iter().enumerate() {
        if let Some((_, known)) = known.field(&field.name)
            && let Some(typed) = with_types(&field.schema, known)
        {
            changed.get_or_insert_with(|| Schema::clone(schema)).fields[index].schema = typed;
        }
    }
    if let Some((element, known)) = schema.element.as_ref().zip(known.element.as_ref())
        && let Some(typed) = with_types(element, known)
    {
        changed.get_or_insert_with(|| Schema::clone(schema)).element = Some(typed);
    }
    changed.map(Arc::new)
}

/// Removes what the registry's format has added to a type that was inferred from JSON, so that a
/// null and a value get the same version. Returns `None` for any other type.
fn as_inferred(known: &Schema) -> Option<Arc<Schema>> {
    let schema = match known.kind {
        SchemaType::Struct if known.repeats().is_none() => {
            let field = |field: &Field| {
                Some(Field { name: field.name.clone(), schema: as_inferred(&field.schema)? })
            };
            let fields = known.fields.iter().map(field).collect::<Option<_>>()?;
            Schema { name: known.name.clone(), ..Schema::structure(fields) }
        }
        SchemaType::Array => Schema::array(as_inferred(known.element.as_ref()?)?),
        SchemaType::Struct | SchemaType::Map => return None,
        _ if known.name.is_some() => return None,
        kind => Schema::new(kind),
    };
    Some(Arc::new(Schema { optional: true, ..schema }))
}

/// Copies a value, giving its structs the corresponding parts of a [`completed`] schema.
pub fn with_schema(value: &Value, schema: &Arc<Schema>) -> Value {
    match (value, &schema.element) {
        (Value::Struct(record), _) => {
            let fields = record.values.iter().zip(&schema.fields);
            let values = fields.map(|(value, field)| with_schema(value, &field.schema)).collect();
            Value::Struct(Struct { schema: Arc::clone(schema), values })
        }
        (Value::Array(items), Some(element)) => {
            Value::Array(items.iter().map(|item| with_schema(item, element)).collect())
        }
        _ => value.clone(),
    }
}
