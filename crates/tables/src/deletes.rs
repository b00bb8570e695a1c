//! Rows that are deleted by their position in a data file: the one kind of deletes that all readers apply.

use std::collections::BTreeMap;

use ottla_data_files::parquet::Value;

use crate::data_file::{self, OpenFile};
use crate::error::Error;
use crate::files::{Files, Names};
use crate::manifest::{DATA, DataFile, POSITION_DELETES};
use crate::metadata::{Field, Primitive};
use crate::snapshot::Live;

/// Positions in ascending order, by the location of their data file.
#[derive(Debug, Default)]
pub struct Deletes(BTreeMap<String, Vec<i64>>);

fn fields() -> [Field; 2] {
    let field = |id, name, kind| Field { id, required: true, ..Field::optional(name, kind) };
    [
        field(2_147_483_546, "file_path", Primitive::String),
        field(2_147_483_545, "pos", Primitive::Long),
    ]
}

impl Deletes {
    /// Reads those of the files that have position deletes.
    pub async fn read(files: &dyn Files, live: &[Live]) -> Result<Self, Error> {
        let mut deletes = BTreeMap::<String, Vec<i64>>::new();
        for Live { file, .. } in live.iter().filter(|live| live.file.content == POSITION_DELETES) {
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
        // Other programs leave the deletes of the files that they have merged.
        let data = live.iter().filter(|live| live.file.content == DATA);
        let kept = data.filter_map(|live| deletes.remove_entry(&live.file.location));
        let mut deletes: BTreeMap<_, _> = kept.collect();
        for positions in deletes.values_mut() {
            positions.sort_unstable();
            positions.dedup();
        }
        Ok(Self(deletes))
    }

    /// Sets the positions of a file, which are in ascending order.
    pub fn add(&mut self, file: &DataFile, positions: impl Iterator<Item = i64>) {
        let positions: Vec<_> = positions.collect();
        if !positions.is_empty() {
            self.0.insert(file.location.clone(), positions);
        }
    }

    pub fn remove(&mut self, location: &str) {
        self.0.remove(location);
    }

    pub fn of(&self, location: &str) -> &[i64] {
        self.0.get(location).map(Vec::as_slice).unwrap_or_default()
    }

    pub fn count(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }

    /// Writes them as one file, unless there are none.
    pub async fn write(
        &self,
        files: &dyn Files,
        names: &mut Names,
    ) -> Result<Option<DataFile>, Error> {
        let mut open = OpenFile::new(names.location("data", "-deletes.parquet"), &fields())?;
        for (location, positions) in &self.0 {
            for position in positions {
                open.push(&[Value::String(location.clone()), Value::Long(*position)])?;
            }
        }
        let Some(mut file) = open.write(files).await? else { return Ok(None) };
        // Readers choose the deletes of a data file by these bounds, so they are not cut short.
        let [path, _] = fields().map(|field| i64::from(field.id));
        let bound = |(location, _): (&String, _)| (path, location.clone().into_bytes());
        file.lower_bounds.extend(self.0.first_key_value().map(bound));
        file.upper_bounds.extend(self.0.last_key_value().map(bound));
        Ok(Some(DataFile { content: POSITION_DELETES, ..file }))
    }
}
