//! Transforms and predicates, which run between a connector and its converters.

mod cast;
mod change_rows;
mod debezium;
mod extract;
mod fields;
mod flatten;
mod headers;
mod predicates;
mod routers;
mod schema_metadata;
mod side;
mod timestamps;

use crate::config::{ConfigDef, ConfigKey, ConfigType, Properties};
use crate::error::ConnectError;
use crate::record::ConnectRecord;

pub use predicates::{PREDICATES, Predicate, PredicatePlugin};
use side::Side;

/// A single message transform.
pub trait Transform: Send + Sync {
    /// Returns the transformed record, or `None` to drop it.
    ///
    /// # Errors
    /// Fails if the record does not have the structure that the transform requires.
    fn apply(&self, record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError>;
}

type Create = fn(Side, &Properties) -> Result<Box<dyn Transform>, ConnectError>;

/// A transform that a configuration can select.
pub struct TransformPlugin {
    /// The class name without `$Key` or `$Value`. Only third-party classes include their package.
    class: &'static str,
    /// `None` for transforms that don't choose between key and value.
    side: Option<Side>,
    /// Returns the definitions of the transform's settings.
    pub config: fn() -> ConfigDef,
    create: Create,
}

const fn plugin(
    class: &'static str,
    side: Option<Side>,
    config: fn() -> ConfigDef,
    create: Create,
) -> TransformPlugin {
    TransformPlugin { class, side, config, create }
}

macro_rules! of_both_sides {
    ($class:literal, $config:path, $create:path) => {
        [
            plugin($class, Some(Side::Key), $config, $create),
            plugin($class, Some(Side::Value), $config, $create),
        ]
    };
}

const PACKAGE: &str = "org.apache.kafka.connect.transforms.";

/// All transforms, sorted by class.
pub static TRANSFORMS: [&[TransformPlugin]; 16] = [
    &of_both_sides!("Cast", cast::config, cast::create),
    &[plugin("DropHeaders", None, headers::drop_config, headers::create_drop)],
    &of_both_sides!("ExtractField", extract::extract_config, extract::create_extract),
    &[plugin("Filter", None, ConfigDef::default, routers::create_filter)],
    &of_both_sides!("Flatten", flatten::config, flatten::create),
    &of_both_sides!("HeaderFrom", headers::from_config, headers::create_from),
    &of_both_sides!("HoistField", fields::hoist_config, fields::create_hoist),
    &of_both_sides!("InsertField", fields::insert_config, fields::create_insert),
    &[plugin("InsertHeader", None, headers::insert_config, headers::create_insert)],
    &of_both_sides!("MaskField", fields::mask_config, fields::create_mask),
    &[plugin("RegexRouter", None, routers::regex_config, routers::create_regex)],
    &of_both_sides!("ReplaceField", fields::replace_config, fields::create_replace),
    &of_both_sides!("SetSchemaMetadata", schema_metadata::config, schema_metadata::create),
    &of_both_sides!("TimestampConverter", timestamps::config, timestamps::create),
    &[plugin("TimestampRouter", None, routers::timestamp_config, routers::create_timestamp)],
    &[plugin("ValueToKey", None, extract::to_key_config, extract::create_to_key)],
];

/// Third-party transforms, with fully qualified names.
static THIRD_PARTY_TRANSFORMS: [TransformPlugin; 4] = [
    plugin(
        "io.debezium.transforms.ByLogicalTableRouter",
        None,
        debezium::logical_table_config,
        debezium::create_logical_table,
    ),
    plugin(
        "io.debezium.transforms.ExtractNewRecordState",
        None,
        debezium::new_state_config,
        debezium::create_new_state,
    ),
    plugin(
        "io.debezium.transforms.ToLogicalTopicRouter",
        None,
        debezium::logical_topic_config,
        debezium::create_logical_topic,
    ),
    plugin(
        "io.debezium.transforms.outbox.EventRouter",
        None,
        debezium::outbox_config,
        debezium::create_outbox,
    ),
];

/// Iterates over Kafka's built-in transforms.
pub fn all() -> impl Iterator<Item = &'static TransformPlugin> {
    TRANSFORMS.iter().copied().flatten()
}

/// The result of looking up a transform by name.
pub enum Found {
    /// The transform with this name.
    Transform(&'static TransformPlugin),
    /// The name lacks `$Key` or `$Value`.
    Abstract(String),
    /// No transform has this name.
    Nothing,
}

/// Looks up a transform by class name or alias.
pub fn find(name: &str) -> Found {
    let every = || all().chain(&THIRD_PARTY_TRANSFORMS);
    if let Some(found) = every().find(|plugin| crate::names::matches(&plugin.class(), name)) {
        return Found::Transform(found);
    }
    match all().find(|plugin| format!("{PACKAGE}{}", plugin.class) == name || plugin.class == name)
    {
        Some(found) => Found::Abstract(format!("{PACKAGE}{}", found.class)),
        None => Found::Nothing,
    }
}

impl TransformPlugin {
    /// Returns true if the transform can make keys equal whose fields have different names.
    pub fn can_merge_key_names(&self) -> bool {
        matches!(
            (self.class, self.side),
            ("ExtractField" | "HeaderFrom" | "ReplaceField", Some(Side::Key)) | ("ValueToKey", _)
        )
    }

    /// Returns the fully qualified class name.
    pub fn class(&self) -> String {
        let side = match self.side {
            None => "",
            Some(Side::Key) => "$Key",
            Some(Side::Value) => "$Value",
        };
        let package = if self.class.contains('.') { "" } else { PACKAGE };
        format!("{package}{}{side}", self.class)
    }

    /// Creates a transform with the given settings.
    ///
    /// # Errors
    /// Fails if a setting is missing or invalid.
    pub fn create(&self, properties: &Properties) -> Result<Box<dyn Transform>, ConnectError> {
        (self.create)(self.side.unwrap_or(Side::Value), properties)
    }
}

/// A setting that most field transforms share.
const REPLACE_NULL: &str = "replace.null.with.default";

fn replace_null() -> ConfigKey {
    ConfigKey::new(
        REPLACE_NULL,
        ConfigType::Boolean,
        "Whether to replace null in an optional field with the field's default.",
    )
    .or("false")
}
