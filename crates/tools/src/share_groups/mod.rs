//! `ottla share-groups`: manages share groups and their offsets, like `kafka-share-groups.sh`.
//!
//! # Layout
//! - `command`: the entry point, which dispatches to an action
//! - `options`: the options and their valid combinations
//! - `list`, `describe`, `reset`, `delete`, `redrive`: the actions
//! - `tables`: the output of `describe`

mod command;
mod delete;
mod describe;
mod list;
mod options;
mod redrive;
mod reset;
mod tables;

pub use command::run;
