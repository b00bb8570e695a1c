//! Detects crashed or hung brokers long before their sessions expire.
//!
//! When a process exits, the operating system closes its connections and refuses new connections to
//! its ports. A broker is therefore considered dead if its heartbeat connection has closed and none
//! of its listeners accepts a connection. A newly active controller has no heartbeat connections
//! yet, so it connects to every broker and watches that connection until the first heartbeat
//! arrives. The broker that is co-located with the previous controller must also respond to a
//! request, because that process may have hung without exiting.
//!
//! When a broker's heartbeats stop, its listeners are probed. If they do not respond, the broker is
//! hung or partitioned from the network. A broker that responds to clients but sends no heartbeats
//! for a longer period is also considered stuck, perhaps on a stalled disk. If
//! `broker.session.timeout.ms` is set explicitly, a silent broker gets that full timeout instead.
//!
//! A false positive is harmless: a fenced broker can lead and follow again after its next
//! heartbeat.

mod listeners;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_metadata::config::ServerConfig;
use ottla_time::ExponentialBackoff;
use ottla_wire::messages::{BrokerHeartbeatRequest, RequestBody};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::listeners::{Sign, connection_to, ended, passes_probe};
use crate::quorum::QuorumHandle;

/// Initial and maximum backoff between probes of a broker whose connection has closed. Its
/// listeners may outlive the connection.
const CHECK_PAUSE: Duration = Duration::from_millis(20);
const CHECK_PAUSE_MAX: Duration = Duration::from_millis(320);

/// Probe timeout for the previous controller's broker, which has already been silent for a while.
const SHORT_PROBE_TIMEOUT: Duration = Duration::from_millis(250);

/// Minimum heartbeat silence before a broker is probed (more if its heartbeat interval is long),
/// and the probe timeout. A machine that is merely busy responds within the timeout.
const SILENCE_MIN: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Minimum heartbeat silence before a broker is considered stuck even though its listeners respond
/// (more if its heartbeat interval is long).
const STUCK_SILENCE_MIN: Duration = Duration::from_secs(3);

/// Interval between probes of a silent broker.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

const HEARTBEAT_VERSION: i16 = 1;

/// Tracks the brokers' connections to the active controller in this process.
pub(crate) struct Liveness {
    node_id: NodeId,
    quorum: Arc<QuorumHandle>,
    /// True if silent brokers are probed, which is the case unless `broker.session.timeout.ms` is
    /// set.
    asks: bool,
    /// Keyed by broker ID.
    pulses: Mutex<BTreeMap<NodeId, Pulse>>,
}

/// A connection that closes when the broker's process exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Link {
    /// The connection that carried the last heartbeat.
    Heartbeats(u64),
    /// A connection opened by the active controller of this epoch, used until the first heartbeat.
    Own(LeaderEpoch),
}

/// The last sign of life from a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Pulse {
    link: Link,
    epoch: BrokerEpoch,
    is_closed: bool,
    heard: Instant,
    /// The last two intervals between heartbeats.
    intervals: [Option<Duration>; 2],
}

impl Pulse {
    fn new(link: Link, epoch: BrokerEpoch) -> Self {
        let heard = Instant::now();
        let intervals = [None; 2];
        Self { link, epoch, is_closed: false, heard, intervals }
    }

    fn next(self, epoch: BrokerEpoch, heard: Instant) -> Self {
        Self { epoch, heard, intervals: [Some(heard - self.heard), self.intervals[0]], ..self }
    }

    /// Returns when the broker should be probed. A single late heartbeat does not extend the
    /// allowed silence.
    fn due(&self) -> Instant {
        self.heard + SILENCE_MIN.max(2 * self.interval().unwrap_or_default())
    }

    /// Returns when the broker is considered stuck regardless of probes. Returns `None` before its
    /// second heartbeat, because early heartbeats may still go to another controller.
    fn stuck(&self) -> Option<Instant> {
        Some(self.heard + STUCK_SILENCE_MIN.max(4 * self.interval()?))
    }

    fn interval(&self) -> Option<Duration> {
        self.intervals.into_iter().flatten().min()
    }
}

impl Liveness {
    /// Monitors the brokers whenever this node is the active controller, until the quorum thread
    /// exits.
    pub fn start(node_id: NodeId, quorum: Arc<QuorumHandle>, config: &ServerConfig) -> Arc<Self> {
        let asks = !config.is_given("broker.session.timeout.ms");
        let liveness = Arc::new(Self { node_id, quorum, asks, pulses: Mutex::default() });
        tokio::spawn(Arc::clone(&liveness).follow_controllers());
        liveness
    }

    /// Records a heartbeat. A registration from a new incarnation fences the previous incarnation
    /// if its connection has closed.
    pub async fn heard(self: &Arc<Self>, connection: u64, request: &RequestBody) {
        match request {
            RequestBody::BrokerHeartbeat(request) => self.note(connection, request),
            RequestBody::BrokerRegistration(request) => {
                let broker = NodeId(request.broker_id);
                let pulse = self.pulses.lock().get(&broker).copied();
                let is_other = self
                    .quorum
                    .image()
                    .broker(broker)
                    .is_some_and(|known| known.incarnation_id != request.incarnation_id);
                if let Some(pulse) = pulse.filter(|pulse| pulse.is_closed && is_other) {
                    self.fence(broker, pulse.epoch).await;
                }
            }
            _ => {}
        }
    }

    fn note(self: &Arc<Self>, connection: u64, request: &BrokerHeartbeatRequest) {
        let broker = NodeId(request.broker_id);
        let epoch = BrokerEpoch(request.broker_epoch);
        let link = Link::Heartbeats(connection);
        if let Some(pulse) = self.pulses.lock().get_mut(&broker).filter(|known| known.link == link)
        {
            *pulse = pulse.next(epoch, Instant::now());
            return;
        }
        self.begin(broker, Pulse::new(link, epoch));
    }

    /// Starts tracking a new connection for a broker, if the broker is registered.
    fn begin(self: &Arc<Self>, broker: NodeId, pulse: Pulse) {
        let image = self.quorum.image();
        if image.broker(broker).is_none() {
            return;
        }
        let mut pulses = self.pulses.lock();
        pulses.retain(|known, _| image.broker(*known).is_some());
        pulses.insert(broker, pulse);
        if self.asks {
            tokio::spawn(Arc::clone(self).watch(broker, pulse.link));
        }
    }

    /// Returns the broker's last sign of life, if it arrived on this connection.
    fn pulse(&self, broker: NodeId, link: Link) -> Option<Pulse> {
        self.pulses.lock().get(&broker).copied().filter(|pulse| pulse.link == link)
    }

    /// Probes a broker whenever its heartbeats are overdue, for as long as `link` is its current
    /// connection.
    async fn watch(self: Arc<Self>, broker: NodeId, link: Link) {
        let image = self.quorum.image();
        // Brokers must reach each other to replicate. A controller-only node may be on another
        // network, in which case it can rely only on the broker's session.
        let is_within_reach = image.broker(self.node_id).is_some()
            || match image.broker(broker) {
                Some(known) => passes_probe(known, Sign::Answer(ANSWER_TIMEOUT)).await,
                None => false,
            };
        while is_within_reach && self.is_active() {
            let Some(pulse) = self.pulse(broker, link) else { return };
            if Instant::now() < pulse.due() {
                sleep_until(pulse.due()).await;
                continue;
            }
            let is_stuck = pulse.stuck().is_some_and(|stuck| stuck <= Instant::now());
            let sign = (!is_stuck).then_some(Sign::Answer(ANSWER_TIMEOUT));
            let is_fenced = self.fence_unless(broker, sign).await;
            if is_fenced && pulse.is_closed {
                return;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns true while this node is the active controller.
    fn is_active(&self) -> bool {
        let state = self.quorum.state();
        let controller = state.borrow().controller.as_ref().map(|controller| controller.id);
        controller == Some(self.node_id)
    }

    /// Probes the brokers whose heartbeat connection has just closed.
    pub fn closed(self: &Arc<Self>, connection: u64) {
        let link = Link::Heartbeats(connection);
        for (broker, pulse) in self.pulses.lock().iter_mut() {
            self.lost(*broker, pulse, link);
        }
    }

    /// Probes a broker if `link` was its current connection.
    fn lost(self: &Arc<Self>, broker: NodeId, pulse: &mut Pulse, link: Link) {
        if pulse.link == link {
            pulse.is_closed = true;
            tokio::spawn(Arc::clone(self).probe_after_close(broker, *pulse));
        }
    }

    /// Checks the listeners of a broker whose connection has closed, until it is fenced or sends a heartbeat.
    async fn probe_after_close(self: Arc<Self>, broker: NodeId, pulse: Pulse) {
        let mut backoff = ExponentialBackoff::new(CHECK_PAUSE, CHECK_PAUSE_MAX);
        while self.is_active() && self.pulse(broker, pulse.link) == Some(pulse) {
            if self.fence_unless(broker, Some(Sign::Connection)).await {
                return;
            }
            sleep(backoff.next_delay()).await;
        }
    }

    /// Checks all brokers when this node becomes the active controller.
    async fn follow_controllers(self: Arc<Self>) {
        let mut state = self.quorum.state();
        let mut former = None;
        let mut led_epoch = None;
        loop {
            let controller = state.borrow_and_update().controller.clone();
            match controller {
                Some(controller) if controller.id != self.node_id => former = Some(controller.id),
                Some(controller) if led_epoch != Some(controller.epoch) => {
                    led_epoch = Some(controller.epoch);
                    self.probe_all(controller.epoch, former.take());
                }
                _ => {}
            }
            if state.changed().await.is_err() {
                return;
            }
        }
    }

    fn probe_all(self: &Arc<Self>, epoch: LeaderEpoch, former: Option<NodeId>) {
        let image = self.quorum.image();
        let others = image.brokers.values().filter(|broker| broker.id != self.node_id);
        for broker in others.filter(|broker| !broker.fenced).map(|broker| broker.id) {
            let sign = if Some(broker) == former {
                Sign::Answer(SHORT_PROBE_TIMEOUT)
            } else {
                Sign::Connection
            };
            tokio::spawn(Arc::clone(self).take_over(broker, sign, Link::Own(epoch)));
        }
    }

    /// Probes a broker and keeps a connection to it open until its first heartbeat arrives.
    async fn take_over(self: Arc<Self>, broker: NodeId, sign: Sign, link: Link) {
        let image = self.quorum.image();
        let Some(known) = image.broker(broker) else { return };
        self.begin(broker, Pulse::new(link, known.epoch));
        if self.fence_unless(broker, Some(sign)).await {
            return;
        }
        if let Some(connection) = connection_to(known).await {
            let mut ending = pin!(ended(connection));
            while timeout(SILENCE_MIN, &mut ending).await.is_err() {
                if !self.is_active() || self.pulse(broker, link).is_none() {
                    return;
                }
            }
        }
        if let Some(pulse) = self.pulses.lock().get_mut(&broker) {
            self.lost(broker, pulse, link);
        }
    }

    /// Fences a broker unless one of its listeners passes the probe `sign`. With `None`, fences it
    /// without probing. Returns true if the broker is fenced.
    async fn fence_unless(&self, broker: NodeId, sign: Option<Sign>) -> bool {
        let image = self.quorum.image();
        let Some(known) = image.broker(broker).filter(|known| !known.fenced) else { return true };
        if let Some(sign) = sign
            && passes_probe(known, sign).await
        {
            return false;
        }
        tracing::info!(broker = broker.0, "a broker has exited or is unresponsive: fencing it");
        self.fence(broker, known.epoch).await
    }

    /// Requests fencing on behalf of a broker that can no longer do so. A registration with a
    /// different epoch is not affected. Returns true if the controller processed the request.
    async fn fence(&self, broker_id: NodeId, broker_epoch: BrokerEpoch) -> bool {
        let request = BrokerHeartbeatRequest {
            broker_id: broker_id.0,
            broker_epoch: broker_epoch.0,
            want_fence: true,
            want_shut_down: true,
            ..BrokerHeartbeatRequest::default()
        };
        let decided = self.quorum.decide(request.into(), HEARTBEAT_VERSION).await;
        if let Err(code) = decided {
            tracing::debug!(
                broker_id = broker_id.0,
                code = code.name(),
                "could not fence a dead broker"
            );
        }
        decided.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_is_asked_by_the_pace_of_its_heartbeats() {
        let begun = Instant::now();
        let second = Duration::from_secs(1);
        let mut pulse = Pulse { heard: begun, ..Pulse::new(Link::Heartbeats(1), BrokerEpoch(1)) };
        let silence = |pulse: Pulse| pulse.due() - pulse.heard;
        assert_eq!((silence(pulse), pulse.stuck()), (SILENCE_MIN, None));
        for beat in 1..=3 {
            pulse = pulse.next(BrokerEpoch(1), begun + 2 * beat * second);
        }
        assert_eq!(silence(pulse), 4 * second);
        pulse = pulse.next(BrokerEpoch(1), begun + 30 * second);
        assert_eq!(silence(pulse), 4 * second, "one heartbeat came late");
        assert_eq!(pulse.stuck(), Some(pulse.heard + 8 * second));
    }
}
