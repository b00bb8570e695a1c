//! Builds the IDs of `KafkaMetaDataStrategy`, and keeps those of different topics apart.
//!
//! Offsets repeat when several topics are routed to one name, and when a topic is recreated. If the
//! configuration always merges topics, IDs contain their original names. For the other cases, a
//! collection lists the topic IDs that have been written under each name. A topic's position in that
//! list is its generation. Generation 0 has the same IDs as in the Java connector.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, RecordPosition};
use ottla_connectors_common::routing::{Sharing, TopicRouting};

use super::config::TopicConfig;
use crate::bson::{Bson, Document};
use crate::client::{Deployment, MongoError};

/// The collection that lists the topic IDs, in the database of the `database` setting.
const TOPIC_IDS: &str = "__ottla_topic_ids";
/// The maximum number of cached names per topic. Time-based routing creates names indefinitely.
const NAMES_MAX: usize = 1000;
/// The time after which a topic ID that the server rejected is stored again.
const STORE_BACKOFF: Duration = Duration::from_secs(10);

/// The parts of the IDs that a task has resolved.
#[derive(Default)]
pub struct OffsetIds {
    topics: BTreeMap<Arc<str>, Topic>,
}

#[derive(Default)]
struct Topic {
    /// `None` if the cluster has no topic IDs.
    id: Option<String>,
    /// Whether the ID has changed while the task was running.
    is_recreated: bool,
    /// An ID whose records were written although it could not be stored. It precedes later IDs.
    unstored_id: Option<String>,
    /// The time at which `names` expires, because an ID could not be stored.
    retry_at: Option<Instant>,
    /// The name and generation to use in IDs, by the name after transforms.
    names: BTreeMap<String, (String, usize)>,
}

impl OffsetIds {
    pub fn topic_identified(&mut self, name: &Arc<str>, id: &str) {
        let topic = self.topics.entry(Arc::clone(name)).or_default();
        topic.is_recreated |= topic.id.replace(id.to_owned()).is_some_and(|former| former != id);
        topic.names.clear();
    }

    /// Makes the next batch store the topic IDs that are due for another attempt.
    pub fn expire(&mut self) {
        for topic in self.topics.values_mut() {
            if topic.retry_at.take_if(|time| *time <= Instant::now()).is_some() {
                topic.names.clear();
            }
        }
    }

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
        let topic = self.topics.entry(Arc::clone(&position.topic)).or_default();
        if !topic.names.contains_key(&record.topic) {
            let sharing =
                routing.sharing(&position.topic, record.timestamp, |name| name == record.topic);
            let mut name =
                if sharing == Sharing::Always { &*position.topic } else { record.topic.as_str() };
            let collection = config.collection.default.as_deref().unwrap_or(&record.topic);
            let database = config.database.default.as_deref().expect("database is required");
            let generation = topic.generation(deployment, database, collection, name).await?;
            if generation.is_none() && sharing == Sharing::Possible {
                name = &position.topic;
            }
            if topic.names.len() >= NAMES_MAX {
                topic.names.clear();
            }
            topic.names.insert(record.topic.clone(), (name.to_owned(), generation.unwrap_or(0)));
        }
        let RecordPosition { partition, offset, .. } = position;
        Ok(match &topic.names[&record.topic] {
            (name, 0) => format!("{name}#{partition}#{offset}"),
            (name, generation) => format!("{name}#{partition}#{offset}#{generation}"),
        })
    }
}

impl Topic {
    /// Adds the topic's ID to the list for a name, atomically, and returns its position. Returns
    /// `None` if there is no ID or the server rejects it.
    async fn generation(
        &mut self,
        deployment: &Deployment,
        database: &str,
        collection: &str,
        name: &str,
    ) -> Result<Option<usize>, MongoError> {
        let Some(id) = self.id.as_deref() else { return Ok(None) };
        let added = self.unstored_id.as_deref().into_iter().chain([id]).map(Bson::from);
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
                if self.is_recreated {
                    // If the former ID was never stored, the new ID would get its generation.
                    let message = format!("{message}, and write to a new collection");
                    return Err(ConnectError::connect(message).into());
                }
                ottla_connect_warnings::warn(TOPIC_IDS, message);
                self.unstored_id = Some(id.to_owned());
                self.retry_at.get_or_insert_with(|| Instant::now() + STORE_BACKOFF);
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
