//! The journal for diskless topics: a sequence of numbered objects for each broker and broker
//! epoch.
//!
//! Each object is written once, with a conditional write. It contains either the broker's new
//! batches for its diskless partitions or a fence written by another broker. Records are
//! acknowledged only after the object that contains them has been written.
//!
//! The broker learns the contents of each sequence number before it moves to the next: either its
//! own write succeeds, or it reads the object that was already there. It therefore cannot pass a
//! fence without reading it. The fenced partitions stop acknowledging records, while the broker's
//! other partitions continue.
//!
//! Deleting an object makes its number available again, so a late fence could succeed at a number
//! that the broker has already passed. To prevent this, a start marker is written before any
//! deletion, and a fence below the start is invalid. Conversely, every number between the start and
//! a valid fence has been written, so a missing object in that range means data loss.
mod fence;
mod gather;
mod listing;
mod members;
pub(crate) mod object;
mod pacing;
mod reading;
mod sizing;
mod trim;
mod unless_hung;
mod upload;
mod write;

pub(crate) use fence::FailoverState;
pub(crate) use listing::JournalListing;
pub use upload::{Journal, UploadStats};
