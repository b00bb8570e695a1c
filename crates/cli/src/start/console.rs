//! Runs the web console, either standalone as `ottla console` or embedded in a node.

use std::process::ExitCode;

use anyhow::{Context as _, Result};
use ottla_cluster_view::services::{Service, ServiceKind};
use ottla_http_server::tls_settings;
use ottla_metadata::config::broker::{
    OTTLA_CONSOLE_LISTENER, OTTLA_CONSOLE_OPENID_URL, SSL_ENDPOINT_IDENTIFICATION_ALGORITHM,
};
use ottla_tls::ClientTls;
use ottla_tool_options::options::{EarlyExit, Parser, finish};
use ottla_tool_options::{connect, profile};
use ottla_web_console::{ConsoleConfig, ConsoleServer};

use super::embedded::HostNode;
use super::http_service::{self, Values};
use super::output::Output;
use super::signals::Signals;
use super::{local_client, log_levels};

/// The console's default address.
pub(super) const DEFAULT_ADDRESS: &str = "localhost:9021";

const ABOUT: &str = "Serves the web console for any Kafka cluster, at http://localhost:9021/ by default.\n\n\
     --listener takes host:port or https://host:port.\n\
     Settings in --command-config prefixed with ottla.console. configure the console.\n";

/// The subcommand's options and the console settings that they map to.
const OPTIONS: [(&str, &str, &str); 5] = [
    ("listener", OTTLA_CONSOLE_LISTENER.name(), "Address of the console."),
    ("url", "ottla.console.url", "External URL of the console behind a proxy."),
    ("registry", "ottla.console.registry.url", "Address of the schema registry."),
    ("connect", "ottla.console.connect.url", "Address of the Kafka Connect workers."),
    ("sql", "ottla.console.sql.url", "Address of the SQL server, or of ksqlDB."),
];

/// The console settings that a profile's addresses supply.
const PROFILE_URLS: [(&str, &str); 3] = [
    ("ottla.console.registry.url", profile::REGISTRY_URL),
    ("ottla.console.connect.url", profile::CONNECT_URL),
    ("ottla.console.sql.url", profile::SQL_URL),
];

/// The node's console settings other than those in [`OPTIONS`].
const OTHER_KEYS: [&str; 10] = [
    CLUSTER_NAME,
    READ_ONLY,
    "ottla.console.avro.legacy.bytes.topics",
    "ottla.console.export.enable",
    "ottla.console.masks",
    "ottla.console.openid.client.id",
    "ottla.console.openid.client.secret",
    "ottla.console.openid.scope",
    "ottla.console.trusted.proxies",
    OTTLA_CONSOLE_OPENID_URL.name(),
];
const CLUSTER_NAME: &str = "ottla.console.cluster.name";
const READ_ONLY: &str = "ottla.console.read.only";

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    match settings(arguments) {
        Ok(values) => http_service::with_output(|output| serve(values, output)),
        Err(stop) => finish(Err(stop)),
    }
}

fn settings(arguments: &[String]) -> Result<Values, EarlyExit> {
    let mut parser = Parser::new();
    parser.value("bootstrap-server", "The brokers to connect to.").described_as("host:port");
    let about_file = "File with client and console settings.";
    parser.value("command-config", about_file).described_as("file");
    for (name, _, about) in OPTIONS {
        parser.value(name, about).described_as("address");
    }
    let about_name = "Name of the cluster in the console's header. Defaults to the cluster ID.";
    parser.value("cluster-name", about_name).described_as("name");
    parser.flag("read-only", "Reject all changes, and hide their controls.");
    let options = parser.parse(arguments)?;
    options.help_or_version(ABOUT)?;
    let mut values = connect::command_config(options.value("command-config")?)?;
    connect::set_bootstrap_servers(&mut values, options.value("bootstrap-server")?, None);
    for (key, setting) in PROFILE_URLS {
        if let Some(url) = profile::setting(setting) {
            values.entry(key.to_owned()).or_insert_with(|| url.to_owned());
        }
    }
    for (name, key, _) in OPTIONS {
        values.extend(options.value(name)?.map(|value| (key.to_owned(), value.to_owned())));
    }
    values.extend(options.value("cluster-name")?.map(|name| (CLUSTER_NAME.into(), name.into())));
    if options.has("read-only") {
        values.insert(READ_ONLY.to_owned(), "true".to_owned());
    }
    values
        .entry(OTTLA_CONSOLE_LISTENER.name().to_owned())
        .or_insert_with(|| DEFAULT_ADDRESS.to_owned());
    Ok(values)
}

fn serve(mut values: Values, output: &Output) -> Result<()> {
    let _levels = log_levels::init(output);
    ottla_world::real::raise_open_files_limit();
    ottla_config_providers::look_up(&mut values).map_err(anyhow::Error::msg)?;
    values.retain(|key, _| !key.starts_with("config.providers"));
    let config = read(&values)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut signals = Signals::listen()?;
        let console = ConsoleServer::start(config).await?;
        output.print(&format!(
            "Ottla {} serves the console on {}\n  stop with    Ctrl-C\n",
            env!("CARGO_PKG_VERSION"),
            console.url(),
        ));
        let signal = signals.wait_for_stop().await;
        tracing::info!(signal, "stopping");
        console.stop().await;
        Ok(())
    })
}

/// Starts the embedded console if it is enabled, passing it the addresses of the node's other
/// services. The node is usable without the console, so a failure only causes a warning.
pub(super) async fn start_embedded(
    node: HostNode<'_>,
    servers: [(ServiceKind, Option<Vec<String>>); 2],
) -> Option<ConsoleServer> {
    node.config.text(OTTLA_CONSOLE_LISTENER).filter(|listener| !listener.is_empty())?;
    let started = async {
        let mut config = read(&node_settings(node)?)?;
        config.audit = node.auditor(ottla_audit::Service::Console);
        for (kind, urls) in servers {
            if let Some(url) = urls.unwrap_or_default().first() {
                config.add_service(embedded_service(node, kind, url)?);
            }
        }
        if !config.requires_login() {
            local_client::warn_if_unauthenticated(
                node,
                "console",
                OTTLA_CONSOLE_LISTENER.name(),
                config.listener(),
            );
        }
        anyhow::Ok(ConsoleServer::start(config).await?)
    };
    let started = started.await.context("the node runs without its console");
    started.inspect_err(super::embedded::warn).ok()
}

fn node_settings(node: HostNode<'_>) -> Result<Values> {
    let has_provider =
        node.config.text(OTTLA_CONSOLE_OPENID_URL).is_some_and(|url| !url.trim().is_empty());
    let mut values = local_client::for_users(node.config, node.listening, has_provider)
        .context(local_client::NO_USERS)?;
    for key in OPTIONS.map(|(_, key, _)| key).into_iter().chain(OTHER_KEYS) {
        values
            .extend(node.config.text_by_name(key).map(|value| (key.to_owned(), value.to_owned())));
    }
    let mut tls = local_client::tls(node.config, "console");
    // Browsers do not have Kafka client certificates, so only the console's own setting can require
    // a certificate.
    if !node.config.values().contains_key("listener.name.console.ssl.client.auth") {
        tls.remove("ssl.client.auth");
    }
    values.extend(
        tls.into_iter().map(|(key, value)| (format!("listener.name.console.{key}"), value)),
    );
    Ok(values)
}

/// Describes a service that runs in this process.
fn embedded_service(node: HostNode<'_>, kind: ServiceKind, url: &str) -> Result<Service> {
    let mut trusted: Values = local_client::common_tls(node.config, kind.name()).collect();
    // Skip host name verification, because the certificate need not list this local address.
    trusted.insert(SSL_ENDPOINT_IDENTIFICATION_ALGORITHM.name().to_owned(), String::new());
    let tls = url.starts_with("https://").then(|| ClientTls::load(&tls_settings(trusted)));
    Service::new(kind, url, tls.transpose()?).map_err(anyhow::Error::msg)
}

pub(super) fn read(values: &Values) -> Result<ConsoleConfig> {
    let (mut config, warnings) = ConsoleConfig::from_properties(values)?;
    config.filter_budget = ottla_sql_server::query_budget();
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    Ok(config)
}
