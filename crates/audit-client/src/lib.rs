//! Reports the audit events of a standalone registry, Connect worker, SQL server or console to a
//! broker, which stores them in its spool.
//!
//! The server has no audit settings. It announces each change to a broker, and the response shows
//! whether the cluster audits and which failure policy it has. If no broker responds, the last
//! known policy applies.
//!
//! Auditing is enabled only by restarting a broker, which closes its connections. A response that
//! auditing is disabled therefore stays valid while its connection is open, and nothing is sent.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_audit::protocol::{AuditRequest, AuditResponse, PastEvent};
use ottla_audit::{Auditor, BoxFuture, Event, NotRecorded, Reporter, Service, Ticket};
use ottla_client::cluster::Topics;
use ottla_client::connection::Connection;
use ottla_client::wire::Message;
use ottla_client::wire::additions::Addition as _;
use ottla_client::wire::codec::RawTaggedField;
use ottla_client::wire::messages::DescribeClusterRequest;
use ottla_client::{ClientConfig, Cluster, Target};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// How long to look for a broker that responds.
const TIMEOUT: Duration = Duration::from_secs(15);
/// How long to wait for one broker.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for one broker while the cluster is known not to audit. Requests are then
/// not retried, so that an outage hardly delays changes.
const DISABLED_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Backoff before queued events are sent again after no broker has responded.
const REQUEUE_BACKOFF: Duration = Duration::from_secs(1);

/// How long a response that auditing is disabled stays valid at most, because a machine that loses
/// power does not close its connections. It is shorter than a reboot.
const DISABLED_FOR: Duration = Duration::from_secs(10);

/// Maximum number of events other than changes that wait to be sent.
const QUEUED_EVENTS_MAX: usize = 1000;
/// Maximum number of events in one request.
const REQUEST_EVENTS_MAX: usize = 32;

/// Returns an auditor that reports to the cluster that `config` connects to.
/// No connection is opened before the first event.
#[must_use]
pub fn lazy_auditor(service: Service, config: ClientConfig) -> Auditor {
    Auditor::new(service, Arc::new(ClusterReporter(Shared::new(config))))
}

/// Like [`lazy_auditor`], but asks for the cluster's failure policy in the background, so that it
/// is known before an outage. Must be called inside a tokio runtime.
#[must_use]
pub fn auditor(service: Service, config: ClientConfig) -> Auditor {
    let shared = Shared::new(config);
    let asking = Arc::clone(&shared);
    tokio::spawn(async move { asking.report(|_| AuditRequest::question()).await });
    Auditor::new(service, Arc::new(ClusterReporter(shared)))
}

/// The result of a request to one broker.
struct Answer {
    node_id: i32,
    connection: Connection,
    /// `None` if the broker does not audit.
    response: Option<AuditResponse>,
}

struct ClusterReporter(Arc<Shared>);

struct Shared {
    config: ClientConfig,
    cluster: OnceLock<Result<Cluster, String>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    auditing: Auditing,
    /// The broker that responded last, which is asked first.
    broker: Option<i32>,
    /// The events that wait to be sent, with the times at which they occurred.
    queued: Vec<(Event, Instant)>,
    is_sending: bool,
}

/// The cluster's state according to the last response.
#[derive(Clone, Default)]
enum Auditing {
    #[default]
    Unknown,
    Disabled {
        at: Instant,
        connection: Connection,
    },
    Enabled {
        rejects_unrecorded: bool,
    },
}

impl Auditing {
    /// Returns true if a broker has said that it does not audit, and has not been restarted since.
    fn is_still_disabled(&self) -> bool {
        matches!(self, Self::Disabled { at, connection }
            if at.elapsed() < DISABLED_FOR && !connection.is_closed())
    }
}

impl Reporter for ClusterReporter {
    fn begin<'a>(&'a self, event: &'a Event) -> BoxFuture<'a, Result<Option<Ticket>, NotRecorded>> {
        Box::pin(async move {
            if self.0.state.lock().auditing.is_still_disabled() {
                return Ok(None);
            }
            let error = match self.0.call(|_| AuditRequest::Begin(event.clone()).to_field()).await {
                Ok(Answer { response: None, .. }) => return Ok(None),
                Ok(Answer { node_id, response: Some(response), .. }) => match response.error {
                    None => return Ok(Some(Ticket { node_id, intent: response.intent })),
                    Some(error) => error,
                },
                Err(error) => error,
            };
            let auditing = self.0.state.lock().auditing.clone();
            match auditing {
                Auditing::Enabled { rejects_unrecorded: true } => Err(NotRecorded(error)),
                // The outcome may still reach a broker.
                _ => Ok(Some(Ticket { node_id: -1, intent: None })),
            }
        })
    }

    fn finish(&self, ticket: Ticket, event: Event) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let request = |node_id| {
                let intent = ticket.intent.filter(|_| node_id == ticket.node_id);
                AuditRequest::Finish { intent, event: event.clone() }.to_field()
            };
            self.0.report(request).await;
        })
    }

    fn record(&self, event: Event) {
        let mut state = self.0.state.lock();
        if state.auditing.is_still_disabled() {
            return;
        }
        if state.queued.len() >= QUEUED_EVENTS_MAX {
            tracing::warn!("discarding an audit event, because too many are waiting for a broker");
            return;
        }
        state.queued.push((event, Instant::now()));
        if !std::mem::replace(&mut state.is_sending, true) {
            tokio::spawn(Arc::clone(&self.0).send_queued());
        }
    }
}

impl Shared {
    fn new(config: ClientConfig) -> Arc<Self> {
        Arc::new(Self { config, cluster: OnceLock::new(), state: Mutex::default() })
    }

    async fn send_queued(self: Arc<Self>) {
        loop {
            let events: Vec<(Event, Instant)> = {
                let mut state = self.state.lock();
                let count = state.queued.len().min(REQUEST_EVENTS_MAX);
                if count == 0 {
                    state.is_sending = false;
                    return;
                }
                state.queued.drain(..count).collect()
            };
            let past = |(event, occurred_at): &(Event, Instant)| PastEvent {
                event: event.clone(),
                age_ms: u32::try_from(occurred_at.elapsed().as_millis()).unwrap_or(u32::MAX),
            };
            let request = |_| AuditRequest::Record(events.iter().map(past).collect()).to_field();
            let has_response = self.report(request).await;
            if !has_response && self.requeue(events) {
                sleep(REQUEUE_BACKOFF).await;
            }
        }
    }

    /// Puts events back at the head of the queue, unless the cluster is known not to audit. Returns
    /// whether it did.
    fn requeue(&self, events: Vec<(Event, Instant)>) -> bool {
        let mut state = self.state.lock();
        let may_audit = !matches!(state.auditing, Auditing::Disabled { .. });
        if may_audit {
            state.queued.splice(..0, events);
        }
        may_audit
    }

    /// Sends a request, and logs a failure if the cluster audits. Returns whether a broker responded.
    async fn report(&self, request: impl Fn(i32) -> RawTaggedField) -> bool {
        let (has_response, error) = match self.call(request).await {
            Ok(answer) => (true, answer.response.and_then(|response| response.error)),
            Err(error) => (false, Some(error)),
        };
        let is_enabled = matches!(self.state.lock().auditing, Auditing::Enabled { .. });
        if is_enabled && let Some(error) = error {
            tracing::error!(error, "cannot record an event in the cluster's audit log");
        }
        has_response
    }

    /// Tries the brokers in turn, and returns the answer of the first that responds.
    async fn call(&self, request: impl Fn(i32) -> RawTaggedField) -> Result<Answer, String> {
        let connect = || Cluster::new(self.config.clone()).map_err(|error| error.to_string());
        let cluster = self.cluster.get_or_init(connect).as_ref().map_err(String::clone)?;
        let is_disabled = matches!(self.state.lock().auditing, Auditing::Disabled { .. });
        let mut last_error = "timed out".to_owned();
        let attempts = async {
            loop {
                if let Some(answer) = self.call_each(cluster, &request, &mut last_error).await {
                    return Some(answer);
                }
                if is_disabled {
                    // The known brokers may have been replaced.
                    let refresh = cluster.refresh(Topics::None);
                    timeout(DISABLED_ATTEMPT_TIMEOUT, refresh).await.ok()?.ok()?;
                    return self.call_each(cluster, &request, &mut last_error).await;
                }
                if !cluster.metadata().nodes.is_empty() {
                    sleep(RETRY_BACKOFF).await;
                }
                if let Err(error) = cluster.refresh(Topics::None).await {
                    last_error = error.to_string();
                    sleep(RETRY_BACKOFF).await;
                }
            }
        };
        let Ok(Some(answer)) = timeout(TIMEOUT, attempts).await else {
            return Err(format!("no broker responded: {last_error}"));
        };
        let mut state = self.state.lock();
        state.broker = Some(answer.node_id);
        state.auditing = match &answer.response {
            Some(response) => Auditing::Enabled { rejects_unrecorded: response.rejects_unrecorded },
            None => {
                Auditing::Disabled { at: Instant::now(), connection: answer.connection.clone() }
            }
        };
        Ok(answer)
    }

    /// Asks each known broker at most once. If the cluster has audited before, a broker that does
    /// not audit is only the last resort.
    async fn call_each(
        &self,
        cluster: &Cluster,
        request: impl Fn(i32) -> RawTaggedField,
        last_error: &mut String,
    ) -> Option<Answer> {
        let (preferred, auditing) = {
            let state = self.state.lock();
            (state.broker, state.auditing.clone())
        };
        let wait_max = match auditing {
            Auditing::Disabled { .. } => DISABLED_ATTEMPT_TIMEOUT,
            Auditing::Unknown | Auditing::Enabled { .. } => ATTEMPT_TIMEOUT,
        };
        let mut brokers: Vec<i32> = cluster.metadata().nodes.keys().copied().collect();
        brokers.sort_by_key(|id| Some(*id) != preferred);
        let mut last_resort = None;
        for node_id in brokers {
            match timeout(wait_max, call_broker(cluster, node_id, request(node_id))).await {
                Ok(Ok(answer @ Answer { response: None, .. }))
                    if matches!(auditing, Auditing::Enabled { .. }) =>
                {
                    last_resort = Some(answer);
                }
                Ok(Ok(answer)) => return Some(answer),
                Ok(Err(error)) => *last_error = error.to_string(),
                Err(_) => *last_error = format!("broker {node_id} timed out"),
            }
        }
        last_resort
    }
}

async fn call_broker(
    cluster: &Cluster,
    node_id: i32,
    field: RawTaggedField,
) -> Result<Answer, ottla_client::Error> {
    let connection = cluster.connection(&Target::Node(node_id)).await?;
    let versions = <DescribeClusterRequest as Message>::VERSIONS;
    let version =
        connection.versions().newest::<DescribeClusterRequest>(connection.address(), &versions);
    // Brokers before Apache Kafka 2.8 do not have DescribeCluster.
    let Ok(version) = version else { return Ok(Answer { node_id, connection, response: None }) };
    let request = DescribeClusterRequest {
        unknown_tagged_fields: vec![field],
        ..DescribeClusterRequest::default()
    };
    let described = connection.call(&request, version, cluster.config().request_timeout).await?;
    let response = AuditResponse::find(&described.unknown_tagged_fields).ok().flatten();
    Ok(Answer { node_id, connection, response })
}

impl fmt::Debug for ClusterReporter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ClusterReporter").finish_non_exhaustive()
    }
}
