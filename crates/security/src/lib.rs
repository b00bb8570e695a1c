//! Pure. Kafka's security rules: logins, permissions, quotas, delegation tokens, certificates and key stores.
//!
//! Bytes, texts and times come in, decisions come out. Settings have Kafka's names, errors its words. Secrets stay
//! out of every `Debug` and error text.
//!
//! # Use
//! **The broker's router** keeps an [`acl::Authorizer`] beside the metadata image. It changes a clone of it by the
//! entries that a delta adds and removes, and publishes that. A check names the caller, the operation and the
//! resource: [`Authorizer::authorize`](acl::Authorizer::authorize). Its [`Verdict`](acl::Verdict) has the reason for
//! the audit log. APIs that report `authorizedOperations` take
//! [`Authorizer::authorized_operations`](acl::Authorizer::authorized_operations). After a request the broker counts
//! its bytes and its time in [`quota::ClientQuotas`], which return the delay for the client.
//!
//! **A listener** has an optional step for TLS and one for SASL. [`stores`] give certificates and keys for the first;
//! the peer's certificate becomes a principal by [`certificate::Certificate::subject`] and
//! [`certificate::PrincipalRules`]. For the second each connection has a [`sasl::SaslSession`]: it answers
//! SaslHandshake and SaslAuthenticate, and has the [`Login`](sasl::Login) and its end. [`sasl::Accounts`] is what it
//! looks up, implemented over the metadata image and the login modules of [`jaas`]. [`quota::ConnectionRates`]
//! decide whether a new connection is served.
//!
//! **A client** reads its properties into a [`sasl::ClientLogin`], which starts a [`sasl::SaslClient`] for each
//! connection: a first message, then an answer to each of the server's.
//!
//! **The controller** turns requests into records: [`acl::Acl::to_record`], [`scram::ScramCredential::to_record`],
//! and [`delegation_token::DelegationTokens`], which creates, renews and expires tokens.
//!
//! # Layout
//! - [`principal`]: identities, such as `User:alice`
//! - [`acl`]: entries, filters and the authorizer
//! - [`sasl`]: sessions and mechanisms; [`scram`] and [`oauth`]: the larger ones; [`jaas`]: login modules
//! - [`delegation_token`]: tokens that stand in for a principal
//! - [`quota`]: rates of clients and of connections
//! - [`certificate`]: names in certificates; [`stores`]: PEM, PKCS12 and JKS
//!
//! `fixtures/make.sh` writes the certificates, stores and tokens that the tests read, by keytool and OpenSSL.

// Some helpers for DER and JWT are used only by the modules that need ring.
#![cfg_attr(not(feature = "ring"), allow(dead_code))]

pub mod acl;
pub mod certificate;
#[cfg(feature = "ring")]
pub mod delegation_token;
pub mod jaas;
pub mod oauth;
pub mod principal;
pub mod quota;
pub mod sasl;
pub mod scram;
#[cfg(feature = "ring")]
pub mod stores;

pub use principal::{NotAPrincipal, Principal};
