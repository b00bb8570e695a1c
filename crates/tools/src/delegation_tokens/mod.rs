//! `ottla delegation-tokens`: manages short-lived credentials (KIP-48), like
//! `kafka-delegation-tokens.sh`.
//!
//! # Layout
//! - `command`: creating, renewing, expiring and describing tokens
//! - `cli`: the options and their valid combinations

mod cli;
mod command;

pub use command::run;
