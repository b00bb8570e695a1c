//! `ottla storage`, the counterpart of `kafka-storage.sh`.
//!
//! Ottla and Apache Kafka both start on a formatted directory. A node formats a new directory by itself;
//! this tool lets an operator choose the cluster's id, features and voters.
//!
//! # Layout
//! - `verb`: runs the subcommand
//! - `directories`: log directories of a node
//! - `declared`: subcommands and their arguments
//! - `format`: writing directories
//! - `voters`: the first quorum of a cluster
//! - `scram`: the first users of a cluster
//! - `restore`: directories from an object store
//! - `info`: state of formatted directories

mod declared;
mod directories;
mod format;
mod info;
mod restore;
mod scram;
mod verb;
mod voters;

pub(crate) use directories::random_id;
pub(crate) use verb::run;
