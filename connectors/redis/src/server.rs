//! The server's address, credentials and TLS configuration, from `redis.uri` and related settings.
//! Error messages never quote the URI.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{HIDDEN, Secret, Settings, invalid};
use ottla_connectors_common::keys::invalid_setting;
use ottla_connectors_common::outbound::{Address, client_tls};
use ottla_tls::ClientTls;
use percent_encoding::percent_decode_str;

use crate::config::REDIS_PORT;

pub const URI: &str = "redis.uri";
const DEFAULT_PORT: u16 = 6379;
const SENTINEL_PORT: u16 = 26379;
const FORMS: &str = "Expected redis://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE], \
    or redis-sentinel://[[USER:]PASSWORD@]HOST[:PORT][,HOST[:PORT]…][/DATABASE]#PRIMARY";

/// The servers that a task writes to.
#[derive(Debug, PartialEq, Eq)]
pub struct Server {
    /// The server, the cluster's seed nodes, or the sentinels.
    pub addresses: Vec<Address>,
    pub topology: Topology,
    pub is_encrypted: bool,
    pub credentials: Credentials,
    pub database: u32,
}

/// How to find the server for a key.
#[derive(Debug, PartialEq, Eq)]
pub enum Topology {
    Standalone,
    Sentinel(Sentinel),
    Cluster,
}

/// The settings for querying sentinels.
#[derive(Debug, PartialEq, Eq)]
pub struct Sentinel {
    pub primary_name: String,
    pub credentials: Credentials,
}

/// A user and password. Both are empty if the server requires no authentication.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    /// Empty for the `default` user.
    pub user: String,
    pub password: Secret,
}

impl Server {
    /// Parses a URI in the syntax of Lettuce, the client library used by Redis's own sink.
    ///
    /// # Errors
    /// Returns Kafka's error message for an invalid value.
    pub fn from_uri(uri: &str) -> Result<Server, String> {
        let to_error = |reason: &str| invalid(URI, HIDDEN, reason);
        let malformed = || to_error(FORMS);
        let (scheme, rest) = uri.split_once("://").ok_or_else(malformed)?;
        let (is_encrypted, is_sentinel) = match scheme {
            "redis" => (false, false),
            "rediss" | "redis+ssl" => (true, false),
            "redis-sentinel" => (false, true),
            "rediss-sentinel" => (true, true),
            _ => {
                return Err(to_error(
                    "The scheme must be redis, rediss, redis-sentinel or rediss-sentinel",
                ));
            }
        };
        let (user_info, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = user_info.split_once(':').unwrap_or(("", user_info));
        let (rest, mut primary_name) = rest.split_once('#').unwrap_or((rest, ""));
        let (rest, parameters) = rest.split_once('?').unwrap_or((rest, ""));
        let (addresses, mut database) = rest.split_once('/').unwrap_or((rest, ""));
        for parameter in parameters.split('&').filter(|parameter| !parameter.is_empty()) {
            match parameter.split_once('=') {
                Some(("database" | "db", number)) => database = number,
                Some(("sentinelMasterId", name)) => primary_name = name,
                // Neither affects the data, and `redis.timeout` overrides `timeout` in the Java
                // connector too.
                Some(("timeout" | "clientName", _)) => {}
                _ => {
                    return Err(to_error(
                        "The supported parameters are database, sentinelMasterId, timeout and clientName",
                    ));
                }
            }
        }
        if is_sentinel == primary_name.is_empty() {
            return Err(malformed());
        }
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let (topology, default_port) = if is_sentinel {
            let sentinel = Sentinel {
                primary_name: decoded(primary_name),
                credentials: Credentials::default(),
            };
            (Topology::Sentinel(sentinel), SENTINEL_PORT)
        } else {
            (Topology::Standalone, DEFAULT_PORT)
        };
        let addresses = addresses.split(',').map(|address| Address::parse(address, default_port));
        Ok(Server {
            addresses: addresses.collect::<Option<_>>().ok_or_else(malformed)?,
            topology,
            is_encrypted,
            credentials: Credentials {
                user: decoded(user),
                password: Secret::new(decoded(password)),
            },
            database: if database.is_empty() {
                0
            } else {
                database.parse().map_err(|_| malformed())?
            },
        })
    }

    /// Parses the URI, falling back to the host and port settings if it is empty. The credential,
    /// database and TLS settings override the URI.
    ///
    /// # Errors
    /// An address is invalid, or the URI contradicts `redis.cluster`.
    pub fn new(uri: &str, settings: &Settings) -> Result<Server, ConnectError> {
        let mut server = if uri.is_empty() {
            let port = settings.number(REDIS_PORT).unwrap_or_default();
            let port = u16::try_from(port).map_err(|_| {
                ConnectError::config(invalid(REDIS_PORT, &port.to_string(), "Not a port"))
            })?;
            Server {
                addresses: vec![Address { host: settings.string("redis.host"), port }],
                topology: Topology::Standalone,
                is_encrypted: false,
                credentials: Credentials::default(),
                database: 0,
            }
        } else {
            Server::from_uri(uri).map_err(ConnectError::config)?
        };
        server.is_encrypted |= settings.flag("redis.tls");
        let user = settings.string("redis.username");
        if !user.is_empty() {
            server.credentials.user = user;
        }
        let password = settings.secret("redis.password");
        if !password.reveal().is_empty() {
            server.credentials.password = password;
        }
        if let Some(number) = settings.number("redis.database") {
            server.database = u32::try_from(number).map_err(|_| {
                let reason = "Value must be at least 0";
                ConnectError::config(invalid("redis.database", &number.to_string(), reason))
            })?;
        }
        let is_cluster = settings.flag("redis.cluster");
        match &mut server.topology {
            Topology::Sentinel(_) if is_cluster => {
                return Err(invalid_setting(
                    URI,
                    "Sentinels cannot be used with redis.cluster=true",
                ));
            }
            Topology::Sentinel(sentinel) => {
                sentinel.credentials.user = settings.string("redis.sentinel.username");
                sentinel.credentials.password = settings.secret("redis.sentinel.password");
            }
            topology if is_cluster => *topology = Topology::Cluster,
            _ if server.addresses.len() > 1 => {
                return Err(invalid_setting(
                    URI,
                    "Several hosts need redis.cluster=true or redis-sentinel://",
                ));
            }
            _ => {}
        }
        Ok(server)
    }

    /// Loads the certificates. Returns `None` for a plaintext connection.
    ///
    /// # Errors
    /// A file cannot be read, or is configured for a plaintext connection.
    pub fn tls(&self, settings: &Settings) -> Result<Option<ClientTls>, ConnectError> {
        let configured = |key: &str| Some(settings.string(key)).filter(|value| !value.is_empty());
        let read = |key: &str| {
            let path = configured(key).ok_or_else(|| ConnectError::missing(key))?;
            std::fs::read_to_string(&path)
                .map_err(|error| ConnectError::config(invalid(key, &path, &error.to_string())))
        };
        let mut stores = BTreeMap::new();
        if let Some(path) = configured("redis.cacert") {
            stores.insert("ssl.truststore.type", "PEM".to_owned());
            stores.insert("ssl.truststore.location", path);
        }
        if configured("redis.key.file").is_some() {
            stores.insert("ssl.keystore.type", "PEM".to_owned());
            stores.insert("ssl.keystore.key", read("redis.key.file")?);
            stores.insert("ssl.keystore.certificate.chain", read("redis.key.cert")?);
            stores.extend(configured("redis.key.password").map(|text| ("ssl.key.password", text)));
        }
        if self.is_encrypted {
            let verifies = !settings.flag("redis.insecure");
            return client_tls("redis.", &|key| stores.get(key).cloned(), verifies).map(Some);
        }
        if !stores.is_empty() {
            return Err(ConnectError::config(
                "redis.cacert and redis.key.file need rediss:// or redis.tls=true: the connection would be in clear text",
            ));
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_address_credentials_and_database() {
        for (uri, expected) in [
            ("redis://h", "h:6379 false   0"),
            ("rediss://ann:p%40s:s@h:1/2", "h:1 true ann p@s:s 2"),
            ("redis://pass@[::1]:7/?db=3&timeout=5s", "[::1]:7 false  pass 3"),
            ("redis://:a@b/c@h", "h:6379 false  a@b/c 0"),
            ("rediss-sentinel://a#b@h,i:1/2#main", "h:26379,i:1 true  a#b 2"),
            ("redis-sentinel://h?sentinelMasterId=main", "h:26379 false   0"),
        ] {
            let Server { addresses, is_encrypted, credentials, database, .. } =
                Server::from_uri(uri).expect(uri);
            let addresses: Vec<String> = addresses.iter().map(Address::to_string).collect();
            let user_info = format!("{} {}", credentials.user, credentials.password.reveal());
            assert_eq!(
                format!("{} {is_encrypted} {user_info} {database}", addresses.join(",")),
                expected
            );
        }
    }

    #[test]
    fn errors_do_not_quote_the_uri() {
        for uri in [
            "xyzzy@h",
            "redis://ann:xyzzy",
            "redis://:xyzzy@h/x",
            "redis-sentinel://xyzzy@h",
            "redis://h?password=xyzzy",
        ] {
            let message = Server::from_uri(uri).expect_err(uri);
            assert!(message.contains(URI) && !message.contains("xyzzy"), "{message}");
        }
    }
}
