//! A broker's side of cluster mirrors. The broker is an ordinary client of each source cluster.
//!
//! # Layout
//! - `service`: starts and stops a `link` for each mirror in the metadata
//! - `requests`, `describe`: the requests of tools
//! - `host`: this broker, and its channel to the controller
//! - `source`: the connection to a source cluster
//! - `copying`: copies the records of the partitions that this broker leads, and stops them
//! - `rounds`: periodically copies `topics`, `acls`, the offsets of `groups`, and `schemas`
//! - `compare`: compares records for `--verify`
//! - `metrics`, `health`: lag, states and failures

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod acls;
mod compare;
mod copying;
mod describe;
mod groups;
mod health;
mod host;
mod link;
mod metrics;
mod requests;
mod rounds;
mod schemas;
mod service;
mod source;
mod topics;

pub use acls::AUTHORIZER_FEATURE;
pub use host::HostParts;
pub use service::RunningMirrors;
