//! Settings for protocols, cipher suites and peer verification, using Java's names.

use std::sync::Arc;

use rustls::SupportedProtocolVersion;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{ALL_CIPHER_SUITES, kx_group};
use rustls::version::{TLS12, TLS13};

use crate::Settings;
use crate::error::TlsError;

const PROTOCOLS: [(&str, &SupportedProtocolVersion); 2] =
    [("TLSv1.2", &TLS12), ("TLSv1.3", &TLS13)];

/// The `ssl.protocol` values that Java accepts. They have no effect, because the handshake selects
/// the newest version that both sides have enabled.
const CONTEXTS: [&str; 7] = ["TLS", "TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1", "SSL", "SSLv3"];

/// Kafka's default SSL engine factory, which this crate replaces.
const DEFAULT_FACTORY: &str = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory";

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

/// Parses `ssl.enabled.protocols`, after validating `ssl.engine.factory.class` and `ssl.protocol`.
pub(crate) fn protocols(
    settings: Settings<'_>,
) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
    let class = settings("ssl.engine.factory.class");
    if let Some(class) = class.filter(|class| !["", DEFAULT_FACTORY].contains(&class.trim())) {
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
            let reason =
                format!("{name} is not supported; hint: TLSv1.2 and TLSv1.3 are supported");
            invalid("ssl.enabled.protocols", &enabled, reason)
        })?;
        versions.push(*version);
    }
    if versions.is_empty() {
        versions.extend(PROTOCOLS.map(|(_, version)| version));
    }
    Ok(versions)
}

/// Returns the ring crypto provider, restricted to `ssl.cipher.suites`.
pub(crate) fn provider(settings: Settings<'_>) -> Result<Arc<CryptoProvider>, TlsError> {
    // The replacement would pull in a second cryptography library.
    #[allow(deprecated)]
    let mut provider = rustls::crypto::ring::default_provider();
    // This is Java's order. The other groups take several times as much CPU time.
    provider.kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    let requested = settings("ssl.cipher.suites").unwrap_or_default();
    let mut suites = Vec::new();
    for name in list(&requested) {
        let known = ALL_CIPHER_SUITES.iter().find(|suite| java_name(suite) == name);
        suites.push(*known.ok_or_else(|| {
            let names: Vec<String> = ALL_CIPHER_SUITES.iter().map(java_name).collect();
            let reason = format!("{name} is not supported; hint: use one of {}", names.join(", "));
            invalid("ssl.cipher.suites", &requested, reason)
        })?);
    }
    if suites.is_empty() {
        suites = ALL_CIPHER_SUITES.to_vec();
        // Prefer 128-bit keys, which are strong enough and 25% faster.
        suites.sort_by_key(|suite| !java_name(suite).contains("AES_128_GCM"));
    }
    provider.cipher_suites = suites;
    Ok(Arc::new(provider))
}

/// Returns the Java and IANA name of a cipher suite.
fn java_name(suite: &rustls::SupportedCipherSuite) -> String {
    format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
}

/// Parses `ssl.client.auth`.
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

/// Returns whether `ssl.endpoint.identification.algorithm` enables host name verification.
pub(crate) fn checks_host_names(settings: Settings<'_>) -> Result<bool, TlsError> {
    const KEY: &str = "ssl.endpoint.identification.algorithm";
    match settings(KEY) {
        None => Ok(true),
        Some(value) if value.trim().is_empty() => Ok(false),
        Some(value) if value.trim().eq_ignore_ascii_case("https") => Ok(true),
        Some(value) => {
            let reason = format!(
                "Unknown identification algorithm: {value}; hint: use https or an empty value"
            );
            Err(invalid(KEY, &value, reason))
        }
    }
}

/// Parses a boolean setting that defaults to `false`.
pub(crate) fn flag(settings: Settings<'_>, key: &'static str) -> Result<bool, TlsError> {
    let Some(value) = settings(key) else { return Ok(false) };
    match value.trim().to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err(invalid(key, &value, "Expected value to be either true or false")),
    }
}
