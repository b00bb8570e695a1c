//! Development commands: `cargo xtask <subcommand>`, with one module per subcommand.
//!
//! Reference checks, crash tests and benchmarks are separate programs in `tests/judges` and
//! `bench/runner`. The `programs` module builds and runs them.
//!
//! Only `test-portable` exists on Windows. The other subcommands depend on Unix processes,
//! permissions or paths.

#[cfg(unix)]
mod clients;
#[cfg(unix)]
mod clouds;
#[cfg(unix)]
mod commands;
#[cfg(unix)]
mod cross;
#[cfg(unix)]
mod docs;
#[cfg(unix)]
mod faults;
#[cfg(unix)]
mod generate;
#[cfg(unix)]
mod install;
#[cfg(unix)]
mod life;
#[cfg(unix)]
mod lint;
#[cfg(unix)]
mod package;
#[cfg(unix)]
mod platforms;
mod portable;
#[cfg(unix)]
mod previous_release;
#[cfg(unix)]
mod programs;
#[cfg(unix)]
mod release_check;
#[cfg(unix)]
mod releases;
#[cfg(unix)]
mod sim;
#[cfg(unix)]
mod simulate;
#[cfg(unix)]
mod simulate_bugs;
#[cfg(unix)]
mod soak;
#[cfg(unix)]
mod test;
#[cfg(unix)]
mod tidy;

use clap::{Parser, Subcommand};
#[cfg(unix)]
use programs::ForwardedArguments;
use std::ffi::OsString;
use std::process::ExitCode;

/// Development commands for Ottla
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Arguments {
    #[command(subcommand)]
    verb: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    #[cfg(unix)]
    #[command(flatten)]
    Unix(UnixTask),
    /// Run the library and tool unit tests, and start the binary; works on macOS and Windows too
    #[command(hide = cfg!(unix))]
    TestPortable,
}

#[cfg(unix)]
#[derive(Debug, Subcommand)]
enum UnixTask {
    /// Run every Rust test, or only those that a change can affect
    Test(test::Options),
    /// Run the suites with real clients and Apache Kafka, or any suite by name
    Clients(clients::Options),
    /// Run all test suites with new seeds, least recently run first
    Soak(soak::Options),
    /// Run whole clusters and their clients under deterministic simulation
    Simulate(ForwardedArguments),
    /// Check the formatting, clippy's lints, crate dependencies and generated files
    Lint,
    /// Regenerate the documentation derived from the code
    Docs,
    /// Generate the protocol's messages from Kafka's definitions
    Gen(generate::Options),
    /// Benchmark Ottla against Apache Kafka
    Bench(ForwardedArguments),
    /// Write archives, Debian packages, container image files and the test kit, with checksums
    Package(package::Options),
    /// Compile for macOS, Windows and ARM64, and run what this machine can emulate
    Platforms(platforms::Options),
    /// Check licenses, workflows, the public crates and the previous release's manual, and run all short suites
    ReleaseCheck(release_check::Options),

    // `lint` and the suites of `clients` run these subcommands.
    /// Test a fresh server with real clients
    #[command(hide = true)]
    Conformance(ForwardedArguments),
    /// Send the same requests to Apache Kafka and Ottla, and compare the responses
    #[command(hide = true)]
    Differ(ForwardedArguments),
    /// Copy a topic exactly once with each of four clients while the node is repeatedly killed
    #[command(hide = true)]
    Drill(ForwardedArguments),
    /// Inject faults into a cluster under load, and into clusters whose shapes are generated from
    /// seeds
    #[command(hide = true)]
    Faults(faults::Options),
    /// Inject failures and changes into a company's workload on three nodes, and verify the results
    /// after each event
    #[command(hide = true)]
    Life(life::Options),
    /// Run the examples of the previous release's manual against this build
    #[command(hide = true)]
    PreviousRelease(previous_release::manual::Options),
    /// Run nodes against Azure Blob Storage and Google Cloud Storage emulators
    #[command(hide = true)]
    Clouds,
    /// Run applications on ottla-streams and on Kafka Streams, and compare their results
    #[command(hide = true)]
    Streams(ForwardedArguments),
    /// Check crate dependencies, purity, generated files and forbidden patterns
    #[command(hide = true)]
    Tidy,
    /// Send an access log through Kafka's command-line tools, with kill -9 along the way
    #[command(hide = true)]
    Nginx(ForwardedArguments),
    /// Send an access log through Kafka Connect and Kafka Streams, with kill -9 along the way
    #[command(hide = true)]
    Pipeline(ForwardedArguments),
    /// Run seeded crash tests of the log on a simulated disk
    #[command(hide = true)]
    Sim(sim::Options),
    /// Reintroduce fixed bugs one at a time, and check that the simulator finds them
    #[command(hide = true)]
    SimulateBugs(simulate_bugs::Options),
    /// Install the packages for Python, JavaScript, Java, Go and Rust in empty projects, and test them
    #[command(hide = true)]
    TestKit(clients::test_kit::Options),
    /// Test the Helm chart against a real Kubernetes API server and controllers
    #[command(hide = true)]
    Kubernetes(clients::kubernetes::Options),
}

fn main() -> ExitCode {
    let root = harness::root();
    let mut args: Vec<OsString> = std::env::args_os().collect();
    // Rewrite `help bench` as `bench --help`, so that the subcommand's program prints its own help.
    if args.len() == 3 && args[1] == "help" {
        args.swap(1, 2);
        args[2] = "--help".into();
    }
    harness::exit_code(match Arguments::parse_from(&args).verb {
        #[cfg(unix)]
        Task::Unix(subcommand) => run_unix_task(root, subcommand, &args),
        Task::TestPortable => portable::run(root),
    })
}

#[cfg(unix)]
fn run_unix_task(
    root: &std::path::Path,
    subcommand: UnixTask,
    args: &[OsString],
) -> anyhow::Result<()> {
    match subcommand {
        UnixTask::Gen(options) => generate::run(root, &options),
        UnixTask::Faults(options) => faults::run(root, &options),
        UnixTask::Life(options) => life::run(root, &options),
        UnixTask::PreviousRelease(options) => previous_release::manual::run(root, &options),
        UnixTask::Clouds => clouds::run(root),
        UnixTask::Docs => docs::run(root),
        UnixTask::Lint => lint::run(root),
        UnixTask::Tidy => tidy::run(root),
        UnixTask::Package(options) => package::run(root, &options),
        UnixTask::Platforms(options) => platforms::run(root, &options),
        UnixTask::ReleaseCheck(options) => release_check::run(root, &options),
        UnixTask::Sim(options) => sim::run(root, &options),
        UnixTask::Simulate(_) => simulate::run(root, &args[2..]),
        UnixTask::SimulateBugs(options) => simulate_bugs::run(root, &options),
        UnixTask::Soak(options) => soak::run(root, &options),
        UnixTask::Test(options) => test::run(root, &options),
        UnixTask::Clients(options) => clients::run(root, &options),
        UnixTask::TestKit(options) => clients::test_kit::run(root, &options),
        UnixTask::Kubernetes(options) => clients::kubernetes::run(root, &options),
        UnixTask::Bench(_) => programs::exec_program(root, programs::BENCH, &args[1..]),
        UnixTask::Conformance(_)
        | UnixTask::Differ(_)
        | UnixTask::Drill(_)
        | UnixTask::Streams(_)
        | UnixTask::Nginx(_)
        | UnixTask::Pipeline(_) => programs::exec_program(root, programs::JUDGES, &args[1..]),
    }
}
