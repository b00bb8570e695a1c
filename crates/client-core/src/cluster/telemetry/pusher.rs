//! The task that fetches a telemetry subscription and pushes the requested metrics over an existing
//! connection.
//!
//! The task sticks to one broker where possible, because that broker aggregates the pushes. If no
//! metrics are requested, the task checks again after the push interval, but never opens a
//! connection just for that.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_wire::api::Request;
use ottla_wire::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse, PushTelemetryRequest,
};
use ottla_wire::records::compression::{Compression, CompressionType, compress};
use ottla_wire::{ErrorCode, Message};
use tokio::time::Instant;

use super::{Owner, Telemetry};
use crate::cluster::Cluster;
use crate::cluster::pool::{Peer, Purpose};
use crate::connection::Connection;
use crate::error::Error;
use crate::metrics::otlp::{Period, metrics_data};
use crate::metrics::{DataPoint, Totals};

/// The push interval until a broker specifies one, as in Kafka.
const INTERVAL_DEFAULT: Duration = Duration::from_mins(5);

/// The shortest interval that a subscription can have.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// Maximum backoff after a request that got no response.
const FAILURE_BACKOFF: Duration = Duration::from_secs(5);

pub(super) struct Pusher {
    telemetry: Arc<Telemetry>,
    owner: Arc<Owner>,
    /// The address of the most recently used broker.
    address: Option<String>,
    interval: Duration,
    /// The current subscription, or `None` if no metrics are requested.
    subscription: Option<GetTelemetrySubscriptionsResponse>,
    started_ms: i64,
    last_push: LastPush,
}

/// The counter totals that may already have reached a broker.
#[derive(Clone)]
struct LastPush {
    totals: Totals,
    at: Instant,
    at_ms: i64,
}

impl Pusher {
    /// Returns `None` if the cluster has been dropped.
    pub(super) fn new(telemetry: Arc<Telemetry>, owner: Arc<Owner>) -> Option<Self> {
        let started_ms = owner.cluster.upgrade()?.clock.now_ms();
        let last_push = LastPush { totals: Totals::new(), at: Instant::now(), at_ms: started_ms };
        let address = None;
        let interval = INTERVAL_DEFAULT;
        let subscription = None;
        Some(Self { telemetry, owner, address, interval, subscription, started_ms, last_push })
    }

    /// Pushes metrics until the client closes or a broker rejects them with a fatal error.
    pub(super) async fn run(mut self) {
        let telemetry = Arc::clone(&self.telemetry);
        tokio::select! {
            biased;
            () = telemetry.closing.notified() => {
                if let Err(error) = self.terminate().await {
                    tracing::debug!(%error, "the final metrics push failed");
                }
            }
            code = self.push_loop() => {
                tracing::warn!(error = code.name(), "a broker rejected this client's metrics; metrics push is now disabled");
            }
        }
        telemetry.recorder.set_enabled(false);
    }

    /// Pushes metrics in a loop, and returns the fatal error that ends it.
    async fn push_loop(&mut self) -> ErrorCode {
        use ErrorCode::*;
        loop {
            let delay = match self.step().await {
                Ok(delay) => delay,
                Err(Error::Api(error)) => {
                    let was_push = self.subscription.take().is_some();
                    match error.code {
                        InvalidRequest | InvalidRecord | UnsupportedVersion => return error.code,
                        UnknownSubscriptionId | UnsupportedCompressionType if was_push => continue,
                        _ => self.interval,
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "a request for client metrics failed");
                    self.interval.min(FAILURE_BACKOFF)
                }
            };
            tokio::time::sleep(delay).await;
        }
    }

    /// Sends the next request and returns how long to wait afterward.
    async fn step(&mut self) -> Result<Duration, Error> {
        let connection = self.connection().await?;
        self.address = Some(connection.address().to_owned());
        if self.subscription.is_none() {
            return self.subscribe(&connection).await;
        }
        self.push(&connection, false).await?;
        Ok(self.interval)
    }

    async fn connection(&self) -> Result<Connection, Error> {
        loop {
            let cluster = self.cluster()?;
            if let Some(open) = cluster.inner.pool.telemetry_connection(self.address.as_deref()) {
                return Ok(open);
            }
            if self.telemetry.recorder.is_enabled() {
                return cluster.any_connection().await;
            }
            drop(cluster);
            self.telemetry.connected.notified().await;
        }
    }

    async fn subscribe(&mut self, connection: &Connection) -> Result<Duration, Error> {
        let client_instance_id = *self.telemetry.instance_id.borrow();
        let request = GetTelemetrySubscriptionsRequest { client_instance_id, ..Default::default() };
        let response = self.call(connection, &request).await?;
        check(response.error_code)?;
        if client_instance_id.is_zero() {
            self.telemetry.instance_id.send_replace(response.client_instance_id);
        }
        self.interval = match u64::try_from(response.push_interval_ms) {
            Ok(0) | Err(_) => INTERVAL_DEFAULT,
            Ok(milliseconds) => Duration::from_millis(milliseconds).max(INTERVAL_MIN),
        };
        self.subscription = Some(response).filter(|it| !it.requested_metrics.is_empty());
        self.telemetry.recorder.set_enabled(self.subscription.is_some());
        if self.subscription.is_none() {
            return Ok(self.interval);
        }
        // Add jitter so that clients that start together push at different times.
        let percent = 50 + self.cluster()?.random().below(101) as u32;
        Ok(self.interval * percent / 100)
    }

    /// Sends the final push. Uses the coordination connection if the data connection is busy, to
    /// avoid waiting for a long poll.
    async fn terminate(&mut self) -> Result<(), Error> {
        let cluster = self.cluster()?;
        let open = cluster.inner.pool.telemetry_connection(self.address.as_deref());
        let Some(mut connection) = open.filter(|_| self.subscription.is_some()) else {
            return Ok(());
        };
        if connection.in_flight() > 0 {
            let peer = Peer::bootstrap(connection.address().to_owned());
            connection = cluster.inner.pool.get(&peer, Purpose::Coordination).await?;
        }
        self.push(&connection, true).await
    }

    async fn push(&mut self, connection: &Connection, terminating: bool) -> Result<(), Error> {
        let Some(subscription) = self.subscription.clone() else { return Ok(()) };
        let before = self.last_push.clone();
        let data = self.read(&subscription)?;
        let (codec, metrics) = compress_metrics(data, &subscription.accepted_compression_types);
        let request = PushTelemetryRequest {
            client_instance_id: *self.telemetry.instance_id.borrow(),
            subscription_id: subscription.subscription_id,
            terminating,
            compression_type: codec.id().cast_signed(),
            metrics,
            ..PushTelemetryRequest::default()
        };
        let response = self.call(connection, &request).await?;
        // If the push is rejected, carry its counts over to the next push. Do not do so if there
        // was no response, because the push may have arrived.
        check(response.error_code).inspect_err(|_| self.last_push = before)
    }

    /// Reads the metrics that the subscription requests and marks the counts as pushed.
    fn read(&mut self, subscription: &GetTelemetrySubscriptionsResponse) -> Result<Bytes, Error> {
        let cluster = self.cluster()?;
        let image = cluster.metadata();
        let end_ms = cluster.now_ms();
        let is_delta = subscription.delta_temporality;
        let start_ms = if is_delta { self.last_push.at_ms } else { self.started_ms };
        let node_at = |address: &str| {
            image.nodes.values().find(|node| node.address() == address).map(|node| node.id)
        };
        let mut meters = self.telemetry.recorder.meters.lock();
        let mut points =
            meters.counts(&self.last_push.totals, self.last_push.at.elapsed(), is_delta);
        points.extend(meters.take_gauges(self.owner.kind, node_at));
        self.last_push =
            LastPush { totals: meters.totals().clone(), at: Instant::now(), at_ms: end_ms };
        drop(meters);
        let matches_prefix =
            |point: &DataPoint, prefix: &str| prefix == "*" || point.name.starts_with(prefix);
        points.retain(|point| {
            subscription.requested_metrics.iter().any(|it| matches_prefix(point, it))
        });
        Ok(metrics_data(&self.owner.attributes, &points, Period { start_ms, end_ms, is_delta }))
    }

    async fn call<R: Request>(
        &self,
        connection: &Connection,
        request: &R,
    ) -> Result<R::Response, Error> {
        let timeout = self.cluster()?.config().request_timeout;
        let version =
            connection.versions().newest::<R>(connection.address(), &<R as Message>::VERSIONS)?;
        connection.call(request, version, timeout).await
    }

    fn cluster(&self) -> Result<Cluster, Error> {
        self.owner.cluster.upgrade().map(|inner| Cluster { inner }).ok_or(Error::Closed)
    }
}

fn check(error_code: i16) -> Result<(), Error> {
    Ok(crate::ApiError::check(error_code, None)?)
}

/// Compresses `data` with the first codec in `accepted` that this client supports, if any.
fn compress_metrics(data: Bytes, accepted: &[i8]) -> (CompressionType, Bytes) {
    let mut out = Vec::new();
    let mut codecs = accepted.iter().filter_map(|id| CompressionType::from_id(id.cast_unsigned()));
    match codecs.find(|codec| Compression::new(*codec).unsupported_reason().is_none()) {
        Some(codec) if compress(Compression::new(codec), &data, &mut out).is_ok() => {
            (codec, out.into())
        }
        _ => (CompressionType::None, data),
    }
}
