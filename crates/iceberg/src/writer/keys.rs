//! Finds the rows that are replaced or deleted by newer records with the same key.
//!
//! The index caches the key digests of each data file in row order. Data files are immutable, so
//! the index stays correct across compaction, rollbacks and retried commits. A file that is not in
//! the index is read from object storage.

use std::collections::{HashMap, HashSet};

use ottla_file_formats::parquet::Value;

use super::key_schemas::KeySchemas;
use super::pending::RowPosition;
use crate::columns::KAFKA;
use crate::data_file;
use crate::deletes::PositionDeletes;
use crate::error::Error;
use crate::files::FileIo;
use crate::manifest::{DATA, DataFile};
use crate::memory::{MemoryPool, Reservation};
use crate::metadata::{Field, Type};
use crate::snapshot::LiveFile;

/// Memory per key in the index.
const KEY_BYTES: usize = size_of::<u128>();

/// Memory per pending change, including spare container capacity.
const CHANGE_BYTES: usize = 128;

/// The digest for a row without a key. Such a row is never replaced.
const NO_KEY: u128 = 0;

#[derive(Debug)]
pub struct KeyIndex {
    schemas: KeySchemas,
    /// Key digests by data file location. Files that do not fit in memory are reread for each
    /// commit.
    index: HashMap<String, Vec<u128>>,
    memory: Reservation,
    /// The key digests of each pending file.
    pending: Vec<Vec<u128>>,
    pending_rows: usize,
    /// Keys that have changed since the last commit, with the position of the latest row, or `None`
    /// if the key is deleted.
    changed: HashMap<u128, Option<RowPosition>>,
}

impl KeyIndex {
    pub fn new(memory: &MemoryPool) -> Self {
        Self {
            schemas: KeySchemas::default(),
            index: HashMap::new(),
            memory: memory.reserve(),
            pending: Vec::new(),
            pending_rows: 0,
            changed: HashMap::new(),
        }
    }

    /// Changes how keys are compared, which invalidates all digests.
    pub fn set_schemas(&mut self, schemas: KeySchemas) {
        assert_eq!(self.changes(), 0, "pending changes are identified by their digests");
        self.schemas = schemas;
        self.index.clear();
        self.memory.resize(0);
    }

    pub fn schemas(&self) -> &KeySchemas {
        &self.schemas
    }

    pub fn digest(&self, key: &[u8]) -> u128 {
        self.schemas.digest(key)
    }

    /// Records the key of the next row in a pending file.
    pub fn put(&mut self, key: Option<u128>, position: RowPosition) {
        self.changed.extend(key.map(|key| (key, Some(position))));
        if self.pending.len() <= position.file {
            self.pending.resize_with(position.file + 1, Vec::new);
        }
        self.pending[position.file].push(key.unwrap_or(NO_KEY));
        self.pending_rows += 1;
    }

    pub fn delete(&mut self, key: u128) {
        self.changed.insert(key, None);
    }

    /// Returns the pending change for a key: the position of its row, or `Some(None)` if the key is
    /// deleted.
    pub fn pending_change(&self, key: u128) -> Option<Option<RowPosition>> {
        self.changed.get(&key).copied()
    }

    /// Returns the number of pending changes.
    pub fn changes(&self) -> usize {
        self.pending_rows.max(self.changed.len())
    }

    /// Returns the estimated memory used by the pending changes.
    pub fn pending_bytes(&self) -> usize {
        self.changes() * CHANGE_BYTES
    }

    /// Returns the superseded rows in the table's `live` files and in the `pending` files.
    pub async fn replaced(
        &mut self,
        files: &dyn FileIo,
        columns: &[Field],
        live: &[LiveFile],
        pending: &[DataFile],
    ) -> Result<PositionDeletes, Error> {
        let changed = self.changed.keys().copied().collect();
        let mut replaced = PositionDeletes::default();
        for (file, rows) in self.find(files, columns, live, &changed).await? {
            replaced.add(file, rows.into_iter().map(|(position, _)| position));
        }
        for (index, (file, keys)) in pending.iter().zip(&self.pending).enumerate() {
            let is_replaced = |(row, key): &(i64, &u128)| {
                let own = RowPosition { file: index, row: *row };
                self.changed.get(*key).is_some_and(|last| *last != Some(own))
            };
            replaced.add(file, (0..).zip(keys).filter(is_replaced).map(|(row, _)| row));
        }
        Ok(replaced)
    }

    /// Finds the committed rows that have one of the `target_keys` keys and are not deleted. Returns their positions and keys, for
    /// each file that has any.
    pub async fn find<'a>(
        &mut self,
        files: &dyn FileIo,
        columns: &[Field],
        live: &'a [LiveFile],
        target_keys: &HashSet<u128>,
    ) -> Result<Vec<(&'a DataFile, Vec<(i64, u128)>)>, Error> {
        let locations: HashSet<_> = live.iter().map(|live| &live.file.location).collect();
        self.index.retain(|location, _| locations.contains(location));
        self.memory.resize(self.index.values().map(Vec::len).sum::<usize>() * KEY_BYTES);
        let deletes = PositionDeletes::read(files, live).await?;
        let mut found = Vec::new();
        for LiveFile { file, is_foreign, .. } in
            live.iter().filter(|live| live.file.content == DATA)
        {
            if *is_foreign {
                let reason = "another program has written files with a partition spec that upserts do not support";
                return Err(Error::Unsupported(reason.to_owned()));
            }
            let deleted = deletes.positions(&file.location);
            let matching = |keys: &[u128]| -> Vec<(i64, u128)> {
                let is_match = |(position, key): &(i64, u128)| {
                    target_keys.contains(key) && deleted.binary_search(position).is_err()
                };
                (0..).zip(keys.iter().copied()).filter(is_match).collect()
            };
            let rows = match self.index.get(&file.location) {
                Some(keys) => matching(keys),
                None => {
                    let keys = read_keys(files, &file.location, columns, &self.schemas).await?;
                    let rows = matching(&keys);
                    self.index_file(file, keys);
                    rows
                }
            };
            if !rows.is_empty() {
                found.push((file, rows));
            }
        }
        Ok(found)
    }

    /// Moves the keys of the pending files to the index after a successful commit.
    pub fn on_commit(&mut self, pending: &[DataFile]) {
        for (file, keys) in pending.iter().zip(std::mem::take(&mut self.pending)) {
            self.index_file(file, keys);
        }
        self.pending_rows = 0;
        self.changed = HashMap::new();
    }

    fn index_file(&mut self, file: &DataFile, mut keys: Vec<u128>) {
        if self.memory.try_grow(keys.len() * KEY_BYTES) {
            keys.shrink_to_fit();
            self.index.insert(file.location.clone(), keys);
        }
    }
}

async fn read_keys(
    files: &dyn FileIo,
    location: &str,
    columns: &[Field],
    schemas: &KeySchemas,
) -> Result<Vec<u128>, Error> {
    let mut kafka = columns.iter().find(|column| column.name == KAFKA).cloned();
    if let Some(Field { kind: Type::Struct { fields }, .. }) = &mut kafka {
        fields.retain(|field| field.name == "key");
    }
    let mut keys = Vec::new();
    data_file::read(location, files.read(location).await?, kafka.as_slice(), |row| {
        keys.push(match row.as_slice() {
            [Value::Struct(kafka)] => match kafka.as_slice() {
                [Value::Bytes(key)] => schemas.digest(key),
                _ => NO_KEY,
            },
            _ => NO_KEY,
        });
        Ok(())
    })?;
    Ok(keys)
}
