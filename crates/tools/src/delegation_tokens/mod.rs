//! `ottla delegation-tokens`: manages short-lived credentials (KIP-48), like
//! `kafka-delegation-tokens.sh`.
//!
//! # Layout
//! - `command`: creating, renewing, expiring and describing tokens
//! - `cli`: the options and their valid combinations

mod declared;
mod verb;

pub use command::run;
