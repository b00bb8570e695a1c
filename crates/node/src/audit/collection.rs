//! Brokers collect the audit events of controller-only nodes.
//!
//! A controller-only node has no credentials for the brokers' listeners, but every broker can reach
//! the controllers. Each broker polls the controllers that advertise [`AUDIT_FEATURE`], and each
//! controller gives its events to one broker at a time. The broker acknowledges the events in its
//! next poll, after it has written them to the topic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_audit::protocol::{AuditRequest, AuditResponse, BrokerCredential, CollectedEvents};
use ottla_broker::audit::{Audit, TopicWriter, is_valid_credential};
use ottla_connection::{ConnectionOptions, ExpectedPeer, Network, PeerConnection, Security};
use ottla_http_client::authority;
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::version::AUDIT_FEATURE;
use ottla_supervision::{Job, JobKind};
use ottla_wire::ErrorCode;
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::{EnvelopeRequest, EnvelopeResponse};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::controller::bootstrap::listener_name;
use crate::node::NodeContext;
use crate::quorum::QuorumHandle;

/// How often the collecting broker polls a controller.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often the other brokers poll, and how often an unreachable controller is polled.
const STANDBY_INTERVAL: Duration = Duration::from_secs(1);
/// How long after its last poll a broker remains the only collector.
const LEASE: Duration = Duration::from_secs(4);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of batches from one controller before the others are polled again.
const ROUND_BATCHES_MAX: usize = 16;

static COLLECTION: JobKind = JobKind {
    name: "audit-collection",
    summary: "A controller's audit events are not reaching the audit topic",
    hint: "The controller keeps them on disk until its spool is full. Check the controller's log \
           and free disk space, and that _ottla-audit-log has a leader.",
    grace: JobKind::GRACE,
};

/// The broker that is collecting a controller's events, and when it last polled.
#[derive(Default)]
pub(crate) struct CollectionLease(Mutex<Option<(i32, Instant)>>);

impl CollectionLease {
    /// Answers a broker's poll. Returns `None` if the envelope is not a poll.
    pub(crate) fn answer(
        &self,
        audit: &Audit,
        request: &EnvelopeRequest,
        image: &MetadataImage,
    ) -> Option<EnvelopeResponse> {
        let AuditRequest::Collect { credential, delivered } =
            AuditRequest::from_fields(&request.unknown_tagged_fields)?
        else {
            return None;
        };
        if !is_valid_credential(&credential, image) {
            let error_code = ErrorCode::ClusterAuthorizationFailed.code();
            return Some(EnvelopeResponse { error_code, ..EnvelopeResponse::default() });
        }
        let recorder = &audit.recorder;
        if let Some(last_id) = delivered {
            recorder.acknowledge(last_id);
        }
        let collected = self.acquire(credential.node_id).then(|| {
            let Some(batch) = recorder.batch() else { return CollectedEvents::default() };
            let events = batch.events.iter().map(|event| String::from_utf8_lossy(event).into());
            CollectedEvents { events: events.collect(), last_id: Some(batch.last_id) }
        });
        let response = AuditResponse { collected, error: recorder.failure(), ..Default::default() };
        let unknown_tagged_fields = vec![response.to_field()];
        Some(EnvelopeResponse { unknown_tagged_fields, ..EnvelopeResponse::default() })
    }

    fn acquire(&self, broker: i32) -> bool {
        let mut lease = self.0.lock();
        let is_free = lease.is_none_or(|(holder, at)| holder == broker || at.elapsed() > LEASE);
        if is_free {
            *lease = Some((broker, Instant::now()));
        }
        is_free
    }
}

/// A broker's task that polls the controllers.
pub(super) struct Collector {
    credential: BrokerCredential,
    writer: Arc<TopicWriter>,
    quorum: Arc<QuorumHandle>,
    network: Arc<dyn Network>,
    options: ConnectionOptions,
    cluster_id: String,
    /// The name of the controller listener.
    listener: String,
    job: Job,
}

/// The state of the polls to one controller.
struct Source {
    address: String,
    connection: Option<PeerConnection>,
    /// The acknowledgment for the next poll.
    delivered: Option<u64>,
    next_poll_at: Instant,
}

impl Collector {
    pub(super) fn new(
        node: NodeContext<'_>,
        audit: &Audit,
        writer: &Arc<TopicWriter>,
        quorum: &Arc<QuorumHandle>,
        security: Security,
        cluster_id: String,
    ) -> Self {
        Self {
            credential: audit.credential().expect("only brokers collect events").clone(),
            writer: Arc::clone(writer),
            quorum: Arc::clone(quorum),
            network: Arc::clone(&node.environment.network) as _,
            options: ConnectionOptions {
                client_id: format!("audit-{}", node.node_id),
                security,
                connect_timeout: REQUEST_TIMEOUT,
                request_timeout: REQUEST_TIMEOUT,
                ..ConnectionOptions::default()
            },
            cluster_id,
            listener: listener_name(node.config),
            job: node.environment.jobs.job(&COLLECTION),
        }
    }

    pub(super) async fn run(self) {
        let mut sources: BTreeMap<NodeId, Source> = BTreeMap::new();
        loop {
            let addresses = self.controller_addresses();
            sources.retain(|id, source| addresses.get(id) == Some(&source.address));
            self.job.retain(|subject| addresses.keys().any(|id| subject == job_subject(*id)));
            let now = Instant::now();
            for (id, address) in addresses {
                let source =
                    Source { address, connection: None, delivered: None, next_poll_at: now };
                sources.entry(id).or_insert(source);
            }
            let mut polls = Vec::new();
            for (id, source) in &mut sources {
                if source.next_poll_at <= now {
                    polls.push(self.collect(*id, source));
                }
            }
            join_all(polls).await;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the addresses of the controllers that have events to collect.
    fn controller_addresses(&self) -> BTreeMap<NodeId, String> {
        let image = self.quorum.image();
        let auditing = image.controllers.iter().filter(|(_, controller)| {
            controller.features.iter().any(|feature| feature.name == AUDIT_FEATURE.0)
        });
        let addresses = auditing.filter_map(|(id, controller)| {
            let mut endpoints = controller.end_points.iter();
            let endpoint =
                endpoints.find(|found| found.name.eq_ignore_ascii_case(&self.listener))?;
            Some((*id, authority(&endpoint.host, endpoint.port)))
        });
        addresses.collect()
    }

    async fn collect(&self, id: NodeId, source: &mut Source) {
        for _ in 0..ROUND_BATCHES_MAX {
            let Some(response) = self.poll(id, source).await else { return };
            let Some(CollectedEvents { events, last_id }) = response.collected else {
                self.job.succeeded(job_subject(id));
                source.next_poll_at = Instant::now() + STANDBY_INTERVAL;
                return;
            };
            let events: Vec<Bytes> = events.into_iter().map(Bytes::from).collect();
            let written = if events.is_empty() { Ok(()) } else { self.writer.write(&events).await };
            source.delivered = last_id.filter(|_| written.is_ok());
            self.job.report(job_subject(id), &written.and(response.error.map_or(Ok(()), Err)));
            if source.delivered.is_none() {
                return;
            }
        }
    }

    /// Sends one poll, and returns the response unless the poll failed.
    async fn poll(&self, id: NodeId, source: &mut Source) -> Option<AuditResponse> {
        // The acknowledgment is sent only on the connection that received the events, because a
        // restarted controller numbers its events differently.
        let open = source.connection.take().filter(|connection| {
            !connection.is_closed() && (source.delivered.is_some() || !connection.is_expired())
        });
        let delivered = source.delivered.take().filter(|_| open.is_some());
        let field = AuditRequest::Collect { credential: self.credential.clone(), delivered };
        let request =
            EnvelopeRequest { unknown_tagged_fields: vec![field.to_field()], ..Default::default() };
        let exchange = async {
            let connection = match open {
                Some(connection) => connection,
                None => {
                    let expected =
                        Some(ExpectedPeer { cluster_id: self.cluster_id.clone(), node_id: id.0 });
                    PeerConnection::open(&*self.network, &source.address, expected, &self.options)
                        .await?
                }
            };
            let response = connection.call(&request, 0, REQUEST_TIMEOUT).await?;
            Ok::<_, ottla_connection::Error>((connection, response))
        };
        match exchange.await {
            Ok((connection, response)) => {
                source.connection = Some(connection);
                if let Ok(Some(found)) = AuditResponse::find(&response.unknown_tagged_fields) {
                    return Some(found);
                }
                let code = ErrorCode::from_code(response.error_code).name();
                self.job.failed(job_subject(id), format!("the controller responded with {code}"));
            }
            // Other checks report a controller that is down.
            Err(error) => {
                tracing::debug!(controller = id.0, %error, "cannot poll for audit events");
                self.job.succeeded(job_subject(id));
            }
        }
        source.next_poll_at = Instant::now() + STANDBY_INTERVAL;
        None
    }
}

fn job_subject(id: NodeId) -> String {
    format!("controller {id}")
}
