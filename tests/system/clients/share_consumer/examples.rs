//! The examples from `docs/queues.md`.

#![expect(dead_code, reason = "each example has a `main`")]
#![allow(clippy::duplicate_mod, reason = "each example names the module that they share")]

use tokio::time::timeout;

use super::queue::start_node;
use crate::harness::wait::WAIT_TIMEOUT;

#[path = "../../../../crates/client/examples/queue-order.rs"]
mod order;
#[path = "../../../../crates/client/examples/queue-retries.rs"]
mod retries;
#[path = "../../../../crates/client/examples/queue-workers.rs"]
mod workers;

#[tokio::test]
async fn pool_of_workers_does_each_job_once() {
    let node = start_node().await;
    let mut done = timeout(WAIT_TIMEOUT, workers::run(&node.address))
        .await
        .expect("no timeout")
        .expect("the call succeeds");
    assert_eq!(done.len(), workers::JOBS);
    done.sort();
    done.dedup();
    assert_eq!(done.len(), workers::JOBS);
}

#[tokio::test]
async fn jobs_that_fail_permanently_become_dead_letters() {
    let node = start_node().await;
    let mut dead_letters = timeout(WAIT_TIMEOUT, retries::run(&node.address))
        .await
        .expect("no timeout")
        .expect("the call succeeds");
    dead_letters.sort();
    assert_eq!(dead_letters, ["eve@down.example", "no address"]);
}

#[tokio::test]
async fn steps_of_each_key_are_done_in_order() {
    let node = start_node().await;
    let done = timeout(WAIT_TIMEOUT, order::run(&node.address))
        .await
        .expect("no timeout")
        .expect("the call succeeds");
    assert_eq!(done.into_values().collect::<Vec<_>>(), [order::STEPS; order::ORDERS]);
}
