//! `ottla share-groups`: share groups and their offsets, as `kafka-share-groups.sh` shows and changes them.
//!
//! # Layout
//! - `verb`: from the command line to an action
//! - `options`: the options, and which of them go together
//! - `list`, `describe`, `reset`, `delete`, `redrive`: the actions
//! - `tables`: what `describe` prints

mod delete;
mod describe;
mod list;
mod options;
mod redrive;
mod reset;
mod tables;
mod verb;

pub use verb::run;
