//! Record delivery for share groups (KIP-932). Each record is delivered to one member at a time,
//! and that member acknowledges it.
//!
//! Share sessions and in-flight records are managed in `crate::shares`.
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
pub(crate) use share_fetch::{ShareFetchOutput, share_fetch};
