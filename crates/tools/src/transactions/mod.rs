//! `ottla transactions`: inspects transactions and aborts hanging ones, like
//! `kafka-transactions.sh`.
//!
//! # Layout
//! - `command`: the entry point, which dispatches to an action
//! - `cli`: the subcommands and their flags
//! - `show`: listing and describing
//! - `hanging`: finding and aborting transactions that no producer will complete

mod cli;
mod command;
mod hanging;
mod show;

pub use command::run;
use command::{failed, failure_context, now_ms};
