//! The next snapshot of a table: the manifests of the current one, changed and written, and the commit that makes it current.

use crate::error::Error;
use crate::files::{Files, Names};
use crate::manifest::{self, DATA, DataFile, Entry, Manifest, POSITION_DELETES, Status};
use crate::metadata::{
    Commit, MAIN, Other, Properties, Reference, Requirement, Schema, Snapshot, TableMetadata,
    Update,
};
use crate::progress::Progress;

/// A snapshot that is being made.
pub struct Draft<'a> {
    files: &'a dyn Files,
    table: &'a TableMetadata,
    schema: &'a Schema,
    /// The partition spec without fields. Manifests of others are never written again.
    pub spec_id: i64,
    names: &'a mut Names,
    snapshot_id: i64,
    sequence_number: i64,
    pub manifests: Vec<Manifest>,
}

/// A file of the current snapshot.
pub struct Live {
    pub file: DataFile,
    pub sequence_number: i64,
    /// Location of its manifest.
    pub manifest: String,
    pub is_partitioned: bool,
}

impl<'a> Draft<'a> {
    /// Begins with the manifests of the current snapshot. `schema` is the table's after the commit.
    pub async fn begin(
        files: &'a dyn Files,
        table: &'a TableMetadata,
        schema: &'a Schema,
        names: &'a mut Names,
    ) -> Result<Self, Error> {
        let spec_id = table.writable()?.1.into();
        let mut manifests = match table.current_snapshot() {
            Some(current) => manifest::read_list(files, current).await?,
            None => Vec::new(),
        };
        manifests.retain(|manifest| manifest.live_files() > 0);
        let (snapshot_id, sequence_number) =
            (names.snapshot_id(), table.last_sequence_number.saturating_add(1));
        Ok(Self { files, table, schema, spec_id, names, snapshot_id, sequence_number, manifests })
    }

    /// All files, without their statistics.
    pub async fn live(&self) -> Result<Vec<Live>, Error> {
        let mut live = Vec::new();
        for manifest in &self.manifests {
            for entry in manifest::read_entries(self.files, manifest).await? {
                let DataFile { content, location, format, rows, bytes, .. } = entry.file;
                live.push(Live {
                    file: DataFile {
                        content,
                        location,
                        format,
                        rows,
                        bytes,
                        ..DataFile::default()
                    },
                    sequence_number: entry.sequence_number,
                    manifest: manifest.location.clone(),
                    is_partitioned: manifest.spec_id != self.spec_id,
                });
            }
        }
        Ok(live)
    }

    pub fn names(&mut self) -> &mut Names {
        self.names
    }

    /// Adds files of one content.
    pub async fn add(&mut self, files: &[DataFile]) -> Result<(), Error> {
        let entries = files.iter().map(|file| Entry {
            status: Status::Added,
            snapshot_id: self.snapshot_id,
            sequence_number: self.sequence_number,
            file_sequence_number: self.sequence_number,
            file: file.clone(),
        });
        let entries: Vec<_> = entries.collect();
        self.write_manifest(&entries).await
    }

    /// Removes files of one content.
    pub async fn remove(&mut self, files: &[&Live]) -> Result<(), Error> {
        let manifests: Vec<_> = files.iter().map(|live| live.manifest.clone()).collect();
        self.rewrite(&manifests, files).await
    }

    /// Writes the manifests at these locations, which have one content, as one.
    pub async fn rewrite(&mut self, locations: &[String], removed: &[&Live]) -> Result<(), Error> {
        let is_chosen = |manifest: &mut Manifest| locations.contains(&manifest.location);
        let chosen: Vec<_> = self.manifests.extract_if(.., is_chosen).collect();
        let mut entries = Vec::new();
        for manifest in &chosen {
            assert_eq!(manifest.spec_id, self.spec_id, "values of partitions would be lost");
            entries.extend(manifest::read_entries(self.files, manifest).await?);
        }
        for entry in &mut entries {
            entry.status = Status::Existing;
            if removed.iter().any(|live| live.file.location == entry.file.location) {
                (entry.status, entry.snapshot_id) = (Status::Deleted, self.snapshot_id);
            }
        }
        self.write_manifest(&entries).await
    }

    async fn write_manifest(&mut self, entries: &[Entry]) -> Result<(), Error> {
        let Some(first) = entries.first() else { return Ok(()) };
        let with = |status| entries.iter().filter(move |entry| entry.status == status);
        let live = with(Status::Added).chain(with(Status::Existing));
        let oldest = live.map(|entry| entry.sequence_number).min();
        let statuses = [Status::Added, Status::Existing, Status::Deleted];
        let mut manifest = Manifest {
            location: self.names.location("metadata", "-manifest.avro"),
            spec_id: self.spec_id,
            content: if first.file.content == DATA { DATA } else { POSITION_DELETES },
            sequence_number: self.sequence_number,
            min_sequence_number: oldest.unwrap_or(self.sequence_number),
            snapshot_id: self.snapshot_id,
            files: statuses.map(|status| with(status).count() as i64),
            rows: statuses.map(|status| with(status).map(|entry| entry.file.rows).sum()),
            ..Manifest::default()
        };
        let bytes = manifest::manifest_bytes(&manifest, self.schema, entries);
        manifest.bytes = bytes.len() as i64;
        self.files.write(&manifest.location, bytes.into()).await?;
        self.manifests.insert(0, manifest);
        Ok(())
    }

    /// Writes the list of manifests. The commit fails if the table has another snapshot by then.
    pub async fn finish(
        self,
        operation: &str,
        progress: Option<&Progress>,
        now_ms: i64,
    ) -> Result<Commit, Error> {
        let mut summary = self.counts();
        summary.insert("operation".to_owned(), operation.to_owned());
        summary.extend(progress.map(Progress::properties).unwrap_or_default());
        let (table, snapshot_id) = (self.table, self.snapshot_id);
        let parent_snapshot_id = table.current_snapshot().map(|parent| parent.snapshot_id);
        let snapshot = Snapshot {
            snapshot_id,
            parent_snapshot_id,
            sequence_number: self.sequence_number,
            timestamp_ms: now_ms.max(table.last_updated_ms),
            manifest_list: self.names.location("metadata", "-snapshot.avro"),
            summary,
            schema_id: Some(self.schema.schema_id),
            other: Other::new(),
        };
        let list = manifest::list_bytes(&snapshot, &self.manifests);
        self.files.write(&snapshot.manifest_list, list.into()).await?;
        // The branch keeps its own rules of retention.
        let other = table.refs.get(MAIN).map(|main| main.other.clone()).unwrap_or_default();
        let reference = Reference { snapshot_id, kind: "branch".to_owned(), other };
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

    /// The figures of a summary, by which engines plan and people see what has happened.
    fn counts(&self) -> Properties {
        let sum = |content: i64, is_change: bool, count: fn(&Manifest) -> i64| {
            let counts = |manifest: &&Manifest| {
                manifest.content == content
                    && (!is_change || manifest.snapshot_id == self.snapshot_id)
            };
            self.manifests.iter().filter(counts).map(count).fold(0, i64::saturating_add)
        };
        let counts = [
            ("added-data-files", sum(DATA, true, |manifest| manifest.files[0])),
            ("added-records", sum(DATA, true, |manifest| manifest.rows[0])),
            ("deleted-data-files", sum(DATA, true, |manifest| manifest.files[2])),
            ("deleted-records", sum(DATA, true, |manifest| manifest.rows[2])),
            ("added-delete-files", sum(POSITION_DELETES, true, |manifest| manifest.files[0])),
            ("removed-delete-files", sum(POSITION_DELETES, true, |manifest| manifest.files[2])),
            ("total-data-files", sum(DATA, false, Manifest::live_files)),
            ("total-records", sum(DATA, false, Manifest::live_rows)),
            ("total-delete-files", sum(POSITION_DELETES, false, Manifest::live_files)),
        ];
        let told =
            counts.into_iter().filter(|(name, count)| *count > 0 || name.starts_with("total"));
        told.map(|(name, count)| (name.to_owned(), count.to_string())).collect()
    }
}
