//! The journal of a broker: numbered objects, each written once by the broker or, as a fence, by another.
//!
//! The broker learns the content of every number before it goes on to the next, so it cannot pass a fence unread. It
//! announces a start before it deletes: a fence below the start may have been written after the broker passed it.
//!
//! # Layout
//! - `object`: the format; `listing`: the objects of a journal and its start; `reading`: one partition's entries
//! - `members`: the partitions that claim the journal; `upload`: the next object; `gather`: its records
//! - `trim`: deleting what snapshots cover; `fence`: stopping another broker
mod fence;
mod gather;
mod listing;
mod members;
pub(crate) mod object;
mod reading;
mod trim;
mod upload;

pub(crate) use fence::Takers;
pub(crate) use listing::Listing;
pub use upload::{Journal, Uploaded};
