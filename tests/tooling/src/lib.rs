//! Helpers shared by `xtask`, the reference checks and the benchmarks.
//!
//! # Layout
//! - `cargo`: work tree paths and cargo commands
//! - `clients`: Apache Kafka and third-party clients, installed in a cache
//! - `report`: test counts and durations

mod cargo;
mod clients;
mod report;

pub use cargo::{
    add_lints, cargo, example, log_directory, ottla_binary, root, sysroot, target_directory,
};
pub use clients::{Clients, cache_directory};
pub use report::{CaseCounts, Report, ReportEntry, TestCounts, exit_code, parse_summary_line};
