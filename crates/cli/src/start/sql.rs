//! Runs the SQL server, either standalone as `ottla sql-server [ksql-server.properties]` or
//! embedded in a node.

use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Result, bail};
use ottla_audit::{Auditor, Service};
use ottla_http_server::{Address, HttpConfig, is_loopback};
use ottla_metadata::config::broker::{
    LOG_DIR, LOG_DIRS, OTTLA_SQL_LISTENER, OTTLA_SQL_POSTGRES_LISTENER,
};
use ottla_node::{KnownTopics, Node};
use ottla_registry_server::RegistryServer;
use ottla_sql_postgres::PostgresServer;
use ottla_sql_server::keys::RUN_AS;
use ottla_sql_server::{NodeAuthorizer, SqlConfig, SqlServer, StartError};
use ottla_tool_options::options::{EarlyExit, finish};

use super::embedded::{self, HostNode};
use super::http_service::{self, ClientService, HttpService, Values};
use super::{local_client, registry};

/// The directory for query state, next to the node's partition directories.
const STATE_DIRECTORY: &str = "sql-state";

const USAGE: &str = "Runs a SQL server for streams and tables that are stored in Kafka topics.

Usage: ottla sql-server [ksql-server.properties] [--queries-file FILE]

  ksql-server.properties  A ksqlDB server configuration.
                          Default: localhost:8088, with the broker at localhost:9092.
  --queries-file FILE     Runs the statements in this file and rejects requests that make changes.

A node started without a configuration file already includes a SQL server. `ottla sql` opens a prompt.";

/// The command-line options, for completion.
pub(crate) const OPTIONS: [&str; 2] = ["--queries-file", "--help"];

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    let mut file = None;
    let mut queries = None;
    let mut rest = arguments.iter();
    let usage_error = |problem: &str| finish(Err(EarlyExit::with_usage(USAGE, problem)));
    while let Some(argument) = rest.next() {
        match argument.as_str() {
            "-h" | "--help" => return finish(Err(EarlyExit::with_output(format!("{USAGE}\n")))),
            "--queries-file" => match rest.next() {
                Some(path) => queries = Some(path.clone()),
                None => return usage_error("--queries-file needs a file"),
            },
            option if option.starts_with("--queries-file=") => {
                queries = option.split_once('=').map(|(_, path)| path.to_owned());
            }
            option if option.starts_with('-') => {
                return usage_error(&format!("unknown option {option}"));
            }
            path if file.is_none() => file = Some(path.to_owned()),
            _ => return usage_error("only one configuration file is allowed"),
        }
    }
    let others = queries.map(|queries| ("ksql.queries.file".to_owned(), queries));
    http_service::run::<Sql>(file.as_deref(), others.into_iter().collect())
}

/// The SQL server and its listener for PostgreSQL clients.
pub(super) struct Sql {
    server: SqlServer,
    /// An error fails a standalone server, but a node continues without the listener.
    postgres: Result<Option<PostgresServer>, StartError>,
}

impl Sql {
    /// Returns the address for PostgreSQL clients.
    pub(super) fn postgres_address(&self) -> Option<SocketAddr> {
        self.postgres.as_ref().ok()?.as_ref().map(PostgresServer::address)
    }
}

impl ClientService for Sql {
    const NAME: &'static str = "sql";
    const TITLE: &'static str = "SQL";
    const CLIENT_PREFIX: &'static str = "";
    const OPTIONS: &'static [&'static str] = &["KSQL_OPTS", "KAFKA_OPTS"];
}

impl HttpService for Sql {
    type Config = SqlConfig;

    const SERVES: &'static str = "SQL";
    const CONTENT: &'static str = "statements";
    const AUDITED_AS: Service = Service::Sql;

    fn read(values: &Values) -> Result<SqlConfig> {
        let (config, warnings) = SqlConfig::from_properties(values)?;
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        ottla_sql_server::set_server_zone(ottla_tools::local_zone_name());
        Ok(config)
    }

    fn http(config: &SqlConfig) -> &HttpConfig {
        &config.http
    }

    fn http_mut(config: &mut SqlConfig) -> &mut HttpConfig {
        &mut config.http
    }

    fn auditor(config: &SqlConfig) -> Auditor {
        ottla_audit_client::auditor(Self::AUDITED_AS, config.client.clone())
    }

    fn listeners(config: &SqlConfig) -> Vec<String> {
        // PostgreSQL clients need a certificate if HTTPS clients do.
        let scheme = if config.http.https.is_some() { "https://" } else { "" };
        let postgres = config.postgres_listener().map(|address| format!("{scheme}{address}"));
        config.listeners.iter().cloned().chain(postgres).collect()
    }

    async fn start(config: SqlConfig) -> Result<Self> {
        check_credentials_are_not_lent(&config)?;
        let server = SqlServer::start(config).await?;
        let postgres = PostgresServer::start(server.service()).await;
        Ok(Self { server, postgres })
    }

    async fn load(&self) -> Result<()> {
        self.postgres.as_ref().map_err(StartError::clone)?;
        Ok(self.server.load().await?)
    }

    fn urls(&self) -> Vec<String> {
        self.server.urls()
    }

    fn first_command(&self) -> String {
        let urls = self.server.urls();
        let psql = self.postgres_address().map(|address| {
            format!("  or           psql -h {} -p {}\n", address.ip(), address.port())
        });
        let url = urls.first().map_or("", String::as_str);
        format!("  try          ottla sql {url}\n{}", psql.unwrap_or_default())
    }

    async fn stop(self) {
        if let Ok(Some(postgres)) = self.postgres {
            postgres.stop().await;
        }
        self.server.stop().await;
    }
}

/// Rejects a server that would let remote callers without a login use its Kafka credentials, unless
/// its operator has chosen that.
fn check_credentials_are_not_lent(config: &SqlConfig) -> Result<()> {
    if config.runs_as_server() || !local_client::has_credentials(&config.settings, "") {
        return Ok(());
    }
    for address in Sql::listeners(config).iter().filter_map(|listener| Address::parse(listener)) {
        if !is_loopback(&address.authority)
            && !config.http.requires_authentication(address.is_secure)
        {
            bail!(
                "callers of SQL at {address} need no login, but would access Kafka with the server's \
                 credentials\n  hint: set authentication.method=BASIC, listen on localhost, or set \
                 {RUN_AS}=server to give every caller the server's rights"
            );
        }
    }
    Ok(())
}

/// Returns the authorizer of a node's broker, or `None` if the node is only a controller.
fn node_authorizer(node: &Node) -> Option<NodeAuthorizer> {
    let broker = node.broker()?;
    let weak = Arc::downgrade(broker);
    // Once the broker has stopped, the default authorizer denies everything.
    let current = move || weak.upgrade().and_then(|broker| broker.authorizer()).unwrap_or_default();
    Some(NodeAuthorizer {
        cluster_id: node.cluster_id.clone(),
        current: broker.authorizer().is_some().then(|| Arc::new(current) as _),
    })
}

/// Starts the embedded SQL server if it is enabled. `uses_defaults` is true for a node without a
/// configuration file, which also keeps a processing log of skipped records.
pub(super) async fn start_embedded(
    running: &Node,
    node: HostNode<'_>,
    registry: Option<&RegistryServer>,
    uses_defaults: bool,
) -> Option<Sql> {
    let mut values = registry::for_clients(node, registry, "ksql.schema.registry.");
    let directories = node.config.text(LOG_DIRS).or_else(|| node.config.text(LOG_DIR));
    if let Some(first) = directories.and_then(|directories| directories.split(',').next()) {
        let directory = std::path::Path::new(first.trim()).join(STATE_DIRECTORY);
        values.insert("ksql.streams.state.dir".to_owned(), directory.display().to_string());
    }
    if uses_defaults {
        for kind in ["topic", "stream"] {
            let key = format!("ksql.logging.processing.{kind}.auto.create");
            values.insert(key, "true".to_owned());
        }
    }
    if let Some(address) = node.config.text(OTTLA_SQL_POSTGRES_LISTENER) {
        values.insert(OTTLA_SQL_POSTGRES_LISTENER.name().to_owned(), address.to_owned());
    }
    let adjust = |config: &mut SqlConfig| config.node_authorizer = node_authorizer(running);
    let sql: Sql = embedded::start_with(node, values, adjust).await?;
    if let Err(error) = &sql.postgres {
        let error = anyhow::Error::from(error.clone());
        embedded::warn(&error.context("the node runs without the listener for PostgreSQL clients"));
    }
    Some(sql)
}

/// Resumes existing queries when the node starts, without waiting for a request. Without SQL,
/// stopped queries would go unnoticed, so a warning is logged unless the listener is explicitly set
/// to an empty value.
pub(super) fn start_queries(sql: Option<&Sql>, node: HostNode<'_>, topics: KnownTopics) {
    if let Some(Sql { server, .. }) = sql {
        let topic = server.command_topic();
        server.start_queries(async move { topics.wait_for(&topic).await });
        return;
    }
    let Some(topic) = topics.find("_confluent-ksql-", "_command_topic") else { return };
    let config = node.config;
    let (reason, remedy) = if config.text(OTTLA_SQL_LISTENER).is_some_and(|text| !text.is_empty()) {
        ("could not start", "fix the cause in the earlier warning".to_owned())
    } else if config.is_configured(OTTLA_SQL_LISTENER) {
        return;
    } else if local_client::is_secured(config, node.listening) {
        ("is off", "give SQL a listener and credentials as in docs/security.md".to_owned())
    } else {
        ("is off", format!("set {OTTLA_SQL_LISTENER}=localhost:8088"))
    };
    tracing::warn!(
        topic,
        "this cluster has SQL statements, and SQL {reason} on this node, so it runs none of their \
         queries; hint: {remedy}, or set {OTTLA_SQL_LISTENER} to an empty value if another server \
         runs them"
    );
}
