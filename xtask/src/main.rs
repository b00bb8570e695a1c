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
mod node_process;
#[cfg(unix)]
mod package;
#[cfg(unix)]
mod platforms;
mod portable;
#[cfg(unix)]
mod programs;
#[cfg(unix)]
mod release_check;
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
    TestPortable,
}

#[cfg(unix)]
#[derive(Debug, Subcommand)]
enum UnixTask {
    /// Generate the protocol's messages from Kafka's definitions
    Gen(generate::Options),
    /// Test a fresh server with real clients
    Conformance(ForwardedArguments),
    /// Send the same requests to Apache Kafka and Ottla, and compare the responses
    Differ(ForwardedArguments),
    /// Copy a topic exactly once with each of four clients while the node is repeatedly killed
    Drill(ForwardedArguments),
    /// Inject faults into a cluster under load, and into clusters whose shapes are generated from
    /// seeds
    Faults(faults::Options),
    /// Inject failures and changes into a company's workload on three nodes, and verify the results
    /// after each event
    Life(life::Options),
    /// Run nodes against Azure Blob Storage and Google Cloud Storage emulators
    Clouds,
    /// Run applications on ottla-streams and on Kafka Streams, and compare their results
    Streams(ForwardedArguments),
    /// Benchmark Ottla against Apache Kafka
    Bench(ForwardedArguments),
    /// Regenerate the documentation derived from the code
    Docs,
    /// Check crate dependencies, purity, generated files and forbidden patterns
    Tidy,
    /// Send an access log through Kafka's command-line tools, with kill -9 along the way
    Nginx(ForwardedArguments),
    /// Send an access log through Kafka Connect and Kafka Streams, with kill -9 along the way
    Pipeline(ForwardedArguments),
    /// Write archives, Debian packages, container image files and the test kit, with checksums
    Package(package::Options),
    /// Compile for macOS, Windows and ARM64, and run what this machine can emulate
    Platforms(platforms::Options),
    /// Check licenses, workflows, and the packaging, documentation and features of the public crates
    ReleaseCheck(release_check::Options),
    /// Run seeded crash tests of the log on a simulated disk
    Sim(sim::Options),
    /// Run whole clusters and their clients under deterministic simulation
    Simulate(ForwardedArguments),
    /// Reintroduce fixed bugs one at a time, and check that the simulator finds them
    SimulateBugs(simulate_bugs::Options),
    /// Run the long test suites with new seeds, least recently run first
    Soak(soak::Options),
    /// Check formatting and lints, and run every Rust test or only those that a change can affect
    Test(test::Options),
    /// Test this build against real clients and Apache Kafka itself
    Clients(clients::Options),
    /// Install the packages for Python, JavaScript, Java, Go and Rust in empty projects, and test them
    TestKit(clients::test_kit::Options),
    /// Test the Helm chart against a real Kubernetes API server and controllers
    Kubernetes(clients::kubernetes::Options),
}

fn main() -> ExitCode {
    let root = tooling::root();
    let mut args: Vec<OsString> = std::env::args_os().collect();
    // Rewrite `help bench` as `bench --help`, so that the subcommand's program prints its own help.
    if args.len() == 3 && args[1] == "help" {
        args.swap(1, 2);
        args[2] = "--help".into();
    }
    tooling::exit_code(match Arguments::parse_from(&args).verb {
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
        UnixTask::Clouds => clouds::run(root),
        UnixTask::Docs => docs::run(root),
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
