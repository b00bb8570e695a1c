//! DescribeDelegationToken: returns the tokens that a client may see, including their HMACs.
//!
//! Version 3 adds the token's requester.

use ottla_security::Principal;
use ottla_security::acl::{Operation, ResourceType};
use ottla_security::delegation_token::DelegationTokens;
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use ottla_wire::messages::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use ottla_wire::messages::{
    DelegationTokenRecord, DescribeDelegationTokenRequest, DescribeDelegationTokenResponse,
};

use super::delegation_token_requests::allows_token_requests;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Describes the tokens of the requested owners, or of all owners if the list is null.
pub(crate) fn describe_delegation_token(
    broker: &Broker,
    context: &RequestContext,
    request: &DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let error_response = |code: ErrorCode| DescribeDelegationTokenResponse {
        error_code: code.code(),
        ..DescribeDelegationTokenResponse::default()
    };
    if !allows_token_requests(context) {
        return error_response(ErrorCode::DelegationTokenRequestNotAllowed);
    }
    let settings = broker.settings();
    let Some(tokens) = &settings.delegation_tokens else {
        return error_response(ErrorCode::DelegationTokenAuthDisabled);
    };
    let owners = request.owners.as_ref().map(|owners| owners.iter().map(principal).collect());
    let owners: Option<Vec<Principal>> = owners;
    let image = broker.image();
    let is_requested = |token: &DelegationTokenRecord| {
        let is_named = |owner: &Principal| is_owner_or_renewer(token, owner);
        owners.as_ref().is_none_or(|owners| owners.iter().any(is_named))
    };
    let all = image.security.delegation_tokens.values().map(AsRef::as_ref);
    let visible = all.filter(|token| is_requested(token) && may_describe(broker, context, token));
    DescribeDelegationTokenResponse {
        tokens: visible.map(|token| describe_token(tokens, token, context.version)).collect(),
        ..DescribeDelegationTokenResponse::default()
    }
}

fn principal(owner: &DescribeDelegationTokenOwner) -> Principal {
    Principal::new(&owner.principal_type, &owner.principal_name)
}

/// Returns true if the principal is the token's owner, requester or one of its renewers.
fn is_owner_or_renewer(token: &DelegationTokenRecord, principal: &Principal) -> bool {
    let principal = principal.as_str();
    let mut renewers = token.renewers.iter();
    token.owner == principal
        || token.requester == principal
        || renewers.any(|renewer| renewer == principal)
}

fn may_describe(broker: &Broker, context: &RequestContext, token: &DelegationTokenRecord) -> bool {
    let may = |operation, resource, name: &str| {
        context.is_allowed_quietly(broker, operation, resource, name)
    };
    is_owner_or_renewer(token, &context.connection.principal)
        || may(Operation::Describe, ResourceType::DelegationToken, &token.token_id)
        || may(Operation::DescribeTokens, ResourceType::User, &token.owner)
}

fn describe_token(
    tokens: &DelegationTokens,
    token: &DelegationTokenRecord,
    version: i16,
) -> DescribedDelegationToken {
    let (principal_type, principal_name) = split(&token.owner);
    let (token_requester_principal_type, token_requester_principal_name) =
        if version >= 3 { split(&token.requester) } else { Default::default() };
    let renewers = token.renewers.iter().map(|renewer| {
        let (principal_type, principal_name) = split(renewer);
        DescribedDelegationTokenRenewer { principal_type, principal_name, ..Default::default() }
    });
    DescribedDelegationToken {
        principal_type,
        principal_name,
        token_requester_principal_type,
        token_requester_principal_name,
        issue_timestamp: token.issue_timestamp,
        expiry_timestamp: token.expiration_timestamp,
        max_timestamp: token.max_timestamp,
        token_id: token.token_id.clone(),
        hmac: tokens.hmac(&token.token_id).into(),
        renewers: renewers.collect(),
        ..DescribedDelegationToken::default()
    }
}

/// Splits a principal from a metadata record into its type and name.
fn split(principal: &str) -> (String, String) {
    let (kind, name) = principal.split_once(':').unwrap_or(("User", principal));
    (kind.to_owned(), name.to_owned())
}
