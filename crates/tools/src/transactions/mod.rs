//! `ottla transactions`: inspects transactions and aborts hanging ones, like
//! `kafka-transactions.sh`.
//!
//! # Layout
//! - `verb`: the entry point, which dispatches to an action
//! - `declared`: the subcommands and their flags
//! - `show`: listing and describing
//! - `hanging`: finding and aborting transactions that no producer will complete

mod declared;
mod hanging;
mod show;
mod verb;

pub use verb::run;
use verb::{failure_context, failed, now_ms};
