//! A simulated cluster of replicas with a network and a shared virtual clock.

use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::NodeId;
use ottla_raft::{Effect, Event, InboundRequest, Role, SendError};
use ottla_sim_support::SimRng;
use ottla_wire::ApiKey;
use ottla_wire::codec::{EncodeError, Reader, Writer};
use ottla_wire::messages::api_versions_response::SupportedFeatureKey;
use ottla_wire::messages::{ApiVersionsResponse, RequestBody, ResponseBody};

use crate::history::{Applied, History};
use crate::node::{Caller, LISTENER, Node, Outgoing};

/// A process that has not finished shutting down is killed after this time.
const SHUTDOWN_MS: i64 = 5000;

/// Only one in this many messages is encoded and decoded, because that dominates the run time.
const ENCODED: u64 = 16;

/// The caller ID for administrative requests.
pub const ADMINISTRATOR: NodeId = NodeId(0);

/// A scheduled event.
#[derive(Debug)]
enum SimEvent {
    Wake {
        node: NodeId,
        steps: u64,
    },
    Request {
        to: NodeId,
        caller: Caller,
        version: i16,
        body: RequestBody,
    },
    Response {
        from: NodeId,
        caller: Caller,
        outcome: Result<ResponseBody, SendError>,
    },
    Restart {
        node: NodeId,
    },
    /// The graceful shutdown timeout has expired.
    EndShutdown {
        node: NodeId,
        incarnation: u64,
    },
}

/// Network state.
#[derive(Debug, Default)]
pub struct Links {
    /// Sender and receiver pairs whose messages are dropped.
    pub cut: BTreeSet<(NodeId, NodeId)>,
    /// One in this many messages is lost; 0 disables loss.
    pub loss: u64,
    /// One in this many requests is duplicated.
    pub duplication: u64,
    pub delay_max_ms: u64,
}

/// The state of all replicas at the current simulated time.
pub struct Cluster {
    pub rng: SimRng,
    pub now: i64,
    pub nodes: BTreeMap<NodeId, Node>,
    pub links: Links,
    pub history: History,
    /// Digest of everything that has happened.
    pub trace: u64,
    /// True if transitions are printed.
    pub is_verbose: bool,
    scheduled_events: BTreeMap<(i64, u64), SimEvent>,
    count: u64,
    steps: BTreeMap<NodeId, u64>,
}

impl Cluster {
    pub fn new(rng: SimRng, nodes: impl IntoIterator<Item = Node>, is_verbose: bool) -> Self {
        Self {
            rng,
            now: 0,
            nodes: nodes.into_iter().map(|node| (node.key().id, node)).collect(),
            links: Links::default(),
            history: History::default(),
            trace: 0,
            is_verbose,
            scheduled_events: BTreeMap::new(),
            count: 0,
            steps: BTreeMap::new(),
        }
    }

    /// Advances time to `end`.
    pub fn run_until(&mut self, end: i64) -> Result<(), String> {
        while let Some(entry) =
            self.scheduled_events.first_entry().filter(|entry| entry.key().0 <= end)
        {
            let ((at, _), event) = entry.remove_entry();
            self.now = self.now.max(at);
            self.handle_event(event)?;
        }
        self.now = end;
        Ok(())
    }

    pub fn start(&mut self, id: NodeId) -> Result<(), String> {
        let node = self.nodes.get_mut(&id).expect("a known node");
        if node.quorum.is_some() {
            return Ok(());
        }
        let effects = node.start(self.now, &self.rng);
        self.after_step(id, effects)
    }

    pub fn start_later(&mut self, id: NodeId, delay_ms: i64) {
        self.schedule(delay_ms, SimEvent::Restart { node: id });
    }

    /// Shuts a process down gracefully and then restarts it.
    pub fn shut_down(&mut self, id: NodeId) -> Result<(), String> {
        self.print(id, "shuts down");
        let incarnation = self.nodes[&id].incarnation;
        self.schedule(SHUTDOWN_MS, SimEvent::EndShutdown { node: id, incarnation });
        self.step(id, Event::Shutdown)
    }

    /// Kills a process. Its callers notice that the connection is closed.
    pub fn crash(&mut self, id: NodeId) {
        self.print(id, "is killed");
        let node = self.nodes.get_mut(&id).expect("a known node");
        node.crash(&self.rng);
        for caller in std::mem::take(&mut node.callers).into_values() {
            self.respond(id, caller, Err(SendError::Disconnected));
        }
    }

    /// Passes an event to a replica.
    pub fn step(&mut self, id: NodeId, event: Event) -> Result<(), String> {
        let node = self.nodes.get_mut(&id).expect("a known node");
        let now = node.local_time(self.now);
        let Some(quorum) = &mut node.quorum else { return Ok(()) };
        let effects = quorum.step(event, now);
        self.after_step(id, effects)
    }

    /// Sends an administrative request to a replica.
    pub fn send_request(&mut self, id: NodeId, body: impl Into<RequestBody>) -> Result<(), String> {
        let caller = Caller { id: ADMINISTRATOR, incarnation: 0, correlation_id: 0 };
        let body = body.into();
        let version = newest(&body.api_key(), false);
        self.handle_event(SimEvent::Request { to: id, caller, version, body })
    }

    pub fn print(&self, id: NodeId, what: &str) {
        if self.is_verbose {
            eprintln!("{:>7} node {id} {what}", self.now);
        }
    }

    fn after_step(&mut self, id: NodeId, effects: Vec<Effect>) -> Result<(), String> {
        self.check_leader(id)?;
        for effect in effects {
            let node = self.nodes.get_mut(&id).expect("a known node");
            match &mut node.effects_left {
                Some(0) => {
                    let delay_ms = self.rng.between(0, 3000);
                    self.crash(id);
                    self.start_later(id, delay_ms);
                    return Ok(());
                }
                Some(left) => *left -= 1,
                None => {}
            }
            let incarnation = node.incarnation;
            match node.execute(effect, &mut self.history)? {
                Some(Outgoing::Request { to, correlation_id, body }) => {
                    self.request(to, Caller { id, incarnation, correlation_id }, body);
                }
                Some(Outgoing::Response { to, body }) => self.respond(id, to, Ok(body)),
                None => {}
            }
        }
        let node = self.nodes.get_mut(&id).expect("a known node");
        if node.has_stopped {
            let delay_ms = self.rng.between(0, 3000);
            self.crash(id);
            self.start_later(id, delay_ms);
            return Ok(());
        }
        let Some(quorum) = &node.quorum else { return Ok(()) };
        let wake_at = node.world_time(quorum.next_deadline()).max(self.now);
        let steps = self.steps.entry(id).or_default();
        *steps += 1;
        let wake = SimEvent::Wake { node: id, steps: *steps };
        if wake_at < i64::MAX {
            self.schedule(wake_at - self.now, wake);
        }
        Ok(())
    }

    /// Checks that a leader is unique in its epoch and has all committed records.
    fn check_leader(&mut self, id: NodeId) -> Result<(), String> {
        let node = &self.nodes[&id];
        let Some(quorum) = &node.quorum else { return Ok(()) };
        let role = quorum.role();
        let epoch = quorum.epoch();
        let digest =
            [self.now as u64, id.0 as u64, role as u64, epoch.0 as u64, quorum.log().end() as u64];
        for number in digest {
            self.trace = (self.trace ^ number).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(17);
        }
        if self.is_verbose {
            let end = quorum.log().last_position();
            eprintln!(
                "{:>7} node {id} {role:?} in epoch {epoch}, log end {}-{}, {:?}",
                self.now,
                end.epoch,
                end.offset,
                quorum.high_watermark()
            );
        }
        if role != Role::Leader || !self.history.lead(epoch, node.key())? {
            return Ok(());
        }
        let committed = self.history.last();
        if contains(node, committed) {
            Ok(())
        } else {
            Err(format!(
                "{} leads epoch {epoch} without the committed records before {}",
                node.key(),
                committed.end
            ))
        }
    }

    fn handle_event(&mut self, event: SimEvent) -> Result<(), String> {
        let receiver = match &event {
            SimEvent::Wake { node, .. }
            | SimEvent::Restart { node }
            | SimEvent::EndShutdown { node, .. } => *node,
            SimEvent::Request { to, .. } => *to,
            SimEvent::Response { caller, .. } => caller.id,
        };
        let Some(node) = self.nodes.get(&receiver) else { return Ok(()) };
        let paused_until = node.paused_until;
        let incarnation = node.incarnation;
        if paused_until > self.now {
            self.schedule(paused_until - self.now, event);
            return Ok(());
        }
        match event {
            SimEvent::Wake { node, steps } if self.steps.get(&node) == Some(&steps) => {
                self.step(node, Event::Tick)
            }
            SimEvent::Wake { .. } => Ok(()),
            SimEvent::Restart { node } => self.start(node),
            SimEvent::EndShutdown { node, incarnation: ending } => {
                if ending == incarnation {
                    self.crash(node);
                }
                self.start(node)
            }
            SimEvent::Request { to, caller, version, body } => {
                if self.links.cut.contains(&(caller.id, to)) {
                    return Ok(());
                }
                self.receive(to, caller, version, body)
            }
            SimEvent::Response { from, caller, outcome } => {
                let is_current = incarnation == caller.incarnation;
                if self.links.cut.contains(&(from, caller.id)) || !is_current {
                    return Ok(());
                }
                self.step(
                    caller.id,
                    Event::Response { correlation_id: caller.correlation_id, outcome },
                )
            }
        }
    }

    fn receive(
        &mut self,
        to: NodeId,
        caller: Caller,
        version: i16,
        body: RequestBody,
    ) -> Result<(), String> {
        let node = self.nodes.get_mut(&to).expect("a known node");
        if node.quorum.is_none() {
            self.respond(to, caller, Err(SendError::ConnectionRefused));
            return Ok(());
        }
        if body.api_key() == ApiKey::ApiVersions {
            let kraft_version = SupportedFeatureKey {
                name: "kraft.version".to_owned(),
                max_version: 1,
                ..SupportedFeatureKey::default()
            };
            let versions = ApiVersionsResponse {
                supported_features: vec![kraft_version],
                ..ApiVersionsResponse::default()
            };
            self.respond(to, caller, Ok(versions.into()));
            return Ok(());
        }
        let token = node.token(caller);
        let listener = LISTENER.to_owned();
        self.step(to, Event::Request(InboundRequest { token, version, listener, body }))
    }

    fn request(&mut self, to: NodeId, caller: Caller, body: RequestBody) {
        let is_old =
            self.nodes[&caller.id].is_old || self.nodes.get(&to).is_some_and(|node| node.is_old);
        let api = body.api_key();
        let version = newest(&api, is_old);
        let is_encoded = is_old || self.rng.one_in(ENCODED);
        let sent = if is_encoded {
            transfer(
                |writer| body.encode(writer, version),
                |reader| RequestBody::decode(api, reader, version).expect("an encoded request"),
            )
        } else {
            Ok(body)
        };
        let Ok(body) = sent else {
            let outcome = Err(SendError::UnsupportedVersion);
            self.schedule(0, SimEvent::Response { from: caller.id, caller, outcome });
            return;
        };
        if self.is_lost() {
            return;
        }
        if self.links.duplication > 0 && self.rng.one_in(self.links.duplication) {
            let delay_ms = self.delay_ms() * 3;
            self.schedule(delay_ms, SimEvent::Request { to, caller, version, body: body.clone() });
        }
        let delay_ms = self.delay_ms();
        self.schedule(delay_ms, SimEvent::Request { to, caller, version, body });
    }

    fn respond(&mut self, from: NodeId, caller: Caller, outcome: Result<ResponseBody, SendError>) {
        if caller.id == ADMINISTRATOR {
            if let Ok(body) = outcome {
                self.print(from, &format!("answers {body:?}"));
            }
            return;
        }
        let is_old = [from, caller.id].iter().any(|id| self.nodes[id].is_old);
        let is_encoded = is_old || self.rng.one_in(ENCODED);
        let outcome = outcome.map(|body| {
            let api = body.api_key();
            let version = newest(&api, is_old);
            let encoded = is_encoded.then(|| {
                transfer(
                    |writer| body.encode(writer, version),
                    |reader| {
                        ResponseBody::decode(api, reader, version).expect("an encoded response")
                    },
                )
                .expect("a response can be encoded at its request's version")
            });
            encoded.unwrap_or(body)
        });
        if self.is_lost() {
            return;
        }
        let delay_ms = self.delay_ms();
        self.schedule(delay_ms, SimEvent::Response { from, caller, outcome });
    }

    fn is_lost(&self) -> bool {
        self.links.loss > 0 && self.rng.one_in(self.links.loss)
    }

    fn delay_ms(&self) -> i64 {
        self.rng.below(self.links.delay_max_ms + 1) as i64
    }

    fn schedule(&mut self, delay_ms: i64, event: SimEvent) {
        self.count += 1;
        self.scheduled_events.insert((self.now + delay_ms, self.count), event);
    }
}

/// Returns true if a replica's log contains the committed records.
fn contains(node: &Node, committed: Applied) -> bool {
    let mut state = node.applied;
    for batch in node.disk.batches_from(state.end) {
        if state.end >= committed.end {
            break;
        }
        state = state.after(batch.end, &batch.bytes);
    }
    state.end > committed.end || state == committed
}

/// Returns the highest version that both sides support. One side may be running the first release
/// with dynamic voters.
fn newest(api: &ApiKey, is_old: bool) -> i16 {
    let newest = *api.versions().end();
    match api {
        ApiKey::Vote | ApiKey::Fetch if is_old => newest - 1,
        _ => newest,
    }
}

/// Encodes and decodes a message.
fn transfer<T>(
    encode: impl Fn(&mut Writer) -> Result<(), EncodeError>,
    decode: impl Fn(&mut Reader<'_>) -> T,
) -> Result<T, EncodeError> {
    let mut writer = Writer::contiguous(512);
    encode(&mut writer)?;
    let bytes = writer.into_bytes();
    Ok(decode(&mut Reader::new(&bytes)))
}
