//! The deployment that a connection string describes: TLS configuration and primary discovery.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigKey, Properties, Settings, invalid};
use ottla_connectors_common::keys::{flag, non_empty_text, text, unsupported};
use ottla_connectors_common::outbound::{Address, client_tls};
use ottla_dns::Resolver;
use ottla_tls::ClientTls;

use super::auth::authenticate;
use super::srv;
use super::uri::{DEFAULT_PORT, URI};
use super::{Connection, MongoError, Uri};
use crate::bson::{Bson, Document};

/// Left out of the definitions on purpose, because validation responses would expose their values.
pub const SECRET_KEYS: [&str; 3] =
    [URI, "connection.ssl.truststorePassword", "connection.ssl.keystorePassword"];

const DNS_SERVERS: &str = "connection.dns.servers";

/// The maximum number of servers to try during discovery. A replica set has up to 50 members.
const SERVERS_MAX: usize = 100;

/// Returns the connection settings, except for [`SECRET_KEYS`].
pub fn connection_keys() -> Vec<ConfigKey> {
    vec![
        text(
            "connection.ssl.truststore",
            "Trust store file, used with tls=true in connection.uri. Its password is \
             connection.ssl.truststorePassword.",
        ),
        text(
            "connection.ssl.keystore",
            "Key store file with the client's private key and certificate. Its password is \
             connection.ssl.keystorePassword.",
        ),
        text(
            DNS_SERVERS,
            "DNS servers to query instead of the system's, as IP or IP:PORT, separated by commas.",
        )
        .check(|name, value| {
            match value
                .to_property()
                .filter(|list| !list.is_empty() && Resolver::parse(list).is_none())
            {
                Some(list) => {
                    Err(invalid(name, &list, "Expected IP or IP:PORT, separated by commas"))
                }
                None => Ok(()),
            }
        }),
        text("server.api.version", "Version of the Stable API that each command declares."),
        flag(
            "server.api.strict",
            "Whether the server rejects commands that are not in the declared API version.",
        ),
        flag(
            "server.api.deprecation.errors",
            "Whether the server rejects commands that are deprecated in the declared API version.",
        ),
        unsupported!(
            "mongo.custom.auth.mechanism.enable",
            "custom credential providers are Java classes, which cannot run here"
        ),
    ]
}

/// Everything needed to connect to a deployment.
pub struct Deployment {
    pub uri: Uri,
    tls: Option<ClientTls>,
    /// `None` uses the system's DNS servers.
    resolver: Option<Resolver>,
    /// Fields that declare the Stable API.
    api: Document,
}

impl Deployment {
    /// Parses the connection string and loads the TLS trust store and key store.
    ///
    /// # Errors
    /// Fails if the connection string is missing or invalid, or a store cannot be read.
    pub fn new(properties: &Properties, settings: &Settings) -> Result<Deployment, ConnectError> {
        let uri = Uri::parse(properties.get(URI).ok_or_else(|| ConnectError::missing(URI))?)?;
        let api = non_empty_text(settings, "server.api.version").map(|version| {
            Document::from_field("apiVersion", version)
                .with("apiStrict", settings.flag("server.api.strict"))
                .with("apiDeprecationErrors", settings.flag("server.api.deprecation.errors"))
        });
        let resolver = non_empty_text(settings, DNS_SERVERS).and_then(Resolver::parse);
        Ok(Deployment { tls: tls(&uri, properties)?, uri, resolver, api: api.unwrap_or_default() })
    }

    /// Tries the seed servers and the members that they report until it finds the primary, then
    /// authenticates. The DNS records for `mongodb+srv://` are looked up on every call, so a task
    /// follows a deployment that moves to other hosts.
    ///
    /// # Errors
    /// Fails if no primary is found or authentication fails. A discovery error is retriable if any
    /// server's error is.
    pub async fn connect(&self) -> Result<Connection, MongoError> {
        let uri = match (&self.uri.srv, &self.resolver) {
            (None, _) => self.uri.clone(),
            (Some(name), Some(resolver)) => srv::resolve(&self.uri, name, resolver).await?,
            (Some(name), None) => srv::resolve(&self.uri, name, &srv::system_resolver()?).await?,
        };
        let mut servers = uri.seeds.clone();
        let mut failures = Vec::new();
        while let Some(address) = servers.get(failures.len()).cloned() {
            match self.handshake_with(&uri, &address).await {
                Ok((mut connection, hello)) if hello.flag("isWritablePrimary") => {
                    connection.io_timeout = self.uri.socket_timeout;
                    if !self.uri.user.is_empty() {
                        authenticate(&mut connection, &uri, &hello).await?;
                    }
                    return Ok(connection);
                }
                Ok((connection, hello)) => {
                    let message = format!("{} is not the primary", connection.name);
                    failures.push(ConnectError::retriable(message));
                    for member in members(&hello).filter(|_| !self.uri.is_direct) {
                        if !servers.contains(&member) && servers.len() < SERVERS_MAX {
                            servers.push(member);
                        }
                    }
                }
                Err(failure) => failures.push(failure.error),
            }
        }
        let messages: Vec<&str> = failures.iter().map(|error| error.message.as_str()).collect();
        Err(if failures.iter().any(ConnectError::is_retriable) {
            ConnectError::retriable(messages.join("; ")).into()
        } else {
            ConnectError::connect(messages.join("; ")).into()
        })
    }

    /// Connects to a server, regardless of its role, and returns its `hello` reply.
    ///
    /// # Errors
    /// Fails if the server does not respond or belongs to another replica set.
    pub async fn handshake(&self, address: &Address) -> Result<(Connection, Document), MongoError> {
        self.handshake_with(&self.uri, address).await
    }

    async fn handshake_with(
        &self,
        uri: &Uri,
        address: &Address,
    ) -> Result<(Connection, Document), MongoError> {
        let resolved = match &self.resolver {
            Some(resolver) => resolver.addresses(&address.host).await.map_err(srv::lookup_error)?,
            None => Vec::new(),
        };
        let api = self.api.clone();
        let mut connection =
            Connection::open(address, &resolved, self.tls.as_ref(), uri.connect_timeout, api)
                .await?;
        let mut command = Document::from_field("hello", 1);
        if !uri.user.is_empty() {
            command.set("saslSupportedMechs", &*format!("{}.{}", uri.auth_source, uri.user));
        }
        let hello = connection.run("admin", command).await?;
        // A member that is still starting does not know its replica set yet.
        let is_starting = hello.flag("isreplicaset");
        match &uri.replica_set {
            Some(expected) if hello.text("setName") != Some(expected) && !is_starting => {
                let message = format!("{} is not in the replicaSet of {URI}", connection.name);
                Err(ConnectError::connect(message).into())
            }
            _ => Ok((connection, hello)),
        }
    }
}

/// Returns the members that a server reports, primary first.
fn members(hello: &Document) -> impl Iterator<Item = Address> {
    let names = hello.get("primary").into_iter().chain(hello.items("hosts"));
    names.filter_map(Bson::as_str).filter_map(|name| Address::parse(name, DEFAULT_PORT))
}

fn tls(uri: &Uri, properties: &Properties) -> Result<Option<ClientTls>, ConnectError> {
    let configured = |key: String| properties.get(&key).filter(|value| !value.is_empty()).cloned();
    let mut stores = BTreeMap::new();
    for store in ["truststore", "keystore"] {
        let Some(path) = configured(format!("connection.ssl.{store}")) else { continue };
        if path.ends_with(".pem") {
            stores.insert(format!("ssl.{store}.type"), "PEM".to_owned());
        }
        stores.insert(format!("ssl.{store}.location"), path);
        let password = configured(format!("connection.ssl.{store}Password"));
        stores.extend(password.map(|password| (format!("ssl.{store}.password"), password)));
    }
    if !uri.is_encrypted {
        let message = "connection.ssl.truststore and connection.ssl.keystore need tls=true in connection.uri: the connection would be in clear text";
        return if stores.is_empty() { Ok(None) } else { Err(ConnectError::config(message)) };
    }
    if !uri.checks_host_name {
        stores.insert("ssl.endpoint.identification.algorithm".to_owned(), String::new());
    }
    client_tls("connection.ssl.", &|key| stores.get(key).cloned(), true).map(Some)
}
