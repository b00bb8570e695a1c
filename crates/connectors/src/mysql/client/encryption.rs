//! Encryption of connections, by the names that settings have in both JDBC drivers and in Debezium's connectors.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Secret;
use ottla_tls::ClientTls;

use super::settings::flag;
use crate::outbound::client_tls;

/// Kafka's keys for stores, each with its names in Debezium, Connector/J and MariaDB's driver, in lower case.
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

/// Older switches of the drivers, which count where no mode is named.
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
    /// Encrypts, does not verify the server.
    Required,
    /// Encrypts, and verifies that the certificate is trusted.
    VerifyCa,
    /// Also verifies that the certificate names the host.
    VerifyIdentity,
}

impl SslMode {
    /// The mode of a name, MySQL's or MariaDB's.
    ///
    /// # Errors
    /// There is none.
    pub fn named(name: &str) -> Result<SslMode, ConnectError> {
        Ok(match name.trim().to_ascii_lowercase().replace('-', "_").as_str() {
            "disabled" | "disable" | "false" => SslMode::Disabled,
            "preferred" => SslMode::Preferred,
            "required" | "trust" => SslMode::Required,
            "verify_ca" => SslMode::VerifyCa,
            "verify_identity" | "verify_full" | "true" => SslMode::VerifyIdentity,
            _ => {
                return Err(ConnectError::config(format!(
                    "Invalid SSL mode {name}; disabled, preferred, required, verify_ca and verify_identity are served, \
                     and MariaDB's disable, trust, verify-ca and verify-full"
                )));
            }
        })
    }
}

/// Settings of encryption.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Encryption {
    mode: Option<SslMode>,
    switches: BTreeMap<&'static str, bool>,
    /// True if the switches mean what they do in MariaDB's driver.
    pub(super) is_mariadb: bool,
    /// Values by Kafka's keys.
    stores: BTreeMap<&'static str, Secret>,
}

impl Encryption {
    /// The mode that the settings amount to.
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

    /// Sets what a name in lower case stands for. False: the name has nothing to do with encryption.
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
            self.mode = Some(SslMode::named(value)?);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn store(&mut self, key: &'static str, value: &str) {
        // Forms send empty texts for keys that are not filled in.
        if !value.is_empty() {
            self.stores.insert(key, Secret::new(value));
        }
    }

    /// Reads the stores.
    ///
    /// # Errors
    /// A file can't be read.
    pub fn tls(&self) -> Result<ClientTls, ConnectError> {
        let mode = self.mode();
        let verifies = matches!(mode, SslMode::VerifyCa | SslMode::VerifyIdentity);
        if !verifies && self.stores.keys().any(|key| key.starts_with("ssl.truststore.")) {
            tracing::warn!(
                "the trust store has no effect: the SSL modes verify_ca and verify_identity check certificates"
            );
        }
        let value_of = |key: &str| match key {
            "ssl.endpoint.identification.algorithm" => {
                Some(if mode == SslMode::VerifyIdentity { "https" } else { "" }.to_owned())
            }
            _ => self.stores.get(key).map(|value| value.reveal().to_owned()),
        };
        client_tls("ssl.", &value_of, verifies)
    }
}
