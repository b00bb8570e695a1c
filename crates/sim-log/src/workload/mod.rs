//! The random workload for a running node.
//!
//! # Layout
//! - `step`: chooses a step
//! - `produce`: appends by clients and followers
//! - `wal`: write-ahead log commits
//! - `maintenance`: all other steps
mod maintenance;
mod produce;
mod step;
mod wal;
