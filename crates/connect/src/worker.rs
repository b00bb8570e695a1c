//! Worker startup and shutdown.

use std::sync::atomic::AtomicI32;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_client::admin::DescribeClusterOptions;
use ottla_client::{Admin, Cluster};
use ottla_config_providers::ConfigProviders;
use ottla_connect_api::config::Properties;
use ottla_connect_api::{BoxFuture, ConnectError};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::client_settings;
use crate::connector_file::ConnectorFile;
use crate::group::{self, ConfigWriter, Leader, Logs, Membership, OpenLogs};
use crate::herder::{Herder, RestError};
use crate::internal_server::Namespace;
use crate::plugins::Plugins;
use crate::programs;
use crate::rest::{Api, Handler, LogLevels, Loggers, Request, RestResponse, RestServer};
use crate::runtime::Context;
use crate::settings::{ClusterConfig, Mode, WorkerConfig};
use crate::store::{OffsetStore, StatusStore};
use crate::worker_keys::{BOOTSTRAP_SERVERS, PLUGIN_PATH};

/// How long a health check waits for the worker to finish starting.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of attempts to write a connector's configuration, and the pause between them.
const WRITE_ATTEMPTS: u32 = 10;
const WRITE_RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// A running worker.
pub struct Worker {
    herder: Arc<Herder>,
    endpoint: Endpoint,
    group: Option<GroupRuntime>,
}

/// The server on which a worker receives requests.
enum Endpoint {
    Own(RestServer),
    Shared(Namespace),
}

impl Endpoint {
    fn protocol(&self) -> &'static str {
        match self {
            Endpoint::Own(server) => server.protocol,
            Endpoint::Shared(namespace) => namespace.protocol,
        }
    }

    fn address(&self) -> &str {
        match self {
            Endpoint::Own(server) => &server.address,
            Endpoint::Shared(namespace) => &namespace.address,
        }
    }
}

/// Parts that only a distributed worker has.
struct GroupRuntime {
    stop: watch::Sender<bool>,
    member: JoinHandle<()>,
    logs: OpenLogs,
}

/// The components common to standalone and distributed workers.
struct Base {
    config: WorkerConfig,
    plugins: Plugins,
    providers: ConfigProviders,
    protocol: &'static str,
    address: String,
}

impl Base {
    fn context(self, offsets: OffsetStore, statuses: Arc<StatusStore>) -> Arc<Context> {
        Arc::new(Context {
            config: self.config,
            plugins: self.plugins,
            providers: self.providers,
            offsets: Arc::new(offsets),
            statuses,
            protocol: self.protocol,
            worker_id: self.address,
            generation: AtomicI32::new(0),
            task_panics: 0.into(),
            fencing: OnceLock::new(),
        })
    }
}

impl Worker {
    /// Starts a worker with the given properties. Must be called inside a tokio runtime.
    ///
    /// The worker's futures are boxed so that their code is generated in this crate, with this
    /// crate's optimization level.
    ///
    /// # Errors
    /// Fails if the properties are invalid, the address is in use, or the cluster is unreachable.
    pub fn start<'a>(
        mode: Mode,
        properties: &'a Properties,
        plugins: Plugins,
        levels: Box<dyn LogLevels>,
    ) -> BoxFuture<'a, Result<Worker, ConnectError>> {
        Box::pin(Self::start_inner(mode, properties, plugins, levels, None))
    }

    /// Starts a distributed worker without a REST interface. Other workers reach it through `namespace`.
    ///
    /// # Errors
    /// Fails if the properties are invalid or the cluster is unreachable.
    pub fn start_in<'a>(
        namespace: Namespace,
        properties: &'a Properties,
        plugins: Plugins,
        levels: Box<dyn LogLevels>,
    ) -> BoxFuture<'a, Result<Worker, ConnectError>> {
        Box::pin(Self::start_inner(Mode::Distributed, properties, plugins, levels, Some(namespace)))
    }

    async fn start_inner(
        mode: Mode,
        properties: &Properties,
        plugins: Plugins,
        levels: Box<dyn LogLevels>,
        namespace: Option<Namespace>,
    ) -> Result<Worker, ConnectError> {
        let providers = ConfigProviders::new(properties).map_err(ConnectError::config)?;
        let properties = providers.resolve(properties).map_err(ConnectError::config)?;
        let (mut config, warnings) = WorkerConfig::read(mode, &properties)?;
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        let plugin_path = config.properties.get(PLUGIN_PATH).map(String::as_str);
        let plugins = programs::add(plugins, plugin_path.unwrap_or_default()).await;
        // The health endpoint is available from this point on.
        let (ready, api) = watch::channel(None);
        let handler = handler_when_ready(api);
        let endpoint = match namespace {
            None => {
                let client = client_settings::admin(&config, None)?;
                let audit = ottla_audit_client::auditor(ottla_audit::Service::Connect, client);
                config.rest.http.audit = audit.clone();
                config.rest.admin_http.audit = audit;
                Endpoint::Own(RestServer::start(&config.rest, handler).await?)
            }
            Some(namespace) => {
                namespace.serve(handler);
                config.rest.client = namespace.client.clone();
                Endpoint::Shared(namespace)
            }
        };
        let admin = admin(&config).await?;
        let loggers = Arc::new(Loggers::new(levels));
        let protocol = endpoint.protocol();
        let address = endpoint.address().to_owned();
        let base = Base { config, plugins, providers, protocol, address };
        let (herder, membership, group) = match base.config.cluster.clone() {
            None => (start_standalone(base, admin)?, None, None),
            Some(cluster) => {
                let (herder, membership, group) =
                    start_distributed(base, admin, &cluster, &loggers).await?;
                (herder, Some(membership), Some(group))
            }
        };
        let api = Api { herder: Arc::clone(&herder), loggers, membership };
        ready.send_replace(Some(Arc::new(api)));
        tracing::info!(address = endpoint.address(), protocol, "Kafka Connect worker started");
        Ok(Worker { herder, endpoint, group })
    }

    /// Returns the `host:port` of the REST API.
    pub fn address(&self) -> &str {
        self.endpoint.address()
    }

    /// Creates or reconfigures the connector that a file defines.
    ///
    /// # Errors
    /// Fails if the configuration is invalid.
    pub fn create(&self, connector: ConnectorFile) -> BoxFuture<'_, Result<(), ConnectError>> {
        Box::pin(async move {
            // When a group's workers start together, they fence each other's writes to the config
            // topic.
            let mut attempts_left = if self.group.is_some() { WRITE_ATTEMPTS } else { 1 };
            loop {
                attempts_left -= 1;
                let config = connector.config.clone();
                match self.herder.put_file(&connector.name, config, connector.target).await {
                    Ok(_) => return Ok(()),
                    Err(error) if error.status >= 500 && attempts_left > 0 => {
                        sleep(WRITE_RETRY_BACKOFF).await;
                    }
                    Err(error) => return Err(ConnectError::config(error.message)),
                }
            }
        })
    }

    /// Stops the tasks, commits their offsets and shuts the worker down.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        Box::pin(self.shut_down())
    }

    async fn shut_down(self) {
        if let Endpoint::Own(server) = self.endpoint {
            server.stop().await;
        }
        match self.group {
            None => self.herder.stop().await,
            Some(group) => {
                group.stop.send_replace(true);
                if let Err(error) = group.member.await {
                    tracing::error!(%error, "cannot leave the group cleanly");
                }
                group.logs.close().await;
            }
        }
        if let Err(error) = tokio::task::spawn_blocking(programs::wait_for_exits).await {
            tracing::error!(%error, "panic while stopping the connector programs");
        }
        tracing::info!("Kafka Connect worker stopped");
    }
}

/// Builds the request handler. Until the worker has started, it serves only health checks.
fn handler_when_ready(api: watch::Receiver<Option<Arc<Api>>>) -> Handler {
    let handler = move |request: Request| -> BoxFuture<'static, RestResponse> {
        let mut api = api.clone();
        Box::pin(async move {
            if request.path == ["health"] {
                // A timeout or failed startup is reported below.
                let _ = timeout(HEALTH_TIMEOUT, api.wait_for(Option::is_some)).await;
            }
            let ready = api.borrow().clone();
            match ready {
                Some(api) => api.handle(&request).await,
                None if request.path == ["health"] => RestResponse::starting(),
                None => RestError::not_found("HTTP 404 Not Found").into(),
            }
        })
    };
    Arc::new(handler)
}

async fn admin(config: &WorkerConfig) -> Result<Admin, ConnectError> {
    let settings = client_settings::admin(config, None)?;
    let cluster =
        Cluster::new(settings).map_err(|error| ConnectError::config(error.to_string()))?;
    let admin = Admin::new(cluster);
    match admin.describe_cluster(DescribeClusterOptions::default()).await {
        Ok(_) => Ok(admin),
        Err(error) => {
            let servers =
                config.properties.get(BOOTSTRAP_SERVERS).map(String::as_str).unwrap_or_default();
            Err(ConnectError::connect(format!(
                "cannot reach the Kafka cluster at {servers}: {error}"
            )))
        }
    }
}

fn start_standalone(base: Base, admin: Admin) -> Result<Arc<Herder>, ConnectError> {
    let file = base.config.offset_file.clone().unwrap_or_default();
    let context = base.context(OffsetStore::from_file(file)?, Arc::default());
    Ok(Arc::new(Herder::new(context, admin, Arc::default(), None)))
}

/// Reads the group's topics and joins the group.
async fn start_distributed(
    base: Base,
    admin: Admin,
    cluster: &ClusterConfig,
    loggers: &Arc<Loggers>,
) -> Result<(Arc<Herder>, Arc<Membership>, GroupRuntime), ConnectError> {
    let logs = Logs::open(&base.config, cluster).await?;
    let writer = ConfigWriter::new(&base.config, cluster, Arc::clone(&logs.config_log))?;
    let writer = Arc::new(writer);
    let context = base.context(logs.offsets(), Arc::clone(&logs.statuses));
    let configs = Arc::clone(&logs.configs);
    let log = Box::new(Arc::clone(&writer));
    let herder =
        Arc::new(Herder::new(Arc::clone(&context), admin, Arc::clone(&configs), Some(log)));
    let membership = Arc::new(Membership::default());
    let leader = Leader::new(&herder, Arc::clone(&membership));
    // This cannot fail, because the context was just created.
    let _ = context.fencing.set(Box::new(leader.clone()));
    let (stop, stopping) = watch::channel(false);
    let parts = group::WorkerComponents {
        herder: Arc::clone(&herder),
        loggers: Arc::clone(loggers),
        configs,
        config_log: Arc::clone(&logs.config_log),
        config_writer: writer,
        membership: Arc::clone(&membership),
        leader,
        session_key_lifetime: cluster.session_key_lifetime,
        changes: logs.changes,
    };
    let member = group::join(parts, cluster, stopping)?;
    membership.leader_url().await;
    Ok((herder, membership, GroupRuntime { stop, member, logs: logs.open }))
}
