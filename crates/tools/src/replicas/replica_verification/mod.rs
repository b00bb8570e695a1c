//! `ottla replica-verification`: checks that all replicas hold the same records, like
//! `kafka-replica-verification.sh`.
//!
//! The tool repeatedly fetches each partition from all of its brokers in parallel, and compares the
//! batches up to the high watermark.

mod command;
mod compare;
mod fetch;

pub use command::run;
