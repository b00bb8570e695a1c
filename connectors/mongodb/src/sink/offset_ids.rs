//! Builds the IDs of `KafkaMetaDataStrategy`, and keeps those of different topics apart.
//!
//! If the configuration always merges topics, IDs contain their original names. For the other cases,
//! a collection stores the lists from which [`Generations`] follow. Generation 0 has the same IDs as
//! in the Java connector.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, RecordPosition};
use ottla_connectors_common::generations::Generations;
use ottla_connectors_common::routing::{Sharing, TopicRouting};

use super::config::TopicConfig;
use crate::bson::{Bson, Document};
use crate::client::{Deployment, MongoError};

/// The collection that lists the topic IDs, in the database of the `database` setting.
const TOPIC_IDS: &str = "__ottla_topic_ids";

/// The parts of the IDs that a task has resolved.
#[derive(Default)]
pub struct OffsetIds {
    /// The name and the generation to use in IDs.
    pub generations: Generations<(String, usize)>,
    /// By topic, an ID whose records were written although it could not be stored. It precedes
    /// later IDs.
    unstored_ids: BTreeMap<Arc<str>, String>,
}

impl OffsetIds {
    /// Returns `TOPIC#PARTITION#OFFSET`, followed by `#GENERATION` unless the generation is 0.
    ///
    /// # Errors
    /// Fails if the server is unavailable, or if the ID of a recreated topic cannot be stored.
    pub async fn id(
        &mut self,
        deployment: &Deployment,
        routing: &TopicRouting,
        config: &TopicConfig,
        record: &ConnectRecord,
        position: &RecordPosition,
    ) -> Result<String, MongoError> {
        let RecordPosition { topic, partition, offset } = position;
        if self.generations.get(topic, &record.topic).is_none() {
            let sharing = routing.sharing(topic, record.timestamp, |name| name == record.topic);
            let mut name = if sharing == Sharing::Always { topic } else { record.topic.as_str() };
            let collection = config.collection.default.as_deref().unwrap_or(&record.topic);
            let database = config.database.default.as_deref().expect("database is required");
            let generation = self.generation(deployment, database, collection, topic, name).await?;
            if generation.is_none() && sharing == Sharing::Possible {
                name = topic;
            }
            let resolved = (name.to_owned(), generation.unwrap_or(0));
            self.generations.insert(topic, &record.topic, resolved);
        }
        Ok(match self.generations.get(topic, &record.topic).expect("it was resolved above") {
            (name, 0) => format!("{name}#{partition}#{offset}"),
            (name, generation) => format!("{name}#{partition}#{offset}#{generation}"),
        })
    }

    /// Adds the topic's ID to the list for a name, atomically, and returns its position. Returns
    /// `None` if there is no ID or the server rejects it.
    async fn generation(
        &mut self,
        deployment: &Deployment,
        database: &str,
        collection: &str,
        topic: &Arc<str>,
        name: &str,
    ) -> Result<Option<usize>, MongoError> {
        let Some(id) = self.generations.id(topic) else { return Ok(None) };
        let unstored = self.unstored_ids.get(topic).map(String::as_str);
        let added = unstored.into_iter().chain([id]).map(Bson::from);
        let added = Document::from_field("$each", Bson::Array(added.collect()));
        let key = Document::from_field("collection", collection).with("topic", name);
        let command = Document::from_field("findAndModify", TOPIC_IDS)
            .with("query", Document::from_field("_id", key))
            .with("update", Document::from_field("$addToSet", Document::from_field("ids", added)))
            .with("upsert", true)
            .with("new", true)
            .with("writeConcern", deployment.uri.write_concern.clone());
        let mut connection = deployment.connect().await?;
        let reply = match connection.run(database, command).await {
            Err(MongoError { error, .. }) if !error.is_retriable() => {
                let message = format!(
                    "cannot store the ID of the topic {name}, so the records of a recreated topic \
                     would replace older documents: {error}; hint: allow find, insert and update \
                     on {database}.{TOPIC_IDS}"
                );
                if self.generations.is_recreated(topic) {
                    // If the former ID was never stored, the new ID would get its generation.
                    let message = format!("{message}, and write to a new collection");
                    return Err(ConnectError::connect(message).into());
                }
                ottla_connect_warnings::warn(TOPIC_IDS, message);
                let former = self.unstored_ids.insert(Arc::clone(topic), id.to_owned());
                self.generations.store_failed(former.is_some());
                return Ok(None);
            }
            reply => reply?,
        };
        if let Some(report) = reply.document("writeConcernError") {
            return Err(MongoError::from_reply(&connection.name, report));
        }
        ottla_connect_warnings::resolve(TOPIC_IDS);
        let ids = reply.document("value").map(|list| list.items("ids")).unwrap_or_default();
        let position = ids.iter().position(|other| other.as_str() == Some(id));
        Ok(Some(position.ok_or_else(|| connection.malformed())?))
    }
}
