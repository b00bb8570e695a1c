//! Metrics that clients push (KIP-714), on their way to the metrics page and to a collector.
//!
//! A push is decompressed and read outside the lock, and so is the page written. Nothing here outlasts the process: a client
//! that a broker does not know is taken in with its next request.
//!
//! # Layout
//! - `client`: the sender of a request; `subscriptions`: the ones that it matches
//! - `instances`: decisions about both APIs, and the instances that are remembered
//! - `protobuf`, `otlp`: the format of a push
//! - `series`: the values of one client; `page`: those of all clients as families
//! - `queue`: pushes that wait for the collector

mod client;
mod instances;
mod otlp;
mod page;
mod protobuf;
mod queue;
mod series;
mod subscriptions;

#[cfg(test)]
mod tests;

pub(crate) use client::Client;
pub use queue::ExportQueue;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_coordinator_runtime::metrics::Families;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::client_metrics::{RequestedMetrics, Subscription};
use ottla_wire::ErrorCode;
use ottla_wire::messages::PushTelemetryRequest;
use ottla_wire::records::compression::decompress;
use parking_lot::Mutex;

use instances::{Admitted, Instances};
use protobuf::Malformed;
use series::Update;
use subscriptions::Subscriptions;

/// Bytes by which a push may grow through the attributes of its client.
const GROWTH_BYTES_MAX: usize = 1 << 20;

/// The clients of one broker that push their metrics.
pub struct ClientMetrics {
    /// `telemetry.max.bytes`.
    pub(crate) push_bytes_max: usize,
    has_page: bool,
    queue: Option<Arc<ExportQueue>>,
    instances: Mutex<Instances>,
    counters: Counters,
}

#[derive(Default)]
struct Counters {
    throttled: AtomicU64,
    unknown_subscriptions: AtomicU64,
    exported: AtomicU64,
    unreadable: AtomicU64,
    left_out: AtomicU64,
}

impl ClientMetrics {
    pub(crate) fn new(values: &BrokerValues) -> Self {
        let is_set = |key| values.text(key).is_some_and(|text| !text.trim().is_empty());
        let push_bytes_max = values.size("telemetry.max.bytes");
        Self {
            push_bytes_max,
            has_page: is_set("ottla.http.listener"),
            queue: is_set("ottla.client.metrics.otlp.endpoint").then(Arc::default),
            instances: Mutex::new(Instances::new(push_bytes_max)),
            counters: Counters::default(),
        }
    }

    /// True if pushes have a place to go. Only then are their APIs served.
    pub(crate) fn has_exporter(&self) -> bool {
        self.has_page || self.queue.is_some()
    }

    /// The pushes that wait for the collector; `None` without one.
    #[must_use]
    pub fn queue(&self) -> Option<&Arc<ExportQueue>> {
        self.queue.as_ref()
    }

    /// Takes the subscriptions of `image`, after one of them has changed.
    pub(crate) fn publish(&self, image: &MetadataImage) {
        if self.has_exporter() {
            let subscriptions = Subscriptions::new(Subscription::all(image));
            self.instances.lock().set_subscriptions(subscriptions);
        }
    }

    /// Tells a client which metrics to push.
    pub(crate) fn subscribe(
        &self,
        client: &Client,
        now: Duration,
    ) -> Result<Arc<RequestedMetrics>, ErrorCode> {
        let requested = self.instances.lock().subscribe(client, millis(now));
        requested.inspect_err(|code| self.count_refusal(*code))
    }

    /// Takes a push.
    pub(crate) fn push(
        &self,
        client: Client,
        request: &PushTelemetryRequest,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        let admitted = self.instances.lock().admit(&client, request, millis(now));
        let admitted = admitted.inspect_err(|code| self.count_refusal(*code))?;
        let mut update = Update::default();
        if !request.metrics.is_empty() {
            if self.export(&client, &admitted, &request.metrics, &mut update).is_err() {
                tracing::debug!(client = ?client.id, "metrics refused: unreadable, or too large once decompressed");
                self.counters.unreadable.fetch_add(1, Ordering::Relaxed);
                return Err(ErrorCode::InvalidRecord);
            }
            self.counters.exported.fetch_add(1, Ordering::Relaxed);
        }
        let left_out = self.instances.lock().show(client, update);
        self.counters.left_out.fetch_add(left_out, Ordering::Relaxed);
        Ok(())
    }

    /// Reads a push into an update of the page, and queues it for the collector. Metrics that were not asked for stay off
    /// the page, and nothing is forwarded of a client that was asked for none.
    fn export(
        &self,
        client: &Client,
        Admitted { codec, requested }: &Admitted,
        payload: &[u8],
        update: &mut Update,
    ) -> Result<(), Malformed> {
        let data = decompress(*codec, payload, self.push_bytes_max).map_err(|_| Malformed)?;
        otlp::read_points(&data, &mut |point| {
            if self.has_page && requested.contains(point.name) {
                update.add(point);
            }
        })?;
        if let Some(queue) = self.queue.as_ref().filter(|_| !requested.prefixes.is_empty()) {
            let bytes_max = data.len() + GROWTH_BYTES_MAX;
            match otlp::with_attributes(&data, &client.attributes(), bytes_max)? {
                Some(push) => queue.add(push),
                None => queue.count_dropped(1),
            }
        }
        Ok(())
    }

    fn count_refusal(&self, code: ErrorCode) {
        let counter = match code {
            ErrorCode::ThrottlingQuotaExceeded => &self.counters.throttled,
            ErrorCode::UnknownSubscriptionId => &self.counters.unknown_subscriptions,
            _ => return,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// Forgets the instance that came over a connection which has ended.
    pub fn disconnected(&self, connection: u64) {
        if self.has_exporter() {
            self.instances.lock().disconnected(connection);
        }
    }

    /// Writes Kafka's `client-metrics`, and the values of each client.
    pub(crate) fn write(&self, metrics: &mut Families<'_>, now: Duration) -> fmt::Result {
        const PREFIX: &str = "kafka_server_client_metrics_";
        let (count, shown) = self.instances.lock().snapshot(millis(now));
        let help = "Client instances that have asked for their subscription or pushed lately";
        metrics.gauge(&format!("{PREFIX}instance_count"), help, count)?;
        let Counters { throttled, unknown_subscriptions, exported, unreadable, left_out } =
            &self.counters;
        for (name, help, counter) in [
            ("throttle", "Requests that came before their interval had passed", throttled),
            (
                "unknown_subscription_request",
                "Pushes for an old subscription",
                unknown_subscriptions,
            ),
            ("plugin_export", "Pushes that were taken", exported),
            ("plugin_error", "Pushes that could not be read", unreadable),
        ] {
            metrics.counter(&format!("{PREFIX}{name}"), help, counter.load(Ordering::Relaxed))?;
        }
        let help = "Pushed values for which this page had no room";
        metrics.counter("ottla_client_metrics_left_out", help, left_out.load(Ordering::Relaxed))?;
        if let Some(queue) = &self.queue {
            queue.write(metrics)?;
        }
        page::write(metrics, &shown)
    }
}

/// Whole milliseconds, in which Kafka and its clients compare intervals.
fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}
