//! `cargo xtask conformance`: tests a fresh server with real clients.
//!
//! Each suite under `tests/conformance` tests the cluster at `OTTLA_BOOTSTRAP`. This module starts
//! a server for each suite, installs the clients in a cache, runs the suites and counts the
//! results. Running the suites against Apache Kafka validates the suites themselves.

mod server;
mod suites;

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use harness::address::free_port;
use harness::{Clients, Report, ReportEntry, cache_directory};

pub use server::{Server, Target};
use suites::{Outcome, Suite};

/// Options for a JVM too short-lived to benefit from the optimizing compiler or a concurrent
/// collector.
const QUICK_JVM: [&str; 2] = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];

/// Options for `cargo xtask conformance`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Server under test: `ottla`, `kafka`, or the host:port of a running cluster
    #[arg(long, default_value = "ottla")]
    against: Target,
    /// Durability of acknowledged writes: sets `ottla.durability` for Ottla, or `flush.messages=1`
    /// for Apache Kafka
    #[arg(long, default_value = "auto")]
    durability: Durability,
    /// Run only the tests whose name contains this text
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// Fail when a client cannot be set up, instead of skipping its suite
    #[arg(long, env = "CI", value_parser = clap::builder::FalseyValueParser::new())]
    strict: bool,
    /// Run only a suite's quick tests, or only those that take minutes
    #[arg(long, conflicts_with = "only")]
    part: Option<Part>,
    /// Continue `change-data` or `debezium` until the suite's tests have run this long in total
    #[arg(long)]
    minutes: Option<f64>,
    /// The suites to run; by default, all except `kafka-tests`, `kafka-requests`, `change-data` and
    /// `debezium`
    suites: Vec<Suite>,
}

/// A subset of a suite's tests, by duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Part {
    Short,
    Long,
}

/// The tests selected from a suite.
#[derive(Clone, Copy, Debug)]
pub enum Choice<'a> {
    All,
    /// Tests whose name contains this string.
    Named(&'a str),
    Part(Part),
}

impl<'a> Choice<'a> {
    fn named(self) -> Option<&'a str> {
        match self {
            Choice::Named(text) => Some(text),
            Choice::All | Choice::Part(_) => None,
        }
    }
}

/// The durability of acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Durability {
    /// The server's default
    Auto,
    /// Written to the page cache
    Os,
    /// Flushed to disk
    Fsync,
}

impl Durability {
    /// Returns the configuration line that selects this durability.
    fn setting(self, against: &Target) -> &'static str {
        match (self, against) {
            (Durability::Auto, _) | (Durability::Os, Target::Kafka) => "",
            (Durability::Os, _) => "ottla.durability=os\n",
            (Durability::Fsync, Target::Kafka) => "log.flush.interval.messages=1\n",
            (Durability::Fsync, _) => "ottla.durability=fsync\n",
        }
    }
}

/// Runs each suite against a fresh server, and returns an error if any suite fails.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let suites = match &options.suites[..] {
        [] => &Suite::DEFAULT,
        suites => suites,
    };
    ensure!(
        options.minutes.is_none() || matches!(suites, [Suite::ChangeData | Suite::Debezium]),
        "--minutes applies only to the suite change-data or debezium"
    );
    let choice = match (options.only.as_deref(), options.part) {
        (Some(text), _) => Choice::Named(text),
        (None, Some(part)) => Choice::Part(part),
        (None, None) => Choice::All,
    };
    let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
    let started_at = Instant::now();
    let mut report = Report::default();
    for suite in suites {
        report.add(verify(&clients, options, *suite, choice)?);
    }
    report.finish(options.strict, started_at.elapsed())
}

/// Runs one suite against a dedicated server.
fn verify(
    clients: &Clients,
    options: &Options,
    suite: Suite,
    choice: Choice<'_>,
) -> Result<ReportEntry> {
    let started_at = Instant::now();
    let against = &options.against;
    let mut settings = options.durability.setting(against).to_owned();
    if suite == Suite::Java && *against == Target::Ottla {
        // The suite's clients look for their own metrics on this listener.
        settings.push_str(&format!("ottla.http.listener=127.0.0.1:{}\n", free_port()));
    }
    let server = Server::start(against, clients, &settings)?;
    println!("conformance: {suite} against {against} at {}", server.bootstrap());
    let mut outcome = suite.run(clients, against, server.bootstrap(), choice, options.minutes);
    if !server.is_alive() {
        outcome.failed += 1;
        outcome.log.push_str(&format!("\nthe server ended while this suite ran\n{}", server.log()));
    }
    if outcome.failed > 0 {
        println!("{}", outcome.log);
    }
    server.stop()?;
    let Outcome { suite: name, passed, failed, skipped, .. } = outcome;
    let passed = u64::from(passed);
    let failed = u64::from(failed);
    Ok(ReportEntry { name, passed, failed, skipped, elapsed: started_at.elapsed() })
}
