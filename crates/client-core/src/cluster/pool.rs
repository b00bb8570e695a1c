//! The connection pool. Concurrent callers that need the same connection share it.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use ottla_clock::Random;
use ottla_connection::{ConnectionOptions, Dialer, ExpectedPeer};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::retry::Backoff;
use super::telemetry::{Telemetry, supports_telemetry};
use crate::config::ClientConfig;
use crate::connection::{Connection, Network, options};
use crate::error::{Error, ErrorKind};

/// How long a connection to any broker may take before another broker is tried as well. The delay
/// halves with each slow broker, so that several of them fit within a tool's timeout of a few seconds.
const NEXT_ATTEMPT_DELAY_MAX: Duration = Duration::from_secs(1);
/// Keeps a client with a slow login from connecting to a whole cluster at once.
const NEXT_ATTEMPT_DELAY_MIN: Duration = Duration::from_millis(200);

/// The purpose of a connection. Brokers respond in order, so on a shared connection a long poll
/// would delay heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    /// Everything but groups and transactions.
    Data,
    /// Groups and transactions.
    Coordination,
    /// Checks on a slow broker, which must not wait behind other requests.
    Spare,
}

/// A broker to connect to.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    /// `host:port`.
    pub(super) address: String,
    /// The expected identity for the broker to verify, or `None` for a bootstrap address.
    pub(super) expected: Option<ExpectedPeer>,
}

impl Peer {
    pub(super) fn bootstrap(address: String) -> Self {
        Self { address, expected: None }
    }
}

pub(super) struct Pool {
    config: Arc<ClientConfig>,
    random: Arc<dyn Random>,
    network: Arc<dyn Network>,
    slots: Mutex<HashMap<(String, Purpose), Arc<Slot>>>,
    closed: AtomicBool,
    /// Whether this client has ever connected and authenticated successfully.
    has_authenticated: AtomicBool,
    pub(super) telemetry: Arc<Telemetry>,
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.telemetry.abort();
    }
}

/// The connection to one broker for one purpose.
struct Slot {
    /// Readable without waiting; set by the holder of `dial_state`.
    open: Mutex<Option<Connection>>,
    dial_state: tokio::sync::Mutex<DialState>,
}

/// The state of connection attempts.
struct DialState {
    dialer: Dialer,
    failures: u32,
    not_before: Option<Instant>,
}

impl Slot {
    fn new(address: &str) -> Self {
        let dial_state = DialState { dialer: Dialer::new(address), failures: 0, not_before: None };
        Self { open: Mutex::default(), dial_state: tokio::sync::Mutex::new(dial_state) }
    }

    /// Returns the connection if it is still open.
    fn usable(&self) -> Option<Connection> {
        let mut open = self.open.lock();
        if open.as_ref().is_some_and(Connection::is_closed) {
            *open = None;
        }
        open.clone()
    }
}

impl Pool {
    pub(super) fn new(
        config: Arc<ClientConfig>,
        random: Arc<dyn Random>,
        network: Arc<dyn Network>,
    ) -> Self {
        let closed = AtomicBool::new(false);
        let has_authenticated = AtomicBool::new(false);
        let slots = Mutex::default();
        let telemetry = Arc::default();
        Self { config, random, network, slots, closed, has_authenticated, telemetry }
    }

    /// Returns the connection to `peer`. Opens it if necessary, after waiting for
    /// `reconnect.backoff.ms`.
    pub(super) async fn get(&self, peer: &Peer, purpose: Purpose) -> Result<Connection, Error> {
        let slot = self.slot(&peer.address, purpose);
        if let Some(connection) = slot.usable() {
            return Ok(connection);
        }
        let mut dial_state = slot.dial_state.lock().await;
        if let Some(connection) = slot.usable() {
            return Ok(connection);
        }
        if let Some(not_before) = dial_state.not_before {
            tokio::time::sleep_until(not_before).await;
        }
        if self.closed.load(Ordering::Acquire) {
            return Err(Error::Closed);
        }
        let options = ConnectionOptions {
            connect_timeout: self.connect_timeout(dial_state.failures),
            expected_peer: peer.expected.clone(),
            ..options(&self.config)
        };
        let dialer = &mut dial_state.dialer;
        match Connection::dial(dialer, &*self.network, &self.config, &options).await {
            Ok(connection) => {
                dial_state.failures = 0;
                dial_state.not_before = None;
                self.has_authenticated.store(true, Ordering::Release);
                let connection = self.telemetry.instrument(connection);
                *slot.open.lock() = Some(connection.clone());
                self.telemetry.on_connection_opened(&connection);
                // `close` may have run meanwhile, without seeing this connection.
                if self.closed.load(Ordering::Acquire) {
                    connection.close(Error::Closed);
                }
                Ok(connection)
            }
            Err(error) => {
                dial_state.failures = dial_state.failures.saturating_add(1);
                let backoff =
                    Backoff::new(self.config.reconnect_backoff, self.config.reconnect_backoff_max);
                let delay = backoff.after(dial_state.failures, self.random.next_u64());
                dial_state.not_before = Some(Instant::now() + delay);
                Err(error)
            }
        }
    }

    /// Returns `socket.connection.setup.timeout.ms`, doubled for each failure up to the configured
    /// maximum.
    fn connect_timeout(&self, failures: u32) -> Duration {
        let first = self.config.connect_timeout;
        if failures == 0 {
            return first;
        }
        let backoff = Backoff::new(first, self.config.connect_timeout_max.max(first));
        backoff.after(failures + 1, self.random.next_u64())
    }

    /// Looks up the addresses of `host:port`.
    pub(super) async fn resolve(&self, address: &str) -> io::Result<Vec<String>> {
        self.network.resolve(address).await
    }

    /// Looks up the canonical names of the addresses of `host:port`.
    pub(super) async fn resolve_canonical(&self, address: &str) -> io::Result<Vec<String>> {
        self.network.resolve_canonical(address).await
    }

    /// Returns the open connection to any of `peers` with the fewest in-flight requests, preferring
    /// unthrottled connections. A connection that is not for data qualifies only if it is idle,
    /// because a JoinGroup request can block it for minutes.
    pub(super) fn least_loaded(&self, peers: &[Peer]) -> Option<Connection> {
        let slots = self.slots.lock();
        let open = |peer: &Peer, purpose| slots.get(&(peer.address.clone(), purpose))?.usable();
        let data = peers.iter().filter_map(|peer| open(peer, Purpose::Data));
        let groups = peers.iter().filter_map(|peer| open(peer, Purpose::Coordination));
        let spare = peers.iter().filter_map(|peer| open(peer, Purpose::Spare));
        data.chain(groups.chain(spare).filter(|connection| connection.in_flight() == 0))
            .min_by_key(|connection| (connection.is_throttled(), connection.in_flight()))
    }

    /// Returns an open data connection to a broker that accepts client metrics, at address
    /// `preferred` if possible.
    pub(super) fn telemetry_connection(&self, preferred: Option<&str>) -> Option<Connection> {
        let slots = self.slots.lock();
        let for_data = slots.iter().filter(|((_, purpose), _)| *purpose == Purpose::Data);
        let open = for_data.filter_map(|(_, slot)| slot.usable()).filter(supports_telemetry);
        open.max_by_key(|connection| Some(connection.address()) == preferred)
    }

    /// Tries to connect to `peers` in random order. A slow attempt continues while the next one
    /// starts, so that a broker that hangs does not cost a whole timeout. Returns `None` if the list
    /// is empty.
    pub(super) async fn first_reachable(
        &self,
        mut peers: Vec<Peer>,
        purpose: Purpose,
    ) -> Option<Result<Connection, Error>> {
        let mut attempts = FuturesUnordered::new();
        let mut last = None;
        let mut delay = NEXT_ATTEMPT_DELAY_MAX;
        while !peers.is_empty() || !attempts.is_empty() {
            if !peers.is_empty() {
                let chosen = self.random.below(peers.len() as u64) as usize;
                let peer = peers.swap_remove(chosen);
                attempts.push(async move { self.get(&peer, purpose).await });
            }
            let Ok(Some(result)) = timeout(delay, attempts.next()).await else {
                delay = (delay / 2).max(NEXT_ATTEMPT_DELAY_MIN);
                continue;
            };
            match result {
                Ok(connection) => return Some(Ok(connection)),
                // Fail fast like the Java clients: the other brokers would also reject the client,
                // and this is the error to report. If the client has authenticated before, keep
                // trying, because a password or certificate rotation may be rolling through the
                // brokers.
                Err(error)
                    if error.kind() == ErrorKind::Authentication && !self.has_authenticated() =>
                {
                    return Some(Err(error));
                }
                Err(error) => last = Some(Err(error)),
            }
        }
        last
    }

    /// Returns whether this client has ever connected and authenticated successfully.
    pub(super) fn has_authenticated(&self) -> bool {
        self.has_authenticated.load(Ordering::Acquire)
    }

    /// Drops connections to brokers that are not in `addresses`, unless they have requests in
    /// flight.
    pub(super) fn retain(&self, addresses: &[String]) {
        self.slots.lock().retain(|(address, _), slot| {
            addresses.contains(address) || slot.usable().is_some_and(|open| open.in_flight() > 0)
        });
    }

    pub(super) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        for (_, slot) in self.slots.lock().drain() {
            if let Some(connection) = slot.open.lock().take() {
                connection.close(Error::Closed);
            }
        }
    }

    fn slot(&self, address: &str, purpose: Purpose) -> Arc<Slot> {
        let mut slots = self.slots.lock();
        let slot = slots.entry((address.to_owned(), purpose));
        Arc::clone(slot.or_insert_with(|| Arc::new(Slot::new(address))))
    }
}

#[cfg(test)]
mod tests {
    use ottla_clock::SeededRandom;

    use super::*;
    use crate::connection::Connecting;

    /// Records the addresses of connection attempts, which never complete.
    #[derive(Default)]
    struct HungNetwork(Mutex<Vec<String>>);

    impl Network for HungNetwork {
        fn connect<'a>(&'a self, address: &'a str, _: &'a ClientConfig) -> Connecting<'a> {
            self.0.lock().push(address.to_owned());
            Box::pin(std::future::pending())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn hung_brokers_leave_time_for_the_others() {
        let network = Arc::new(HungNetwork::default());
        let config = Arc::new(ClientConfig::new("broker-0:9092"));
        let pool = Pool::new(config, Arc::new(SeededRandom::new(1)), network.clone());
        let peers = (0..100).map(|id| Peer::bootstrap(format!("broker-{id}:9092"))).collect();
        let _ = timeout(Duration::from_secs(2), pool.first_reachable(peers, Purpose::Data)).await;
        assert_eq!(network.0.lock().len(), 5);
    }
}
