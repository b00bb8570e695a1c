//! Produces the numbers and reports the result of each send.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ottla_client::Error;
use ottla_client::producer::{Producer, ProducerConfig, RecordMetadata};
use ottla_java::json::Json;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::message_json::json_string;
use ottla_tool_options::options::EarlyExit;
use tokio::time::Instant;

use super::cli::Args;
use crate::in_flight::InFlight;
use crate::interrupt::Interrupt;
use crate::verifiable_events::{event, text};

/// Like Java's `close()`, wait indefinitely.
const FOREVER: Duration = Duration::from_hours(24 * 365);

/// Sends the requested records and returns the exit code.
pub(super) async fn send_numbers(config: ProducerConfig, args: Args) -> Result<u8, EarlyExit> {
    let producer = Producer::new(config).map_err(|error| {
        EarlyExit::error(format!("org.apache.kafka.common.KafkaException: {error}"))
    })?;
    let mut interrupt = Interrupt::new()?;
    let started = Instant::now();
    let acknowledged = Arc::new(AtomicU64::new(0));
    event("startup_complete", "")?;
    let topic = args.topic.clone();
    let written = Arc::clone(&acknowledged);
    let report = move |(key, value): (Option<Bytes>, Bytes), result: Result<_, _>| {
        if result.is_ok() {
            written.fetch_add(1, Ordering::Relaxed);
        }
        // If the output is closed, nobody is reading the events.
        let _ = report_send(&topic, key.as_ref(), &value, result);
    };
    let mut in_flight = InFlight::new(report);
    let mut sent = 0u64;
    let mut code = 0;
    while code == 0 && args.message_count.is_none_or(|count| sent < count) {
        let record = args.record(sent, started.elapsed());
        let key = record.key.clone();
        let value = record.value.clone().unwrap_or_default();
        let delivery = tokio::select! {
            delivery = producer.send(record) => delivery,
            asked = interrupt.recv() => {
                code = asked;
                continue;
            }
        };
        sent += 1;
        in_flight.add((key, value), delivery);
        if let Some(delay) = args.throttle_delay(sent, started.elapsed()) {
            tokio::select! {
                () = tokio::time::sleep(delay) => {}
                asked = interrupt.recv() => code = asked,
            }
        }
    }
    let shutdown = async {
        // Failed records are reported individually.
        let _ = producer.close(FOREVER).await;
        in_flight.finish().await;
    };
    interrupt.unless_interrupted(shutdown).await;
    event("shutdown_complete", "")?;
    let acknowledged = acknowledged.load(Ordering::Relaxed);
    let average = acknowledged as f64 / started.elapsed().as_secs_f64();
    event(
        "tool_data",
        &format!(
            ",\"sent\":{sent},\"acked\":{acknowledged},\"target_throughput\":{},\"avg_throughput\":{}",
            args.throughput,
            Json::Double(average)
        ),
    )?;
    Ok(code)
}

fn report_send(
    topic: &str,
    key: Option<&Bytes>,
    value: &Bytes,
    result: Result<RecordMetadata, Error>,
) -> Result<(), EarlyExit> {
    let key = text(key.map(|key| &key[..]));
    let value = text(Some(value));
    let topic = json_string(topic);
    match result {
        Ok(written) => event(
            "producer_send_success",
            &format!(
                ",\"key\":{key},\"value\":{value},\"offset\":{},\"topic\":{topic},\"partition\":{}",
                written.offset, written.partition.partition
            ),
        ),
        Err(error) => {
            let failure = ToolError::from(error);
            let class = failure.exception.split(": ").next().unwrap_or_default();
            event(
                "producer_send_error",
                &format!(
                    ",\"key\":{key},\"value\":{value},\"exception\":{},\"message\":{},\"topic\":{topic}",
                    json_string(&format!("class {class}")),
                    json_string(&failure.message)
                ),
            )
        }
    }
}
