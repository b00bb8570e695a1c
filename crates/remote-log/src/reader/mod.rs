//! Reads of remote records, by any replica.
//!
//! # Layout
//! - `fetch`: batches and their aborted transactions; `times`: offsets by timestamp
//! - `search`: the way through remote segments to the local ones
//! - `cursor`: the batches of one segment, range by range; `cache`: manifests and indexes in memory
mod cache;
mod cursor;
mod fetch;
mod search;
mod times;

pub use cache::INDEX_CACHE_BYTES_MAX;
pub(crate) use cache::IndexCache;
pub use fetch::RemoteRecords;
