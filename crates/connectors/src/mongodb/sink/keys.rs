//! Pure. Keys of the sink, with the names and defaults of the original.

use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, ConfigValue, checks};

use super::processors::{IdStrategy, Processor, Side};
use super::writes::Model;
use crate::keys::{flag, number, refused, required, text};
use crate::mongodb::client::connection_keys;
use crate::mongodb::keys::Classes;

pub const ID_STRATEGIES: Classes<IdStrategy> = Classes {
    package: "com.mongodb.kafka.connect.sink.processor.id.strategy",
    served: &[
        ("BsonOidStrategy", IdStrategy::ObjectId),
        ("UuidStrategy", IdStrategy::Uuid),
        ("KafkaMetaDataStrategy", IdStrategy::Place),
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
    served: &[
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

pub const MODELS: Classes<Model> = Classes {
    package: "com.mongodb.kafka.connect.sink.writemodel.strategy",
    served: &[
        ("DefaultWriteModelStrategy", Model::Replace),
        ("ReplaceOneDefaultStrategy", Model::Replace),
        ("ReplaceOneBusinessKeyStrategy", Model::ReplaceByBusinessKey),
        ("InsertOneDefaultStrategy", Model::Insert),
        ("UpdateOneDefaultStrategy", Model::Update),
        ("UpdateOneTimestampsStrategy", Model::UpdateWithTimes),
        ("UpdateOneBusinessKeyTimestampStrategy", Model::UpdateByBusinessKey),
        ("DeleteOneDefaultStrategy", Model::Delete),
        ("DeleteOneBusinessKeyStrategy", Model::DeleteByBusinessKey),
    ],
};

/// True for the deletion by the fields of a business key.
pub const DELETIONS: Classes<bool> = Classes {
    package: MODELS.package,
    served: &[("DeleteOneDefaultStrategy", false), ("DeleteOneTombstoneBusinessKeyStrategy", true)],
};

/// True if fields of a record name its database or collection.
pub const MAPPERS: Classes<bool> = Classes {
    package: "com.mongodb.kafka.connect.sink.namespace.mapping",
    served: &[("DefaultNamespaceMapper", false), ("FieldPathNamespaceMapper", true)],
};

pub const HANDLERS: Classes<()> = Classes {
    package: "com.mongodb.kafka.connect.sink.cdc",
    served: &[("mongodb.ChangeStreamHandler", ())],
};

pub fn definition() -> ConfigDef {
    let encryption = refused!("csfle.enabled", "fields are not encrypted by the client");
    ConfigDef::new(connection_keys().into_iter().chain([encryption]).chain(topic_keys()))
}

/// Keys that `topic.override.TOPIC.` may stand before.
pub fn topic_keys() -> Vec<ConfigKey> {
    [namespace_keys(), document_keys(), writing_keys()].concat()
}

fn namespace_keys() -> Vec<ConfigKey> {
    vec![
        required("database", "Database to write to, on the servers of connection.uri."),
        text("collection", "Collection to write to; without it, the one with the topic's name."),
        text(
            "namespace.mapper",
            "FieldPathNamespaceMapper has fields of a record name its database or collection.",
        )
        .check(|name, value| MAPPERS.check(name, value)),
        text(
            "namespace.mapper.key.database.field",
            "Path of the key's field that names the database.",
        ),
        text(
            "namespace.mapper.key.collection.field",
            "Path of the key's field that names the collection.",
        ),
        text(
            "namespace.mapper.value.database.field",
            "Path of the value's field that names the database.",
        ),
        text(
            "namespace.mapper.value.collection.field",
            "Path of the value's field that names the collection.",
        ),
        flag(
            "namespace.mapper.error.if.invalid",
            "Refuse a record without such a field, in place of using database and collection.",
        ),
    ]
}

fn document_keys() -> Vec<ConfigKey> {
    let projection = |name, documentation| text(name, documentation).check(projection_type);
    vec![
        text("document.id.strategy", "Class that gives a document its _id; without it, a new ObjectId.")
            .check(|name, value| ID_STRATEGIES.check(name, value)),
        flag("document.id.strategy.overwrite.existing", "Replace an _id that the value has already."),
        text("document.id.strategy.uuid.format", "Form of the ids of UuidStrategy: string or binary.")
            .or("string")
            .check(|name, value| checks::one_of_any_case(name, value, &["string", "binary"])),
        projection("document.id.strategy.partial.key.projection.type", "AllowList or BlockList, for PartialKeyStrategy."),
        text("document.id.strategy.partial.key.projection.list", "Fields that PartialKeyStrategy keeps or drops."),
        projection("document.id.strategy.partial.value.projection.type", "AllowList or BlockList, for PartialValueStrategy."),
        text("document.id.strategy.partial.value.projection.list", "Fields that PartialValueStrategy keeps or drops."),
        ConfigKey::new("post.processor.chain", ConfigType::List, "Classes that change each document, in order; DocumentIdAdder is the first unless it is listed.")
            .or("")
            .check(|name, value| PROCESSORS.check(name, value)),
        projection("key.projection.type", "AllowList or BlockList, as the key's projector in post.processor.chain is."),
        text("key.projection.list", "Fields that the key's projector keeps or drops."),
        projection("value.projection.type", "AllowList or BlockList, as the value's projector in post.processor.chain is."),
        text("value.projection.list", "Fields that the value's projector keeps or drops."),
        text("field.renamer.mapping", "JSON array of objects with oldName, such as value.a, and newName, for RenameByMapping."),
        refused!("field.value.transformer", "transformers are classes of Java"),
    ]
}

fn writing_keys() -> Vec<ConfigKey> {
    vec![
        text("writemodel.strategy", "Class that chooses the write for a value; without it, the document with its _id is replaced or made.")
            .check(|name, value| MODELS.check(name, value)),
        flag("delete.on.null.values", "A record without a value deletes the document of its key."),
        text("delete.writemodel.strategy", "Class that finds the document to delete; without it, by its _id.")
            .check(|name, value| DELETIONS.check(name, value)),
        text("change.data.capture.handler", "ChangeStreamHandler carries out the events of MongoDB's source.")
            .check(|name, value| HANDLERS.check(name, value)),
        refused!("change.data.capture.handler.remove.null.values", "events are carried out as they are"),
        refused!("timeseries.timefield", "create the time series collection beforehand, and write to it with InsertOneDefaultStrategy"),
        number("max.batch.size", "Most writes in one command; 0 for all of a batch.").or("0"),
        text("mongo.errors.tolerance", "In place of errors.tolerance for records that can't be written: none, or data or all to go on.")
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
