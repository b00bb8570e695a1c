//! Reads a store in batches, so that interactive queries do not block a task for long.

use std::ops::Bound;

use bytes::Bytes;

use super::row_value::RowValue;
use super::rows::{Bounds, overlay};
use crate::error::Result;
use crate::task::ProcessorContext;

/// Maximum number of rows examined per batch.
const ROWS_MAX: usize = 500;
/// A batch ends once it reaches this size.
const BYTES_MAX: usize = 1024 * 1024;

/// The position of a batched scan. The default is the start of the store.
#[derive(Clone, Debug, Default)]
pub struct Cursor {
    last: Option<Bytes>,
    has_ended: bool,
}

impl Cursor {
    /// Returns true once the scan is complete.
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }
}

impl ProcessorContext<'_> {
    /// Returns the next batch and advances the cursor. The batch is empty if every examined row has
    /// expired. Rows written during the scan are seen if they sort after the cursor.
    pub(super) fn next_rows(
        &mut self,
        store: usize,
        cursor: &mut Cursor,
    ) -> Result<Vec<(Bytes, RowValue)>> {
        if cursor.has_ended {
            return Ok(Vec::new());
        }
        let slot = self.slot(store);
        let oldest = slot.oldest();
        let is_live =
            |key: &Bytes| oldest.is_none_or(|(layout, oldest)| layout.read(key).time >= oldest);
        let from = cursor.last.take().map_or(Bound::Unbounded, Bound::Excluded);
        let bounds: Bounds = (from, Bound::Unbounded);
        let stored = slot.rows.range(bounds.clone()).map(|row| {
            let (key, value) = row?;
            let value = is_live(&key).then_some(RowValue::Bytes(value));
            Ok((key, value))
        });
        let cached = slot
            .cache
            .iter()
            .flat_map(|cache| cache.range(bounds.clone()))
            .map(|(key, value)| (key, Some(value.clone())));
        let is_deleted =
            |key: &[u8]| slot.cache.as_ref().is_some_and(|cache| cache.is_deleted(key));
        let mut rows = Vec::new();
        let mut left = ROWS_MAX;
        let mut bytes = 0;
        for row in overlay(cached, is_deleted, stored) {
            let (key, value) = row?;
            if let Some(value) = value {
                bytes += key.len() + value.len();
                rows.push((key.clone(), value));
            }
            left -= 1;
            if left == 0 || bytes >= BYTES_MAX {
                cursor.last = Some(key);
                return Ok(rows);
            }
        }
        cursor.has_ended = true;
        Ok(rows)
    }
}
