//! Per-topic settings: the connector's settings with any `topic.override.TOPIC.` overrides applied.
//! Performs no I/O.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigDef, Properties, Settings};
use ottla_connectors_common::keys::{is_set_to, non_empty_text};
use ottla_connectors_common::placeholders::{PLACEHOLDER, Placeholders};

use super::keys::{DELETIONS, HANDLERS, MAPPERS, MODELS, topic_keys};
use super::processors::{Chain, IdStrategy, Side};
use super::writes::WriteModel;
use crate::keys::invalid_value;

/// Settings for all topics.
pub struct SinkConfig {
    default: TopicConfig,
    overridden: BTreeMap<String, TopicConfig>,
}

/// Settings for a single topic.
pub struct TopicConfig {
    pub database: Name,
    pub collection: Name,
    /// Whether a record must contain the fields that name the database and collection.
    pub needs_names: bool,
    pub chain: Chain,
    pub model: WriteModel,
    /// The write model for tombstones; `None` rejects them.
    pub deletion: Option<WriteModel>,
    /// Whether values are change stream events.
    pub has_events: bool,
    /// `replace.null.with.default`
    pub fills_defaults: bool,
    pub placeholders: Placeholders,
    pub writes_max: usize,
    /// `mongo.errors.tolerance`, if set.
    pub tolerates_errors: Option<bool>,
}

/// A database or collection name.
pub struct Name {
    /// The path of the record field that holds the name.
    pub field: Option<(Side, String)>,
    /// The default name; `None` uses the topic name.
    pub default: Option<String>,
}

/// Splits `topic.override.TOPIC.KEY` into topic and setting. Topic names can contain dots too, so
/// the longest known setting wins.
pub fn parse_override(name: &str) -> Option<(&str, &str)> {
    let rest = name.strip_prefix("topic.override.")?;
    let keys = topic_keys();
    let mut splits = rest.match_indices('.').map(|(at, _)| (&rest[..at], &rest[at + 1..]));
    splits.find(|(_, key)| keys.iter().any(|known| known.name == *key))
}

impl SinkConfig {
    /// Parses the settings.
    ///
    /// # Errors
    /// Fails if a setting is invalid or conflicts with another setting.
    pub fn new(properties: &Properties) -> Result<SinkConfig, ConnectError> {
        let mut topics = BTreeMap::new();
        for (name, value) in properties {
            if let Some((topic, key)) = parse_override(name) {
                let own = topics.entry(topic.to_owned()).or_insert_with(|| properties.clone());
                own.insert(key.to_owned(), value.clone());
            }
        }
        let overridden = topics
            .into_iter()
            .map(|(topic, own)| Ok((topic, TopicConfig::new(&own)?)))
            .collect::<Result<_, ConnectError>>()?;
        Ok(SinkConfig { default: TopicConfig::new(properties)?, overridden })
    }

    pub fn for_topic(&self, topic: &str) -> &TopicConfig {
        self.overridden.get(topic).unwrap_or(&self.default)
    }
}

impl TopicConfig {
    /// Describes a topic's collection if it is fixed and the records choose their documents' IDs.
    pub fn keyed_collection(&self, topic: &str) -> Option<String> {
        use IdStrategy::{KafkaMetadata, ObjectId, Uuid};
        let is_keyed =
            self.has_events || !matches!(self.chain.strategy, KafkaMetadata | ObjectId | Uuid);
        let is_fixed = self.database.field.is_none() && self.collection.field.is_none();
        let database = self.database.default.as_deref()?;
        let collection = self.collection.default.as_deref().unwrap_or(topic);
        (is_keyed && is_fixed).then(|| format!("the collection {database}.{collection}"))
    }

    fn new(properties: &Properties) -> Result<TopicConfig, ConnectError> {
        let settings = &ConfigDef::new(topic_keys()).parse(properties)?;
        let chain = Chain::new(settings)?;
        let has_events = HANDLERS.selected(settings, "change.data.capture.handler").is_some();
        if has_events && chain.changes_fields() {
            let reason = "post.processor.chain does not apply to events: use the source's pipeline";
            return Err(invalid_value(settings, "change.data.capture.handler", reason));
        }
        let tolerance = non_empty_text(settings, "mongo.errors.tolerance");
        Ok(TopicConfig {
            database: Name::new(settings, "database")?,
            collection: Name::new(settings, "collection")?,
            needs_names: settings.flag("namespace.mapper.error.if.invalid"),
            model: MODELS.selected(settings, "writemodel.strategy").unwrap_or(WriteModel::Replace),
            deletion: deletion(settings, chain.strategy)?,
            chain,
            has_events,
            fills_defaults: settings.flag("replace.null.with.default"),
            placeholders: Placeholders::new(PLACEHOLDER),
            writes_max: match settings.number("max.batch.size") {
                Some(writes @ 1..) => writes as usize,
                _ => usize::MAX,
            },
            tolerates_errors: tolerance
                .map(|_| !is_set_to(settings, "mongo.errors.tolerance", "none")),
        })
    }
}

impl Name {
    fn new(settings: &Settings, part: &str) -> Result<Name, ConnectError> {
        let is_mapped = MAPPERS.selected(settings, "namespace.mapper") == Some(true);
        let key = |side: Side| format!("namespace.mapper.{}.{part}.field", side.name());
        let field = |side| Some((side, non_empty_text(settings, &key(side))?.to_owned()));
        let mut fields =
            [Side::Key, Side::Value].into_iter().filter_map(field).filter(|_| is_mapped);
        match (fields.next(), fields.next()) {
            (field, None) => {
                Ok(Name { field, default: non_empty_text(settings, part).map(str::to_owned) })
            }
            _ => Err(invalid_value(
                settings,
                &key(Side::Key),
                &format!("{} is set too", key(Side::Value)),
            )),
        }
    }
}

fn deletion(settings: &Settings, strategy: IdStrategy) -> Result<Option<WriteModel>, ConnectError> {
    use IdStrategy::{FullKey, Partial, Provided, ProvidedUuid};
    if !settings.flag("delete.on.null.values") {
        return Ok(None);
    }
    match (DELETIONS.selected(settings, "delete.writemodel.strategy") == Some(true), strategy) {
        (true, Partial(Side::Key)) => Ok(Some(WriteModel::DeleteByBusinessKey)),
        (false, FullKey | Partial(Side::Key) | Provided(Side::Key) | ProvidedUuid(Side::Key)) => {
            Ok(Some(WriteModel::Delete))
        }
        _ => Err(ConnectError::config(
            "delete.on.null.values needs a document.id.strategy that reads the key, and PartialKeyStrategy for a business key",
        )),
    }
}
