//! Writer and reader settings, parsed from Confluent's properties. In addition to
//! [`SerializerConfig`], they control where the schema ID is stored, which schema is used, and how
//! rules are handled.

use std::collections::BTreeMap;

use ottla_registry::framing::{Framed, KEY_HEADER, SchemaId, VALUE_HEADER, write_indexes};
use ottla_registry::rules::RuleSettings;
use ottla_registry_client::ConfigError;

use crate::avro::TopLevelBytes;
use crate::config::{Field, SerializerConfig, SubjectNameStrategy};
use crate::error::Error;
use crate::framing::unframed;
use crate::subjects::{SubjectNames, strategy_key};

/// The property that selects [`TopLevelBytes::LengthPrefixed`] instead of Confluent's encoding.
pub const LEGACY_AVRO_BYTES: &str = "ottla.avro.legacy.bytes";

/// Property values by name.
type Properties = BTreeMap<String, String>;

impl Field {
    /// Returns the name of the record header that can carry the schema ID.
    #[must_use]
    pub fn id_header(self) -> &'static str {
        match self {
            Self::Key => KEY_HEADER,
            Self::Value => VALUE_HEADER,
        }
    }

    fn key_of(self, suffix: &str) -> String {
        match self {
            Self::Key => format!("key.{suffix}"),
            Self::Value => format!("value.{suffix}"),
        }
    }
}

/// Where a serializer writes the schema ID.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IdLocation {
    /// Before the payload, following the magic byte 0.
    #[default]
    Prefix,
    /// In a record header, as the schema's GUID, which is the same in every registry.
    Header,
}

/// Selects the writer schema when automatic registration is disabled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SchemaChoice {
    /// Determined by `use.latest.version`.
    Default,
    /// `use.schema.id`, `use.schema.guid`.
    Schema(SchemaId),
    /// `use.latest.with.metadata`: the latest version with these properties.
    WithMetadata(Properties),
}

/// The full set of serializer settings.
#[derive(Clone, Debug)]
pub struct WriterSettings {
    pub(crate) config: SerializerConfig,
    pub(crate) id_location: IdLocation,
    pub(crate) choice: SchemaChoice,
    pub(crate) subjects: SubjectNames,
    pub(crate) rules: RuleSettings,
    pub(crate) top_level_bytes: TopLevelBytes,
    /// Whether the chosen writer schema must be backward compatible with the data's own schema. If
    /// `None`, an incompatible schema only logs a warning.
    pub(crate) is_strict: Option<bool>,
}

impl From<SerializerConfig> for WriterSettings {
    fn from(config: SerializerConfig) -> Self {
        let id_location = IdLocation::default();
        let rules = RuleSettings::default();
        let subjects = config.subject_name.into();
        let choice = SchemaChoice::Default;
        let is_strict = Some(false);
        let top_level_bytes = TopLevelBytes::default();
        Self { config, id_location, choice, subjects, rules, top_level_bytes, is_strict }
    }
}

impl WriterSettings {
    /// Parses Confluent's serializer properties. Unknown properties are ignored.
    ///
    /// # Errors
    /// Fails if a value is invalid.
    pub fn from_properties(field: Field, values: &Properties) -> Result<Self, ConfigError> {
        let key = field.key_of("schema.id.serializer");
        let id_location = match class(values, &key) {
            None | Some("PrefixSchemaIdSerializer") => IdLocation::Prefix,
            Some("HeaderSchemaIdSerializer") => IdLocation::Header,
            Some(other) => {
                let known = "PrefixSchemaIdSerializer or HeaderSchemaIdSerializer";
                return Err(ConfigError(format!("{key} must be {known}, not {other}")));
            }
        };
        const VALIDATION: &str = "validation.rules.execution";
        if let Some(when) =
            text(values, VALIDATION).filter(|when| !when.eq_ignore_ascii_case("DISABLED"))
        {
            return Err(ConfigError(format!("{VALIDATION} can only be DISABLED here, not {when}")));
        }
        let choice = match (metadata(values)?, chosen_id(values)?) {
            (_, Some(id)) => SchemaChoice::Schema(id),
            (Some(properties), None) => SchemaChoice::WithMetadata(properties),
            (None, None) => SchemaChoice::Default,
        };
        let is_strict = flag(values, strict_key(&choice))?;
        let subjects = SubjectNames::from_properties(field, values)?;
        let mut others = values.clone();
        others.remove(strategy_key(field));
        let config = SerializerConfig::from_properties(field, &others)?;
        Ok(Self {
            config,
            id_location,
            choice,
            subjects,
            rules: rules(values)?,
            top_level_bytes: top_level_bytes(values)?,
            is_strict,
        })
    }

    /// Sets where the schema ID is written.
    #[must_use]
    pub fn with_ids(self, id_location: IdLocation) -> Self {
        Self { id_location, ..self }
    }

    /// Sets [`LEGACY_AVRO_BYTES`]: whether a value of the Avro schema `"bytes"` is written with a
    /// length, as before version 0.3.0.
    #[must_use]
    pub fn with_legacy_avro_bytes(self, is_legacy: bool) -> Self {
        Self { top_level_bytes: TopLevelBytes::from_legacy(is_legacy), ..self }
    }

    /// Returns the settings that choose the subject and control registration.
    #[must_use]
    pub fn config(&self) -> &SerializerConfig {
        &self.config
    }
}

fn text<'a>(values: &'a Properties, key: &str) -> Option<&'a str> {
    values.get(key).map(|text| text.trim()).filter(|text| !text.is_empty())
}

/// Returns the name of the property that controls the compatibility check for `choice`.
pub(crate) fn strict_key(choice: &SchemaChoice) -> &'static str {
    match choice {
        SchemaChoice::Schema(_) => "id.compatibility.strict",
        SchemaChoice::Default | SchemaChoice::WithMetadata(_) => "latest.compatibility.strict",
    }
}

fn flag(values: &Properties, key: &str) -> Result<Option<bool>, ConfigError> {
    match text(values, key) {
        None => Ok(None),
        Some(flag) if flag.eq_ignore_ascii_case("true") => Ok(Some(true)),
        Some(flag) if flag.eq_ignore_ascii_case("false") => Ok(Some(false)),
        Some(other) => Err(ConfigError(format!("{key} must be true or false, not {other}"))),
    }
}

fn top_level_bytes(values: &Properties) -> Result<TopLevelBytes, ConfigError> {
    Ok(TopLevelBytes::from_legacy(flag(values, LEGACY_AVRO_BYTES)?.unwrap_or(false)))
}

fn rules(values: &Properties) -> Result<RuleSettings, ConfigError> {
    RuleSettings::from_properties(values).map_err(ConfigError)
}

/// Parses the required metadata properties, such as `application.version=v1,region=eu`.
fn metadata(values: &Properties) -> Result<Option<Properties>, ConfigError> {
    const KEY: &str = "use.latest.with.metadata";
    let Some(pairs) = text(values, KEY) else { return Ok(None) };
    let pair = |pair: &str| {
        let (name, value) = pair.split_once('=')?;
        Some((name.trim().to_owned(), value.trim().to_owned()))
    };
    let invalid = || ConfigError(format!("{KEY} must be a list of NAME=VALUE pairs, not {pairs}"));
    pairs.split(',').map(pair).collect::<Option<_>>().map(Some).ok_or_else(invalid)
}

/// Returns the ID set by `use.schema.id` or `use.schema.guid`.
fn chosen_id(values: &Properties) -> Result<Option<SchemaId>, ConfigError> {
    let invalid = |key: &str| {
        let text = text(values, key).unwrap_or_default();
        ConfigError(format!("Cannot parse {text}, the value of {key}"))
    };
    let id =
        text(values, "use.schema.id").map(|id| id.parse().map_err(|_| invalid("use.schema.id")));
    // A negative ID, which is Confluent's default, means unset.
    if let Some(id) = id.transpose()?.filter(|id: &i32| *id >= 0) {
        return Ok(Some(SchemaId::Id(id)));
    }
    let guid = text(values, "use.schema.guid").map(|guid| guid.parse().map(SchemaId::Guid));
    guid.transpose().map_err(|_| invalid("use.schema.guid"))
}

/// Returns the class name in property `key`, without its package.
fn class<'a>(values: &'a Properties, key: &str) -> Option<&'a str> {
    let class = values.get(key)?.trim();
    Some(class.rsplit('.').next().unwrap_or(class)).filter(|class| !class.is_empty())
}

/// The full set of deserializer settings.
#[derive(Clone, Debug)]
pub struct ReaderSettings {
    field: Field,
    ids: IdSource,
    /// Metadata properties that select the target version, if `use.latest.version` or
    /// `use.latest.with.metadata` is set. Only used to check for migration rules: data is always
    /// read with its writer schema.
    pub(crate) latest: Option<Properties>,
    pub(crate) subjects: SubjectNames,
    pub(crate) rules: RuleSettings,
    pub(crate) top_level_bytes: TopLevelBytes,
}

/// Where a deserializer finds the schema ID.
#[derive(Clone, Debug, PartialEq, Eq)]
enum IdSource {
    /// In a header if present, otherwise in the payload prefix.
    Anywhere,
    Prefix,
    /// In the settings, along with the encoded Protobuf message indexes.
    Known(SchemaId, Vec<u8>),
}

impl ReaderSettings {
    /// Creates settings with Confluent's defaults.
    #[must_use]
    pub fn new(field: Field) -> Self {
        let subjects = SubjectNameStrategy::TopicName.into();
        let rules = RuleSettings::default();
        let top_level_bytes = TopLevelBytes::default();
        Self { field, ids: IdSource::Anywhere, latest: None, subjects, rules, top_level_bytes }
    }

    /// Parses Confluent's deserializer properties. Unknown properties are ignored.
    ///
    /// # Errors
    /// Fails if a value is invalid.
    pub fn from_properties(field: Field, values: &Properties) -> Result<Self, ConfigError> {
        let key = field.key_of("schema.id.deserializer");
        let ids = match class(values, &key) {
            None | Some("DualSchemaIdDeserializer") => IdSource::Anywhere,
            Some("PrefixSchemaIdDeserializer") => IdSource::Prefix,
            Some("ConfigSchemaIdDeserializer") => known_id(values)?,
            Some(other) => {
                let known = "DualSchemaIdDeserializer, PrefixSchemaIdDeserializer or ConfigSchemaIdDeserializer";
                return Err(ConfigError(format!("{key} must be {known}, not {other}")));
            }
        };
        let is_latest = text(values, "use.latest.version")
            .is_some_and(|flag| flag.eq_ignore_ascii_case("true"));
        let latest = metadata(values)?.or_else(|| is_latest.then(Properties::new));
        let subjects = SubjectNames::from_properties(field, values)?;
        Ok(Self {
            field,
            ids,
            latest,
            subjects,
            rules: rules(values)?,
            top_level_bytes: top_level_bytes(values)?,
        })
    }

    /// Sets [`LEGACY_AVRO_BYTES`]: whether a value of the Avro schema `"bytes"` is read with a
    /// length, as before version 0.3.0.
    #[must_use]
    pub fn with_legacy_avro_bytes(self, is_legacy: bool) -> Self {
        Self { top_level_bytes: TopLevelBytes::from_legacy(is_legacy), ..self }
    }

    /// Returns whether keys or values are read.
    #[must_use]
    pub fn field(&self) -> Field {
        self.field
    }

    /// Separates the schema ID from the payload. `header` is the value of the record's last ID
    /// [header](Field::id_header), if any.
    ///
    /// # Errors
    /// Fails if the record has no schema ID.
    pub fn split<'a>(
        &'a self,
        header: Option<&'a [u8]>,
        bytes: &'a [u8],
    ) -> Result<Framed<'a>, Error> {
        let framed = match &self.ids {
            IdSource::Anywhere => Framed::read(header, bytes),
            IdSource::Prefix => Framed::read(None, bytes),
            IdSource::Known(id, indexes) => Some(Framed::known(*id, indexes, bytes)),
        };
        framed.ok_or_else(unframed)
    }
}

/// Returns the schema ID configured for all records.
fn known_id(values: &Properties) -> Result<IdSource, ConfigError> {
    const INDEXES: &str = "use.message.indexes";
    let missing = "ConfigSchemaIdDeserializer needs use.schema.id or use.schema.guid";
    let id = chosen_id(values)?.ok_or_else(|| ConfigError(missing.to_owned()))?;
    let provided = text(values, INDEXES).unwrap_or("0");
    let indexes: Result<Vec<usize>, _> =
        provided.split(',').map(|index| index.trim().parse()).collect();
    let invalid = |_| ConfigError(format!("Cannot parse {provided}, the value of {INDEXES}"));
    let mut written = Vec::new();
    write_indexes(&indexes.map_err(invalid)?, &mut written);
    Ok(IdSource::Known(id, written))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(text: &str) -> Properties {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn id_location_follows_confluents_class_names() {
        let location = |text: &str| {
            let read = WriterSettings::from_properties(Field::Key, &properties(text));
            read.map(|settings| settings.id_location)
        };
        assert_eq!(location(""), Ok(IdLocation::Prefix));
        let class = "io.confluent.kafka.serializers.schema.id.HeaderSchemaIdSerializer";
        assert_eq!(location(&format!("key.schema.id.serializer={class}")), Ok(IdLocation::Header));
        assert_eq!(
            location(&format!("value.schema.id.serializer={class}")),
            Ok(IdLocation::Prefix)
        );
        assert!(location("key.schema.id.serializer=com.acme.Own").is_err());
    }

    #[test]
    fn readers_find_ids_in_the_configured_location() {
        let header = [0, 0, 0, 0, 7];
        let bytes = [0, 0, 0, 0, 8];
        let id = |text: &str| {
            let settings = ReaderSettings::from_properties(Field::Value, &properties(text))?;
            let framed = settings.split(Some(&header), &bytes);
            framed.map(|framed| framed.id).map_err(|error| ConfigError(error.to_string()))
        };
        let class = "value.schema.id.deserializer=io.confluent.kafka.serializers.schema.id";
        assert_eq!(id(""), Ok(SchemaId::Id(7)));
        assert_eq!(id(&format!("{class}.DualSchemaIdDeserializer")), Ok(SchemaId::Id(7)));
        assert_eq!(id(&format!("{class}.PrefixSchemaIdDeserializer")), Ok(SchemaId::Id(8)));
        let known = format!("{class}.ConfigSchemaIdDeserializer");
        assert_eq!(id(&format!("{known} use.schema.id=9")), Ok(SchemaId::Id(9)));
        assert!(id(&known).is_err() && id(&format!("{known} use.schema.id=x")).is_err());
        assert!(id("value.schema.id.deserializer=com.acme.Own").is_err());
    }

    #[test]
    fn message_of_a_known_schema_is_in_the_settings() {
        let settings = "value.schema.id.deserializer=ConfigSchemaIdDeserializer use.schema.id=9 use.message.indexes=1,0";
        let settings =
            ReaderSettings::from_properties(Field::Value, &properties(settings)).expect("valid");
        let framed = settings.split(None, b"data").expect("the schema ID is configured");
        assert_eq!(framed.message(), Some((vec![1, 0], &b"data"[..])));
    }
}
