//! Rows that were read and wait for their window to close, and the changes that pass meanwhile. Pure.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::progress::{Key, Range};
use super::statements::Layout;

/// Value of a column, in the form that queries and the stream of changes share.
pub trait Cell: Clone + Send + Sync {
    /// Text that tells keys apart; `None` for null and for a value that was not sent.
    fn identity(&self) -> Option<Cow<'_, str>>;

    /// False for a value that a change has left as it was, and the server has left out.
    fn is_sent(&self) -> bool;
}

/// Change in the stream. One with neither row has emptied its table.
pub struct Change<'a, C> {
    pub schema: &'a str,
    pub table: &'a str,
    /// Columns of the cells.
    pub names: &'a [String],
    /// Left out by an update that has kept the row's key.
    pub old: Option<&'a [C]>,
    pub new: Option<&'a [C]>,
    /// False if the settings give it no event.
    pub has_event: bool,
}

/// Sign in the stream that closes a window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Closing {
    /// Row of the signalling table, by the window's identifier.
    Mark(String),
    /// Place in the log.
    Place(u64),
}

/// A row whose event is due, with its table as it was read.
pub struct Row<C, E> {
    pub layout: Arc<Layout<E>>,
    pub cells: Vec<C>,
}

struct Held<C> {
    key: Key,
    cells: Vec<C>,
    /// False once the row is gone, or an event has all of it.
    is_due: bool,
}

/// Rows that follow each other in the order of their keys. `E` makes their events.
pub struct Chunk<C, E> {
    layout: Arc<Layout<E>>,
    /// The table's range before these rows.
    pub(super) range: Range,
    /// No row of the range follows.
    pub(super) is_last: bool,
    rows: VecDeque<Held<C>>,
    /// Columns by which changes name their rows.
    identity: Vec<String>,
    /// Indexes of the rows by the values of those columns.
    indexes: BTreeMap<Vec<String>, usize>,
}

impl<C: Cell, E> Chunk<C, E> {
    /// A chunk of the first `size` rows. One more than that shows that the table goes on.
    ///
    /// # Errors
    /// The reason why the rows cannot be told apart.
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
                return Err(format!("its key ({columns}) is null in a row, or the same in two"));
            }
        }
        let is_last = rows.len() <= size;
        let held = |(key, cells)| Held { key, cells, is_due: true };
        let rows = rows.into_iter().take(size).map(held).collect();
        Ok(Chunk { layout: Arc::new(layout), range, is_last, rows, identity, indexes })
    }

    /// Brings the rows up to a change of their table. Returns false if the chunk has to be read again.
    ///
    /// The change may be older than the chunk: all later ones follow before the window closes.
    pub(super) fn follow(&mut self, change: &Change<'_, C>) -> bool {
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
            let place = layout.names.iter().position(|known| known == name);
            if let Some(held) = place.and_then(|place| row.cells.get_mut(place)) {
                held.clone_from(cell);
                sent += 1;
            }
        }
        let is_whole = sent == layout.names.len();
        row.is_due = !(is_whole && change.has_event);
        // The values that are held may lack a new column, or be those of another row that had this key.
        let has_all_columns = || change.names.iter().all(|name| layout.names.contains(name));
        !row.is_due || (has_all_columns() && (is_whole || new == old))
    }

    /// Takes the next row: its key, and the row itself unless a change stands for it. No change may follow.
    pub(super) fn take(&mut self) -> Option<(Key, Option<Row<C, E>>)> {
        let Held { key, cells, is_due } = self.rows.pop_front()?;
        Some((key, is_due.then(|| Row { layout: Arc::clone(&self.layout), cells })))
    }

    fn row(&mut self, identity: &[String]) -> Option<&mut Held<C>> {
        self.rows.get_mut(*self.indexes.get(identity)?)
    }
}

/// Values of some columns in a row.
fn identify<C: Cell>(columns: &[String], names: &[String], cells: &[C]) -> Option<Vec<String>> {
    let value = |column: &String| {
        let place = names.iter().position(|name| name == column)?;
        cells.get(place)?.identity().map(Cow::into_owned)
    };
    columns.iter().map(value).collect()
}
