//! Produces the numbers and reports the result of each send.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ottla_client::Error;
use ottla_client::producer::{Producer, ProducerConfig, RecordMetadata};
use ottla_java::json::Json;
use ottla_tool_options::failure::Failure;
use ottla_tool_options::message_json::json_string;
use ottla_tool_options::options::Stop;
use tokio::time::Instant;

use super::declared::Declared;
use crate::interrupt::Interrupt;
use crate::under_way::InFlight;
use crate::verifiable_events::{event, text};

/// Like Java's `close()`, wait indefinitely.
const FOREVER: Duration = Duration::from_hours(24 * 365);

/// Sends the requested records and returns the exit code.
pub(super) async fn send_numbers(config: ProducerConfig, declared: Declared) -> Result<u8, Stop> {
    let producer = Producer::new(config).map_err(|error| {
        Stop::refused(format!("org.apache.kafka.common.KafkaException: {error}"))
    })?;
    let mut interrupt = Interrupt::new()?;
    let started = Instant::now();
    let acknowledged = Arc::new(AtomicU64::new(0));
    event("startup_complete", "")?;
    let topic = declared.topic.clone();
    let written = Arc::clone(&acknowledged);
    let report = move |(key, value): (Option<Bytes>, Bytes), outcome: Result<_, _>| {
        if outcome.is_ok() {
            written.fetch_add(1, Ordering::Relaxed);
        }
        // A reader that closed the output needs no events.
        let _ = report_send(&topic, key.as_ref(), &value, outcome);
    };
    let mut under_way = InFlight::new(report);
    let mut sent = 0u64;
    let mut code = 0;
    while code == 0 && declared.message_count.is_none_or(|count| sent < count) {
        let record = declared.record(sent, started.elapsed());
        let key = record.key.clone();
        let value = record.value.clone().unwrap_or_default();
        let delivery = tokio::select! {
            delivery = producer.send(record) => delivery,
            asked = interrupt.heard() => {
                code = asked;
                continue;
            }
        };
        sent += 1;
        under_way.add((key, value), delivery);
        if let Some(ahead) = declared.ahead(sent, started.elapsed()) {
            tokio::select! {
                () = tokio::time::sleep(ahead) => {}
                asked = interrupt.heard() => code = asked,
            }
        }
    }
    let farewell = async {
        // Failed records are reported individually.
        let _ = producer.close(FOREVER).await;
        under_way.finish().await;
    };
    interrupt.unless_interrupted(farewell).await;
    event("shutdown_complete", "")?;
    let acknowledged = acknowledged.load(Ordering::Relaxed);
    let average = acknowledged as f64 / started.elapsed().as_secs_f64();
    event(
        "tool_data",
        &format!(
            ",\"sent\":{sent},\"acked\":{acknowledged},\"target_throughput\":{},\"avg_throughput\":{}",
            declared.throughput,
            Json::Double(average)
        ),
    )?;
    Ok(code)
}

fn report_send(
    topic: &str,
    key: Option<&Bytes>,
    value: &Bytes,
    outcome: Result<RecordMetadata, Error>,
) -> Result<(), Stop> {
    let key = text(key.map(|key| &key[..]));
    let value = text(Some(value));
    let topic = json_string(topic);
    match outcome {
        Ok(written) => event(
            "producer_send_success",
            &format!(
                ",\"key\":{key},\"value\":{value},\"offset\":{},\"topic\":{topic},\"partition\":{}",
                written.offset, written.partition.partition
            ),
        ),
        Err(error) => {
            let failure = Failure::from(error);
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
