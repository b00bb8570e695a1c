//! Reads remote records on any replica.
//!
//! # Layout
//! - `fetch`: batches and their aborted transactions
//! - `timestamps`: offset lookups by timestamp
//! - `search`: searches the remote segments and then the local log
//! - `cursor`: iterates over one segment's batches using ranged reads
//! - `cache`: an in-memory cache of manifests and indexes
mod cache;
mod cursor;
mod fetch;
mod search;
mod timestamps;

pub use cache::INDEX_CACHE_BYTES_MAX;
pub(crate) use cache::IndexCache;
pub use fetch::RemoteRecords;
