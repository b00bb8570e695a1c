//! Snapshots of a partition.
//!
//! # Layout
//! - `manifest`: the format; `chain`: the newest manifest, and the next one
//! - `plan`: the pieces that stay, decided under the log's lock; `pieces`: writing the others
//! - `segments`: the remote segments that the snapshot of a tiered log lists
//! - `leaders`: the writers of the newest manifests
mod chain;
mod leaders;
mod manifest;
mod pieces;
mod plan;
mod segments;

pub use leaders::StoredLeader;

pub(crate) use chain::Newest;
pub(crate) use manifest::{Claim, MAGIC as MANIFEST_MAGIC, Manifest, Piece, Rank, Remote};
pub(crate) use pieces::PieceWriter;
pub(crate) use plan::{Compactions, Plan, Wish};
