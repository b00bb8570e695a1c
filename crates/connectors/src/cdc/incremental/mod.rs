//! Incremental snapshots: tables read chunk by chunk while their changes go on. Pure.
//!
//! A chunk is read between two marks in the database's log, which make its window. It is held back until the stream of changes
//! has reached the second mark, and follows the changes that pass meanwhile. So a row is written as it is at that place in the
//! stream, and never after a newer event.
//!
//! # Layout
//! - `snapshots`: the state machine; `progress`: its part of an offset
//! - `chunk`: rows that wait for their window to close
//! - `statements`: keys that order a table, and the SQL of a chunk

mod chunk;
mod progress;
#[cfg(test)]
mod simulation;
mod snapshots;
mod statements;

pub use chunk::{Cell, Change, Chunk, Closing, Row};
pub use progress::{Key, Progress, Range, Request, TABLES};
pub use snapshots::Snapshots;
pub use statements::{Column, Layout, Order, Statements};
