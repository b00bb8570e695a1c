//! Runs the schema registry, either standalone as `ottla registry [schema-registry.properties]` or
//! embedded in a node.

use std::process::ExitCode;

use anyhow::Result;
use ottla_audit::{Auditor, Service};
use ottla_http_server::HttpConfig;
use ottla_metadata::config::broker::SSL_ENDPOINT_IDENTIFICATION_ALGORITHM;
use ottla_registry_server::{RegistryConfig, RegistryServer};
use ottla_tool_options::options::{EarlyExit, finish};

use super::embedded::HostNode;
use super::http_service::{self, ClientService, HttpService, Values};
use super::local_client;

const USAGE: &str = "Runs a schema registry that stores its schemas in a Kafka topic.

Usage: ottla registry [schema-registry.properties]

  schema-registry.properties  A Confluent Schema Registry configuration.
                              Default: localhost:8081, with the broker at localhost:9092.

A node started without a configuration file already includes a registry.";

/// The command-line options, for completion.
pub(crate) const OPTIONS: [&str; 1] = ["--help"];

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    let file = match arguments {
        [] => None,
        [word] if matches!(word.as_str(), "-h" | "--help") => {
            return finish(Err(EarlyExit::with_output(format!("{USAGE}\n"))));
        }
        [file] if !file.starts_with('-') => Some(file.as_str()),
        _ => {
            return finish(Err(EarlyExit::with_usage(
                USAGE,
                "expected at most one configuration file",
            )));
        }
    };
    http_service::run::<RegistryServer>(file, Values::new())
}

/// Returns the client settings for the embedded registry, prefixed with `prefix`. The result is
/// empty if the node has no registry.
pub(super) fn for_clients(
    node: HostNode<'_>,
    registry: Option<&RegistryServer>,
    prefix: &str,
) -> Values {
    let mut values = Values::new();
    if let Some(url) = registry.and_then(|registry| registry.urls().into_iter().next()) {
        if url.starts_with("https://") {
            values.extend(local_client::common_tls(node.config, "registry"));
            // Skip host name verification, because the certificate need not list this local
            // address.
            values.insert(SSL_ENDPOINT_IDENTIFICATION_ALGORITHM.name().to_owned(), String::new());
        }
        values.insert("url".to_owned(), url);
    }
    values.into_iter().map(|(key, value)| (format!("{prefix}{key}"), value)).collect()
}

impl ClientService for RegistryServer {
    const NAME: &'static str = "registry";
    const TITLE: &'static str = "its schema registry";
    const CLIENT_PREFIX: &'static str = "kafkastore.";
    const OPTIONS: &'static [&'static str] = &["SCHEMA_REGISTRY_OPTS", "KAFKA_OPTS"];
}

impl HttpService for RegistryServer {
    type Config = RegistryConfig;

    const SERVES: &'static str = "schemas";
    const CONTENT: &'static str = "schemas";
    const AUDITED_AS: Service = Service::Registry;

    fn read(values: &Values) -> Result<RegistryConfig> {
        let (config, warnings) = RegistryConfig::from_properties(values)?;
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        Ok(config)
    }

    fn http(config: &RegistryConfig) -> &HttpConfig {
        &config.http
    }

    fn http_mut(config: &mut RegistryConfig) -> &mut HttpConfig {
        &mut config.http
    }

    fn auditor(config: &RegistryConfig) -> Auditor {
        ottla_audit_client::auditor(Self::AUDITED_AS, config.client.clone())
    }

    fn listeners(config: &RegistryConfig) -> Vec<String> {
        config.listeners.clone()
    }

    async fn start(config: RegistryConfig) -> Result<Self> {
        Ok(RegistryServer::start(config).await?)
    }

    async fn load(&self) -> Result<()> {
        Ok(RegistryServer::load(self).await?)
    }

    fn urls(&self) -> Vec<String> {
        RegistryServer::urls(self)
    }

    fn first_command(&self) -> String {
        String::new()
    }

    async fn stop(self) {
        RegistryServer::stop(self).await;
    }
}
