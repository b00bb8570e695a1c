//! The services that are embedded in a node's process and connect to it as clients: the schema
//! registry, SQL, the console and Iceberg tables.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::time::Duration;

use ottla_cluster_view::services::ServiceKind;
use ottla_metadata::config::{BrokerSetting, ServerConfig, broker};
use ottla_node::Node;
use ottla_registry_server::RegistryServer;
use ottla_supervision::panics::Scope;
use ottla_web_console::ConsoleServer;
use tokio::runtime::{Builder, Runtime};

use super::embedded::{self, HostNode};
use super::http_service::HttpService as _;
use super::sql::Sql;
use super::tables::Tables;
use super::{console, schema_validation, sql};

/// The settings that enable a service.
const ENABLING_SETTINGS: [BrokerSetting<String>; 5] = [
    broker::OTTLA_REGISTRY_LISTENER,
    broker::OTTLA_SQL_LISTENER,
    broker::OTTLA_CONSOLE_LISTENER,
    broker::OTTLA_ICEBERG_LISTENER,
    broker::OTTLA_ICEBERG_CONFIG,
];

/// The runtime for the embedded services, if any are enabled. It is separate from the node's
/// runtime, so that a panic in a service task, such as a SQL statement, does not terminate the
/// node.
pub(super) struct ServicesRuntime(Option<Runtime>);

impl ServicesRuntime {
    pub(super) fn new(config: &ServerConfig) -> io::Result<Self> {
        let is_set = |setting| config.text(setting).is_some_and(|text| !text.trim().is_empty());
        if !ENABLING_SETTINGS.into_iter().any(is_set) {
            return Ok(Self(None));
        }
        Self::start()
    }

    pub(super) fn start() -> io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .thread_name("services")
            .on_thread_start(|| Scope::Service.adopt_thread())
            .enable_all()
            .build()?;
        Ok(Self(Some(runtime)))
    }

    /// Polls a future on the calling thread. The tasks, sockets and timers that it creates belong to this runtime.
    pub(super) async fn enter<T>(&self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        poll_fn(|context| {
            let _entered = self.0.as_ref().map(Runtime::enter);
            future.as_mut().poll(context)
        })
        .await
    }

    pub(super) fn shut_down(mut self, timeout: Duration) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_timeout(timeout);
        }
    }
}

/// Does not wait for the tasks, so that async code can drop the runtime.
impl Drop for ServicesRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// The services embedded in a node.
#[derive(Default)]
pub(super) struct EmbeddedServices {
    registry: Option<RegistryServer>,
    sql: Option<Sql>,
    console: Option<ConsoleServer>,
    tables: Tables,
}

impl EmbeddedServices {
    /// Starts the enabled services, passing each the addresses of the services started before it.
    pub(super) async fn start(&mut self, node: &Node, config: &ServerConfig, uses_defaults: bool) {
        let audit = node.audit();
        let host = HostNode { config, listening: &node.listening, audit: audit.as_ref() };
        self.registry = embedded::start(host, BTreeMap::new()).await;
        schema_validation::connect(node, host, self.registry.as_ref());
        self.sql = sql::start_embedded(node, host, self.registry.as_ref(), uses_defaults).await;
        let servers = [
            (ServiceKind::Registry, self.registry.as_ref().map(RegistryServer::urls)),
            (ServiceKind::Sql, self.sql.as_ref().map(Sql::urls)),
        ];
        self.console = console::start_embedded(host, servers).await;
        self.tables = Tables::start_embedded(node, host, self.registry.as_ref()).await;
        sql::start_queries(self.sql.as_ref(), host, node.topics());
    }

    /// Returns whether the schema registry, SQL and the console are running.
    pub(super) fn running(&self) -> [bool; 3] {
        [self.registry.is_some(), self.sql.is_some(), self.console.is_some()]
    }

    /// Formats the services' addresses for the startup message.
    pub(super) fn addresses(&self) -> String {
        let catalog = self.tables.catalog.as_ref();
        let console = self.console.as_ref();
        let postgres = self.sql.as_ref().and_then(Sql::postgres_address);
        let annotate = |url: String, requires_authentication: bool| {
            vec![if requires_authentication { format!("{url} (login required)") } else { url }]
        };
        let services = [
            ("schemas", self.registry.as_ref().map(RegistryServer::urls)),
            ("SQL", self.sql.as_ref().map(Sql::urls)),
            ("psql", postgres.map(|address| vec![address.to_string()])),
            (
                "tables",
                catalog.map(|catalog| annotate(catalog.url(), catalog.requires_authentication())),
            ),
            ("console", console.map(|console| annotate(console.url(), console.requires_login()))),
        ];
        let describe = |(name, urls): (&str, Option<Vec<String>>)| {
            Some(format!(", {name} on {}", urls?.join(", ")))
        };
        services.into_iter().filter_map(describe).collect()
    }

    pub(super) async fn stop(self) {
        self.tables.stop().await;
        if let Some(console) = self.console {
            console.stop().await;
        }
        if let Some(sql) = self.sql {
            sql.stop().await;
        }
        if let Some(registry) = self.registry {
            registry.stop().await;
        }
    }
}
