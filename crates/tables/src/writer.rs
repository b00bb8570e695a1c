//! Records to data files and commits, exactly once.
//!
//! ```text
//! writer = Writer::open(files, &table, source, random)        read each partition from writer.next_offset(partition)
//! for each record:
//!     if let Some(id) = writer.missing_schema(&record) { writer.learn(id, from the registry) }
//!     writer.append(&record).await?
//! when the interval is over, or writer.is_full():
//!     while let Some(commit) = writer.commit(&table, now).await? {
//!         table = the catalog's answer to the commit; after a refusal or no answer, the table loaded again
//!     }
//!     now and then: upkeep, whose commits the writer follows by itself
//! after any error: drop the writer, load the table, begin again
//! ```
//!
//! # Layout
//! - `keys`: the rows that upserts replace

mod keys;

use std::sync::Arc;

use ottla_data_files::parquet::Value;
use ottla_registry::framing::SchemaId;
use ottla_registry::schema::ParsedSchema;

use self::keys::Keys;
use crate::columns::{Columns, Outcome, Rows};
use crate::data_file::{OWN_SUFFIX, OpenFile};
use crate::error::Error;
use crate::files::{Files, Names};
use crate::manifest::DataFile;
use crate::metadata::{Commit, Requirement, Schema, TableMetadata, Update};
use crate::progress::Progress;
use crate::record::{Mode, Record, Source, WriteMode};
use crate::snapshot::Draft;

/// Size at which a data file leaves the memory. Upkeep makes larger ones, one table at a time.
const FILE_BYTES_MAX: usize = 32 << 20;

/// Data files, and changes of keys, that make a commit due.
const PENDING_FILES_MAX: usize = 32;
const PENDING_CHANGES_MAX: usize = 1_000_000;

/// Writes one topic into one table.
pub struct Writer {
    files: Arc<dyn Files>,
    names: Names,
    rows: Rows,
    /// Unless records are only appended.
    keys: Option<Keys>,
    base: Base,
    /// With the pending records.
    progress: Progress,
    has_pending: bool,
    /// A commit of the pending records has been given out.
    is_committing: bool,
    /// With the version of its columns.
    open: Option<(u64, OpenFile)>,
    /// Written, and not committed.
    pending: Vec<DataFile>,
    bad_records: (u64, Option<String>),
}

/// The state of the table that pending records build on. Snapshots of upkeep and of other programs do not change it.
#[derive(Debug, PartialEq, Eq)]
struct Base {
    uuid: String,
    progress: Option<Progress>,
    schema_id: i32,
    last_column_id: i32,
}

impl Base {
    fn of(table: &TableMetadata) -> Self {
        Self {
            uuid: table.table_uuid.clone(),
            progress: Progress::of(table),
            schema_id: table.current_schema_id,
            last_column_id: table.last_column_id,
        }
    }
}

impl Writer {
    /// A writer that goes on where the table ends. `seed` is random, and never used again. If the table is of an earlier topic
    /// of that name ([`Progress::topic_id`]), its rows stay and all partitions are read from their beginning.
    ///
    /// # Errors
    /// The table is of another format, or the modes do not go together.
    pub fn open(
        files: Arc<dyn Files>,
        table: &TableMetadata,
        source: Source,
        seed: u128,
    ) -> Result<Self, Error> {
        if (source.mode, source.write_mode) == (Mode::Raw, WriteMode::Debezium) {
            let reason = "ottla.iceberg.write.mode=debezium needs ottla.iceberg.mode=schema";
            return Err(Error::Unsupported(reason.to_owned()));
        }
        let columns = Columns::new(table.writable()?.0.fields.clone(), table.last_column_id);
        let base = Base::of(table);
        let progress = base.progress.clone().filter(|found| found.topic_id == source.topic_id);
        Ok(Self {
            files,
            names: Names::new(&table.location, seed),
            rows: Rows::new(columns, &source),
            keys: (source.write_mode != WriteMode::Append).then(Keys::default),
            base,
            progress: Progress { topic_id: source.topic_id, ..progress.unwrap_or_default() },
            has_pending: false,
            is_committing: false,
            open: None,
            pending: Vec::new(),
            bad_records: (0, None),
        })
    }

    /// The offset to read next; `None` for the partition's beginning.
    #[must_use]
    pub fn next_offset(&self, partition: i32) -> Option<i64> {
        self.progress.next_offsets.get(&partition).copied()
    }

    /// Takes records from this offset on again, after a partition has lost its end. The rows of the lost records stay.
    pub fn rewind(&mut self, partition: i32, offset: i64) {
        self.progress.next_offsets.insert(partition, offset);
    }

    /// The schema that has to be [learned](Self::learn) before this record is appended.
    #[must_use]
    pub fn missing_schema(&self, record: &Record<'_>) -> Option<SchemaId> {
        self.rows.missing_schema(record)
    }

    /// Takes a schema, or the reason why the registry does not have it: records that name it are then kept as bad ones. An
    /// outage of the registry is no such reason; the caller waits.
    pub fn learn(&mut self, id: SchemaId, schema: Result<ParsedSchema, String>) {
        self.rows.learn(id, schema);
    }

    /// Adds a record, unless its offset is below the next one. Writes a data file when one is full, or columns change. A writer
    /// is dropped if this or [`commit`](Self::commit) is cancelled.
    ///
    /// # Errors
    /// A file cannot be written.
    ///
    /// # Panics
    /// Between a `commit` that gave `Some` and the one that gives `None`.
    pub async fn append(&mut self, record: &Record<'_>) -> Result<(), Error> {
        assert!(!self.is_committing, "the commit under way would claim this record");
        if self.next_offset(record.partition).is_some_and(|next| record.offset < next) {
            return Ok(());
        }
        match self.rows.outcome(record) {
            Outcome::Row(row) => self.push(&row, record.key).await?,
            Outcome::Bad(row, reason) => {
                self.bad_records = (self.bad_records.0 + 1, Some(reason));
                self.push(&row, record.key).await?;
            }
            Outcome::Deletion => self.keys.iter_mut().for_each(|keys| keys.delete(record.key)),
        }
        self.progress.next_offsets.insert(record.partition, record.offset.saturating_add(1));
        self.has_pending = true;
        Ok(())
    }

    /// True if records were appended since the last commit.
    #[must_use]
    pub fn has_pending(&self) -> bool {
        self.has_pending
    }

    /// True if it is time to commit whatever the interval says, so that memory stays bounded.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.pending.len() >= PENDING_FILES_MAX
            || self.keys.as_ref().is_some_and(|keys| keys.changes() >= PENDING_CHANGES_MAX)
    }

    /// Number of records that this writer has kept as bad ones, and the reason of the last.
    #[must_use]
    pub fn bad_records(&self) -> (u64, Option<&str>) {
        (self.bad_records.0, self.bad_records.1.as_deref())
    }

    /// Writes the files of a commit that adds the pending records to `table`, which is the newest that the caller knows. `None`
    /// if there are none, or if `table` has them: only that ends a commit, whatever the catalog has answered.
    ///
    /// # Errors
    /// A file cannot be read or written, or another writer has changed the table.
    pub async fn commit(
        &mut self,
        table: &TableMetadata,
        now_ms: i64,
    ) -> Result<Option<Commit>, Error> {
        if !self.has_pending {
            return Ok(None);
        }
        let found = Base::of(table);
        if self.is_committing && found.progress.as_ref() == Some(&self.progress) {
            self.committed(table)?;
            return Ok(None);
        }
        if found.progress != self.base.progress || found.uuid != self.base.uuid {
            return Err(Error::Overtaken("it has other offsets"));
        }
        if found != self.base {
            return Err(Error::Overtaken("it has other columns"));
        }
        if !self.is_committing {
            self.close_file().await?;
            (self.is_committing, self.progress.batch) = (true, self.names.unique());
        }
        self.plan(table, now_ms).await.map(Some)
    }

    async fn push(&mut self, row: &[Value], key: Option<&[u8]>) -> Result<(), Error> {
        let version = self.rows.columns.version;
        let is_done =
            |(own, open): &(u64, OpenFile)| *own != version || open.bytes() >= FILE_BYTES_MAX;
        if self.open.as_ref().is_some_and(is_done) {
            self.close_file().await?;
        }
        let (_, open) = match &mut self.open {
            Some(open) => open,
            closed => {
                let location = self.names.location("data", OWN_SUFFIX);
                closed.insert((version, OpenFile::new(location, &self.rows.columns.fields)?))
            }
        };
        self.keys.iter_mut().for_each(|keys| keys.put(key));
        open.push(row)
    }

    async fn close_file(&mut self) -> Result<(), Error> {
        if let Some((_, open)) = self.open.take() {
            self.pending.extend(open.write(&*self.files).await?);
        }
        Ok(())
    }

    async fn plan(&mut self, table: &TableMetadata, now_ms: i64) -> Result<Commit, Error> {
        let (files, columns, current) = (&*self.files, &self.rows.columns, table.writable()?.0);
        let is_changed = columns.fields != current.fields;
        let schema_id = if is_changed { table.next_schema_id() } else { current.schema_id };
        let schema =
            Schema { schema_id, fields: columns.fields.clone(), other: current.other.clone() };
        let mut draft = Draft::begin(files, table, &schema, &mut self.names).await?;
        let mut deletes = None;
        if let Some(keys) = &mut self.keys {
            let live = draft.live().await?;
            let replaced = keys.replaced(files, &schema.fields, &live, &self.pending).await?;
            deletes = replaced.write(files, draft.names()).await?;
        }
        draft.add(&self.pending).await?;
        draft.add(deletes.as_slice()).await?;
        let operation = match (&deletes, self.pending.is_empty()) {
            (None, _) => "append",
            (Some(_), true) => "delete",
            (Some(_), false) => "overwrite",
        };
        let mut commit = draft.finish(operation, Some(&self.progress), now_ms).await?;
        commit.updates.push(Update::SetProperties { updates: self.progress.properties() });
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

    fn committed(&mut self, table: &TableMetadata) -> Result<(), Error> {
        self.rows.columns.replace(table.writable()?.0.fields.clone(), table.last_column_id);
        self.rows.forget_missing();
        let pending = std::mem::take(&mut self.pending);
        self.keys.iter_mut().for_each(|keys| keys.committed(&pending));
        (self.base, self.has_pending, self.is_committing) = (Base::of(table), false, false);
        Ok(())
    }
}
