//! Incremental fetch sessions (KIP-227).
//!
//! A fetcher sends its full list of partitions once. After that, requests and responses contain
//! only changes. This module performs no I/O: the caller supplies the time and random numbers.

pub mod cache;
pub mod context;
pub mod session;

pub use cache::FetchSessions;
pub use context::{FetchContext, SessionRequest};
pub use session::{IdleRead, PartitionKey, ReportedState, SessionResponse, TopicKey};

/// The session ID that means no session.
pub const NO_SESSION: i32 = 0;
/// The epoch used to request a new session.
pub const INITIAL_EPOCH: i32 = 0;
/// The epoch of a request that uses no session or closes its session.
pub const FINAL_EPOCH: i32 = -1;

/// Returns the epoch after `epoch`. It wraps around to 1, skipping [`INITIAL_EPOCH`].
#[must_use]
pub const fn next_epoch(epoch: i32) -> i32 {
    match epoch {
        i32::MIN..0 => FINAL_EPOCH,
        i32::MAX => 1,
        _ => epoch + 1,
    }
}

#[cfg(test)]
mod tests;
