//! Connection parameters, from individual settings or a JDBC URL. Performs no I/O.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, Secret, Settings};

use crate::encryption::Encryption;

/// The default PostgreSQL port.
pub const PORT: u16 = 5432;

/// A database's address, credentials and connection options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// Host name, IP address, or Unix socket directory.
    pub host: String,
    pub port: u16,
    pub database: String,
    pub user: String,
    pub password: Secret,
    pub encryption: Encryption,
    /// Session parameters sent at startup.
    pub session: Vec<(&'static str, String)>,
}

/// JDBC driver properties that configure the session, with the corresponding server parameters.
const SESSION: [(&str, &str); 3] = [
    ("currentSchema", "search_path"),
    ("options", "options"),
    ("ApplicationName", "application_name"),
];

/// Returns true if the setting passes a property to the JDBC driver, such as `connection.sslmode`.
pub fn is_driver_key(key: &str) -> bool {
    let is_known = |name: &str| {
        name.starts_with("ssl") || SESSION.iter().any(|(property, _)| *property == name)
    };
    key.strip_prefix("connection.").is_some_and(is_known)
}

/// Returns true for a PostgreSQL URL.
pub fn is_url(url: &str) -> bool {
    strip_scheme(url).is_some()
}

fn strip_scheme(url: &str) -> Option<&str> {
    let rest = url.trim().strip_prefix("jdbc:").unwrap_or(url.trim());
    rest.strip_prefix("postgresql:").or_else(|| rest.strip_prefix("postgres:"))
}

impl Server {
    /// Reads the URL, the credentials, and driver properties such as `connection.sslmode`.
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

    /// Sets a JDBC driver property.
    fn set(&mut self, name: &str, value: &str) -> Result<(), ConnectError> {
        match SESSION.iter().find(|(property, _)| *property == name) {
            Some((_, parameter)) => self.session.push((parameter, value.to_owned())),
            None if self.encryption.set(name, value)? => {}
            None => tracing::warn!(option = name, "property of the JDBC driver has no effect"),
        }
        Ok(())
    }

    /// Parses `jdbc:postgresql://HOST:PORT/DATABASE?user=…`. `user` and `password` override the
    /// URL's credentials.
    ///
    /// # Errors
    /// The URL is invalid or requests an unsupported feature. The message omits the URL, which may
    /// contain a password.
    pub(crate) fn from_url(
        url: &str,
        user: Option<&str>,
        password: Option<&str>,
    ) -> Result<Server, ConnectError> {
        let to_error = |reason: &str| {
            ConnectError::config(format!(
                "Invalid value for configuration connection.url: {reason}"
            ))
        };
        let rest = strip_scheme(url)
            .ok_or_else(|| to_error("expected jdbc:postgresql://HOST:PORT/DATABASE"))?;
        let (location, options) = rest.split_once('?').unwrap_or((rest, ""));
        let (address, database) = match location.strip_prefix("//") {
            Some(location) => location.split_once('/').unwrap_or((location, "")),
            None => ("", location),
        };
        let (credentials, address) = address.rsplit_once('@').unwrap_or(("", address));
        let (login_user, login_password) = credentials.split_once(':').unwrap_or((credentials, ""));
        if address.contains(',') {
            return Err(to_error("only one HOST:PORT is supported"));
        }
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, port),
            _ => (address, ""),
        };
        let port = match port {
            "" => PORT,
            port => port.parse().map_err(|_| to_error("the port is not a number"))?,
        };
        let mut server = Server {
            host: host.trim_matches(['[', ']']).to_owned(),
            port,
            database: decode(database),
            user: decode(login_user),
            password: Secret::new(decode(login_password)),
            encryption: Encryption::default(),
            session: Vec::new(),
        };
        for option in options.split('&').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            match name {
                "user" => server.user = decode(value),
                "password" => server.password = Secret::new(decode(value)),
                "host" => server.host = decode(value),
                _ => server.set(name, &decode(value))?,
            }
        }
        if let Some(user) = user {
            user.clone_into(&mut server.user);
        }
        if let Some(password) = password {
            server.password = Secret::new(password);
        }
        if server.host.is_empty() {
            "localhost".clone_into(&mut server.host);
        }
        if server.user.is_empty() {
            return Err(ConnectError::missing("connection.user"));
        }
        if server.database.is_empty() {
            server.database.clone_from(&server.user);
        }
        Ok(server)
    }
}

/// Decodes `%XX` escapes.
fn decode(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let [first, remainder @ ..] = rest {
        let digits = (*first == b'%')
            .then(|| remainder.get(..2).and_then(|digits| std::str::from_utf8(digits).ok()))
            .flatten();
        match digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => {
                bytes.push(byte);
                rest = &remainder[2..];
            }
            None => {
                bytes.push(*first);
                rest = remainder;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encryption::SslMode;

    #[test]
    fn jdbc_urls_name_host_port_database_and_login() {
        let read = |url: &str| Server::from_url(url, None, None).expect("valid");
        let server = read("jdbc:postgresql://db.local:5433/shop?user=ann&password=a%26b");
        assert_eq!((server.host.as_str(), server.port), ("db.local", 5433));
        assert_eq!((server.database.as_str(), server.user.as_str()), ("shop", "ann"));
        assert_eq!(server.password.reveal(), "a&b");
        assert_eq!(read("jdbc:postgresql://[::1]:1/d?user=u").host, "::1");
        assert_eq!(read("jdbc:postgresql:d?user=u").host, "localhost");
        assert_eq!(read("jdbc:postgresql:///d?user=u&host=/run/pg").host, "/run/pg");
        let encrypted = read("jdbc:postgresql://h/d?user=u&sslmode=verify-full&sslrootcert=/a%20b");
        assert_eq!(encrypted.encryption.mode(), SslMode::VerifyFull);
        let in_schema = read("jdbc:postgresql://h/d?user=u&currentSchema=shop");
        assert_eq!(in_schema.session, [("search_path", "shop".to_owned())]);
        let configured = Server::from_url("jdbc:postgresql://h/d?user=u", Some("v"), Some("p"));
        assert_eq!(configured.expect("valid").user, "v");
    }

    #[test]
    fn no_message_shows_a_password() {
        let server = Server::from_url("jdbc:postgresql://h/d?user=u&password=secret", None, None);
        assert!(!format!("{server:?}").contains("secret"));
        for url in [
            "jdbc:mysql://h/d?password=secret",
            "jdbc:postgresql://h:x/d?password=secret",
            "jdbc:postgresql://h/d?password=secret",
            "jdbc:postgresql://a:1,b:1/d?user=u&password=secret",
            "jdbc:postgresql://h/d?user=u&password=secret&sslmode=maybe",
        ] {
            let error = Server::from_url(url, None, None).expect_err(url);
            assert!(!error.message.contains("secret"), "{error}");
        }
    }
}
