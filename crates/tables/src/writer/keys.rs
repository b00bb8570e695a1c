//! The rows that newer records of their keys replace or delete.
//!
//! The index has the keys of each data file by position. Files never change, so it is right whatever is merged, rolled back or
//! committed twice, and a file that it lacks is read.

use std::collections::{HashMap, HashSet};

use ottla_data_files::parquet::Value;

use crate::columns::KAFKA;
use crate::data_file;
use crate::deletes::Deletes;
use crate::error::Error;
use crate::files::{Files, digest};
use crate::manifest::{DATA, DataFile};
use crate::metadata::{Field, Type};
use crate::snapshot::Live;

/// Rows whose keys are remembered, at 16 bytes each. The files beyond are read again for each commit.
const INDEX_ROWS_MAX: usize = if cfg!(test) { 40 } else { 8_000_000 };

/// Stands for a row without a key, which nothing replaces.
const NO_KEY: u128 = 0;

#[derive(Debug, Default)]
pub struct Keys {
    /// Digests of keys, by the location of their data file.
    index: HashMap<String, Vec<u128>>,
    /// Keys of the rows that wait for a commit, through all of their files.
    pending: Vec<u128>,
    /// Keys that have changed since the last commit, with the place of their row in `pending` unless it is deleted.
    changed: HashMap<u128, Option<usize>>,
}

impl Keys {
    /// Notes the next row.
    pub fn put(&mut self, key: Option<&[u8]>) {
        let digest = key.map(digest);
        self.changed.extend(digest.map(|digest| (digest, Some(self.pending.len()))));
        self.pending.push(digest.unwrap_or(NO_KEY));
    }

    pub fn delete(&mut self, key: Option<&[u8]>) {
        self.changed.extend(key.map(|key| (digest(key), None)));
    }

    /// Number of the changes that wait.
    pub fn changes(&self) -> usize {
        self.pending.len().max(self.changed.len())
    }

    /// The rows to delete from a table's `live` files, and from the `pending` ones that have the rows noted here.
    pub async fn replaced(
        &mut self,
        files: &dyn Files,
        columns: &[Field],
        live: &[Live],
        pending: &[DataFile],
    ) -> Result<Deletes, Error> {
        let locations: HashSet<_> = live.iter().map(|live| &live.file.location).collect();
        self.index.retain(|location, _| locations.contains(location));
        let deleted = Deletes::read(files, live).await?;
        let mut replaced = Deletes::default();
        for Live { file, is_partitioned, .. } in
            live.iter().filter(|live| live.file.content == DATA)
        {
            if *is_partitioned {
                let reason = "upserts need files without partitions, and another program has written some with";
                return Err(Error::Unsupported(reason.to_owned()));
            }
            let keys = match self.index.remove(&file.location) {
                Some(keys) => keys,
                None => read_keys(files, &file.location, columns).await?,
            };
            let deleted = deleted.of(&file.location);
            let changed = (0..).zip(&keys).filter(|(_, key)| self.changed.contains_key(*key));
            let positions = changed.map(|(position, _)| position);
            replaced
                .add(file, positions.filter(|position| deleted.binary_search(position).is_err()));
            self.remember(file, keys);
        }
        let mut rows = self.pending.iter().enumerate();
        for file in pending {
            let is_replaced = |(_, (place, key)): &(i64, (usize, &u128))| {
                self.changed.get(*key).is_some_and(|last| *last != Some(*place))
            };
            let own = (0..file.rows).zip(rows.by_ref());
            replaced.add(file, own.filter(is_replaced).map(|(position, _)| position));
        }
        Ok(replaced)
    }

    /// Takes in that the table has the pending files now.
    pub fn committed(&mut self, pending: &[DataFile]) {
        let mut keys = std::mem::take(&mut self.pending).into_iter();
        for file in pending {
            self.remember(file, keys.by_ref().take(file.rows as usize).collect());
        }
        self.changed = HashMap::new();
    }

    fn remember(&mut self, file: &DataFile, mut keys: Vec<u128>) {
        if self.index.values().map(Vec::len).sum::<usize>() + keys.len() <= INDEX_ROWS_MAX {
            keys.shrink_to_fit();
            self.index.insert(file.location.clone(), keys);
        }
    }
}

async fn read_keys(
    files: &dyn Files,
    location: &str,
    columns: &[Field],
) -> Result<Vec<u128>, Error> {
    let mut kafka = columns.iter().find(|column| column.name == KAFKA).cloned();
    if let Some(Field { kind: Type::Struct { fields }, .. }) = &mut kafka {
        fields.retain(|field| field.name == "key");
    }
    let mut keys = Vec::new();
    data_file::read(location, files.read(location).await?, kafka.as_slice(), |row| {
        keys.push(match row.as_slice() {
            [Value::Struct(kafka)] => match kafka.as_slice() {
                [Value::Bytes(key)] => digest(key),
                _ => NO_KEY,
            },
            _ => NO_KEY,
        });
        Ok(())
    })?;
    Ok(keys)
}
