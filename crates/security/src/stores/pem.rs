//! PEM: Base64 between `-----BEGIN …-----` and `-----END …-----`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::encryption;
use super::error::StoreError;
use super::store::{Contents, KeyEntry, PrivateKey};
use crate::certificate::Certificate;

const HINT: &str = "hint: convert it with openssl pkcs8 -topk8";

/// A section: its label, such as `CERTIFICATE`, and its bytes.
struct Section {
    label: String,
    der: Vec<u8>,
}

/// Parses all sections, ignoring text between them and header lines that contain a colon. In a
/// property value, everything may be on one line.
fn sections(text: &str) -> Result<Vec<Section>, StoreError> {
    let mut sections = Vec::new();
    let mut rest = text;
    while let Some((_, section)) = rest.split_once("-----BEGIN") {
        let parts = section.split_once("-----").and_then(|(label, section)| {
            let (body, after) = section.split_once("-----END")?;
            Some((label.trim(), body, after.split_once("-----")?.1))
        });
        let Some((label, body, after)) = parts else { break };
        let lines = body.lines().filter(|line| !line.contains(':'));
        let base64: String = lines.flat_map(str::split_whitespace).collect();
        let der = BASE64
            .decode(base64)
            .map_err(|_| StoreError::format(format!("PEM section {label} is not valid Base64")))?;
        sections.push(Section { label: label.to_owned(), der });
        rest = after;
    }
    Ok(sections)
}

fn certificates(text: &str) -> Result<Vec<Certificate>, StoreError> {
    let found =
        sections(text)?.into_iter().filter(|section| section.label.ends_with("CERTIFICATE"));
    let certificates = found
        .map(|section| {
            Certificate::from_der(section.der)
                .map_err(|error| StoreError::format(error.to_string()))
        })
        .collect::<Result<Vec<_>, _>>()?;
    if certificates.is_empty() {
        Err(StoreError::format("No matching CERTIFICATE entries in PEM file"))
    } else {
        Ok(certificates)
    }
}

/// Parses the only private key in PEM text, decrypting it with `password` if necessary.
///
/// # Errors
/// Fails if there is not exactly one key, the password is wrong, or the key is not in PKCS #8
/// format.
pub fn private_key(text: &str, password: Option<&str>) -> Result<PrivateKey, StoreError> {
    let found: Vec<Section> = sections(text)?
        .into_iter()
        .filter(|section| section.label.ends_with("PRIVATE KEY"))
        .collect();
    let [section] = &found[..] else {
        return Err(match found.len() {
            0 => StoreError::format("No matching PRIVATE KEY entries in PEM file"),
            count => StoreError::format(format!("Expected one private key, but found {count}")),
        });
    };
    match (section.label.as_str(), password) {
        ("PRIVATE KEY", _) => Ok(PrivateKey(section.der.clone())),
        ("ENCRYPTED PRIVATE KEY", Some(password)) => {
            encryption::decrypt_key(&section.der, password).map(PrivateKey)
        }
        ("ENCRYPTED PRIVATE KEY", None) => {
            Err(StoreError::format("the private key is encrypted; hint: set ssl.key.password"))
        }
        (label, _) => Err(StoreError::format(format!(
            "Private key could not be loaded: {label} is not PKCS 8; {HINT}"
        ))),
    }
}

/// Parses a private key and its certificate chain.
pub(super) fn keystore(
    key: &str,
    chain: &str,
    password: Option<&str>,
) -> Result<Contents, StoreError> {
    let key = private_key(key, password)?;
    let entry = KeyEntry { alias: "kafka".to_owned(), key, chain: certificates(chain)? };
    Ok(Contents { keys: vec![entry], trusted: Vec::new() })
}

/// Parses trusted certificates.
pub(super) fn truststore(text: &str) -> Result<Contents, StoreError> {
    Ok(Contents { keys: Vec::new(), trusted: certificates(text)? })
}
