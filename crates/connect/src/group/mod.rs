//! Distributed mode: group membership, leadership and work assignment.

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
