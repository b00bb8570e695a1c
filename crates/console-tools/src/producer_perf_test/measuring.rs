//! Produces records and reports throughput and latency.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_client::Error;
use ottla_client::producer::{Producer, ProducerConfig, RecordMetadata, RecordRef};
use ottla_tool_options::failure::Failure;
use ottla_tool_options::options::Stop;
use ottla_tool_options::output;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::declared::Declared;
use super::payloads::{KeySource, Payloads};
use super::statistics::Statistics;
use super::transactions::{Transactions, uncaught};
use crate::under_way::InFlight;

/// Like Java's `close()`, wait indefinitely.
const FOREVER: Duration = Duration::from_hours(24 * 365);
/// The throttle sleeps only when the producer is at least this far ahead of schedule.
const PAUSE_MIN: Duration = Duration::from_millis(2);

/// A record that was sent.
struct Sent {
    at: Instant,
    size: usize,
    is_steady: bool,
}

/// Statistics for all records, and for the records after the warmup.
struct Results {
    whole: Mutex<Statistics>,
    steady: OnceLock<Mutex<Statistics>>,
}

impl Results {
    fn add(&self, sent: &Sent, outcome: Result<RecordMetadata, Error>) {
        let latency = sent.at.elapsed();
        if let Err(error) = outcome {
            return output::error(Failure::from(error).exception);
        }
        let steady = self.steady.get().filter(|_| sent.is_steady);
        for statistics in std::iter::once(&self.whole).chain(steady) {
            if let Some(line) = statistics.lock().record(latency, sent.size) {
                // If standard output is closed, printing the final totals reports the error.
                let _ = output::line(line);
            }
        }
    }
}

pub(super) async fn measure(
    config: ProducerConfig,
    declared: Declared,
    mut payloads: Payloads,
) -> Result<(), Stop> {
    let producer = Producer::new(config).map_err(|error| {
        Stop::refused(format!("org.apache.kafka.common.KafkaException: {error}"))
    })?;
    let mut transactions = Transactions::init(&producer, declared.transaction_duration).await?;
    let started = Instant::now();
    let whole = Statistics::new(declared.record_count, declared.reporting_interval, false);
    let results = Arc::new(Results { whole: Mutex::new(whole), steady: OnceLock::new() });
    let reported = Arc::clone(&results);
    let mut under_way = InFlight::new(move |sent, outcome| reported.add(&sent, outcome));
    let mut keys = KeySource::new(&declared);
    let mut is_steady = false;
    for number in 0..declared.record_count {
        if declared.warmup_records > 0 && number == declared.warmup_records {
            let left = declared.record_count - number;
            results.whole.lock().is_silent = true;
            is_steady = true;
            results.steady.get_or_init(|| {
                Mutex::new(Statistics::new(left, declared.reporting_interval, true))
            });
        }
        let value = payloads.next(number);
        transactions.before_record()?;
        let at = Instant::now();
        let size = value.len();
        let key = keys.next(number);
        let record = RecordRef {
            topic: &declared.topic,
            partition: None,
            timestamp: None,
            key: key.as_deref(),
            value: Some(value),
            headers: &[],
        };
        let delivery = match producer.send_ref(&record).await {
            Err(error @ (Error::TransactionFailed { .. } | Error::ProducerFailed { .. })) => {
                return Err(uncaught(error));
            }
            delivery => delivery,
        };
        let is_sent = delivery.is_ok();
        under_way.add(Sent { at, size, is_steady }, delivery);
        if is_sent {
            transactions.after_record(at).await?;
            keep_pace(&declared, number + 1, started).await;
        }
    }
    transactions.commit().await?;
    producer.flush().await;
    under_way.finish().await;
    output::line(results.whole.lock().total())?;
    if let Some(steady) = results.steady.get() {
        output::line(steady.lock().total())?;
    }
    // Failed records have already been reported individually.
    let _ = producer.close(FOREVER).await;
    Ok(())
}

/// Sleeps if more was sent than `--throughput` allows. Without a limit, only yields to other tasks.
async fn keep_pace(declared: &Declared, sent: u64, started: Instant) {
    if declared.throughput <= 0.0 {
        tokio::task::coop::consume_budget().await;
        return;
    }
    let due = Duration::try_from_secs_f64(sent as f64 / declared.throughput).unwrap_or(FOREVER);
    let ahead = due.saturating_sub(started.elapsed());
    if ahead >= PAUSE_MIN {
        tokio::time::sleep(ahead).await;
    }
}
