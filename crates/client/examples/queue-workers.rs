//! A pool of workers on one partition: each job goes to an idle worker.
//!
//! `cargo run -p ottla-client --example queue-workers`

use std::sync::Arc;
use std::time::Duration;

use ottla_client::{AcknowledgeType, ShareConsumer};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

mod queue;
use queue::{CLOSE_TIMEOUT, ExampleResult, POLL_TIMEOUT, Queue};

pub const JOBS: usize = 40;
const WORKERS: usize = 4;

#[tokio::main]
async fn main() -> ExampleResult {
    println!("{} jobs are done", run(&queue::address()).await?.len());
    Ok(())
}

/// Returns the jobs in order of completion.
pub async fn run(address: &str) -> ExampleResult<Vec<String>> {
    let queue = Queue::create(address, "thumbnails").await?;
    queue.send((0..JOBS).map(|job| (job.to_string(), format!("picture-{job}.jpg")))).await?;
    let done = Arc::new(Mutex::new(Vec::new()));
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
    done: Arc<Mutex<Vec<String>>>,
) -> ExampleResult {
    while done.lock().await.len() < JOBS {
        for job in consumer.poll(POLL_TIMEOUT).await? {
            let picture = job.value_str().unwrap_or_default();
            tokio::time::sleep(Duration::from_millis(50)).await;
            println!("worker {number}: {picture}");
            done.lock().await.push(picture.to_owned());
            // The next poll sends the acknowledgement. If this worker crashes first, another worker
            // gets the job.
            consumer.acknowledge(&job, AcknowledgeType::Accept)?;
        }
    }
    Ok(consumer.close(CLOSE_TIMEOUT).await?)
}
