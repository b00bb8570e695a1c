//! Format-independent store entries.

use std::fmt;

use super::chain;
use super::error::StoreError;
use crate::certificate::Certificate;

/// A DER-encoded PKCS #8 private key.
#[derive(Clone, PartialEq, Eq)]
pub struct PrivateKey(pub Vec<u8>);

impl fmt::Debug for PrivateKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PrivateKey([hidden])")
    }
}

/// A private key and its certificate chain, leaf first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyEntry {
    pub alias: String,
    pub key: PrivateKey,
    pub chain: Vec<Certificate>,
}

/// The private keys of a server or client. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keystore {
    pub entries: Vec<KeyEntry>,
}

/// Trusted certificates. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Truststore {
    pub certificates: Vec<Certificate>,
}

/// A file's contents, before they are interpreted as a key store or trust store.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) keys: Vec<KeyEntry>,
    pub(super) trusted: Vec<Certificate>,
}

impl Contents {
    /// Adds a private key entry. If the key was not decrypted, as in a trust store, its certificate
    /// is trusted instead, as in Java.
    pub(super) fn push(&mut self, alias: String, key: Option<PrivateKey>, chain: Vec<Certificate>) {
        match key {
            Some(key) => self.keys.push(KeyEntry { alias, key, chain }),
            None => self.trusted.extend(chain.into_iter().next()),
        }
    }

    pub(super) fn into_keystore(self) -> Result<Keystore, StoreError> {
        let mut entries = self.keys;
        if entries.is_empty() {
            return Err(StoreError::format("it has no private key"));
        }
        for entry in &mut entries {
            entry.chain = chain::ordered(std::mem::take(&mut entry.chain))?;
        }
        Ok(Keystore { entries })
    }

    pub(super) fn into_truststore(self) -> Result<Truststore, StoreError> {
        let certificates = self.trusted;
        if certificates.is_empty() {
            return Err(StoreError::format("it has no trusted certificate"));
        }
        Ok(Truststore { certificates })
    }
}

impl Keystore {
    /// Checks that `new` may replace `self` at runtime, according to `ssl.allow.dn.changes` and
    /// `ssl.allow.san.changes`.
    ///
    /// # Errors
    /// Fails if the number of entries differs, or if an entry changes its subject or drops an
    /// alternative name.
    pub fn check_replacement(
        &self,
        new: &Self,
        allows_other_names: bool,
        allows_fewer_alternatives: bool,
    ) -> Result<(), StoreError> {
        if allows_other_names && allows_fewer_alternatives {
            return Ok(());
        }
        let old_count = self.entries.len();
        let new_count = new.entries.len();
        if old_count != new_count {
            return Err(StoreError::Config(format!(
                "Keystore entries do not match, existing store contains {old_count} entries, new store contains \
                 {new_count} entries"
            )));
        }
        for (old, new) in self.entries.iter().zip(&new.entries) {
            let (Some(old_leaf), Some(new_leaf)) = (old.chain.first(), new.chain.first()) else {
                continue;
            };
            let old_name = old_leaf.subject();
            let new_name = new_leaf.subject();
            if !allows_other_names && old_name.to_lowercase() != new_name.to_lowercase() {
                return Err(StoreError::Config(format!(
                    "Keystore DistinguishedName does not match:  existing={{alias={}, DN={old_name}}}, \
                     new={{alias={}, DN={new_name}}}",
                    old.alias, new.alias
                )));
            }
            if !allows_fewer_alternatives && !new_leaf.has_names_of(old_leaf) {
                return Err(StoreError::Config(format!(
                    "Keystore SubjectAltNames do not match:  the new certificate of {} lacks names of the old one",
                    new.alias
                )));
            }
        }
        Ok(())
    }
}
