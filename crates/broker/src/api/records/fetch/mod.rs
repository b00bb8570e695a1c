//! Fetch, versions 4 to 18.
//!
//! Finds the records of many partitions, waits (woken by appends) until there are enough of them, and
//! answers with slices of files that the transport sends without copying. Records in remote storage are
//! read beside the request, which waits for them only while it has no others.
//! v5: log start offset.  v7: sessions.  v9: leader epochs.  v11: read from followers.  v12: diverging
//! epochs.  v13: topic ids.  v15: replica state.  v16: leaders' endpoints.
//!
//! # Layout
//! - `request`: the request from its session to its response; `params`: its parameters
//! - `selection`: partitions that the sender may read, and errors for the others
//! - `wait`: waits until there are enough records; `read`: reads all partitions once
//! - `quota`: consumers over their quota; `response`: the response of each partition, and of the whole
mod params;
mod quota;
mod read;
mod request;
mod response;
mod selection;
mod wait;

pub(crate) use request::fetch;
pub(crate) use response::FetchAnswer;
