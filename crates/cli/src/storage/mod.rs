//! `ottla storage`, the equivalent of `kafka-storage.sh`.
//!
//! Both Ottla and Apache Kafka can start on a directory formatted by this tool. A node formats a
//! new directory automatically; the tool lets an operator choose the cluster ID, features and
//! voters.

mod arguments;
mod directories;
mod format;
mod info;
mod restore;
mod scram;
mod subcommand;
mod voters;

pub(crate) use directories::{directories, metadata_directory, random_id};
pub(crate) use subcommand::run;
