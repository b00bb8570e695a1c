//! Applies the truncate events of a Debezium topic.
//!
//! Such an event has no key and is in only one partition. It deletes the rows that precede it there,
//! and the rows of other partitions that have an earlier timestamp. The latest event is stored in
//! the table, because those partitions can still deliver earlier records after it.

use std::collections::{BTreeMap, BTreeSet};

use ottla_file_formats::parquet::Value;

use crate::columns::KAFKA;
use crate::data_file;
use crate::deletes::PositionDeletes;
use crate::error::Error;
use crate::files::FileIo;
use crate::manifest::{DATA, DataFile};
use crate::metadata::{Field, Properties, Type};
use crate::record::Record;
use crate::snapshot::LiveFile;

/// The table property with the latest event's `PARTITION:TIMESTAMP`.
const LATEST: &str = "ottla.last-truncation";

/// The position of a record.
#[derive(Clone, Copy, Debug)]
struct Position {
    partition: i32,
    offset: i64,
    /// Negative if the record has no timestamp.
    timestamp_ms: i64,
}

/// The truncate events that a writer knows.
#[derive(Debug)]
pub struct Truncations {
    /// The partition and timestamp of the latest event, including pending events.
    latest: Option<(i32, i64)>,
    /// The offset of each partition's last event since the last commit.
    pending: BTreeMap<i32, i64>,
}

impl Truncations {
    pub fn new(properties: &Properties) -> Self {
        let latest = || {
            let (partition, timestamp_ms) = properties.get(LATEST)?.split_once(':')?;
            Some((partition.parse().ok()?, timestamp_ms.parse().ok()?))
        };
        Self { latest: latest(), pending: BTreeMap::new() }
    }

    pub fn add(&mut self, event: &Record<'_>) {
        self.pending.insert(event.partition, event.offset);
        if self.latest.is_none_or(|(_, latest_ms)| latest_ms <= event.timestamp_ms) {
            self.latest = Some((event.partition, event.timestamp_ms));
        }
    }

    /// Returns whether a record precedes an event of another partition.
    pub fn is_late(&self, partition: i32, timestamp_ms: i64) -> bool {
        self.latest.is_some_and(|(other, latest_ms)| {
            other != partition && (0..latest_ms).contains(&timestamp_ms)
        })
    }

    pub fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Returns the table property to store.
    pub fn property(&self) -> Option<(String, String)> {
        self.latest.map(|(partition, ms)| (LATEST.to_owned(), format!("{partition}:{ms}")))
    }

    /// Adds the truncated rows to `deletes`, except for the live files that have no other rows.
    /// Returns those files.
    pub async fn apply<'a>(
        &self,
        files: &dyn FileIo,
        columns: &[Field],
        live: &'a [LiveFile],
        added: &[DataFile],
        deletes: &mut PositionDeletes,
    ) -> Result<Vec<&'a LiveFile>, Error> {
        let earlier = PositionDeletes::read(files, live).await?;
        let committed = live.iter().filter(|live| live.file.content == DATA);
        let committed = committed.map(|live| (&live.file, Some(live)));
        let data_files = Vec::from_iter(committed.chain(added.iter().map(|file| (file, None))));
        let mut removed = Vec::new();
        for (file, live) in data_files {
            let positions = read_positions(files, &file.location, columns).await?;
            // Committed rows can come from an earlier topic, whose offsets are not comparable.
            let is_truncated = |row: &Position| {
                let event = self.pending.get(&row.partition);
                event.is_some_and(|offset| live.is_some() || row.offset < *offset)
                    || self.is_late(row.partition, row.timestamp_ms)
            };
            if let Some(live) = live.filter(|_| positions.iter().all(is_truncated)) {
                deletes.remove(&file.location);
                removed.push(live);
                continue;
            }
            let deleted = earlier.positions(&file.location);
            let truncated = (0..).zip(&positions).filter(|(_, row)| is_truncated(row));
            let mut rows: BTreeSet<i64> = truncated.map(|(index, _)| index).collect();
            rows.retain(|index| deleted.binary_search(index).is_err());
            rows.extend(deletes.positions(&file.location));
            deletes.add(file, rows.into_iter());
        }
        Ok(removed)
    }

    pub fn on_commit(&mut self) {
        self.pending.clear();
    }
}

/// Reads the position of each row's record.
async fn read_positions(
    files: &dyn FileIo,
    location: &str,
    columns: &[Field],
) -> Result<Vec<Position>, Error> {
    let mut kafka = columns.iter().find(|column| column.name == KAFKA).cloned();
    if let Some(Field { kind: Type::Struct { fields }, .. }) = &mut kafka {
        fields.retain(|field| ["partition", "offset", "timestamp"].contains(&field.name.as_str()));
    }
    let mut positions = Vec::new();
    data_file::read(location, files.read(location).await?, kafka.as_slice(), |row| {
        let missing = || Error::invalid(location, "a row has no partition and offset");
        let [Value::Struct(kafka)] = &row[..] else { return Err(missing()) };
        let [Value::Int(partition), Value::Long(offset), timestamp] = &kafka[..] else {
            return Err(missing());
        };
        let timestamp_ms = if let Value::Long(micros) = timestamp { micros / 1000 } else { -1 };
        positions.push(Position { partition: *partition, offset: *offset, timestamp_ms });
        Ok(())
    })?;
    Ok(positions)
}
