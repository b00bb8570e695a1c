//! The servers behind a connection string: their TLS, and the search for the primary.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigKey, Properties, Settings, invalid};
use ottla_tls::ClientTls;

use super::dns::Resolver;
use super::login::log_in;
use super::srv;
use super::uri::{URI, USUAL_PORT};
use super::{Connection, MongoError, Uri};
use crate::keys::{flag, given, refused, text};
use crate::mongodb::bson::{Bson, Document};
use crate::outbound::{Address, client_tls};

/// Keys that no table lists: answers about a configuration would show their values.
pub const SECRET_KEYS: [&str; 3] =
    [URI, "connection.ssl.truststorePassword", "connection.ssl.keystorePassword"];

const DNS_SERVERS: &str = "connection.dns.servers";

/// Most servers that one search asks. A replica set has up to 50 members.
const SERVERS_MAX: usize = 100;

/// Keys of the connection, but for [`SECRET_KEYS`].
pub fn connection_keys() -> Vec<ConfigKey> {
    vec![
        text(
            "connection.ssl.truststore",
            "File with trusted certificates, for tls=true in connection.uri; its password is connection.ssl.truststorePassword.",
        ),
        text(
            "connection.ssl.keystore",
            "File with the client's own key and certificate; its password is connection.ssl.keystorePassword.",
        ),
        text(
            DNS_SERVERS,
            "DNS servers to ask instead of the system's, as IP or IP:PORT, separated by commas.",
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
        flag("server.api.strict", "Have the server refuse commands outside that version."),
        flag(
            "server.api.deprecation.errors",
            "Have the server refuse commands that are deprecated in that version.",
        ),
        refused!(
            "mongo.custom.auth.mechanism.enable",
            "providers of credentials are classes of Java"
        ),
    ]
}

/// Servers that have not been asked yet.
pub struct Deployment {
    pub uri: Uri,
    tls: Option<ClientTls>,
    /// `None` for the system's servers.
    resolver: Option<Resolver>,
    /// Fields that declare the Stable API.
    api: Document,
}

impl Deployment {
    /// Reads the connection string, and the stores of TLS.
    ///
    /// # Errors
    /// The string is missing or invalid, or a store can't be read.
    pub fn new(properties: &Properties, settings: &Settings) -> Result<Deployment, ConnectError> {
        let uri = Uri::parse(properties.get(URI).ok_or_else(|| ConnectError::missing(URI))?)?;
        let api = given(settings, "server.api.version").map(|version| {
            Document::of("apiVersion", version)
                .with("apiStrict", settings.flag("server.api.strict"))
                .with("apiDeprecationErrors", settings.flag("server.api.deprecation.errors"))
        });
        let resolver = given(settings, DNS_SERVERS).and_then(Resolver::parse);
        Ok(Deployment { tls: tls(&uri, properties)?, uri, resolver, api: api.unwrap_or_default() })
    }

    /// Asks the servers of the string, and the members that they name, until one is the primary. Logs in there. The DNS
    /// records of `mongodb+srv://` are looked up each time, so a task follows a deployment to other hosts.
    ///
    /// # Errors
    /// None is the primary, or it refuses the login. The error is retriable if that of any server is.
    pub async fn connect(&self) -> Result<Connection, MongoError> {
        let uri = match (&self.uri.srv, &self.resolver) {
            (None, _) => self.uri.clone(),
            (Some(name), Some(resolver)) => srv::resolve(&self.uri, name, resolver).await?,
            (Some(name), None) => srv::resolve(&self.uri, name, &Resolver::of_system()?).await?,
        };
        let mut servers = uri.seeds.clone();
        let mut failures = Vec::new();
        while let Some(address) = servers.get(failures.len()).cloned() {
            match self.greet_as(&uri, &address).await {
                Ok((mut connection, hello)) if hello.flag("isWritablePrimary") => {
                    connection.patience = self.uri.socket_timeout;
                    if !self.uri.user.is_empty() {
                        log_in(&mut connection, &uri, &hello).await?;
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
        Err(match failures.iter().any(ConnectError::is_retriable) {
            true => ConnectError::retriable(messages.join("; ")).into(),
            false => ConnectError::connect(messages.join("; ")).into(),
        })
    }

    /// Connects to one server, whatever its role, and returns its greeting.
    ///
    /// # Errors
    /// It does not answer, or is in another replica set.
    pub async fn greet(&self, address: &Address) -> Result<(Connection, Document), MongoError> {
        self.greet_as(&self.uri, address).await
    }

    async fn greet_as(
        &self,
        uri: &Uri,
        address: &Address,
    ) -> Result<(Connection, Document), MongoError> {
        let resolved = match &self.resolver {
            Some(resolver) => resolver.addresses(&address.host).await?,
            None => Vec::new(),
        };
        let api = self.api.clone();
        let mut connection =
            Connection::open(address, &resolved, self.tls.as_ref(), uri.connect_timeout, api)
                .await?;
        let mut command = Document::of("hello", 1);
        if !uri.user.is_empty() {
            command.set("saslSupportedMechs", &*format!("{}.{}", uri.login_database, uri.user));
        }
        let hello = connection.run("admin", command).await?;
        // A member that starts does not know its set yet.
        let is_starting = hello.flag("isreplicaset");
        match &uri.replica_set {
            Some(wanted) if hello.text("setName") != Some(wanted) && !is_starting => {
                let message = format!("{} is not in the replicaSet of {URI}", connection.name);
                Err(ConnectError::connect(message).into())
            }
            _ => Ok((connection, hello)),
        }
    }
}

/// Members that a server names, the primary first.
fn members(hello: &Document) -> impl Iterator<Item = Address> {
    let names = hello.get("primary").into_iter().chain(hello.items("hosts"));
    names.filter_map(Bson::as_str).filter_map(|name| Address::parse(name, USUAL_PORT))
}

fn tls(uri: &Uri, properties: &Properties) -> Result<Option<ClientTls>, ConnectError> {
    let given = |key: String| properties.get(&key).filter(|value| !value.is_empty()).cloned();
    let mut stores = BTreeMap::new();
    for store in ["truststore", "keystore"] {
        let Some(path) = given(format!("connection.ssl.{store}")) else { continue };
        if path.ends_with(".pem") {
            stores.insert(format!("ssl.{store}.type"), "PEM".to_owned());
        }
        stores.insert(format!("ssl.{store}.location"), path);
        let password = given(format!("connection.ssl.{store}Password"));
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
