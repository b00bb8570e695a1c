//! Tools that produce and consume records: the console tools, the performance tests and the
//! verifiable clients.
//!
//! Each subcommand has its own directory, with a `run` function that takes the arguments. The share
//! group variants are the `share` modules of the three consumers.
//!
//! # Layout
//! - [`console_producer`], [`console_consumer`]: producing from and consuming to a terminal
//! - [`tail`]: printing records as the web console shows them
//! - [`load`]: writing a CSV or JSON Lines file to a topic
//! - `cluster_options`: the connection options of those two tools
//! - [`producer_perf_test`], [`consumer_perf_test`]: performance tests
//! - [`verifiable_producer`], [`verifiable_consumer`]: clients that print every event as JSON
//!   (`verifiable_events`, `verifiable_options`)
//! - [`schema_formats`]: console tools that use a schema registry
//! - `key_values`: properties on the command line
//! - `rewind`: keeping unreported records out of commits
//! - `interrupt`: clean shutdown on Ctrl-C
mod cluster_options;
pub mod console_consumer;
pub mod console_producer;
pub mod consumer_perf_test;
mod in_flight;
mod interrupt;
mod key_values;
pub mod load;
pub mod producer_perf_test;
mod rewind;
pub mod schema_formats;
pub mod tail;
pub mod verifiable_consumer;
mod verifiable_events;
mod verifiable_options;
pub mod verifiable_producer;
