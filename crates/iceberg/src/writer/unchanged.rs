//! Fills in values that change events omit, using the previous row with the same key.
//!
//! A row with placeholders is first written like any other row, and only its position is kept here.
//! Before the commit, these rows are read back, each file that contains previous rows is read once,
//! and a complete row is appended for each key. As the newest row for its key, it replaces the
//! incomplete rows, so no snapshot exposes a placeholder.
//!
//! After a field is renamed or changes type, its previous value is in a different column, and there
//! is no way to tell which. If no value is found for a placeholder, the row therefore keeps the
//! previous values of all columns that its schema does not write.
//!
//! A primary key update arrives as a delete event whose header holds the new key, and a create
//! event whose header holds the old key. The two are paired if they are in the same commit.

mod filler;

use std::collections::{HashMap, HashSet};

use ottla_file_formats::parquet::Value;
use serde_json::Value as Json;

use self::filler::{Change, RowFiller, UnfilledRow};
use super::keys::KeyIndex;
use super::pending::RowPosition;
use super::placeholder::Placeholder;
use crate::columns::Columns;
use crate::data_file;
use crate::error::Error;
use crate::files::FileIo;
use crate::manifest::DataFile;
use crate::metadata::Field;
use crate::record::Record;
use crate::snapshot::LiveFile;

const NEW_KEY_HEADER: &[u8] = b"__debezium.newkey";
const OLD_KEY_HEADER: &[u8] = b"__debezium.oldkey";

/// Memory overhead per row read back, excluding its values.
const ROW_OVERHEAD_BYTES: usize = 512;

/// The rows with placeholders since the last commit.
#[derive(Debug)]
pub struct UnchangedValues {
    /// `None` if values are not decoded.
    placeholder: Option<Placeholder>,
    /// The chain for each key whose newest row has placeholders, by key digest.
    chains: HashMap<u128, Chain>,
    /// Rows deleted because their primary key changed, indexed by the new key.
    moved: HashMap<String, Chain>,
    bytes: usize,
}

/// A key's last complete row, and the incomplete rows that follow it.
#[derive(Debug)]
struct Chain {
    origin: Origin,
    /// Rows with placeholders, oldest first.
    incomplete: Vec<RowPosition>,
    /// For each of these rows, the indexes of the columns that its schema writes.
    written: Vec<Vec<usize>>,
    /// Partition and offset of the newest record.
    record: (i32, i64),
}

/// The last complete row for a key.
#[derive(Debug)]
enum Origin {
    None,
    /// The table's row for this key, if any.
    Committed(u128),
    Pending(RowPosition),
    /// A row being moved to this key. Its delete event has not been read yet.
    Moved(String),
}

/// A row whose placeholders have been replaced.
pub struct FilledRow {
    pub key: u128,
    pub partition: i32,
    pub offset: i64,
    pub row: Vec<Value>,
    /// The columns that had no previous value, and are null.
    pub missing: Vec<String>,
}

impl UnchangedValues {
    pub fn new(placeholder: Option<Placeholder>) -> Self {
        Self { placeholder, chains: HashMap::new(), moved: HashMap::new(), bytes: 0 }
    }

    /// Tracks a row. Must be called before the row is added to `keys`.
    pub fn put(
        &mut self,
        key: u128,
        position: RowPosition,
        record: &Record<'_>,
        row: &[Value],
        columns: &Columns,
        keys: &KeyIndex,
    ) {
        let Some(placeholder) = &self.placeholder else { return };
        // The first column is `kafka`.
        if !row.iter().skip(1).any(|value| placeholder.matches(value)) {
            self.chains.remove(&key);
            return;
        }
        let mut chain = self.take_chain(key, keys);
        if let Some(new_key) = new_key_of_creation(record, row, &columns.fields) {
            chain =
                self.moved.remove(&new_key).unwrap_or_else(|| Chain::new(Origin::Moved(new_key)));
        }
        chain.incomplete.push(position);
        chain.written.push(columns.written.clone());
        chain.record = (record.partition, record.offset);
        self.chains.insert(key, chain);
        self.bytes += record.value.map_or(0, <[u8]>::len) + size_of_val(row) + ROW_OVERHEAD_BYTES;
    }

    /// Tracks a deletion. Must be called before the deletion is added to `keys`.
    pub fn delete(&mut self, key: u128, record: &Record<'_>, keys: &KeyIndex) {
        let chain = self.take_chain(key, keys);
        // The tombstone after a deletion has the same header.
        if !matches!(chain.origin, Origin::None) || !chain.incomplete.is_empty() {
            let Some(new_key) = key_in_header(record, NEW_KEY_HEADER) else { return };
            let new_key = canonical(new_key.into_iter());
            self.bytes += new_key.len() + ROW_OVERHEAD_BYTES;
            self.moved.insert(new_key, chain);
        }
    }

    pub fn has_rows(&self) -> bool {
        !self.chains.is_empty()
    }

    /// Returns the estimated memory needed to fill in the rows.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn clear(&mut self) {
        *self = Self::new(self.placeholder.take());
    }

    /// Reads the rows with placeholders back from the `pending` files, and locates their previous rows.
    pub async fn begin(
        &mut self,
        files: &dyn FileIo,
        columns: &[Field],
        pending: Vec<DataFile>,
        live: &[LiveFile],
        keys: &mut KeyIndex,
    ) -> Result<RowFiller, Error> {
        let placeholder = self.placeholder.clone().expect("a placeholder is configured");
        let mut chains: Vec<_> = std::mem::take(&mut self.chains).into_iter().collect();
        chains.sort_by_key(|(_, chain)| chain.record);
        for (_, chain) in &mut chains {
            while let Origin::Moved(new_key) = &chain.origin
                && let Some(earlier) = self.moved.remove(new_key)
            {
                chain.origin = earlier.origin;
                chain.incomplete.splice(..0, earlier.incomplete);
                chain.written.splice(..0, earlier.written);
            }
        }
        let mut incomplete = read_incomplete(files, columns, &pending, &chains).await?;

        let committed: HashSet<u128> = chains
            .iter()
            .filter_map(|(_, chain)| match chain.origin {
                Origin::Committed(key) => Some(key),
                _ => None,
            })
            .collect();
        let mut found = keys.find(files, columns, live, &committed).await?;
        // A table that was previously in append mode may have several rows per key. Insert the
        // newest row last, so that it wins.
        let sequence_numbers: HashMap<_, _> =
            live.iter().map(|live| (&live.file.location, live.sequence_number)).collect();
        found.sort_by_key(|(file, _)| sequence_numbers[&file.location]);
        let mut locations = HashMap::new();
        for (file, rows) in found {
            locations.extend(rows.into_iter().map(|(row, key)| (key, (&file.location, row))));
        }

        let mut filler = RowFiller::new(placeholder);
        for (key, chain) in chains {
            let (partition, offset) = chain.record;
            let changes: Vec<Change> = chain
                .incomplete
                .iter()
                .zip(chain.written)
                .filter_map(|(at, written)| {
                    Some(Change { row: incomplete.remove(&(at.file, at.row))?, written })
                })
                .collect();
            if changes.is_empty() {
                continue;
            }
            let origin = match chain.origin {
                Origin::Committed(key) => locations.get(&key).copied(),
                Origin::Pending(at) => Some((&pending[at.file].location, at.row)),
                Origin::None | Origin::Moved(_) => None,
            };
            filler.add(origin, UnfilledRow { key, partition, offset, changes });
        }
        Ok(filler)
    }

    fn take_chain(&mut self, key: u128, keys: &KeyIndex) -> Chain {
        self.chains.remove(&key).unwrap_or_else(|| {
            Chain::new(match keys.pending_change(key) {
                Some(Some(position)) => Origin::Pending(position),
                Some(None) => Origin::None,
                None => Origin::Committed(key),
            })
        })
    }
}

impl Chain {
    fn new(origin: Origin) -> Self {
        Self { origin, incomplete: Vec::new(), written: Vec::new(), record: (0, 0) }
    }
}

/// Reads the incomplete rows of all chains, keyed by file index and row position.
async fn read_incomplete(
    files: &dyn FileIo,
    columns: &[Field],
    pending: &[DataFile],
    chains: &[(u128, Chain)],
) -> Result<HashMap<(usize, i64), Vec<Value>>, Error> {
    let mut positions = vec![HashSet::new(); pending.len()];
    for position in chains.iter().flat_map(|(_, chain)| &chain.incomplete) {
        positions[position.file].insert(position.row);
    }
    let mut found = HashMap::new();
    for (index, file) in pending.iter().enumerate() {
        if positions[index].is_empty() {
            continue;
        }
        let bytes = files.read(&file.location).await?;
        for (position, row) in (0..).zip(data_file::rows(&file.location, bytes, columns)?) {
            let row = row?;
            if positions[index].contains(&position) {
                found.insert((index, position), row);
            }
        }
    }
    Ok(found)
}

/// Parses a key that Kafka Connect's header converters have written as a JSON object.
fn key_in_header(record: &Record<'_>, name: &[u8]) -> Option<serde_json::Map<String, Json>> {
    let (_, value) = record.headers.iter().rfind(|(key, _)| *key == name)?;
    let mut key: Json = serde_json::from_slice((*value)?).ok()?;
    if key.get("schema").is_some_and(Json::is_object) {
        key = key["payload"].take();
    }
    key.as_object_mut().map(std::mem::take)
}

/// Returns the new primary key of a row that was created by a key update. The column names come
/// from the old-key header.
fn new_key_of_creation(record: &Record<'_>, row: &[Value], columns: &[Field]) -> Option<String> {
    let member = |(name, _): (String, Json)| {
        let value = match &row[columns.iter().position(|column| column.name == name)?] {
            Value::Boolean(flag) => Json::from(*flag),
            Value::Int(number) => Json::from(*number),
            Value::Long(number) => Json::from(*number),
            Value::String(text) => Json::from(text.as_str()),
            _ => return None,
        };
        Some((name, value))
    };
    let members = key_in_header(record, OLD_KEY_HEADER)?.into_iter().map(member);
    Some(canonical(members.collect::<Option<Vec<_>>>()?.into_iter()))
}

fn canonical(members: impl Iterator<Item = (String, Json)>) -> String {
    let mut members: Vec<_> = members.collect();
    members.sort_by(|left, right| left.0.cmp(&right.0));
    serde_json::json!(members).to_string()
}
