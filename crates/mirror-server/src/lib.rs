//! A broker's side of cluster mirrors. The broker is an ordinary client of each source cluster.
//!
//! # Layout
//! - `service`: starts and stops a `link` for each mirror in the metadata
//! - `requests`, `describe`, `preview`: the requests of tools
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
mod preview;
mod requests;
mod rounds;
mod schemas;
mod service;
mod source;
mod topics;

pub use acls::AUTHORIZER_FEATURE;
pub use host::HostParts;
pub use service::RunningMirrors;

/// The number of names that a finding lists.
const LISTED_MAX: usize = 20;

/// Returns `subject` followed by the first items, or `None` if there are no items.
fn sentence(subject: &str, items: impl IntoIterator<Item = impl ToString>) -> Option<String> {
    let mut items = items.into_iter().fuse();
    let mut listed: Vec<_> = items.by_ref().take(LISTED_MAX).map(|item| item.to_string()).collect();
    if let more @ 1.. = items.count() {
        listed.push(format!("and {more} more"));
    }
    (!listed.is_empty()).then(|| format!("{subject}: {}.", listed.join("; ")))
}
