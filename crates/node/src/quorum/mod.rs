//! Runs this node's replica of the metadata log, as a voter in the quorum or, on a broker, as an
//! observer.
//!
//! # Contract
//! A single thread owns the log on disk, the `ottla_raft` core, the committed image and, while this
//! node is the active controller, the controller state machine. As the core requires, the thread
//! executes effects in order and completes each effect before starting the next. A vote is
//! therefore on disk before its response is sent, and a follower's fetch offset covers only synced
//! records.
//!
//! The state machine makes decisions based on the end of the log, including uncommitted records.
//! Its batches are passed to the core at `append_position` and come back as `Append` and `Flush`
//! effects, followed by `Commit` once a majority has them. Only then are the records published, and
//! only after that are the responses sent. A leader change drops the state machine, and the next
//! active controller starts from the committed image, so nothing ever has to be rolled back.
//!
//! A standalone node is a single-voter quorum. It commits by syncing its own log and sends no
//! messages.
pub mod handle;
mod inbox;
pub(crate) mod metrics;
pub mod replica;
mod requests;
pub(crate) mod settings;
pub mod start;
pub mod state;

pub use handle::QuorumHandle;
pub use replica::ReplicaParts;
pub(crate) use requests::host_and_port;
pub use start::start;
pub use state::{ControllerAddress, QuorumState};
