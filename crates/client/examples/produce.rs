//! Sends ten records: `cargo run -p ottla-client --example produce -- 127.0.0.1:9092 greetings`.

use std::time::Duration;

use ottla_client::{Error, Producer, ProducerConfig, ProducerRecord};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut arguments = std::env::args().skip(1);
    let bootstrap = arguments.next().unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let topic = arguments.next().unwrap_or_else(|| "greetings".to_owned());
    let producer = Producer::new(ProducerConfig::new(&bootstrap))?;
    let mut deliveries = Vec::new();
    for number in 0..10 {
        // This waits for buffer space, not for the broker, so records are sent in batches.
        deliveries
            .push(producer.send(ProducerRecord::new(&*topic, format!("hello {number}"))).await?);
    }
    for delivery in deliveries {
        let metadata = delivery.await?;
        println!("{} at offset {}", metadata.partition, metadata.offset);
    }
    producer.close(Duration::from_secs(30)).await
}
