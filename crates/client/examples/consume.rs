//! Reads a topic as a member of a consumer group until Ctrl-C is pressed.
//!
//! `cargo run -p ottla-client --example consume -- 127.0.0.1:9092 greetings`

use std::time::Duration;

use ottla_client::{Consumer, ConsumerConfig, Error};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut arguments = std::env::args().skip(1);
    let bootstrap = arguments.next().unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let topic = arguments.next().unwrap_or_else(|| "greetings".to_owned());
    let mut consumer = Consumer::new(ConsumerConfig::from_pairs([
        ("bootstrap.servers", &*bootstrap),
        ("group.id", "readers"),
        ("auto.offset.reset", "earliest"),
    ])?)?;
    consumer.subscribe([topic]).await?;
    loop {
        tokio::select! {
            record = consumer.recv() => {
                let record = record?;
                let value = record.value_str().unwrap_or("null");
                println!("{}@{}: {value}", record.topic_partition(), record.offset);
            }
            _ = tokio::signal::ctrl_c() => break,
        }
    }
    // Commits the offsets and leaves the group.
    consumer.close(Duration::from_secs(30)).await
}
