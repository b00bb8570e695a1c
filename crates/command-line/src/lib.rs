//! Command lines, help, connections, messages and exit codes of Kafka's tools.
//!
//! # Layout
//! - [`options`]: command lines and help
//! - [`old_options`]: options that scripts for older Kafkas use
//! - [`mode`]: where `ottla VERB` differs from Apache's tools
//! - [`files`]: files that people write
//! - [`connect`]: from the command line to a client
//! - [`local_broker`]: quick answers when no node runs on this machine
//! - [`output`], [`failure`]: printing, log lines and errors; `reason`: errors without Java's words
//! - [`binary_output`]: printing bytes that may not be text
//! - [`log_targets`]: former names of log targets
//! - [`java_options`]: `KAFKA_OPTS` and the like
//! - [`message_json`]: Jackson's JSON of Kafka's messages
pub mod binary_output;
pub mod connect;
pub mod failure;
pub mod files;
pub mod java_options;
pub mod local_broker;
pub mod log_targets;
pub mod message_json;
pub mod mode;
pub mod old_options;
pub mod options;
pub mod output;
mod reason;
