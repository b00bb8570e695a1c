//! OAUTHBEARER (RFC 7628): tokens instead of passwords.
//!
//! # Layout
//! - `jwt`: the three parts of a token, and its claims
//! - [`keys`]: key sets, and signatures
//! - [`validator`]: signed tokens; [`unsecured`]: tokens without a signature, for tests and development
//! - `message`: the client's message; `server`: a server's side of a login
//! - [`retrieve`]: the client's way to a token: a file, or a request to its issuer; `assertion`: a signature in place of
//!   a secret

mod assertion;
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
pub use jwt::{Token, TokenError, expires_at_ms};
#[cfg(feature = "ring")]
pub use keys::{KeySet, KeySetError};
pub(crate) use message::{ClientMessage, validate_extension};
pub use retrieve::{ClientCredentials, TokenRequest, token_from_file, token_from_response};
pub use unsecured::UnsecuredSettings;
#[cfg(feature = "ring")]
pub use validator::TokenSettings;
