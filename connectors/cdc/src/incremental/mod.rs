//! Incremental snapshots, which read tables in chunks while change streaming continues. Performs no
//! I/O.
//!
//! Each chunk is read between two watermarks in the database's log, which delimit its window. The
//! rows are buffered until the change stream reaches the second watermark. In the meantime, every
//! streamed change is applied to the buffer: a row is dropped if it was deleted or if a change
//! event carried all of its values, and is otherwise updated with the values that were sent. If a
//! change cannot be applied, as with a truncation, the chunk is read again.
//!
//! When the window closes, all remaining rows are emitted before the stream continues. Each row
//! therefore has the state it had at that position in the stream, and never follows a newer event
//! for the same key. The last emitted key is stored in the source offset, so a restart resumes
//! after it.

mod chunk;
mod progress;
#[cfg(test)]
mod simulation;
mod snapshots;
mod statements;

pub use chunk::{Cell, Change, Chunk, Row, WindowEnd};
pub use progress::{Key, Range, Refresh, Request, SnapshotProgress, TABLES};
pub use snapshots::Snapshots;
pub use statements::{Column, Layout, Order, Statements};
