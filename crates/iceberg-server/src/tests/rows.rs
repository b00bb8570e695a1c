//! Reads the rows of a table directly from its files.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_file_formats::parquet::{Reader, Value};
use ottla_iceberg::{Error, FileIo, TableMetadata, maintenance};
use ottla_object_store::{ObjectStore, list_all};

/// The partition, the offset, and the columns after `kafka`.
pub type Row = (i32, i64, Vec<Value>);

struct Stored<'a>(&'a dyn ObjectStore);

#[async_trait]
impl FileIo for Stored<'_> {
    async fn read(&self, location: &str) -> Result<Bytes, Error> {
        let key = &location[location.rfind("iceberg/").expect("a table file location")..];
        self.0.get(key).await.map_err(|error| Error::Store(error.to_string()))
    }

    async fn write(&self, location: &str, _: Bytes) -> Result<(), Error> {
        panic!("unexpected write to {location} by a reader")
    }
}

/// Returns the rows of the current snapshot in offset order.
pub async fn rows(store: &dyn ObjectStore, table: &TableMetadata) -> Vec<Row> {
    let objects = list_all(store, "iceberg/").await.expect("listed");
    let mut locations: Vec<String> = objects.iter().map(|object| store.url(&object.key)).collect();
    locations.retain(|location| location.starts_with(&format!("{}/data/", table.location)));
    // With the older snapshots removed, every file outside the current snapshot is an orphan.
    let snapshots = Vec::from_iter(table.current_snapshot().cloned());
    let files = Stored(store);
    let current = TableMetadata { snapshots, ..table.clone() };
    let listing = locations.iter().map(|location| (location.clone(), 0)).collect();
    let others =
        maintenance::orphans(&files, &current, "", listing, i64::MAX).await.expect("manifests");
    let mut rows = BTreeMap::new();
    let mut deleted = Vec::new();
    for location in locations.iter().filter(|location| !others.contains(location)) {
        let file = Reader::new(files.read(location).await.expect("a file")).expect("valid Parquet");
        for (position, row) in (0..).zip(file) {
            let mut row = row.expect("a row");
            if let [Value::String(location), Value::Long(position)] = &row[..] {
                deleted.push((location.clone(), *position));
                continue;
            }
            let Value::Struct(kafka) = row.remove(0) else { panic!("expected a struct: {row:?}") };
            let [Value::Int(partition), Value::Long(offset), ..] = kafka[..] else {
                panic!("expected a partition and an offset: {kafka:?}")
            };
            rows.insert((location.clone(), position), (partition, offset, row));
        }
    }
    for position in &deleted {
        rows.remove(position);
    }
    let mut rows: Vec<Row> = rows.into_values().collect();
    rows.sort_by_key(|(partition, offset, _)| (*partition, *offset));
    rows
}
