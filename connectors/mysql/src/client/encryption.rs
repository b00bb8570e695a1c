//! TLS settings, under the names used by both JDBC drivers and by Debezium's connectors.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Secret;
use ottla_connectors_common::outbound::client_tls;
use ottla_tls::ClientTls;

use super::settings::flag;

/// Kafka's TLS settings, each with its lowercase equivalents in Debezium, Connector/J and MariaDB's
/// driver.
const STORES: [(&str, &[&str]); 9] = [
    ("ssl.truststore.location", &["ssl.truststore", "trustcertificatekeystoreurl", "truststore"]),
    (
        "ssl.truststore.password",
        &["ssl.truststore.password", "trustcertificatekeystorepassword", "truststorepassword"],
    ),
    ("ssl.truststore.type", &["trustcertificatekeystoretype", "truststoretype"]),
    ("ssl.keystore.location", &["ssl.keystore", "clientcertificatekeystoreurl", "keystore"]),
    (
        "ssl.keystore.password",
        &["ssl.keystore.password", "clientcertificatekeystorepassword", "keystorepassword"],
    ),
    ("ssl.keystore.type", &["clientcertificatekeystoretype", "keystoretype"]),
    ("ssl.key.password", &["keypassword"]),
    ("ssl.enabled.protocols", &["tlsversions", "enabledtlsprotocols", "enabledsslprotocolsuites"]),
    ("ssl.cipher.suites", &["tlsciphersuites", "enabledsslciphersuites"]),
];

/// Legacy boolean driver properties, which apply if no SSL mode is set.
const SWITCHES: [&str; 5] = [
    "usessl",
    "requiressl",
    "verifyservercertificate",
    "trustservercertificate",
    "disablesslhostnameverification",
];

/// Whether connections are encrypted, and how much of the server's certificate is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SslMode {
    Disabled,
    /// Encrypts if the server offers it.
    #[default]
    Preferred,
    /// Encrypts without verifying the server's certificate.
    Required,
    /// Encrypts, and verifies that the certificate is trusted.
    VerifyCa,
    /// Also verifies that the certificate matches the host name.
    VerifyIdentity,
}

impl SslMode {
    /// Parses a MySQL or MariaDB mode name.
    ///
    /// # Errors
    /// The name is unknown.
    pub fn from_name(name: &str) -> Result<SslMode, ConnectError> {
        Ok(match name.trim().to_ascii_lowercase().replace('-', "_").as_str() {
            "disabled" | "disable" | "false" => SslMode::Disabled,
            "preferred" => SslMode::Preferred,
            "required" | "trust" => SslMode::Required,
            "verify_ca" => SslMode::VerifyCa,
            "verify_identity" | "verify_full" | "true" => SslMode::VerifyIdentity,
            _ => {
                return Err(ConnectError::config(format!(
                    "Invalid SSL mode {name}; expected disabled, preferred, required, \
                     verify_ca or verify_identity, or MariaDB's disable, trust, verify-ca or \
                     verify-full"
                )));
            }
        })
    }
}

/// A connection's TLS settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Encryption {
    mode: Option<SslMode>,
    switches: BTreeMap<&'static str, bool>,
    /// Whether `switches` follow the semantics of MariaDB's driver.
    pub(super) is_mariadb: bool,
    /// Values keyed by Kafka setting name.
    stores: BTreeMap<&'static str, Secret>,
}

impl Encryption {
    /// Returns the effective mode.
    pub fn mode(&self) -> SslMode {
        let is_on = |name: &str| self.switches.get(name) == Some(&true);
        let is_strict = self.is_mariadb && is_on("usessl");
        self.mode.unwrap_or(match self.switches.get("usessl") {
            Some(false) => SslMode::Disabled,
            _ if is_strict && is_on("trustservercertificate") => SslMode::Required,
            _ if is_strict && is_on("disablesslhostnameverification") => SslMode::VerifyCa,
            _ if is_strict => SslMode::VerifyIdentity,
            _ if is_on("verifyservercertificate") => SslMode::VerifyCa,
            _ if is_on("requiressl") => SslMode::Required,
            _ => SslMode::Preferred,
        })
    }

    /// Sets a property by its lowercase name. Returns false if the property is unrelated to TLS.
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<bool, ConnectError> {
        if let Some((key, _)) = STORES.iter().find(|(_, names)| names.contains(&name)) {
            let path = value.strip_prefix("file://").or_else(|| value.strip_prefix("file:"));
            self.store(key, path.filter(|_| key.ends_with(".location")).unwrap_or(value));
        } else if let Some(switch) = SWITCHES.into_iter().find(|switch| *switch == name) {
            self.switches.insert(switch, flag(name, value)?);
        } else if name == "serversslcert" {
            let is_inline = value.starts_with("-----");
            let key =
                if is_inline { "ssl.truststore.certificates" } else { "ssl.truststore.location" };
            self.store(key, value);
            self.store("ssl.truststore.type", "PEM");
        } else if name == "sslmode" || name == "ssl.mode" {
            self.mode = Some(SslMode::from_name(value)?);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn store(&mut self, key: &'static str, value: &str) {
        // Web forms submit empty strings for settings that were left blank.
        if !value.is_empty() {
            self.stores.insert(key, Secret::new(value));
        }
    }

    /// Loads the key store and trust store.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn tls(&self) -> Result<ClientTls, ConnectError> {
        let mode = self.mode();
        let verifies = matches!(mode, SslMode::VerifyCa | SslMode::VerifyIdentity);
        if !verifies && self.stores.keys().any(|key| key.starts_with("ssl.truststore.")) {
            ottla_connect_warnings::warn(
                "trust store",
                "the trust store has no effect: only the SSL modes verify_ca and \
                 verify_identity check certificates",
            );
        }
        let lookup = |key: &str| match key {
            "ssl.endpoint.identification.algorithm" => {
                Some(if mode == SslMode::VerifyIdentity { "https" } else { "" }.to_owned())
            }
            _ => self.stores.get(key).map(|value| value.reveal().to_owned()),
        };
        client_tls("ssl.", &lookup, verifies)
    }
}
