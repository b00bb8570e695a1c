//! Reads a view's rows from its store, as of one of its marks.

use std::ops::Bound;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use ottla_streams_core::Result;
use ottla_streams_core::serde::Serde as _;
use ottla_streams_core::store::StoreSnapshot;
use ottla_streams_core::value::Value;

use super::entries::malformed_state;
use super::result::KeySerde;
use crate::datum::Row;
use crate::row::RowValue;
use crate::stored::read_row;
use crate::types::Columns;

/// The size of the rows that are read at once.
const CHUNK_BYTES: usize = 256 << 10;

/// The rows of a view. They stay the same while the view advances, but cannot be read once its tasks
/// have closed.
#[derive(Clone)]
pub struct ViewRows {
    /// The rows of each stateful task.
    parts: Arc<[Arc<dyn StoreSnapshot>]>,
    keys: Arc<KeySerde>,
}

/// A row in a view's store.
pub struct StoredRow {
    pub key: Row,
    pub values: Row,
    /// When the row was written, in milliseconds since the Unix epoch.
    pub time_ms: i64,
}

impl ViewRows {
    pub(super) fn new(parts: Vec<Arc<dyn StoreSnapshot>>, key_columns: Columns) -> Self {
        Self { parts: parts.into(), keys: Arc::new(KeySerde { columns: key_columns }) }
    }

    /// Returns the row with this key, which the task for `partition` has.
    pub fn get(&self, partition: i32, key: &Row) -> Result<Option<StoredRow>> {
        let part = usize::try_from(partition).ok().and_then(|index| self.parts.get(index));
        let part = part.expect("the view has a task for each partition");
        let key = self.keys.serialize("", &Value::new(RowValue::from(key.clone())))?;
        part.get(&key)?.map(|value| self.decode(&key, value)).transpose()
    }

    /// Returns all rows, a chunk at a time.
    pub fn scan(&self) -> impl Iterator<Item = Result<Vec<StoredRow>>> + Send + use<> {
        let rows = self.clone();
        let mut part = 0;
        let mut from = Bound::Unbounded;
        std::iter::from_fn(move || {
            let bounds = (from.clone(), Bound::Unbounded);
            let chunk = rows.parts.get(part)?.read(bounds, CHUNK_BYTES).and_then(|entries| {
                from = entries
                    .last()
                    .map_or(Bound::Unbounded, |(key, _)| Bound::Excluded(key.clone()));
                part += usize::from(entries.is_empty());
                entries.into_iter().map(|(key, value)| rows.decode(&key, value)).collect()
            });
            Some(chunk)
        })
    }

    fn decode(&self, key: &Bytes, mut value: Bytes) -> Result<StoredRow> {
        let key = self.keys.deserialize("", key)?;
        let key = RowValue::columns(Some(&key)).ok_or_else(malformed_state)?.to_vec();
        let time_ms = value.try_get_i64().map_err(|_| malformed_state())?;
        Ok(StoredRow { key, values: read_row(&value).ok_or_else(malformed_state)?, time_ms })
    }
}
