//! The reference checks that `cargo xtask` runs, with one module per subcommand. They test a build
//! against real clients, Apache Kafka and Kafka Streams, and run pipelines whose components are
//! killed with `kill -9`.

mod conformance;
mod differ;
mod drill;
mod nginx;
mod pipeline;
mod streams;

use clap::Parser;
use std::process::ExitCode;

/// The xtask subcommands that this program implements
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Task {
    /// Test a fresh server with real clients
    Conformance(conformance::Options),
    /// Send the same requests to Apache Kafka and Ottla, and compare the responses
    Differ(differ::Options),
    /// Copy a topic exactly once with each of four clients while the node is repeatedly killed
    Drill(drill::Options),
    /// Run applications on ottla-streams and on Kafka Streams, and compare their results
    Streams(streams::Options),
    /// Send an access log through Kafka's command-line tools, with kill -9 along the way
    Nginx,
    /// Send an access log through Kafka Connect and Kafka Streams, with kill -9 along the way
    Pipeline(pipeline::Options),
}

fn main() -> ExitCode {
    let root = harness::root();
    harness::exit_code(match Task::parse() {
        Task::Conformance(options) => conformance::run(root, &options),
        Task::Differ(options) => differ::run(root, &options),
        Task::Drill(options) => drill::run(root, &options),
        Task::Streams(options) => streams::run(root, &options),
        Task::Nginx => nginx::run(root),
        Task::Pipeline(options) => pipeline::run(root, &options),
    })
}
