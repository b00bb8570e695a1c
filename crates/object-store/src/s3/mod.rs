//! A bucket of S3, or of a server that is compatible with it.
//!
//! # Layout
//! - `bucket`: the operations; `unfinished`: uploads that nobody has completed
//! - `login`: the choice of credentials; `profile`: those in the profile file
//! - `http`: requests of the library over our own client; `errors`: its errors as ours

mod bucket;
mod errors;
mod http;
mod login;
mod profile;
mod unfinished;

pub(crate) use bucket::Bucket;
