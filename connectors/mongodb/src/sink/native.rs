//! Converts Debezium's types to BSON's: `Date` and `Timestamp` to dates, and `VariableScaleDecimal` to
//! `Decimal128`. A BSON date has only milliseconds, so more precise timestamps keep their form.
//!
//! A query matches only values of one type, so a field that a collection already has in Debezium's
//! form keeps that form. The collection itself tells which form a field has: the task asks once for
//! a document with a value in the field. Fields that identify a document are never converted, so
//! that a key keeps its document and two keys never share one.

use std::collections::HashMap;
use std::time::Duration;

use ottla_connect_api::data::instants::{DATE, MILLI_TIMESTAMP, epoch_ms};
use ottla_connect_api::data::{Schema, Struct, Value, long_decimal};

use super::config::TopicConfig;
use super::documents::{bson, field_value, number};
use super::writes::Namespace;
use crate::bson::{Bson, Document};
use crate::client::{Connection, MongoError};

/// The time limit for finding a value. A new field would make the server read the whole collection.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(5);
const TIME_LIMIT_EXCEEDED: i64 = 50;
/// The maximum number of cached fields. Records can name any number of collections.
const FIELDS_MAX: usize = 10_000;

/// A field of a collection, with its dotted path.
type FieldName = (Namespace, String);

/// The known forms of the fields in a task's collections.
#[derive(Default)]
pub struct FieldForms {
    is_native: HashMap<FieldName, bool>,
    /// The fields that were left unconverted because their form is unknown, each with a value in
    /// Debezium's form.
    unknown: HashMap<FieldName, Bson>,
}

impl FieldForms {
    /// Returns true if a document must be built again after [`look_up`](Self::look_up).
    pub fn has_unknown(&self) -> bool {
        !self.unknown.is_empty()
    }

    /// Bounds the size of the cache.
    pub fn trim(&mut self) {
        if self.is_native.len() >= FIELDS_MAX {
            self.is_native.clear();
        }
    }

    /// Finds the forms of the unknown fields.
    ///
    /// # Errors
    /// Fails if the server is unavailable.
    pub async fn look_up(&mut self, connection: &mut Connection) -> Result<(), MongoError> {
        for (field, original) in std::mem::take(&mut self.unknown) {
            let ((database, collection), path) = &field;
            let steps = Vec::from_iter(path.split('.'));
            let is_native = match find(connection, &field).await {
                Ok(found) => !found.is_some_and(|found| has_type_of(&found, &steps, &original)),
                Err(failure) if failure.error.is_retriable() => return Err(failure),
                Err(failure) => {
                    ottla_connect_warnings::warn(
                        &format!("types of {database}.{collection}"),
                        format_args!(
                            "cannot read the type of {path} in {database}.{collection}, so it is \
                             stored in Debezium's form: {}; hint: allow find on the collection",
                            failure.error
                        ),
                    );
                    false
                }
            };
            self.is_native.insert(field, is_native);
        }
        Ok(())
    }
}

/// Returns a document that has a value in the field, preferring recent documents.
async fn find(
    connection: &mut Connection,
    ((database, collection), path): &FieldName,
) -> Result<Option<Bson>, MongoError> {
    let types = ["number", "date", "object", "string"].map(Bson::from);
    let has_value = Document::from_field("$type", Bson::Array(types.into()));
    let limit = SEARCH_TIME_MAX.min(connection.io_timeout / 2);
    let command = Document::from_field("find", collection.as_str())
        .with("filter", Document::from_field(path, has_value))
        .with("limit", 1)
        .with("singleBatch", true)
        .with("maxTimeMS", limit.as_millis() as i64);
    let backward = command.clone().with("sort", Document::from_field("$natural", -1));
    let reply = match connection.run(database, backward).await {
        // A time series collection cannot be read backward.
        Err(failure) if !failure.error.is_retriable() => connection.run(database, command).await,
        reply => reply,
    };
    match reply {
        Err(failure) if failure.code == TIME_LIMIT_EXCEEDED => Ok(None),
        reply => {
            Ok(reply?.document("cursor").and_then(|all| all.items("firstBatch").first()).cloned())
        }
    }
}

/// Returns true if a value at the path has the same type as `original`.
fn has_type_of(found: &Bson, steps: &[&str], original: &Bson) -> bool {
    use Bson::{Int32, Int64};
    match (found, steps) {
        (Bson::Array(items), _) => items.iter().any(|item| has_type_of(item, steps, original)),
        (Bson::Document(outer), [name, rest @ ..]) => {
            outer.get(name).is_some_and(|inner| has_type_of(inner, rest, original))
        }
        (_, []) => matches!(
            (found, original),
            (Int32(_) | Int64(_), Int32(_) | Int64(_)) | (Bson::Document(_), Bson::Document(_))
        ),
        _ => false,
    }
}

/// Converts the fields of a document that the post-processors have finished.
pub struct Conversion<'a> {
    pub config: &'a TopicConfig,
    pub namespace: &'a Namespace,
    pub forms: &'a mut FieldForms,
}

impl Conversion<'_> {
    /// Converts the document that was built from `value`.
    pub fn apply(&mut self, value: &Value, document: &mut Document) {
        let Value::Struct(record) = value else { return };
        let mut identifying = vec!["_id".to_owned()];
        if self.config.model.has_business_key()
            && let Some(key) = document.document("_id")
        {
            identifying.extend(key.0.iter().map(|(name, _)| name.clone()));
        }
        self.fields(record, document, "", &identifying);
    }

    fn fields(&mut self, record: &Struct, stored: &mut Document, prefix: &str, kept: &[String]) {
        let config = self.config;
        for (field, value) in record.fields().filter(|(field, _)| is_convertible(&field.schema)) {
            let name = config.chain.stored_name(prefix, &field.name);
            // A query cannot address a name with a dot or a leading dollar sign.
            if !name.contains('.')
                && !name.starts_with('$')
                && !kept.iter().any(|kept| kept == name)
                && let Some(stored) = stored.get_mut(name)
            {
                let value = field_value(&field.schema, value, config.fills_defaults);
                self.value(&field.schema, value, stored, &format!("{prefix}{name}"));
            }
        }
    }

    fn value(&mut self, schema: &Schema, value: &Value, stored: &mut Bson, path: &str) {
        if let Some(native) = native(schema, value) {
            // A post-processor may have changed the value, or renamed another field to this name.
            if bson(Some(schema), value, false).is_ok_and(|original| original == *stored)
                && self.is_native(path, stored)
            {
                *stored = native;
            }
            return;
        }
        match (value, stored, &schema.element) {
            (Value::Struct(record), Bson::Document(stored), _) => {
                self.fields(record, stored, &format!("{path}."), &[]);
            }
            (Value::Array(items), Bson::Array(stored), Some(element)) => {
                for (item, stored) in items.iter().zip(stored) {
                    self.value(element, item, stored, path);
                }
            }
            _ => {}
        }
    }

    fn is_native(&mut self, path: &str, original: &Bson) -> bool {
        let field = (self.namespace.clone(), path.to_owned());
        let known = self.forms.is_native.get(&field).copied();
        if known.is_none() {
            self.forms.unknown.insert(field, original.clone());
        }
        known == Some(true)
    }
}

fn is_time(schema: &Schema) -> bool {
    matches!(schema.name.as_deref(), Some(DATE | MILLI_TIMESTAMP))
}

fn is_convertible(schema: &Schema) -> bool {
    let mut nested = schema.fields.iter().map(|field| &field.schema).chain(&schema.element);
    is_time(schema) || long_decimal::is_variable(schema) || nested.any(|one| is_convertible(one))
}

/// Returns a value in BSON's type.
fn native(schema: &Schema, value: &Value) -> Option<Bson> {
    match long_decimal::variable(value) {
        Some((unscaled, scale)) => Some(number(&long_decimal::text(unscaled, scale))),
        None => epoch_ms(schema, value).filter(|_| is_time(schema)).map(Bson::Date),
    }
}
