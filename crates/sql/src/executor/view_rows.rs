//! Reads a view's rows from its store, as of one of its marks.

use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use ottla_streams_core::Result;
use ottla_streams_core::store::StoreSnapshot;

use super::entries::malformed_state;
use super::indexes::{RowCursor, Selection};
use super::result_key::KeySerde;
use crate::cuts::Mark;
use crate::datum::{Datum, Row};
use crate::stored::read_row;

/// The rows of a view. They stay the same while the view advances, but cannot be read once its tasks
/// have closed.
#[derive(Clone)]
pub struct ViewRows {
    pub mark: Arc<Mark>,
    pub(super) parts: Arc<[ViewPart]>,
    pub(super) keys: Arc<KeySerde>,
}

/// The stores of one stateful task, as of one commit.
#[derive(Clone)]
pub(super) struct ViewPart {
    pub rows: Arc<dyn StoreSnapshot>,
    /// The task's state, if it has any indexes.
    pub indexes: Option<Arc<dyn StoreSnapshot>>,
}

/// A row in a view's store.
pub struct StoredRow {
    pub key: Row,
    pub values: Row,
    /// When the row was written, in milliseconds since the Unix epoch.
    pub time_ms: i64,
}

impl StoredRow {
    /// Returns the values, the key, the key's length and the time as one row, for another server.
    pub fn into_row(self) -> Row {
        let Self { key, mut values, time_ms } = self;
        let trailer = [key.len() as i64, time_ms].map(Datum::Bigint);
        values.extend(key.into_iter().chain(trailer));
        values
    }

    /// Reverses [`into_row`](Self::into_row).
    pub fn from_row(mut values: Row) -> Option<Self> {
        let time_ms = values.pop()?.as_i64()?;
        let key_len = usize::try_from(values.pop()?.as_i64()?).ok()?;
        let key = values.split_off(values.len().checked_sub(key_len)?);
        Some(Self { key, values, time_ms })
    }
}

impl ViewRows {
    pub(super) fn new(mark: Arc<Mark>, parts: Vec<ViewPart>, keys: Arc<KeySerde>) -> Self {
        Self { mark, parts: parts.into(), keys }
    }

    /// Returns the row with this key, which the task for `partition` has.
    pub fn get(&self, partition: i32, key: &Row) -> Result<Option<StoredRow>> {
        let part = usize::try_from(partition).ok().and_then(|index| self.parts.get(index));
        let part = part.expect("the view has a task for each partition");
        let key = self.keys.encode(key);
        part.rows.get(&key)?.map(|value| self.decode(&key, value)).transpose()
    }

    /// Returns a cursor over at least the selected rows.
    pub fn read(&self, selection: &Selection) -> Result<RowCursor> {
        RowCursor::new(self.clone(), selection)
    }

    pub(super) fn decode(&self, key: &[u8], value: Bytes) -> Result<StoredRow> {
        let (time_ms, values) = decode_value(value)?;
        Ok(StoredRow { key: self.keys.decode(key)?, values, time_ms })
    }
}

/// Returns the time and the columns in a value of a view's store.
pub(super) fn decode_value(mut value: Bytes) -> Result<(i64, Row)> {
    let time_ms = value.try_get_i64().map_err(|_| malformed_state())?;
    Ok((time_ms, read_row(&value).ok_or_else(malformed_state)?))
}
