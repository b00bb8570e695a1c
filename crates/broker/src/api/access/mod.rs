//! The broker's side of the SCRAM credential, client quota and delegation token APIs.
//!
//! Each API has a file named after it. `unexpected_sasl` handles the SASL APIs.
//! `delegation_token_requests` and `quota_addresses` reject invalid requests before they are
//! forwarded to the controller.
pub(super) mod delegation_token_requests;
mod describe_client_quotas;
mod describe_delegation_token;
mod describe_user_scram_credentials;
pub(super) mod quota_addresses;
#[cfg(test)]
mod tests;
mod unexpected_sasl;

pub(crate) use describe_client_quotas::describe_client_quotas;
pub(crate) use describe_delegation_token::describe_delegation_token;
pub(crate) use describe_user_scram_credentials::describe_user_scram_credentials;
pub(crate) use unexpected_sasl::{unexpected_authentication, unexpected_handshake};
