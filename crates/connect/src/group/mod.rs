//! Distributed mode: group membership, leadership and work assignment.
//!
//! # Layout
//! - `member`: this worker's group membership
//! - `probe`: detects loss of contact with the coordinator
//! - `assignor`: the leader's assignment algorithm; no I/O
//! - `protocol`: the wire format of the group protocol; no I/O
//! - `logs`: the config, status and offsets topics
//! - `config_writer`: the leader's writes to the config topic
//! - `forward`: forwards REST requests to other workers
//! - `leader`: a worker's requests to the leader
//! - `signature`: authenticates requests between workers

mod assignor;
mod config_writer;
mod forward;
mod leader;
mod logs;
mod member;
mod probe;
mod protocol;
mod signature;

pub use config_writer::ConfigWriter;
pub use forward::forward;
pub use leader::Leader;
pub use logs::{Logs, OpenLogs, create_internal_topics};
pub use member::{Membership, WorkerComponents, join};
pub use signature::{HEADERS as SIGNATURE_HEADERS, Signature, check as check_signature};
