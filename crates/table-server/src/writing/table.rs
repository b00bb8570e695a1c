//! Commits and upkeep of one table.
//!
//! A commit without an answer may count, or may yet. So no failure deletes anything: the table is loaded again, and says
//! what it has. Files that no commit came to name are found as orphans days later.

use std::sync::Arc;

use ottla_object_store::{ObjectStore, StoreError};
use ottla_supervision::JobMonitor;
use ottla_tables::upkeep::{self, Limits};
use ottla_tables::{Commit, Mode, Progress, Record, WriteMode, Writer, WriterOptions};

use super::memory::Memory;
use crate::catalog::{Catalog, Version, now_ms, random};
use crate::error::{Error, Outage};
use crate::files::{TableFiles, TableFolder};
use crate::topics::TableTopic;

/// Age at which files that wait for their commit are given up, long before they count as orphans.
const PENDING_AGE_MAX_MS: i64 = 24 * 60 * 60 * 1000;
/// Commits with merged files in one round of upkeep. Records wait meanwhile.
const MERGES_PER_ROUND: usize = 4;

/// A table with its writer. After an error of `append` or `commit` it is dropped, and opened again.
pub(crate) struct Table {
    pub writer: Writer,
    name: String,
    mode: Mode,
    /// True if a commit may have to read data files.
    has_upserts: bool,
    store: Arc<dyn ObjectStore>,
    catalog: Arc<dyn Catalog>,
    memory: Arc<Memory>,
    files: Arc<TableFiles>,
    /// The newest that is known here.
    version: Version,
    pending_since_ms: Option<i64>,
}

impl Table {
    /// The table of a topic, which is created if there is none.
    pub async fn open(
        store: Arc<dyn ObjectStore>,
        catalog: Arc<dyn Catalog>,
        memory: Arc<Memory>,
        topic: &TableTopic,
        jobs: &JobMonitor,
    ) -> Result<Self, Error> {
        let (name, source) = (topic.name.clone(), topic.source.clone());
        let version = catalog.open(&name, source.mode).await?;
        let folder = TableFolder::new(Arc::clone(&store), &version.table.location)?;
        let files = Arc::new(TableFiles { folder, topic: name.clone(), jobs: jobs.clone() });
        if Progress::of(&version.table).is_some_and(|found| found.topic_id != source.topic_id) {
            tracing::warn!(
                topic = name,
                "the Iceberg table has rows of an earlier topic of this name: they stay, and all new records are added"
            );
        }
        let options = WriterOptions {
            partition_by: topic.partition_by.clone(),
            placeholder: topic.placeholder.clone(),
            row_memory: memory.rows.clone(),
            key_memory: memory.keys.clone(),
        };
        Ok(Self {
            writer: Writer::open_with(files.clone(), &version.table, source, options, random())?,
            name,
            mode: topic.source.mode,
            has_upserts: topic.source.write_mode != WriteMode::Append,
            store,
            catalog,
            memory,
            files,
            version,
            pending_since_ms: None,
        })
    }

    /// Adds a record whose schema the writer knows.
    pub async fn append(&mut self, record: &Record<'_>) -> Result<(), Error> {
        self.pending_since_ms.get_or_insert_with(now_ms);
        Ok(self.writer.append(record).await?)
    }

    /// Makes the appended records part of the table. Waits while the store or the catalog is away.
    pub async fn commit(&mut self) -> Result<(), Error> {
        let mut outage = Outage::new(&self.name, "commit", &self.files.jobs);
        loop {
            let permit = if self.has_upserts { Some(self.memory.read_files().await) } else { None };
            let planned = self.writer.commit(&self.version.table, now_ms()).await?;
            drop(permit);
            let Some(commit) = planned else { break };
            if self.pending_since_ms.is_some_and(|since| now_ms() - since > PENDING_AGE_MAX_MS) {
                return Err(Error::Outdated("rows have waited a day for their commit"));
            }
            let mut answer = self.catalog.commit(&self.name, &self.version, &commit).await;
            let version = loop {
                match answer {
                    Ok(version) => break version,
                    Err(error) => outage.pause(&error).await,
                }
                answer = self.catalog.open(&self.name, self.mode).await;
            };
            self.version.follow(version)?;
        }
        outage.end();
        self.pending_since_ms = None;
        Ok(())
    }

    /// Writes the copy of the progress that brokers read. No records may be pending.
    pub async fn publish_progress(&mut self) -> Result<(), StoreError> {
        assert!(!self.writer.has_pending(), "logs would give up records that are not committed");
        let bytes = self.writer.progress().to_bytes().into();
        self.store.put(&Progress::published_key(&self.name), bytes).await
    }

    /// Merges small files and manifests, and removes old snapshots with the files that only they name.
    pub async fn keep_up(&mut self, limits: &Limits) -> Result<(), Error> {
        self.reload().await?;
        let files = Arc::clone(&self.files);
        for _ in 0..MERGES_PER_ROUND {
            let permit = self.memory.read_files().await;
            let table = &self.version.table;
            let planned = upkeep::merge_files(&*files, table, limits, random(), now_ms()).await?;
            drop(permit);
            let Some(commit) = planned else { break };
            self.commit_once(&commit).await?;
        }
        let plan =
            upkeep::merge_manifests(&*files, &self.version.table, limits, random(), now_ms());
        if let Some(commit) = plan.await? {
            self.commit_once(&commit).await?;
        }
        if let Some(expiry) = upkeep::expire(&*files, &self.version.table, limits, now_ms()).await?
        {
            self.commit_once(&expiry.commit).await?;
            files.folder.delete(&expiry.unused).await?;
        }
        Ok(())
    }

    /// Deletes old files that the table does not name.
    pub async fn delete_orphans(&mut self) -> Result<(), Error> {
        let listing = self.files.folder.list().await?;
        self.reload().await?;
        let Version { location, table } = &self.version;
        let orphans = upkeep::orphans(&*self.files, table, location, listing, now_ms()).await?;
        if !orphans.is_empty() {
            let (topic, files) = (&self.name, orphans.len());
            tracing::info!(topic, files, "deleting files that are no part of the Iceberg table");
        }
        Ok(self.files.folder.delete(&orphans).await?)
    }

    async fn reload(&mut self) -> Result<(), Error> {
        let version = self.catalog.open(&self.name, self.mode).await?;
        self.version.follow(version)
    }

    async fn commit_once(&mut self, commit: &Commit) -> Result<(), Error> {
        let version = self.catalog.commit(&self.name, &self.version, commit).await?;
        self.version.follow(version)
    }
}

impl Version {
    fn follow(&mut self, next: Version) -> Result<(), Error> {
        if next.table.table_uuid != self.table.table_uuid {
            return Err(Error::Outdated("the table was dropped, and is written anew"));
        }
        *self = next;
        Ok(())
    }
}
