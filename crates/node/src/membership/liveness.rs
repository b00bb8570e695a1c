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
//! for a longer period is also considered stuck. If
//! `broker.session.timeout.ms` is set explicitly, a silent broker gets that full timeout instead.
//!
//! A false positive is harmless: a fenced broker can lead and follow again after its next
//! heartbeat.

mod listeners;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_connection::Network;
use ottla_controller::STALL_TAG;
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_metadata::config::broker::BROKER_SESSION_TIMEOUT_MS;
use ottla_supervision::Job;
use ottla_time::ExponentialBackoff;
use ottla_wire::messages::{BrokerHeartbeatRequest, RequestBody};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};

pub(super) use self::listeners::may_be_running;
use self::listeners::{Probe, connection_to, passes_probe, wait_for_close};
use super::stalls::STALL_JOB;
use crate::node::NodeContext;
use crate::quorum::QuorumHandle;

/// Initial and maximum backoff between probes of a broker whose connection has closed. Its
/// listeners may outlive the connection.
const PROBE_BACKOFF: Duration = Duration::from_millis(20);
const PROBE_BACKOFF_MAX: Duration = Duration::from_millis(320);

/// Probe timeout for the previous controller's broker, which has already been silent for a while.
const SHORT_PROBE_TIMEOUT: Duration = Duration::from_millis(250);

/// Minimum heartbeat silence before a broker is probed (more if its heartbeat interval is long),
/// and the probe timeout. A machine that is merely busy responds within the timeout.
const SILENCE_MIN: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Minimum heartbeat silence before a broker is considered stuck even though its listeners respond
/// (more if its heartbeat interval is long).
const STUCK_SILENCE_MIN: Duration = Duration::from_secs(3);

/// How long the previous controller's broker has for its first heartbeat. If the metadata log's
/// disk has stalled, that broker responds to probes, but never learns of the new controller.
const FIRST_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between probes of a silent broker.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// How long to wait for a fencing to be committed, in order to log it.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3);

const HEARTBEAT_VERSION: i16 = 1;

/// Tracks the brokers' connections to the active controller in this process.
pub(crate) struct Liveness {
    node_id: NodeId,
    quorum: Arc<QuorumHandle>,
    network: Arc<dyn Network>,
    /// True if silent brokers are probed, which is the case unless `broker.session.timeout.ms` is
    /// set.
    probes_enabled: bool,
    /// Keyed by broker ID.
    contacts: Mutex<BTreeMap<NodeId, Contact>>,
    /// Lists the brokers that give up their partitions because of a stall.
    stalls: Job,
}

/// A connection that closes when the broker's process exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Link {
    /// The connection that carried the last heartbeat.
    Heartbeats(u64),
    /// A connection opened by the active controller of this epoch, used until the first heartbeat.
    Outbound(LeaderEpoch),
}

/// The last sign of life from a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Contact {
    link: Link,
    epoch: BrokerEpoch,
    is_closed: bool,
    seen_at: Instant,
    /// The last two intervals between heartbeats.
    intervals: [Option<Duration>; 2],
    /// True for the previous controller's broker, until its first heartbeat.
    was_controller: bool,
}

impl Contact {
    fn new(link: Link, epoch: BrokerEpoch) -> Self {
        let seen_at = Instant::now();
        let intervals = [None; 2];
        Self { link, epoch, is_closed: false, seen_at, intervals, was_controller: false }
    }

    fn next(self, epoch: BrokerEpoch, seen_at: Instant) -> Self {
        Self {
            epoch,
            seen_at,
            intervals: [Some(seen_at - self.seen_at), self.intervals[0]],
            ..self
        }
    }

    /// Returns when the broker should be probed. A single late heartbeat does not extend the
    /// allowed silence.
    fn probe_at(&self) -> Instant {
        self.seen_at + SILENCE_MIN.max(2 * self.interval().unwrap_or_default())
    }

    /// Returns when the broker is considered stuck regardless of probes. For most brokers, this is
    /// `None` before the second heartbeat, because early heartbeats may go to another controller.
    fn stuck_at(&self) -> Option<Instant> {
        if self.was_controller {
            return Some(self.seen_at + FIRST_HEARTBEAT_TIMEOUT);
        }
        Some(self.seen_at + STUCK_SILENCE_MIN.max(4 * self.interval()?))
    }

    fn interval(&self) -> Option<Duration> {
        self.intervals.into_iter().flatten().min()
    }
}

impl Liveness {
    /// Monitors the brokers whenever this node is the active controller, until the quorum thread
    /// exits.
    pub fn start(node: NodeContext<'_>, quorum: Arc<QuorumHandle>) -> Arc<Self> {
        let probes_enabled = !node.config.is_configured(BROKER_SESSION_TIMEOUT_MS);
        let liveness = Arc::new(Self {
            node_id: node.node_id,
            quorum,
            network: Arc::clone(&node.environment.network) as _,
            probes_enabled,
            contacts: Mutex::default(),
            stalls: node.environment.jobs.job(&STALL_JOB),
        });
        tokio::spawn(Arc::clone(&liveness).follow_controllers());
        liveness
    }

    /// Records a heartbeat. A registration from a new incarnation fences the previous incarnation
    /// if its connection has closed.
    pub async fn observe_request(self: &Arc<Self>, connection: u64, request: &RequestBody) {
        match request {
            RequestBody::BrokerHeartbeat(request) => self.record_heartbeat(connection, request),
            RequestBody::BrokerRegistration(request) => {
                let broker = NodeId(request.broker_id);
                let contact = self.contacts.lock().get(&broker).copied();
                let is_other = self
                    .quorum
                    .image()
                    .broker(broker)
                    .is_some_and(|known| known.incarnation_id != request.incarnation_id);
                if let Some(contact) = contact.filter(|contact| contact.is_closed && is_other) {
                    self.fence(broker, contact.epoch).await;
                }
            }
            _ => {}
        }
    }

    fn record_heartbeat(self: &Arc<Self>, connection: u64, request: &BrokerHeartbeatRequest) {
        let broker = NodeId(request.broker_id);
        let epoch = BrokerEpoch(request.broker_epoch);
        let link = Link::Heartbeats(connection);
        self.record_stall(broker, request);
        if let Some(contact) =
            self.contacts.lock().get_mut(&broker).filter(|known| known.link == link)
        {
            *contact = contact.next(epoch, Instant::now());
            return;
        }
        self.track(broker, Contact::new(link, epoch));
    }

    fn record_stall(&self, broker: NodeId, request: &BrokerHeartbeatRequest) {
        let stall = request.unknown_tagged_fields.iter().find(|field| field.tag == STALL_TAG);
        match stall.filter(|_| self.quorum.image().broker(broker).is_some()) {
            Some(stall) => {
                self.stalls.failed(stall_subject(broker), String::from_utf8_lossy(&stall.data))
            }
            None => self.stalls.succeeded(stall_subject(broker)),
        }
    }

    /// Starts tracking a new connection for a broker, if the broker is registered.
    fn track(self: &Arc<Self>, broker: NodeId, contact: Contact) {
        let image = self.quorum.image();
        if image.broker(broker).is_none() {
            return;
        }
        let mut contacts = self.contacts.lock();
        contacts.retain(|known, _| image.broker(*known).is_some());
        contacts.insert(broker, contact);
        if self.probes_enabled {
            tokio::spawn(Arc::clone(self).watch(broker, contact.link));
        }
    }

    /// Returns the broker's last sign of life, if it arrived on this connection.
    fn contact(&self, broker: NodeId, link: Link) -> Option<Contact> {
        self.contacts.lock().get(&broker).copied().filter(|contact| contact.link == link)
    }

    /// Probes a broker whenever its heartbeats are overdue, for as long as `link` is its current
    /// connection.
    async fn watch(self: Arc<Self>, broker: NodeId, link: Link) {
        let image = self.quorum.image();
        // Brokers must reach each other to replicate. A controller-only node may be on another
        // network, in which case it can rely only on the broker's session.
        let is_reachable = image.broker(self.node_id).is_some()
            || match image.broker(broker) {
                Some(known) => {
                    passes_probe(&*self.network, known, Probe::Response(RESPONSE_TIMEOUT)).await
                }
                None => false,
            };
        while is_reachable && self.is_active() {
            let Some(contact) = self.contact(broker, link) else { return };
            if Instant::now() < contact.probe_at() {
                sleep_until(contact.probe_at()).await;
                continue;
            }
            let is_stuck = contact.stuck_at().is_some_and(|stuck_at| stuck_at <= Instant::now());
            let probe = (!is_stuck).then_some(Probe::Response(RESPONSE_TIMEOUT));
            let is_fenced = self.fence_unless(broker, probe).await;
            if is_fenced && contact.is_closed {
                return;
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Returns true while this node is the active controller.
    fn is_active(&self) -> bool {
        let state = self.quorum.state();
        let controller = state.borrow().controller.as_ref().map(|controller| controller.id);
        controller == Some(self.node_id)
    }

    /// Probes the brokers whose heartbeat connection has just closed.
    pub fn connection_closed(self: &Arc<Self>, connection: u64) {
        let link = Link::Heartbeats(connection);
        for (broker, contact) in self.contacts.lock().iter_mut() {
            self.link_lost(*broker, contact, link);
        }
    }

    /// Probes a broker if `link` was its current connection.
    fn link_lost(self: &Arc<Self>, broker: NodeId, contact: &mut Contact, link: Link) {
        if contact.link == link {
            contact.is_closed = true;
            self.stalls.succeeded(stall_subject(broker));
            tokio::spawn(Arc::clone(self).probe_after_close(broker, *contact));
        }
    }

    /// Checks the listeners of a broker whose connection has closed, until it is fenced or sends a heartbeat.
    async fn probe_after_close(self: Arc<Self>, broker: NodeId, contact: Contact) {
        let mut backoff = ExponentialBackoff::new(PROBE_BACKOFF, PROBE_BACKOFF_MAX);
        while self.is_active() && self.contact(broker, contact.link) == Some(contact) {
            if self.fence_unless(broker, Some(Probe::Connection)).await {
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
            tokio::spawn(Arc::clone(self).probe_after_failover(
                broker,
                Some(broker) == former,
                Link::Outbound(epoch),
            ));
        }
    }

    /// Probes a broker and keeps a connection to it open until its first heartbeat arrives.
    async fn probe_after_failover(
        self: Arc<Self>,
        broker: NodeId,
        was_controller: bool,
        link: Link,
    ) {
        let image = self.quorum.image();
        let Some(known) = image.broker(broker) else { return };
        self.track(broker, Contact { was_controller, ..Contact::new(link, known.epoch) });
        let probe =
            if was_controller { Probe::Response(SHORT_PROBE_TIMEOUT) } else { Probe::Connection };
        if self.fence_unless(broker, Some(probe)).await {
            return;
        }
        if let Some(connection) = connection_to(&*self.network, known).await {
            let mut ending = pin!(wait_for_close(connection));
            while timeout(SILENCE_MIN, &mut ending).await.is_err() {
                if !self.is_active() || self.contact(broker, link).is_none() {
                    return;
                }
            }
        }
        if let Some(contact) = self.contacts.lock().get_mut(&broker) {
            self.link_lost(broker, contact, link);
        }
    }

    /// Fences a broker unless one of its listeners passes the probe `probe`. With `None`, fences it
    /// without probing. Returns true if the broker is fenced.
    async fn fence_unless(&self, broker: NodeId, probe: Option<Probe>) -> bool {
        let image = self.quorum.image();
        let Some(known) = image.broker(broker).filter(|known| !known.fenced) else { return true };
        if let Some(probe) = probe
            && passes_probe(&*self.network, known, probe).await
        {
            return false;
        }
        let is_accepted = self.fence(broker, known.epoch).await;
        if is_accepted {
            tokio::spawn(log_when_fenced(Arc::clone(&self.quorum), broker));
        }
        is_accepted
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
        let decided = self.quorum.call_controller(request.into(), HEARTBEAT_VERSION).await;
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

fn stall_subject(broker: NodeId) -> String {
    format!("broker {broker}")
}

/// Logs a fencing once it is committed. A controller that was itself paused finds every broker
/// silent, but has lost its leadership and fences none of them.
async fn log_when_fenced(quorum: Arc<QuorumHandle>, broker: NodeId) {
    let is_fenced = || quorum.image().broker(broker).is_some_and(|known| known.fenced);
    let fenced = async {
        while !is_fenced() {
            sleep(PROBE_BACKOFF).await;
        }
    };
    if timeout(COMMIT_TIMEOUT, fenced).await.is_ok() {
        tracing::info!(broker = broker.0, "fenced a broker that has exited or is unresponsive");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_time_follows_the_heartbeat_interval() {
        let started_at = Instant::now();
        let second = Duration::from_secs(1);
        let mut contact =
            Contact { seen_at: started_at, ..Contact::new(Link::Heartbeats(1), BrokerEpoch(1)) };
        let silence = |contact: Contact| contact.probe_at() - contact.seen_at;
        assert_eq!((silence(contact), contact.stuck_at()), (SILENCE_MIN, None));
        for beat in 1..=3 {
            contact = contact.next(BrokerEpoch(1), started_at + 2 * beat * second);
        }
        assert_eq!(silence(contact), 4 * second);
        contact = contact.next(BrokerEpoch(1), started_at + 30 * second);
        assert_eq!(
            silence(contact),
            4 * second,
            "a single late heartbeat should not extend the allowed silence"
        );
        assert_eq!(contact.stuck_at(), Some(contact.seen_at + 8 * second));
    }
}
