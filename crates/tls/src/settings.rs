//! Protocols, ciphers and the demands on a peer, by the names that Java has for them.

use std::sync::Arc;

use rustls::SupportedProtocolVersion;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{ALL_CIPHER_SUITES, kx_group};
use rustls::version::{TLS12, TLS13};

use crate::Settings;
use crate::error::TlsError;

const PROTOCOLS: [(&str, &SupportedProtocolVersion); 2] =
    [("TLSv1.2", &TLS12), ("TLSv1.3", &TLS13)];

/// The names of `ssl.protocol` that Java knows. Both ends choose the newest version that they have enabled, so they
/// make no difference.
const CONTEXTS: [&str; 7] = ["TLS", "TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1", "SSL", "SSLv3"];

/// Kafka's own class for connections with TLS, of which this crate is the counterpart.
const OWN_FACTORY: &str = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory";

/// `ssl.client.auth`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientAuth {
    None,
    Requested,
    Required,
}

fn list(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|entry| !entry.is_empty())
}

fn invalid(key: &'static str, value: &str, reason: impl Into<String>) -> TlsError {
    TlsError::Invalid { key, value: value.to_owned(), reason: reason.into() }
}

/// `ssl.enabled.protocols`, after a look at the settings that name classes and contexts of Java.
pub(crate) fn protocols(
    settings: Settings<'_>,
) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
    let class = settings("ssl.engine.factory.class");
    if let Some(class) = class.filter(|class| !["", OWN_FACTORY].contains(&class.trim())) {
        return Err(invalid("ssl.engine.factory.class", &class, "Java classes are not loaded"));
    }
    if let Some(context) = settings("ssl.protocol").filter(|name| !CONTEXTS.contains(&name.trim()))
    {
        let reason = format!("{context} SSLContext not available");
        return Err(invalid("ssl.protocol", &context, reason));
    }
    let enabled = settings("ssl.enabled.protocols").unwrap_or_default();
    let mut versions = Vec::new();
    for name in list(&enabled) {
        let known = PROTOCOLS.iter().find(|(known, _)| *known == name);
        let (_, version) = known.ok_or_else(|| {
            let reason = format!("{name} is not supported; hint: TLSv1.2 and TLSv1.3 are");
            invalid("ssl.enabled.protocols", &enabled, reason)
        })?;
        versions.push(*version);
    }
    if versions.is_empty() {
        versions.extend(PROTOCOLS.map(|(_, version)| version));
    }
    Ok(versions)
}

/// Cryptography by ring, with the ciphers of `ssl.cipher.suites`.
pub(crate) fn provider(settings: Settings<'_>) -> Result<Arc<CryptoProvider>, TlsError> {
    // Its successor brings a second library for cryptography.
    #[allow(deprecated)]
    let mut provider = rustls::crypto::ring::default_provider();
    // Java's order. The others cost several times the processor time.
    provider.kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    let wanted = settings("ssl.cipher.suites").unwrap_or_default();
    let mut suites = Vec::new();
    for name in list(&wanted) {
        let known = ALL_CIPHER_SUITES.iter().find(|suite| java_name(suite) == name);
        suites.push(*known.ok_or_else(|| {
            let names: Vec<String> = ALL_CIPHER_SUITES.iter().map(java_name).collect();
            let reason = format!("{name} is not supported; hint: {} are", names.join(", "));
            invalid("ssl.cipher.suites", &wanted, reason)
        })?);
    }
    if suites.is_empty() {
        suites = ALL_CIPHER_SUITES.to_vec();
        // Keys of 128 bits first: they are as good, and a quarter faster.
        suites.sort_by_key(|suite| !java_name(suite).contains("AES_128_GCM"));
    }
    provider.cipher_suites = suites;
    Ok(Arc::new(provider))
}

/// The name that Java and IANA have for a cipher suite.
fn java_name(suite: &rustls::SupportedCipherSuite) -> String {
    format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
}

/// `ssl.client.auth`
pub(crate) fn client_auth(settings: Settings<'_>) -> Result<ClientAuth, TlsError> {
    const KEY: &str = "ssl.client.auth";
    let value = settings(KEY).unwrap_or_else(|| "none".to_owned());
    match value.trim().to_ascii_lowercase().as_str() {
        "none" => Ok(ClientAuth::None),
        "requested" => Ok(ClientAuth::Requested),
        "required" => Ok(ClientAuth::Required),
        _ => Err(invalid(KEY, &value, "String must be one of: required, requested, none")),
    }
}

/// `ssl.endpoint.identification.algorithm`: whether a server's certificate must name its host.
pub(crate) fn checks_host_names(settings: Settings<'_>) -> Result<bool, TlsError> {
    const KEY: &str = "ssl.endpoint.identification.algorithm";
    match settings(KEY) {
        None => Ok(true),
        Some(value) if value.trim().is_empty() => Ok(false),
        Some(value) if value.trim().eq_ignore_ascii_case("https") => Ok(true),
        Some(value) => {
            let reason = format!("Unknown identification algorithm: {value}; hint: https, or none");
            Err(invalid(KEY, &value, reason))
        }
    }
}

/// A setting that is `true` or `false`, the default.
pub(crate) fn flag(settings: Settings<'_>, key: &'static str) -> Result<bool, TlsError> {
    let Some(value) = settings(key) else { return Ok(false) };
    match value.trim().to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err(invalid(key, &value, "Expected value to be either true or false")),
    }
}
