//! Combines the store, the writer and the election into the backend of the REST API.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::DescribeClusterOptions;
use ottla_client::{Admin, Cluster, Error};
use ottla_http_client::HttpClient;
use ottla_registry::state::Registry;
use tokio::sync::{Mutex, OnceCell};

use crate::config::RegistryConfig;
use crate::election::{Election, Identity};
use crate::error::{RestError, StartError};
use crate::store::{IfMissing, Store};
use crate::topic;
use crate::writer::{DecisionResult, Writer};

/// How long shutdown waits for a write in progress.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Service {
    pub(crate) config: RegistryConfig,
    pub(crate) store: Arc<Store>,
    pub(crate) cluster_id: String,
    /// How other instances reach this one.
    pub(crate) identity: Identity,
    /// The client for requests to other instances.
    pub(crate) http: HttpClient,
    cluster: Cluster,
    /// Joined on the first write, because a registry on a developer's machine often serves only
    /// reads.
    election: OnceCell<Election>,
    writer: Arc<Mutex<Writer>>,
}

impl Service {
    /// Validates the topic and reads it to the end, if it exists.
    pub(crate) async fn start(
        config: &RegistryConfig,
        identity: &Identity,
    ) -> Result<Self, StartError> {
        let failed = |error: Error| topic::unreadable(config, error);
        let cluster = Cluster::new(config.client.clone()).map_err(failed)?;
        let admin = Admin::new(cluster.clone());
        let store = Arc::new(Store::new(admin.clone(), config));
        store.load(IfMissing::StayEmpty).await?;
        let described = admin.describe_cluster(DescribeClusterOptions::default());
        let cluster_id = described.await.map_err(failed)?.cluster_id;
        Ok(Self {
            config: config.clone(),
            cluster_id,
            identity: identity.clone(),
            http: HttpClient::new(config.client_tls.clone()),
            cluster,
            election: OnceCell::new(),
            writer: Arc::new(Mutex::new(Writer::new(Arc::clone(&store), config))),
            store,
        })
    }

    /// Returns this instance's membership in the election group, joining the group if necessary.
    pub(crate) async fn election(&self) -> &Election {
        let join = async || Election::join(self.cluster.clone(), &self.config, &self.identity);
        self.election.get_or_init(join).await
    }

    /// Returns true if this instance is the leader.
    pub(crate) fn is_leader(&self) -> bool {
        self.election.get().is_some_and(Election::is_leader)
    }

    /// Stops the writer and leaves the election group.
    pub(crate) async fn stop(&self) {
        match tokio::time::timeout(STOP_TIMEOUT, self.writer.lock()).await {
            Ok(mut writer) => writer.stop().await,
            // The write is a transaction, so it is atomic even if this instance exits.
            Err(_) => {
                tracing::warn!("stopped while a change was not yet acknowledged by the brokers")
            }
        }
        if let Some(election) = self.election.get() {
            election.leave().await;
        }
    }

    /// Executes a write. Writes run one at a time, and run to completion even if the caller is
    /// canceled.
    pub(crate) async fn write<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&Registry) -> DecisionResult<T> + Send + 'static,
    ) -> Result<T, RestError> {
        self.store.load(IfMissing::Create).await.map_err(|error| RestError::not_started(&error))?;
        let term = self.election().await.term().await?.number;
        let writer = Arc::clone(&self.writer);
        let change = tokio::spawn(async move { writer.lock().await.write(term, decide).await });
        change.await.map_err(|error| RestError::store(format!("Error while writing: {error}")))?
    }
}
