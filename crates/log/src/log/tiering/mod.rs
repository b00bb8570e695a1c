//! The log's side of tiered storage (KIP-405). It knows no store.
//!
//! ```text
//! log start      local log start   highest remote offset      log end
//!     |-- remote only --|------ both ------|------ local only ------|
//! ```
//!
//! Leader epochs are kept from the log start on, and their file is synced at every change: with
//! `log-start-offset-checkpoint` it tells the next start where the log begins. No file is added to Kafka's.
//!
//! # Layout
//! - `settings`: the keys of a topic; `state`: the three offsets
//! - `closed`: a segment for the copier; `local_retention`: its removal from the disk
//! - `remote_part`: epochs and producers of records that are remote only
mod closed;
mod local_retention;
mod remote_part;
mod settings;
mod state;

pub use closed::{ClosedSegment, SegmentIndexes, SegmentSummary};
pub use remote_part::RemotePart;
pub use settings::Tiering;
pub(super) use state::Remote;
