//! The local keys and certificates, and the choice of which to present to a peer.

use std::sync::Arc;

use ottla_security::certificate::{Certificate, Details};
use ottla_security::stores::{KeyEntry, Keystore, PrivateKey};
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::{CertifiedKey, SigningKey};

use crate::error::TlsError;

/// A store's keys, in store order. Never empty.
#[derive(Debug)]
pub(crate) struct Identity(Vec<Arc<CertifiedKey>>);

impl Identity {
    pub(crate) fn new(store: &Keystore, provider: &CryptoProvider) -> Result<Self, TlsError> {
        let entries = store.entries.iter().map(|entry| certified(entry, provider).map(Arc::new));
        entries.collect::<Result<_, _>>().map(Self)
    }
}

/// Returns the first key with a signature scheme that the peer supports.
fn first_for<'a>(
    schemes: &[SignatureScheme],
    mut entries: impl Iterator<Item = &'a Arc<CertifiedKey>>,
) -> Option<Arc<CertifiedKey>> {
    entries.find(|entry| entry.key.choose_scheme(schemes).is_some()).cloned()
}

impl ResolvesServerCert for Identity {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        first_for(hello.signature_schemes(), self.0.iter())
    }
}

impl ResolvesClientCert for Identity {
    /// As in Java, a client presents no certificate unless it has one from a CA that the server
    /// lists.
    fn resolve(
        &self,
        authorities: &[&[u8]],
        schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        let is_known = |entry: &CertifiedKey| {
            let mut chain = entry.cert.iter().filter_map(|certificate| Details::read(certificate));
            chain.any(|details| {
                authorities.contains(&details.issuer) || authorities.contains(&details.subject)
            })
        };
        let known = self.0.iter().filter(|entry| authorities.is_empty() || is_known(entry));
        first_for(schemes, known)
    }

    fn has_certs(&self) -> bool {
        true
    }
}

fn certified(entry: &KeyEntry, provider: &CryptoProvider) -> Result<CertifiedKey, TlsError> {
    let invalid =
        |reason: &str| TlsError::Key { alias: entry.alias.clone(), reason: reason.to_owned() };
    let leaf = entry.chain.first().ok_or_else(|| invalid("it has no certificate"))?;
    let key = signing_key(&entry.key, leaf, provider).ok_or_else(|| {
        invalid(
            "its type is not supported; hint: use an RSA key of 2048 to 4096 bits, an EC key \
             on secp256r1 or secp384r1, or an Ed25519 key",
        )
    })?;
    let certified = Details::read(leaf.der()).map(|details| details.public_key);
    if key.public_key().is_some_and(|public_key| certified != Some(&*public_key)) {
        return Err(invalid("the certificate belongs to another key"));
    }
    let chain =
        entry.chain.iter().map(|certificate| CertificateDer::from(certificate.der().to_vec()));
    Ok(CertifiedKey::new(chain.collect(), key))
}

fn signing_key(
    key: &PrivateKey,
    certificate: &Certificate,
    provider: &CryptoProvider,
) -> Option<Arc<dyn SigningKey>> {
    let load = |key: &PrivateKey| {
        let der = PrivatePkcs8KeyDer::from(key.0.clone());
        provider.key_provider.load_private_key(der.into()).ok()
    };
    load(key).or_else(|| load(&key.with_public_part(certificate)?))
}
