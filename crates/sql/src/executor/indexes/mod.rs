//! The indexes of a view, and the reads that use them or the order of the view's key.
//!
//! Each stateful task indexes its own rows in its state, so an index is committed and restored with
//! them. A read uses an index only if the snapshot that it reads says that the index is complete. It
//! returns a superset of the rows that the query needs, and the query still filters and sorts them.
//!
//! # Stored encoding
//!
//! An index is identified by the number of its columns in one byte, and the position of each among the
//! view's values in four big-endian bytes. Indexes with the same columns therefore share their entries.
//!
//! - [`STATUS_PREFIX`] and the identifier are the key of the index's [`Status`]: 0 while it is being
//!   built, 1 if it is complete, or 2 while it is being deleted. The key at which that work continues
//!   follows.
//! - [`ENTRY_PREFIX`], the identifier, a row's [`sort_key`] and its key in the result's store are the
//!   key of an entry. The value is the length of the sort key in two big-endian bytes.

mod cursor;
mod intervals;
mod request;
mod selection;
mod writer;

use bytes::Bytes;

use crate::batch::write_ordered;
use crate::datum::Datum;
pub use cursor::RowCursor;
pub use request::RowRequest;
pub(crate) use selection::Ordering;
pub use selection::Selection;
pub(super) use writer::{IndexWriter, Progress};

/// Both are in the stage's own namespace.
const STATUS_PREFIX: [u8; 3] = [0, 0, 9];
const ENTRY_PREFIX: [u8; 3] = [0, 0, 10];
/// Sort keys are cut at this length, so that long values do not make entries too large for the state.
const SORT_KEY_BYTES_MAX: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Status {
    /// The rows before this key have entries, and so have all rows that have changed since.
    Building(Vec<u8>),
    Complete,
    /// No entries are left before this key.
    Deleting(Vec<u8>),
}

impl Status {
    fn encode(&self) -> Vec<u8> {
        match self {
            Self::Building(from) => [&[0], &from[..]].concat(),
            Self::Complete => vec![1],
            Self::Deleting(from) => [&[2], &from[..]].concat(),
        }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [0, from @ ..] => Some(Self::Building(from.to_vec())),
            [1] => Some(Self::Complete),
            [2, from @ ..] => Some(Self::Deleting(from.to_vec())),
            _ => None,
        }
    }
}

/// Returns a prefix, followed by the identifier of the index with these columns.
fn index_key(prefix: [u8; 3], columns: &[usize]) -> Vec<u8> {
    let mut key = prefix.to_vec();
    key.push(u8::try_from(columns.len()).expect("an index has few columns"));
    for column in columns {
        let column = u32::try_from(*column).expect("a statement's size limits its columns");
        key.extend(column.to_be_bytes());
    }
    key
}

/// Returns the columns of the index whose status has this key.
fn columns_in(status_key: &[u8]) -> Option<Vec<usize>> {
    let (columns, _) = status_key.get(STATUS_PREFIX.len() + 1..)?.as_chunks();
    Some(columns.iter().map(|column| u32::from_be_bytes(*column) as usize).collect())
}

/// Returns bytes that sort as these columns of a row do, except that long values can tie.
fn sort_key(values: &[Datum], columns: &[usize]) -> Vec<u8> {
    let mut key = Vec::new();
    columns.iter().for_each(|column| write_ordered((&values[*column]).into(), &mut key));
    key.truncate(SORT_KEY_BYTES_MAX);
    key
}

/// Returns the key of the row that an entry refers to. The entry's key starts with `prefix_len` bytes.
fn row_key(prefix_len: usize, key: &Bytes, value: &[u8]) -> Option<Bytes> {
    let start = prefix_len + usize::from(u16::from_be_bytes(value.try_into().ok()?));
    (start <= key.len()).then(|| key.slice(start..))
}

/// Returns the lowest key that is higher than `key`.
fn key_after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
