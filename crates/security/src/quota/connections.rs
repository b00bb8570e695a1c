//! Connection creation rate limits (KIP-612) per broker, listener and IP address.

use core::net::IpAddr;
use std::collections::HashMap;

use foldhash::fast::FixedState;

use super::rate::{Rate, Windows};

/// Idle addresses are evicted when the count reaches this value, and again whenever the count has
/// doubled.
const ADDRESSES_MIN: usize = 1024;

/// The decision on a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Serve the connection after `after_ms`, and accept no other connection until then.
    Serve { after_ms: i64 },
    /// The address has exceeded its quota. Hold the connection for `after_ms`, then close it
    /// without a response.
    Close { after_ms: i64 },
}

/// Limits and counters for new connections. An unset limit has no overhead.
#[derive(Clone, Debug, Default)]
pub struct ConnectionRates {
    windows: Windows,
    broker: RateLimiter,
    listeners: HashMap<String, RateLimiter, FixedState>,
    address_default: Option<f64>,
    address_limits: HashMap<IpAddr, f64, FixedState>,
    addresses: HashMap<IpAddr, Rate, FixedState>,
    swept_at: usize,
}

#[derive(Clone, Debug, Default)]
struct RateLimiter {
    limit: Option<f64>,
    rate: Rate,
}

impl RateLimiter {
    fn record(&mut self, windows: Windows, now_ms: i64) -> i64 {
        let Some(limit) = self.limit else { return 0 };
        self.rate.record(1.0, windows, now_ms);
        self.rate.throttle_time_ms(limit, windows, now_ms).min(windows.size_ms)
    }

    fn unrecord(&mut self, windows: Windows, now_ms: i64) {
        if self.limit.is_some() {
            self.rate.record(-1.0, windows, now_ms);
        }
    }
}

impl ConnectionRates {
    /// Creates a tracker with no limits.
    #[must_use]
    pub fn new(windows: Windows) -> Self {
        Self { windows, swept_at: ADDRESSES_MIN, ..Self::default() }
    }

    /// Sets the broker-wide `max.connection.creation.rate`.
    pub fn set_broker_limit(&mut self, limit: Option<f64>) {
        self.broker.limit = limit;
    }

    /// Sets `listener.name.LISTENER.max.connection.creation.rate`.
    pub fn set_listener_limit(&mut self, listener: &str, limit: Option<f64>) {
        self.listeners.entry(listener.to_owned()).or_default().limit = limit;
    }

    /// Sets the per-address `connection_creation_rate` quotas and their default.
    pub fn set_address_limits(
        &mut self,
        default: Option<f64>,
        limits: impl IntoIterator<Item = (IpAddr, f64)>,
    ) {
        self.address_default = default;
        self.address_limits =
            limits.into_iter().map(|(address, limit)| (address.to_canonical(), limit)).collect();
    }

    /// Sets or removes the `connection_creation_rate` quota of one address, or the default quota if
    /// `address` is `None`.
    pub fn set_address_limit(&mut self, address: Option<IpAddr>, limit: Option<f64>) {
        match (address.map(|address| address.to_canonical()), limit) {
            (None, _) => self.address_default = limit,
            (Some(address), Some(limit)) => drop(self.address_limits.insert(address, limit)),
            (Some(address), None) => drop(self.address_limits.remove(&address)),
        }
    }

    /// Returns whether any address has a quota.
    #[must_use]
    pub fn has_address_limits(&self) -> bool {
        self.address_default.is_some() || !self.address_limits.is_empty()
    }

    /// Records a new connection and decides how to handle it. `is_inter_broker` exempts the
    /// connection from the broker-wide limit. Set it for the inter-broker listener if there are
    /// other listeners.
    pub fn accept(
        &mut self,
        listener: &str,
        is_inter_broker: bool,
        address: IpAddr,
        now_ms: i64,
    ) -> Decision {
        let windows = self.windows;
        let broker_delay = if is_inter_broker { 0 } else { self.broker.record(windows, now_ms) };
        let listener_delay =
            self.listeners.get_mut(listener).map_or(0, |listener| listener.record(windows, now_ms));
        let after_ms = self.record_address(address.to_canonical(), now_ms);
        if after_ms == 0 {
            return Decision::Serve { after_ms: broker_delay.max(listener_delay) };
        }
        if !is_inter_broker {
            self.broker.unrecord(windows, now_ms);
        }
        if let Some(listener) = self.listeners.get_mut(listener) {
            listener.unrecord(windows, now_ms);
        }
        Decision::Close { after_ms }
    }

    /// Records a connection unless its address is over the limit. Returns the throttle time.
    fn record_address(&mut self, address: IpAddr, now_ms: i64) -> i64 {
        let windows = self.windows;
        let limit = self.address_limits.get(&address).copied().or(self.address_default);
        let Some(limit) = limit else { return 0 };
        if self.addresses.len() >= self.swept_at {
            self.addresses.retain(|_, rate| !rate.is_idle(windows, now_ms));
            self.swept_at = ADDRESSES_MIN.max(2 * self.addresses.len());
        }
        let rate = self.addresses.entry(address).or_default();
        rate.record(1.0, windows, now_ms);
        let delay = rate.throttle_time_ms(limit, windows, now_ms).min(windows.size_ms);
        if delay > 0 {
            rate.record(-1.0, windows, now_ms);
        }
        delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(127, 0, 0, 1));
    const B: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(127, 0, 0, 2));

    #[test]
    fn addresses_over_their_limit_are_closed_after_a_delay() {
        let mut rates = ConnectionRates::new(Windows::default());
        rates.set_address_limits(Some(1.0), [(B, 2.0)]);
        let count = |rates: &mut ConnectionRates, address, now| {
            let served =
                |_: &i32| rates.accept("L", false, address, now) == Decision::Serve { after_ms: 0 };
            (0..50).take_while(served).count()
        };
        assert_eq!(count(&mut rates, A, 0), 10);
        assert_eq!(count(&mut rates, B, 0), 20);
        assert_eq!(rates.accept("L", false, A, 0), Decision::Close { after_ms: 1000 });
        assert_eq!(count(&mut rates, A, 11_000), 10);
    }

    #[test]
    fn brokers_and_listeners_over_their_limit_accept_later() {
        let mut rates = ConnectionRates::new(Windows::default());
        rates.set_listener_limit("L", Some(1.0));
        let last = (0..11).map(|_| rates.accept("L", false, A, 0)).last();
        assert_eq!(last, Some(Decision::Serve { after_ms: 1000 }));
        assert_eq!(rates.accept("M", false, A, 0), Decision::Serve { after_ms: 0 });
        rates.set_broker_limit(Some(0.1));
        rates.accept("M", false, A, 0);
        assert_eq!(rates.accept("M", false, A, 0), Decision::Serve { after_ms: 1000 });
        assert_eq!(rates.accept("M", true, A, 0), Decision::Serve { after_ms: 0 });
    }
}
