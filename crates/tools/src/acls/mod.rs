//! `ottla acls`: adds, removes and lists ACLs, like `kafka-acls.sh`.
//!
//! As in the Apache tool, a usage error is printed with the help, and a runtime error goes to
//! standard output.
//!
//! # Layout
//! - `command`: adding, removing and listing
//! - `cli`: the options and their valid combinations
//! - `arguments`: the resources and ACLs specified on the command line
//! - `display`: formatting of resources and ACLs

mod arguments;
mod cli;
mod command;
mod display;

pub use command::run;
