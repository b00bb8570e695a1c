//! The project's own commands: `cargo xtask <verb>`, one module a verb.
//!
//! Judges, drills and benches live with what they test: `tests/judges`, `bench/runner`. `programs` builds and runs them.

mod clients;
mod clouds;
mod docs;
mod faults;
mod generate;
mod life;
mod package;
mod programs;
mod sim;
mod soak;
mod test;
mod tidy;

use clap::{Parser, Subcommand};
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
    /// Write a tar, a Debian package and the files of an image, with checksums
    Package(package::Options),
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
        Verb::Gen(options) => generate::run(root, &options),
        Verb::Faults(options) => faults::run(root, &options),
        Verb::Life(options) => life::run(root, &options),
        Verb::Clouds => clouds::run(root),
        Verb::Docs => docs::run(root),
        Verb::Tidy => tidy::run(root),
        Verb::Package(options) => package::run(root, &options),
        Verb::Sim(options) => sim::run(root, &options),
        Verb::Soak(options) => soak::run(root, &options),
        Verb::Test(options) => test::run(root, &options),
        Verb::Clients(options) => clients::run(root, &options),
        Verb::Bench(_) => programs::become_program(root, programs::BENCH, &words[1..]),
        Verb::Conformance(_)
        | Verb::Differ(_)
        | Verb::Drill(_)
        | Verb::Streams(_)
        | Verb::Nginx(_)
        | Verb::Pipeline(_) => programs::become_program(root, programs::JUDGES, &words[1..]),
    })
}
