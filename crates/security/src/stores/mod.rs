//! Key stores and trust stores in PEM, PKCS12 and JKS format.
//!
//! Callers read the files. This module returns DER-encoded certificates and private keys, as TLS
//! libraries expect. PKCS12 is implemented here because the existing crates would add about thirty
//! dependencies.

mod chain;
pub mod config;
mod ec_key;
mod encryption;
mod error;
mod jks;
mod pem;
mod pkcs12;
pub mod store;

#[cfg(test)]
mod tests;

pub use config::{KeystoreConfig, TruststoreConfig};
pub use error::StoreError;
pub use pem::private_key;
pub use store::{KeyEntry, Keystore, PrivateKey, Truststore};
