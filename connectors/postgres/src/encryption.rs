//! TLS settings, under the names used by the JDBC driver and by Debezium's connector.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Secret;
use ottla_tls::ClientTls;

/// Default CA certificate file, relative to the home directory.
const DEFAULT_ROOTS: &str = ".postgresql/root.crt";

/// `sslmode`: whether connections are encrypted, and how much of the server's certificate is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SslMode {
    Disable,
    /// `allow`: encrypts only if the server requires it.
    Allow,
    /// `prefer`: encrypts if the server offers it.
    #[default]
    Prefer,
    /// `require`: encrypts without verifying the server's certificate.
    Require,
    /// `verify-ca`: encrypts, and verifies that the certificate is trusted.
    VerifyCa,
    /// `verify-full`: also verifies that the certificate matches the host name.
    VerifyFull,
}

/// The encryption used for a connection attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    Plain,
    /// Encrypted if the server offers it.
    Offered,
    Encrypted,
}

/// A connection's TLS settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Encryption {
    /// `sslmode`, which takes precedence over the older `ssl` and `sslfactory`.
    mode: Option<SslMode>,
    /// `ssl`
    is_enabled: bool,
    /// Whether `sslfactory` is `NonValidatingFactory`, which accepts any certificate.
    accepts_any_certificate: bool,
    /// `sslrootcert`: PEM file with the CA certificates.
    roots: Option<String>,
    /// `sslcert` and `sslkey`: the client certificate and key files. The key can be in PEM, DER or
    /// PKCS 12 format.
    certificate: Option<String>,
    key: Option<String>,
    /// `sslpassword`: the private key password.
    password: Option<Secret>,
}

impl SslMode {
    /// Parses a mode name.
    ///
    /// # Errors
    /// The name is unknown.
    pub fn parse(name: &str) -> Result<SslMode, ConnectError> {
        Ok(match name.to_ascii_lowercase().as_str() {
            "disable" => SslMode::Disable,
            "allow" => SslMode::Allow,
            "prefer" => SslMode::Prefer,
            "require" => SslMode::Require,
            "verify-ca" => SslMode::VerifyCa,
            "verify-full" => SslMode::VerifyFull,
            _ => {
                return Err(ConnectError::config(format!(
                    "Invalid sslmode value: {name}; expected disable, allow, prefer, require, \
                     verify-ca or verify-full"
                )));
            }
        })
    }

    /// Returns the connection attempts in order. Each is made only if the server rejected the
    /// previous attempt or TLS failed.
    pub fn attempts(self) -> &'static [Attempt] {
        match self {
            SslMode::Disable => &[Attempt::Plain],
            SslMode::Allow => &[Attempt::Plain, Attempt::Encrypted],
            SslMode::Prefer => &[Attempt::Offered, Attempt::Plain],
            SslMode::Require | SslMode::VerifyCa | SslMode::VerifyFull => &[Attempt::Encrypted],
        }
    }
}

impl Encryption {
    /// Returns the effective mode.
    pub fn mode(&self) -> SslMode {
        self.mode.unwrap_or(match (self.is_enabled, self.accepts_any_certificate) {
            (true, true) => SslMode::Require,
            (true, false) => SslMode::VerifyFull,
            (false, _) => SslMode::Prefer,
        })
    }

    /// Sets a JDBC URL property. Returns false if the property is unrelated to TLS.
    ///
    /// # Errors
    /// The value is not supported.
    pub fn set(&mut self, name: &str, value: &str) -> Result<bool, ConnectError> {
        let text = Some(value.to_owned()).filter(|value| !value.is_empty());
        match name {
            "sslmode" => self.mode = Some(SslMode::parse(value)?),
            "ssl" => self.is_enabled = !value.eq_ignore_ascii_case("false"),
            "sslrootcert" => self.roots = text,
            "sslcert" => self.certificate = text,
            "sslkey" => self.key = text,
            "sslpassword" => self.password = text.map(Secret::new),
            "sslfactory" if value.is_empty() || value.ends_with(".LibPQFactory") => {}
            "sslfactory" if value.ends_with(".NonValidatingFactory") => {
                self.accepts_any_certificate = true
            }
            "sslfactory" => {
                return Err(ConnectError::config(format!(
                    "sslfactory={value} is not supported because there is no JVM"
                )));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Loads the certificates.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn tls(&self) -> Result<ClientTls, ConnectError> {
        let verifies = matches!(self.mode(), SslMode::VerifyCa | SslMode::VerifyFull);
        let mut settings = self.identity()?;
        if verifies {
            let default = || {
                let path = Path::new(&std::env::var_os("HOME")?).join(DEFAULT_ROOTS);
                path.exists().then(|| path.display().to_string())
            };
            if let Some(roots) = self.roots.clone().or_else(default) {
                settings.insert("ssl.truststore.type", "PEM".to_owned());
                settings.insert("ssl.truststore.location", roots);
            }
            let checked = if self.mode() == SslMode::VerifyFull { "https" } else { "" };
            settings.insert("ssl.endpoint.identification.algorithm", checked.to_owned());
        } else if self.roots.is_some() {
            tracing::warn!(
                "sslrootcert has no effect: only sslmode verify-ca or verify-full checks \
                 certificates"
            );
        }
        let lookup = |key: &str| settings.get(key).cloned();
        let loaded =
            if verifies { ClientTls::load(&lookup) } else { ClientTls::load_unverified(&lookup) };
        loaded.map_err(|error| {
            ConnectError::config(format!(
                "invalid TLS settings for the connection to PostgreSQL: {error}"
            ))
        })
    }

    /// Returns the settings for the client certificate.
    fn identity(&self) -> Result<BTreeMap<&'static str, String>, ConnectError> {
        let password = self.password.as_ref().map(|password| password.reveal().to_owned());
        let Some(key) = &self.key else { return Ok(BTreeMap::new()) };
        if [".p12", ".pfx"].iter().any(|end| key.ends_with(end)) {
            return Ok(BTreeMap::from([
                ("ssl.keystore.type", "PKCS12".to_owned()),
                ("ssl.keystore.location", key.clone()),
                ("ssl.keystore.password", password.unwrap_or_default()),
            ]));
        }
        let read = |name: &str, path: &str| {
            std::fs::read(path)
                .map_err(|error| ConnectError::config(format!("{name}: {path}: {error}")))
        };
        let certificate = self
            .certificate
            .as_ref()
            .ok_or_else(|| ConnectError::config("sslkey needs sslcert"))?;
        let chain = String::from_utf8_lossy(&read("sslcert", certificate)?).into_owned();
        let mut settings = BTreeMap::from([
            ("ssl.keystore.type", "PEM".to_owned()),
            ("ssl.keystore.key", to_pem(&read("sslkey", key)?)),
            ("ssl.keystore.certificate.chain", chain),
        ]);
        settings.extend(password.map(|password| ("ssl.key.password", password)));
        Ok(settings)
    }
}

/// Returns a key in PEM format, converting it from DER if necessary.
fn to_pem(key: &[u8]) -> String {
    const SEQUENCE: u8 = 0x30;
    if key.first() != Some(&SEQUENCE) {
        return String::from_utf8_lossy(key).into_owned();
    }
    // The length is followed by the key's version or, for an encrypted key, by a sequence that
    // identifies the algorithm.
    let length_bytes = key
        .get(1)
        .map_or(1, |first| if first & 0x80 == 0 { 1 } else { 1 + usize::from(first & 0x7f) });
    let is_encrypted = key.get(1 + length_bytes) == Some(&SEQUENCE);
    let name = if is_encrypted { "ENCRYPTED PRIVATE KEY" } else { "PRIVATE KEY" };
    let text = STANDARD.encode(key);
    let lines: Vec<&str> =
        text.as_bytes().chunks(64).filter_map(|line| std::str::from_utf8(line).ok()).collect();
    format!("-----BEGIN {name}-----\n{}\n-----END {name}-----\n", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/security/fixtures");

    fn encryption(pairs: &[(&str, &str)]) -> Encryption {
        let mut encryption = Encryption::default();
        for (name, value) in pairs {
            assert!(encryption.set(name, value).expect("valid"), "{name}");
        }
        encryption
    }

    #[test]
    fn jdbc_driver_properties_are_recognized() {
        for (pairs, mode) in [
            (vec![], SslMode::Prefer),
            (vec![("ssl", "true")], SslMode::VerifyFull),
            (vec![("ssl", "")], SslMode::VerifyFull),
            (vec![("ssl", "false")], SslMode::Prefer),
            (vec![("sslmode", "REQUIRE"), ("ssl", "true")], SslMode::Require),
            (
                vec![("ssl", "true"), ("sslfactory", "org.postgresql.ssl.NonValidatingFactory")],
                SslMode::Require,
            ),
        ] {
            assert_eq!(encryption(&pairs).mode(), mode, "{pairs:?}");
        }
        let mut settings = Encryption::default();
        assert!(
            settings.set("sslmode", "maybe").is_err()
                && settings.set("sslfactory", "com.acme.F").is_err()
        );
        assert_eq!(settings.set("user", "x").ok(), Some(false));
    }

    #[test]
    fn certificates_of_each_form_are_read() {
        let path = |name: &str| format!("{FIXTURES}/{name}");
        let chain = path("chain.pem");
        let pem = path("key.pem");
        let store = path("keystore.p12");
        let roots = path("root.pem");
        for pairs in [
            vec![("sslmode", "verify-full"), ("sslrootcert", &roots[..])],
            vec![("sslcert", &chain), ("sslkey", &pem)],
            vec![("sslkey", &store), ("sslpassword", "secret")],
        ] {
            encryption(&pairs).tls().unwrap_or_else(|error| panic!("{pairs:?}: {error}"));
        }
        let text = std::fs::read_to_string(&pem).expect("a key");
        let base64: String = text.lines().filter(|line| !line.starts_with('-')).collect();
        let der = STANDARD.decode(base64).expect("base64");
        assert_eq!(to_pem(&der), text);
        for invalid in [
            vec![("sslmode", "verify-ca"), ("sslrootcert", "/none")],
            vec![("sslkey", &pem[..])],
            vec![("sslkey", &store), ("sslpassword", "wrong")],
        ] {
            assert!(encryption(&invalid).tls().is_err(), "{invalid:?}");
        }
    }
}
