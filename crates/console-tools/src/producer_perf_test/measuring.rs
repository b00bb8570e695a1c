//! Produces records and reports throughput and latency.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_client::Error;
use ottla_client::producer::{Producer, ProducerConfig, RecordMetadata, RecordRef};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::cli::Args;
use super::payloads::{KeySource, Payloads};
use super::statistics::Statistics;
use super::transactions::{Transactions, uncaught};
use crate::in_flight::InFlight;

/// Like Java's `close()`, wait indefinitely.
const FOREVER: Duration = Duration::from_hours(24 * 365);
/// The throttle sleeps only when the producer is at least this far ahead of schedule.
const SLEEP_MIN: Duration = Duration::from_millis(2);

/// A record that was sent.
struct SentRecord {
    sent_at: Instant,
    size: usize,
    is_steady: bool,
}

/// Statistics for all records, and for the records after the warmup.
struct Results {
    overall: Mutex<Statistics>,
    steady: OnceLock<Mutex<Statistics>>,
}

impl Results {
    fn add(&self, sent: &SentRecord, result: Result<RecordMetadata, Error>) {
        let latency = sent.sent_at.elapsed();
        if let Err(error) = result {
            return output::error(ToolError::from(error).exception);
        }
        let steady = self.steady.get().filter(|_| sent.is_steady);
        for statistics in std::iter::once(&self.overall).chain(steady) {
            if let Some(line) = statistics.lock().record(latency, sent.size) {
                // If standard output is closed, printing the final totals reports the error.
                let _ = output::line(line);
            }
        }
    }
}

pub(super) async fn measure(
    config: ProducerConfig,
    args: Args,
    mut payloads: Payloads,
) -> Result<(), EarlyExit> {
    let producer = Producer::new(config).map_err(|error| {
        EarlyExit::error(format!("org.apache.kafka.common.KafkaException: {error}"))
    })?;
    let mut transactions = Transactions::init(&producer, args.transaction_duration).await?;
    let started = Instant::now();
    let overall = Statistics::new(args.record_count, args.reporting_interval, false);
    let results = Arc::new(Results { overall: Mutex::new(overall), steady: OnceLock::new() });
    let reported = Arc::clone(&results);
    let mut in_flight = InFlight::new(move |sent, result| reported.add(&sent, result));
    let mut keys = KeySource::new(&args);
    let mut is_steady = false;
    for number in 0..args.record_count {
        if args.warmup_records > 0 && number == args.warmup_records {
            let left = args.record_count - number;
            results.overall.lock().is_silent = true;
            is_steady = true;
            results
                .steady
                .get_or_init(|| Mutex::new(Statistics::new(left, args.reporting_interval, true)));
        }
        let value = payloads.next(number);
        transactions.before_record()?;
        let sent_at = Instant::now();
        let size = value.len();
        let key = keys.next(number);
        let record = RecordRef {
            topic: &args.topic,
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
        in_flight.add(SentRecord { sent_at, size, is_steady }, delivery);
        if is_sent {
            transactions.after_record(sent_at).await?;
            throttle(&args, number + 1, started).await;
        }
    }
    transactions.commit().await?;
    producer.flush().await;
    in_flight.finish().await;
    output::line(results.overall.lock().total())?;
    if let Some(steady) = results.steady.get() {
        output::line(steady.lock().total())?;
    }
    // Failed records have already been reported individually.
    let _ = producer.close(FOREVER).await;
    Ok(())
}

/// Sleeps if the producer is ahead of the `--throughput` rate. Without a limit, just yields to
/// other tasks.
async fn throttle(args: &Args, sent: u64, started: Instant) {
    if args.throughput <= 0.0 {
        tokio::task::coop::consume_budget().await;
        return;
    }
    let due = Duration::try_from_secs_f64(sent as f64 / args.throughput).unwrap_or(FOREVER);
    let ahead = due.saturating_sub(started.elapsed());
    if ahead >= SLEEP_MIN {
        tokio::time::sleep(ahead).await;
    }
}
