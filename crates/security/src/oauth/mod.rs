//! The OAUTHBEARER mechanism (RFC 7628), which authenticates with tokens instead of passwords.

mod assertion;
mod groups_claim;
mod jwt;
#[cfg(feature = "ring")]
pub mod keys;
mod message;
pub mod retrieve;
pub(crate) mod server;
pub mod unsecured;
#[cfg(feature = "ring")]
pub mod validator;

#[cfg(test)]
mod tests;

pub use assertion::{AssertionSigner, AssertionSource};
pub use groups_claim::GroupsClaim;
pub use jwt::{Token, TokenError, expires_at_ms};
#[cfg(feature = "ring")]
pub use keys::{KeySet, KeySetError};
pub(crate) use message::{ClientMessage, validate_extension};
pub use retrieve::{ClientCredentials, TokenRequest, token_from_file, token_from_response};
pub use unsecured::UnsecuredSettings;
#[cfg(feature = "ring")]
pub use validator::TokenSettings;
