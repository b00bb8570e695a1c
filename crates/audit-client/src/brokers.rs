//! Sends reports to a broker that audits, and keeps what the responses say about the cluster.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_audit::protocol::{AuditRequest, AuditResponse};
use ottla_client::cluster::Topics;
use ottla_client::connection::Connection;
use ottla_client::wire::Message;
use ottla_client::wire::additions::Addition as _;
use ottla_client::wire::codec::RawTaggedField;
use ottla_client::wire::messages::DescribeClusterRequest;
use ottla_client::{ClientConfig, Cluster, Error, Target};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::discovery::Discovery;

/// How long to look for a broker that responds.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);
/// How long to wait for one broker.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// How long the response that auditing is disabled stays valid at most, because a machine that loses
/// power does not close its connections. It is shorter than a reboot.
const DISABLED_FOR: Duration = Duration::from_secs(10);

/// The cluster that a server reports to.
pub(crate) struct Brokers {
    config: ClientConfig,
    cluster: OnceLock<Result<Cluster, Error>>,
    auditing: Mutex<Auditing>,
    pub(crate) discovery: Mutex<Option<Discovery>>,
}

/// The cluster's state according to the last responses.
enum Auditing {
    Unknown,
    /// No broker that responded audits. Auditing is enabled only by restarting a broker, so this is
    /// true for as long as the connections to those brokers stay open.
    Disabled {
        at: Instant,
        connections: Vec<Connection>,
    },
    Enabled {
        /// The broker that responded last, which is asked first.
        node_id: i32,
        rejects_unrecorded: bool,
    },
}

/// One broker's response.
pub(crate) enum Reply {
    Audits(AuditResponse),
    DoesNotAudit(Connection),
}

/// An auditing broker's ID and its response, or `None` if the cluster does not audit.
type Answer = Option<(i32, AuditResponse)>;

impl Brokers {
    pub(crate) fn new(config: ClientConfig) -> Self {
        Self {
            config,
            cluster: OnceLock::new(),
            auditing: Mutex::new(Auditing::Unknown),
            discovery: Mutex::default(),
        }
    }

    pub(crate) fn cluster(&self) -> Result<&Cluster, Error> {
        self.cluster
            .get_or_init(|| Cluster::new(self.config.clone()))
            .as_ref()
            .map_err(Error::clone)
    }

    pub(crate) fn is_known_enabled(&self) -> bool {
        matches!(*self.auditing.lock(), Auditing::Enabled { .. })
    }

    /// Returns true if the cluster did not audit when it last responded, however long ago.
    pub(crate) fn was_disabled(&self) -> bool {
        matches!(*self.auditing.lock(), Auditing::Disabled { .. })
    }

    pub(crate) fn is_known_disabled(&self) -> bool {
        let Auditing::Disabled { at, connections } = &*self.auditing.lock() else { return false };
        at.elapsed() < DISABLED_FOR && !connections.iter().any(Connection::is_closed)
    }

    pub(crate) fn rejects_unrecorded(&self) -> bool {
        matches!(*self.auditing.lock(), Auditing::Enabled { rejects_unrecorded: true, .. })
    }

    pub(crate) fn set_enabled(&self, node_id: i32, response: &AuditResponse) {
        let rejects_unrecorded = response.rejects_unrecorded;
        *self.auditing.lock() = Auditing::Enabled { node_id, rejects_unrecorded };
    }

    pub(crate) fn set_disabled(&self, connections: Vec<Connection>) {
        *self.auditing.lock() = Auditing::Disabled { at: Instant::now(), connections };
    }

    /// Like [`Brokers::send`], but logs a failure if the cluster audits. Returns whether a broker
    /// responded.
    pub(crate) async fn report(self: &Arc<Self>, request: impl Fn(i32) -> AuditRequest) -> bool {
        let (has_response, error) = match self.send(request).await {
            Ok(answer) => (true, answer.and_then(|(_, response)| response.error)),
            Err(error) => (false, Some(error)),
        };
        if let Some(error) = error.filter(|_| self.is_known_enabled()) {
            tracing::error!(error, "cannot record an event in the cluster's audit log");
        }
        has_response
    }

    /// Sends a request to the first auditing broker that responds. `request` receives that broker's
    /// ID. Nothing is sent if the cluster does not audit.
    pub(crate) async fn send(
        self: &Arc<Self>,
        request: impl Fn(i32) -> AuditRequest,
    ) -> Result<Answer, String> {
        if !self.is_enabled().await? {
            return Ok(None);
        }
        let cluster = self.cluster().map_err(|error| error.to_string())?;
        let mut last_error = "timed out".to_owned();
        let attempts = async {
            loop {
                if let Some(answer) = self.send_to_each(cluster, &request, &mut last_error).await {
                    return answer;
                }
                sleep(RETRY_BACKOFF).await;
                if let Err(error) = refresh(cluster).await {
                    last_error = error.to_string();
                }
            }
        };
        let answer = timeout(TIMEOUT, attempts).await;
        answer.map_err(|_| format!("no broker responded: {last_error}"))
    }

    /// Tries each known broker once. Returns `None` if the result is open, because a broker that did
    /// not respond may be the only one that audits.
    async fn send_to_each(
        &self,
        cluster: &Cluster,
        request: impl Fn(i32) -> AuditRequest,
        last_error: &mut String,
    ) -> Option<Answer> {
        let mut node_ids: Vec<i32> = cluster.metadata().nodes.keys().copied().collect();
        if let Auditing::Enabled { node_id: preferred, .. } = *self.auditing.lock() {
            node_ids.sort_by_key(|node_id| *node_id != preferred);
        }
        let mut not_auditing = Vec::new();
        for &node_id in &node_ids {
            match call(cluster, node_id, request(node_id).to_field()).await {
                Ok(Reply::Audits(response)) => {
                    self.set_enabled(node_id, &response);
                    return Some(Some((node_id, response)));
                }
                Ok(Reply::DoesNotAudit(connection)) => not_auditing.push(connection),
                Err(error) => *last_error = error.to_string(),
            }
        }
        if node_ids.is_empty() || not_auditing.len() < node_ids.len() {
            return None;
        }
        self.set_disabled(not_auditing);
        Some(None)
    }
}

/// Updates the list of brokers.
pub(crate) async fn refresh(cluster: &Cluster) -> Result<(), Error> {
    attempt("Metadata", cluster.refresh_once(Topics::None)).await.map(drop)
}

/// Sends the audit field to one broker.
pub(crate) async fn call(
    cluster: &Cluster,
    node_id: i32,
    field: RawTaggedField,
) -> Result<Reply, Error> {
    let exchange = async {
        let connection = cluster.connection(&Target::Node(node_id)).await?;
        let versions = <DescribeClusterRequest as Message>::VERSIONS;
        let version =
            connection.versions().newest::<DescribeClusterRequest>(connection.address(), &versions);
        // Brokers before Apache Kafka 2.8 do not have DescribeCluster.
        let Ok(version) = version else { return Ok(Reply::DoesNotAudit(connection)) };
        let request = DescribeClusterRequest {
            unknown_tagged_fields: vec![field],
            ..DescribeClusterRequest::default()
        };
        let response = connection.call(&request, version, cluster.config().request_timeout).await?;
        Ok(match AuditResponse::find(&response.unknown_tagged_fields) {
            Ok(Some(response)) => Reply::Audits(response),
            _ => Reply::DoesNotAudit(connection),
        })
    };
    attempt(&format!("The request to broker {node_id}"), exchange).await
}

async fn attempt<T>(
    operation: &str,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    timeout(ATTEMPT_TIMEOUT, request).await.unwrap_or_else(|_| {
        Err(Error::Timeout {
            operation: operation.to_owned(),
            timeout_ms: ATTEMPT_TIMEOUT.as_secs() * 1000,
            last: None,
        })
    })
}
