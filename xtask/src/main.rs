//! The project's own commands: `cargo xtask <verb>`, one module a verb.
//!
//! Judges, drills and benches live with what they test: `tests/judges`, `bench/runner`. `programs` builds and runs them.
//!
//! Only `test-portable` exists on Windows. The other verbs depend on Unix processes, permissions or paths.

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
mod soak;
#[cfg(unix)]
mod test;
#[cfg(unix)]
mod tidy;

use clap::{Parser, Subcommand};
#[cfg(unix)]
use programs::Words;
use std::ffi::OsString;
use std::process::ExitCode;

/// The project's own commands
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    #[cfg(unix)]
    #[command(flatten)]
    Unix(UnixVerb),
    /// Run the unit tests of the libraries and tools, and start the binary; works on macOS and Windows too
    TestPortable,
}

#[cfg(unix)]
#[derive(Debug, Subcommand)]
enum UnixVerb {
    /// Generate the protocol's messages from Kafka's definitions
    Gen(generate::Options),
    /// Judge a fresh server through real clients
    Conformance(Words),
    /// Ask Apache Kafka and Ottla the same, and compare their answers
    Differ(Words),
    /// Copy a topic exactly once, by programs on four clients, while the node is killed
    Drill(Words),
    /// Inject faults into a cluster under load, and into clusters whose shapes are drawn from seeds
    Faults(faults::Options),
    /// Let everything happen to a company that works on three nodes, and judge its results after each event
    Life(life::Options),
    /// Run nodes on emulators of Azure Blob Storage and Google Cloud Storage
    Clouds,
    /// Run applications on ottla-streams and on Kafka Streams, and compare their results
    Streams(Words),
    /// Measure Ottla beside Apache Kafka
    Bench(Words),
    /// Write the pages that are made from the code
    Docs,
    /// Check arrows, sizes, names and purity
    Tidy,
    /// Send an access log through the classic commands, with kill -9 on the way
    Nginx(Words),
    /// Follow an access log through Kafka Connect and Kafka Streams, with kill -9 on the way
    Pipeline(Words),
    /// Write archives, Debian packages and the files of an image, with checksums
    Package(package::Options),
    /// Compile for macOS, Windows and ARM64, and run what this machine can emulate
    Platforms(platforms::Options),
    /// Check licenses, workflows, and the packaging, documentation and features of the public crates
    ReleaseCheck(release_check::Options),
    /// Crash logs on a simulated disk, from seeds
    Sim(sim::Options),
    /// Run the long lanes with new seeds, starting with those that ran least recently
    Soak(soak::Options),
    /// Check format, lints and every Rust test, or only the tests that a change can affect
    Test(test::Options),
    /// Have real clients, and Apache Kafka itself, judge this build
    Clients(clients::Options),
}

fn main() -> ExitCode {
    let root = tooling::root();
    let mut words: Vec<OsString> = std::env::args_os().collect();
    // `help bench` is `bench --help`, which the program of that verb answers.
    if words.len() == 3 && words[1] == "help" {
        words.swap(1, 2);
        words[2] = "--help".into();
    }
    tooling::exit_code(match Arguments::parse_from(&words).verb {
        #[cfg(unix)]
        Verb::Unix(verb) => run_unix_verb(root, verb, &words),
        Verb::TestPortable => portable::run(root),
    })
}

#[cfg(unix)]
fn run_unix_verb(root: &std::path::Path, verb: UnixVerb, words: &[OsString]) -> anyhow::Result<()> {
    match verb {
        UnixVerb::Gen(options) => generate::run(root, &options),
        UnixVerb::Faults(options) => faults::run(root, &options),
        UnixVerb::Life(options) => life::run(root, &options),
        UnixVerb::Clouds => clouds::run(root),
        UnixVerb::Docs => docs::run(root),
        UnixVerb::Tidy => tidy::run(root),
        UnixVerb::Package(options) => package::run(root, &options),
        UnixVerb::Platforms(options) => platforms::run(root, &options),
        UnixVerb::ReleaseCheck(options) => release_check::run(root, &options),
        UnixVerb::Sim(options) => sim::run(root, &options),
        UnixVerb::Soak(options) => soak::run(root, &options),
        UnixVerb::Test(options) => test::run(root, &options),
        UnixVerb::Clients(options) => clients::run(root, &options),
        UnixVerb::Bench(_) => programs::become_program(root, programs::BENCH, &words[1..]),
        UnixVerb::Conformance(_)
        | UnixVerb::Differ(_)
        | UnixVerb::Drill(_)
        | UnixVerb::Streams(_)
        | UnixVerb::Nginx(_)
        | UnixVerb::Pipeline(_) => programs::become_program(root, programs::JUDGES, &words[1..]),
    }
}
