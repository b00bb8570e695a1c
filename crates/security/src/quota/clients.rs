//! Per-client usage counters, and the throttle times that enforce quotas.
//!
//! The caller is responsible for locking, and can skip the counters entirely while
//! [`Limits::is_empty`] is true.

use std::collections::HashMap;

use foldhash::fast::FixedState;

use super::limits::{Limits, Scope};
use super::rate::{Rate, Windows};
use super::token_bucket::TokenBucket;

/// Idle counters are evicted when the count reaches this value, and again whenever the count has
/// doubled.
const COUNTERS_MIN: usize = 1024;

/// Counters by user and client ID. A name that is not part of the quota's scope is empty.
#[derive(Clone, Debug)]
struct Counters<T> {
    by_user: HashMap<String, HashMap<String, T, FixedState>, FixedState>,
    count: usize,
    swept_at: usize,
}

impl<T> Default for Counters<T> {
    fn default() -> Self {
        Self { by_user: HashMap::default(), count: 0, swept_at: COUNTERS_MIN }
    }
}

impl<T> Counters<T> {
    fn get(
        &mut self,
        (user, client_id): (&str, &str),
        create: impl FnOnce() -> T,
        is_idle: impl Fn(&T) -> bool,
    ) -> &mut T {
        let is_known = |user: &str, client_id: &str| {
            self.by_user.get(user).is_some_and(|clients| clients.contains_key(client_id))
        };
        if !is_known(user, client_id) {
            if self.count >= self.swept_at {
                self.sweep(is_idle);
            }
            self.count += 1;
            let clients = self.by_user.entry(user.to_owned()).or_default();
            clients.insert(client_id.to_owned(), create());
        }
        let clients = self.by_user.get_mut(user).expect("inserted above");
        clients.get_mut(client_id).expect("inserted above")
    }

    fn sweep(&mut self, is_idle: impl Fn(&T) -> bool) {
        self.by_user.retain(|_, clients| {
            clients.retain(|_, counter| !is_idle(counter));
            !clients.is_empty()
        });
        self.count = self.by_user.values().map(HashMap::len).sum();
        self.swept_at = COUNTERS_MIN.max(2 * self.count);
    }
}

/// Returns the key for a client's counter in a scope.
fn names<'a>(scope: Scope, user: &'a str, client_id: &'a str) -> (&'a str, &'a str) {
    match scope {
        Scope::UserAndClient => (user, client_id),
        Scope::User => (user, ""),
        Scope::Client => ("", client_id),
    }
}

/// A client's rate and its most recent throttle time.
#[derive(Clone, Debug, Default)]
struct ClientRate {
    rate: Rate,
    delay_ms: i64,
}

/// A client's quota usage, for metrics. The user or client ID is empty if it is not part of the
/// quota's scope.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientReport {
    pub user: String,
    pub client_id: String,
    /// Bytes per second, or percent of one CPU.
    pub rate: f64,
    /// Throttle time after the client's last request, in milliseconds.
    pub delay_ms: i64,
}

/// Tracks client rates for `producer_byte_rate`, `consumer_byte_rate` or `request_percentage`.
#[derive(Clone, Debug, Default)]
pub struct ClientQuotas {
    limits: Limits,
    windows: Windows,
    throttle_time_max_ms: Option<i64>,
    counters: Counters<ClientRate>,
}

impl ClientQuotas {
    /// Creates byte rate quotas, whose throttle time is unbounded.
    #[must_use]
    pub fn of_bytes(windows: Windows) -> Self {
        Self { windows, ..Self::default() }
    }

    /// Creates request time quotas, in percent of one CPU. The throttle time is capped at one
    /// window.
    #[must_use]
    pub fn of_time(windows: Windows) -> Self {
        Self { windows, throttle_time_max_ms: Some(windows.size_ms), ..Self::default() }
    }

    /// Replaces the limits and keeps the counters.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Returns the limits, to update those of single entities.
    pub fn limits_mut(&mut self) -> &mut Limits {
        &mut self.limits
    }

    /// Records a value and returns the throttle time in milliseconds.
    pub fn record(&mut self, user: &str, client_id: &str, value: f64, now_ms: i64) -> i64 {
        let windows = self.windows;
        let max = self.throttle_time_max_ms;
        let Some((limit, counter)) = self.counter(user, client_id, now_ms) else { return 0 };
        counter.rate.record(value, windows, now_ms);
        let delay = counter.rate.throttle_time_ms(limit, windows, now_ms);
        counter.delay_ms = max.map_or(delay, |max| delay.min(max));
        counter.delay_ms
    }

    /// Reverses a recorded value. A throttled fetch gets an empty response, so its bytes are never
    /// sent.
    pub fn unrecord(&mut self, user: &str, client_id: &str, value: f64, now_ms: i64) {
        let windows = self.windows;
        if let Some((_, counter)) = self.counter(user, client_id, now_ms) {
            counter.rate.record(-value, windows, now_ms);
        }
    }

    /// Returns the client's burst allowance, which limits the size of one response. Returns `None`
    /// if no quota applies.
    #[must_use]
    pub fn burst(&self, user: &str, client_id: &str) -> Option<f64> {
        let (_, limit) = self.limits.find(user, client_id)?;
        let span_ms = self.windows.span_ms() - self.windows.size_ms;
        Some(limit * span_ms as f64 / 1000.0)
    }

    /// Returns the usage for each client that was active within the windows.
    #[must_use]
    pub fn report(&mut self, now_ms: i64) -> Vec<ClientReport> {
        let windows = self.windows;
        let by_user = self.counters.by_user.iter_mut().flat_map(|(user, clients)| {
            clients.iter_mut().map(move |(client_id, counter)| (user, client_id, counter))
        });
        let counted = by_user.filter(|(_, _, counter)| !counter.rate.is_idle(windows, now_ms));
        let report = counted.map(|(user, client_id, counter)| ClientReport {
            user: user.clone(),
            client_id: client_id.clone(),
            rate: counter.rate.per_second(windows, now_ms),
            delay_ms: counter.delay_ms,
        });
        report.collect()
    }

    fn counter(
        &mut self,
        user: &str,
        client_id: &str,
        now_ms: i64,
    ) -> Option<(f64, &mut ClientRate)> {
        let (scope, limit) = self.limits.find(user, client_id)?;
        let windows = self.windows;
        let is_idle = |counter: &ClientRate| counter.rate.is_idle(windows, now_ms);
        let names = names(scope, user, client_id);
        Some((limit, self.counters.get(names, ClientRate::default, is_idle)))
    }
}

/// Per-client token buckets for `controller_mutation_rate`.
#[derive(Clone, Debug, Default)]
pub struct MutationQuotas {
    limits: Limits,
    windows: Windows,
    buckets: Counters<TokenBucket>,
}

impl MutationQuotas {
    /// Creates quotas over `controller.quota.window.num` windows of
    /// `controller.quota.window.size.seconds`.
    #[must_use]
    pub fn new(windows: Windows) -> Self {
        Self { windows, ..Self::default() }
    }

    /// Replaces the limits and keeps the buckets.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Returns the limits, to update those of single entities.
    pub fn limits_mut(&mut self) -> &mut Limits {
        &mut self.limits
    }

    /// Consumes tokens for created or deleted partitions.
    ///
    /// # Errors
    /// If the bucket is below zero, rejects the mutation and returns the milliseconds to wait
    /// before retrying.
    pub fn record_strictly(
        &mut self,
        user: &str,
        client_id: &str,
        mutations: f64,
        now_ms: i64,
    ) -> Result<(), i64> {
        let windows = self.windows;
        let Some((limit, bucket)) = self.bucket(user, client_id, now_ms) else { return Ok(()) };
        match bucket.throttle_time_ms(limit, windows, now_ms) {
            0 => {
                bucket.take(mutations, limit, windows, now_ms);
                Ok(())
            }
            delay => Err(delay),
        }
    }

    /// Consumes tokens for an old request version, which is never rejected. Returns the throttle
    /// time in milliseconds.
    pub fn record(&mut self, user: &str, client_id: &str, mutations: f64, now_ms: i64) -> i64 {
        let windows = self.windows;
        let Some((limit, bucket)) = self.bucket(user, client_id, now_ms) else { return 0 };
        bucket.take(mutations, limit, windows, now_ms);
        bucket.throttle_time_ms(limit, windows, now_ms)
    }

    /// Returns the remaining tokens by user and client ID, keyed as in [`ClientReport`]. Full
    /// buckets are omitted.
    #[must_use]
    pub fn report(&self, now_ms: i64) -> Vec<(String, String, f64)> {
        let windows = self.windows;
        let by_user = self.buckets.by_user.iter().flat_map(|(user, clients)| {
            clients.iter().map(move |(client_id, bucket)| (user, client_id, bucket))
        });
        let left = by_user.filter_map(|(user, client_id, bucket)| {
            let (_, limit) = self.limits.find(user, client_id)?;
            let tokens = bucket.left(limit, windows, now_ms)?;
            Some((user.clone(), client_id.clone(), tokens))
        });
        left.collect()
    }

    fn bucket(
        &mut self,
        user: &str,
        client_id: &str,
        now_ms: i64,
    ) -> Option<(f64, &mut TokenBucket)> {
        let (scope, limit) = self.limits.find(user, client_id)?;
        let windows = self.windows;
        let create = || TokenBucket::full(limit, windows, now_ms);
        let is_idle = |bucket: &TokenBucket| bucket.left(limit, windows, now_ms).is_none();
        Some((limit, self.buckets.get(names(scope, user, client_id), create, is_idle)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::quota::limits::{CLIENT_ID, QuotaKey, USER};

    fn limits(key: QuotaKey, types: &[&str], limit: f64) -> Limits {
        let entity = types.iter().map(|kind| ((*kind).to_owned(), None)).collect();
        let values = BTreeMap::from([(key.name().to_owned(), limit)]);
        Limits::new(key, [(&entity, &values)].into_iter())
    }

    #[test]
    fn each_client_under_a_default_has_a_separate_counter() {
        let mut quotas = ClientQuotas::of_bytes(Windows::default());
        assert_eq!(quotas.record("u", "a", 1e9, 0), 0, "no limits");
        quotas.set_limits(limits(QuotaKey::ProducerByteRate, &[USER], 100.0));
        assert_eq!(quotas.record("u", "a", 1000.0, 0), 0);
        assert_eq!(quotas.record("v", "a", 1000.0, 0), 0);
        assert_eq!(
            quotas.record("u", "b", 1000.0, 0),
            10_000,
            "clients should share their user's quota"
        );
        let mut report = quotas.report(0);
        report.sort_by(|first, second| first.user.cmp(&second.user));
        let found: Vec<_> =
            report.iter().map(|client| (&*client.user, client.rate, client.delay_ms)).collect();
        assert_eq!(found, [("u", 200.0, 10_000), ("v", 100.0, 0)]);
        assert!(quotas.report(11_000).is_empty());
        quotas.unrecord("u", "b", 1000.0, 0);
        assert_eq!(quotas.record("u", "c", 0.0, 0), 0);
        assert_eq!(quotas.burst("u", "a"), Some(1000.0));
        quotas.set_limits(limits(QuotaKey::ProducerByteRate, &[CLIENT_ID], 100.0));
        assert_eq!(quotas.record("u", "a", 1000.0, 0), 0);
        assert_eq!(
            quotas.record("v", "a", 1000.0, 0),
            10_000,
            "users should share their client ID's quota"
        );
    }

    #[test]
    fn request_time_throttling_is_capped_at_one_window() {
        let mut quotas = ClientQuotas::of_time(Windows::default());
        quotas.set_limits(limits(QuotaKey::RequestPercentage, &[USER], 1.0));
        assert_eq!(quotas.record("u", "a", 1e6, 0), 1000);
    }

    #[test]
    fn mutations_below_zero_are_rejected_or_delayed() {
        let mut quotas = MutationQuotas::new(Windows::default());
        quotas.set_limits(limits(QuotaKey::ControllerMutationRate, &[USER], 1.0));
        assert_eq!(
            quotas.record_strictly("u", "a", 13.0, 0),
            Ok(()),
            "a full bucket should admit a request of any size"
        );
        assert_eq!(quotas.record_strictly("u", "a", 1.0, 0), Err(2000));
        assert_eq!(quotas.record("u", "a", 1.0, 0), 3000);
        assert_eq!(quotas.report(1000), [("u".to_owned(), String::new(), -2.0)]);
        assert!(quotas.report(14_000).is_empty());
        assert_eq!(quotas.record_strictly("u", "a", 1.0, 3000), Ok(()));
    }

    #[test]
    fn counters_of_silent_clients_are_dropped() {
        let mut quotas = ClientQuotas::of_bytes(Windows::default());
        quotas.set_limits(limits(QuotaKey::ProducerByteRate, &[CLIENT_ID], 100.0));
        for number in 0..10 * COUNTERS_MIN {
            quotas.record("u", &number.to_string(), 1.0, 20 * number as i64);
        }
        assert!(quotas.counters.count <= 2 * COUNTERS_MIN, "{}", quotas.counters.count);
    }
}
