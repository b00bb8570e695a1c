//! Support for classic members in consumer groups.
//!
//! # Layout
//! - `members`: requests from classic members
//! - `migration`: group upgrades and downgrades
//! - `embedded`: the embedded consumer protocol
mod embedded;
mod members;
mod migration;

pub(crate) use members::JoinOutcome;
