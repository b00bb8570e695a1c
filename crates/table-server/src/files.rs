//! The files of one table in the store. Nothing outside the table's folder is read, written or deleted.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_object_store::{ObjectStore, StoreError, list_all};
use ottla_supervision::JobMonitor;
use ottla_tables::{Error, Files};

use crate::error::Outage;

/// Beginning of the keys of all tables. The folders of topics' segments have a hyphen and an id in their names.
pub(crate) const ROOT: &str = "iceberg/";

/// The folder `iceberg/CATALOG/TABLE/`.
pub(crate) struct TableFolder {
    store: Arc<dyn ObjectStore>,
    /// Its key and its location, with a slash at their ends.
    key: String,
    location: String,
}

/// The files in a folder. Reads and writes wait while the store is unavailable.
pub(crate) struct TableFiles {
    pub folder: TableFolder,
    pub topic: String,
    pub jobs: JobMonitor,
}

impl TableFolder {
    /// The folder at the location of a table.
    pub fn new(store: Arc<dyn ObjectStore>, location: &str) -> Result<Self, Error> {
        let (root, location) = (store.url(ROOT), location.trim_end_matches('/'));
        let Some(folder) = location.strip_prefix(&root).filter(|folder| folder.contains('/'))
        else {
            let reason = format!("it lies at {location}, which is no table's folder below {root}");
            return Err(Error::Unsupported(reason));
        };
        let (key, location) = (format!("{ROOT}{folder}/"), format!("{location}/"));
        Ok(Self { store, key, location })
    }

    /// Location and time of writing of each file.
    pub async fn list(&self) -> Result<Vec<(String, i64)>, StoreError> {
        let objects = list_all(&*self.store, &self.key).await?.into_iter();
        Ok(objects.map(|object| (self.store.url(&object.key), object.modified_ms)).collect())
    }

    /// Deletes those of the files that lie in the folder.
    pub async fn delete(&self, locations: &[String]) -> Result<(), StoreError> {
        for key in locations.iter().filter_map(|location| self.key_of(location).ok()) {
            self.store.delete(&key).await?;
        }
        Ok(())
    }

    fn key_of(&self, location: &str) -> Result<String, Error> {
        let outside = || Error::Unsupported(format!("{location} lies outside its folder"));
        Ok(format!("{}{}", self.key, location.strip_prefix(&self.location).ok_or_else(outside)?))
    }
}

impl TableFiles {
    /// Repeats a request until the store answers it.
    async fn answered<T, A>(&self, request: impl Fn() -> A) -> Result<T, Error>
    where
        A: Future<Output = Result<T, StoreError>>,
    {
        let mut outage = Outage::new(&self.topic, "reach the store", &self.jobs);
        loop {
            let pause = match request().await {
                Err(error @ StoreError::Failed { .. }) => outage.pause(&error),
                answer => {
                    outage.end();
                    return answer.map_err(|error| Error::Store(error.to_string()));
                }
            };
            pause.await;
        }
    }
}

#[async_trait]
impl Files for TableFiles {
    async fn read(&self, location: &str) -> Result<Bytes, Error> {
        let key = self.folder.key_of(location)?;
        self.answered(|| self.folder.store.get(&key)).await
    }

    async fn write(&self, location: &str, bytes: Bytes) -> Result<(), Error> {
        let key = self.folder.key_of(location)?;
        self.answered(|| self.folder.store.put(&key, bytes.clone())).await
    }
}
