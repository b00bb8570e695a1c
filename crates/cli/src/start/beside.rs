//! Servers with HTTP beside a node: their settings, and the logins without which they stay off.
//!
//! Such a server acts in the cluster for whoever reaches it. So where every client of the node has to log in, it logs in
//! too, by a name of its own, and so do its callers.

use anyhow::{Context as _, Result, bail};
use ottla_command_line::{files, java_options};
use ottla_http_server::{Address, is_loopback};
use ottla_metadata::config::ServerConfig;

use super::http_part::{self, HttpPart, Part, Values};
use super::own_client;

/// A node that runs.
#[derive(Clone, Copy)]
pub(super) struct Surroundings<'n> {
    pub(super) config: &'n ServerConfig,
    /// Its listeners, as the greeting has them.
    pub(super) listening: &'n [String],
}

/// Starts a server that the configuration of the node asks for, with `others` among its settings. The node is of use
/// without it, so a taken port, or a missing login, is only a warning.
pub(super) async fn start<P: HttpPart>(node: Surroundings<'_>, others: Values) -> Option<P> {
    let listener = node.config.text(&key::<P>("listener")).filter(|text| !text.is_empty())?;
    let started = async {
        let values = settings::<P>(node, listener, others)?;
        let config = P::read(&values)?;
        check_callers::<P>(node, &values, &config)?;
        P::start(config).await
    };
    let started = started.await.with_context(|| format!("the node runs without {}", P::TITLE));
    started.inspect_err(warn).ok()
}

/// Logs a failure with its hint on one line: the log escapes line breaks.
pub(super) fn warn(error: &anyhow::Error) {
    let text = format!("{error:#}");
    tracing::warn!("{}", text.lines().map(str::trim).collect::<Vec<_>>().join("; "));
}

/// Refuses addresses that ask callers for no login, if each listener of the node asks its clients for one. With a
/// listener that asks for none the server starts, with a warning where its callers get further than as clients of Kafka.
fn check_callers<P: HttpPart>(
    node: Surroundings<'_>,
    values: &Values,
    config: &P::Config,
) -> Result<()> {
    let addresses = P::listeners(config).iter().filter_map(|listener| Address::parse(listener));
    let is_open = |address: &Address| !P::http(config).asks_for_login(address.is_secure);
    let open: Vec<Address> = addresses.filter(is_open).collect();
    let Some(first) = open.first() else { return Ok(()) };
    let hint = format!(
        "hint: set authentication.method=BASIC in the file that {} names, or listen on https:// alone with \
         listener.name.{}.ssl.client.auth=required; docs/security.md has an example",
        key::<P>("config"),
        P::NAME
    );
    if own_client::is_secured(node.config, node.listening) {
        bail!(
            "every listener for clients of this node asks for a login, and callers of {} at {first} would need none\n  \
             {hint}",
            P::TITLE
        );
    }
    let remote = open.iter().find(|address| !is_loopback(&address.authority));
    let remote = remote.filter(|_| !own_client::is_open_to_others(node.config, node.listening));
    let (address, reason) = match remote {
        _ if own_client::has_login(values, P::CLIENT) => (first, "act by its login for Kafka"),
        Some(remote) => (remote, "act by a listener that takes clients of this machine alone"),
        None => return Ok(()),
    };
    tracing::warn!("callers of {} at {address} need no login, and {reason}; {hint}", P::TITLE);
    Ok(())
}

/// Key of the node's configuration for a server.
fn key<P: Part>(end: &str) -> String {
    format!("ottla.{}.{end}", P::NAME)
}

/// Settings of the node for the server, and over them those of the server's own file.
pub(super) fn settings<P: Part>(
    node: Surroundings<'_>,
    listener: &str,
    others: Values,
) -> Result<Values> {
    let file = key::<P>("config");
    let mut given = Values::new();
    if let Some(path) = node.config.text(&file).filter(|path| !path.is_empty()) {
        let read = files::properties(path).map_err(anyhow::Error::from);
        let read = read.and_then(http_part::with_variables);
        given = read.with_context(|| format!("invalid value for {file}"))?;
    }
    let listener_key = key::<P>("listener");
    if given.remove("listeners").is_some() {
        tracing::warn!(
            "listeners has no effect in the file that {file} names: {listener_key} counts"
        );
    }
    java_options::add_login_file(&mut given, P::OPTIONS);
    let of_client =
        given.iter().filter_map(|(key, value)| Some((key.strip_prefix(P::CLIENT)?, value)));
    let of_client = of_client.map(|(key, value)| (key.to_owned(), value.clone())).collect();
    let client = own_client::settings(node.config, node.listening, &of_client).with_context(|| {
        format!(
            "{} has no login for Kafka that this node takes\n  \
             hint: set {}security.protocol, and what belongs to it, in the file that {file} names; docs/security.md has an \
             example",
            P::TITLE, P::CLIENT
        )
    })?;
    let mut values = Values::from([("listeners".to_owned(), listener.to_owned())]);
    if listener.split(',').filter_map(Address::parse).any(|address| address.is_secure) {
        // Without a prefix the file has settings of its clients, unless those have a prefix of their own.
        let is_replaced = |key: &str| !P::CLIENT.is_empty() && has_store_of(&given, key);
        let tls = own_client::tls(node.config, P::NAME).into_iter();
        let tls = tls.filter(|(key, _)| !is_replaced(key));
        values.extend(tls.map(|(key, value)| (format!("listener.name.https.{key}"), value)));
    }
    values.extend(client.into_iter().map(|(key, value)| (format!("{}{key}", P::CLIENT), value)));
    // Settings for the address of the registry here are not for another one that the file names.
    let urls = given.keys().filter(|key| others.contains_key(*key));
    let replaced: Vec<&str> = urls.filter_map(|key| key.strip_suffix("url")).collect();
    let is_replaced = |key: &str| replaced.iter().any(|prefix| key.starts_with(prefix));
    values.extend(others.into_iter().filter(|(key, _)| !is_replaced(key)));
    values.extend(given);
    Ok(values)
}

/// True if a file has a setting of TLS, or another one of the same store.
fn has_store_of(given: &Values, key: &str) -> bool {
    let store = ["ssl.key", "ssl.truststore."].into_iter().find(|store| key.starts_with(store));
    given.keys().any(|own| own.starts_with(store.unwrap_or(key)))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use ottla_registry_server::RegistryServer;
    use ottla_sql_server::SqlServer;

    use super::*;

    fn values(pairs: &[(&str, &str)]) -> Values {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    /// Settings of a server whose own file has these lines, beside a node with TLS.
    fn read<P: HttpPart>(lines: &str, others: &[(&str, &str)]) -> Values {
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
        let node = Surroundings { config: &config, listening: &[] };
        settings::<P>(node, "http://localhost:1,https://localhost:2", values(others))
            .expect("settings")
    }

    #[test]
    fn certificates_of_the_registrys_own_file_replace_those_of_the_node() {
        let of_listener = |lines: &str| {
            let read = read::<RegistryServer>(lines, &[]);
            let keys =
                ["keystore.location", "keystore.password", "truststore.location", "client.auth"];
            keys.map(|key| {
                read.get(&format!("listener.name.https.ssl.{key}")).cloned().unwrap_or_default()
            })
        };
        assert_eq!(of_listener(""), ["/node", "of-node", "/trusted", "requested"]);
        assert_eq!(of_listener("ssl.keystore.location=/own"), ["", "", "/trusted", "requested"]);
        assert_eq!(
            of_listener("ssl.client.authentication=REQUIRED"),
            ["/node", "of-node", "/trusted", ""]
        );
        assert_eq!(of_listener("kafkastore.ssl.keystore.location=/own")[0], "/node");
    }

    #[test]
    fn settings_of_the_nodes_registry_are_not_for_another_one() {
        let host_names = "ksql.schema.registry.ssl.endpoint.identification.algorithm";
        let others = [
            ("ksql.schema.registry.url", "https://localhost:8081"),
            (host_names, ""),
            ("ksql.streams.state.dir", "/state"),
        ];
        let own = read::<SqlServer>("", &others);
        assert_eq!(own.get(host_names).map(String::as_str), Some(""));
        let other =
            read::<SqlServer>("ksql.schema.registry.url=https://schemas.example.org", &others);
        assert_eq!(other.get(host_names), None);
        assert_eq!(other.get("ksql.streams.state.dir").map(String::as_str), Some("/state"));
    }
}
