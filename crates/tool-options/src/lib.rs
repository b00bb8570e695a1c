//! Argument parsing, help, connections, messages and exit codes shared by the Kafka tools.
//!
//! # Layout
//! - [`options`]: argument parsing and help
//! - [`old_options`]: options used by scripts written for older Kafka versions
//! - [`mode`]: how `ottla` subcommands differ from the Apache tools
//! - [`files`]: user-written files
//! - [`connect`]: creating a client from the command line
//! - [`profile`]: named clusters
//! - [`local_broker`]: failing fast when no node is running on this machine
//! - [`advertised`]: the warning about brokers that advertise unreachable addresses
//! - [`output`], [`progress`], [`failure`]: printing, logging and errors
//! - `reason`: error messages without Java's boilerplate
//! - [`binary_output`]: printing bytes that may not be text
//! - [`java_options`]: `KAFKA_OPTS` and similar variables
//! - [`message_json`]: Kafka messages as JSON, in Jackson's format
pub mod advertised;
pub mod binary_output;
pub mod connect;
pub mod failure;
pub mod files;
pub mod java_options;
pub mod local_broker;
pub mod message_json;
pub mod mode;
pub mod old_options;
pub mod options;
pub mod output;
pub mod profile;
pub mod progress;
mod reason;
