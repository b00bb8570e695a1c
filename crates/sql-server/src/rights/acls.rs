//! The source of the ACLs: the authorizer of the node that the server is embedded in, or the
//! cluster's responses to `DescribeAcls`.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_client::{Admin, ErrorCode};
use ottla_security::acl::{Acl, AclFilter, Authorizer};
use ottla_sql::engine::processing_log_topic;
use parking_lot::RwLock;
use tokio::time::Instant;

use crate::config::SqlConfig;
use crate::error::{ACLS_UNAVAILABLE, ApiError};
use crate::keys::{ALLOW_EVERYONE, RUN_AS, SUPER_USERS};
use crate::server::Server;

/// The interval between two reads. It is added once more for each `ACLS_PER_INTERVAL` ACLs.
const INTERVAL: Duration = Duration::from_secs(1);
const ACLS_PER_INTERVAL: usize = 10_000;
/// The longest interval, which also applies to a cluster without an authorizer.
const INTERVAL_MAX: Duration = Duration::from_secs(10);
const READ_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the last ACLs apply while the cluster is unavailable.
const AGE_MAX: Duration = Duration::from_mins(1);

/// The authorizer of the node that a server is embedded in.
#[derive(Clone)]
pub struct NodeAuthorizer {
    /// The node's cluster. A server that connects to another cluster reads that cluster's ACLs.
    pub cluster_id: String,
    /// Returns the current authorizer. It is `None` if the node has no authorizer.
    pub current: Option<Arc<dyn Fn() -> Authorizer + Send + Sync>>,
}

/// The ACLs that apply to callers.
pub(crate) struct Acls {
    source: Source,
    /// The name of the processing log's topic.
    pub(super) processing_log: String,
}

enum Source {
    /// The node has no authorizer, or callers have the server's rights.
    None,
    Node(Arc<dyn Fn() -> Authorizer + Send + Sync>),
    Cluster {
        /// The server's own settings, without ACLs.
        empty: Box<Authorizer>,
        latest: RwLock<Reading>,
    },
}

/// A standalone server's knowledge of the cluster's ACLs.
enum Reading {
    NoAuthorizer,
    Acls { acls: Vec<Acl>, authorizer: Box<Authorizer>, read_at: Instant },
    Failed(String),
}

impl Acls {
    /// Selects the source, and reads the ACLs once if they come from the cluster.
    pub async fn open(config: &SqlConfig, admin: &Admin, cluster_id: &str) -> Arc<Self> {
        let node = config.node_authorizer.as_ref().filter(|node| node.cluster_id == cluster_id);
        let source = match node {
            _ if config.runs_as_server() => Source::None,
            Some(node) => node.current.clone().map_or(Source::None, Source::Node),
            None => Source::Cluster {
                // A configuration that was read from properties has valid super users.
                empty: Box::new(config.authorizer().unwrap_or_default()),
                latest: RwLock::new(Reading::Failed("they have not been read yet".to_owned())),
            },
        };
        let acls = Self { source, processing_log: processing_log_topic(&config.settings) };
        for key in [SUPER_USERS, ALLOW_EVERYONE] {
            if config.settings.contains_key(key) && !acls.is_standalone() {
                tracing::warn!(
                    "{key} has no effect in the settings of an embedded SQL server, or with \
                     {RUN_AS}=server"
                );
            }
        }
        acls.read(admin).await;
        Arc::new(acls)
    }

    /// Returns true if the ACLs come from the cluster.
    pub fn is_standalone(&self) -> bool {
        matches!(self.source, Source::Cluster { .. })
    }

    /// Returns true unless it is known that no ACLs apply to callers.
    pub fn are_enforced(&self) -> bool {
        !matches!(self.current(), Ok(None))
    }

    /// Returns the current authorizer, or `None` if no ACLs apply to callers.
    pub fn current(&self) -> Result<Option<Authorizer>, ApiError> {
        let latest = match &self.source {
            Source::None => return Ok(None),
            Source::Node(current) => return Ok(Some(current())),
            Source::Cluster { latest, .. } => latest.read(),
        };
        let cause = match &*latest {
            Reading::NoAuthorizer => return Ok(None),
            Reading::Acls { authorizer, read_at, .. } if read_at.elapsed() < AGE_MAX => {
                return Ok(Some(Authorizer::clone(authorizer)));
            }
            Reading::Acls { .. } => "the cluster has not responded for a minute",
            Reading::Failed(cause) => &cause[..],
        };
        let message = format!(
            "The SQL server cannot read the ACLs that apply to its callers: {cause}. Its Kafka user \
             needs Describe on the cluster: ottla acls --add --allow-principal User:NAME \
             --operation Describe --cluster. To give all callers the server's own rights instead, \
             set {RUN_AS}=server."
        );
        Err(ApiError::new(ACLS_UNAVAILABLE, message))
    }

    /// Keeps a standalone server's ACLs up to date.
    pub async fn follow(self: Arc<Self>, admin: Admin, server: Weak<Server>) {
        let Source::Cluster { latest, .. } = &self.source else { return };
        loop {
            let interval = latest.read().interval();
            tokio::time::sleep(interval).await;
            let were_enforced = self.are_enforced();
            self.read(&admin).await;
            let Some(server) = server.upgrade() else { return };
            if !were_enforced && self.are_enforced() {
                // These queries started without a check.
                server.client_queries.cancel_all();
            }
        }
    }

    async fn read(&self, admin: &Admin) {
        let Source::Cluster { empty, latest } = &self.source else { return };
        let read_at = Instant::now();
        let filter = AclFilter::ANY;
        let described = tokio::time::timeout(READ_TIMEOUT, admin.describe_acls(&filter));
        let (code, cause) = match described.await {
            Ok(Ok(acls)) => {
                let authorizer = latest.read().authorizer_for(&acls).unwrap_or_else(|| {
                    let mut authorizer = empty.clone();
                    acls.iter().for_each(|acl| authorizer.insert(acl.clone()));
                    authorizer
                });
                *latest.write() = Reading::Acls { acls, authorizer, read_at };
                return;
            }
            Ok(Err(error)) => (error.code(), error.to_string()),
            Err(_) => (None, "the cluster does not respond".to_owned()),
        };
        let mut latest = latest.write();
        match code {
            // A cluster without the API has no ACLs either.
            Some(ErrorCode::SecurityDisabled | ErrorCode::UnsupportedVersion) => {
                *latest = Reading::NoAuthorizer;
            }
            Some(ErrorCode::ClusterAuthorizationFailed) => {
                let cause = "the cluster denies DescribeAcls";
                if !matches!(&*latest, Reading::Failed(known) if known == cause) {
                    tracing::warn!(
                        "SQL rejects all statements, because {cause}; hint: grant its Kafka user \
                         Describe on the cluster, or set {RUN_AS}=server"
                    );
                }
                *latest = Reading::Failed(cause.to_owned());
            }
            _ if matches!(*latest, Reading::Failed(_)) => *latest = Reading::Failed(cause),
            _ => tracing::debug!(cause, "cannot read the ACLs, so the previous ones apply"),
        }
    }
}

impl Reading {
    /// Returns the time until the next read.
    fn interval(&self) -> Duration {
        match self {
            Self::NoAuthorizer => INTERVAL_MAX,
            Self::Acls { acls, .. } => {
                let intervals = u32::try_from(1 + acls.len() / ACLS_PER_INTERVAL);
                INTERVAL.saturating_mul(intervals.unwrap_or(u32::MAX)).min(INTERVAL_MAX)
            }
            Self::Failed(_) => INTERVAL,
        }
    }

    /// Returns the authorizer if it has exactly these ACLs.
    fn authorizer_for(&self, current: &[Acl]) -> Option<Box<Authorizer>> {
        match self {
            Self::Acls { acls, authorizer, .. } if acls == current => Some(authorizer.clone()),
            _ => None,
        }
    }
}
