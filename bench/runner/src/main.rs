//! `cargo xtask bench`: Ottla beside Apache Kafka, on the same machine in the same run.
//!
//! Measurements come in pairs, in the order A B B A; what counts is the median of a pair's ratios.
//! Every measurement is a line of `bench/results`, from which the table of `docs/benchmarks.md` is
//! written. `docs/benchmarks.md` tells the method.

mod clients;
mod cluster;
mod connect;
mod console;
mod coordinators;
mod durable;
mod fetch;
mod groups;
mod http;
mod many;
mod produce;
mod queues;
mod registry;
mod results;
mod secure;
mod server;
mod sql;
mod start;
mod store;
mod streams;
mod suite;
mod tools;
mod transactions;
mod usage;

use anyhow::Result;
use clap::{Parser, ValueEnum};
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use suite::Suite;

/// The project's own command that this program runs
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Verb {
    /// Measure Ottla beside Apache Kafka
    Bench(Options),
}

/// Options of `cargo xtask bench`.
#[derive(Debug, clap::Args)]
struct Options {
    /// The workloads; S1, S2, P1 and P2 when none is named
    #[arg(value_enum, ignore_case = true)]
    workloads: Vec<Workload>,
    /// Every workload: an hour or two for one pair
    #[arg(long, conflicts_with = "workloads")]
    all: bool,
    /// Only the cases whose name holds this
    #[arg(long, value_name = "TEXT")]
    case: Option<String>,
    /// Number of pairs of measurements
    #[arg(long, default_value_t = 5)]
    pairs: usize,
    /// One short pair of each on a development build, to see that it works; nothing is recorded
    #[arg(long)]
    smoke: bool,
    /// Measure this binary instead of building one; nothing is recorded
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Take no measurement, only write the table anew
    #[arg(long)]
    table: bool,
}

/// Workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "UPPER")]
enum Workload {
    /// Start to first acknowledged record: empty, and with 1,000 partitions
    S1,
    /// Memory: idle, and after P1
    S2,
    /// 16 partitions, batches of 16 KB, four producers
    P1,
    /// Requests of one record, 64 producers, 128 partitions
    P2,
    /// Compressed batches of 1 MB
    P3,
    /// Latency at half of what Kafka can do
    P4,
    /// Acknowledged after flush.messages=1
    P5,
    /// Fetching what is in the page cache, and right behind a producer
    F1,
    /// Producing while a consumer catches up
    F2,
    /// Producing and fetching over TLS 1.3
    F3,
    /// 5,000 connections
    C1,
    /// 9,999 partitions, as many as one request may create
    M1,
    /// Killed with data in 1,000 partitions, until all acknowledge again
    S3,
    /// Three nodes: the longest silence of a partition when its leader is killed, stopped or restarted
    H3,
    /// Three nodes: P1 with three replicas
    P6,
    /// Three nodes: 9,999 partitions, one node restarted, one lost
    M3,
    /// 45,000 partitions on three nodes, up to a million in the metadata alone
    M4,
    /// 20 members on 200 partitions: join, leave, kill
    H2,
    /// Transactions of 100 ms beside none
    T1,
    /// Heartbeats of members of both protocols
    H1,
    /// Memory of 5,000 groups and 10,000 open transactions
    G1,
    /// A million offsets are loaded
    G2,
    /// Share groups: a backlog, and right behind a producer
    Q1,
    /// Kafka Connect: a file through a topic into another file
    K1,
    /// Kafka Connect: a table of MariaDB and its changes, beside Debezium
    K2,
    /// Applications on ottla-streams beside Kafka Streams
    X1,
    /// Queries in SQL beside the same topologies written by hand
    X2,
    /// Schema registry with 10,000 schemas: start, lookups, memory
    R1,
    /// The web console's list of 5,000 topics
    W1,
    /// The client library beside librdkafka and Kafka's Java client
    L1,
    /// Old records from an object store beside local disk; needs minio
    O1,
    /// Producing to a diskless topic beside the store's own writes; needs minio
    O2,
}

impl Workload {
    const USUAL: [Workload; 4] = [Workload::S1, Workload::S2, Workload::P1, Workload::P2];

    /// True for those that leave nothing behind and measure no memory: one after the other, they warm up once.
    fn shares_servers(self) -> bool {
        use Workload::{F1, F2, P1, P2, P3, P4, P5, T1};
        matches!(self, P1 | P2 | P3 | P4 | P5 | F1 | F2 | T1)
    }

    /// True unless it does without the programs of `bench/load`.
    fn needs_load(self) -> bool {
        !matches!(self, Workload::K1 | Workload::K2)
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{self:?}")
    }
}

fn main() -> ExitCode {
    let Verb::Bench(options) = Verb::parse();
    tooling::exit_code(run(tooling::root(), &options))
}

/// Measures, prints, records.
fn run(root: &Path, options: &Options) -> Result<()> {
    if options.table {
        return results::write_table(root);
    }
    let workloads = match options.workloads.as_slice() {
        _ if options.all => Workload::value_variants().to_vec(),
        [] => Workload::USUAL.to_vec(),
        named => named.to_vec(),
    };
    let mut suite = Suite::prepare(root, options, &workloads)?;
    for workload in &workloads {
        println!("bench: {workload}");
        suite.begin(*workload);
        match workload {
            Workload::S1 => start::first_ack(&mut suite)?,
            Workload::S2 => start::memory(&mut suite)?,
            Workload::P1 => produce::batches(&mut suite)?,
            Workload::P2 => produce::single_records(&mut suite)?,
            Workload::P3 => produce::compressed(&mut suite)?,
            Workload::P4 => produce::latency(&mut suite)?,
            Workload::P5 => durable::flushed(&mut suite)?,
            Workload::F1 => fetch::cached(&mut suite)?,
            Workload::F2 => fetch::catch_up(&mut suite)?,
            Workload::F3 => secure::encrypted(&mut suite)?,
            Workload::C1 => many::connections(&mut suite)?,
            Workload::M1 => many::partitions(&mut suite)?,
            Workload::S3 => many::killed(&mut suite)?,
            Workload::H3 => cluster::silences(&mut suite)?,
            Workload::P6 => cluster::replicated(&mut suite)?,
            Workload::M3 => cluster::partitions(&mut suite)?,
            Workload::M4 => cluster::metadata::partitions(&mut suite)?,
            Workload::T1 => transactions::commits(&mut suite)?,
            Workload::H2 => groups::rebalances(&mut suite)?,
            Workload::H1 => coordinators::heartbeats(&mut suite)?,
            Workload::G1 => coordinators::memory(&mut suite)?,
            Workload::G2 => coordinators::loading(&mut suite)?,
            Workload::Q1 => queues::share_groups(&mut suite)?,
            Workload::K1 => connect::files(&mut suite)?,
            Workload::K2 => connect::changes::table(&mut suite)?,
            Workload::X1 => streams::applications(&mut suite)?,
            Workload::X2 => sql::queries(&mut suite)?,
            Workload::R1 => registry::ten_thousand(&mut suite)?,
            Workload::W1 => console::topic_list(&mut suite)?,
            Workload::L1 => clients::libraries(&mut suite)?,
            Workload::O1 => store::old_records(&mut suite)?,
            Workload::O2 => store::diskless(&mut suite)?,
        }
        suite.keep()?;
    }
    println!("{}", suite.summary());
    Ok(())
}
