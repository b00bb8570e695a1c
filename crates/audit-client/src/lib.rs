//! Reports the audit events of a standalone registry, Connect worker, SQL server or console to a
//! broker, which stores them in its spool.
//!
//! The server has no audit settings. It learns from the brokers whether the cluster audits and which
//! failure policy it has. If no broker responds, the last known policy applies.
//!
//! # Layout
//! - `brokers`: sending a report to a broker that audits
//! - `discovery`: finding out whether the cluster audits
//! - `queue`: the events that are sent in the background

mod brokers;
mod discovery;
mod queue;

use std::fmt;
use std::sync::Arc;

use ottla_audit::protocol::AuditRequest;
use ottla_audit::{Auditor, BoxFuture, Event, NotRecorded, Reporter, Service, Ticket};
use ottla_client::ClientConfig;

use crate::brokers::Brokers;
use crate::queue::Queue;

/// The ticket of a change that no broker knows about yet.
const UNANNOUNCED: Ticket = Ticket { node_id: -1, intent: None };

/// Returns an auditor that reports to the cluster that `config` connects to.
/// No connection is opened before the first event.
#[must_use]
pub fn lazy_auditor(service: Service, config: ClientConfig) -> Auditor {
    Auditor::new(service, ClusterReporter::new(config))
}

/// Like [`lazy_auditor`], but asks for the cluster's failure policy in the background, so that it
/// is known before an outage. Must be called inside a tokio runtime.
#[must_use]
pub fn auditor(service: Service, config: ClientConfig) -> Auditor {
    let reporter = ClusterReporter::new(config);
    reporter.brokers.start_discovery();
    Auditor::new(service, reporter)
}

struct ClusterReporter {
    brokers: Arc<Brokers>,
    queue: Arc<Queue>,
}

impl ClusterReporter {
    fn new(config: ClientConfig) -> Arc<Self> {
        let brokers = Arc::new(Brokers::new(config));
        let queue = Arc::new(Queue::new(Arc::clone(&brokers)));
        Arc::new(Self { brokers, queue })
    }
}

impl Reporter for ClusterReporter {
    fn begin<'a>(&'a self, event: &'a Event) -> BoxFuture<'a, Result<Option<Ticket>, NotRecorded>> {
        Box::pin(async move {
            let error = match self.brokers.send(|_| AuditRequest::Begin(event.clone())).await {
                Ok(None) => return Ok(None),
                Ok(Some((node_id, response))) => match response.error {
                    None => return Ok(Some(Ticket { node_id, intent: response.intent })),
                    Some(error) => error,
                },
                Err(error) => error,
            };
            if self.brokers.rejects_unrecorded() {
                return Err(NotRecorded(error));
            }
            // The outcome may still reach a broker.
            Ok(Some(UNANNOUNCED))
        })
    }

    fn finish(&self, ticket: Ticket, events: Vec<Event>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut has_response = true;
            let mut events = events.into_iter().peekable();
            while let Some(event) = events.next() {
                // The announcement is replaced only after all other outcomes are stored.
                let intent = ticket.intent.filter(|_| events.peek().is_none());
                let request = |node_id| {
                    let intent = intent.filter(|_| node_id == ticket.node_id);
                    AuditRequest::Finish { intent, event: event.clone() }
                };
                has_response = has_response && self.brokers.report(request).await;
                if !has_response {
                    self.queue.push(event);
                }
            }
        })
    }

    fn record(&self, event: Event) {
        if !self.brokers.is_known_disabled() {
            self.queue.push(event);
        }
    }
}

impl fmt::Debug for ClusterReporter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ClusterReporter").finish_non_exhaustive()
    }
}
