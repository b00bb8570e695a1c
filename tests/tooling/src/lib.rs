//! Helpers shared by `xtask`, the reference checks and the benchmarks.
//!
//! # Layout
//! - `cargo`: work tree paths and cargo commands
//! - `clients`: Apache Kafka and third-party clients, installed in a cache
//! - `servers`: ports, settings and logs of test servers
//! - `minio`: an S3-compatible server
//! - `report`: test counts and durations

mod cargo;
mod clients;
pub mod minio;
mod report;
mod servers;

pub use cargo::{
    add_lints, cargo, cargo_with_lints, example, log_directory, ottla_binary, root, sysroot,
    target_directory,
};
pub use clients::{Clients, cache_directory};
pub use report::{Report, ReportEntry, TestCounts, exit_code, parse_summary_line};
pub use servers::{CLUSTER_ID, free_port, last_lines, single_node_kafka_settings, spawn_logged};
