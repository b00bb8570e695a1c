//! The harness for tests, benchmarks and commands that run the `ottla` binary. It owns their
//! processes, addresses, logs, waiting and seeds, and knows nothing about what a test checks.
//!
//! Every process is a [`child::ChildProcess`], which is killed when it is dropped, and whose output
//! a failing test prints. A test that only needs a cluster starts a `TestCluster`. A test of the
//! node's own process uses a [`node::Setup`]. Both panic on failure. Programs such as `xtask`, which
//! return errors instead, use [`launch`].
//!
//! # Layout
//! - `child`: a running process; `logs`: its output
//! - `launch`: the commands that format and start a node of Ottla or Apache Kafka
//! - `node`: a node in a test, and the path of the binary
//! - `test_cluster`: `ottla test-cluster` and its control interface
//! - `service`: a standalone schema registry, SQL server or Connect worker
//! - `server`: a third-party server; `minio`, `bucket`: an S3-compatible server
//! - `process`: any other program that a test restarts
//! - `address`: loopback addresses and ports
//! - `wait`: waiting for conditions; `random`: seeded random numbers

#![cfg(unix)]

pub mod address;
#[cfg(feature = "full")]
pub mod bucket;
pub mod child;
pub mod launch;
pub mod logs;
pub mod minio;
pub mod node;
pub mod process;
pub mod random;
pub mod server;
#[cfg(feature = "full")]
pub mod service;
#[cfg(feature = "full")]
pub mod test_cluster;
pub mod wait;
