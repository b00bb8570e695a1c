//! Partition snapshots in object storage.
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
