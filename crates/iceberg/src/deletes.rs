//! Position deletes, which identify rows by data file and position. They are the only kind of
//! delete that all readers support.

use std::collections::BTreeMap;

use ottla_file_formats::parquet::Value;

use crate::data_file::{self, OpenFile};
use crate::error::Error;
use crate::files::{FileIo, NameGenerator};
use crate::manifest::{DATA, DataFile, POSITION_DELETES};
use crate::metadata::{Field, Primitive};
use crate::partitioning::Partition;
use crate::snapshot::LiveFile;

/// Deleted rows, keyed by data file location.
#[derive(Debug, Default)]
pub struct PositionDeletes(BTreeMap<String, FileDeletes>);

#[derive(Debug)]
struct FileDeletes {
    /// The partition of the data file.
    partition: Partition,
    /// In ascending order.
    positions: Vec<i64>,
}

fn fields() -> [Field; 2] {
    let field = |id, name, kind| Field { id, required: true, ..Field::optional(name, kind) };
    [
        field(2_147_483_546, "file_path", Primitive::String),
        field(2_147_483_545, "pos", Primitive::Long),
    ]
}

impl PositionDeletes {
    /// Reads the position delete files among `live`.
    pub async fn read(files: &dyn FileIo, live: &[LiveFile]) -> Result<Self, Error> {
        let mut deletes = BTreeMap::<String, Vec<i64>>::new();
        for LiveFile { file, .. } in
            live.iter().filter(|live| live.file.content == POSITION_DELETES)
        {
            let bytes = files.read(&file.location).await?;
            data_file::read(&file.location, bytes, &fields(), |row| {
                let Ok([Value::String(location), Value::Long(position)]) = <[_; 2]>::try_from(row)
                else {
                    return Err(Error::invalid(&file.location, "a delete has no position"));
                };
                deletes.entry(location).or_default().push(position);
                Ok(())
            })?;
        }
        // Keep only deletes for live files. Other programs leave stale deletes behind after
        // compacting files.
        let mut kept = Self::default();
        for LiveFile { file, .. } in live.iter().filter(|live| live.file.content == DATA) {
            let mut positions = deletes.remove(&file.location).unwrap_or_default();
            positions.sort_unstable();
            positions.dedup();
            kept.add(file, positions.into_iter());
        }
        Ok(kept)
    }

    /// Sets the deleted positions of a file. They must be in ascending order.
    pub fn add(&mut self, file: &DataFile, positions: impl Iterator<Item = i64>) {
        let positions: Vec<_> = positions.collect();
        if !positions.is_empty() {
            let deleted = FileDeletes { partition: file.partition.clone(), positions };
            self.0.insert(file.location.clone(), deleted);
        }
    }

    pub fn remove(&mut self, location: &str) {
        self.0.remove(location);
    }

    /// Keeps only the deletes in the selected partitions.
    pub fn retain(&mut self, is_kept: impl Fn(&Partition) -> bool) {
        self.0.retain(|_, deleted| is_kept(&deleted.partition));
    }

    pub fn positions(&self, location: &str) -> &[i64] {
        self.0.get(location).map(|deleted| deleted.positions.as_slice()).unwrap_or_default()
    }

    pub fn count(&self) -> usize {
        self.0.values().map(|deleted| deleted.positions.len()).sum()
    }

    /// Writes one file for each partition that has deleted rows.
    pub async fn write(
        &self,
        files: &dyn FileIo,
        names: &mut NameGenerator,
    ) -> Result<Vec<DataFile>, Error> {
        let mut by_partition = BTreeMap::<&Partition, Vec<(&String, &[i64])>>::new();
        for (location, deleted) in &self.0 {
            let file_deletes = (location, deleted.positions.as_slice());
            by_partition.entry(&deleted.partition).or_default().push(file_deletes);
        }
        let mut written = Vec::new();
        for (partition, deletes) in by_partition {
            let location = names.location("data", "-deletes.parquet");
            let mut open = OpenFile::new(location, &fields(), partition.clone())?;
            for (location, positions) in &deletes {
                for position in *positions {
                    open.push(&[Value::String((*location).clone()), Value::Long(*position)])?;
                }
            }
            let Some(mut file) = open.write(files).await? else { continue };
            // Readers use these bounds to match deletes to a data file, so they are not truncated.
            let [path, _] = fields().map(|field| i64::from(field.id));
            let bound = |(location, _): &(&String, &[i64])| (path, location.as_bytes().to_vec());
            file.lower_bounds.extend(deletes.first().map(bound));
            file.upper_bounds.extend(deletes.last().map(bound));
            written.push(DataFile { content: POSITION_DELETES, ..file });
        }
        Ok(written)
    }
}
