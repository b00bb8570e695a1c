//! Buffers a chunk's rows until its window closes, and reconciles them with the changes streamed in
//! the meantime. Performs no I/O.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_connect_api::data::Value;

use super::progress::{Key, Range};
use super::statements::Layout;

/// A column value, in a representation shared by queries and the change stream.
pub trait Cell: Clone + Send + Sync {
    /// Returns the string used to compare keys, or `None` if the value is null or was not sent.
    fn identity(&self) -> Option<Cow<'_, str>>;

    /// Returns false if the server omitted the value because it did not change.
    fn is_sent(&self) -> bool;
}

/// `None` stands for a value that cannot be represented in an event.
impl Cell for Option<Value> {
    fn identity(&self) -> Option<Cow<'_, str>> {
        match self.as_ref()? {
            Value::Null => None,
            Value::String(text) => Some(Cow::Borrowed(text)),
            other => Some(Cow::Owned(format!("{other:?}"))),
        }
    }

    fn is_sent(&self) -> bool {
        true
    }
}

/// A change from the stream. A change with neither an old nor a new row is a truncation.
pub struct Change<'a, C> {
    pub schema: &'a str,
    pub table: &'a str,
    /// Column names, in cell order.
    pub names: &'a [String],
    /// The old row. An update that keeps the row's key may omit it.
    pub old: Option<&'a [C]>,
    pub new: Option<&'a [C]>,
    /// False if the settings suppress the event for this change.
    pub has_event: bool,
}

/// The point in the stream at which a window closes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WindowEnd {
    /// A watermark row in the signaling table, identified by the window ID.
    Watermark(String),
    /// A position in the database's log.
    LogPosition(u64),
}

/// A row that is ready to be emitted, with the table layout at the time it was read.
pub struct Row<C, E> {
    pub layout: Arc<Layout<E>>,
    pub cells: Vec<C>,
}

struct BufferedRow<C> {
    key: Key,
    cells: Vec<C>,
    /// False once the row has been deleted or a change event has carried all of its values.
    is_due: bool,
}

/// Consecutive rows in key order. `E` builds their events.
pub struct Chunk<C, E> {
    layout: Arc<Layout<E>>,
    /// The key range that remained before this chunk was read.
    pub(super) range: Range,
    /// Whether this is the last chunk of the range.
    pub(super) is_last: bool,
    rows: VecDeque<BufferedRow<C>>,
    /// Columns that identify the row a change applies to.
    identity: Vec<String>,
    /// Row indexes, keyed by the values of the `identity` columns.
    indexes: BTreeMap<Vec<String>, usize>,
}

impl<C: Cell, E> Chunk<C, E> {
    /// Creates a chunk from the first `size` rows. An extra row indicates that more chunks follow.
    ///
    /// # Errors
    /// Fails if a row's key is null or not unique.
    pub fn new(
        layout: Layout<E>,
        range: Range,
        rows: Vec<(Key, Vec<C>)>,
        size: usize,
    ) -> Result<Self, String> {
        let identity = if layout.key.is_empty() { &range.columns } else { &layout.key }.clone();
        let mut indexes = BTreeMap::new();
        for (index, (_, cells)) in rows.iter().enumerate() {
            let values = identify(&identity, &layout.names, cells);
            if values.is_none_or(|values| indexes.insert(values, index).is_some()) {
                let columns = identity.join(", ");
                return Err(format!("its key ({columns}) is null in a row or is not unique"));
            }
        }
        let is_last = rows.len() <= size;
        let held = |(key, cells)| BufferedRow { key, cells, is_due: true };
        let rows = rows.into_iter().take(size).map(held).collect();
        Ok(Chunk { layout: Arc::new(layout), range, is_last, rows, identity, indexes })
    }

    /// Applies a change to the buffered rows. Returns false if the chunk must be read again.
    ///
    /// The change may predate the chunk. That is safe because all later changes also arrive before
    /// the window closes.
    pub(super) fn apply_change(&mut self, change: &Change<'_, C>) -> bool {
        let Some(before) = change.old.or(change.new) else { return false };
        let Some(old) = identify(&self.identity, change.names, before) else { return false };
        if let Some(row) = self.row(&old) {
            row.is_due = false;
        }
        let Some(cells) = change.new else { return true };
        let Some(new) = identify(&self.identity, change.names, cells) else { return false };
        let layout = Arc::clone(&self.layout);
        let Some(row) = self.row(&new) else { return true };
        let mut sent = 0;
        for (name, cell) in change.names.iter().zip(cells).filter(|(_, cell)| cell.is_sent()) {
            let column_index = layout.names.iter().position(|known| known == name);
            if let Some(held) =
                column_index.and_then(|column_index| row.cells.get_mut(column_index))
            {
                held.clone_from(cell);
                sent += 1;
            }
        }
        let is_whole = sent == layout.names.len();
        row.is_due = !(is_whole && change.has_event);
        // The buffered values may lack a new column, or belong to another row that had this key.
        let has_all_columns = || change.names.iter().all(|name| layout.names.contains(name));
        !row.is_due || (has_all_columns() && (is_whole || new == old))
    }

    /// Removes the next row and returns its key, along with the row unless a change has superseded
    /// it. No change may be applied after the first call.
    pub(super) fn take(&mut self) -> Option<(Key, Option<Row<C, E>>)> {
        let BufferedRow { key, cells, is_due } = self.rows.pop_front()?;
        Some((key, is_due.then(|| Row { layout: Arc::clone(&self.layout), cells })))
    }

    fn row(&mut self, identity: &[String]) -> Option<&mut BufferedRow<C>> {
        self.rows.get_mut(*self.indexes.get(identity)?)
    }
}

/// Returns the values of `columns` in a row, or `None` if any is missing or null.
fn identify<C: Cell>(columns: &[String], names: &[String], cells: &[C]) -> Option<Vec<String>> {
    let value = |column: &String| {
        let column_index = names.iter().position(|name| name == column)?;
        cells.get(column_index)?.identity().map(Cow::into_owned)
    };
    columns.iter().map(value).collect()
}
