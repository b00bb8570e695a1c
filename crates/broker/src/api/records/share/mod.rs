//! Records for share groups (KIP-932): each record to one member, which acknowledges it.
//!
//! # Layout
//! - `share_fetch`: acknowledgements, and records at once or when there are some; `share_acknowledge`: the former alone
//! - `caller`: checks that both begin with; `acknowledgements`: checked, taken in, and waited for
//! - `reading`: waits for records and acquires them
//! - `topics`: partitions by topic id, and errors for those that the member may not read
//!
//! Sessions and records in flight are in `crate::shares`.
mod acknowledgements;
mod caller;
#[cfg(test)]
mod queue_tests;
mod reading;
mod share_acknowledge;
mod share_fetch;
#[cfg(test)]
mod tests;
mod topics;

pub(crate) use share_acknowledge::share_acknowledge;
pub(crate) use share_fetch::{ShareFetchAnswer, share_fetch};
