//! Connection limits: total, per listener, per IP address, and the connection creation rate.
//!
//! Unless it is the only listener, the inter-broker listener is exempt from `max.connections`
//! (KIP-402), so clients cannot lock a broker out of its cluster. Controller listeners are counted
//! separately.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use ottla_metadata::config::broker::{
    MAX_CONNECTIONS, MAX_CONNECTIONS_PER_IP, MAX_CONNECTIONS_PER_IP_OVERRIDES,
};
use ottla_metadata::config::{BrokerValues, ListenerValues};
use ottla_metadata::{MetadataDelta, MetadataImage};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::connection_rates::ConnectionRates;
use super::host::HostNetwork;

/// The names of the listeners that share limits.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListenerNames {
    pub all: Vec<String>,
    /// The inter-broker listener, unless it is the only listener.
    pub inter_broker: Option<String>,
}

impl ListenerNames {
    /// Creates the list for a broker, or for a controller, which has no inter-broker listener.
    pub fn new(all: Vec<String>, inter_broker: Option<&str>) -> Self {
        let inter_broker = inter_broker.filter(|_| all.len() > 1).map(str::to_owned);
        Self { all, inter_broker }
    }
}

/// Connection counts and their limits, which can be updated dynamically.
#[derive(Debug)]
pub struct Limits {
    names: ListenerNames,
    state: Mutex<State>,
    /// Notified when a connection ends or a limit changes.
    changed: Notify,
    rates: ConnectionRates,
    network: Arc<dyn HostNetwork>,
}

#[derive(Debug)]
struct State {
    settings: CountSettings,
    overrides: HashMap<IpAddr, usize>,
    total: usize,
    /// In the same order as the listener names.
    by_listener: Vec<usize>,
    by_address: HashMap<IpAddr, usize>,
}

/// The configured connection count limits.
#[derive(Debug, PartialEq)]
struct CountSettings {
    max_total: usize,
    max_per_address: usize,
    /// A comma-separated list of `host:count` entries.
    overrides: String,
    /// In the same order as the listener names.
    max_per_listener: Vec<usize>,
}

impl CountSettings {
    fn new(values: &BrokerValues, names: &ListenerNames) -> Self {
        let count =
            |text: Option<String>| text.and_then(|text| text.parse().ok()).unwrap_or(usize::MAX);
        // A listener's limit defaults to the node's limit.
        let listener_limit = |listener: ListenerValues<'_>| count(listener.text(MAX_CONNECTIONS));
        Self {
            max_total: count(values.text(MAX_CONNECTIONS)),
            max_per_address: count(values.text(MAX_CONNECTIONS_PER_IP)),
            overrides: values.text(MAX_CONNECTIONS_PER_IP_OVERRIDES).unwrap_or_default(),
            max_per_listener: names
                .all
                .iter()
                .map(|name| listener_limit(values.listener(name)))
                .collect(),
        }
    }
}

/// A permit for one connection, released on drop.
#[derive(Debug)]
pub struct ConnectionPermit {
    limits: Arc<Limits>,
    address: IpAddr,
    /// Index of the connection's listener.
    listener: usize,
}

impl Limits {
    /// Creates the limits for the given listeners.
    #[must_use]
    pub(crate) fn new(
        values: &BrokerValues,
        names: ListenerNames,
        network: Arc<dyn HostNetwork>,
    ) -> Arc<Self> {
        let settings = CountSettings::new(values, &names);
        let state = State {
            overrides: parse_overrides(&settings.overrides, network.as_ref()),
            settings,
            total: 0,
            by_listener: vec![0; names.all.len()],
            by_address: HashMap::new(),
        };
        let rates = ConnectionRates::new(values, &names);
        Arc::new(Self { names, state: Mutex::new(state), changed: Notify::new(), rates, network })
    }

    /// Returns the connection creation rate limits.
    pub(crate) fn rates(&self) -> &ConnectionRates {
        &self.rates
    }

    /// Applies changes in the cluster metadata. Open connections are not affected.
    pub(crate) fn publish(
        &self,
        values: &BrokerValues,
        image: &MetadataImage,
        delta: &MetadataDelta,
    ) {
        if !delta.changes().configs.is_empty() {
            self.configure(values);
            self.rates.configure(values, &self.names);
        }
        if delta.changes().client_quotas {
            self.rates.publish(image, self.network.as_ref());
        }
    }

    fn configure(&self, values: &BrokerValues) {
        let settings = CountSettings::new(values, &self.names);
        // Resolve hostnames outside the lock, and only if the overrides changed.
        let has_overrides = self.state.lock().settings.overrides != settings.overrides;
        let overrides =
            has_overrides.then(|| parse_overrides(&settings.overrides, self.network.as_ref()));
        let mut state = self.state.lock();
        state.settings = settings;
        if let Some(overrides) = overrides {
            state.overrides = overrides;
        }
        drop(state);
        self.changed.notify_waiters();
    }

    fn listener_index(&self, listener: &str) -> usize {
        let index = self.names.all.iter().position(|name| name == listener);
        index.expect("every listener that uses these limits is listed")
    }

    /// Returns true for the inter-broker listener, unless it is the only listener.
    pub(crate) fn is_inter_broker(&self, listener: &str) -> bool {
        self.names.inter_broker.as_deref() == Some(listener)
    }

    /// Waits until the listener can accept another connection.
    pub async fn wait_for_capacity(&self, listener: &str) {
        let index = self.listener_index(listener);
        let is_exempt_from_total = self.is_inter_broker(listener);
        loop {
            let changed = self.changed.notified();
            {
                let State { settings, total, by_listener, .. } = &*self.state.lock();
                let has_own = by_listener[index] < settings.max_per_listener[index];
                if has_own && (is_exempt_from_total || *total < settings.max_total) {
                    return;
                }
            }
            changed.await;
        }
    }

    /// Acquires a permit for a connection from `address`. Returns `None` if the address has reached
    /// its limit.
    #[must_use]
    pub fn try_acquire(
        self: &Arc<Self>,
        listener: &str,
        address: IpAddr,
    ) -> Option<ConnectionPermit> {
        let listener = self.listener_index(listener);
        let mut state = self.state.lock();
        let max = *state.overrides.get(&address).unwrap_or(&state.settings.max_per_address);
        let count = state.by_address.entry(address).or_default();
        if *count >= max {
            if *count == 0 {
                state.by_address.remove(&address);
            }
            return None;
        }
        *count += 1;
        state.total += 1;
        state.by_listener[listener] += 1;
        Some(ConnectionPermit { limits: Arc::clone(self), address, listener })
    }

    /// Returns the number of open connections.
    #[must_use]
    pub fn count(&self) -> usize {
        self.state.lock().total
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut state = self.limits.state.lock();
        state.total -= 1;
        state.by_listener[self.listener] -= 1;
        if let Some(count) = state.by_address.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                state.by_address.remove(&self.address);
            }
        }
        drop(state);
        self.limits.changed.notify_waiters();
    }
}

fn parse_overrides(text: &str, network: &dyn HostNetwork) -> HashMap<IpAddr, usize> {
    let mut overrides = HashMap::new();
    for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        let Some((host, count)) = item.rsplit_once(':') else { continue };
        let Ok(count) = count.trim().parse::<usize>() else { continue };
        let host = host.trim_matches(['[', ']']);
        for address in network.addresses_of(host) {
            overrides.insert(address.to_canonical(), count);
        }
    }
    overrides
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Waker};

    use ottla_connection::Tcp;
    use ottla_ids::NodeId;

    use super::*;

    const A: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(127, 0, 0, 1));
    const B: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(127, 0, 0, 2));

    fn values(pairs: &[(&str, &str)]) -> BrokerValues {
        let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        BrokerValues::new(Arc::new(pairs.collect()), NodeId(1), &MetadataImage::empty())
    }

    fn limits(pairs: &[(&str, &str)], listeners: &[&str]) -> Arc<Limits> {
        let all = listeners.iter().map(|name| (*name).to_owned()).collect();
        Limits::new(
            &values(pairs),
            ListenerNames::new(all, listeners.first().copied()),
            Arc::new(Tcp),
        )
    }

    fn has_room(limits: &Limits, listener: &str) -> bool {
        let room = pin!(limits.wait_for_capacity(listener));
        room.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn connections_of_an_address_are_limited() {
        let settings =
            [("max.connections.per.ip", "1"), ("max.connections.per.ip.overrides", "127.0.0.2:2")];
        let limits = limits(&settings, &["L"]);
        let first = limits.try_acquire("L", A).expect("the first connection is allowed");
        assert!(limits.try_acquire("L", A).is_none());
        let _others = [
            limits.try_acquire("L", B).expect("should succeed"),
            limits.try_acquire("L", B).expect("a second connection is allowed"),
        ];
        assert!(limits.try_acquire("L", B).is_none());
        drop(first);
        assert!(limits.try_acquire("L", A).is_some());
    }

    #[test]
    fn accepting_waits_at_max_connections() {
        let limits = limits(&[("max.connections", "1")], &["L"]);
        let permit = limits.try_acquire("L", A).expect("should fit within the limit");
        let mut room = pin!(limits.wait_for_capacity("L"));
        let mut context = Context::from_waker(Waker::noop());
        assert!(room.as_mut().poll(&mut context).is_pending());
        drop(permit);
        assert!(room.as_mut().poll(&mut context).is_ready());
        assert_eq!(limits.count(), 0);
        let _permit = limits.try_acquire("L", A).expect("should fit within the limit");
        limits.configure(&values(&[("max.connections", "2")]));
        assert!(has_room(&limits, "L"));
    }

    #[test]
    fn listeners_have_separate_limits() {
        let settings = [("max.connections", "2"), ("listener.name.slow.max.connections", "1")];
        let limits = limits(&settings, &["BROKERS", "SLOW", "FAST"]);
        let room = || ["BROKERS", "SLOW", "FAST"].map(|listener| has_room(&limits, listener));
        let slow = limits.try_acquire("SLOW", A).expect("should fit within the limit");
        assert_eq!(room(), [true, false, true]);
        let _fast = limits.try_acquire("FAST", A).expect("should fit within the limit");
        assert_eq!(room(), [true, false, false], "a full broker still accepts other brokers");
        drop(slow);
        assert_eq!(room(), [true, true, true]);
    }
}
