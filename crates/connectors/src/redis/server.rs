//! Address, login and TLS of the server, from `redis.uri` and the keys beside it. No message quotes the URI.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{HIDDEN, Secret, Settings, invalid};
use ottla_tls::ClientTls;
use percent_encoding::percent_decode_str;

use crate::outbound::{Address, client_tls};

pub const URI: &str = "redis.uri";
const USUAL_PORT: u16 = 6379;

/// The server that a task writes to.
#[derive(Debug, PartialEq, Eq)]
pub struct Server {
    pub address: Address,
    pub is_encrypted: bool,
    /// Empty for the user `default`.
    pub user: String,
    /// Empty for no login.
    pub password: Secret,
    pub database: u32,
}

impl Server {
    /// Reads `redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE][?database=DATABASE]`.
    ///
    /// # Errors
    /// Kafka's sentence about an invalid value.
    pub fn of_uri(uri: &str) -> Result<Server, String> {
        let refused = |reason: &str| invalid(URI, HIDDEN, reason);
        let malformed = || refused("Expected redis://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE]");
        let (scheme, rest) = uri.split_once("://").ok_or_else(malformed)?;
        let is_encrypted = match scheme {
            "redis" => false,
            "rediss" | "redis+ssl" => true,
            _ => {
                return Err(refused(
                    "redis:// and rediss:// are served, Sentinel and sockets are not",
                ));
            }
        };
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or(("", login));
        let (rest, parameters) = rest.split_once('?').unwrap_or((rest, ""));
        let (address, mut database) = rest.split_once('/').unwrap_or((rest, ""));
        for parameter in parameters.split('&').filter(|parameter| !parameter.is_empty()) {
            match parameter.split_once('=') {
                Some(("database" | "db", number)) => database = number,
                // Neither changes the data, and `redis.timeout` goes before the first in the original too.
                Some(("timeout" | "clientName", _)) => {}
                _ => {
                    return Err(refused(
                        "Parameters other than database, timeout and clientName are not served",
                    ));
                }
            }
        }
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        Ok(Server {
            address: Address::parse(address, USUAL_PORT).ok_or_else(malformed)?,
            is_encrypted,
            user: decoded(user),
            password: Secret::new(decoded(password)),
            database: if database.is_empty() {
                0
            } else {
                database.parse().map_err(|_| malformed())?
            },
        })
    }

    /// Reads the URI, or host and port if it is empty. Keys for login, database and TLS go before the URI.
    ///
    /// # Errors
    /// The address is invalid.
    pub fn new(uri: &str, settings: &Settings) -> Result<Server, ConnectError> {
        let mut server = if uri.is_empty() {
            let port = settings.number("redis.port").unwrap_or_default();
            let port = u16::try_from(port).map_err(|_| {
                ConnectError::config(invalid("redis.port", &port.to_string(), "Not a port"))
            })?;
            let address = Address { host: settings.string("redis.host"), port };
            let (user, password) = (String::new(), Secret::default());
            Server { address, is_encrypted: false, user, password, database: 0 }
        } else {
            Server::of_uri(uri).map_err(ConnectError::config)?
        };
        server.is_encrypted |= settings.flag("redis.tls");
        let (user, password) =
            (settings.string("redis.username"), settings.secret("redis.password"));
        if !user.is_empty() {
            server.user = user;
        }
        if !password.reveal().is_empty() {
            server.password = password;
        }
        if let Some(number) = settings.number("redis.database") {
            server.database = u32::try_from(number).map_err(|_| {
                let reason = "Value must be at least 0";
                ConnectError::config(invalid("redis.database", &number.to_string(), reason))
            })?;
        }
        Ok(server)
    }

    /// Reads the certificates; `None` for a connection in clear text.
    ///
    /// # Errors
    /// A file can't be read, or one is named for a connection in clear text.
    pub fn tls(&self, settings: &Settings) -> Result<Option<ClientTls>, ConnectError> {
        let given = |key: &str| Some(settings.string(key)).filter(|value| !value.is_empty());
        let read = |key: &str| {
            let path = given(key).ok_or_else(|| ConnectError::missing(key))?;
            std::fs::read_to_string(&path)
                .map_err(|error| ConnectError::config(invalid(key, &path, &error.to_string())))
        };
        let mut stores = BTreeMap::new();
        if let Some(path) = given("redis.cacert") {
            stores.insert("ssl.truststore.type", "PEM".to_owned());
            stores.insert("ssl.truststore.location", path);
        }
        if given("redis.key.file").is_some() {
            stores.insert("ssl.keystore.type", "PEM".to_owned());
            stores.insert("ssl.keystore.key", read("redis.key.file")?);
            stores.insert("ssl.keystore.certificate.chain", read("redis.key.cert")?);
            stores.extend(given("redis.key.password").map(|text| ("ssl.key.password", text)));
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
    fn uris_give_address_login_and_database() {
        for (uri, expected) in [
            ("redis://h", "h:6379 false   0"),
            ("rediss://ann:p%40s:s@h:1/2", "h:1 true ann p@s:s 2"),
            ("redis://pass@[::1]:7/?db=3&timeout=5s", "[::1]:7 false  pass 3"),
            ("redis://:a@b/c@h", "h:6379 false  a@b/c 0"),
        ] {
            let Server { address, is_encrypted, user, password, database } =
                Server::of_uri(uri).expect(uri);
            let password = password.reveal();
            assert_eq!(format!("{address} {is_encrypted} {user} {password} {database}"), expected);
        }
    }

    #[test]
    fn refusals_do_not_quote_the_uri() {
        for uri in [
            "xyzzy@h",
            "redis://ann:xyzzy",
            "redis://:xyzzy@h/x",
            "redis-sentinel://xyzzy@h",
            "redis://h?password=xyzzy",
        ] {
            let message = Server::of_uri(uri).expect_err(uri);
            assert!(message.contains(URI) && !message.contains("xyzzy"), "{message}");
        }
    }
}
