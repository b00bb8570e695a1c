//! Ordering by key: several workers share one partition, yet the steps of each order are processed
//! in sequence, even when a step fails.
//!
//! `cargo run -p ottla-client --example queue-order`

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{AcknowledgeType, ShareConsumer};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

mod queue;
use queue::{CLOSE_TIMEOUT, ExampleResult, POLL_TIMEOUT, Queue};

pub const ORDERS: usize = 5;
pub const STEPS: [&str; 4] = ["placed", "paid", "packed", "shipped"];
const WORKERS: usize = 3;

/// The completed steps of each order.
type CompletedSteps = BTreeMap<String, Vec<String>>;

#[tokio::main]
async fn main() -> ExampleResult {
    for (order, steps) in run(&queue::address()).await? {
        println!("{order}: {}", steps.join(", "));
    }
    Ok(())
}

/// Returns the steps of each order in the sequence in which they completed.
pub async fn run(address: &str) -> ExampleResult<CompletedSteps> {
    let queue = Queue::create(address, "orders").await?;
    queue.configure(&[("share.ordering", "key")]).await?;
    let steps_of = |order| STEPS.map(|step| (format!("order-{order}"), step.to_owned()));
    queue.send((0..ORDERS).flat_map(steps_of)).await?;
    let done = Arc::new(Mutex::new(CompletedSteps::new()));
    let mut workers = JoinSet::new();
    for number in 0..WORKERS {
        workers.spawn(work(number, queue.worker().await?, Arc::clone(&done)));
    }
    while let Some(finished) = workers.join_next().await {
        finished??;
    }
    Ok(done.lock().await.clone())
}

async fn work(
    number: usize,
    mut consumer: ShareConsumer,
    done: Arc<Mutex<CompletedSteps>>,
) -> ExampleResult {
    while done.lock().await.values().flatten().count() < ORDERS * STEPS.len() {
        for job in consumer.poll(POLL_TIMEOUT).await? {
            let order = job.key_str().unwrap_or_default();
            let step = job.value_str().unwrap_or_default();
            // Each payment is slow and fails once. Packing still waits for the payment.
            if step == "paid" && job.delivery_count == 1 {
                tokio::time::sleep(Duration::from_millis(100)).await;
                println!("worker {number}: {order} is not {step} yet");
                consumer.acknowledge(&job, AcknowledgeType::Release)?;
                continue;
            }
            println!("worker {number}: {order} is {step}");
            done.lock().await.entry(order.to_owned()).or_default().push(step.to_owned());
            consumer.acknowledge(&job, AcknowledgeType::Accept)?;
        }
    }
    Ok(consumer.close(CLOSE_TIMEOUT).await?)
}
