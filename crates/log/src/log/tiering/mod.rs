//! The local log's side of tiered storage (KIP-405). This module does not access object storage.
//!
//! ```text
//! log start      local log start   highest remote offset      log end
//!     |-- remote only --|------ both ------|------ local only ------|
//! ```
//!
//! Leader epochs are retained from the log start offset, and their checkpoint is synced on every
//! change. Together with `log-start-offset-checkpoint`, it determines the log start offset at
//! startup, so no files beyond Kafka's are needed.
mod closed;
mod local_retention;
mod remote_part;
mod settings;
mod state;

pub use closed::{ClosedSegment, SegmentIndexes, SegmentSummary};
pub use remote_part::RemotePart;
pub use settings::TieringConfig;
pub(super) use state::RemoteState;
