//! Delegation tokens (KIP-48): CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and
//! DescribeDelegationToken.

use std::fmt;

use bytes::Bytes;
use ottla_security::Principal;
use ottla_wire::messages::create_delegation_token_request::CreatableRenewers;
use ottla_wire::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use ottla_wire::messages::describe_delegation_token_response::DescribedDelegationToken;
use ottla_wire::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse, RenewDelegationTokenRequest,
    RenewDelegationTokenResponse,
};

use super::Admin;
use crate::cluster::Target;
use crate::error::{ApiError, Error};

/// A token to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewDelegationToken {
    /// The token's owner, or `None` for this client's principal (KIP-373).
    pub owner: Option<Principal>,
    /// Principals that may renew the token in addition to its owner.
    pub renewers: Vec<Principal>,
    /// The maximum lifetime in milliseconds, or -1 to use `delegation.token.max.lifetime.ms`.
    pub lifetime_max_ms: i64,
}

/// A delegation token: short-lived credentials for authenticating as the token's owner.
#[derive(Clone, PartialEq, Eq)]
pub struct DelegationToken {
    /// The token ID, used as the SASL username.
    pub token_id: String,
    /// The token's secret. Its base64 encoding is the SASL password.
    pub hmac: Bytes,
    /// The principal that the token authenticates as.
    pub owner: Principal,
    /// The principal that created the token. Always the owner with brokers older than 3.3.
    pub requester: Principal,
    /// Principals that may renew the token in addition to its owner.
    pub renewers: Vec<Principal>,
    /// The creation time, in milliseconds since the Unix epoch.
    pub issued_ms: i64,
    /// When the token expires unless it is renewed, in milliseconds since the Unix epoch.
    pub expires_ms: i64,
    /// The time beyond which the token cannot be renewed, in milliseconds since the Unix epoch.
    pub max_ms: i64,
}

/// Omits the secret.
impl fmt::Debug for DelegationToken {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("DelegationToken")
            .field("token_id", &self.token_id)
            .field("owner", &self.owner)
            .field("expires_ms", &self.expires_ms)
            .finish_non_exhaustive()
    }
}

impl Admin {
    /// Creates a delegation token. The connection must be authenticated, but not with a delegation
    /// token.
    pub async fn create_delegation_token(
        &self,
        token: &NewDelegationToken,
    ) -> Result<DelegationToken, Error> {
        let owner = token.owner.as_ref();
        let renewer = |renewer: &Principal| CreatableRenewers {
            principal_type: renewer.kind().to_owned(),
            principal_name: renewer.name().to_owned(),
            ..CreatableRenewers::default()
        };
        let request = CreateDelegationTokenRequest {
            owner_principal_type: owner.map(|owner| owner.kind().to_owned()),
            owner_principal_name: owner.map(|owner| owner.name().to_owned()),
            renewers: token.renewers.iter().map(renewer).collect(),
            max_lifetime_ms: token.lifetime_max_ms,
            ..CreateDelegationTokenRequest::default()
        };
        let codes = |response: &CreateDelegationTokenResponse| vec![response.error_code];
        // Creating a token for another owner requires version 3.
        let min_version = if owner.is_some() { 3 } else { 1 };
        let response = self.send_to_controller(min_version, &request, codes).await?;
        ApiError::check(response.error_code, None)?;
        let owner = Principal::new(&response.principal_type, &response.principal_name);
        let kind = response.token_requester_principal_type;
        let name = response.token_requester_principal_name;
        Ok(DelegationToken {
            token_id: response.token_id,
            hmac: response.hmac,
            requester: requester(&kind, &name, &owner),
            owner,
            renewers: token.renewers.clone(),
            issued_ms: response.issue_timestamp_ms,
            expires_ms: response.expiry_timestamp_ms,
            max_ms: response.max_timestamp_ms,
        })
    }

    /// Renews the token with this HMAC for `period_ms`, or for `delegation.token.expiry.time.ms` if
    /// it is -1. Returns the new expiry time in milliseconds since the Unix epoch.
    pub async fn renew_delegation_token(&self, hmac: &[u8], period_ms: i64) -> Result<i64, Error> {
        let request = RenewDelegationTokenRequest {
            hmac: Bytes::copy_from_slice(hmac),
            renew_period_ms: period_ms,
            ..RenewDelegationTokenRequest::default()
        };
        let codes = |response: &RenewDelegationTokenResponse| vec![response.error_code];
        let response = self.send_to_controller(1, &request, codes).await?;
        ApiError::check(response.error_code, None)?;
        Ok(response.expiry_timestamp_ms)
    }

    /// Makes the token with this HMAC expire after `period_ms`, or immediately if it is -1. Returns
    /// the new expiry time in milliseconds since the Unix epoch.
    pub async fn expire_delegation_token(&self, hmac: &[u8], period_ms: i64) -> Result<i64, Error> {
        let request = ExpireDelegationTokenRequest {
            hmac: Bytes::copy_from_slice(hmac),
            expiry_time_period_ms: period_ms,
            ..ExpireDelegationTokenRequest::default()
        };
        let codes = |response: &ExpireDelegationTokenResponse| vec![response.error_code];
        let response = self.send_to_controller(1, &request, codes).await?;
        ApiError::check(response.error_code, None)?;
        Ok(response.expiry_timestamp_ms)
    }

    /// Returns the tokens that this client's principal may see, restricted to `owners` unless it is
    /// `None`.
    pub async fn describe_delegation_tokens(
        &self,
        owners: Option<&[Principal]>,
    ) -> Result<Vec<DelegationToken>, Error> {
        let owner = |owner: &Principal| DescribeDelegationTokenOwner {
            principal_type: owner.kind().to_owned(),
            principal_name: owner.name().to_owned(),
            ..DescribeDelegationTokenOwner::default()
        };
        let request = DescribeDelegationTokenRequest {
            owners: owners.map(|owners| owners.iter().map(owner).collect()),
            ..DescribeDelegationTokenRequest::default()
        };
        let response = self.cluster().send(&Target::Any, &request).await?;
        ApiError::check(response.error_code, None)?;
        Ok(response.tokens.into_iter().map(to_description).collect())
    }
}

fn to_description(token: DescribedDelegationToken) -> DelegationToken {
    let owner = Principal::new(&token.principal_type, &token.principal_name);
    let renewers = token
        .renewers
        .iter()
        .map(|renewer| Principal::new(&renewer.principal_type, &renewer.principal_name));
    let kind = token.token_requester_principal_type;
    let name = token.token_requester_principal_name;
    DelegationToken {
        token_id: token.token_id,
        hmac: token.hmac,
        requester: requester(&kind, &name, &owner),
        renewers: renewers.collect(),
        owner,
        issued_ms: token.issue_timestamp,
        expires_ms: token.expiry_timestamp,
        max_ms: token.max_timestamp,
    }
}

/// Returns the principal that created a token. Older brokers omit it, because it was always the
/// owner.
fn requester(kind: &str, name: &str, owner: &Principal) -> Principal {
    if kind.is_empty() { owner.clone() } else { Principal::new(kind, name) }
}
