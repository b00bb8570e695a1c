//! Builds a table's next snapshot: starts from the current manifests, writes the changed manifests,
//! and produces the commit that makes the snapshot current.

mod summary;

use std::collections::{BTreeMap, HashSet};

use ottla_iceberg_progress::Progress;

use self::summary::Totals;
use crate::error::Error;
use crate::files::{FileIo, NameGenerator};
use crate::manifest::{
    self, DATA, DataFile, EntryStatus, Manifest, ManifestEntry, POSITION_DELETES, PartitionSummary,
};
use crate::metadata::{
    Commit, ExtraFields, MAIN, Requirement, Schema, Snapshot, SnapshotRef, TableMetadata, Update,
};
use crate::partitioning::{BoundSpec, PartitionField, PartitionValue};
use crate::progress;

/// A snapshot under construction.
pub struct SnapshotBuilder<'a> {
    files: &'a dyn FileIo,
    table: &'a TableMetadata,
    schema: &'a Schema,
    /// The supported partition specs. Manifests of other specs are never rewritten.
    pub specs: Vec<BoundSpec>,
    names: &'a mut NameGenerator,
    snapshot_id: i64,
    sequence_number: i64,
    pub manifests: Vec<Manifest>,
    /// The totals of the added files minus those of the removed files.
    delta: Totals,
}

/// A file in the current snapshot.
#[derive(Clone)]
pub struct LiveFile {
    pub file: DataFile,
    pub sequence_number: i64,
    /// Location of its manifest.
    pub manifest: String,
    /// True if another program wrote the file with an unsupported partition spec.
    pub is_foreign: bool,
}

impl<'a> SnapshotBuilder<'a> {
    /// Starts from the manifests of the current snapshot. `schema` is the table's schema after the
    /// commit.
    pub async fn begin(
        files: &'a dyn FileIo,
        table: &'a TableMetadata,
        schema: &'a Schema,
        names: &'a mut NameGenerator,
    ) -> Result<Self, Error> {
        let specs = BoundSpec::all_supported(table, schema);
        let mut manifests = match table.current_snapshot() {
            Some(current) => manifest::read_list(files, current).await?,
            None => Vec::new(),
        };
        manifests.retain(|manifest| manifest.live_files() > 0);
        let snapshot_id = names.snapshot_id();
        Ok(Self {
            files,
            table,
            schema,
            specs,
            names,
            snapshot_id,
            sequence_number: table.last_sequence_number.saturating_add(1),
            manifests,
            delta: Totals::default(),
        })
    }

    pub fn spec(&self, id: i64) -> Option<&BoundSpec> {
        self.specs.iter().find(|spec| spec.id == id)
    }

    /// Returns all live files, without their statistics.
    pub async fn live_files(&self) -> Result<Vec<LiveFile>, Error> {
        let mut live = Vec::new();
        for manifest in &self.manifests {
            for entry in manifest::read_entries(self.files, manifest).await? {
                let DataFile { content, location, format, partition, rows, bytes, .. } = entry.file;
                live.push(LiveFile {
                    file: DataFile {
                        content,
                        location,
                        format,
                        partition,
                        rows,
                        bytes,
                        ..DataFile::default()
                    },
                    sequence_number: entry.sequence_number,
                    manifest: manifest.location.clone(),
                    is_foreign: self.spec(manifest.spec_id).is_none(),
                });
            }
        }
        Ok(live)
    }

    pub fn names(&mut self) -> &mut NameGenerator {
        self.names
    }

    /// Adds files, which must be all data files or all delete files.
    pub async fn add(&mut self, files: &[DataFile]) -> Result<(), Error> {
        files.iter().for_each(|file| self.delta.add(file));
        let entries = files.iter().map(|file| ManifestEntry {
            status: EntryStatus::Added,
            snapshot_id: self.snapshot_id,
            sequence_number: self.sequence_number,
            file_sequence_number: self.sequence_number,
            file: file.clone(),
        });
        let entries: Vec<_> = entries.collect();
        self.write_manifests(entries).await
    }

    /// Removes files, which must be all data files or all delete files.
    pub async fn remove(&mut self, files: &[&LiveFile]) -> Result<(), Error> {
        files.iter().for_each(|live| self.delta.subtract(&live.file));
        let manifests: Vec<_> = files.iter().map(|live| live.manifest.clone()).collect();
        self.rewrite(&manifests, files).await
    }

    /// Merges the manifests at `locations` into one per partition spec, marking `removed` as
    /// deleted. The manifests must have the same content type.
    pub async fn rewrite(
        &mut self,
        locations: &[String],
        removed: &[&LiveFile],
    ) -> Result<(), Error> {
        let is_chosen = |manifest: &mut Manifest| locations.contains(&manifest.location);
        let chosen: Vec<_> = self.manifests.extract_if(.., is_chosen).collect();
        let mut entries = Vec::new();
        for manifest in &chosen {
            entries.extend(manifest::read_entries(self.files, manifest).await?);
        }
        let removed: HashSet<_> = removed.iter().map(|live| &live.file.location).collect();
        for entry in &mut entries {
            entry.status = EntryStatus::Existing;
            if removed.contains(&entry.file.location) {
                entry.status = EntryStatus::Deleted;
                entry.snapshot_id = self.snapshot_id;
            }
        }
        self.write_manifests(entries).await
    }

    async fn write_manifests(&mut self, entries: Vec<ManifestEntry>) -> Result<(), Error> {
        let mut by_spec = BTreeMap::<i64, Vec<ManifestEntry>>::new();
        for entry in entries {
            by_spec.entry(entry.file.partition.spec_id).or_default().push(entry);
        }
        for (id, entries) in by_spec {
            let unknown =
                || Error::Unsupported(format!("its partition spec {id} is not supported"));
            let spec = self.spec(id).ok_or_else(unknown)?.clone();
            self.write_manifest(&spec, &entries).await?;
        }
        Ok(())
    }

    async fn write_manifest(
        &mut self,
        spec: &BoundSpec,
        entries: &[ManifestEntry],
    ) -> Result<(), Error> {
        let Some(first) = entries.first() else { return Ok(()) };
        let with = |status| entries.iter().filter(move |entry| entry.status == status);
        let live = with(EntryStatus::Added).chain(with(EntryStatus::Existing));
        let oldest = live.map(|entry| entry.sequence_number).min();
        let statuses = [EntryStatus::Added, EntryStatus::Existing, EntryStatus::Deleted];
        let mut manifest = Manifest {
            location: self.names.location("metadata", "-manifest.avro"),
            spec_id: spec.id,
            content: if first.file.content == DATA { DATA } else { POSITION_DELETES },
            sequence_number: self.sequence_number,
            min_sequence_number: oldest.unwrap_or(self.sequence_number),
            snapshot_id: self.snapshot_id,
            files: statuses.map(|status| with(status).count() as i64),
            rows: statuses.map(|status| with(status).map(|entry| entry.file.rows).sum()),
            partitions: spec.field.iter().map(|field| partition_summary(field, entries)).collect(),
            ..Manifest::default()
        };
        let bytes = manifest::manifest_bytes(&manifest, self.schema, spec, entries);
        manifest.bytes = bytes.len() as i64;
        self.files.write(&manifest.location, bytes.into()).await?;
        self.manifests.insert(0, manifest);
        Ok(())
    }

    /// Writes the manifest list and returns the commit, which will fail if the current snapshot has
    /// changed in the meantime.
    pub async fn finish(
        self,
        operation: &str,
        progress: Option<&Progress>,
        now_ms: i64,
    ) -> Result<Commit, Error> {
        let mut summary = summary::counts(&self.manifests, self.snapshot_id);
        summary.extend(self.totals().await?.to_summary());
        summary.insert("operation".to_owned(), operation.to_owned());
        summary.extend(progress.map(progress::summary).unwrap_or_default());
        let table = self.table;
        let snapshot_id = self.snapshot_id;
        let parent_snapshot_id = table.current_snapshot().map(|parent| parent.snapshot_id);
        let snapshot = Snapshot {
            snapshot_id,
            parent_snapshot_id,
            sequence_number: self.sequence_number,
            timestamp_ms: now_ms.max(table.last_updated_ms),
            manifest_list: self.names.location("metadata", "-snapshot.avro"),
            summary,
            schema_id: Some(self.schema.schema_id),
            other: ExtraFields::new(),
        };
        let list = manifest::list_bytes(&snapshot, &self.manifests);
        self.files.write(&snapshot.manifest_list, list.into()).await?;
        // Preserve the branch's retention settings.
        let other = table.refs.get(MAIN).map(|main| main.other.clone()).unwrap_or_default();
        let reference = SnapshotRef { snapshot_id, kind: "branch".to_owned(), other };
        Ok(Commit {
            requirements: vec![
                Requirement::TableUuid { uuid: table.table_uuid.clone() },
                Requirement::Reference { name: MAIN.to_owned(), snapshot_id: parent_snapshot_id },
            ],
            updates: vec![
                Update::AddSnapshot { snapshot },
                Update::SetSnapshotRef { ref_name: MAIN.to_owned(), reference },
            ],
        })
    }

    /// Updates the totals of the current snapshot, or recomputes them from all files if that
    /// snapshot has none.
    async fn totals(&self) -> Result<Totals, Error> {
        let parent = self.table.current_snapshot();
        if let Some(totals) = parent.and_then(|parent| Totals::from_summary(&parent.summary)) {
            return Ok(totals.plus(self.delta));
        }
        let mut totals = Totals::default();
        self.live_files().await?.iter().for_each(|live| totals.add(&live.file));
        Ok(totals)
    }
}

/// Returns the range of partition values in a manifest, which lets readers skip it.
fn partition_summary(field: &PartitionField, entries: &[ManifestEntry]) -> PartitionSummary {
    let values = || entries.iter().map(|entry| &entry.file.partition.value);
    let present = || values().filter(|value| **value != PartitionValue::Null);
    PartitionSummary {
        contains_null: values().any(|value| *value == PartitionValue::Null),
        contains_nan: Some(false),
        lower_bound: present().min().and_then(|value| value.to_bound(&field.kind)),
        upper_bound: present().max().and_then(|value| value.to_bound(&field.kind)),
    }
}
