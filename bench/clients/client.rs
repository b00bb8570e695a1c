//! The `ottla-client` program for benchmark L1, equivalent to `Client.java` and `client.c`.
//!
//! `produce|consume TOPIC VALUE_BYTES WARM RECORDS KEY=VALUE...` prints one line after WARM records
//! are acknowledged or consumed, and another after RECORDS. It then waits to be killed, so that its
//! CPU time and memory usage can be read at both points.

use std::collections::VecDeque;
use std::error::Error;
use std::time::Duration;

use futures_util::FutureExt;
use ottla_client::producer::RecordRef;
use ottla_client::{Consumer, ConsumerConfig, Producer, ProducerConfig};

/// Number of records sent between checks for acknowledgments, as in `client.c`.
const ACK_CHECK_INTERVAL: u64 = 1000;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [subcommand, topic, bytes, warm, records, settings @ ..] = &arguments[..] else {
        return Err("usage: produce|consume TOPIC VALUE_BYTES WARM RECORDS KEY=VALUE...".into());
    };
    let settings = settings.iter().filter_map(|setting| setting.split_once('='));
    let progress = Progress { done: 0, warm: warm.parse()?, records: records.parse()? };
    match subcommand.as_str() {
        "produce" => {
            let producer = Producer::new(ProducerConfig::from_pairs(settings)?)?;
            produce(&producer, topic, &vec![b'x'; bytes.parse()?], progress).await?;
        }
        _ => {
            let mut consumer = Consumer::new(ConsumerConfig::from_pairs(settings)?)?;
            consumer.subscribe([topic.as_str()]).await?;
            consume(&mut consumer, progress).await?;
        }
    }
    std::future::pending().await
}

async fn produce(
    producer: &Producer,
    topic: &str,
    value: &[u8],
    mut progress: Progress,
) -> Result<(), ottla_client::Error> {
    let value = Some(value);
    let record =
        RecordRef { topic, partition: None, timestamp: None, key: None, value, headers: &[] };
    // The queue is bounded by `buffer.memory`.
    let mut in_flight = VecDeque::new();
    for sent in 0..progress.records {
        in_flight.push_back(producer.send_ref(&record).await?);
        if sent % ACK_CHECK_INTERVAL == 0 {
            while let Some(written) = in_flight.front_mut().and_then(FutureExt::now_or_never) {
                written?;
                in_flight.pop_front();
                progress.add(1);
            }
        }
    }
    for delivery in in_flight {
        delivery.await?;
        progress.add(1);
    }
    Ok(())
}

async fn consume(
    consumer: &mut Consumer,
    mut progress: Progress,
) -> Result<(), ottla_client::Error> {
    while progress.done < progress.records {
        for record in consumer.poll(Duration::from_millis(100)).await? {
            progress.add(u64::from(record.value.is_some()));
        }
    }
    Ok(())
}

/// The number of records so far, and the counts at which a line is printed.
struct Progress {
    done: u64,
    warm: u64,
    records: u64,
}

impl Progress {
    fn add(&mut self, records: u64) {
        self.done += records;
        if records > 0 && (self.done == self.warm || self.done == self.records) {
            println!("{}", self.done);
        }
    }
}
