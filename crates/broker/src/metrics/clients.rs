//! Receives client metrics (KIP-714) and exports them to the metrics page and to an OTLP collector.
//!
//! Push decompression, parsing and page rendering all happen outside the lock. Nothing is
//! persisted: an unknown client is registered on its next request.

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

use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::broker::{
    OTTLA_CLIENT_METRICS_OTLP_ENDPOINT, OTTLA_HTTP_LISTENER, TELEMETRY_MAX_BYTES,
};
use ottla_metadata::config::client_metrics::{RequestedMetrics, Subscription};
use ottla_time::MonotonicTime;
use ottla_wire::ErrorCode;
use ottla_wire::messages::PushTelemetryRequest;
use ottla_wire::records::compression::decompress;
use parking_lot::Mutex;

use instances::{AdmittedPush, Instances};
use protobuf::ProtobufError;
use series::Update;
use subscriptions::Subscriptions;

/// Maximum growth of a push when its client's attributes are added.
const GROWTH_BYTES_MAX: usize = 1 << 20;

/// A broker's client telemetry state.
pub struct ClientMetrics {
    /// `telemetry.max.bytes`.
    pub(crate) push_bytes_max: usize,
    has_metrics_endpoint: bool,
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
    omitted: AtomicU64,
}

impl ClientMetrics {
    pub(crate) fn new(values: &BrokerValues) -> Self {
        let is_set = |setting| values.text(setting).is_some_and(|text| !text.trim().is_empty());
        let push_bytes_max = values.size(TELEMETRY_MAX_BYTES);
        Self {
            push_bytes_max,
            has_metrics_endpoint: is_set(OTTLA_HTTP_LISTENER),
            queue: is_set(OTTLA_CLIENT_METRICS_OTLP_ENDPOINT).then(Arc::default),
            instances: Mutex::new(Instances::new(push_bytes_max)),
            counters: Counters::default(),
        }
    }

    /// Returns true if pushes can be exported anywhere. The telemetry APIs are enabled only in that
    /// case.
    pub(crate) fn has_exporter(&self) -> bool {
        self.has_metrics_endpoint || self.queue.is_some()
    }

    /// Returns the queue of pushes for the collector, or `None` if no collector is configured.
    #[must_use]
    pub fn queue(&self) -> Option<&Arc<ExportQueue>> {
        self.queue.as_ref()
    }

    /// Reloads the subscriptions from `image` after a change.
    pub(crate) fn publish(&self, image: &MetadataImage) {
        if self.has_exporter() {
            let subscriptions = Subscriptions::new(Subscription::all(image));
            self.instances.lock().set_subscriptions(subscriptions);
        }
    }

    /// Returns the metrics that a client should push.
    pub(crate) fn subscribe(
        &self,
        client: &Client,
        now: MonotonicTime,
    ) -> Result<Arc<RequestedMetrics>, ErrorCode> {
        let requested = self.instances.lock().subscribe(client, millis(now));
        requested.inspect_err(|code| self.count_rejection(*code))
    }

    /// Validates and exports a push.
    pub(crate) fn push(
        &self,
        client: Client,
        request: &PushTelemetryRequest,
        now: MonotonicTime,
    ) -> Result<(), ErrorCode> {
        let admitted = self.instances.lock().admit(&client, request, millis(now));
        let admitted = admitted.inspect_err(|code| self.count_rejection(*code))?;
        let mut update = Update::default();
        if !request.metrics.is_empty() {
            if self.export(&client, &admitted, &request.metrics, &mut update).is_err() {
                tracing::debug!(client = ?client.id, "rejected client metrics: malformed, or too large once decompressed");
                self.counters.unreadable.fetch_add(1, Ordering::Relaxed);
                return Err(ErrorCode::InvalidRecord);
            }
            self.counters.exported.fetch_add(1, Ordering::Relaxed);
        }
        let omitted = self.instances.lock().update_series(client, update);
        self.counters.omitted.fetch_add(omitted, Ordering::Relaxed);
        Ok(())
    }

    /// Parses a push into an update for the metrics page, and queues it for the collector.
    /// Unrequested metrics are kept off the page. Nothing is forwarded if no metrics were requested
    /// from the client.
    fn export(
        &self,
        client: &Client,
        AdmittedPush { codec, requested }: &AdmittedPush,
        payload: &[u8],
        update: &mut Update,
    ) -> Result<(), ProtobufError> {
        let data = decompress(*codec, payload, self.push_bytes_max).map_err(|_| ProtobufError)?;
        otlp::read_points(&data, &mut |point| {
            if self.has_metrics_endpoint && requested.contains(point.name) {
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

    fn count_rejection(&self, code: ErrorCode) {
        let counter = match code {
            ErrorCode::ThrottlingQuotaExceeded => &self.counters.throttled,
            ErrorCode::UnknownSubscriptionId => &self.counters.unknown_subscriptions,
            _ => return,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// Removes the client instance for a closed connection.
    pub fn disconnected(&self, connection: u64) {
        if self.has_exporter() {
            self.instances.lock().disconnected(connection);
        }
    }

    /// Writes Kafka's `client-metrics` group and each client's values.
    pub(crate) fn write(&self, metrics: &mut MetricsWriter<'_>, now: MonotonicTime) -> fmt::Result {
        const PREFIX: &str = "kafka_server_client_metrics_";
        let (count, series) = self.instances.lock().snapshot(millis(now));
        let help = "Client instances that recently requested a subscription or pushed metrics";
        metrics.gauge(&format!("{PREFIX}instance_count"), help, count)?;
        let Counters { throttled, unknown_subscriptions, exported, unreadable, omitted } =
            &self.counters;
        for (name, help, counter) in [
            ("throttle", "Requests throttled because the push interval had not elapsed", throttled),
            (
                "unknown_subscription_request",
                "Pushes with a stale subscription ID",
                unknown_subscriptions,
            ),
            ("plugin_export", "Pushes accepted", exported),
            ("plugin_error", "Pushes that could not be read", unreadable),
        ] {
            metrics.counter(&format!("{PREFIX}{name}"), help, counter.load(Ordering::Relaxed))?;
        }
        let help = "Pushed values omitted from this page because of size limits";
        metrics.counter("ottla_client_metrics_left_out", help, omitted.load(Ordering::Relaxed))?;
        if let Some(queue) = &self.queue {
            queue.write(metrics)?;
        }
        page::write(metrics, &series)
    }
}

/// Converts to whole milliseconds, the precision at which Kafka and its clients compare intervals.
fn millis(time: MonotonicTime) -> i64 {
    i64::try_from(time.0.as_millis()).unwrap_or(i64::MAX)
}
