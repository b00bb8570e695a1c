//! Access to one table's files in object storage. Nothing outside the table's directory is read,
//! written or deleted.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_iceberg::{Error, FileIo};
use ottla_object_store::{ObjectStore, StoreError, list_all};
use ottla_supervision::JobMonitor;

use crate::error::Outage;

/// The key prefix of all tables. It cannot collide with a topic's segment directory, whose name
/// contains a hyphen and an ID.
pub(crate) const ROOT: &str = "iceberg/";

/// The directory `iceberg/CATALOG/TABLE/`.
pub(crate) struct TableDirectory {
    store: Arc<dyn ObjectStore>,
    /// The directory's key prefix and location, both with a trailing slash.
    key: String,
    location: String,
}

/// The files in a table's directory. Reads and writes are retried while object storage is
/// unavailable.
pub(crate) struct TableFiles {
    pub directory: TableDirectory,
    pub topic: String,
    pub jobs: JobMonitor,
}

impl TableDirectory {
    /// Returns the directory at a table's location.
    pub fn new(store: Arc<dyn ObjectStore>, location: &str) -> Result<Self, Error> {
        let root = store.url(ROOT);
        let location = location.trim_end_matches('/');
        let Some(directory) =
            location.strip_prefix(&root).filter(|directory| directory.contains('/'))
        else {
            let reason = format!("its location {location} is not a table directory under {root}");
            return Err(Error::Unsupported(reason));
        };
        let key = format!("{ROOT}{directory}/");
        let location = format!("{location}/");
        Ok(Self { store, key, location })
    }

    /// Returns the location and modification time of each file.
    pub async fn list(&self) -> Result<Vec<(String, i64)>, StoreError> {
        let objects = list_all(&*self.store, &self.key).await?.into_iter();
        Ok(objects.map(|object| (self.store.url(&object.key), object.modified_ms)).collect())
    }

    /// Deletes the given files, skipping any outside the directory.
    pub async fn delete(&self, locations: &[String]) -> Result<(), StoreError> {
        for key in locations.iter().filter_map(|location| self.key_of(location).ok()) {
            self.store.delete(&key).await?;
        }
        Ok(())
    }

    fn key_of(&self, location: &str) -> Result<String, Error> {
        let outside = || Error::Unsupported(format!("{location} is outside the table's directory"));
        Ok(format!("{}{}", self.key, location.strip_prefix(&self.location).ok_or_else(outside)?))
    }
}

impl TableFiles {
    /// Retries a request until object storage gives a definitive response.
    async fn with_retries<T, A>(&self, request: impl Fn() -> A) -> Result<T, Error>
    where
        A: Future<Output = Result<T, StoreError>>,
    {
        let mut outage = Outage::new(&self.topic, "reach object storage", &self.jobs);
        loop {
            let backoff = match request().await {
                Err(error @ StoreError::Failed { .. }) => outage.back_off(&error),
                result => {
                    outage.end();
                    return result.map_err(|error| Error::Store(error.to_string()));
                }
            };
            backoff.await;
        }
    }
}

#[async_trait]
impl FileIo for TableFiles {
    async fn read(&self, location: &str) -> Result<Bytes, Error> {
        let key = self.directory.key_of(location)?;
        self.with_retries(|| self.directory.store.get(&key)).await
    }

    async fn write(&self, location: &str, bytes: Bytes) -> Result<(), Error> {
        let key = self.directory.key_of(location)?;
        self.with_retries(|| self.directory.store.put(&key, bytes.clone())).await
    }
}
