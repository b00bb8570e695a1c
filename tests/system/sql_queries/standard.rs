//! Generated queries as views on SQL servers that are killed, compared with SQLite.
//!
//! The queries run in groups. Each group has a new node, one or two SQL servers, and one `SIGKILL`
//! while its input is being produced. `OTTLA_TEST_ROUNDS=300` runs more queries, and `OTTLA_TEST_SEED`
//! reruns a single query.

pub(super) mod results;
pub(super) mod servers;

use std::ops::Range;

use ottla_client::ProducerRecord;
use ottla_sim_support::{SimRng, seeds};
use ottla_sql_generator::{Case, Kind, Registry, Value};

use super::deployment::{self, Deployment, Message, Outcome};
use results::ResultTopic;
use servers::Servers;

const DEFAULT_SEEDS: u64 = 12;
const DEFAULT_TIMED_SEEDS: u64 = 4;
/// More queries at once would overload an unoptimized node on two cores.
const GROUP_QUERIES: usize = 4;
/// Up to this many of a query's records arrive while it runs. The others are its backlog.
const STEPS: usize = 40;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn generated_queries_equal_sqlite_after_a_kill() {
    run_all(seeds(DEFAULT_SEEDS).map(|seed| Case::new(seed, Registry::Absent)), &[1, 2]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn timed_queries_equal_sqlite_after_a_kill() {
    run_all(seeds(DEFAULT_TIMED_SEEDS).map(|seed| Case::timed(seed, Registry::Absent)), &[2]).await;
}

async fn run_all(cases: impl Iterator<Item = Case>, server_counts: &[u16]) {
    let cases: Vec<_> = cases.map(without_null_table_keys).collect();
    for group in cases.chunks(GROUP_QUERIES) {
        println!("running OTTLA_TEST_SEED={} OTTLA_TEST_ROUNDS={}", group[0].seed, group.len());
        let deploy =
            |case| Deployment::new(case).unwrap_or_else(|error| panic!("{case}error: {error}"));
        run_group(&group.iter().map(deploy).collect::<Vec<_>>(), server_counts).await;
    }
    println!("{} queries passed", cases.len());
}

/// A compacted topic rejects records without a key. They have no effect on a table.
fn without_null_table_keys(mut case: Case) -> Case {
    case.records.retain(|record| {
        case.query.sources[record.source].kind == Kind::Stream || !record.key.contains(&Value::Null)
    });
    case
}

async fn run_group(group: &[Deployment<'_>], server_counts: &[u16]) {
    let rng = SimRng::new(group[0].case.seed);
    let mut servers = Servers::start(rng.pick(server_counts), rng.pick(&[1, 2, 2])).await;
    for deployment in group {
        require(deployment, "sources", servers.create_sources(deployment.case).await);
        let (backlog, _) = split_input(deployment);
        let records = backlog.iter().map(record).collect();
        servers.node.produce(records).await.expect("the node accepts the backlog");
    }
    let mut query_ids = Vec::new();
    for deployment in group {
        query_ids.push(require(deployment, "CREATE", servers.create_view(deployment.case).await));
    }
    for (deployment, id) in group.iter().zip(&query_ids) {
        require(deployment, "startup", servers.wait_for_commit(id).await);
    }
    let kill = 1 + rng.below(STEPS as u64) as usize;
    produce(&servers, group, 0..kill).await;
    servers.kill_and_restart(&rng);
    produce(&servers, group, kill..STEPS).await;

    let mut topics = Vec::new();
    for deployment in group {
        let mut topic = require(deployment, "topic", ResultTopic::open(&servers, deployment).await);
        require(deployment, "topic", topic.check(deployment).await);
        topics.push(topic);
    }
    for deployment in group {
        let case = deployment.case;
        require(deployment, "SELECT", results::check_select(&servers, deployment).await);
        require(deployment, "SUBSCRIBE", results::check_subscription(&servers, deployment).await);
        require(deployment, "one-time", results::check_one_time(&servers, case).await);
    }
    // A duplicate could arrive after the result was first correct.
    for (deployment, topic) in group.iter().zip(&mut topics) {
        require(deployment, "final topic", topic.check(deployment).await);
    }
}

/// Produces each query's records one by one, so that no record is visible before an earlier record
/// of another partition.
async fn produce(servers: &Servers, group: &[Deployment<'_>], steps: Range<usize>) {
    for step in steps {
        let messages = group.iter().flat_map(|deployment| {
            let (_, live) = split_input(deployment);
            &live[live.len() * step / STEPS..live.len() * (step + 1) / STEPS]
        });
        let records = messages.map(record).collect();
        servers.node.produce(records).await.expect("the node accepts the input");
    }
}

/// Returns the backlog and the remaining records.
fn split_input<'d>(deployment: &'d Deployment<'_>) -> (&'d [Message], &'d [Message]) {
    let count = deployment.input.len();
    // Whether a partition becomes idle between two records would depend on the machine's speed.
    let live = if deployment.case.query.needs_idleness() { 0 } else { STEPS.min(count * 2 / 3) };
    deployment.input.split_at(count - live)
}

pub(super) fn record(message: &Message) -> ProducerRecord {
    ProducerRecord {
        topic: message.topic.to_string(),
        partition: Some(message.partition),
        timestamp: Some(message.timestamp),
        key: message.key.clone(),
        value: message.value.clone(),
        headers: Vec::new(),
    }
}

fn require<T>(deployment: &Deployment<'_>, step: &str, outcome: Outcome<T>) -> T {
    outcome.unwrap_or_else(|error| {
        panic!("{}{}\nerror: {step}: {error}", deployment.case, deployment.explanation())
    })
}
