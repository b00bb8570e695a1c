//! Snapshots, which read existing documents one collection at a time.

use std::collections::VecDeque;

use super::config::{SnapshotConfig, SourceConfig};
use crate::bson::{Bson, Document};
use crate::client::{Connection, Cursor, MongoError};

/// System databases, which change streams do not cover.
const INTERNAL: [&str; 3] = ["admin", "config", "local"];

/// The progress of a snapshot. The default covers all watched collections.
#[derive(Default)]
pub struct Snapshot {
    /// The remaining namespaces, starting with the current one; `None` until they have been listed.
    left: Option<VecDeque<(String, String)>>,
    cursor: Option<Cursor>,
}

impl Snapshot {
    /// Returns the snapshot of the collection with this `ns`, unless the settings exclude it.
    pub fn of_renamed(config: &SourceConfig, name: &Document) -> Option<Snapshot> {
        let database = name.text("db")?;
        let collection = name.text("coll")?;
        config.copy.as_ref()?.includes(database, collection).then(|| Snapshot {
            left: Some([(database.to_owned(), collection.to_owned())].into()),
            cursor: None,
        })
    }

    /// Returns the next documents as events, or `None` when the snapshot is complete.
    ///
    /// # Errors
    /// Fails if a command fails. The next call then restarts the current collection.
    pub async fn next(
        &mut self,
        connection: &mut Connection,
        config: &SourceConfig,
    ) -> Result<Option<Vec<Document>>, MongoError> {
        let Some(copy) = &config.copy else { return Ok(None) };
        let left = match &mut self.left {
            Some(left) => left,
            None => self.left.insert(namespaces(connection, config, copy).await?),
        };
        let Some((database, collection)) = left.front() else { return Ok(None) };
        let mut cursor = match self.cursor.take() {
            Some(cursor) => {
                cursor
                    .next(connection, Document::from_field("batchSize", config.batch_size))
                    .await?
            }
            None => {
                tracing::info!(database, collection, "copying a MongoDB collection");
                Cursor::open(connection, database, config.read(copy, database, collection)).await?
            }
        };
        let mut events = std::mem::take(&mut cursor.batch);
        for event in &mut events {
            // The Java connector always puts `ns` last, after any fields that the pipeline adds.
            if let Some(namespace) = event.remove("ns") {
                event.set("ns", namespace);
            }
        }
        if cursor.is_exhausted() {
            drop(left.pop_front())
        } else {
            self.cursor = Some(cursor);
        }
        Ok(Some(events))
    }
}

async fn namespaces(
    connection: &mut Connection,
    config: &SourceConfig,
    copy: &SnapshotConfig,
) -> Result<VecDeque<(String, String)>, MongoError> {
    let mut databases = vec![config.database.clone()];
    if config.database.is_empty() {
        let command = Document::from_field("listDatabases", 1).with("nameOnly", true);
        let reply = connection.run("admin", command).await?;
        databases = names(reply.items("databases").iter().filter_map(Bson::as_document));
        databases.retain(|name| !INTERNAL.contains(&name.as_str()));
    }
    let mut namespaces = VecDeque::new();
    for database in databases {
        let collections = if config.collection.is_empty() {
            collections(connection, &database, Document::default()).await?
        } else {
            vec![config.collection.clone()]
        };
        namespaces.extend(collections.into_iter().map(|collection| (database.clone(), collection)));
    }
    namespaces.retain(|(database, collection)| copy.includes(database, collection));
    Ok(namespaces)
}

/// Warns about the time series collections in a watched database, which have no change events.
///
/// # Errors
/// Fails if the connection is lost. The user does not need the privilege to list collections.
pub async fn warn_about_time_series(
    connection: &mut Connection,
    config: &SourceConfig,
) -> Result<(), MongoError> {
    const SUBJECT: &str = "time series";
    let database = &config.database;
    if database.is_empty() || !config.collection.is_empty() {
        return Ok(());
    }
    match collections(connection, database, Document::from_field("type", "timeseries")).await {
        Err(failure) if failure.code == 0 => return Err(failure),
        Ok(names) if !names.is_empty() => ottla_connect_warnings::warn(
            SUBJECT,
            format_args!(
                "MongoDB reports no changes for the time series in {database}: {}",
                names.join(", ")
            ),
        ),
        _ => ottla_connect_warnings::resolve(SUBJECT),
    }
    Ok(())
}

async fn collections(
    connection: &mut Connection,
    database: &str,
    filter: Document,
) -> Result<Vec<String>, MongoError> {
    let command =
        Document::from_field("listCollections", 1).with("filter", filter).with("nameOnly", true);
    let mut cursor = Cursor::open(connection, database, command).await?;
    let mut all = names(&cursor.batch);
    while !cursor.is_exhausted() {
        cursor = cursor.next(connection, Document::default()).await?;
        all.extend(names(&cursor.batch));
    }
    all.retain(|name| !name.starts_with("system."));
    Ok(all)
}

fn names<'a>(listed: impl IntoIterator<Item = &'a Document>) -> Vec<String> {
    listed.into_iter().filter_map(|entry| entry.text("name")).map(str::to_owned).collect()
}
