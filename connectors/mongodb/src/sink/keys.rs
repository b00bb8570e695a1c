//! The sink's settings, with the names and defaults of MongoDB's official connector. Performs no
//! I/O.

use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, ConfigValue, checks};
use ottla_connectors_common::keys::{flag, number, required, text, unsupported};

use super::processors::{IdStrategy, Processor, Side};
use super::writes::WriteModel;
use crate::client::connection_keys;
use crate::keys::Classes;

pub const ID_STRATEGIES: Classes<IdStrategy> = Classes {
    package: "com.mongodb.kafka.connect.sink.processor.id.strategy",
    supported: &[
        ("BsonOidStrategy", IdStrategy::ObjectId),
        ("UuidStrategy", IdStrategy::Uuid),
        ("KafkaMetaDataStrategy", IdStrategy::KafkaMetadata),
        ("FullKeyStrategy", IdStrategy::FullKey),
        ("PartialKeyStrategy", IdStrategy::Partial(Side::Key)),
        ("PartialValueStrategy", IdStrategy::Partial(Side::Value)),
        ("ProvidedInKeyStrategy", IdStrategy::Provided(Side::Key)),
        ("ProvidedInValueStrategy", IdStrategy::Provided(Side::Value)),
        ("UuidProvidedInKeyStrategy", IdStrategy::ProvidedUuid(Side::Key)),
        ("UuidProvidedInValueStrategy", IdStrategy::ProvidedUuid(Side::Value)),
    ],
};

pub const PROCESSORS: Classes<Processor> = Classes {
    package: "com.mongodb.kafka.connect.sink.processor",
    supported: &[
        ("DocumentIdAdder", Processor::AddId),
        ("AllowListKeyProjector", Processor::Allow(Side::Key)),
        ("AllowListValueProjector", Processor::Allow(Side::Value)),
        ("BlockListKeyProjector", Processor::Block(Side::Key)),
        ("BlockListValueProjector", Processor::Block(Side::Value)),
        ("WhitelistKeyProjector", Processor::Allow(Side::Key)),
        ("WhitelistValueProjector", Processor::Allow(Side::Value)),
        ("BlacklistKeyProjector", Processor::Block(Side::Key)),
        ("BlacklistValueProjector", Processor::Block(Side::Value)),
        ("NullFieldValueRemover", Processor::RemoveNulls),
        ("field.renaming.RenameByMapping", Processor::Rename),
    ],
};

pub const MODELS: Classes<WriteModel> = Classes {
    package: "com.mongodb.kafka.connect.sink.writemodel.strategy",
    supported: &[
        ("DefaultWriteModelStrategy", WriteModel::Replace),
        ("ReplaceOneDefaultStrategy", WriteModel::Replace),
        ("ReplaceOneBusinessKeyStrategy", WriteModel::ReplaceByBusinessKey),
        ("InsertOneDefaultStrategy", WriteModel::Insert),
        ("UpdateOneDefaultStrategy", WriteModel::Update),
        ("UpdateOneTimestampsStrategy", WriteModel::UpdateWithTimes),
        ("UpdateOneBusinessKeyTimestampStrategy", WriteModel::UpdateByBusinessKey),
        ("DeleteOneDefaultStrategy", WriteModel::Delete),
        ("DeleteOneBusinessKeyStrategy", WriteModel::DeleteByBusinessKey),
    ],
};

/// The delete strategies. `true` means deleting by business key.
pub const DELETIONS: Classes<bool> = Classes {
    package: MODELS.package,
    supported: &[
        ("DeleteOneDefaultStrategy", false),
        ("DeleteOneTombstoneBusinessKeyStrategy", true),
    ],
};

/// The namespace mappers. `true` means that record fields name the database or collection.
pub const MAPPERS: Classes<bool> = Classes {
    package: "com.mongodb.kafka.connect.sink.namespace.mapping",
    supported: &[("DefaultNamespaceMapper", false), ("FieldPathNamespaceMapper", true)],
};

pub const HANDLERS: Classes<()> = Classes {
    package: "com.mongodb.kafka.connect.sink.cdc",
    supported: &[("mongodb.ChangeStreamHandler", ())],
};

pub fn definition() -> ConfigDef {
    let encryption = unsupported!("csfle.enabled", "fields are not encrypted by the client");
    ConfigDef::new(connection_keys().into_iter().chain([encryption]).chain(topic_keys()))
}

/// Returns the settings that can be overridden with the `topic.override.TOPIC.` prefix.
pub fn topic_keys() -> Vec<ConfigKey> {
    [namespace_keys(), document_keys(), write_keys()].concat()
}

fn namespace_keys() -> Vec<ConfigKey> {
    vec![
        required("database", "Database to write to, in the deployment given by connection.uri."),
        text("collection", "Collection to write to. Defaults to the topic name."),
        text(
            "namespace.mapper",
            "Class that selects the database and collection. FieldPathNamespaceMapper takes \
             them from record fields.",
        )
        .check(|name, value| MAPPERS.check(name, value)),
        text(
            "namespace.mapper.key.database.field",
            "Path to the key field that names the database.",
        ),
        text(
            "namespace.mapper.key.collection.field",
            "Path to the key field that names the collection.",
        ),
        text(
            "namespace.mapper.value.database.field",
            "Path to the value field that names the database.",
        ),
        text(
            "namespace.mapper.value.collection.field",
            "Path to the value field that names the collection.",
        ),
        flag(
            "namespace.mapper.error.if.invalid",
            "Reject a record that lacks a mapped field, instead of falling back to the \
             database and collection settings.",
        ),
    ]
}

fn document_keys() -> Vec<ConfigKey> {
    let projection = |name, documentation| text(name, documentation).check(projection_type);
    vec![
        text(
            "document.id.strategy",
            "Class that generates each document's _id. Defaults to a new ObjectId.",
        )
        .check(|name, value| ID_STRATEGIES.check(name, value)),
        flag(
            "document.id.strategy.overwrite.existing",
            "Whether to overwrite an existing _id in the value.",
        ),
        text(
            "document.id.strategy.uuid.format",
            "Format of the IDs that UuidStrategy generates: string or binary.",
        )
        .or("string")
        .check(|name, value| checks::one_of_any_case(name, value, &["string", "binary"])),
        projection(
            "document.id.strategy.partial.key.projection.type",
            "AllowList or BlockList, for PartialKeyStrategy.",
        ),
        text(
            "document.id.strategy.partial.key.projection.list",
            "Fields that PartialKeyStrategy keeps or drops.",
        ),
        projection(
            "document.id.strategy.partial.value.projection.type",
            "AllowList or BlockList, for PartialValueStrategy.",
        ),
        text(
            "document.id.strategy.partial.value.projection.list",
            "Fields that PartialValueStrategy keeps or drops.",
        ),
        ConfigKey::new(
            "post.processor.chain",
            ConfigType::List,
            "Classes that process each document, in order. DocumentIdAdder runs first unless it is \
             listed.",
        )
        .or("")
        .check(|name, value| PROCESSORS.check(name, value)),
        projection(
            "key.projection.type",
            "AllowList or BlockList, matching the key projector in post.processor.chain.",
        ),
        text("key.projection.list", "Fields that the key projector keeps or drops."),
        projection(
            "value.projection.type",
            "AllowList or BlockList, matching the value projector in post.processor.chain.",
        ),
        text("value.projection.list", "Fields that the value projector keeps or drops."),
        text(
            "field.renamer.mapping",
            "JSON array of objects with oldName, such as value.a, and newName, for RenameByMapping.",
        ),
        flag("replace.null.with.default", "Whether to replace null with the field's default."),
        unsupported!(
            "field.value.transformer",
            "transformers are Java classes, which cannot run here"
        ),
    ]
}

fn write_keys() -> Vec<ConfigKey> {
    vec![
        text(
            "writemodel.strategy",
            "Class that determines how a value is written. By default, the document with the same \
             _id is replaced or inserted.",
        )
        .check(|name, value| MODELS.check(name, value)),
        flag(
            "delete.on.null.values",
            "Whether a record with a null value deletes the document that its key identifies.",
        ),
        text(
            "delete.writemodel.strategy",
            "Class that finds the document to delete. By default, it is matched by _id.",
        )
        .check(|name, value| DELETIONS.check(name, value)),
        text(
            "change.data.capture.handler",
            "Class that handles change events. ChangeStreamHandler replays events from the MongoDB \
             source connector.",
        )
        .check(|name, value| HANDLERS.check(name, value)),
        unsupported!(
            "change.data.capture.handler.remove.null.values",
            "events are applied unchanged"
        ),
        unsupported!(
            "timeseries.timefield",
            "create the time series collection beforehand, and write to it with InsertOneDefaultStrategy"
        ),
        number("max.batch.size", "Maximum number of writes per command, or 0 for no limit.")
            .or("0"),
        text(
            "mongo.errors.tolerance",
            "Overrides errors.tolerance for records that cannot be written: none to fail, or data \
             or all to continue.",
        )
        .check(|name, value| match value {
            ConfigValue::Null => Ok(()),
            _ => checks::one_of_any_case(name, value, &["none", "data", "all"]),
        }),
    ]
}

fn projection_type(name: &str, value: &ConfigValue) -> Result<(), String> {
    let types = ["", "none", "AllowList", "BlockList", "WhiteList", "BlackList"];
    if *value == ConfigValue::Null { Ok(()) } else { checks::one_of_any_case(name, value, &types) }
}
