//! Applies a commit to table metadata, as a catalog does.

use super::{
    Commit, DEFAULT_SPEC_ID, LAST_PARTITION_ID, MAIN, METADATA_LOG_MAX, MetadataLogEntry,
    PartitionSpec, Requirement, Schema, Snapshot, SnapshotLogEntry, SnapshotRef, TableMetadata,
    Update,
};

/// The next version of a table.
#[derive(Clone, Debug)]
pub struct AppliedCommit {
    pub table: TableMetadata,
    /// Metadata files that were dropped from the metadata log. Delete them once this version is
    /// committed.
    pub unused: Vec<String>,
}

/// The reason a commit was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// The commit was based on a different version of the table: 409, `CommitFailedException`.
    #[error("Requirement failed: {0}")]
    Conflict(String),
    /// 400, `BadRequestException`.
    #[error("{0}")]
    Invalid(String),
}

impl TableMetadata {
    /// Applies a commit to this version, whose file is at `metadata_location`.
    ///
    /// # Errors
    /// Fails if a requirement is not met or an update is invalid.
    pub fn apply(
        &self,
        commit: &Commit,
        metadata_location: &str,
        now_ms: i64,
    ) -> Result<AppliedCommit, CommitError> {
        commit.requirements.iter().try_for_each(|requirement| self.check(requirement))?;
        let mut table = self.clone();
        // Readers reject logs whose timestamps decrease, which clock skew between nodes could
        // cause.
        table.last_updated_ms = now_ms.max(self.last_updated_ms);
        let mut added_schema = None;
        for update in &commit.updates {
            table.update(update, &mut added_schema)?;
        }
        table.metadata_log.push(MetadataLogEntry {
            metadata_file: metadata_location.to_owned(),
            timestamp_ms: self.last_updated_ms,
        });
        let kept = table.property(METADATA_LOG_MAX.0).unwrap_or(METADATA_LOG_MAX.1).max(1);
        let excess = table.metadata_log.len().saturating_sub(kept);
        let unused = table.metadata_log.drain(..excess).map(|entry| entry.metadata_file).collect();
        Ok(AppliedCommit { table, unused })
    }

    fn check(&self, requirement: &Requirement) -> Result<(), CommitError> {
        let (is_met, subject) = match requirement {
            Requirement::TableUuid { uuid } => {
                (uuid.eq_ignore_ascii_case(&self.table_uuid), "the table's UUID")
            }
            Requirement::Reference { name, snapshot_id } => {
                let found = self.refs.get(name).map(|reference| reference.snapshot_id);
                (found == *snapshot_id, name.as_str())
            }
            Requirement::LastFieldId { last_assigned_field_id } => {
                (*last_assigned_field_id == self.last_column_id, "the last field id")
            }
            Requirement::CurrentSchema { current_schema_id } => {
                (*current_schema_id == self.current_schema_id, "the current schema")
            }
            Requirement::LastPartitionId { last_assigned_partition_id } => {
                (*last_assigned_partition_id == self.last_partition_id(), "the last partition id")
            }
            Requirement::DefaultSpec { default_spec_id } => {
                (*default_spec_id == self.default_spec_id(), "the default partition spec")
            }
        };
        if is_met { Ok(()) } else { Err(CommitError::Conflict(format!("{subject} has changed"))) }
    }

    fn update(
        &mut self,
        update: &Update,
        added_schema: &mut Option<i32>,
    ) -> Result<(), CommitError> {
        match update {
            Update::AddSchema { schema, last_column_id } => {
                let highest = schema.highest_field_id().max(last_column_id.unwrap_or_default());
                self.last_column_id = self.last_column_id.max(highest);
                let schema_id = self.next_schema_id();
                self.schemas.push(Schema { schema_id, ..schema.clone() });
                *added_schema = Some(schema_id);
            }
            Update::SetCurrentSchema { schema_id } => {
                self.current_schema_id =
                    added_schema.filter(|_| *schema_id == -1).unwrap_or(*schema_id);
                if self.current_schema().is_none() {
                    return Err(CommitError::Invalid(format!("there is no schema {schema_id}")));
                }
            }
            Update::AddSpec { spec } => self.add_spec(spec)?,
            Update::SetDefaultSpec { spec_id } => {
                if !self.partition_specs.iter().any(|spec| i64::from(spec.spec_id) == *spec_id) {
                    return Err(CommitError::Invalid(format!(
                        "there is no partition spec {spec_id}"
                    )));
                }
                self.other.insert(DEFAULT_SPEC_ID.to_owned(), (*spec_id).into());
            }
            Update::AddSnapshot { snapshot } => self.add_snapshot(snapshot)?,
            Update::SetSnapshotRef { ref_name, reference } => self.set_ref(ref_name, reference)?,
            Update::RemoveSnapshotRef { ref_name } => {
                self.refs.remove(ref_name);
            }
            Update::RemoveSnapshots { snapshot_ids } => self.remove_snapshots(snapshot_ids),
            Update::SetProperties { updates } => self.properties.extend(updates.clone()),
            Update::RemoveProperties { removals } => {
                self.properties.retain(|name, _| !removals.contains(name));
            }
        }
        self.current_snapshot_id = self.refs.get(MAIN).map(|main| main.snapshot_id);
        Ok(())
    }

    pub(crate) fn next_schema_id(&self) -> i32 {
        self.schemas.iter().map(|schema| schema.schema_id.saturating_add(1)).max().unwrap_or(0)
    }

    fn add_spec(&mut self, spec: &PartitionSpec) -> Result<(), CommitError> {
        let id = spec.spec_id;
        if self.partition_specs.iter().any(|known| known.spec_id == id) {
            return Err(CommitError::Invalid(format!("there is a partition spec {id} already")));
        }
        let field_ids = spec.fields.iter().filter_map(|field| field["field-id"].as_i64());
        let highest = field_ids.fold(self.last_partition_id().into(), i64::max);
        self.other.insert(LAST_PARTITION_ID.to_owned(), highest.into());
        self.partition_specs.push(spec.clone());
        Ok(())
    }

    fn add_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), CommitError> {
        let id = snapshot.snapshot_id;
        if self.snapshot(id).is_some() {
            return Err(CommitError::Invalid(format!("there is a snapshot {id} already")));
        }
        if snapshot.sequence_number <= self.last_sequence_number {
            return Err(CommitError::Conflict("the last sequence number has changed".to_owned()));
        }
        self.last_sequence_number = snapshot.sequence_number;
        self.last_updated_ms = self.last_updated_ms.max(snapshot.timestamp_ms);
        self.snapshots.push(snapshot.clone());
        Ok(())
    }

    fn set_ref(&mut self, name: &str, reference: &SnapshotRef) -> Result<(), CommitError> {
        let snapshot_id = reference.snapshot_id;
        if self.snapshot(snapshot_id).is_none() {
            return Err(CommitError::Invalid(format!("there is no snapshot {snapshot_id}")));
        }
        if name == MAIN && self.current_snapshot_id != Some(snapshot_id) {
            let timestamp_ms = self.last_updated_ms;
            self.snapshot_log.push(SnapshotLogEntry { snapshot_id, timestamp_ms });
        }
        self.refs.insert(name.to_owned(), reference.clone());
        Ok(())
    }

    fn remove_snapshots(&mut self, ids: &[i64]) {
        self.snapshots.retain(|snapshot| !ids.contains(&snapshot.snapshot_id));
        self.refs.retain(|_, reference| !ids.contains(&reference.snapshot_id));
        // With a gap in the log, a query for a time in that gap would get an older snapshot.
        let last = self.snapshot_log.iter().rposition(|entry| ids.contains(&entry.snapshot_id));
        self.snapshot_log.drain(..last.map_or(0, |last| last + 1));
    }
}
