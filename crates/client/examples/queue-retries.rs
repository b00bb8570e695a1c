//! Retries with a backoff, and a dead-letter queue for jobs that fail permanently.
//!
//! `cargo run -p ottla-client --example queue-retries`

use std::time::Instant;

use ottla_client::{AcknowledgeType, Consumer, ConsumerConfig, TopicPartition};

mod queue;
use queue::{CLOSE_TIMEOUT, ExampleResult, POLL_TIMEOUT, Queue};

const MAX_ATTEMPTS: i16 = 3;
const MAILS: [&str; 4] = ["ada@fine.example", "bob@busy.example", "eve@down.example", "no address"];

#[tokio::main]
async fn main() -> ExampleResult {
    println!("dead letters: {:?}", run(&queue::address()).await?);
    Ok(())
}

/// Returns the values of the dead-letter records.
pub async fn run(address: &str) -> ExampleResult<Vec<String>> {
    let queue = Queue::create(address, "mails").await?;
    let dead_letters = format!("dlq.{}", queue.name);
    queue.create_topic(&dead_letters, &[("errors.deadletterqueue.group.enable", "true")]).await?;
    let settings = [
        ("share.release.backoff.ms", "1000"),
        ("share.delivery.count.limit", &MAX_ATTEMPTS.to_string()),
        ("errors.deadletterqueue.topic.name", &dead_letters),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ];
    queue.configure(&settings).await?;
    queue.send(MAILS.map(|to| ("welcome".to_owned(), to.to_owned()))).await?;

    let mut consumer = queue.worker().await?;
    let started = Instant::now();
    let mut finished = 0;
    let mut failed = 0;
    while finished < MAILS.len() {
        for mail in consumer.poll(POLL_TIMEOUT).await? {
            let to = mail.value_str().unwrap_or_default();
            let attempt = mail.delivery_count;
            let decision = send_mail(to, attempt);
            println!("{:.1?}: {to}, attempt {attempt}: {decision:?}", started.elapsed());
            consumer.acknowledge(&mail, decision)?;
            if decision != AcknowledgeType::Release || attempt == MAX_ATTEMPTS {
                finished += 1;
                failed += usize::from(decision != AcknowledgeType::Accept);
            }
        }
    }
    consumer.close(CLOSE_TIMEOUT).await?;
    read(address, &dead_letters, failed).await
}

fn send_mail(to: &str, attempt: i16) -> AcknowledgeType {
    match to.split_once('@') {
        // Another attempt would not help.
        None => AcknowledgeType::Reject,
        Some((_, "down.example")) => AcknowledgeType::Release,
        Some((_, "busy.example")) if attempt == 1 => AcknowledgeType::Release,
        Some(_) => AcknowledgeType::Accept,
    }
}

/// Reads the dead-letter queue, which is an ordinary topic.
async fn read(address: &str, topic: &str, count: usize) -> ExampleResult<Vec<String>> {
    let settings = [("bootstrap.servers", address), ("auto.offset.reset", "earliest")];
    let mut consumer = Consumer::new(ConsumerConfig::from_pairs(settings)?)?;
    consumer.assign(&[TopicPartition::new(topic, 0)]).await?;
    let mut dead_letters = Vec::new();
    while dead_letters.len() < count {
        dead_letters.push(consumer.recv().await?.value_str().unwrap_or_default().to_owned());
    }
    consumer.close(CLOSE_TIMEOUT).await?;
    Ok(dead_letters)
}
