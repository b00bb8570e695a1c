//! Fetch, versions 4 to 18.
//!
//! Locates the records of the requested partitions and, if there are too few, waits to be woken by
//! appends. The response consists of file slices that the transport sends without copying. Records
//! in remote storage are read in the background, and the request waits for them only if it does not
//! have enough other data.
//!
//! - v5: log start offset
//! - v7: fetch sessions
//! - v9: leader epochs
//! - v11: follower fetching
//! - v12: diverging epochs
//! - v13: topic IDs
//! - v15: replica state
//! - v16: leader endpoints
mod params;
mod quota;
mod read;
mod request;
mod response;
mod selection;
mod wait;

pub(crate) use request::fetch;
pub(crate) use response::FetchOutput;
