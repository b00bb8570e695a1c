//! One file of records and its indexes.
//!
//! # Layout
//! - `state`: fields and accessors; `write`: appending, closing, truncating
//! - `file`: opened when needed; `entries`: fixed-size entries, below both indexes
//! - `offset_index`, `time_index`, `transaction_index`: the three indexes; `index_bytes`: the same in memory
//! - `scan`: walking over batches; `search`: finding offsets and timestamps
//!
//! Both indexes are hints: a search checks the batch that an entry points to.
mod entries;
mod file;
mod index_bytes;
mod offset_index;
mod scan;
mod search;
mod state;
mod time_index;
mod transaction_index;
mod write;

pub(crate) use file::{FileName, Home, LazyFile};
pub(crate) use scan::{Found, Located, Scan};
pub(crate) use search::{LogPosition, TimestampedRecord};
pub(crate) use state::{AppendedBatch, Segment};
pub(crate) use transaction_index::AbortedRange;
