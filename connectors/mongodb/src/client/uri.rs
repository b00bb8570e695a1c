//! Parses the connection string. Error messages never quote it, because a badly escaped password
//! could end up in any part. Performs no I/O.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{HIDDEN, Secret, invalid};
use ottla_connectors_common::outbound::Address;
use percent_encoding::percent_decode_str;

use super::auth::Mechanism;
use crate::bson::{Bson, Document};

pub const URI: &str = "connection.uri";
pub const DEFAULT_PORT: u16 = 27017;
const FORM: &str = "Expected mongodb://[USER:PASSWORD@]HOST[:PORT][,…][/[DATABASE][?OPTIONS]] or the same with mongodb+srv://, with reserved characters percent-encoded";

/// Options that are ignored because they affect neither data nor security. Reads always go to the
/// primary.
const IGNORED_OPTIONS: [&str; 19] = [
    "appname",
    "compressors",
    "heartbeatfrequencyms",
    "localthresholdms",
    "maxconnecting",
    "maxidletimems",
    "maxlifetimems",
    "maxpoolsize",
    "maxstalenessseconds",
    "minpoolsize",
    "readconcernlevel",
    "readpreference",
    "readpreferencetags",
    "retryreads",
    "retrywrites",
    "serverselectiontimeoutms",
    "uuidrepresentation",
    "waitqueuetimeoutms",
    "zlibcompressionlevel",
];

/// A parsed connection string.
#[derive(Clone, Debug)]
pub struct Uri {
    /// The hosts as written, sorted. They are part of the source partition under which offsets are
    /// stored.
    pub hosts: Vec<String>,
    /// Empty for `mongodb+srv://` until its records are resolved.
    pub seeds: Vec<Address>,
    pub srv: Option<Srv>,
    /// Empty if authentication is disabled.
    pub user: String,
    pub password: Secret,
    pub auth_source: String,
    /// `None` selects the strongest mechanism that the server offers for the user.
    pub mechanism: Option<Mechanism>,
    pub replica_set: Option<String>,
    /// Whether to contact only the servers in the connection string.
    pub is_direct: bool,
    pub is_encrypted: bool,
    pub checks_host_name: bool,
    pub write_concern: Document,
    pub connect_timeout: Duration,
    pub socket_timeout: Duration,
}

/// The parts of a `mongodb+srv://` string that DNS lookups need.
#[derive(Clone, Debug)]
pub struct Srv {
    /// The host name in lowercase, without a trailing dot.
    pub host: String,
    pub service_name: String,
    /// Zero for no limit.
    pub hosts_max: usize,
    /// The lowercase names of the options in the connection string, which override the TXT record.
    pub explicit_options: Vec<String>,
}

impl Srv {
    fn new(host: &str) -> Result<Srv, &'static str> {
        if host.contains([',', ':', '[']) {
            return Err("mongodb+srv:// takes exactly one host name, without a port");
        }
        Ok(Srv {
            host: host.trim_end_matches('.').to_ascii_lowercase(),
            service_name: "mongodb".to_owned(),
            hosts_max: 0,
            explicit_options: Vec::new(),
        })
    }
}

impl Uri {
    /// Parses a connection string.
    ///
    /// # Errors
    /// Fails if it is invalid or uses an unsupported feature.
    pub fn parse(text: &str) -> Result<Uri, ConnectError> {
        Uri::read(text.trim()).map_err(|reason| ConnectError::config(invalid(URI, HIDDEN, reason)))
    }

    fn read(text: &str) -> Result<Uri, &'static str> {
        let (is_srv, rest) = match text.split_once("://") {
            Some(("mongodb", rest)) => (false, rest),
            Some(("mongodb+srv", rest)) => (true, rest),
            _ => return Err(FORM),
        };
        let (rest, options) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (credentials, hosts) = authority.rsplit_once('@').unwrap_or((":", authority));
        let (user, password) = credentials.split_once(':').ok_or(FORM)?;
        let srv = is_srv.then(|| Srv::new(hosts)).transpose()?;
        let mut hosts: Vec<String> = hosts.split(',').map(str::to_owned).collect();
        let seeds = hosts
            .iter()
            .map(|host| Address::parse(host, DEFAULT_PORT))
            .collect::<Option<_>>()
            .filter(|_| !database.contains('@'))
            .ok_or(FORM)?;
        hosts.sort();
        let mut uri = Uri {
            hosts,
            seeds: if is_srv { Vec::new() } else { seeds },
            srv,
            user: decode(user),
            password: Secret::new(decode(password)),
            auth_source: decode(if database.is_empty() { "admin" } else { database }),
            mechanism: None,
            replica_set: None,
            is_direct: false,
            is_encrypted: false,
            checks_host_name: true,
            write_concern: Document::from_field("w", "majority").with("wtimeout", 30_000),
            connect_timeout: Duration::from_secs(10),
            socket_timeout: Duration::from_secs(60),
        };
        for option in options.split(['&', ';']).filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').ok_or(FORM)?;
            let name = name.to_ascii_lowercase();
            uri.set(&name, &decode(value))?;
            if let Some(srv) = &mut uri.srv {
                srv.explicit_options.push(name);
            }
        }
        if let Some(srv) = &uri.srv {
            if uri.is_direct {
                return Err("directConnection cannot be used with mongodb+srv://");
            }
            uri.is_encrypted |=
                !srv.explicit_options.iter().any(|name| name == "tls" || name == "ssl");
        }
        Ok(uri)
    }

    /// Sets an option by its lowercase name.
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), &'static str> {
        const NEEDS_SRV: &str = "srvServiceName and srvMaxHosts need mongodb+srv://";
        let flag = || value.to_ascii_lowercase().parse().or(Err("An option is not true or false"));
        let number = || value.parse::<u32>().or(Err("A timeout is not a number"));
        // Zero means no timeout, which would let a task wait forever for a dead server. Keep the
        // default instead.
        let time = |default| {
            number().map(|ms| if ms == 0 { default } else { Duration::from_millis(ms.into()) })
        };
        match name {
            "authsource" => self.auth_source = value.to_owned(),
            "authmechanism" if value == "DEFAULT" => {}
            "authmechanism" => {
                let reason = "Authentication mechanisms other than SCRAM-SHA-256 and SCRAM-SHA-1 are not \
                     supported";
                self.mechanism = Some(Mechanism::from_name(value).ok_or(reason)?);
            }
            "replicaset" => self.replica_set = Some(value.to_owned()),
            "srvservicename" => self.srv.as_mut().ok_or(NEEDS_SRV)?.service_name = value.to_owned(),
            "srvmaxhosts" => {
                let count = value.parse().or(Err("srvMaxHosts is not a number"))?;
                self.srv.as_mut().ok_or(NEEDS_SRV)?.hosts_max = count;
            }
            "loadbalanced" if flag()? => return Err("loadBalanced=true is not supported"),
            "loadbalanced" => {}
            "directconnection" => self.is_direct = flag()?,
            "tls" | "ssl" => self.is_encrypted |= flag()?,
            "tlsinsecure" | "tlsallowinvalidhostnames" | "sslinvalidhostnameallowed" => {
                self.checks_host_name = !flag()?;
            }
            "w" => match value.parse::<i32>() {
                Ok(..=0) => return Err("w=0 is not supported: records could be lost silently"),
                Ok(members) => self.write_concern.set("w", members),
                Err(_) => self.write_concern.set("w", value),
            },
            "journal" => self.write_concern.set("j", Bson::Boolean(flag()?)),
            "wtimeoutms" => self.write_concern.set("wtimeout", i64::from(number()?)),
            "connecttimeoutms" => self.connect_timeout = time(self.connect_timeout)?,
            "sockettimeoutms" => self.socket_timeout = time(self.socket_timeout)?,
            _ if IGNORED_OPTIONS.contains(&name) => {}
            _ => {
                return Err(
                    "An option is not supported; the options that take effect are authSource, \
                     authMechanism, replicaSet, directConnection, srvServiceName, srvMaxHosts, \
                     tls, tlsAllowInvalidHostnames, w, journal, wtimeoutMS, connectTimeoutMS \
                     and socketTimeoutMS",
                );
            }
        }
        Ok(())
    }
}

/// Decodes a string like Java's `URLDecoder`.
fn decode(text: &str) -> String {
    percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_hosts_credentials_and_options() {
        let text =
            "mongodb://ann:p%40ss@b:1,[::1]/shop?replicaSet=rs&TLS=true&w=2&retryWrites=true";
        let uri = Uri::parse(text).expect("valid");
        assert_eq!(uri.hosts, ["[::1]", "b:1"]);
        assert_eq!(uri.seeds[1].to_string(), "[::1]:27017");
        assert_eq!([&uri.user, uri.password.reveal(), &uri.auth_source], ["ann", "p@ss", "shop"]);
        assert!(uri.is_encrypted && uri.replica_set.as_deref() == Some("rs"));
        assert_eq!(uri.write_concern.number("w"), Some(2));
    }

    #[test]
    fn errors_do_not_quote_the_connection_string() {
        for (text, reason) in [
            ("mongodb+srv://ann:xyzzy@h,i", "exactly one host"),
            ("mongodb+srv://ann:xyzzy", "without a port"),
            ("mongodb+srv://ann:xyzzy@h/?directConnection=true", "directConnection"),
            ("mongodb://ann:xyzzy@h/?srvMaxHosts=1", "need mongodb+srv"),
            ("mongodb://ann:xyzzy@h/?authMechanism=PLAIN", "SCRAM"),
            ("mongodb://ann:xyzzy@h/?w=0", "lost"),
            ("mongodb://h/?xyzzy=1", "not supported"),
            ("mongodb://ann:12/xyzzy@h", "Expected"),
            ("mongodb://ann:xyzzy", "Expected"),
            ("mongodb://xyzzy@h", "Expected"),
        ] {
            let message = Uri::parse(text).expect_err(text).message;
            assert!(message.contains(reason) && !message.contains("xyzzy"), "{message}");
        }
    }
}
