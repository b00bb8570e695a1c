//! Client quotas on produced bytes, fetched bytes and request time.
//!
//! A client that exceeds its quota gets an immediate response with a throttle time, and its
//! connection is muted for that long. A quota type that is not in use costs one relaxed atomic load
//! per request.
mod client_quota;
#[cfg(test)]
mod tests;
mod throttle_time;

use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::{QUOTA_WINDOW_NUM, QUOTA_WINDOW_SIZE_SECONDS};
use ottla_metadata::config::{BrokerSetting, BrokerValues};
use ottla_metadata::image::QuotaTracker;
use ottla_security::quota::{ClientQuotas, QuotaKey, Windows};
use ottla_wire::ApiKey;
use parking_lot::Mutex;

use crate::broker::Broker;
use crate::metrics::requests::Phase;
use crate::request::RequestContext;

pub(crate) use client_quota::ClientQuota;
pub(crate) use throttle_time::throttle_time_mut;

/// The quotas that a broker enforces.
#[derive(Debug)]
pub(crate) struct Quotas {
    pub produced_bytes: ClientQuota,
    pub fetched_bytes: ClientQuota,
    pub request_time: ClientQuota,
    published: Mutex<QuotaTracker>,
}

impl Quotas {
    /// Creates the quotas with the configured sample windows. No limits apply until metadata is
    /// published.
    pub fn new(values: &BrokerValues) -> Self {
        let windows = windows(values, QUOTA_WINDOW_NUM, QUOTA_WINDOW_SIZE_SECONDS);
        let byte_quotas = || ClientQuotas::of_bytes(windows);
        Self {
            produced_bytes: ClientQuota::new(QuotaKey::ProducerByteRate, byte_quotas()),
            fetched_bytes: ClientQuota::new(QuotaKey::ConsumerByteRate, byte_quotas()),
            request_time: ClientQuota::new(
                QuotaKey::RequestPercentage,
                ClientQuotas::of_time(windows),
            ),
            published: Mutex::default(),
        }
    }

    /// Applies the quotas in the cluster metadata.
    pub fn publish(&self, image: &MetadataImage) {
        let changes = self.published.lock().advance(&image.security);
        for (entity, values) in &changes {
            for quota in [&self.produced_bytes, &self.fetched_bytes, &self.request_time] {
                quota.update(entity, values);
            }
        }
    }
}

/// Reads the window count and window size from the two settings.
fn windows(
    values: &BrokerValues,
    count: BrokerSetting<i64>,
    seconds: BrokerSetting<i64>,
) -> Windows {
    let default = Windows::default();
    let number = |setting| values.number(setting);
    Windows {
        count: number(count).and_then(|count| count.try_into().ok()).unwrap_or(default.count),
        size_ms: number(seconds).map_or(default.size_ms, |seconds| seconds * 1000),
    }
}

/// A throttle time, in milliseconds.
pub(crate) type DelayMs = i64;

impl Broker {
    /// Records a request's processing time so far and returns the client's throttle time.
    pub(crate) fn record_request_time(&self, context: &RequestContext) -> DelayMs {
        let quota = &self.quotas.request_time;
        if !quota.is_set() {
            return 0;
        }
        let now = self.monotonic_time();
        let percent = 100.0 * context.work_time.elapsed(now).as_secs_f64();
        quota.record(context, percent, now)
    }

    /// Mutes the client's connection for `delay` and returns the value for `ThrottleTimeMs`.
    pub(crate) fn throttle(&self, context: &RequestContext, api: ApiKey, delay: DelayMs) -> i32 {
        if delay <= 0 {
            return 0;
        }
        let delay_ms = i32::try_from(delay).unwrap_or(i32::MAX);
        let delay = Duration::from_millis(u64::from(delay_ms.unsigned_abs()));
        context.connection.mute.extend(self.monotonic_time() + delay);
        self.requests.add(api.number(), Phase::Throttle, delay);
        delay_ms
    }
}
