//! `cargo xtask bench`: compares Ottla with Apache Kafka on the same machine in the same run.
//!
//! Measurements are taken in pairs, in the order A B B A, and the result is the median of the
//! pairs' ratios. Each measurement is stored as a line in `bench/results`, from which the tables in
//! `docs/benchmarks.md` are generated. That page also describes the method.

mod baseline;
mod clients;
mod cluster;
mod compliance;
mod connect;
mod console;
mod coordinators;
mod durable;
mod fetch;
mod groups;
mod http;
mod live;
mod many;
mod mirrors;
mod nexmark;
mod produce;
mod queues;
mod registry;
mod report;
mod results;
mod secure;
mod server;
mod sql;
mod start;
mod store;
mod streams;
mod suite;
mod tailing;
mod tools;
mod transactions;
mod usage;

use anyhow::{Result, ensure};
use clap::{Parser, ValueEnum};
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use suite::Suite;

/// The xtask subcommand that this program implements
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Task {
    /// Benchmark Ottla against Apache Kafka
    Bench(Options),
}

/// Options for `cargo xtask bench`.
#[derive(Debug, clap::Args)]
struct Options {
    /// The workloads to run; S1, S2, P1 and P2 by default
    #[arg(value_enum, ignore_case = true)]
    workloads: Vec<Workload>,
    /// Run every workload, which takes more than two hours even with one pair
    #[arg(long, conflicts_with = "workloads")]
    all: bool,
    /// Run only the cases in the first table of docs/benchmarks.md
    #[arg(long, conflicts_with_all = ["all", "case"])]
    headlines: bool,
    /// Run only the cases whose name contains this text; can be repeated
    #[arg(long, value_name = "TEXT")]
    case: Vec<String>,
    /// Number of measurement pairs; a recorded headline case has at least three
    #[arg(long, default_value_t = 5)]
    pairs: usize,
    /// Run one short pair of each case on a development build, as a smoke test; nothing is recorded
    #[arg(long)]
    smoke: bool,
    /// Measure this binary instead of building one; nothing is recorded
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Take the programs of bench/load from this directory instead of building them
    #[arg(long, value_name = "DIRECTORY", requires = "binary")]
    load_programs: Option<PathBuf>,
    /// Compare with this Ottla binary instead of Kafka, to find regressions; nothing is recorded
    #[arg(long, value_name = "PATH")]
    against: Option<PathBuf>,
    /// Regenerate the tables and the chart without measuring
    #[arg(long)]
    table: bool,
}

/// A benchmark workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "UPPER")]
enum Workload {
    /// Time from startup to the first acknowledged record: empty, and with 1,000 partitions
    S1,
    /// Memory: idle, and after P1
    S2,
    /// 16 partitions, batches of 16 KB, four producers
    P1,
    /// Single-record requests, 64 producers, 128 partitions
    P2,
    /// Compressed batches of 1 MB
    P3,
    /// Latency at 20%, 50% and 80% of Kafka's maximum throughput
    P4,
    /// Durable writes, compared with flush.messages=1
    P5,
    /// Batches of 1 KB, 16 KB and 512 KB, compared with a minimal server
    P7,
    /// P1 with the audit log or with schema validation, compared with neither
    P8,
    /// Fetching from the page cache, and tailing a producer
    F1,
    /// Producing while a consumer catches up
    F2,
    /// Producing and fetching over TLS 1.3
    F3,
    /// 5,000 connections
    C1,
    /// 9,999 partitions, as many as one request may create
    M1,
    /// Recovery time after kill -9 with data in 1,000 partitions
    S3,
    /// Three nodes: the longest partition outage when a leader is killed, paused or restarted
    H3,
    /// Three nodes: P1 with three replicas
    P6,
    /// Four nodes: produce latency while the balancer fills or heals a node, compared with at rest
    B1,
    /// Three nodes: 9,999 partitions, one node restarted, one lost
    M3,
    /// 45,000 partitions on three nodes, and up to a million in the metadata only
    M4,
    /// Three nodes: writes beside up to 10,000 quiet partitions, and a skewed load with consumers
    M5,
    /// 20 members on 200 partitions: join, leave, kill
    H2,
    /// 100 ms transactions, compared with no transactions
    T1,
    /// Heartbeats in both group protocols
    H1,
    /// Memory usage of 5,000 groups and 10,000 open transactions
    G1,
    /// Loading a million committed offsets
    G2,
    /// Share groups: draining a backlog, and tailing a producer
    Q1,
    /// Kafka Connect: copying a file to another file through a topic
    K1,
    /// Kafka Connect: change data capture from MariaDB, compared with Debezium
    K2,
    /// A cluster mirror's destination, compared with producing the same batches
    D1,
    /// A cluster mirror's destination, compared with Apache's MirrorMaker and its target broker
    D2,
    /// Applications on ottla-streams, compared with Kafka Streams
    X1,
    /// SQL queries, compared with equivalent handwritten topologies
    X2,
    /// The Nexmark queries in SQL, compared with Apache Flink
    X3,
    /// Windows in SQL on live input: latency, and memory and disk use over 30 minutes
    X4,
    /// Schema registry with 10,000 schemas: start, lookups, memory
    R1,
    /// The web console's list of 5,000 topics
    W1,
    /// The client library, compared with librdkafka and Kafka's Java client
    L1,
    /// Reading old records from object storage, compared with local disk; needs minio
    O1,
    /// Producing to a diskless topic, compared with direct writes to object storage; needs minio
    O2,
}

impl Workload {
    const DEFAULT: [Workload; 4] = [Workload::S1, Workload::S2, Workload::P1, Workload::P2];

    /// Returns whether the workload leaves no state and measures no memory, so that consecutive
    /// workloads can share warmed-up servers.
    fn shares_servers(self) -> bool {
        use Workload::{F1, F2, P1, P2, P3, P4, P5, P7, T1};
        matches!(self, P1 | P2 | P3 | P4 | P5 | P7 | F1 | F2 | T1)
    }

    /// Returns whether both servers get the same settings and load, so that another Ottla binary can
    /// take the place of Kafka or Flink.
    fn is_symmetric(self) -> bool {
        use Workload::{F1, F2, K2, M5, P1, P2, P3, P4, P6, P7, S1, S2, T1, X3};
        matches!(self, S1 | S2 | P1 | P2 | P3 | P4 | P6 | P7 | F1 | F2 | K2 | M5 | T1 | X3)
    }

    /// Returns whether the workload needs the programs in `bench/load`.
    fn needs_load(self) -> bool {
        !matches!(self, Workload::K1 | Workload::K2 | Workload::X3 | Workload::X4)
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{self:?}")
    }
}

fn main() -> ExitCode {
    let Task::Bench(options) = Task::parse();
    harness::exit_code(run(harness::root(), &options))
}

/// Runs the selected workloads, and prints and records the results. A failure does not prevent
/// the remaining workloads from running.
fn run(root: &Path, options: &Options) -> Result<()> {
    if options.table {
        return report::write(root);
    }
    let workloads = match options.workloads.as_slice() {
        _ if options.all => Workload::value_variants().to_vec(),
        [] if options.headlines => {
            let all = Workload::value_variants().iter().copied();
            all.filter(|workload| report::has_headline(&workload.to_string())).collect()
        }
        [] => Workload::DEFAULT.to_vec(),
        named => named.to_vec(),
    };
    for workload in &workloads {
        ensure!(
            options.against.is_none() || workload.is_symmetric(),
            "{workload} does not support --against; run it once for each binary with --binary"
        );
    }
    let mut suite = Suite::prepare(root, options, &workloads)?;
    let mut failed = Vec::new();
    for workload in &workloads {
        println!("bench: {workload}");
        let started_at = Instant::now();
        suite.begin(*workload);
        if let Err(error) = measure(&mut suite, *workload) {
            eprintln!("error: {error:#}");
            failed.push(workload.to_string());
            // The failure may have left the shared servers broken or under load.
            suite.warm = None;
        }
        suite.record()?;
        println!("bench: {workload} took {} s", started_at.elapsed().as_secs());
    }
    println!("{}", suite.summary());
    ensure!(failed.is_empty(), "these workloads failed: {}", failed.join(", "));
    Ok(())
}

fn measure(suite: &mut Suite, workload: Workload) -> Result<()> {
    match workload {
        Workload::S1 => start::first_ack(suite),
        Workload::S2 => start::memory(suite),
        Workload::P1 => produce::batches(suite),
        Workload::P2 => produce::single_records(suite),
        Workload::P3 => produce::compressed(suite),
        Workload::P4 => produce::latency(suite),
        Workload::P5 => durable::flushed(suite),
        Workload::P7 => baseline::overhead(suite),
        Workload::P8 => compliance::features(suite),
        Workload::F1 => fetch::cached(suite),
        Workload::F2 => fetch::catch_up(suite),
        Workload::F3 => secure::encrypted(suite),
        Workload::C1 => many::connections(suite),
        Workload::M1 => many::partitions(suite),
        Workload::S3 => many::killed(suite),
        Workload::H3 => cluster::failover(suite),
        Workload::P6 => cluster::replicated(suite),
        Workload::B1 => cluster::moves::latency(suite),
        Workload::M3 => cluster::partitions(suite),
        Workload::M4 => cluster::metadata::partitions(suite),
        Workload::M5 => cluster::quiet::writes(suite),
        Workload::T1 => transactions::commits(suite),
        Workload::H2 => groups::rebalances(suite),
        Workload::H1 => coordinators::heartbeats(suite),
        Workload::G1 => coordinators::memory(suite),
        Workload::G2 => coordinators::loading(suite),
        Workload::Q1 => queues::share_groups(suite),
        Workload::K1 => connect::files(suite),
        Workload::K2 => connect::changes::table(suite),
        Workload::D1 => mirrors::compare(suite, mirrors::Method::Producer),
        Workload::D2 => mirrors::compare(suite, mirrors::Method::MirrorMaker),
        Workload::X1 => streams::applications(suite),
        Workload::X2 => sql::queries(suite),
        Workload::X3 => nexmark::queries(suite),
        Workload::X4 => live::queries(suite),
        Workload::R1 => registry::ten_thousand_schemas(suite),
        Workload::W1 => console::topic_list(suite),
        Workload::L1 => clients::libraries(suite),
        Workload::O1 => store::old_records(suite),
        Workload::O2 => store::diskless(suite),
    }
}
