//! Shared by the project's commands (`xtask`), its judges and its benches.
//!
//! # Layout
//! - `cargo`: the work tree, and how it is built
//! - `clients`: Apache Kafka and the clients of others, set up in a cache
//! - `servers`: ports, settings and logs of servers that a run starts
//! - `minio`: a server for S3
//! - `report`: counts and minutes of everything that a command ran

mod cargo;
mod clients;
pub mod minio;
mod report;
mod servers;

pub use cargo::{
    add_lints, cargo, example, linted, log_folder, ottla_binary, root, sysroot, target_folder,
};
pub use clients::{Clients, cache_folder};
pub use report::{Entry, Outcome, Report, closing_line, exit_code};
pub use servers::{CLUSTER_ID, free_port, last_lines, single_kafka, spawn_logged};
