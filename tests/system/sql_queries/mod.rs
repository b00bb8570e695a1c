//! Results of SQL queries on a real node, with several partitions.

mod backlogs;
mod crash_warning;
#[expect(dead_code, reason = "only the simulated tasks use late records")]
#[path = "../../../crates/sql/tests/generated/deployment.rs"]
mod deployment;
mod dropped_rows;
mod generated;
mod inserts;
mod languages;
#[cfg(target_os = "linux")]
mod memory;
mod notices;
mod one_time;
mod output;
mod partitioners;
mod postgres;
mod pull;
mod push;
mod restarts;
mod retention;
mod scans;
mod server;
mod shared_topics;
mod standard;
#[path = "../../../crates/sql/tests/generated/states.rs"]
mod states;
mod undeclared;
mod views;
mod watermarks;
