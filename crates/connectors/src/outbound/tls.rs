//! TLS of a connector's client, by Kafka's `ssl.…` keys behind a prefix.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigKey, ConfigType, Importance, Settings};
use ottla_tls::ClientTls;

/// Keys without their `ssl.`, each with its documentation.
const KEYS: [(&str, &str); 14] = [
    ("truststore.location", "File with trusted certificates; without any, the system's count."),
    ("truststore.password", "Password of the trust store."),
    ("truststore.type", "Format of the trust store: JKS, PKCS12 or PEM."),
    ("truststore.certificates", "Trusted certificates in PEM, in place of a file."),
    ("keystore.location", "File with the client's own key and certificate."),
    ("keystore.password", "Password of the key store."),
    ("keystore.type", "Format of the key store: JKS, PKCS12 or PEM."),
    ("keystore.key", "The client's key in PEM, in place of a file."),
    ("keystore.certificate.chain", "The client's certificates in PEM, in place of a file."),
    ("key.password", "Password of the client's key."),
    ("protocol", "Java's name of the TLS context; the newest enabled version is used."),
    ("enabled.protocols", "Versions of TLS that may be used: TLSv1.2, TLSv1.3."),
    ("cipher.suites", "Cipher suites that may be used, by Java's names."),
    ("endpoint.identification.algorithm", "Empty to accept a certificate that names another host."),
];

/// The keys of TLS that begin with this in place of `ssl.`: `TlsKeys("https.ssl.")`.
#[derive(Clone, Copy, Debug)]
pub struct TlsKeys(pub &'static str);

impl TlsKeys {
    /// Definitions for the connector's table. All are null by default, which stands for Kafka's defaults.
    pub fn keys(self) -> Vec<ConfigKey> {
        let keys = KEYS.iter().map(|(end, documentation)| {
            let name = format!("{}{end}", self.0);
            let key = ConfigKey::new("", ConfigType::String, documentation);
            ConfigKey { name: name.clone().into(), display_name: name.into(), ..key }
        });
        keys.map(|key| key.or_null().importance(Importance::Low)).collect()
    }

    /// Reads the stores that `settings` name, whose table has [`keys`](Self::keys).
    ///
    /// # Errors
    /// As [`client_tls`].
    pub fn load(self, settings: &Settings) -> Result<ClientTls, ConnectError> {
        let value_of = |key: &str| {
            let end = key.strip_prefix("ssl.")?;
            let value = settings.text(&format!("{}{end}", self.0))?;
            // Forms send empty texts for keys that are not filled in.
            let is_given = !value.is_empty() || end == "endpoint.identification.algorithm";
            is_given.then(|| value.to_owned())
        };
        client_tls(self.0, &value_of, true)
    }
}

/// TLS for a connector whose keys have names of their own. `value_of` is asked for Kafka's: `ssl.truststore.location`.
/// `prefix` is the beginning of the connector's, for messages. Without `verifies` any certificate of a server is accepted.
///
/// # Errors
/// A setting is invalid, or a store can't be read.
pub fn client_tls(
    prefix: &str,
    value_of: &dyn Fn(&str) -> Option<String>,
    verifies: bool,
) -> Result<ClientTls, ConnectError> {
    let loaded = match verifies {
        true => ClientTls::load(value_of),
        false => ClientTls::load_unverified(value_of),
    };
    loaded.map_err(|error| ConnectError::config(format!("Invalid settings {prefix}*: {error}")))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::ConfigDef;

    use super::*;

    #[test]
    fn stores_behind_a_prefix_are_read_and_their_passwords_hidden() {
        let keys = TlsKeys("https.ssl.");
        let store = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/fixtures/keystore.p12");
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
        load("secret").expect("the store's password");
        let message = load("xyzzy").expect_err("another password").message;
        assert!(message.contains("https.ssl.") && !message.contains("xyzzy"), "{message}");
        assert_eq!(keys.keys().iter().filter(|key| key.is_secret()).count(), 4);
    }
}
