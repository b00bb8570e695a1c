//! Finds the process's AWS credentials, and signs the tokens of Amazon MSK's IAM login.
//!
//! Object storage and Kafka clients share this crate, so that both use the same identity. It does
//! not use an AWS SDK, which every application of the client would have to compile.
//!
//! # Layout
//! - `credentials`: access keys
//! - `provider`: the order in which sources of credentials are tried
//! - `profile`: the shared credentials file
//! - `role`: caching and renewal of temporary credentials
//! - `service`: requests for temporary credentials
//! - [`msk`]: tokens and regions of Amazon MSK (no I/O)
//! - `error`: failures to obtain credentials

mod credentials;
mod error;
pub mod msk;
mod profile;
mod provider;
mod role;
mod service;

pub use credentials::{Credentials, Secret};
pub use error::CredentialsError;
pub use provider::CredentialsProvider;

/// Looks up an environment variable. An empty variable must be reported as `None`.
pub type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns the domain of the service endpoints in a region.
#[must_use]
pub fn domain(region: &str) -> &'static str {
    if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" }
}
