//! `ottla delegation-tokens`: manages short-lived credentials (KIP-48), like
//! `kafka-delegation-tokens.sh`.
//!
//! # Layout
//! - `verb`: creating, renewing, expiring and describing tokens
//! - `declared`: the options and their valid combinations

mod declared;
mod verb;

pub use verb::run;
