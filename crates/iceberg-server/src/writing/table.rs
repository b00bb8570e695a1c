//! Commits to a table and runs its maintenance.
//!
//! A commit that gets no response may have been applied, or may still be applied later. Nothing is
//! therefore deleted after a failure. Instead, the table is reloaded to find out what it contains.
//! Files that never get committed are removed days later by orphan file cleanup.

use std::sync::Arc;

use ottla_iceberg::maintenance::{self, MaintenanceLimits};
use ottla_iceberg::{Commit, Mode, Progress, Record, WriteMode, Writer, WriterOptions};
use ottla_object_store::{ObjectStore, StoreError};
use ottla_supervision::JobMonitor;

use super::memory::MemoryBudget;
use crate::catalog::{Catalog, TableVersion, now_ms, random};
use crate::error::{Error, Outage};
use crate::files::{TableDirectory, TableFiles};
use crate::topics::TableTopic;

/// Uncommitted files are abandoned at this age, well before they could be deleted as orphans.
const PENDING_AGE_MAX_MS: i64 = 24 * 60 * 60 * 1000;
/// Maximum number of compaction commits per maintenance round. No records are written during a
/// round.
const MERGES_PER_ROUND: usize = 4;

/// A table and its writer. It must be dropped and reopened after `append` or `commit` fails.
pub(crate) struct Table {
    pub writer: Writer,
    name: String,
    mode: Mode,
    /// True if a commit may have to read data files.
    has_upserts: bool,
    store: Arc<dyn ObjectStore>,
    catalog: Arc<dyn Catalog>,
    memory: Arc<MemoryBudget>,
    files: Arc<TableFiles>,
    /// The latest known version.
    version: TableVersion,
    pending_since_ms: Option<i64>,
}

impl Table {
    /// Opens a topic's table, creating it if it does not exist.
    pub async fn open(
        store: Arc<dyn ObjectStore>,
        catalog: Arc<dyn Catalog>,
        memory: Arc<MemoryBudget>,
        topic: &TableTopic,
        jobs: &JobMonitor,
    ) -> Result<Self, Error> {
        let name = topic.name.clone();
        let source = topic.source.clone();
        let version = catalog.open(&name, source.mode).await?;
        let directory = TableDirectory::new(Arc::clone(&store), &version.table.location)?;
        let files = Arc::new(TableFiles { directory, topic: name.clone(), jobs: jobs.clone() });
        if version.table.progress().is_some_and(|found| found.topic_id != source.topic_id) {
            tracing::warn!(
                topic = name,
                "the Iceberg table has rows of an earlier topic of this name: they stay, and all new records are added"
            );
        }
        let options = WriterOptions {
            partition_by: topic.partition_by.clone(),
            placeholder: topic.placeholder.clone(),
            legacy_avro_bytes: topic.legacy_avro_bytes,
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

    /// Commits the appended records. Retries while object storage or the catalog is unavailable.
    pub async fn commit(&mut self) -> Result<(), Error> {
        let mut outage = Outage::new(&self.name, "commit", &self.files.jobs);
        loop {
            let permit =
                if self.has_upserts { Some(self.memory.acquire_file_permit().await) } else { None };
            let planned = self.writer.commit(&self.version.table, now_ms()).await?;
            drop(permit);
            let Some(commit) = planned else { break };
            if self.pending_since_ms.is_some_and(|since| now_ms() - since > PENDING_AGE_MAX_MS) {
                return Err(Error::Outdated("rows have waited a day for their commit"));
            }
            let mut result = self.catalog.commit(&self.name, &self.version, &commit).await;
            let version = loop {
                match result {
                    Ok(version) => break version,
                    Err(error) => outage.back_off(&error).await,
                }
                result = self.catalog.open(&self.name, self.mode).await;
            };
            self.version.advance_to(version)?;
        }
        outage.end();
        self.pending_since_ms = None;
        Ok(())
    }

    /// Publishes a copy of the progress for brokers to read. There must be no pending records.
    pub async fn publish_progress(&mut self) -> Result<(), StoreError> {
        assert!(!self.writer.has_pending(), "cannot publish uncommitted progress");
        let table = Some(format!("{}.{}", self.catalog.namespace(), self.name));
        let bytes = Progress { table, ..self.writer.progress().clone() }.to_bytes().into();
        self.store.put(&Progress::published_key(&self.name), bytes).await
    }

    /// Merges small files and manifests, expires old snapshots, and deletes the files that only
    /// those snapshots reference.
    pub async fn run_maintenance(&mut self, limits: &MaintenanceLimits) -> Result<(), Error> {
        self.reload().await?;
        let files = Arc::clone(&self.files);
        for _ in 0..MERGES_PER_ROUND {
            let permit = self.memory.acquire_file_permit().await;
            let table = &self.version.table;
            let planned =
                maintenance::merge_files(&*files, table, limits, random(), now_ms()).await?;
            drop(permit);
            let Some(commit) = planned else { break };
            self.commit_once(&commit).await?;
        }
        let plan =
            maintenance::merge_manifests(&*files, &self.version.table, limits, random(), now_ms());
        if let Some(commit) = plan.await? {
            self.commit_once(&commit).await?;
        }
        if let Some(expiry) =
            maintenance::expire(&*files, &self.version.table, limits, now_ms()).await?
        {
            self.commit_once(&expiry.commit).await?;
            files.directory.delete(&expiry.unused).await?;
        }
        Ok(())
    }

    /// Deletes old files that the table does not reference.
    pub async fn delete_orphans(&mut self) -> Result<(), Error> {
        let listing = self.files.directory.list().await?;
        self.reload().await?;
        let TableVersion { location, table } = &self.version;
        let orphans =
            maintenance::orphans(&*self.files, table, location, listing, now_ms()).await?;
        if !orphans.is_empty() {
            let topic = &self.name;
            let files = orphans.len();
            tracing::info!(topic, files, "deleting orphan files of the Iceberg table");
        }
        Ok(self.files.directory.delete(&orphans).await?)
    }

    async fn reload(&mut self) -> Result<(), Error> {
        let version = self.catalog.open(&self.name, self.mode).await?;
        self.version.advance_to(version)
    }

    async fn commit_once(&mut self, commit: &Commit) -> Result<(), Error> {
        let version = self.catalog.commit(&self.name, &self.version, commit).await?;
        self.version.advance_to(version)
    }
}

impl TableVersion {
    fn advance_to(&mut self, next: TableVersion) -> Result<(), Error> {
        if next.table.table_uuid != self.table.table_uuid {
            return Err(Error::Outdated("the table was dropped and will be written from scratch"));
        }
        *self = next;
        Ok(())
    }
}
