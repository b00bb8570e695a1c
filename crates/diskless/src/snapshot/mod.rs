//! Partition snapshots in object storage.
//!
//! # Layout
//! - `manifest`: the manifest format
//! - `chain`: reads the latest manifest and commits the next
//! - `plan`: decides, under the log's lock, which pieces can be reused
//! - `pieces`: uploads new pieces
//! - `segments`: the list of remote segments in a tiered log's snapshot
//! - `leaders`: the writers of the latest manifests
mod chain;
mod leaders;
mod manifest;
mod pieces;
mod plan;
mod segments;

pub use leaders::StoredLeader;

pub(crate) use chain::LatestManifest;
pub(crate) use manifest::{
    Claim, FencingToken, MAGIC as MANIFEST_MAGIC, Manifest, Piece, RemoteSegments,
};
pub(crate) use pieces::PieceWriter;
pub(crate) use plan::{CompactionVersion, PlanOptions, SnapshotPlan};
