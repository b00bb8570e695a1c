//! A network that behaves like TCP.
//!
//! Each direction of a connection delivers its bytes in order, after a random latency. A partition
//! holds packets back until it ends, as retransmission would, so a request can arrive long after
//! its sender has given up. A packet for a closed socket is answered with a reset. Send buffers
//! are unlimited.

mod interface;
mod socket;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
pub(crate) use interface::Interface;
use ottla_node::network::SimulatedConnection;
use ottla_sim_support::SimRng;
use parking_lot::Mutex;
use tokio::sync::mpsc::{Sender, UnboundedReceiver, UnboundedSender, unbounded_channel};

use self::interface::ip_address;
use self::socket::Socket;
use super::{HostId, TICK};
use crate::trace;

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SocketId {
    connection: u64,
    is_server: bool,
    local: HostId,
    remote: HostId,
}

impl SocketId {
    fn peer(self) -> Self {
        Self { is_server: !self.is_server, local: self.remote, remote: self.local, ..self }
    }
}

enum Payload {
    Connect { port: u16 },
    Accept,
    Data(Bytes),
    Close,
    Reset,
}

struct Packet {
    from: SocketId,
    due: Duration,
    payload: Payload,
}

struct OpenSocket {
    received: UnboundedSender<Payload>,
    /// When the last packet from this socket is due. Later packets do not overtake it.
    last_due: Duration,
}

#[derive(Clone)]
struct OpenPort {
    interface: Interface,
    backlog: Sender<SimulatedConnection>,
}

#[derive(Clone)]
pub(crate) struct Network(Arc<Mutex<State>>);

struct State {
    rng: SimRng,
    extra_ticks_max: u64,
    is_calm: bool,
    connections: u64,
    sockets: BTreeMap<SocketId, OpenSocket>,
    listeners: BTreeMap<(HostId, u16), OpenPort>,
    in_flight: Vec<Packet>,
    /// When the link from the first host to the second host works again.
    cut_until: BTreeMap<(HostId, HostId), Duration>,
    powered_off: Vec<HostId>,
    /// The host that other nodes reach under a node's name, and until when.
    stale_names: BTreeMap<HostId, (HostId, Duration)>,
    /// When each host last received a packet from another node.
    last_heard: BTreeMap<HostId, Duration>,
}

impl Network {
    pub fn new(seed: u64) -> Self {
        let rng = SimRng::new(seed);
        Self(Arc::new(Mutex::new(State {
            extra_ticks_max: rng.pick(&[1, 2, 8]),
            is_calm: false,
            rng,
            connections: 0,
            sockets: BTreeMap::new(),
            listeners: BTreeMap::new(),
            in_flight: Vec::new(),
            cut_until: BTreeMap::new(),
            powered_off: Vec::new(),
            stale_names: BTreeMap::new(),
            last_heard: BTreeMap::new(),
        })))
    }

    /// Delivers the packets that are due.
    pub fn tick(&self) {
        let now = trace::now();
        let state = &mut *self.0.lock();
        state.cut_until.retain(|_, until| now < *until);
        let arrives = |packet: &mut Packet| {
            packet.due <= now
                && !state.powered_off.contains(&packet.from.remote)
                && !state.cut_until.contains_key(&(packet.from.local, packet.from.remote))
        };
        let arrived: Vec<_> = state.in_flight.extract_if(.., arrives).collect();
        for packet in arrived {
            state.deliver(packet);
        }
    }

    /// Limits the latency to two ticks, or lifts the limit.
    pub fn set_calm(&self, is_calm: bool) {
        self.0.lock().is_calm = is_calm;
    }

    /// Holds back the packets in one direction.
    pub fn cut(&self, from: HostId, to: HostId, duration: Duration) {
        self.0.lock().cut_until.insert((from, to), trace::now() + duration);
    }

    /// Resets both ends of the host's connections, which discards the data in flight.
    pub fn reset_connections(&self, host: HostId) {
        self.0.lock().sockets.retain(|id, _| id.local != host && id.remote != host);
    }

    /// Lets other nodes reach each of the two nodes under the other's name, as cached DNS records do
    /// after two machines have exchanged their addresses.
    pub fn swap_addresses(&self, first: HostId, second: HostId, duration: Duration) {
        for (name, reached) in [(first, second), (second, first)] {
            self.reset_connections(name);
            self.0.lock().stale_names.insert(name, (reached, trace::now() + duration));
        }
    }

    /// Returns when the host last received a packet from another node.
    pub fn last_heard(&self, host: HostId) -> Duration {
        self.0.lock().last_heard.get(&host).copied().unwrap_or_default()
    }

    /// Closes the sockets of a process that has exited, as its operating system would.
    pub fn close_sockets(&self, host: HostId) {
        let mut state = self.0.lock();
        let open: Vec<_> = state.sockets.keys().copied().filter(|id| id.local == host).collect();
        for id in open {
            state.close(id);
        }
    }

    /// Discards the host's sockets and unsent data without notifying its peers.
    pub fn power_off(&self, host: HostId) {
        let mut state = self.0.lock();
        state.sockets.retain(|id, _| id.local != host);
        state.in_flight.retain(|packet| packet.from.local != host);
        state.powered_off.push(host);
    }

    pub fn power_on(&self, host: HostId) {
        self.0.lock().powered_off.retain(|other| *other != host);
    }
}

impl State {
    fn next_connection(&mut self) -> u64 {
        self.connections += 1;
        self.connections
    }

    /// Returns the host that `from` reaches under the name of `named`.
    fn resolve(&self, from: HostId, named: HostId) -> HostId {
        match self.stale_names.get(&named) {
            Some(&(reached, until)) if from.is_other_node_than(named) && trace::now() < until => {
                reached
            }
            _ => named,
        }
    }

    fn open(&mut self, id: SocketId) -> UnboundedReceiver<Payload> {
        let (sender, received) = unbounded_channel();
        self.sockets.insert(id, OpenSocket { received: sender, last_due: Duration::ZERO });
        received
    }

    /// Returns false if the socket has been reset.
    fn send(&mut self, from: SocketId, payload: Payload) -> bool {
        let Some(socket) = self.sockets.get_mut(&from) else { return false };
        let mut due = trace::now() + TICK;
        if self.rng.one_in(4) {
            let extra_ticks_max = if self.is_calm { 1 } else { self.extra_ticks_max };
            due += TICK * self.rng.below(extra_ticks_max + 1) as u32;
        }
        socket.last_due = socket.last_due.max(due);
        self.in_flight.push(Packet { from, due: socket.last_due, payload });
        true
    }

    fn close(&mut self, id: SocketId) {
        self.send(id, Payload::Close);
        self.sockets.remove(&id);
    }

    fn deliver(&mut self, packet: Packet) {
        let to = packet.from.peer();
        if to.remote.is_other_node_than(to.local) {
            self.last_heard.insert(to.local, trace::now());
        }
        match (packet.payload, self.sockets.get(&to)) {
            (Payload::Connect { port }, _) => self.accept(to, port),
            (Payload::Reset, _) => drop(self.sockets.remove(&to)),
            // The process may have dropped the reading half.
            (payload, Some(socket)) => drop(socket.received.send(payload)),
            (Payload::Close, None) => {}
            (_, None) => self.reset(to),
        }
    }

    fn accept(&mut self, id: SocketId, port: u16) {
        let Some(listener) = self.listeners.get(&(id.local, port)).cloned() else {
            return self.reset(id);
        };
        let Ok(permit) = listener.backlog.try_reserve() else { return self.reset(id) };
        permit.send(SimulatedConnection {
            stream: Socket { id, interface: listener.interface }.into_stream(self.open(id)),
            local: SocketAddr::new(ip_address(id.local), port),
            peer: SocketAddr::new(ip_address(id.remote), id.connection as u16),
        });
        self.send(id, Payload::Accept);
    }

    fn reset(&mut self, id: SocketId) {
        self.in_flight.push(Packet { from: id, due: trace::now() + TICK, payload: Payload::Reset });
    }
}
