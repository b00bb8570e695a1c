//! HTTP services embedded in a node: their settings, and the authentication they need in order to
//! start.
//!
//! An embedded service accesses the cluster on behalf of anyone who can reach it. If all of the
//! node's client listeners require authentication, the service must therefore authenticate with its
//! own credentials, and must require its callers to authenticate as well.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use ottla_audit::{Auditor, Reporter, Service};
use ottla_http_server::{Address, is_loopback};
use ottla_metadata::config::ServerConfig;
use ottla_tool_options::{files, java_options};

use super::http_service::{self, ClientService, HttpService, Values};
use super::local_client;

/// The running node in which a service is embedded.
#[derive(Clone, Copy)]
pub(super) struct HostNode<'n> {
    pub(super) config: &'n ServerConfig,
    /// The node's listeners, formatted as in the startup message.
    pub(super) listening: &'n [String],
    /// The node's audit log, if auditing is enabled.
    pub(super) audit: Option<&'n Arc<dyn Reporter>>,
}

impl HostNode<'_> {
    /// Returns the auditor for an embedded service.
    pub(super) fn auditor(&self, service: Service) -> Auditor {
        self.audit.map(|audit| Auditor::new(service, Arc::clone(audit))).unwrap_or_default()
    }
}

/// Starts a service if the node's configuration enables it, adding `others` to its settings. The
/// node is usable without the service, so a port conflict or missing credentials only cause a
/// warning.
pub(super) async fn start<P: HttpService>(node: HostNode<'_>, others: Values) -> Option<P> {
    start_with(node, others, |_| {}).await
}

/// Like [`start`], with a change to the configuration that no setting expresses.
pub(super) async fn start_with<P: HttpService>(
    node: HostNode<'_>,
    others: Values,
    adjust: impl FnOnce(&mut P::Config),
) -> Option<P> {
    let listener =
        node.config.text_by_name(&key::<P>("listener")).filter(|text| !text.is_empty())?;
    let started = async {
        let values = settings::<P>(node, listener, others)?;
        let mut config = P::read(&values)?;
        P::http_mut(&mut config).audit = node.auditor(P::AUDITED_AS);
        adjust(&mut config);
        check_authentication::<P>(node, &values, &config)?;
        P::start(config).await
    };
    let started = started.await.with_context(|| format!("the node runs without {}", P::TITLE));
    started.inspect_err(warn).ok()
}

/// Logs a failure and its hint on one line, because the log escapes line breaks.
pub(super) fn warn(error: &anyhow::Error) {
    let text = format!("{error:#}");
    tracing::warn!("{}", text.lines().map(str::trim).collect::<Vec<_>>().join("; "));
}

/// Rejects unauthenticated HTTP addresses if all of the node's client listeners require
/// authentication. Otherwise the service starts, with a warning if it gives callers more access
/// than they would have as Kafka clients.
fn check_authentication<P: HttpService>(
    node: HostNode<'_>,
    values: &Values,
    config: &P::Config,
) -> Result<()> {
    let listeners = P::listeners(config);
    let addresses = listeners.iter().filter_map(|listener| Address::parse(listener));
    let is_open = |address: &Address| !P::http(config).requires_authentication(address.is_secure);
    let open: Vec<Address> = addresses.filter(is_open).collect();
    let Some(first) = open.first() else { return Ok(()) };
    let hint = format!(
        "hint: set authentication.method=BASIC in the file named by {}, or listen only on \
         https:// with listener.name.{}.ssl.client.auth=required; docs/security.md has an \
         example",
        key::<P>("config"),
        P::NAME
    );
    if local_client::is_secured(node.config, node.listening) {
        bail!(
            "every client listener of this node requires authentication, but callers of {} at \
             {first} would not be authenticated\n  {hint}",
            P::TITLE
        );
    }
    let remote = open
        .iter()
        .find(|address| !is_loopback(&address.authority))
        .filter(|_| !local_client::is_open_to_others(node.config, node.listening));
    let (address, reason) = match remote {
        _ if local_client::has_credentials(values, P::CLIENT_PREFIX) => {
            (first, "access Kafka with its credentials")
        }
        Some(remote) => (remote, "access Kafka through a listener that accepts only local clients"),
        None => return Ok(()),
    };
    tracing::warn!("callers of {} at {address} need no login, and {reason}; {hint}", P::TITLE);
    Ok(())
}

/// Returns the name of a node setting for service `P`.
fn key<P: ClientService>(end: &str) -> String {
    format!("ottla.{}.{end}", P::NAME)
}

/// Returns the service's settings as derived from the node, overridden by the service's own file.
pub(super) fn settings<P: ClientService>(
    node: HostNode<'_>,
    listener: &str,
    others: Values,
) -> Result<Values> {
    let file = key::<P>("config");
    let mut configured = Values::new();
    if let Some(path) = node.config.text_by_name(&file).filter(|path| !path.is_empty()) {
        let read = files::properties(path)
            .map_err(anyhow::Error::from)
            .and_then(http_service::with_variables);
        configured = read.with_context(|| format!("invalid value for {file}"))?;
    }
    let listener_key = key::<P>("listener");
    if configured.remove("listeners").is_some() {
        tracing::warn!(
            "listeners has no effect in the file named by {file}; {listener_key} is used instead"
        );
    }
    java_options::add_jaas_file(&mut configured, P::OPTIONS);
    let client_settings = configured
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(P::CLIENT_PREFIX)?, value)))
        .map(|(key, value)| (key.to_owned(), value.clone()))
        .collect();
    let client = local_client::settings(node.config, node.listening, &client_settings)
        .with_context(|| {
            format!(
                "{} has no Kafka credentials that this node accepts\n  hint: set \
             {}security.protocol and the related settings in the file named by {file}; \
             docs/security.md has an example",
                P::TITLE,
                P::CLIENT_PREFIX
            )
        })?;
    let mut values = Values::from([("listeners".to_owned(), listener.to_owned())]);
    if listener.split(',').filter_map(Address::parse).any(|address| address.is_secure) {
        // Unprefixed TLS settings in the file belong to the service's Kafka clients, unless those
        // clients have their own prefix.
        let is_replaced =
            |key: &str| !P::CLIENT_PREFIX.is_empty() && has_store_of(&configured, key);
        let tls = local_client::tls(node.config, P::NAME)
            .into_iter()
            .filter(|(key, _)| !is_replaced(key));
        values.extend(tls.map(|(key, value)| (format!("listener.name.https.{key}"), value)));
    }
    values.extend(
        client.into_iter().map(|(key, value)| (format!("{}{key}", P::CLIENT_PREFIX), value)),
    );
    // Settings for the embedded registry must not be applied to a different registry URL from the
    // file.
    let urls = configured.keys().filter(|key| others.contains_key(*key));
    let replaced: Vec<&str> = urls.filter_map(|key| key.strip_suffix("url")).collect();
    let is_replaced = |key: &str| replaced.iter().any(|prefix| key.starts_with(prefix));
    values.extend(others.into_iter().filter(|(key, _)| !is_replaced(key)));
    values.extend(configured);
    Ok(values)
}

/// Returns true if the file has this TLS setting, or any setting for the same key store or trust
/// store.
fn has_store_of(configured: &Values, key: &str) -> bool {
    let store = ["ssl.key", "ssl.truststore."].into_iter().find(|store| key.starts_with(store));
    configured.keys().any(|own| own.starts_with(store.unwrap_or(key)))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use ottla_registry_server::RegistryServer;

    use super::*;
    use crate::start::sql::Sql;

    fn values(pairs: &[(&str, &str)]) -> Values {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    /// Returns the settings for a service embedded in a TLS-enabled node, given the lines in the
    /// service's file.
    fn read<P: HttpService>(lines: &str, others: &[(&str, &str)]) -> Values {
        let mut file = tempfile::NamedTempFile::new().expect("a file");
        file.write_all(lines.as_bytes()).expect("written");
        let mut config = ServerConfig::default();
        for (key, value) in [
            (key::<P>("config").as_str(), file.path().to_str().expect("UTF-8")),
            ("ssl.keystore.location", "/node"),
            ("ssl.keystore.password", "of-node"),
            ("ssl.truststore.location", "/trusted"),
            ("ssl.client.auth", "requested"),
        ] {
            config.set_default(key, value);
        }
        let node = HostNode { config: &config, listening: &[], audit: None };
        settings::<P>(node, "http://localhost:1,https://localhost:2", values(others))
            .expect("settings")
    }

    #[test]
    fn certificates_of_the_registrys_own_file_replace_those_of_the_node() {
        let listener_settings = |lines: &str| {
            let read = read::<RegistryServer>(lines, &[]);
            let keys =
                ["keystore.location", "keystore.password", "truststore.location", "client.auth"];
            keys.map(|key| {
                read.get(&format!("listener.name.https.ssl.{key}")).cloned().unwrap_or_default()
            })
        };
        assert_eq!(listener_settings(""), ["/node", "of-node", "/trusted", "requested"]);
        assert_eq!(
            listener_settings("ssl.keystore.location=/own"),
            ["", "", "/trusted", "requested"]
        );
        assert_eq!(
            listener_settings("ssl.client.authentication=REQUIRED"),
            ["/node", "of-node", "/trusted", ""]
        );
        assert_eq!(listener_settings("kafkastore.ssl.keystore.location=/own")[0], "/node");
    }

    #[test]
    fn embedded_registry_settings_do_not_apply_to_another_registry() {
        let host_names = "ksql.schema.registry.ssl.endpoint.identification.algorithm";
        let others = [
            ("ksql.schema.registry.url", "https://localhost:8081"),
            (host_names, ""),
            ("ksql.streams.state.dir", "/state"),
        ];
        let own = read::<Sql>("", &others);
        assert_eq!(own.get(host_names).map(String::as_str), Some(""));
        let other = read::<Sql>("ksql.schema.registry.url=https://schemas.example.org", &others);
        assert_eq!(other.get(host_names), None);
        assert_eq!(other.get("ksql.streams.state.dir").map(String::as_str), Some("/state"));
    }
}
