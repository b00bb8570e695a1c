//! The `ssl.keystore.*` and `ssl.truststore.*` settings, with Kafka's errors for conflicting
//! values.

use super::error::StoreError;
use super::store::{Contents, Keystore, Truststore};
use super::{jks, pem, pkcs12};

/// Key store settings.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct KeystoreConfig {
    /// `ssl.keystore.type`
    pub kind: Option<String>,
    /// `ssl.keystore.location`
    pub location: Option<String>,
    /// `ssl.keystore.password`
    pub password: Option<String>,
    /// `ssl.key.password`
    pub key_password: Option<String>,
    /// `ssl.keystore.key`
    pub key: Option<String>,
    /// `ssl.keystore.certificate.chain`
    pub chain: Option<String>,
}

/// Trust store settings.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct TruststoreConfig {
    /// `ssl.truststore.type`
    pub kind: Option<String>,
    /// `ssl.truststore.location`
    pub location: Option<String>,
    /// `ssl.truststore.password`
    pub password: Option<String>,
    /// `ssl.truststore.certificates`
    pub certificates: Option<String>,
}

/// Implements `Debug` with only the type and location, because the other fields may be secret.
macro_rules! hidden {
    ($($name:ident)*) => {
        $(impl std::fmt::Debug for $name {
            fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter
                    .debug_struct(stringify!($name))
                    .field("kind", &self.kind)
                    .field("location", &self.location)
                    .finish_non_exhaustive()
            }
        })*
    };
}

hidden! { KeystoreConfig TruststoreConfig }

fn invalid<T>(message: &str) -> Result<T, StoreError> {
    Err(StoreError::Config(message.to_owned()))
}

/// Returns the store type, which defaults to JKS as in Kafka.
fn kind_or_jks(kind: Option<&str>) -> &str {
    kind.map(str::trim).filter(|kind| !kind.is_empty()).unwrap_or("JKS")
}

fn is_pem(kind: Option<&str>) -> bool {
    kind_or_jks(kind) == "PEM"
}

/// Reads a JKS or PKCS12 store. Like Java, accepts either format under either type name.
fn read_binary(
    file: &[u8],
    kind: &str,
    password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Contents, StoreError> {
    if !["JKS", "PKCS12"].contains(&kind.to_ascii_uppercase().as_str()) {
        return Err(StoreError::format(format!(
            "{kind} not found; hint: stores are JKS, PKCS12 or PEM"
        )));
    }
    if file.starts_with(&jks::MAGIC) {
        jks::read(file, password, key_password)
    } else {
        pkcs12::read(file, password, key_password)
    }
}

fn text(file: &[u8]) -> Result<&str, StoreError> {
    std::str::from_utf8(file).map_err(|_| StoreError::format("the PEM file is not text"))
}

impl KeystoreConfig {
    /// Reads the settings. `value_of` looks up a setting, preferring the listener-specific value.
    #[must_use]
    pub fn new(value_of: impl Fn(&str) -> Option<String>) -> Self {
        Self {
            kind: value_of("ssl.keystore.type"),
            location: value_of("ssl.keystore.location"),
            password: value_of("ssl.keystore.password"),
            key_password: value_of("ssl.key.password"),
            key: value_of("ssl.keystore.key"),
            chain: value_of("ssl.keystore.certificate.chain"),
        }
    }

    /// Loads the key store. `file` holds the contents of `location`, if that is set. Returns `None`
    /// if no store is configured.
    ///
    /// # Errors
    /// Fails if the settings conflict, a password is wrong, or the store has no key.
    pub fn load(&self, file: Option<&[u8]>) -> Result<Option<Keystore>, StoreError> {
        let is_pem = is_pem(self.kind.as_deref());
        let kind = kind_or_jks(self.kind.as_deref());
        if let Some(key) = &self.key {
            if !is_pem {
                let message = format!(
                    "SSL private key can be specified only for PEM, but key store type is {kind}."
                );
                return invalid(&message);
            }
            let Some(chain) = &self.chain else {
                return invalid(
                    "SSL private key is specified, but certificate chain is not specified.",
                );
            };
            if self.location.is_some() {
                return invalid(
                    "Both SSL key store location and separate private key are specified.",
                );
            }
            if self.password.is_some() {
                return invalid(
                    "SSL key store password cannot be specified with PEM format, only key password may be specified.",
                );
            }
            let contents = pem::keystore(key, chain, self.key_password.as_deref());
            return contents
                .and_then(Contents::into_keystore)
                .map(Some)
                .map_err(inline("keystore"));
        }
        if self.chain.is_some() {
            return invalid("SSL certificate chain is specified, but private key is not specified");
        }
        let Some(location) = &self.location else {
            return match self.password {
                Some(_) => {
                    invalid("SSL key store is not specified, but key store password is specified.")
                }
                None => Ok(None),
            };
        };
        if is_pem && self.password.is_some() {
            return invalid(
                "SSL key store password cannot be specified with PEM format, only key password may be specified",
            );
        }
        if !is_pem && self.password.is_none() {
            return invalid("SSL key store is specified, but key store password is not specified.");
        }
        let file = file.unwrap_or_default();
        let password = self.password.as_deref();
        let key_password = self.key_password.as_deref();
        let contents = if is_pem {
            text(file).and_then(|text| pem::keystore(text, text, key_password))
        } else {
            read_binary(file, kind, password, key_password.or(password))
        };
        contents.and_then(Contents::into_keystore).map(Some).map_err(at("keystore", location, kind))
    }
}

impl TruststoreConfig {
    /// Reads the settings. `value_of` looks up a setting, preferring the listener-specific value.
    #[must_use]
    pub fn new(value_of: impl Fn(&str) -> Option<String>) -> Self {
        Self {
            kind: value_of("ssl.truststore.type"),
            location: value_of("ssl.truststore.location"),
            password: value_of("ssl.truststore.password"),
            certificates: value_of("ssl.truststore.certificates"),
        }
    }

    /// Loads the trust store. `file` holds the contents of `location`, if that is set. Returns
    /// `None` if no store is configured.
    ///
    /// # Errors
    /// Fails if the settings conflict, the password is wrong, or the store has no certificate.
    pub fn load(&self, file: Option<&[u8]>) -> Result<Option<Truststore>, StoreError> {
        let is_pem = is_pem(self.kind.as_deref());
        let kind = kind_or_jks(self.kind.as_deref());
        if let Some(certificates) = &self.certificates {
            if !is_pem {
                let message = format!(
                    "SSL trust store certs can be specified only for PEM, but trust store type is {kind}."
                );
                return invalid(&message);
            }
            if self.location.is_some() {
                return invalid(
                    "Both SSL trust store location and separate trust certificates are specified.",
                );
            }
            if self.password.is_some() {
                return invalid("SSL trust store password cannot be specified for PEM format.");
            }
            let contents = pem::truststore(certificates);
            return contents
                .and_then(Contents::into_truststore)
                .map(Some)
                .map_err(inline("truststore"));
        }
        let Some(location) = &self.location else {
            return match self.password {
                Some(_) => invalid(
                    "SSL trust store is not specified, but trust store password is specified.",
                ),
                None => Ok(None),
            };
        };
        if is_pem && self.password.is_some() {
            return invalid("SSL trust store password cannot be specified for PEM format.");
        }
        let file = file.unwrap_or_default();
        let password = self.password.as_deref();
        let contents = if is_pem {
            text(file).and_then(pem::truststore)
        } else {
            read_binary(file, kind, password, None)
        };
        contents.and_then(Contents::into_truststore).map(Some).map_err(at(
            "truststore",
            location,
            kind,
        ))
    }
}

fn at<'a>(
    what: &'static str,
    location: &'a str,
    kind: &'a str,
) -> impl FnOnce(StoreError) -> StoreError + 'a {
    move |source| StoreError::Load {
        what,
        location: location.to_owned(),
        kind: kind.to_owned(),
        source: Box::new(source),
    }
}

fn inline(what: &'static str) -> impl FnOnce(StoreError) -> StoreError {
    move |source| StoreError::Config(format!("Invalid PEM {what} configs: {source}"))
}
