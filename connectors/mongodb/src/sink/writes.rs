//! Builds the writes for a record and selects their collection.

use ottla_connect_api::ConnectError;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::removal::has_former_names;

use super::config::{Name, TopicConfig};
use super::documents::{document, unavailable_fields};
use super::events;
use super::literal_names::{constant, merged, pipeline};
use super::native::{Conversion, FieldForms};
use super::processors::{Documents, IdStrategy, Side};
use crate::bson::{Bson, Document};

/// The write model. A business key is an `_id` whose fields are used as the filter; the `_id`
/// itself is not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteModel {
    Insert,
    Replace,
    ReplaceByBusinessKey,
    Update,
    UpdateWithTimes,
    UpdateByBusinessKey,
    Delete,
    DeleteByBusinessKey,
}

impl WriteModel {
    pub fn has_business_key(self) -> bool {
        matches!(
            self,
            Self::ReplaceByBusinessKey | Self::UpdateByBusinessKey | Self::DeleteByBusinessKey
        )
    }
}

/// An entry in an insert, update or delete command.
#[derive(Debug)]
pub struct Write {
    /// The command name, and the field that holds its entries.
    pub command: (&'static str, &'static str),
    pub element: Document,
}

/// Database and collection.
pub type Namespace = (String, String);

impl Write {
    fn insert(document: Document) -> Write {
        Write { command: ("insert", "documents"), element: document }
    }

    /// Applies operators such as `$set`, or a pipeline, to one document.
    pub fn update(
        filter: Document,
        change: impl Into<Bson>,
        upserts: bool,
    ) -> Result<Write, ConnectError> {
        let element =
            Document::from_field("q", literal(filter)?).with("u", change).with("upsert", upserts);
        Ok(Write { command: ("update", "updates"), element })
    }

    pub fn replace(filter: Document, new: Document, upserts: bool) -> Result<Write, ConnectError> {
        if has_dollar_name(&new) {
            Write::update(filter, pipeline(constant(new)), upserts)
        } else {
            Write::update(filter, new, upserts)
        }
    }

    pub fn delete(filter: Document) -> Result<Write, ConnectError> {
        let element = Document::from_field("q", literal(filter)?).with("limit", 1);
        Ok(Write { command: ("delete", "deletes"), element })
    }
}

/// Builds the writes for a record. `now_ms` is the timestamp that some write models store. The
/// writes are final unless `forms` [has unknown fields](FieldForms::has_unknown) afterward.
///
/// # Errors
/// Fails if the record is incompatible with the settings.
pub fn writes(
    config: &TopicConfig,
    record: &ConnectRecord,
    offset_id: Option<String>,
    now_ms: i64,
    forms: &mut FieldForms,
) -> Result<(Namespace, Vec<Write>), ConnectError> {
    let value = document(&record.value, config.fills_defaults)
        .map_err(|error| ConnectError::data(format!("the value is {error}")))?;
    let mut documents =
        Documents { key: document(&record.key, config.fills_defaults), value, offset_id };
    let name = |name: &Name| name_of(name, config.needs_names, &record.topic, &documents);
    let namespace = (name(&config.database)?, name(&config.collection)?);
    // The former key could become the key of a row that remains.
    if config.chain.renames_key_fields() && has_former_names(record) {
        return Ok((namespace, Vec::new()));
    }
    if config.has_events {
        return Ok((namespace, events::writes(documents.value.unwrap_or_default())?));
    }
    let unavailable = unavailable_fields(&config.placeholders, &record.value.value);
    if let Some(value) = &mut documents.value {
        value.0.retain(|(name, _)| !unavailable.contains(&name.as_str()));
    }
    config.chain.apply(&mut documents)?;
    let (model, value) = match (documents.value.take(), config.deletion) {
        (Some(_), _) if config.model == WriteModel::Delete => {
            (WriteModel::Delete, id_in_key(&documents)?)
        }
        (Some(mut value), _) => {
            let mut conversion = Conversion { config, namespace: &namespace, forms };
            conversion.apply(&record.value.value, &mut value);
            (config.model, value)
        }
        (None, Some(model)) => (model, Document::from_field("_id", config.chain.id(&documents)?)),
        (None, None) => return Err(ConnectError::data("a null value needs delete.on.null.values")),
    };
    let is_partial = matches!(config.chain.strategy, IdStrategy::Partial(_));
    let write = write(model, value, is_partial, !unavailable.is_empty(), now_ms)?;
    Ok((namespace, vec![write]))
}

fn write(
    model: WriteModel,
    mut value: Document,
    has_partial_id: bool,
    lacks_fields: bool,
    now_ms: i64,
) -> Result<Write, ConnectError> {
    use WriteModel::{DeleteByBusinessKey, ReplaceByBusinessKey, UpdateByBusinessKey};
    let filter = match model {
        WriteModel::Insert => return Ok(Write::insert(value)),
        _ if model.has_business_key() => match value.remove("_id") {
            Some(Bson::Document(key)) if has_partial_id => flattened("", key),
            Some(Bson::Document(key)) => key,
            _ => {
                let hint = "hint: set document.id.strategy.overwrite.existing=true";
                return Err(ConnectError::data(format!("the _id is not a business key; {hint}")));
            }
        },
        _ => {
            let id = if model == WriteModel::Update {
                value.remove("_id")
            } else {
                value.get("_id").cloned()
            };
            Document::from_field(
                "_id",
                id.ok_or_else(|| ConnectError::data("the document has no _id"))?,
            )
        }
    };
    let replaces = matches!(model, WriteModel::Replace | ReplaceByBusinessKey);
    // The filter would look for a nested field, and each record would insert another document.
    if replaces && filter.0.iter().any(|(name, _)| name.contains('.') && value.get(name).is_some())
    {
        return Err(ConnectError::data(
            "a field of the business key has a dot in its name; hint: rename the field",
        ));
    }
    let mut on_insert = Document::default();
    match model {
        WriteModel::Delete | DeleteByBusinessKey => return Write::delete(filter),
        _ if replaces && !lacks_fields => return Write::replace(filter, value, true),
        WriteModel::UpdateWithTimes | UpdateByBusinessKey => {
            value.set("_modifiedTS", Bson::Date(now_ms));
            on_insert.set("_insertedTS", Bson::Date(now_ms));
        }
        _ => {}
    }
    Write::update(filter, assignment(value, on_insert, replaces), true)
}

/// Builds the update that sets `fields`. The update strategies treat a name with a dot as a path, as
/// in the Java connector, where that is the way to change a part of a nested document.
fn assignment(fields: Document, on_insert: Document, keeps_dots: bool) -> Bson {
    let has_dots = fields.0.iter().any(|(name, _)| name.contains('.'));
    if has_dollar_name(&fields) || (has_dots && keeps_dots) {
        return pipeline(merged(on_insert, fields));
    }
    if has_dots {
        ottla_connect_warnings::warn(
            "dots in field names",
            "the update strategy writes fields with a dot in their name as nested fields; hint: \
             ReplaceOneDefaultStrategy keeps such names",
        );
    }
    let mut change = Document::from_field("$set", fields);
    if !on_insert.0.is_empty() {
        change.set("$setOnInsert", on_insert);
    }
    change.into()
}

fn has_dollar_name(document: &Document) -> bool {
    document.0.iter().any(|(name, _)| name.starts_with('$'))
}

/// Returns a document whose `_id` is the key's `_id` or, failing that, the entire key.
fn id_in_key(documents: &Documents) -> Result<Document, ConnectError> {
    let key =
        documents.get(Side::Key)?.ok_or_else(|| ConnectError::data("a deletion needs a key"))?;
    Ok(Document::from_field("_id", key.get("_id").cloned().unwrap_or_else(|| key.clone().into())))
}

/// Rejects a filter that is empty or contains a query, because it could match other documents.
fn literal(filter: Document) -> Result<Document, ConnectError> {
    let is_operator = |(name, _): &(String, Bson)| name.starts_with('$');
    let is_query = |field: &(String, Bson)| match &field.1 {
        _ if is_operator(field) => true,
        Bson::Document(inner) => inner.0.iter().any(is_operator),
        value => matches!(value, Bson::Regex(..)),
    };
    if filter.0.is_empty() || filter.0.iter().any(is_query) {
        Err(ConnectError::data("the id is empty or contains a query, and could match any document"))
    } else {
        Ok(filter)
    }
}

/// Flattens nested fields to dotted names such as `a.b`.
fn flattened(prefix: &str, document: Document) -> Document {
    let fields = document.0.into_iter().flat_map(|(name, value)| match value {
        Bson::Document(inner) => flattened(&format!("{prefix}{name}."), inner).0,
        value => vec![(format!("{prefix}{name}"), value)],
    });
    Document(fields.collect())
}

fn name_of(
    name: &Name,
    is_needed: bool,
    topic: &str,
    documents: &Documents,
) -> Result<String, ConnectError> {
    let default = || name.default.as_deref().unwrap_or(topic).to_owned();
    let Some((side, path)) = &name.field else { return Ok(default()) };
    let found = documents.get(*side)?.and_then(|document| document.get_path(path)?.as_str());
    match found.filter(|text| !text.is_empty() && !text.contains('\0')) {
        Some(text) => Ok(text.to_owned()),
        None if is_needed => {
            Err(ConnectError::data(format!("the {} has no name at {path}", side.name())))
        }
        None => Ok(default()),
    }
}
