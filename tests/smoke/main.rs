//! One end-to-end test of each component against the `ottla` binary, for the quick tier.
//!
//! These tests need no other program and no privileges, and use only 127.0.0.1. A test of a special
//! case belongs in `tests/system`.
//!
//! # Layout
//! - `tools`: running the command-line tools
//! - `cluster`: replication, failover and mirrors
//! - `clients`: the Rust client and Streams
//! - `services`: the schema registry, SQL, the console and Connect
//! - `storage`: recovery, object storage and Iceberg tables
#![cfg(unix)]

mod clients;
mod cluster;
mod services;
mod storage;
mod tools;
