//! Tests for Kafka Connect workers.
//!
//! # Layout
//! - `worker`: the worker process and HTTP requests to it
//! - `in_process`: an in-process worker with test-defined connectors
//! - `responses`: REST responses, checked against `tests/golden/connect`
//! - `buffering`: sinks that buffer records
//! - `tasks`: tasks across restarts, crashes and errors
//! - `warnings`: task warnings and preflight checks
//! - `exactly_once`: exactly-once sources
//! - `plugins`: schema registry converters, and connectors that are external programs

mod buffering;
mod exactly_once;
mod in_process;
mod plugins;
mod responses;
mod tasks;
mod warnings;
pub mod worker;

pub use exactly_once::committed;
pub use worker::{Worker, wait};
