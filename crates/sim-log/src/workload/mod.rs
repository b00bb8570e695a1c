//! The random workload of a running node.
//!
//! # Layout
//! - `step`: chooses a step
//! - `produce`: appends by clients and followers
//! - `journal`: write-ahead log commits
//! - `upkeep`: all other steps
mod journal;
mod produce;
mod step;
mod upkeep;
