//! Chooses the listener and client settings with which the embedded schema registry, SQL server,
//! table writer and console connect to their node.

use anyhow::{Result, bail};
use ottla_http_server::{Address, is_loopback};
use ottla_metadata::config::{BrokerSetting, ServerConfig, broker, list_items};
use ottla_node::authentication::{ProtocolMap, SecurityProtocol, requires_signed_tokens};
use ottla_security::kerberos::SERVICE_NAME;

use super::embedded::HostNode;
use super::http_service::Values;

/// TLS settings that apply to both ends of a connection and do not carry an identity.
const COMMON_TLS_SETTINGS: [&str; 7] = [
    "ssl.cipher.suites",
    "ssl.enabled.protocols",
    "ssl.protocol",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// TLS settings for a server's certificate and for client authentication.
const SERVER_TLS_SETTINGS: [&str; 7] = [
    "ssl.client.auth",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
];

/// The error to report when [`for_users`] finds no suitable listener.
pub(super) const NO_USERS: &str = "no listener of this node accepts passwords, signed tokens or unauthenticated clients\n  hint: \
     add SCRAM-SHA-512 to sasl.enabled.mechanisms of a SASL listener; docs/security.md has an \
     example";

/// The SASL mechanism for bearer tokens.
const BEARER: &str = "OAUTHBEARER";

/// The SASL mechanism for Kerberos, which is the default in Kafka's clients.
const GSSAPI: &str = "GSSAPI";

/// One of a node's client listeners.
struct Listener<'n> {
    name: &'n str,
    protocol: SecurityProtocol,
    config: &'n ServerConfig,
    /// The listener's entry in the startup message, without its name.
    address: &'n str,
    /// Whether this is explicitly configured as the inter-broker listener.
    is_inter_broker: bool,
}

impl<'n> Listener<'n> {
    /// Returns the client listeners in the order of the startup message. An unauthenticated
    /// inter-broker listener is excluded if all other listeners require authentication, because its
    /// users would have the brokers' privileges.
    fn all(config: &'n ServerConfig, listening: &'n [String]) -> Vec<Self> {
        // A node with an invalid protocol map does not start.
        let Ok(protocols) = ProtocolMap::new(config) else { return Vec::new() };
        let controllers = config.list(broker::CONTROLLER_LISTENER_NAMES);
        let listeners = listening.iter().filter_map(|listener| listener.split_once("://"));
        let is_for_clients = |name: &str| {
            !controllers.iter().any(|controller| controller.eq_ignore_ascii_case(name))
        };
        let inter_broker =
            [broker::INTER_BROKER_LISTENER_NAME, broker::SECURITY_INTER_BROKER_PROTOCOL]
                .into_iter()
                .find(|key| config.is_configured(*key))
                .and_then(|key| config.text(key));
        let listener = |(name, address): (&'n str, &'n str)| {
            let protocol = protocols.protocol_for(&name.to_uppercase()).ok()?;
            let is_inter_broker =
                inter_broker.is_some_and(|brokers| brokers.trim().eq_ignore_ascii_case(name));
            let listener = Self { name, protocol, config, address, is_inter_broker };
            is_for_clients(name).then_some(listener)
        };
        let mut all: Vec<Self> = listeners.filter_map(listener).collect();
        let mut others = all.iter().filter(|listener| !listener.is_inter_broker).peekable();
        if others.peek().is_some() && others.all(Self::requires_authentication) {
            all.retain(|listener| !listener.is_inter_broker || listener.requires_authentication());
        }
        all
    }

    /// Returns true if clients must authenticate with SASL or a certificate.
    fn requires_authentication(&self) -> bool {
        let client_auth = || self.config.listener(self.name).text(broker::SSL_CLIENT_AUTH);
        self.protocol.has_sasl()
            || self.protocol.has_tls() && client_auth().is_some_and(|mode| mode == "required")
    }

    /// Returns true if the listener accepts this security protocol and SASL mechanism.
    fn accepts(&self, protocol: SecurityProtocol, mechanism: &str) -> bool {
        let enabled = self.config.listener(self.name).text(broker::SASL_ENABLED_MECHANISMS);
        let is_enabled = || list_items(&enabled.unwrap_or_default()).any(|one| one == mechanism);
        self.protocol == protocol && (!protocol.has_sasl() || is_enabled())
    }

    /// Returns the SASL mechanisms that console users can log in with. Users are not supposed to
    /// reach the inter-broker listener, so the console must not offer OAUTHBEARER there if unsigned
    /// tokens are accepted.
    fn mechanisms_for_users(&self) -> Vec<&'static str> {
        let is_signed = requires_signed_tokens(&self.config.listener(self.name));
        let mut all = vec!["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"];
        all.extend((is_signed || !self.is_inter_broker).then_some(BEARER));
        all.retain(|mechanism| self.protocol.has_sasl() && self.accepts(self.protocol, mechanism));
        all
    }

    /// Returns the listener's value for an OAUTHBEARER setting.
    fn oauth_setting(&self, setting: BrokerSetting<String>) -> Option<String> {
        self.config.listener(self.name).for_mechanism(BEARER, setting)
    }

    /// Returns the first part of the listener's Kerberos principal, if a setting names it.
    fn kerberos_service_name(&self) -> Option<String> {
        self.config.listener(self.name).for_mechanism(GSSAPI, broker::SASL_KERBEROS_SERVICE_NAME)
    }

    /// Returns the address for local clients. Secured listeners use the advertised address, because
    /// that is the name in the certificate or the Kerberos principal.
    fn local_address(&self) -> String {
        let advertised = self.address.split_once(" (advertised as ");
        match advertised.and_then(|(_, address)| address.strip_suffix(')')?.rsplit_once(':')) {
            Some((host, port)) if self.protocol != SecurityProtocol::Plaintext => {
                if host.contains(':') {
                    format!("[{host}]:{port}")
                } else {
                    format!("{host}:{port}")
                }
            }
            _ => local_address(self.address),
        }
    }

    /// Returns the client settings for this listener, excluding credentials.
    fn settings(&self, own: &Values) -> Values {
        let mut values = Values::from([("bootstrap.servers".to_owned(), self.local_address())]);
        if self.protocol == SecurityProtocol::Plaintext {
            return values;
        }
        let has_truststore = own.keys().any(|key| key.starts_with("ssl.truststore."));
        let common = common_tls(self.config, self.name);
        values.extend(
            common.filter(|(key, _)| !has_truststore || !key.starts_with("ssl.truststore.")),
        );
        let host_names =
            value(self.config, self.name, broker::SSL_ENDPOINT_IDENTIFICATION_ALGORITHM.name());
        values.extend(
            host_names.map(|value| {
                (broker::SSL_ENDPOINT_IDENTIFICATION_ALGORITHM.name().to_owned(), value)
            }),
        );
        values.insert("security.protocol".to_owned(), self.protocol.to_string());
        values
    }
}

/// Returns true if the node has client listeners and all of them require authentication.
pub(super) fn is_secured(config: &ServerConfig, listening: &[String]) -> bool {
    let listeners = Listener::all(config, listening);
    !listeners.is_empty() && listeners.iter().all(Listener::requires_authentication)
}

/// Returns true if remote clients can reach an unauthenticated listener on the node.
pub(super) fn is_open_to_others(config: &ServerConfig, listening: &[String]) -> bool {
    let listeners = Listener::all(config, listening);
    let is_for_clients = |one: &Listener<'_>| !one.is_inter_broker || listeners.len() == 1;
    let is_open = |one: &Listener<'_>| !one.requires_authentication() && !is_loopback(one.address);
    listeners.iter().any(|listener| is_for_clients(listener) && is_open(listener))
}

/// Warns if an unauthenticated service gives remote machines access that the node's own listeners
/// do not. `setting` is the name of the service's listener setting.
pub(super) fn warn_if_unauthenticated(
    node: HostNode<'_>,
    server: &str,
    setting: &str,
    address: &Address,
) {
    if !is_loopback(&address.authority) && !is_open_to_others(node.config, node.listening) {
        tracing::warn!(
            "visitors of the {server} at {address} need no login, and access Kafka through a \
             listener that accepts only local clients; hint: set {setting} to an address on \
             localhost, or give the node a listener with SASL"
        );
    }
}

/// Returns true if the client settings under `prefix` authenticate with SASL or a certificate.
pub(super) fn has_credentials(values: &Values, prefix: &str) -> bool {
    let protocol = values
        .get(&format!("{prefix}security.protocol"))
        .and_then(|name| SecurityProtocol::from_name(name));
    let certificate = format!("{prefix}ssl.keystore.");
    protocol.is_some_and(|protocol| {
        protocol.has_sasl()
            || protocol.has_tls() && values.keys().any(|key| key.starts_with(&certificate))
    })
}

/// Returns the settings with which an embedded client connects to the node. If `own` has
/// credentials, the client uses a listener that accepts them. Otherwise it uses an unauthenticated
/// listener, like any other client.
///
/// # Errors
/// Fails if no listener accepts the client.
pub(super) fn settings(
    config: &ServerConfig,
    listening: &[String],
    own: &Values,
) -> Result<Values> {
    let configured =
        |key: &str| own.get(key).map(|value| value.trim()).filter(|text| !text.is_empty());
    let listeners = Listener::all(config, listening);
    let Some(name) = configured("security.protocol") else {
        let mut open: Vec<_> =
            listeners.iter().filter(|one| !one.requires_authentication()).collect();
        open.sort_by_key(|listener| listener.protocol != SecurityProtocol::Plaintext);
        return match open.first() {
            _ if configured("bootstrap.servers").is_some() && !is_secured(config, listening) => {
                Ok(Values::new())
            }
            Some(open) => Ok(open.settings(own)),
            None if listeners.is_empty() => Ok(Values::new()),
            None => bail!("every client listener of this node requires authentication"),
        };
    };
    if configured("bootstrap.servers").is_some() {
        return Ok(Values::new());
    }
    let mechanism = configured("sasl.mechanism").unwrap_or(GSSAPI);
    let protocol = SecurityProtocol::from_name(name);
    let accepts = |one: &&Listener<'_>| protocol.is_some_and(|known| one.accepts(known, mechanism));
    let Some(listener) = listeners.iter().find(accepts) else {
        let has_sasl = protocol.is_some_and(SecurityProtocol::has_sasl);
        let by = if has_sasl { format!(" and {mechanism}") } else { String::new() };
        bail!("no listener of this node accepts clients with security.protocol={name}{by}");
    };
    let has_certificate = own.keys().any(|key| key.starts_with("ssl.keystore."));
    if listener.protocol == SecurityProtocol::Ssl
        && listener.requires_authentication()
        && !has_certificate
    {
        bail!("the listener {} asks its clients for a certificate", listener.name);
    }
    let mut values = listener.settings(own);
    if mechanism == GSSAPI && listener.protocol.has_sasl() {
        values.extend(listener.kerberos_service_name().map(|name| (SERVICE_NAME.to_owned(), name)));
    }
    Ok(values)
}

/// Returns the client settings, excluding credentials, for connections made on behalf of console
/// users.
///
/// A listener that accepts passwords or tokens is preferred, ideally not the inter-broker listener.
/// The fallback is an unauthenticated listener. Tokens are preferred if the console has an OpenID
/// provider, and passwords otherwise. `sasl.mechanism` lists all of the listener's usable
/// mechanisms.
pub(super) fn for_users(
    config: &ServerConfig,
    listening: &[String],
    has_provider: bool,
) -> Option<Values> {
    let mut listeners = Listener::all(config, listening);
    listeners
        .retain(|one| !one.requires_authentication() || !one.mechanisms_for_users().is_empty());
    let listener = listeners.iter().min_by_key(|one| {
        let mechanisms = one.mechanisms_for_users();
        let fails_provider = has_provider && !mechanisms.contains(&BEARER);
        (
            !one.requires_authentication(),
            fails_provider,
            one.is_inter_broker,
            mechanisms == [BEARER],
        )
    })?;
    let mut values = listener.settings(&Values::new());
    let mechanisms = listener.mechanisms_for_users();
    if listener.requires_authentication() {
        values.insert("sasl.mechanism".to_owned(), mechanisms.join(","));
    }
    if mechanisms.contains(&BEARER) {
        values.extend(
            listener
                .oauth_setting(broker::SASL_OAUTHBEARER_SUB_CLAIM_NAME)
                .map(|claim| (broker::SASL_OAUTHBEARER_SUB_CLAIM_NAME.name().to_owned(), claim)),
        );
    }
    Some(values)
}

/// Returns the listener-specific value of a setting, falling back to the node-wide value.
fn value(config: &ServerConfig, listener: &str, key: &str) -> Option<String> {
    let own = config.values().get(&format!("listener.name.{}.{key}", listener.to_lowercase()));
    own.or_else(|| config.values().get(key)).cloned()
}

/// Returns the TLS settings that a listener shares with its clients.
pub(super) fn common_tls(
    config: &ServerConfig,
    listener: &str,
) -> impl Iterator<Item = (String, String)> {
    configured_values(config, listener, &COMMON_TLS_SETTINGS)
}

/// Returns the node's TLS settings for a listener. If a key store or trust store is configured, its
/// missing settings are returned as empty strings, so that they are not filled in from another
/// source.
pub(super) fn tls(config: &ServerConfig, listener: &str) -> Values {
    let keys = [&SERVER_TLS_SETTINGS[..], &COMMON_TLS_SETTINGS].concat();
    let configured: Values = configured_values(config, listener, &keys).collect();
    let is_configured = |store: &str| configured.keys().any(|key| key.starts_with(store));
    let mut all = Values::new();
    for store in
        ["ssl.keystore.", "ssl.truststore."].into_iter().filter(|store| is_configured(store))
    {
        let store_keys = keys.iter().filter(|key| key.starts_with(store));
        all.extend(store_keys.map(|key| ((*key).to_owned(), String::new())));
    }
    all.extend(configured);
    all
}

fn configured_values(
    config: &ServerConfig,
    listener: &str,
    keys: &[&'static str],
) -> impl Iterator<Item = (String, String)> + use<> {
    let pairs: Vec<_> = keys
        .iter()
        .filter_map(|key| Some(((*key).to_owned(), value(config, listener, key)?)))
        .filter(|(_, value)| !value.trim().is_empty())
        .collect();
    pairs.into_iter()
}

/// Returns the address at which local clients reach a listener.
pub(super) fn local_address(listening: &str) -> String {
    let address = listening.split_once("://").map_or(listening, |(_, address)| address);
    let address = address.split(' ').next().unwrap_or_default();
    match address.rsplit_once(':') {
        Some(("" | "0.0.0.0" | "[::]", port)) => format!("localhost:{port}"),
        _ => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(pairs: &[(&str, &str)]) -> Values {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    /// Returns the client settings that result from these node and client settings, and whether the
    /// node is secured.
    fn read(
        node: &[(&str, &str)],
        listening: &[&str],
        own: &[(&str, &str)],
    ) -> (Result<Values, String>, bool) {
        let mut config = ServerConfig::default();
        node.iter().for_each(|(key, value)| config.set_default(key, value));
        let listening: Vec<String> = listening.iter().map(|one| (*one).to_owned()).collect();
        let settings = settings(&config, &listening, &values(own));
        (settings.map_err(|error| error.to_string()), is_secured(&config, &listening))
    }

    const NODE: [(&str, &str); 9] = [
        ("controller.listener.names", "CONTROLLER"),
        (
            "listener.security.protocol.map",
            "CONTROLLER:PLAINTEXT,IN:SASL_SSL,OUT:SSL,OPEN:SSL,BACK:PLAINTEXT",
        ),
        ("inter.broker.listener.name", "IN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
        ("listener.name.in.plain.sasl.jaas.config", "x required username=n password=p user_a=b;"),
        ("listener.name.out.ssl.client.auth", "required"),
        ("ssl.truststore.location", "/t"),
        ("ssl.keystore.location", "/node"),
    ];

    #[test]
    fn wildcard_listeners_are_reached_at_localhost() {
        for (listening, address) in [
            ("PLAINTEXT://localhost:9092", "localhost:9092"),
            ("PLAINTEXT://0.0.0.0:9092 (advertised as a:1)", "localhost:9092"),
            ("PLAINTEXT://:9092", "localhost:9092"),
        ] {
            assert_eq!(local_address(listening), address);
        }
    }

    #[test]
    fn listeners_without_login_are_used_as_by_any_client() {
        let all = ["OUT://:1", "IN://h:2", "OPEN://h:5", "BACK://h:3", "CONTROLLER://h:4"];
        let (settings, is_secured) = read(&NODE, &all, &[]);
        assert_eq!(settings, Ok(values(&[("bootstrap.servers", "h:3")])));
        assert!(!is_secured);
        // With the node's certificate, the client would authenticate as the node.
        let all = ["OUT://:1", "IN://h:2", "OPEN://0.0.0.0:5 (advertised as a.example:6)"];
        let (settings, is_secured) = read(&NODE, &all, &[]);
        let expected = [
            ("bootstrap.servers", "a.example:6"),
            ("security.protocol", "SSL"),
            ("ssl.truststore.location", "/t"),
        ];
        assert_eq!((settings, is_secured), (Ok(values(&expected)), false));
    }

    #[test]
    fn secured_nodes_require_client_credentials() {
        let all = ["OUT://h:1", "IN://h:2", "CONTROLLER://h:4"];
        let (settings, is_secured) = read(&NODE, &all, &[]);
        assert!(settings.is_err() && is_secured, "{settings:?}");
        let scram = [("security.protocol", "SASL_SSL"), ("sasl.mechanism", "SCRAM-SHA-512")];
        let (settings, _) = read(&NODE, &all, &scram);
        let expected = [
            ("bootstrap.servers", "h:2"),
            ("security.protocol", "SASL_SSL"),
            ("ssl.truststore.location", "/t"),
        ];
        assert_eq!(settings, Ok(values(&expected)));
        let own_store = [("security.protocol", "SSL"), ("ssl.truststore.certificates", "x")];
        assert!(read(&NODE, &all, &own_store).0.is_err(), "the client has no certificate");
        let certificate = [&own_store[..], &[("ssl.keystore.location", "/own")]].concat();
        let expected = [("bootstrap.servers", "h:1"), ("security.protocol", "SSL")];
        assert_eq!(read(&NODE, &all, &certificate).0, Ok(values(&expected)));
        for other in [
            &[("security.protocol", "SASL_SSL"), ("sasl.mechanism", "OAUTHBEARER")][..],
            &[("security.protocol", "SASL_PLAINTEXT"), ("sasl.mechanism", "PLAIN")],
            &[("bootstrap.servers", "h:2")],
        ] {
            assert!(read(&NODE, &all, other).0.is_err(), "{other:?}");
        }
    }

    #[test]
    fn inter_broker_listener_does_not_bypass_authentication() {
        let read = |brokers: &str, listening: &[&str], own: &[(&str, &str)]| {
            let node = [&[("inter.broker.listener.name", brokers)], &NODE[..]].concat();
            let (settings, is_secured) = read(&node, listening, own);
            (settings.ok().and_then(|read| read.get("bootstrap.servers").cloned()), is_secured)
        };
        let at = |address: &str| Some(address.to_owned());
        let all = ["OUT://:1", "BACK://10.0.0.1:3", "CONTROLLER://10.0.0.1:4"];
        assert_eq!(read("back", &all, &[]), (None, true));
        let plain = [("security.protocol", "PLAINTEXT")];
        assert_eq!(read("BACK", &all, &plain), (None, true));
        assert_eq!(read("OUT", &all, &[]), (at("10.0.0.1:3"), false), "BACK is for clients");
        assert_eq!(
            read("BACK", &all[1..], &[]),
            (at("10.0.0.1:3"), false),
            "the listener serves both clients and brokers"
        );
        let open = ["OUT://:1", "BACK://h:3", "OPEN://h:5"];
        assert_eq!(read("BACK", &open, &[]), (at("h:3"), false), "clients need no login anyway");
        let scram = [("security.protocol", "SASL_SSL"), ("sasl.mechanism", "SCRAM-SHA-512")];
        assert_eq!(read("IN", &["OUT://:1", "IN://h:2"], &scram), (at("h:2"), true));
    }

    #[test]
    fn console_prefers_oauth_with_a_provider_but_never_unsigned_broker_tokens() {
        let chosen = |brokers: &str, listening: &[&str], has_provider| {
            let mut config = ServerConfig::default();
            config.set_default("inter.broker.listener.name", brokers);
            config.set_default("listener.security.protocol.map", "A:SASL_SSL,B:SASL_SSL");
            config.set_default("listener.name.a.sasl.enabled.mechanisms", BEARER);
            config.set_default("listener.name.b.sasl.enabled.mechanisms", "PLAIN");
            let listening: Vec<String> = listening.iter().map(|one| (*one).to_owned()).collect();
            for_users(&config, &listening, has_provider)?.remove("sasl.mechanism")
        };
        let both = ["A://h:1", "B://h:2"];
        assert_eq!(chosen("C", &both, false).as_deref(), Some("PLAIN"));
        assert_eq!(chosen("C", &both, true).as_deref(), Some(BEARER));
        assert_eq!(chosen("C", &both[..1], false).as_deref(), Some(BEARER));
        assert_eq!(chosen("A", &both[..1], true), None);
    }

    #[test]
    fn listeners_on_loopback_are_closed_to_others() {
        let is_open_beside = |brokers: &str, listening: &[&str]| {
            let mut config = ServerConfig::default();
            config.set_default("inter.broker.listener.name", brokers);
            NODE.iter().for_each(|(key, value)| config.set_default(key, value));
            let listening: Vec<String> = listening.iter().map(|one| (*one).to_owned()).collect();
            is_open_to_others(&config, &listening)
        };
        let is_open = |listening: &[&str]| is_open_beside("IN", listening);
        assert!(!is_open(&["IN://0.0.0.0:1", "BACK://127.0.0.1:2", "CONTROLLER://:3"]));
        for open in ["BACK://0.0.0.0:2 (advertised as localhost:2)", "OPEN://:2", "BACK://[::]:2"] {
            assert!(is_open(&["IN://0.0.0.0:1", open]), "{open}");
        }
        assert!(!is_open_beside("OPEN", &["OPEN://0.0.0.0:1", "BACK://127.0.0.1:2"]));
        assert!(is_open_beside("OPEN", &["OPEN://0.0.0.0:1", "CONTROLLER://:3"]));
    }

    #[test]
    fn clients_log_in_by_a_password_or_a_certificate() {
        for (pairs, expected) in [
            (&[][..], false),
            (&[("k.security.protocol", "sasl_plaintext")], true),
            (&[("security.protocol", "SASL_SSL")], false),
            (&[("k.security.protocol", "SSL")], false),
            (&[("k.security.protocol", "SSL"), ("k.ssl.keystore.location", "/own")], true),
        ] {
            assert_eq!(has_credentials(&values(pairs), "k."), expected, "{pairs:?}");
        }
    }

    #[test]
    fn host_names_are_checked_as_the_node_checks_them() {
        let all = ["OPEN://h:5"];
        let settings_with = |more: &[(&str, &str)]| {
            let (settings, _) = read(&[&NODE[..], more].concat(), &all, &[]);
            settings
                .expect("an open listener")
                .get(broker::SSL_ENDPOINT_IDENTIFICATION_ALGORITHM.name())
                .cloned()
        };
        assert_eq!(settings_with(&[]), None, "clients verify host names by default");
        assert_eq!(
            settings_with(&[(broker::SSL_ENDPOINT_IDENTIFICATION_ALGORITHM.name(), "")]),
            Some(String::new())
        );
    }

    #[test]
    fn stores_are_not_completed_by_other_settings() {
        let mut config = ServerConfig::default();
        config.set_default("listener.name.sql.ssl.keystore.location", "/sql.pem");
        let tls = tls(&config, "sql");
        assert_eq!(tls.get("ssl.keystore.location").map(String::as_str), Some("/sql.pem"));
        assert_eq!(tls.get("ssl.keystore.password").map(String::as_str), Some(""));
        assert!(
            !tls.contains_key("ssl.truststore.location") && !tls.contains_key("ssl.client.auth")
        );
    }
}
