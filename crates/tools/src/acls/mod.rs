//! `ottla acls`: adds, removes and lists ACLs, like `kafka-acls.sh`.
//!
//! As in the Apache tool, a usage error is printed with the help, and a runtime error goes to
//! standard output.

mod arguments;
mod cli;
mod command;
mod display;

pub use command::run;
