//! Connection parameters, from individual settings or a JDBC URL. Performs no I/O.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, Secret, Settings};
use percent_encoding::percent_decode_str;

use super::Encryption;

/// The default port for MySQL and MariaDB.
pub const PORT: u16 = 3306;

/// Default timeout for connecting and authenticating.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// Driver properties that are rejected because they select another transport or restrict
/// authentication methods.
const UNSUPPORTED_PROPERTIES: [&str; 8] = [
    "socketfactory",
    "socksproxyhost",
    "localsocket",
    "pipe",
    "credentialtype",
    "restrictedauth",
    "authenticationplugins",
    "disabledauthenticationplugins",
];

/// A database's address, credentials and connection options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    pub host: String,
    pub port: u16,
    /// Default database for unqualified names; may be empty.
    pub database: String,
    pub user: String,
    pub password: Secret,
    pub encryption: Encryption,
    /// Timeout for connecting and authenticating.
    pub connect_timeout: Duration,
    /// Timeout for each read of a response.
    pub socket_timeout: Option<Duration>,
    /// Whether TCP keepalive is enabled.
    pub keeps_alive: bool,
    /// Assignments to run at the start of each session, such as `a=1,b='x'`. Character sets and
    /// autocommit are set afterward.
    pub session_variables: String,
    /// File that contains the server's RSA public key, for authentication without TLS.
    pub public_key_file: Option<String>,
    /// Whether the public key may be requested from the server.
    pub retrieves_public_key: bool,
}

/// Returns true for a MySQL or MariaDB URL.
pub fn is_url(url: &str) -> bool {
    scheme(url).is_some()
}

/// Returns true if the setting passes a property to the JDBC driver, such as `connection.sslMode`.
pub fn is_driver_key(key: &str) -> bool {
    key.strip_prefix("connection.").is_some_and(|name| {
        // For a known property, `set` either accepts or rejects the value.
        !matches!(Server::new("", PORT, "", Secret::default()).set(name, ""), Ok(false))
    })
}

impl Server {
    /// Creates connection parameters that use TLS if the server offers it.
    pub fn new(host: &str, port: u16, user: &str, password: Secret) -> Server {
        Server {
            host: host.trim_matches(['[', ']']).to_owned(),
            port,
            database: String::new(),
            user: user.to_owned(),
            password,
            encryption: Encryption::default(),
            connect_timeout: CONNECT_TIMEOUT,
            socket_timeout: None,
            keeps_alive: true,
            session_variables: String::new(),
            public_key_file: None,
            retrieves_public_key: false,
        }
    }

    /// Reads the URL, the credentials, and driver properties such as `connection.sslMode`.
    ///
    /// # Errors
    /// Same as [`from_url`](Server::from_url).
    pub fn from_properties(
        settings: &Settings,
        properties: &Properties,
    ) -> Result<Server, ConnectError> {
        let mut server = Server::from_url(
            &settings.string("connection.url"),
            settings.text("connection.user"),
            settings.text("connection.password"),
        )?;
        for (key, value) in properties.iter().filter(|(key, _)| is_driver_key(key)) {
            server.set(key.trim_start_matches("connection."), value)?;
        }
        Ok(server)
    }

    /// Parses `jdbc:mysql://HOST:PORT/DATABASE?user=…` or its `mariadb` equivalent. `user` and
    /// `password` override the URL's credentials.
    ///
    /// # Errors
    /// The URL is invalid or requests an unsupported feature. The message omits the URL, which may
    /// contain a password.
    pub fn from_url(
        url: &str,
        user: Option<&str>,
        password: Option<&str>,
    ) -> Result<Server, ConnectError> {
        let form = || invalid_url("expected jdbc:mysql://HOST:PORT/DATABASE or jdbc:mariadb://…");
        let (is_mariadb, rest) = scheme(url).ok_or_else(form)?;
        let rest = rest.strip_prefix("//").ok_or_else(form)?;
        let (location, options) = rest.split_once('?').unwrap_or((rest, ""));
        let (address, database) = location.split_once('/').unwrap_or((location, ""));
        let (credentials, address) = address.rsplit_once('@').unwrap_or(("", address));
        let (login_user, login_password) = credentials.split_once(':').unwrap_or((credentials, ""));
        if address.contains([',', '(']) {
            return Err(invalid_url("only one HOST:PORT is supported"));
        }
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => {
                (host, port.parse().map_err(|_| invalid_url("the port is not a number"))?)
            }
            _ => (address, PORT),
        };
        let host = if host.is_empty() { "localhost" } else { host };
        let mut server =
            Server::new(host, port, &decode(login_user), Secret::new(decode(login_password)));
        server.database = decode(database);
        server.encryption.is_mariadb = is_mariadb;
        for option in options.split('&').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            match name {
                "user" => server.user = decode(value),
                "password" => server.password = Secret::new(decode(value)),
                _ if server.set(name, &decode(value))? => {}
                _ => tracing::warn!(option = name, "property of the JDBC driver has no effect"),
            }
        }
        if let Some(user) = user {
            user.clone_into(&mut server.user);
        }
        if let Some(password) = password {
            server.password = Secret::new(password);
        }
        if server.user.is_empty() {
            return Err(ConnectError::missing("connection.user"));
        }
        Ok(server)
    }

    /// Sets a JDBC driver property, or one of Debezium's `database.ssl.…` settings without the
    /// `database.` prefix. Returns false if the name is unknown.
    ///
    /// # Errors
    /// The property or its value is not supported.
    pub fn set(&mut self, name: &str, value: &str) -> Result<bool, ConnectError> {
        match name.to_ascii_lowercase().as_str() {
            "connecttimeout" => {
                self.connect_timeout = limit(name, value)?.unwrap_or(CONNECT_TIMEOUT)
            }
            "sockettimeout" => self.socket_timeout = limit(name, value)?,
            "tcpkeepalive" => self.keeps_alive = flag(name, value)?,
            "sessionvariables" => value.clone_into(&mut self.session_variables),
            "allowpublickeyretrieval" => self.retrieves_public_key = flag(name, value)?,
            "serverrsapublickeyfile" => self.public_key_file = Some(value.to_owned()),
            other if UNSUPPORTED_PROPERTIES.contains(&other) => {
                return Err(invalid(name, "it is not supported"));
            }
            other => return self.encryption.set(other, value),
        }
        Ok(true)
    }
}

/// Returns whether the URL is a MariaDB URL, and the part after the scheme.
fn scheme(url: &str) -> Option<(bool, &str)> {
    match url.trim().trim_start_matches("jdbc:").split_once(':')? {
        ("mysql", rest) => Some((false, rest)),
        ("mariadb", rest) => Some((true, rest)),
        _ => None,
    }
}

/// Parses a boolean property. An empty value means true.
pub(super) fn flag(name: &str, value: &str) -> Result<bool, ConnectError> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "yes" | "1" | "" => Ok(true),
        "false" | "no" | "0" => Ok(false),
        _ => Err(invalid(name, "it is neither true nor false")),
    }
}

/// Parses a timeout in milliseconds. Returns `None` for zero.
fn limit(name: &str, value: &str) -> Result<Option<Duration>, ConnectError> {
    let ms: u32 = value.parse().map_err(|_| invalid(name, "expected a number of milliseconds"))?;
    Ok((ms > 0).then(|| Duration::from_millis(ms.into())))
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn invalid(name: &str, reason: &str) -> ConnectError {
    ConnectError::config(format!("Invalid property {name} of the JDBC driver: {reason}"))
}

fn invalid_url(reason: &str) -> ConnectError {
    ConnectError::config(format!("Invalid value for configuration connection.url: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::SslMode;

    fn read(url: &str) -> Server {
        Server::from_url(url, Some("u"), None).expect(url)
    }

    #[test]
    fn jdbc_urls_specify_address_credentials_and_tls() {
        let server = read("jdbc:mysql://db:3307/shop?password=a%26b&socketTimeout=5");
        assert_eq!((&server.host[..], server.port, &server.database[..]), ("db", 3307, "shop"));
        assert_eq!(server.password.reveal(), "a&b");
        assert_eq!(server.socket_timeout, Some(Duration::from_millis(5)));
        assert_eq!(read("jdbc:mariadb://[::1]").host, "::1");
        for (url, mode) in [
            ("jdbc:mysql://h", SslMode::Preferred),
            ("jdbc:mysql://h?useSSL=false", SslMode::Disabled),
            ("jdbc:mysql://h?useSSL=true&requireSSL=true", SslMode::Required),
            ("jdbc:mysql://h?verifyServerCertificate=true", SslMode::VerifyCa),
            ("jdbc:mysql://h?sslMode=VERIFY_IDENTITY&useSSL=false", SslMode::VerifyIdentity),
            ("jdbc:mariadb://h?useSsl=true", SslMode::VerifyIdentity),
            ("jdbc:mariadb://h?sslMode=trust", SslMode::Required),
        ] {
            assert_eq!(read(url).encryption.mode(), mode, "{url}");
        }
        assert!(is_driver_key("connection.sslMode") && !is_driver_key("connection.attempts"));
    }

    #[test]
    fn no_message_shows_a_password() {
        let server = read("jdbc:mysql://a:secret@h/d?trustStorePassword=secret");
        assert!(!format!("{server:?}").contains("secret"));
        for url in [
            "jdbc:mysql:loadbalance://h/d?password=secret",
            "jdbc:mysql://u:secret@h,i/d",
            "jdbc:mysql://u:secret/d",
            "jdbc:mysql://h/d?password=secret",
            "jdbc:mysql://u:secret@h/d?socketFactory=a.B",
        ] {
            let error = Server::from_url(url, None, None).expect_err(url);
            assert!(!error.message.contains("secret"), "{error}");
        }
    }
}
