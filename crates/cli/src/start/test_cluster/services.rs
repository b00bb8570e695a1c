//! The schema registry, the SQL server and the console of a test cluster.

use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;

use anyhow::{Context as _, Result, bail};
use futures_core::future::BoxFuture;
use ottla_cluster_view::services::{Service, ServiceKind};
use ottla_metadata::config::broker::OTTLA_CONSOLE_LISTENER;
use ottla_registry_server::RegistryServer;
use ottla_sql_server::keys::{POSTGRES_LISTENER, RUN_AS};
use ottla_test_cluster::{ReservedPort, Services};
use ottla_web_console::ConsoleServer;

use crate::start::console;
use crate::start::http_service::{HttpService, Values};
use crate::start::services::ServicesRuntime;
use crate::start::sql::Sql;

/// A value of `--with`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ServiceName {
    Registry,
    Sql,
    /// The SQL server's listener for PostgreSQL clients, which `sql` includes.
    Postgres,
    Console,
}

impl FromStr for ServiceName {
    type Err = anyhow::Error;

    fn from_str(name: &str) -> Result<Self> {
        match name.trim() {
            "registry" => Ok(Self::Registry),
            "sql" => Ok(Self::Sql),
            "console" => Ok(Self::Console),
            _ => {
                bail!("unknown service {name:?}\n  hint: --with accepts registry, sql and console")
            }
        }
    }
}

impl ServiceName {
    /// Returns the service's key in the JSON line.
    fn key(self) -> &'static str {
        match self {
            Self::Registry => "schema_registry",
            Self::Sql => "sql",
            Self::Postgres => "postgres",
            Self::Console => "console",
        }
    }
}

/// The requested services, which keep their ports across a reset.
pub(super) struct TestServices {
    ports: BTreeMap<ServiceName, ReservedPort>,
    running: Option<Running>,
}

struct Running {
    servers: Servers,
    /// Has no tasks from before the last reset, so no client of the old cluster survives.
    runtime: ServicesRuntime,
}

#[derive(Default)]
struct Servers {
    registry: Option<RegistryServer>,
    sql: Option<Sql>,
    console: Option<ConsoleServer>,
}

impl TestServices {
    /// Reserves a free port for each service, other than the `requested` ports of the nodes.
    pub(super) fn reserve(names: &[ServiceName], requested: &[u16]) -> Result<Self> {
        let mut ports = BTreeMap::new();
        let postgres = names.contains(&ServiceName::Sql).then_some(&ServiceName::Postgres);
        for name in names.iter().chain(postgres) {
            let mut candidates = std::iter::repeat_with(|| ReservedPort::new(0));
            let is_requested = |port: &ReservedPort| requested.contains(&port.address().port());
            let port = candidates.find(|port| !port.as_ref().is_ok_and(is_requested));
            let port = port.expect("the iterator is endless").context("cannot reserve a port")?;
            ports.insert(*name, port);
        }
        Ok(Self { ports, running: None })
    }

    /// Returns each service's key in the JSON line, and its URL.
    pub(super) fn urls(&self) -> Vec<(&'static str, String)> {
        self.ports.keys().filter_map(|name| Some((name.key(), self.url(*name)?))).collect()
    }

    pub(super) fn url(&self, name: ServiceName) -> Option<String> {
        let address = self.ports.get(&name)?.address();
        Some(match name {
            ServiceName::Postgres => format!("postgresql://ottla@{address}/ottla"),
            _ => format!("http://{address}"),
        })
    }

    async fn start_servers(&self, bootstrap_servers: &str, directory: &Path) -> Result<Servers> {
        let mut servers = Servers::default();
        let registry_url = self.url(ServiceName::Registry);
        let sql_url = self.url(ServiceName::Sql);
        if let Some(url) = &registry_url {
            let values =
                values([("listeners", url), ("kafkastore.bootstrap.servers", bootstrap_servers)]);
            servers.registry = Some(start_and_load(&values).await?);
        }
        if let Some(url) = &sql_url {
            let mut values = values([
                ("listeners", url),
                ("bootstrap.servers", bootstrap_servers),
                (POSTGRES_LISTENER, &self.ports[&ServiceName::Postgres].address().to_string()),
                // The server and its callers are both anonymous, which is a super user here.
                (RUN_AS, "server"),
                ("ksql.streams.state.dir", &directory.display().to_string()),
            ]);
            let registry = registry_url.clone();
            values.extend(registry.map(|url| ("ksql.schema.registry.url".to_owned(), url)));
            servers.sql = Some(start_and_load(&values).await?);
        }
        if let Some(port) = self.ports.get(&ServiceName::Console) {
            let mut config = console::read(&values([
                (OTTLA_CONSOLE_LISTENER.name(), &port.address().to_string()),
                ("bootstrap.servers", bootstrap_servers),
                // The default is a worker on a fixed port, which does not belong to this cluster.
                ("ottla.console.connect.url", ""),
            ]))?;
            for (kind, url) in [(ServiceKind::Registry, registry_url), (ServiceKind::Sql, sql_url)]
            {
                if let Some(url) = url {
                    config.add_service(Service::new(kind, &url, None).map_err(anyhow::Error::msg)?);
                }
            }
            servers.console = Some(ConsoleServer::start(config).await?);
        }
        Ok(servers)
    }
}

impl Services for TestServices {
    fn start<'a>(
        &'a mut self,
        bootstrap_servers: &'a str,
        directory: &'a Path,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            if self.ports.is_empty() {
                return Ok(());
            }
            self.ports.values_mut().for_each(ReservedPort::before_start);
            let runtime = ServicesRuntime::start().map_err(|error| error.to_string())?;
            let servers = runtime.enter(self.start_servers(bootstrap_servers, directory)).await;
            let servers = servers.map_err(|error| format!("{error:#}"))?;
            self.running = Some(Running { servers, runtime });
            Ok(())
        })
    }

    fn needs_brokers_to_stop(&self) -> bool {
        // A query flushes its output and commits its offsets.
        self.running.as_ref().is_some_and(|running| running.servers.sql.is_some())
    }

    fn stop(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(Running { servers, runtime }) = self.running.take() else { return };
            let stopping = async {
                if let Some(console) = servers.console {
                    console.stop().await;
                }
                if let Some(sql) = servers.sql {
                    sql.stop().await;
                }
                if let Some(registry) = servers.registry {
                    registry.stop().await;
                }
            };
            runtime.enter(stopping).await;
            self.ports.values_mut().for_each(ReservedPort::after_stop);
        })
    }
}

async fn start_and_load<P: HttpService>(values: &Values) -> Result<P> {
    let started = async {
        let mut config = P::read(values)?;
        P::http_mut(&mut config).audit = P::auditor(&config);
        let server = P::start(config).await?;
        server.load().await?;
        anyhow::Ok(server)
    };
    started.await.with_context(|| format!("the cluster cannot start {}", P::TITLE))
}

fn values<const N: usize>(pairs: [(&str, &str); N]) -> Values {
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}
