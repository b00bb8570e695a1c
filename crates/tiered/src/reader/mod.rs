//! Reads remote records on any replica.
mod cache;
mod cursor;
mod fetch;
mod search;
mod timestamps;

pub use cache::INDEX_CACHE_BYTES_MAX;
pub(crate) use cache::IndexCache;
pub(crate) use cursor::read_records;
pub use fetch::RemoteRecords;
