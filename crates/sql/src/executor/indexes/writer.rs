//! Keeps a task's indexes equal to its rows, and builds and deletes indexes a portion at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::Result;
use ottla_streams_core::task::batch::BatchContext;

use super::{ENTRY_PREFIX, STATUS_PREFIX, Status, columns_in, index_key, key_after, sort_key};
use crate::batch::Batch;
use crate::datum::Datum;
use crate::executor::entries::malformed_state;
use crate::executor::result::RESULT_STORE;
use crate::executor::result_key::KeySerde;
use crate::executor::view_rows::decode_value;

/// The size of the rows that are indexed in one turn.
const BUILD_BYTES: usize = 64 << 10;
/// The number of entries that are deleted in one turn.
const DELETE_ENTRIES: usize = 2048;
/// An idle view has no other reason to commit.
const PORTIONS_PER_COMMIT: usize = 16;

/// The keys and values of index entries.
type IndexEntries = BTreeMap<Vec<u8>, [u8; 2]>;

/// The effect of a turn on the indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::executor) enum Progress {
    Idle,
    Advanced,
    /// An index has become complete, or is gone.
    Finished,
}

pub(in crate::executor) struct IndexWriter {
    keys: Arc<KeySerde>,
    /// The indexes in the state, by their columns.
    stored: BTreeMap<Vec<usize>, Status>,
    portions: usize,
}

impl IndexWriter {
    pub fn restore(keys: Arc<KeySerde>, context: &mut BatchContext<'_>) -> Result<Self> {
        let entries = context.scan(&STATUS_PREFIX, &STATUS_PREFIX, usize::MAX)?;
        let decode = |(key, value): &(Bytes, Bytes)| columns_in(key).zip(Status::decode(value));
        let stored = entries.iter().map(decode).collect::<Option<_>>();
        Ok(Self { keys, stored: stored.ok_or_else(malformed_state)?, portions: 0 })
    }

    pub fn is_empty(&self) -> bool {
        self.stored.is_empty()
    }

    /// Calls `write`, which applies a batch to the result's store, and updates the indexes. They
    /// follow the store and not the batch, because the store can reject a row.
    pub fn around_write(
        &self,
        batch: &Batch,
        context: &mut BatchContext<'_>,
        write: impl FnOnce(&mut BatchContext<'_>) -> Result<()>,
    ) -> Result<()> {
        if self.is_empty() {
            return write(context);
        }
        let old = self.current_entries(batch, context)?;
        write(context)?;
        let new = self.current_entries(batch, context)?;
        for key in old.keys().filter(|key| !new.contains_key(*key)) {
            context.put(key, None)?;
        }
        for (key, value) in new.iter().filter(|(key, _)| !old.contains_key(*key)) {
            context.put(key, Some(value))?;
        }
        Ok(())
    }

    /// Returns the entries for the stored rows that have the keys of a batch.
    fn current_entries(
        &self,
        batch: &Batch,
        context: &mut BatchContext<'_>,
    ) -> Result<IndexEntries> {
        let mut entries = IndexEntries::new();
        let mut key = Vec::new();
        for row in 0..batch.len() {
            key.clear();
            self.keys.write(batch, row, &mut key);
            let Some(value) = context.get_from(RESULT_STORE, &key)? else { continue };
            let (_, values) = decode_value(value)?;
            let kept = self.stored.iter().filter(|(_, status)| !is_deleting(status));
            entries.extend(kept.map(|(columns, _)| entry(columns, &key, &values)));
        }
        Ok(entries)
    }

    /// Does a bounded part of the work that gives the task exactly the `wanted` indexes.
    pub fn advance(
        &mut self,
        wanted: &[Vec<usize>],
        context: &mut BatchContext<'_>,
    ) -> Result<Progress> {
        let Some((columns, status)) = self.next_work(wanted) else { return Ok(Progress::Idle) };
        let next = match status {
            Status::Building(from) => Some(build(&columns, &from, context)?),
            Status::Deleting(from) => delete(&columns, &from, context)?,
            Status::Complete => unreachable!("a complete index needs no work"),
        };
        let value = next.as_ref().map(Status::encode);
        context.put(&index_key(STATUS_PREFIX, &columns), value.as_deref())?;
        let is_finished = matches!(next, None | Some(Status::Complete));
        match next {
            Some(status) => self.stored.insert(columns, status),
            None => self.stored.remove(&columns),
        };
        self.portions += 1;
        if self.portions.is_multiple_of(PORTIONS_PER_COMMIT) {
            context.request_commit();
        }
        Ok(if is_finished { Progress::Finished } else { Progress::Advanced })
    }

    /// An index that is wanted again while it is being deleted is built once it is gone.
    fn next_work(&self, wanted: &[Vec<usize>]) -> Option<(Vec<usize>, Status)> {
        let unfinished = self.stored.iter().find_map(|(columns, status)| {
            let status = if wanted.contains(columns) || is_deleting(status) {
                status.clone()
            } else {
                Status::Deleting(Vec::new())
            };
            (status != Status::Complete).then(|| (columns.clone(), status))
        });
        unfinished.or_else(|| {
            let missing = wanted.iter().find(|columns| !self.stored.contains_key(*columns))?;
            Some((missing.clone(), Status::Building(self.keys.prefix().to_vec())))
        })
    }
}

fn is_deleting(status: &Status) -> bool {
    matches!(status, Status::Deleting(_))
}

fn entry(columns: &[usize], row_key: &[u8], values: &[Datum]) -> (Vec<u8>, [u8; 2]) {
    let sort_key = sort_key(values, columns);
    let length = u16::try_from(sort_key.len()).expect("a sort key is cut");
    ([&index_key(ENTRY_PREFIX, columns)[..], &sort_key, row_key].concat(), length.to_be_bytes())
}

/// Indexes some rows, and returns the index's next status.
fn build(columns: &[usize], from: &[u8], context: &mut BatchContext<'_>) -> Result<Status> {
    let rows = context.read_from(RESULT_STORE, from, BUILD_BYTES)?;
    let status = rows.last().map_or(Status::Complete, |(key, _)| Status::Building(key_after(key)));
    for (row_key, value) in rows {
        let (key, value) = entry(columns, &row_key, &decode_value(value)?.1);
        context.put(&key, Some(&value))?;
    }
    Ok(status)
}

/// Deletes some entries, and returns the index's next status unless the index is gone.
fn delete(
    columns: &[usize],
    from: &[u8],
    context: &mut BatchContext<'_>,
) -> Result<Option<Status>> {
    let entries = context.scan(&index_key(ENTRY_PREFIX, columns), from, DELETE_ENTRIES)?;
    entries.iter().try_for_each(|(key, _)| context.put(key, None))?;
    Ok(entries.last().map(|(key, _)| Status::Deleting(key_after(key))))
}
