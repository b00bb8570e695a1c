//! Generated queries, compared with results that a model computes from their input.
//!
//! Each seed generates a query with its sources and records. It runs as a persistent query, then as
//! a push query over the backlog, and its result is also read with pull queries.
//! `OTTLA_TEST_ROUNDS=1000` runs more seeds, and `OTTLA_TEST_SEED` reruns a single seed.

mod case;
mod compare;
mod draw;
mod keys;
mod model;
mod run;

use std::sync::Arc;

use tokio::task::JoinSet;

use super::server::SqlNode;

const USUAL_SEEDS: u64 = 40;
const CONCURRENT_QUERIES: usize = 6;
/// Number of failures after which no further query is started.
const FAILURES_MAX: usize = 20;

#[tokio::test]
async fn generated_queries_give_the_results_of_the_model() {
    let sql = Arc::new(SqlNode::start().await);
    let mut seeds = ottla_sim_support::seeds(USUAL_SEEDS);
    println!("running the seeds {seeds:?}");
    let mut running = JoinSet::new();
    let mut passed = 0;
    let mut failed = Vec::new();
    loop {
        while running.len() < CONCURRENT_QUERIES
            && failed.len() < FAILURES_MAX
            && let Some(seed) = seeds.next()
        {
            let sql = Arc::clone(&sql);
            running.spawn(async move {
                let case = draw::case(seed);
                let outcome = run::run(&sql, &case).await;
                (seed, case, outcome)
            });
        }
        let Some(finished) = running.join_next().await else { break };
        match finished.expect("a case should not panic") {
            (_, _, Ok(())) => passed += 1,
            (seed, case, Err(error)) => {
                println!("\nrepeat with OTTLA_TEST_SEED={seed}\n{case}\n{error}");
                failed.push(seed);
            }
        }
    }
    println!("{passed} queries passed, {} failed", failed.len());
    assert!(failed.is_empty(), "the queries for these seeds failed: {failed:?}");
}
