//! Configures a connector's TLS client from Kafka's `ssl.*` settings under a connector-specific
//! prefix.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigKey, ConfigType, Importance, Settings};
use ottla_tls::ClientTls;

/// The setting names without the `ssl.` prefix, each with its documentation.
const KEYS: [(&str, &str); 14] = [
    (
        "truststore.location",
        "File with trusted certificates. Defaults to the system's certificates.",
    ),
    ("truststore.password", "Trust store password."),
    ("truststore.type", "Trust store format: JKS, PKCS12 or PEM."),
    ("truststore.certificates", "Trusted certificates in PEM format, as an alternative to a file."),
    ("keystore.location", "File with the client's private key and certificate."),
    ("keystore.password", "Key store password."),
    ("keystore.type", "Key store format: JKS, PKCS12 or PEM."),
    ("keystore.key", "The client's private key in PEM format, as an alternative to a file."),
    (
        "keystore.certificate.chain",
        "The client's certificate chain in PEM format, as an alternative to a file.",
    ),
    ("key.password", "Password for the client's private key."),
    ("protocol", "Java name of the TLS context. The newest enabled version is always used."),
    ("enabled.protocols", "Enabled TLS versions: TLSv1.2, TLSv1.3."),
    ("cipher.suites", "Java names of the allowed cipher suites."),
    (
        "endpoint.identification.algorithm",
        "Set to an empty string to disable host name verification.",
    ),
];

/// The TLS settings with this prefix instead of `ssl.`, as in `TlsKeys("https.ssl.")`.
#[derive(Clone, Copy, Debug)]
pub struct TlsKeys(pub &'static str);

impl TlsKeys {
    /// Returns the setting definitions. They all default to null, which selects Kafka's default.
    pub fn keys(self) -> Vec<ConfigKey> {
        let keys = KEYS.iter().map(|(end, documentation)| {
            let name = format!("{}{end}", self.0);
            let key = ConfigKey::new("", ConfigType::String, documentation);
            ConfigKey { name: name.clone().into(), display_name: name.into(), ..key }
        });
        keys.map(|key| key.or_null().importance(Importance::Low)).collect()
    }

    /// Loads the configured trust store and key store. The definition of `settings` must include
    /// [`keys`](Self::keys).
    ///
    /// # Errors
    /// The same as for [`client_tls`].
    pub fn load(self, settings: &Settings) -> Result<ClientTls, ConnectError> {
        let lookup = |key: &str| {
            let end = key.strip_prefix("ssl.")?;
            let value = settings.text(&format!("{}{end}", self.0))?;
            // Web forms submit empty strings for fields that were left blank.
            let is_set = !value.is_empty() || end == "endpoint.identification.algorithm";
            is_set.then(|| value.to_owned())
        };
        client_tls(self.0, &lookup, true)
    }
}

/// Configures TLS for a connector with custom setting names. `lookup` is called with Kafka's
/// names, such as `ssl.truststore.location`, and `prefix` identifies the connector's settings in
/// error messages. If `verifies` is false, any server certificate is accepted.
///
/// # Errors
/// Fails if a setting is invalid or a store cannot be read.
pub fn client_tls(
    prefix: &str,
    lookup: &dyn Fn(&str) -> Option<String>,
    verifies: bool,
) -> Result<ClientTls, ConnectError> {
    let loaded =
        if verifies { ClientTls::load(lookup) } else { ClientTls::load_unverified(lookup) };
    loaded.map_err(|error| ConnectError::config(format!("Invalid settings {prefix}*: {error}")))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::ConfigDef;

    use super::*;

    #[test]
    fn prefixed_stores_are_loaded_and_their_passwords_hidden() {
        let keys = TlsKeys("https.ssl.");
        let store =
            concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/security/fixtures/keystore.p12");
        let load = |password: &str| {
            let pairs = [
                ("https.ssl.keystore.location", store),
                ("https.ssl.keystore.type", "PKCS12"),
                ("https.ssl.keystore.password", password),
                ("https.ssl.truststore.location", ""),
            ];
            let pairs = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
            keys.load(&ConfigDef::new(keys.keys()).parse(&pairs.into()).expect("valid"))
        };
        load("secret").expect("the correct password should open the store");
        let message = load("xyzzy").expect_err("a wrong password should be rejected").message;
        assert!(message.contains("https.ssl.") && !message.contains("xyzzy"), "{message}");
        assert_eq!(keys.keys().iter().filter(|key| key.is_secret()).count(), 4);
    }
}
