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
//! - `cargo`: work tree paths and cargo commands
//! - `clients`: Apache Kafka and third-party clients, installed in a cache
//! - `report`: test counts and durations
//!
//! Only the last three modules exist on Windows.

#[cfg(unix)]
pub mod address;
#[cfg(all(unix, feature = "full"))]
pub mod bucket;
#[cfg(unix)]
pub mod child;
#[cfg(unix)]
pub mod launch;
#[cfg(unix)]
pub mod logs;
#[cfg(unix)]
pub mod minio;
#[cfg(unix)]
pub mod node;
#[cfg(unix)]
pub mod process;
#[cfg(unix)]
pub mod random;
#[cfg(unix)]
pub mod server;
#[cfg(all(unix, feature = "full"))]
pub mod service;
#[cfg(all(unix, feature = "full"))]
pub mod test_cluster;
#[cfg(unix)]
pub mod wait;

mod cargo;
mod clients;
mod report;

pub use cargo::{
    add_lints, cargo, example, log_directory, ottla_binary, root, sysroot, target_directory,
};
pub use clients::{Clients, cache_directory};
pub use report::{CaseCounts, Report, ReportEntry, TestCounts, exit_code, parse_summary_line};
