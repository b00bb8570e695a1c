//! The built-in catalog. All of its state is in object storage, so tables outlive the cluster.
//!
//! A table's versions are `metadata/v1.metadata.json`, `v2` and so on, and the highest number is
//! current. A commit creates the next version with a conditional put, so only one of several
//! writers that start from the same version succeeds.
//!
//! The conditional put is not sufficient by itself. Old versions are deleted, so a very stale
//! writer can also find its next number free. A commit therefore succeeds only if a subsequent
//! listing shows that its number is the highest. A stale writer's file is harmless, because it
//! never becomes the highest version.
//!
//! Some S3-compatible stores ignore the condition, so that one commit could replace another. The
//! writer checks for this before it opens its first table.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_iceberg::{Commit, Mode, TableMetadata};
use ottla_object_store::{ObjectStore, StoreError, list_all};
use tokio::sync::OnceCell;

use super::{Catalog, NAMESPACE, TableVersion, now_ms, random};
use crate::error::Error;
use crate::files::{ROOT, TableDirectory};

pub(crate) struct BucketCatalog {
    store: Arc<dyn ObjectStore>,
    /// Set once the store has rejected a conditional write.
    checked: OnceCell<()>,
}

impl BucketCatalog {
    pub fn new(store: Arc<dyn ObjectStore>) -> Self {
        Self { store, checked: OnceCell::new() }
    }

    /// Returns the names of all tables.
    pub async fn names(&self) -> Result<Vec<String>, StoreError> {
        let prefix = directory("");
        let mut names = Vec::new();
        let mut after = None;
        while let Some(first) = self.store.list(&prefix, after.as_deref()).await?.first() {
            let rest = first.key.strip_prefix(&prefix).and_then(|rest| rest.split_once('/'));
            // `0` sorts right after `/`, so the next listing starts after this table's files.
            after = Some(rest.map_or_else(|| first.key.clone(), |(name, _)| directory(name) + "0"));
            names.extend(rest.map(|(name, _)| name.to_owned()));
        }
        names.sort();
        Ok(names)
    }

    /// Returns the current version of a table, or `None` if the table does not exist.
    pub async fn load(&self, name: &str) -> Result<Option<TableVersion>, Error> {
        let Some(number) = self.newest(name).await? else { return Ok(None) };
        let key = key(name, number);
        let location = self.store.url(&key);
        let table = TableMetadata::parse(&location, &self.store.get(&key).await?)?;
        Ok(Some(TableVersion { location, table }))
    }

    async fn newest(&self, name: &str) -> Result<Option<u64>, StoreError> {
        let files = list_all(&*self.store, &format!("{}/metadata/v", directory(name))).await?;
        Ok(files.iter().filter_map(|file| parse_version_number(&file.key)).max())
    }

    /// Fails unless the store rejects a conditional write to an existing key.
    async fn check_conditional_writes(&self) -> Result<(), Error> {
        let key = format!("{ROOT}write-check-{:032x}", random());
        self.store.put(&key, Bytes::new()).await?;
        let repeated = self.store.put_if_absent(&key, Bytes::new()).await;
        if let Err(error) = self.store.delete(&key).await {
            tracing::debug!(%error, "cannot delete the empty object of the conditional write check");
        }
        match repeated {
            Err(StoreError::AlreadyExists { .. }) => Ok(()),
            Err(error) => Err(error.into()),
            Ok(()) => Err(Error::Catalog(format!(
                "{} ignores conditional writes (If-None-Match), so commits could overwrite each \
                 other; hint: upgrade the object storage server, or set iceberg.catalog.uri to \
                 use an external catalog",
                self.store.url(ROOT)
            ))),
        }
    }

    async fn create(&self, name: &str, mode: Mode) -> Result<TableVersion, Error> {
        // The hint is written after a version, so a hint without versions means that metadata was
        // lost. A new table would then delete the old data files as orphans.
        match self.store.size(&hint_key(name)).await {
            Err(StoreError::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
            // Another writer may have created the table just now.
            Ok(_) => return self.load(name).await?.ok_or_else(|| self.lost_metadata(name)),
        }
        let table = TableMetadata::new(&self.store.url(&directory(name)), mode, random(), now_ms());
        match self.store.put_if_absent(&key(name, 1), table.to_bytes().into()).await {
            Ok(()) => tracing::info!(topic = name, at = table.location, "created an Iceberg table"),
            Err(StoreError::AlreadyExists { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        self.load(name).await?.ok_or(Error::Outdated("the new table is not listed in the bucket"))
    }

    fn lost_metadata(&self, name: &str) -> Error {
        Error::Catalog(format!(
            "the table at {} has lost its metadata files; hint: put them back, or delete the \
             whole directory to write the table from scratch",
            self.store.url(&directory(name))
        ))
    }
}

#[async_trait]
impl Catalog for BucketCatalog {
    fn namespace(&self) -> &str {
        NAMESPACE
    }

    async fn open(&self, name: &str, mode: Mode) -> Result<TableVersion, Error> {
        self.checked.get_or_try_init(|| self.check_conditional_writes()).await?;
        let version = match self.load(name).await? {
            Some(version) => version,
            None => self.create(name, mode).await?,
        };
        // The previous writer may have crashed between committing and updating the hint.
        let key = hint_key(name);
        let number = Bytes::from(version.number().to_string());
        if self.store.get(&key).await.as_ref() != Ok(&number) {
            self.store.put(&key, number).await?;
        }
        Ok(version)
    }

    async fn commit(
        &self,
        name: &str,
        base: &TableVersion,
        commit: &Commit,
    ) -> Result<TableVersion, Error> {
        let applied = base
            .table
            .apply(commit, &base.location, now_ms())
            .map_err(|error| Error::Catalog(error.to_string()))?;
        // Do not resurrect a table whose directory was deleted, because its files are gone.
        self.store.size(&key(name, base.number())).await?;
        let number = base.number().saturating_add(1);
        let key = key(name, number);
        self.store.put_if_absent(&key, applied.table.to_bytes().into()).await?;
        if self.newest(name).await? != Some(number) {
            return Err(Error::Catalog("another writer has committed a later version".to_owned()));
        }
        self.store.put(&hint_key(name), number.to_string().into()).await?;
        let files = TableDirectory::new(Arc::clone(&self.store), &applied.table.location)?;
        if let Err(error) = files.delete(&applied.unused).await {
            tracing::debug!(%error, "cannot delete an old table version; leaving it to orphan file cleanup");
        }
        Ok(TableVersion { location: self.store.url(&key), table: applied.table })
    }
}

impl TableVersion {
    fn number(&self) -> u64 {
        parse_version_number(&self.location).expect("metadata file names contain a version number")
    }
}

fn directory(name: &str) -> String {
    format!("{ROOT}{NAMESPACE}/{name}")
}

fn key(name: &str, number: u64) -> String {
    format!("{}/metadata/v{number}.metadata.json", directory(name))
}

/// Returns the key of the file that holds the current version number, for readers without a
/// catalog.
fn hint_key(name: &str) -> String {
    format!("{}/metadata/version-hint.text", directory(name))
}

fn parse_version_number(key: &str) -> Option<u64> {
    key.strip_suffix(".metadata.json")?.rsplit_once("/v")?.1.parse().ok()
}
