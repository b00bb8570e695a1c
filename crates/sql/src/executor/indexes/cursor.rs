//! Reads the selected rows of a view, a chunk at a time.

use std::collections::VecDeque;
use std::ops::{Bound, Range};
use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::Result;

use super::intervals::starting_with;
use super::selection::{Access, Top};
use super::{
    ENTRY_PREFIX, STATUS_PREFIX, Selection, Status, index_key, key_after, row_key, sort_key,
};
use crate::executor::entries::malformed_state;
use crate::executor::view_rows::{StoredRow, ViewRows};

/// The size of the rows that are read at once.
const CHUNK_BYTES: usize = 256 << 10;
/// The size of the index entries that are read at once.
const ENTRY_CHUNK_BYTES: usize = 32 << 10;
/// The size of a run's first chunk if only its first rows are needed. Each further chunk doubles it.
const FIRST_CHUNK_BYTES: usize = 256;

/// A position in the selected rows of a view.
pub struct RowCursor {
    rows: ViewRows,
    /// `None` for a scan of all rows.
    access: Option<Arc<Access>>,
    /// The length of the prefix of the index's entries, if an index is read.
    entry_prefix_len: Option<usize>,
    runs: VecDeque<Run>,
}

/// Ranges of one task's store, which have the rows in the order of the query, if that matters.
#[derive(Default)]
struct Run {
    part: usize,
    /// The keys that are left to read.
    ranges: VecDeque<Range<Vec<u8>>>,
    chunk_bytes: usize,
    /// The number of matches when the run began.
    matches_before: Option<usize>,
    /// The sort key of the last row.
    last_key: Vec<u8>,
    /// The last sort key when the run first had enough matches. Only its ties are still needed.
    final_key: Option<Vec<u8>>,
}

impl RowCursor {
    /// Uses the best access that is possible in these rows.
    pub(in crate::executor) fn new(rows: ViewRows, selection: &Selection) -> Result<Self> {
        let mut access = None;
        for candidate in &selection.accesses {
            let ordering = &candidate.ordering;
            if ordering.index.is_none() || has_index(&rows, &ordering.columns)? {
                access = Some(Arc::clone(candidate));
                break;
            }
        }
        let index =
            access.as_ref().map(|access| &access.ordering).filter(|one| one.index.is_some());
        let entry_prefix = index.map(|index| index_key(ENTRY_PREFIX, &index.columns));
        let entry_prefix_len = entry_prefix.as_ref().map(Vec::len);
        let prefix = entry_prefix.unwrap_or_else(|| rows.keys.prefix().to_vec());
        let prefixed = |range: &Range<Vec<u8>>| {
            [&prefix[..], &range.start].concat()..[&prefix[..], &range.end].concat()
        };
        let ranges: Vec<VecDeque<_>> = match &access {
            Some(access) => {
                access.runs.iter().map(|run| run.iter().map(prefixed).collect()).collect()
            }
            None => vec![[starting_with(&prefix)].into()],
        };
        let has_top = access.as_ref().is_some_and(|access| access.top.is_some());
        let chunk_bytes = if has_top { FIRST_CHUNK_BYTES } else { CHUNK_BYTES };
        let runs = (0..rows.parts.len()).flat_map(|part| {
            let all = ranges.iter().cloned();
            all.map(move |ranges| Run { part, ranges, chunk_bytes, ..Run::default() })
        });
        let runs = runs.collect();
        Ok(Self { rows, access, entry_prefix_len, runs })
    }

    /// Returns the next rows, which can be none, or `None` at the end. `matches` is the number of rows
    /// in all earlier chunks that have passed the query's filters.
    pub fn next_chunk(&mut self, matches: usize) -> Result<Option<Vec<StoredRow>>> {
        let top = self.access.as_ref().and_then(|access| access.top);
        while let Some(mut run) = self.runs.pop_front() {
            if top.is_some_and(|top| run.has_top_rows(top, matches)) {
                continue;
            }
            let Some(range) = run.ranges.pop_front() else { continue };
            let is_descending = top.is_some_and(|top| top.is_descending);
            let (chunk, rest) = self.read(&run, range, is_descending)?;
            if let Some(rest) = rest {
                run.ranges.push_front(rest);
            }
            if let (Some(access), Some(top), Some(last)) = (&self.access, top, chunk.last()) {
                run.last_key = sort_key(&last.values, &access.ordering.columns[..top.columns]);
            }
            run.chunk_bytes = CHUNK_BYTES.min(2 * run.chunk_bytes);
            self.runs.push_front(run);
            return Ok(Some(chunk));
        }
        Ok(None)
    }

    /// Returns the rows at one end of a range, and what is left of the range.
    fn read(
        &self,
        run: &Run,
        range: Range<Vec<u8>>,
        is_descending: bool,
    ) -> Result<(Vec<StoredRow>, Option<Range<Vec<u8>>>)> {
        if range.is_empty() {
            return Ok((Vec::new(), None));
        }
        let part = &self.rows.parts[run.part];
        let (store, bytes_max) = match self.entry_prefix_len.and(part.indexes.as_ref()) {
            Some(state) => (state, run.chunk_bytes.min(ENTRY_CHUNK_BYTES)),
            None => (&part.rows, run.chunk_bytes),
        };
        let start = Bound::Included(range.start.clone().into());
        let bounds = (start, Bound::Excluded(range.end.clone().into()));
        let entries = if is_descending {
            store.read_backward(bounds, bytes_max)?
        } else {
            store.read(bounds, bytes_max)?
        };
        let entry_bytes: usize = entries.iter().map(|(key, value)| key.len() + value.len()).sum();
        let mut chunk = Vec::new();
        let mut row_bytes = 0;
        for (key, value) in &entries {
            let (key, value) = match self.entry_prefix_len {
                Some(prefix_len) => {
                    let key = row_key(prefix_len, key, value).ok_or_else(malformed_state)?;
                    let value = part.rows.get(&key)?.ok_or_else(malformed_state)?;
                    (key, value)
                }
                None => (key.clone(), value.clone()),
            };
            row_bytes += value.len();
            chunk.push(self.rows.decode(&key, value)?);
            if row_bytes >= CHUNK_BYTES {
                break;
            }
        }
        let has_more = entry_bytes >= bytes_max || chunk.len() < entries.len();
        let rest = entries[..chunk.len()].last().filter(|_| has_more).map(|(last, _)| {
            if is_descending { range.start..last.to_vec() } else { key_after(last)..range.end }
        });
        Ok((chunk, rest))
    }
}

impl Run {
    /// Returns true if enough matches precede all of the run's remaining rows.
    fn has_top_rows(&mut self, top: Top, matches: usize) -> bool {
        let own_matches = matches - *self.matches_before.get_or_insert(matches);
        own_matches >= top.rows
            && *self.final_key.get_or_insert_with(|| self.last_key.clone()) != self.last_key
    }
}

/// Returns true if the index with these columns is complete in all tasks.
fn has_index(rows: &ViewRows, columns: &[usize]) -> Result<bool> {
    let key = Bytes::from(index_key(STATUS_PREFIX, columns));
    for part in rows.parts.iter() {
        let Some(state) = &part.indexes else { return Ok(false) };
        if state.get(&key)?.and_then(|status| Status::decode(&status)) != Some(Status::Complete) {
            return Ok(false);
        }
    }
    Ok(true)
}
