//! The interface through which the schema registry, Connect, SQL and the console record events.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use crate::{Action, Caller, Event, Outcome, Report, Resource, Service};

/// The future that a [`Reporter`] returns.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A change must not be made, because it cannot be recorded and the failure policy is `reject`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("The change was rejected because the audit log cannot record it: {0}")]
pub struct NotRecorded(pub String);

/// Identifies a change that has been announced to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket {
    pub node_id: i32,
    /// `None` if the node did not store the announcement.
    pub intent: Option<u64>,
}

/// A destination for a service's events.
pub trait Reporter: fmt::Debug + Send + Sync {
    /// Announces a change before it is made. If no outcome follows, the event is published with an
    /// unknown outcome. Returns `None` if the cluster does not audit.
    fn begin<'a>(&'a self, event: &'a Event) -> BoxFuture<'a, Result<Option<Ticket>, NotRecorded>>;

    /// Records the outcomes of an announced change, and waits until they are stored.
    fn finish(&self, ticket: Ticket, events: Vec<Event>) -> BoxFuture<'_, ()>;

    /// Records an event without waiting.
    fn record(&self, event: Event);
}

/// A service's handle to the audit log. The default handle records nothing.
#[derive(Clone, Debug, Default)]
pub struct Auditor(Option<(Service, Arc<dyn Reporter>)>);

impl Auditor {
    /// Creates a handle for the events of `service`.
    #[must_use]
    pub fn new(service: Service, reporter: Arc<dyn Reporter>) -> Self {
        Self(Some((service, reporter)))
    }

    /// Returns false if this handle records nothing.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        self.0.is_some()
    }

    /// Runs `change` between its announcement and the record of its effects. `requested` lists the
    /// objects that the request names.
    ///
    /// # Errors
    /// Fails without running `change` if it cannot be recorded and the failure policy is `reject`.
    pub async fn change<T, R: Into<Report>>(
        &self,
        caller: Caller,
        operation: &str,
        requested: Vec<Resource>,
        change: impl Future<Output = T>,
        report: impl FnOnce(&T) -> R,
    ) -> Result<T, NotRecorded> {
        let Some((service, reporter)) = &self.0 else { return Ok(change.await) };
        let event = Event::change(*service, caller.clone(), operation, requested.clone());
        let ticket = reporter.begin(&event).await?;
        let result = change.await;
        if let Some(ticket) = ticket {
            let events = events(*service, &caller, operation, requested, report(&result).into());
            reporter.finish(ticket, events).await;
        }
        Ok(result)
    }

    /// Records the result of a change that has no pending announcement, without waiting.
    pub fn record_change(
        &self,
        caller: &Caller,
        operation: &str,
        requested: Vec<Resource>,
        report: Report,
    ) {
        let Some((service, reporter)) = &self.0 else { return };
        for event in events(*service, caller, operation, requested, report) {
            reporter.record(event);
        }
    }

    /// Records something that changed nothing, such as an authentication or a denial.
    pub fn record(&self, caller: Caller, action: Action, outcome: Outcome) {
        if let Some((service, reporter)) = &self.0 {
            reporter.record(Event::new(*service, caller, action).with_outcome(outcome));
        }
    }
}

/// Returns one event for each distinct outcome of a change.
fn events(
    service: Service,
    caller: &Caller,
    operation: &str,
    requested: Vec<Resource>,
    report: Report,
) -> Vec<Event> {
    let event = |(resources, outcome)| {
        Event::change(service, caller.clone(), operation, resources).with_outcome(outcome)
    };
    report.by_outcome(requested).into_iter().map(event).collect()
}
