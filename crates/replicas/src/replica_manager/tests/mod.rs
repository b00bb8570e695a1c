//! Tests for the replica manager on an in-memory disk.
//!
//! # Layout
//! - `reconcile`: applying metadata updates
//! - `loading`: opening logs at startup
//! - `directories`: multiple log directories
//! - `damaged`: logs with damaged segments
//! - `jobs`: the job monitor
//! - `lost`: lost replicas
//! - `reused_names`: new logs with the name of an earlier log
mod damaged;
mod directories;
mod full;
mod jobs;
mod loading;
mod lost;
mod reconcile;
mod reused_names;
