//! Turns records into data files and commits, with exactly-once semantics. The caller drives the
//! writer as follows:
//!
//! ```text
//! writer = Writer::open(files, &table, source, random)        read each partition from writer.next_offset(partition)
//! for each record:
//!     if let Some(id) = writer.missing_schema(&record) { writer.learn(id, from the registry) }
//!     writer.append(&record).await?
//! when the interval is over, or writer.is_full():
//!     while let Some(commit) = writer.commit(&table, now).await? {
//!         table = the catalog's response to the commit; after a rejection or no response, the
//! table loaded again
//!     }
//!     now and then: upkeep, whose commits the writer follows by itself
//! after any error: drop the writer, load the table, begin again
//! ```
//!
//! # Exactly-once semantics
//!
//! Each commit stores the next offset of every partition in the same snapshot as the rows. A new
//! writer resumes from those offsets and ignores records before them, so a crash neither loses nor
//! duplicates rows. Files that were written but never committed are invisible to readers.
//!
//! A commit requires that the `main` branch still points to the snapshot that it was planned on. Of
//! several commits planned on the same snapshot, whether retries or from competing writers, at most
//! one can therefore succeed.
//!
//! The writer determines the outcome of a commit from the table, not from the catalog's response.
//! Each batch of rows has a unique ID that is stored with its offsets. If the table has that ID,
//! the commit succeeded. If the table's progress, schema and partition specs are unchanged, the
//! writer plans the commit again on the current snapshot. Otherwise another writer has changed the
//! table, and this writer fails with `Error::ConcurrentWrite`.
//!
//! The cluster stores no table state. The offsets are in the table's snapshots, and the bucket
//! holds the table's current version.

mod key_schemas;
mod keys;
mod pending;
mod placeholder;
mod truncations;
mod unchanged;

use std::collections::HashMap;
use std::sync::Arc;

use ottla_file_formats::parquet::Value;
use ottla_iceberg_progress::{LastRecord, Progress};
use ottla_registry::framing::SchemaId;
use ottla_registry::schema::ParsedSchema;

use self::key_schemas::KeySchemas;
use self::keys::KeyIndex;
use self::pending::PendingFiles;
use self::placeholder::Placeholder;
use self::truncations::Truncations;
use self::unchanged::UnchangedValues;
use crate::columns::{
    Columns, LAST_LEGACY_ID, LEGACY_AVRO_BYTES, RecordEffect, RowConverter, SourceTable,
    has_legacy_avro_bytes, last_legacy_id,
};
use crate::deletes::PositionDeletes;
use crate::error::Error;
use crate::files::{FileIo, NameGenerator};
use crate::memory::{MemoryPool, Reservation};
use crate::metadata::{Commit, Requirement, Schema, TableMetadata, Update};
use crate::partitioning::{BoundSpec, PartitionBy, PartitioningError, Specs};
use crate::progress;
use crate::record::{Mode, Record, Source, WriteMode};
use crate::snapshot::SnapshotBuilder;

/// The table property that is set once the topic is known to have key schemas in the registry.
const KEY_SUBJECT: &str = "ottla.key.subject.found";

/// The number of pending key changes that triggers a commit.
const PENDING_CHANGES_MAX: usize = 1_000_000;

/// The writer settings that do not affect the table's columns.
#[derive(Clone, Debug)]
pub struct WriterOptions {
    /// `ottla.iceberg.partition.by`.
    pub partition_by: Option<PartitionBy>,
    /// `ottla.iceberg.unavailable.value.placeholder`. `None` uses Debezium's default.
    pub placeholder: Option<String>,
    /// `ottla.iceberg.avro.legacy.bytes`. `None` keeps the table's encoding.
    pub legacy_avro_bytes: Option<bool>,
    /// Memory for uncommitted rows.
    pub row_memory: MemoryPool,
    /// Memory for the keys of committed rows.
    pub key_memory: MemoryPool,
}

impl Default for WriterOptions {
    fn default() -> Self {
        Self {
            partition_by: None,
            placeholder: None,
            legacy_avro_bytes: None,
            row_memory: MemoryPool::new(256 << 20),
            key_memory: MemoryPool::new(256 << 20),
        }
    }
}

/// Writes a topic to a table.
pub struct Writer {
    files: Arc<dyn FileIo>,
    names: NameGenerator,
    rows: RowConverter,
    /// `None` if records are only appended.
    upserts: Option<Upserts>,
    has_key_subject: bool,
    base: BaseState,
    /// Includes the pending records.
    progress: Progress,
    has_pending: bool,
    /// True once a commit of the pending records has been returned to the caller.
    is_committing: bool,
    pending: PendingFiles,
    memory: Reservation,
    bad_records: u64,
    last_bad_reason: Option<String>,
}

/// State needed only for upserts.
struct Upserts {
    keys: KeyIndex,
    unchanged: UnchangedValues,
    truncations: Truncations,
}

/// The table state that the pending records are based on. Snapshots created by maintenance or by
/// other programs do not change it.
#[derive(Debug, PartialEq)]
struct BaseState {
    uuid: String,
    progress: Option<Progress>,
    schema_id: i32,
    last_column_id: i32,
    specs: Specs,
}

impl BaseState {
    fn from_table(table: &TableMetadata) -> Self {
        Self {
            uuid: table.table_uuid.clone(),
            progress: table.progress(),
            schema_id: table.current_schema_id,
            last_column_id: table.last_column_id,
            specs: Specs::from_table(table),
        }
    }
}

impl Writer {
    /// Opens a writer that resumes from the offsets stored in the table. `seed` must be random and
    /// never reused. If the table belongs to an earlier topic with the same name
    /// ([`Progress::topic_id`]), its rows are kept and all partitions are read from the beginning.
    ///
    /// # Errors
    /// Fails if the table format is unsupported or the modes are incompatible.
    pub fn open(
        files: Arc<dyn FileIo>,
        table: &TableMetadata,
        source: Source,
        seed: u128,
    ) -> Result<Self, Error> {
        Self::open_with(files, table, source, WriterOptions::default(), seed)
    }

    /// Like [`Writer::open`], with options.
    ///
    /// # Errors
    /// See [`Writer::open`].
    pub fn open_with(
        files: Arc<dyn FileIo>,
        table: &TableMetadata,
        source: Source,
        options: WriterOptions,
        seed: u128,
    ) -> Result<Self, Error> {
        if (source.mode, source.write_mode) == (Mode::Raw, WriteMode::Debezium) {
            let reason = "ottla.iceberg.write.mode=debezium needs ottla.iceberg.mode=schema";
            return Err(Error::Unsupported(reason.to_owned()));
        }
        let (schema, unpartitioned_id) = table.check_writable()?;
        let mut columns =
            Columns::new(schema.fields.clone(), table.last_column_id, last_legacy_id(table));
        if let Some(placeholder) = options.placeholder {
            columns.placeholder = placeholder;
        }
        let legacy_avro_bytes = options
            .legacy_avro_bytes
            .unwrap_or_else(|| has_legacy_avro_bytes(table, &schema.fields));
        let base = BaseState::from_table(table);
        let progress = match base.progress.clone() {
            Some(found) if found.topic_id == source.topic_id => found,
            earlier => Progress {
                topic_id: source.topic_id.clone(),
                history: earlier.unwrap_or_default().history.for_new_topic(),
                ..Progress::default()
            },
        };
        let placeholder =
            (source.mode == Mode::Schema).then(|| Placeholder::new(&columns.placeholder));
        let upserts = (source.write_mode != WriteMode::Append).then(|| Upserts {
            keys: KeyIndex::new(&options.key_memory),
            unchanged: UnchangedValues::new(placeholder),
            truncations: Truncations::new(&table.properties),
        });
        Ok(Self {
            files,
            names: NameGenerator::new(&table.location, seed),
            rows: RowConverter::new(columns, &source, legacy_avro_bytes, SourceTable::new(table)),
            upserts,
            has_key_subject: table.properties.contains_key(KEY_SUBJECT),
            pending: PendingFiles::new(
                unpartitioned_id.into(),
                options.partition_by,
                Specs::from_table(table),
            ),
            base,
            progress,
            has_pending: false,
            is_committing: false,
            memory: options.row_memory.reserve(),
            bad_records: 0,
            last_bad_reason: None,
        })
    }

    /// Returns the progress, including the pending records.
    #[must_use]
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Returns the next offset to read, or `None` to start at the beginning of the partition.
    #[must_use]
    pub fn next_offset(&self, partition: i32) -> Option<i64> {
        self.progress.next_offsets.get(&partition).copied()
    }

    /// Resets the next offset after the partition was truncated. The rows of the lost records
    /// remain in the table.
    pub fn rewind(&mut self, partition: i32, offset: i64) {
        self.progress.next_offsets.insert(partition, offset);
        self.progress.history.partition(partition).last_record = None;
        self.has_pending = true;
    }

    /// Advances past offsets that produce no rows, such as transaction markers.
    pub fn skip_to(&mut self, partition: i32, offset: i64) {
        if offset > self.next_offset(partition).unwrap_or(0) {
            self.progress.next_offsets.insert(partition, offset);
            // The entry records that the offset is past the markers: see `Progress::may_end_before_markers`.
            self.progress.history.partitions.entry(partition).or_default();
            self.has_pending = true;
        }
    }

    /// Remembers the record that was just appended, so that a later writer can detect a truncation.
    pub fn set_last_record(&mut self, record: &Record<'_>, leader_epoch: i32) {
        let last = &mut self.progress.history.partition(record.partition).last_record;
        let epoch_start = match *last {
            Some(previous) if previous.leader_epoch == leader_epoch => previous.epoch_start,
            Some(previous) => previous.offset + 1,
            None => record.offset,
        };
        let Record { offset, timestamp_ms, .. } = *record;
        *last = Some(LastRecord { offset, leader_epoch, timestamp_ms, epoch_start });
    }

    /// Records that the table differs from a partition. The gap is stored with the next commit.
    pub fn record_gap(&mut self, partition: i32, description: String) {
        self.progress.history.partition(partition).gaps.get_or_insert_default().add(description);
        self.has_pending = true;
    }

    /// Returns the ID of the schema, if any, that must be [learned](Self::add_schema) before this record
    /// is appended.
    #[must_use]
    pub fn missing_schema(&self, record: &Record<'_>) -> Option<SchemaId> {
        self.rows.missing_schema(record)
    }

    /// Provides a schema, or the reason why the registry does not have it, in which case its
    /// records are stored as bad records. The caller must wait out a registry outage instead of
    /// reporting it here.
    pub fn add_schema(&mut self, id: SchemaId, schema: Result<ParsedSchema, String>) {
        self.rows.add_schema(id, schema);
    }

    /// Returns whether this writer or an earlier one has [marked](Self::mark_key_subject) the table.
    #[must_use]
    pub fn has_key_subject(&self) -> bool {
        self.has_key_subject
    }

    /// Records with the next commit that the topic has key schemas in the registry.
    pub fn mark_key_subject(&mut self) {
        self.has_key_subject = true;
    }

    /// Provides the versions of the key schema. Keys with these IDs, including the keys in the
    /// table, are then compared by their content.
    ///
    /// # Panics
    /// Panics if records were appended since the last commit.
    pub fn set_key_schemas(&mut self, schemas: HashMap<SchemaId, ParsedSchema>) {
        if let Some(upserts) = &mut self.upserts {
            upserts.keys.set_schemas(KeySchemas(schemas));
        }
    }

    /// Forgets which schemas were missing, so that they are looked up again. Call it for each batch
    /// of fetched records, because their schemas may have been registered since the last batch.
    pub fn clear_failed_schemas(&mut self) {
        self.rows.clear_failed_schemas();
    }

    /// Appends a record, ignoring it if its offset is before the next offset. Uploads a data file
    /// when it is full or the columns change. The writer must be dropped if this call or
    /// [`commit`](Self::commit) is canceled.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    ///
    /// # Panics
    /// Panics if called after `commit` has returned `Some` and before it returns `None`.
    pub async fn append(&mut self, record: &Record<'_>) -> Result<(), Error> {
        assert!(!self.is_committing, "cannot append while a commit is in progress");
        if self.next_offset(record.partition).is_some_and(|next| record.offset < next) {
            return Ok(());
        }
        let is_truncated = self.upserts.as_ref().is_some_and(|upserts| {
            upserts.truncations.is_late(record.partition, record.timestamp_ms)
        });
        match self.rows.convert(record) {
            RecordEffect::Truncation if self.rows.source_table.is_shared() => {
                let error = "is a truncation that was not applied, because the rows may come from \
                             several tables";
                let reason = format!("the record at offset {} {error}", record.offset);
                self.record_bad_record(record.partition, record.offset, error, reason);
            }
            RecordEffect::Truncation => {
                if let Some(upserts) = &mut self.upserts {
                    upserts.truncations.add(record);
                }
            }
            RecordEffect::Row(_) if is_truncated => {}
            RecordEffect::Row(row) => self.push(&row, record).await?,
            RecordEffect::Bad(row, reason) => {
                let error = "cannot be decoded; see the column kafka_error";
                let reason = reason
                    .unwrap_or_else(|| format!("the record at offset {} {error}", record.offset));
                self.record_bad_record(record.partition, record.offset, error, reason);
                self.push(&row, record).await?;
            }
            RecordEffect::Deletion => {
                if let (Some(upserts), Some(key)) = (&mut self.upserts, record.key)
                    && !upserts.keys.schemas().deletes_current_key(record)
                {
                    let key = upserts.keys.digest(key);
                    upserts.unchanged.delete(key, record, &upserts.keys);
                    upserts.keys.delete(key);
                }
            }
        }
        self.limit_memory().await?;
        self.progress.next_offsets.insert(record.partition, record.offset.saturating_add(1));
        self.has_pending = true;
        Ok(())
    }

    /// Returns true if there are uncommitted records or offset changes.
    #[must_use]
    pub fn has_pending(&self) -> bool {
        self.has_pending
    }

    /// Returns true if the caller should commit now, regardless of the commit interval, to keep
    /// memory bounded.
    #[must_use]
    pub fn is_full(&self) -> bool {
        let changes = self.upserts.as_ref().map_or(0, |upserts| upserts.keys.changes());
        self.pending.is_full() || changes >= PENDING_CHANGES_MAX || self.memory.is_exceeded()
    }

    /// Returns the number of records that this writer could not convert to complete rows, and the
    /// most recent reason.
    #[must_use]
    pub fn bad_records(&self) -> (u64, Option<&str>) {
        (self.bad_records, self.last_bad_reason.as_deref())
    }

    /// Returns the reason why the most recent rows could not be partitioned as configured.
    #[must_use]
    pub fn partitioning_error(&self) -> Option<&PartitioningError> {
        self.pending.partitioning_error()
    }

    /// Writes the files for a commit that adds the pending records to `table`, which must be the
    /// latest version known to the caller. Returns `None` if nothing is pending or `table` already
    /// contains the records. A commit is complete only when this returns `None`, regardless of the
    /// catalog's response.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written, or another writer has changed the table.
    pub async fn commit(
        &mut self,
        table: &TableMetadata,
        now_ms: i64,
    ) -> Result<Option<Commit>, Error> {
        if !self.has_pending {
            return Ok(None);
        }
        let found = BaseState::from_table(table);
        if self.is_committing && found.progress.as_ref() == Some(&self.progress) {
            self.on_commit(table)?;
            return Ok(None);
        }
        if found.progress != self.base.progress || found.uuid != self.base.uuid {
            return Err(Error::ConcurrentWrite("its offsets have changed"));
        }
        if found != self.base {
            return Err(Error::ConcurrentWrite("its columns or partition specs have changed"));
        }
        if !self.is_committing {
            self.fill_unchanged_values(table).await?;
            self.pending.close_all(&*self.files).await?;
            self.limit_memory().await?;
            self.is_committing = true;
            self.progress.batch = self.names.unique();
            self.progress.history.stamp(now_ms);
        }
        self.plan(table, now_ms).await.map(Some)
    }

    async fn push(&mut self, row: &[Value], record: &Record<'_>) -> Result<(), Error> {
        let position =
            self.pending.push(&*self.files, &mut self.names, &self.rows.columns, row).await?;
        if let Some(Upserts { keys, unchanged, .. }) = &mut self.upserts {
            let key = record.key.map(|key| keys.digest(key));
            if let Some(key) = key {
                unchanged.put(key, position, record, row, &self.rows.columns, keys);
            }
            keys.put(key, position);
        }
        Ok(())
    }

    /// Flushes open files, largest first, while this writer exceeds its share of memory.
    async fn limit_memory(&mut self) -> Result<(), Error> {
        loop {
            let upsert_bytes = self
                .upserts
                .as_ref()
                .map_or(0, |upserts| upserts.keys.pending_bytes() + upserts.unchanged.bytes());
            self.memory.resize(self.pending.open_bytes() + upsert_bytes);
            // If keys take most of the memory, flushing would only create small files. Only a
            // commit releases the keys.
            let has_large_files = self.pending.open_bytes() > upsert_bytes;
            if !self.memory.is_exceeded() || !has_large_files {
                return Ok(());
            }
            self.pending.close_largest(&*self.files).await?;
        }
    }

    fn record_bad_record(&mut self, partition: i32, offset: i64, error: &str, reason: String) {
        let incidents = &mut self.progress.history.partition(partition).bad_records;
        incidents.get_or_insert_default().add(format!("the record at offset {offset} {error}"));
        self.bad_records += 1;
        self.last_bad_reason = Some(reason);
    }

    /// Replaces each pending row that has placeholders with a row completed from its predecessor.
    async fn fill_unchanged_values(&mut self, table: &TableMetadata) -> Result<(), Error> {
        let Some(upserts) = self.upserts.as_mut().filter(|upserts| upserts.unchanged.has_rows())
        else {
            return Ok(());
        };
        let files = Arc::clone(&self.files);
        let columns = self.rows.columns.fields.clone();
        self.pending.close_all(&*files).await?;
        let live =
            SnapshotBuilder::begin(&*files, table, table.check_writable()?.0, &mut self.names)
                .await?;
        let live = live.live_files().await?;
        let pending = self.pending.files();
        let mut filling =
            upserts.unchanged.begin(&*files, &columns, pending, &live, &mut upserts.keys).await?;
        while let Some(filled) = filling.next(&*files, &columns).await? {
            if !filled.missing.is_empty() {
                let reason = format!(
                    "the change leaves out the unchanged columns {}, and these columns have no earlier value, so they \
                     are null; hint: take a new snapshot, or set REPLICA IDENTITY FULL in PostgreSQL",
                    filled.missing.join(", ")
                );
                let error = "leaves out unchanged values that the table does not have";
                self.record_bad_record(filled.partition, filled.offset, error, reason);
            }
            let position = self
                .pending
                .push(&*files, &mut self.names, &self.rows.columns, &filled.row)
                .await?;
            if let Some(upserts) = &mut self.upserts {
                upserts.keys.put(Some(filled.key), position);
            }
            self.limit_memory().await?;
        }
        Ok(())
    }

    async fn plan(&mut self, table: &TableMetadata, now_ms: i64) -> Result<Commit, Error> {
        let files = &*self.files;
        let columns = &self.rows.columns;
        let current = table.check_writable()?.0;
        let is_changed = columns.fields != current.fields;
        let schema_id = if is_changed { table.next_schema_id() } else { current.schema_id };
        let schema =
            Schema { schema_id, fields: columns.fields.clone(), other: current.other.clone() };
        let mut builder = SnapshotBuilder::begin(files, table, &schema, &mut self.names).await?;
        let spec = self.pending.spec(columns).cloned();
        builder.specs.extend(spec.clone());
        let added = self.pending.files();
        let mut deletes = Vec::new();
        let mut removes_files = false;
        if let Some(Upserts { keys, truncations, .. }) = &mut self.upserts
            && (keys.changes() > 0 || truncations.has_pending())
        {
            let live = builder.live_files().await?;
            let mut replaced = PositionDeletes::default();
            if keys.changes() > 0 {
                replaced = keys.replaced(files, &schema.fields, &live, &added).await?;
            }
            if truncations.has_pending() {
                let removed =
                    truncations.apply(files, &schema.fields, &live, &added, &mut replaced).await?;
                removes_files = !removed.is_empty();
                builder.remove(&removed).await?;
            }
            deletes = replaced.write(files, builder.names()).await?;
        }
        builder.add(&added).await?;
        builder.add(&deletes).await?;
        let operation = if deletes.is_empty() && !removes_files {
            "append"
        } else if added.is_empty() {
            "delete"
        } else {
            "overwrite"
        };
        let mut commit = builder.finish(operation, Some(&self.progress), now_ms).await?;
        let mut properties = progress::properties(&self.progress);
        properties.insert(LAST_LEGACY_ID.to_owned(), columns.last_legacy_id.to_string());
        let legacy_avro_bytes = self.rows.has_legacy_avro_bytes.to_string();
        properties.insert(LEGACY_AVRO_BYTES.to_owned(), legacy_avro_bytes);
        if self.has_key_subject {
            properties.insert(KEY_SUBJECT.to_owned(), "true".to_owned());
        }
        properties.extend(self.rows.source_table.property());
        properties.extend(self.upserts.as_ref().and_then(|upserts| upserts.truncations.property()));
        commit.updates.push(Update::SetProperties { updates: properties });
        if let Some(spec) = spec {
            set_default_spec(&mut commit, table, &spec);
        } else if let Some(id) = self.pending.unpartitioned_spec_id() {
            // If the setting cannot express the spec, another program chose it, so it remains the
            // default.
            let known = BoundSpec::all_supported(table, current);
            if known.iter().any(|spec| spec.id == table.default_spec_id()) {
                set_default_spec(&mut commit, table, &BoundSpec { id, field: None });
            }
        }
        if is_changed {
            commit.requirements.extend([
                Requirement::CurrentSchema { current_schema_id: table.current_schema_id },
                Requirement::LastFieldId { last_assigned_field_id: table.last_column_id },
            ]);
            let add = Update::AddSchema { schema, last_column_id: Some(columns.last_id) };
            commit.updates.splice(..0, [add, Update::SetCurrentSchema { schema_id: -1 }]);
        }
        Ok(commit)
    }

    fn on_commit(&mut self, table: &TableMetadata) -> Result<(), Error> {
        self.rows.columns.replace(table.check_writable()?.0.fields.clone(), table.last_column_id);
        if let Some(upserts) = &mut self.upserts {
            upserts.keys.on_commit(&self.pending.files());
            upserts.unchanged.clear();
            upserts.truncations.on_commit();
        }
        self.pending.on_commit(Specs::from_table(table));
        self.memory.resize(0);
        self.base = BaseState::from_table(table);
        self.has_pending = false;
        self.is_committing = false;
        Ok(())
    }
}

/// Prepends the updates that make `spec` the table's default, adding the spec if it is new.
fn set_default_spec(commit: &mut Commit, table: &TableMetadata, spec: &BoundSpec) {
    let default_spec_id = table.default_spec_id();
    if spec.id == default_spec_id {
        return;
    }
    commit.requirements.push(Requirement::DefaultSpec { default_spec_id });
    commit.updates.insert(0, Update::SetDefaultSpec { spec_id: spec.id });
    if !table.partition_specs.iter().any(|known| i64::from(known.spec_id) == spec.id) {
        let last_assigned_partition_id = table.last_partition_id();
        commit.requirements.push(Requirement::LastPartitionId { last_assigned_partition_id });
        commit.updates.insert(0, Update::AddSpec { spec: spec.to_metadata() });
    }
}
