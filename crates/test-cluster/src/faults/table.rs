//! The current faults, and the plan that they make for a request.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_broker::UnacknowledgedBatches;
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_wire::api::{RequestBody, ResponseBody};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use super::errors::error_response;
use super::fault::{Action, Definition, Fault};
use super::items::{self, Item};
use super::long_polls::{LongPolls, Registration};
use crate::error::Error;
use crate::frames::Header;

const EARLIER_FETCHES_TIMEOUT: Duration = Duration::from_secs(30);

/// The faults of a cluster, which all brokers share.
pub(crate) struct FaultTable {
    nodes: u16,
    state: Mutex<State>,
    long_polls: LongPolls,
    removed: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    /// IDs are not reused, and increase with each fault.
    entries: BTreeMap<u64, Entry>,
    last_id: u64,
}

struct Entry {
    fault: Fault,
    hits: u64,
}

impl Entry {
    fn is_active(&self) -> bool {
        self.fault.count.is_none_or(|count| self.hits < count)
    }
}

/// A request that has arrived at a broker.
#[derive(Clone, Copy)]
pub(super) struct Arrival<'a> {
    pub node: NodeId,
    pub header: &'a Header,
    /// Resolves topic IDs.
    pub image: &'a MetadataImage,
    /// The state of the request's connection, which must learn of rejected batches.
    pub unacknowledged: &'a UnacknowledgedBatches,
}

/// The treatment of one request.
#[derive(Debug, PartialEq)]
pub(super) struct Plan {
    /// The part of the request that the broker handles, if any.
    pub handled: Option<RequestBody>,
    /// The responses to the other parts.
    pub errors: Vec<ResponseBody>,
    pub delay: Option<Delay>,
    /// The fault that closes the connection in place of a response.
    pub closed_by: Option<u64>,
    /// False for a produce request with `acks=0`.
    pub expects_response: bool,
}

/// A response that a fault holds back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Delay {
    pub fault: u64,
    pub duration: Duration,
}

impl FaultTable {
    pub(crate) fn new(nodes: u16) -> Self {
        Self {
            nodes,
            state: Mutex::default(),
            long_polls: LongPolls::default(),
            removed: watch::Sender::default(),
        }
    }

    /// Adds a fault, and returns its ID.
    pub(crate) fn add(&self, definition: Definition) -> Result<u64, Error> {
        let fault = Fault::new(definition, self.nodes)?;
        let mut state = self.state.lock();
        state.last_id += 1;
        let id = state.last_id;
        state.entries.insert(id, Entry { fault, hits: 0 });
        Ok(id)
    }

    /// Waits for the fetches that started before the last fault was added, and that it could match.
    pub(crate) async fn wait_for_earlier_fetches(&self) -> Result<(), Error> {
        let finished = timeout(EARLIER_FETCHES_TIMEOUT, self.long_polls.finish_earlier()).await;
        finished.map_err(|_| {
            let message = "the fault was added, but a share fetch from before is still waiting";
            Error::Failed(format!("{message}; hint: lower the client's fetch.max.wait.ms"))
        })
    }

    /// Returns the number of requests that a fault has affected.
    pub(crate) fn hits(&self, id: u64) -> Result<u64, Error> {
        self.state.lock().entries.get(&id).map(|entry| entry.hits).ok_or_else(|| unknown(id))
    }

    pub(crate) fn remove(&self, id: u64) -> Result<(), Error> {
        self.state.lock().entries.remove(&id).ok_or_else(|| unknown(id))?;
        self.removed.send_replace(());
        Ok(())
    }

    pub(crate) fn clear(&self) {
        self.state.lock().entries.clear();
        self.removed.send_replace(());
    }

    /// Waits for the duration of a delay, or until its fault is removed.
    pub(super) async fn hold(&self, delay: Delay) {
        let mut removed = self.removed.subscribe();
        let is_removed =
            async { while self.hits(delay.fault).is_ok() && removed.changed().await.is_ok() {} };
        // Both outcomes end the delay.
        let _ = timeout(delay.duration, is_removed).await;
    }

    /// Registers a fetch request before its faults are looked up.
    pub(super) fn register_long_poll(&self) -> Registration {
        self.long_polls.register()
    }

    /// Returns true if a request needs a plan.
    pub(super) fn may_affect(&self, node: NodeId, header: &Header) -> bool {
        self.any_active(|fault| fault.matches_header(node, header))
    }

    /// Returns true if a fault that has requests left satisfies `condition`.
    pub(super) fn any_active(&self, condition: impl Fn(&Fault) -> bool) -> bool {
        let state = self.state.lock();
        state.entries.values().any(|entry| entry.is_active() && condition(&entry.fault))
    }

    /// Decides what happens to a request, and counts the hits.
    ///
    /// Faults apply in the order of their creation, and each sees only the items that no earlier
    /// fault has rejected. The first matching delay applies in addition, so that a slow network can
    /// be combined with other faults.
    pub(super) fn plan(&self, arrival: Arrival<'_>, request: RequestBody) -> Plan {
        let mut state = self.state.lock();
        let mut plan = Plan {
            handled: Some(request.clone()),
            errors: Vec::new(),
            delay: None,
            closed_by: None,
            expects_response: !matches!(&request, RequestBody::Produce(body) if body.acks == 0),
        };
        for (id, entry) in &mut state.entries {
            if !entry.is_active() || !entry.fault.matches_header(arrival.node, arrival.header) {
                continue;
            }
            let is_hit = match entry.fault.action {
                Action::Delay(duration) => {
                    let is_hit = plan.delay.is_none() && matches(&entry.fault, arrival, &request);
                    plan.delay = plan.delay.or(is_hit.then_some(Delay { fault: *id, duration }));
                    is_hit
                }
                _ => plan.apply(*id, &entry.fault, arrival),
            };
            entry.hits += u64::from(is_hit);
        }
        plan
    }
}

impl Plan {
    /// Creates the plan that responds without handling the request.
    pub(super) fn respond_with(response: ResponseBody) -> Self {
        let errors = vec![response];
        Self { handled: None, errors, delay: None, closed_by: None, expects_response: true }
    }

    pub(super) fn has_fault(&self) -> bool {
        !self.errors.is_empty() || self.delay.is_some() || self.closed_by.is_some()
    }

    /// Applies a fault other than a delay to the rest of the request. Returns true if it matches.
    fn apply(&mut self, id: u64, fault: &Fault, arrival: Arrival<'_>) -> bool {
        let Some(request) = self.handled.as_ref().filter(|_| self.closed_by.is_none()) else {
            return false;
        };
        if let Action::Error(code) = fault.action {
            let rejected = items::select(request, arrival, &|item| fault.matches_item(item));
            let Some(rejected) = rejected else { return false };
            let response =
                error_response(&rejected, arrival.header.version, code, fault.selects_partitions());
            let Some(response) = response else { return false };
            if let RequestBody::Produce(batches) = &rejected {
                arrival.unacknowledged.record_rejection(batches, code);
            }
            self.errors.push(response);
            self.handled = items::select(request, arrival, &|item| !fault.matches_item(item));
            return true;
        }
        if !matches(fault, arrival, request) {
            return false;
        }
        self.closed_by = Some(id);
        if fault.action == Action::Disconnect {
            self.handled = None;
        }
        true
    }
}

/// Returns true if a fault matches any item in a request, or has no filter for items.
fn matches(fault: &Fault, arrival: Arrival<'_>, request: &RequestBody) -> bool {
    let is_match = |item: Item<'_>| fault.matches_item(item);
    !fault.selects_items() || items::select(request, arrival, &is_match).is_some()
}

fn unknown(id: u64) -> Error {
    Error::NotFound(format!("unknown fault {id}"))
}
