//! The replica manager on a disk in memory.
//!
//! # Layout
//! - `reconcile`: partitions follow the metadata; `loading`: logs at the start; `directories`: several of
//!   them
mod directories;
mod jobs;
mod loading;
mod lost;
mod reconcile;
mod reused_names;
