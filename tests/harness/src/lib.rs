//! The harness for tests that run the `ottla` binary. It owns their processes, addresses, logs,
//! waiting and seeds, and knows nothing about what a test checks.
//!
//! Every process is stopped by its process ID when its handle is dropped, and a failing test prints
//! the output of its processes. A test that only needs a cluster starts a
//! [`test_cluster::TestCluster`]. A test of the node's own process uses a [`node::Setup`].
//!
//! # Layout
//! - `test_cluster`: `ottla test-cluster` and its control interface
//! - `node`: `ottla start`, loopback addresses, and the path of the binary
//! - `service`: a standalone schema registry, SQL server or Connect worker
//! - `process`: any other program; `logs`: keeping the output of a process
//! - `wait`: waiting for conditions; `random`: seeded random numbers

#![cfg(unix)]

pub mod logs;
pub mod node;
pub mod process;
pub mod random;
pub mod service;
pub mod test_cluster;
pub mod wait;
