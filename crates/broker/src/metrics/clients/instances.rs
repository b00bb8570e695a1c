//! Tracks client instances and validates their requests, checking in the same order as Kafka.
//! Performs no I/O.
//!
//! An instance is removed when its connection closes, after three push intervals without a request,
//! or by LRU eviction. Time is passed in and there is no timer, so expired instances are removed on
//! the next call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_metadata::config::client_metrics::RequestedMetrics;
use ottla_wire::messages::PushTelemetryRequest;
use ottla_wire::records::CompressionType;
use ottla_wire::{ErrorCode, Uuid};

use super::client::Client;
use super::series::{ClientSeries, PAGE_BYTES_MAX, Update};
use super::subscriptions::Subscriptions;

/// Maximum number of tracked instances, the same as in Kafka.
pub(super) const INSTANCES_MAX: usize = 16_384;

/// Minimum time to keep an idle instance.
const IDLE_MS_MIN: i64 = 60_000;

/// The client instances tracked by a broker.
#[derive(Default)]
pub(super) struct Instances {
    push_bytes_max: usize,
    subscriptions: Subscriptions,
    /// Incremented whenever the subscriptions change.
    version: u64,
    by_id: BTreeMap<Uuid, Instance>,
    by_last_request: BTreeSet<(i64, Uuid)>,
    by_expiry: BTreeSet<(i64, Uuid)>,
    /// The instance most recently registered on each connection.
    by_connection: BTreeMap<u64, Uuid>,
    /// Total size of all instances' series.
    page_bytes: usize,
}

struct Instance {
    /// The identity from the instance's first request, which subscriptions are matched against.
    client: Client,
    /// Version of the subscriptions that `requested` comes from.
    version: u64,
    requested: Arc<RequestedMetrics>,
    last_request_at: i64,
    throttle: ThrottleState,
    series: Option<Arc<ClientSeries>>,
}

/// The state used to throttle an instance's requests.
#[derive(Default)]
struct ThrottleState {
    subscribed_at: Option<i64>,
    pushed_at: Option<i64>,
    /// The first push after subscribing may arrive at any time, because clients add jitter to it.
    is_first_push: bool,
    /// Whether the last push failed with an error that resubscribing fixes.
    may_subscribe: bool,
    is_terminating: bool,
}

/// A push that has passed validation and can be parsed.
pub(super) struct AdmittedPush {
    pub(super) codec: CompressionType,
    pub(super) requested: Arc<RequestedMetrics>,
}

impl Instances {
    pub(super) fn new(push_bytes_max: usize) -> Self {
        Self { push_bytes_max, ..Self::default() }
    }

    /// Replaces the subscriptions. Each instance is rematched on its next request.
    pub(super) fn set_subscriptions(&mut self, subscriptions: Subscriptions) {
        self.subscriptions = subscriptions;
        self.version += 1;
    }

    /// Handles GetTelemetrySubscriptions.
    pub(super) fn subscribe(
        &mut self,
        client: &Client,
        now: i64,
    ) -> Result<Arc<RequestedMetrics>, ErrorCode> {
        let Instance { requested, throttle, .. } = self.instance(client, now);
        if has_interval_elapsed(throttle.subscribed_at.max(throttle.pushed_at), requested, now) {
            throttle.subscribed_at = Some(now);
            throttle.is_first_push = true;
        } else if !throttle.may_subscribe {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        throttle.may_subscribe = false;
        Ok(Arc::clone(requested))
    }

    /// Runs the PushTelemetry checks that do not require parsing the metrics.
    pub(super) fn admit(
        &mut self,
        client: &Client,
        request: &PushTelemetryRequest,
        now: i64,
    ) -> Result<AdmittedPush, ErrorCode> {
        if [Uuid::ZERO, Uuid::ONE].contains(&client.instance_id) {
            return Err(ErrorCode::InvalidRequest);
        }
        let bytes_max = self.push_bytes_max;
        let instance = self.instance(client, now);
        let checked = instance.check_push(request, bytes_max, now);
        // As in Kafka, even a rejected push sets this.
        instance.throttle.is_terminating = request.terminating;
        instance.throttle.may_subscribe = matches!(
            checked,
            Err(ErrorCode::UnknownSubscriptionId | ErrorCode::UnsupportedCompressionType)
        );
        Ok(AdmittedPush { codec: checked?, requested: Arc::clone(&instance.requested) })
    }

    /// Replaces a client's series with the pushed series, or removes them if the client is
    /// terminating. Returns the number of values that did not fit.
    pub(super) fn update_series(&mut self, client: Client, update: Update) -> u64 {
        let Some(mut instance) = self.remove(client.instance_id) else { return 0 };
        let before = instance.series.take();
        let mut omitted = 0;
        if !instance.throttle.is_terminating {
            let bytes_left = PAGE_BYTES_MAX.saturating_sub(self.page_bytes);
            let series;
            (series, omitted) = update.apply(client, before.as_deref(), bytes_left);
            instance.series = series.map(Arc::new);
        }
        self.insert(instance);
        omitted
    }

    pub(super) fn disconnected(&mut self, connection: u64) {
        if let Some(id) = self.by_connection.remove(&connection) {
            self.remove(id);
        }
    }

    /// Returns the instance count, along with every instance's series.
    pub(super) fn snapshot(&mut self, now: i64) -> (usize, Vec<Arc<ClientSeries>>) {
        self.expire(now);
        let series = self.by_id.values().filter_map(|instance| instance.series.clone());
        (self.by_id.len(), series.collect())
    }

    /// Returns a request's instance, creating or rematching it against the current subscriptions if
    /// necessary.
    fn instance(&mut self, client: &Client, now: i64) -> &mut Instance {
        self.expire(now);
        let mut instance = match self.remove(client.instance_id) {
            Some(known) if known.version == self.version => known,
            outdated => {
                self.by_connection.insert(client.connection, client.instance_id);
                self.new_instance(client, outdated)
            }
        };
        instance.last_request_at = now;
        if self.by_id.len() >= INSTANCES_MAX
            && let Some(&(_, oldest)) = self.by_last_request.first()
        {
            self.remove(oldest);
        }
        self.insert(instance)
    }

    /// Creates an instance that may subscribe and push immediately. It keeps the outdated
    /// instance's series if the requested metrics are unchanged.
    fn new_instance(&self, client: &Client, outdated: Option<Instance>) -> Instance {
        let client = outdated.as_ref().map_or(client, |known| &known.client).clone();
        let requested = self.subscriptions.requested_metrics(&client);
        let same = outdated.filter(|known| known.requested.prefixes == requested.prefixes);
        Instance {
            client,
            version: self.version,
            requested: Arc::new(requested),
            last_request_at: 0,
            throttle: ThrottleState::default(),
            series: same.and_then(|known| known.series),
        }
    }

    fn expire(&mut self, now: i64) {
        while let Some(&(expires_at, id)) = self.by_expiry.first()
            && expires_at <= now
        {
            self.remove(id).expect("every indexed instance is tracked");
        }
    }

    fn insert(&mut self, instance: Instance) -> &mut Instance {
        let id = instance.client.instance_id;
        self.by_last_request.insert((instance.last_request_at, id));
        self.by_expiry.insert((instance.expires_at(), id));
        self.page_bytes += instance.page_bytes();
        self.by_id.entry(id).or_insert(instance)
    }

    fn remove(&mut self, id: Uuid) -> Option<Instance> {
        let instance = self.by_id.remove(&id)?;
        self.by_last_request.remove(&(instance.last_request_at, id));
        self.by_expiry.remove(&(instance.expires_at(), id));
        self.page_bytes -= instance.page_bytes();
        Some(instance)
    }
}

impl Instance {
    fn check_push(
        &mut self,
        request: &PushTelemetryRequest,
        bytes_max: usize,
        now: i64,
    ) -> Result<CompressionType, ErrorCode> {
        let throttle = &mut self.throttle;
        if throttle.is_terminating {
            return Err(ErrorCode::InvalidRequest);
        }
        if throttle.is_first_push || has_interval_elapsed(throttle.pushed_at, &self.requested, now)
        {
            throttle.pushed_at = Some(now);
            throttle.is_first_push = false;
        } else if !request.terminating {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        if request.subscription_id != self.requested.subscription_id(self.client.instance_id) {
            return Err(ErrorCode::UnknownSubscriptionId);
        }
        let codec = CompressionType::from_id(request.compression_type.cast_unsigned())
            .ok_or(ErrorCode::UnsupportedCompressionType)?;
        if request.metrics.len() > bytes_max {
            return Err(ErrorCode::TelemetryTooLarge);
        }
        Ok(codec)
    }

    fn expires_at(&self) -> i64 {
        let idle_ms = IDLE_MS_MIN.max(3 * i64::from(self.requested.interval_ms));
        self.last_request_at.saturating_add(idle_ms)
    }

    fn page_bytes(&self) -> usize {
        self.series.as_ref().map_or(0, |series| series.bytes)
    }
}

/// Returns true if a push interval has elapsed since the previous request, or if there was no
/// previous request.
fn has_interval_elapsed(since: Option<i64>, requested: &RequestedMetrics, now: i64) -> bool {
    since.is_none_or(|since| now - since >= i64::from(requested.interval_ms))
}
