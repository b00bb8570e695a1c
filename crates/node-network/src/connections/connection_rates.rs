//! Connection creation rate limits (KIP-612) per node, per listener and per IP address.
//!
//! When no limit is set, the check costs one relaxed atomic load per connection.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_metadata::MetadataImage;
use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::broker::{
    MAX_CONNECTION_CREATION_RATE, QUOTA_WINDOW_NUM, QUOTA_WINDOW_SIZE_SECONDS,
};
use ottla_metadata::image::QuotaTracker;
use ottla_security::quota::limits::{CONNECTION_CREATION_RATE, IP};
use ottla_security::quota::{self, Decision, Windows};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::host::HostNetwork;
use super::limits::ListenerNames;

/// Limits and counters for new connections.
#[derive(Debug)]
pub(crate) struct ConnectionRates {
    is_set: AtomicBool,
    state: Mutex<State>,
    hosts: Mutex<HostQuotas>,
    /// The reference point for elapsed time.
    origin: Instant,
}

#[derive(Debug)]
struct State {
    /// The inter-broker listener, unless it is the only listener. It is exempt from the node's
    /// limit.
    inter_broker: Option<String>,
    rates: quota::ConnectionRates,
    has_node_limits: bool,
    throttle_times: HashMap<String, ThrottleTimes>,
}

/// The hosts that have a quota.
#[derive(Debug, Default)]
struct HostQuotas {
    published: QuotaTracker,
    addresses: HashMap<String, Vec<IpAddr>>,
    /// The limits of the hosts that resolve to each address. The last one applies.
    limits: HashMap<IpAddr, BTreeMap<String, f64>>,
}

impl HostQuotas {
    /// Sets or removes a host's quota, and returns the resulting limit of each of its addresses.
    fn update(
        &mut self,
        host: &str,
        limit: Option<f64>,
        network: &dyn HostNetwork,
    ) -> Vec<(Option<IpAddr>, Option<f64>)> {
        let known = self.addresses.remove(host);
        let addresses = known.or_else(|| limit.map(|_| resolve(host, network))).unwrap_or_default();
        let mut changes = Vec::new();
        for address in addresses.iter().map(IpAddr::to_canonical) {
            let limits = self.limits.entry(address).or_default();
            match limit {
                Some(limit) => limits.insert(host.to_owned(), limit),
                None => limits.remove(host),
            };
            changes.push((Some(address), limits.values().next_back().copied()));
            if limits.is_empty() {
                self.limits.remove(&address);
            }
        }
        if limit.is_some() {
            self.addresses.insert(host.to_owned(), addresses);
        }
        changes
    }
}

/// Total connection throttle time for a listener.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ThrottleTimes {
    /// Throttle time due to the node and listener limits.
    pub accept_ms: i64,
    /// Throttle time due to per-IP limits.
    pub per_ip_ms: i64,
}

/// The configured limits, in connections per second.
#[derive(Debug, PartialEq)]
struct RateLimits {
    windows: Windows,
    /// `max.connection.creation.rate`
    node: Option<f64>,
    /// Per-listener limits, which default to the node's limit.
    listeners: Vec<(String, Option<f64>)>,
}

impl RateLimits {
    fn new(values: &BrokerValues, names: &ListenerNames) -> Self {
        let number = |setting| values.number(setting);
        let limit = |text: Option<String>| {
            let limit = text.and_then(|text| text.parse::<i32>().ok());
            limit.filter(|limit| *limit != i32::MAX).map(f64::from)
        };
        let default = Windows::default();
        let count = number(QUOTA_WINDOW_NUM).and_then(|count| count.try_into().ok());
        let listeners = names.all.iter();
        Self {
            windows: Windows {
                count: count.unwrap_or(default.count),
                size_ms: number(QUOTA_WINDOW_SIZE_SECONDS).map_or(default.size_ms, |s| 1000 * s),
            },
            node: limit(values.text(MAX_CONNECTION_CREATION_RATE)),
            listeners: listeners
                .map(|name| {
                    (name.clone(), limit(values.listener(name).text(MAX_CONNECTION_CREATION_RATE)))
                })
                .collect(),
        }
    }
}

impl ConnectionRates {
    /// Creates rate limiters for the given listeners.
    pub fn new(values: &BrokerValues, names: &ListenerNames) -> Self {
        let limits = RateLimits::new(values, names);
        let state = State {
            inter_broker: names.inter_broker.clone(),
            rates: quota::ConnectionRates::new(limits.windows),
            has_node_limits: false,
            throttle_times: HashMap::new(),
        };
        let is_set = AtomicBool::new(false);
        let rates = Self {
            is_set,
            state: Mutex::new(state),
            hosts: Mutex::default(),
            origin: Instant::now(),
        };
        rates.set(&limits);
        rates
    }

    /// Decides whether to serve, delay or close a new connection.
    pub fn accept(&self, listener: &str, address: IpAddr) -> Decision {
        if !self.is_set.load(Ordering::Relaxed) {
            return Decision::Serve { after_ms: 0 };
        }
        let now_ms = i64::try_from(self.origin.elapsed().as_millis()).unwrap_or(i64::MAX);
        let mut state = self.state.lock();
        let is_inter_broker = state.inter_broker.as_deref() == Some(listener);
        let decision = state.rates.accept(listener, is_inter_broker, address, now_ms);
        if decision != (Decision::Serve { after_ms: 0 }) {
            let throttle_times = state.throttle_times.entry(listener.to_owned()).or_default();
            match decision {
                Decision::Serve { after_ms } => throttle_times.accept_ms += after_ms,
                Decision::Close { after_ms } => throttle_times.per_ip_ms += after_ms,
            }
        }
        decision
    }

    /// Returns the throttle times of listeners that have throttled connections.
    pub fn throttle_times(&self) -> Vec<(String, ThrottleTimes)> {
        let state = self.state.lock();
        state.throttle_times.iter().map(|(listener, time)| (listener.clone(), *time)).collect()
    }

    /// Applies the current configuration. The sample windows cannot change.
    pub fn configure(&self, values: &BrokerValues, names: &ListenerNames) {
        self.set(&RateLimits::new(values, names));
    }

    fn set(&self, limits: &RateLimits) {
        let mut state = self.state.lock();
        state.rates.set_broker_limit(limits.node);
        for (listener, limit) in &limits.listeners {
            state.rates.set_listener_limit(listener, *limit);
        }
        let mut listener_limits = limits.listeners.iter().map(|(_, limit)| limit);
        state.has_node_limits = limits.node.is_some() || listener_limits.any(Option::is_some);
        self.update_is_set(&state);
    }

    /// Applies the per-IP quotas. Resolves any new hostnames, which may block.
    pub fn publish(&self, image: &MetadataImage, network: &dyn HostNetwork) {
        let mut hosts = self.hosts.lock();
        let mut changes = Vec::new();
        for (entity, values) in hosts.published.advance(&image.security) {
            let limit = values.get(CONNECTION_CREATION_RATE).copied();
            match entity.get(IP) {
                Some(Some(host)) => changes.extend(hosts.update(host, limit, network)),
                Some(None) => changes.push((None, limit)),
                None => {}
            }
        }
        let mut state = self.state.lock();
        for (address, limit) in changes {
            state.rates.set_address_limit(address, limit);
        }
        self.update_is_set(&state);
    }

    fn update_is_set(&self, state: &State) {
        let is_set = state.has_node_limits || state.rates.has_address_limits();
        self.is_set.store(is_set, Ordering::Relaxed);
    }
}

fn resolve(host: &str, network: &dyn HostNetwork) -> Vec<IpAddr> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return vec![address];
    }
    match network.lookup(host, 0) {
        Ok(found) => found.iter().map(SocketAddr::ip).collect(),
        Err(error) => {
            tracing::warn!(host, %error, "ignoring the quota for a host that cannot be resolved");
            Vec::new()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use ottla_connection::Tcp;
    use ottla_ids::NodeId;
    use ottla_wire::messages::client_quota_record::EntityData;
    use ottla_wire::messages::{ClientQuotaRecord, MetadataRecord};

    use super::*;

    const A: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 1));
    const B: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
    const SERVED: Decision = Decision::Serve { after_ms: 0 };

    fn rates(pairs: &[(&str, &str)], names: &ListenerNames) -> ConnectionRates {
        ConnectionRates::new(&values(pairs), names)
    }

    fn values(pairs: &[(&str, &str)]) -> BrokerValues {
        let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        BrokerValues::new(Arc::new(pairs.collect()), NodeId(1), &MetadataImage::empty())
    }

    fn names(all: &[&str]) -> ListenerNames {
        let names = all.iter().map(|name| (*name).to_owned()).collect();
        ListenerNames::new(names, all.first().copied())
    }

    fn count_served(rates: &ConnectionRates, listener: &str, address: IpAddr) -> usize {
        (0..100).take_while(|_| rates.accept(listener, address) == SERVED).count()
    }

    #[tokio::test(start_paused = true)]
    async fn ip_quotas_come_from_the_cluster_metadata() {
        let rates = rates(&[], &names(&["L"]));
        assert_eq!(count_served(&rates, "L", A), 100);
        let mut image = MetadataImage::empty();
        let mut set = |host: Option<&str>, value, remove| {
            let ip = EntityData {
                entity_type: "ip".to_owned(),
                entity_name: host.map(str::to_owned),
                ..EntityData::default()
            };
            let record = ClientQuotaRecord {
                entity: vec![ip],
                key: CONNECTION_CREATION_RATE.to_owned(),
                value,
                remove,
                ..ClientQuotaRecord::default()
            };
            image.apply(&MetadataRecord::ClientQuota(record)).expect("the record applies cleanly");
            rates.publish(&image, &Tcp);
        };
        set(None, 1.0, false);
        set(Some("127.0.0.2"), 2.0, false);
        assert_eq!((count_served(&rates, "L", A), count_served(&rates, "L", B)), (10, 20));
        assert_eq!(rates.accept("L", A), Decision::Close { after_ms: 1000 });
        assert!(rates.throttle_times()[0].1.per_ip_ms > 1000);
        set(None, 0.0, true);
        set(Some("127.0.0.2"), 0.0, true);
        assert_eq!(count_served(&rates, "L", A), 100);
    }

    #[test]
    fn limits_are_read_for_each_listener() {
        let configured = values(&[
            ("max.connection.creation.rate", "9"),
            ("listener.name.slow.max.connection.creation.rate", "5"),
            ("quota.window.num", "3"),
        ]);
        let limits = RateLimits::new(&configured, &names(&["SLOW", "FAST"]));
        let expected = RateLimits {
            windows: Windows { count: 3, size_ms: 1000 },
            node: Some(9.0),
            listeners: vec![("SLOW".to_owned(), Some(5.0)), ("FAST".to_owned(), Some(9.0))],
        };
        assert_eq!(limits, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn inter_broker_listener_is_exempt_from_the_node_limit() {
        let names = names(&["BROKERS", "SLOW", "FAST"]);
        let limited = [
            ("max.connection.creation.rate", "2"),
            ("listener.name.slow.max.connection.creation.rate", "1"),
        ];
        let rates = rates(&limited, &names);
        assert_eq!(count_served(&rates, "BROKERS", A), 20);
        assert_eq!(count_served(&rates, "SLOW", A), 10);
        assert_eq!(
            count_served(&rates, "FAST", A),
            9,
            "the other listener's connections count too"
        );
        rates.configure(&values(&[]), &names);
        assert_eq!(count_served(&rates, "SLOW", A), 100);
    }
}
