//! Post-processors, which add IDs, project fields and rename fields before a document is written.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Settings;
use ottla_connectors_common::keys::{is_set_to, non_empty_text};

use super::keys::{ID_STRATEGIES, PROCESSORS};
use super::projection::Projection;
use crate::bson::{Bson, Document};
use crate::keys::{invalid_value, objects};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Key,
    Value,
}

/// The source of a document's `_id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdStrategy {
    ObjectId,
    Uuid,
    /// `TOPIC#PARTITION#OFFSET`.
    KafkaMetadata,
    FullKey,
    /// A projection of the key or value.
    Partial(Side),
    /// The `_id` field of the key or value.
    Provided(Side),
    ProvidedUuid(Side),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Processor {
    AddId,
    Allow(Side),
    Block(Side),
    RemoveNulls,
    Rename,
}

/// A record's key and value.
pub struct Documents {
    /// A conversion error is reported only if the key is needed.
    pub key: Result<Option<Document>, ConnectError>,
    pub value: Option<Document>,
    /// The ID for [`IdStrategy::KafkaMetadata`].
    pub offset_id: Option<String>,
}

/// A topic's processors and their settings.
pub struct Chain {
    pub strategy: IdStrategy,
    processors: Vec<Processor>,
    overwrites_ids: bool,
    has_binary_uuids: bool,
    /// The key projection and the value projection.
    projections: [Projection; 2],
    /// The projection for a partial ID, and whether it is an allowlist.
    partial: (Projection, bool),
    /// Paths such as `value.a.b`, each with a new name for its last segment.
    renamed: Vec<(String, String)>,
}

impl Side {
    pub fn name(self) -> &'static str {
        if self == Side::Key { "key" } else { "value" }
    }
}

impl Documents {
    /// Returns the key or value document, or `None` if it is null.
    ///
    /// # Errors
    /// Fails if the key is requested and is not a document.
    pub fn get(&self, side: Side) -> Result<Option<&Document>, ConnectError> {
        match (side, &self.key) {
            (Side::Value, _) => Ok(self.value.as_ref()),
            (Side::Key, Ok(key)) => Ok(key.as_ref()),
            (Side::Key, Err(error)) => Err(ConnectError::data(format!("the key is {error}"))),
        }
    }
}

impl Chain {
    /// Parses the settings.
    ///
    /// # Errors
    /// Fails if a projection would have no effect, or a partial ID strategy has no projection.
    pub fn new(settings: &Settings) -> Result<Chain, ConnectError> {
        let classes = settings.list("post.processor.chain").iter();
        let mut processors: Vec<_> = classes.filter_map(|class| PROCESSORS.find(class)).collect();
        if !processors.contains(&Processor::AddId) {
            processors.insert(0, Processor::AddId);
        }
        let strategy = ID_STRATEGIES
            .selected(settings, "document.id.strategy")
            .unwrap_or(IdStrategy::ObjectId);
        let projection = |side: Side| {
            let key = format!("{}.projection.list", side.name());
            let is_used = strategy == IdStrategy::Partial(side)
                || processors.contains(&Processor::Allow(side))
                || processors.contains(&Processor::Block(side));
            match non_empty_text(settings, &key) {
                Some(_) if !is_used => Err(invalid_value(
                    settings,
                    &key,
                    "post.processor.chain has no projector for it",
                )),
                list => Ok(Projection::new(list.unwrap_or_default())),
            }
        };
        let pair = |names: &Document| {
            Some((names.text("oldName")?.to_owned(), names.text("newName")?.to_owned()))
        };
        let key = "field.renamer.mapping";
        let renamed: Option<_> = objects(settings, key)?.iter().map(pair).collect();
        Ok(Chain {
            strategy,
            overwrites_ids: settings.flag("document.id.strategy.overwrite.existing"),
            has_binary_uuids: is_set_to(settings, "document.id.strategy.uuid.format", "binary"),
            projections: [projection(Side::Key)?, projection(Side::Value)?],
            processors,
            partial: partial(settings, strategy)?,
            renamed: renamed.ok_or_else(|| {
                invalid_value(settings, key, "Each mapping needs oldName and newName")
            })?,
        })
    }

    /// Returns whether the chain does more than add IDs.
    pub fn changes_fields(&self) -> bool {
        self.processors.len() > 1
    }

    /// Returns the name that the processors give to a field of the value. `prefix` is the new path of
    /// its parent, followed by a dot.
    pub fn stored_name<'a>(&'a self, prefix: &str, name: &'a str) -> &'a str {
        if !self.processors.contains(&Processor::Rename) {
            return name;
        }
        self.new_name(&format!("value.{prefix}{name}")).map_or(name, String::as_str)
    }

    /// Runs all processors.
    ///
    /// # Errors
    /// The record has no ID.
    pub fn apply(&self, documents: &mut Documents) -> Result<(), ConnectError> {
        // In the Java connector, `_id` aliases the key and changes along with it. A later delete
        // finds the document only if this behavior is matched.
        let mut id_is_key = false;
        for processor in &self.processors {
            let mut change = |side: Side, change: &dyn Fn(&mut Document)| {
                let value = documents.value.as_mut();
                if side == Side::Value {
                    return value.into_iter().for_each(change);
                }
                let id = value.and_then(|value| value.get_mut("_id")).filter(|_| id_is_key);
                let keys = documents.key.iter_mut().flatten();
                keys.chain(id.into_iter().flat_map(Bson::documents_mut)).for_each(change);
            };
            match *processor {
                Processor::Allow(side) => {
                    change(side, &|it| self.projections[side as usize].allow(it))
                }
                Processor::Block(side) => {
                    change(side, &|it| self.projections[side as usize].block(it))
                }
                Processor::RemoveNulls => change(Side::Value, &remove_nulls),
                Processor::Rename => {
                    change(Side::Key, &|key| self.rename("key", key));
                    change(Side::Value, &|value| self.rename("value", value));
                }
                Processor::AddId => {
                    let wants_id =
                        |value: &Document| self.overwrites_ids || value.get("_id").is_none();
                    if documents.value.as_ref().is_some_and(wants_id) {
                        let id = self.id(documents)?;
                        documents.value.get_or_insert_default().set("_id", id);
                        id_is_key = self.strategy == IdStrategy::FullKey;
                    }
                }
            }
        }
        Ok(())
    }

    /// Computes the document ID with the configured strategy.
    ///
    /// # Errors
    /// Fails if the record lacks the data that the strategy needs.
    pub fn id(&self, documents: &Documents) -> Result<Bson, ConnectError> {
        let missing = |part: &str| ConnectError::data(format!("document.id.strategy needs {part}"));
        let whole =
            |side: Side| documents.get(side)?.ok_or_else(|| missing(&format!("a {}", side.name())));
        let provided = |side: Side| {
            let id = whole(side)?.get("_id").filter(|id| **id != Bson::Null);
            id.cloned().ok_or_else(|| missing(&format!("the field _id in the {}", side.name())))
        };
        Ok(match self.strategy {
            IdStrategy::ObjectId => new_object_id(),
            IdStrategy::Uuid => new_uuid(self.has_binary_uuids),
            IdStrategy::KafkaMetadata => {
                Bson::String(documents.offset_id.clone().ok_or_else(|| missing("an offset"))?)
            }
            IdStrategy::FullKey => whole(Side::Key)?.clone().into(),
            IdStrategy::Partial(side) => {
                let mut id = whole(side)?.clone();
                match &self.partial {
                    (fields, true) => fields.allow(&mut id),
                    (fields, false) => fields.block(&mut id),
                }
                id.into()
            }
            IdStrategy::Provided(side) => provided(side)?,
            IdStrategy::ProvidedUuid(side) => match provided(side)? {
                id @ Bson::Binary(3 | 4, _) => id,
                id => id.as_str().and_then(Bson::uuid).ok_or_else(|| missing("a UUID as _id"))?,
            },
        })
    }

    /// Returns true if the chain can make keys equal whose fields have different names.
    pub fn renames_key_fields(&self) -> bool {
        self.processors.contains(&Processor::Rename)
            && self.renamed.iter().any(|(path, _)| path.starts_with("key."))
    }

    fn new_name(&self, path: &str) -> Option<&String> {
        self.renamed.iter().find(|(old, _)| old == path).map(|found| &found.1)
    }

    /// Renames fields. As in the Java connector, renamed fields move to the end.
    fn rename(&self, path: &str, document: &mut Document) {
        let mut moved = Vec::new();
        for (name, mut value) in std::mem::take(&mut document.0) {
            let new = self.new_name(&format!("{path}.{name}"));
            if let Bson::Document(inner) = &mut value {
                self.rename(&format!("{path}.{}", new.unwrap_or(&name)), inner);
            }
            match new {
                Some(new) => moved.push((new, value)),
                None => document.0.push((name, value)),
            }
        }
        moved.into_iter().for_each(|(name, value)| document.set(name, value));
    }
}

fn partial(settings: &Settings, strategy: IdStrategy) -> Result<(Projection, bool), ConnectError> {
    let IdStrategy::Partial(side) = strategy else { return Ok(Default::default()) };
    let setting = |end: &str| {
        let key = format!("{}.projection.{end}", side.name());
        let own = non_empty_text(settings, &format!("document.id.strategy.partial.{key}"));
        own.or(non_empty_text(settings, &key)).unwrap_or_default()
    };
    let keeps = match setting("type").to_ascii_lowercase().as_str() {
        "allowlist" | "whitelist" => true,
        "blocklist" | "blacklist" => false,
        _ => {
            return Err(invalid_value(
                settings,
                "document.id.strategy",
                "It needs a projection.type",
            ));
        }
    };
    Ok((Projection::new(setting("list")), keeps))
}

fn remove_nulls(document: &mut Document) {
    document.0.retain_mut(|(_, value)| {
        value.documents_mut().for_each(remove_nulls);
        *value != Bson::Null
    });
}

fn random() -> u64 {
    getrandom::u64().expect("the system random number generator should be available")
}

/// Generates an ObjectId from the epoch seconds and a counter that is seeded randomly in each
/// process.
fn new_object_id() -> Bson {
    static COUNTER: LazyLock<AtomicU64> = LazyLock::new(|| AtomicU64::new(random()));
    let seconds = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as u32;
    let mut id = [0; 12];
    id[..4].copy_from_slice(&seconds.to_be_bytes());
    id[4..].copy_from_slice(&COUNTER.fetch_add(1, Ordering::Relaxed).to_be_bytes());
    Bson::ObjectId(id)
}

/// Generates a version 4 UUID.
fn new_uuid(is_binary: bool) -> Bson {
    let high = random() & !0xf000 | 0x4000;
    let low = random() >> 2 | 1 << 63;
    if is_binary {
        return Bson::Binary(4, [high.to_be_bytes(), low.to_be_bytes()].concat());
    }
    let mut text = format!("{high:016x}{low:016x}");
    [20, 16, 12, 8].into_iter().for_each(|at| text.insert(at, '-'));
    Bson::String(text)
}
