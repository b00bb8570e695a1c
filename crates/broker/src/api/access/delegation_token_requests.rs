//! Checks CreateDelegationToken, RenewDelegationToken and ExpireDelegationToken requests before
//! they are forwarded to the controller.
//!
//! A token substitutes for credentials, so only clients that authenticated by other means may
//! create or change tokens.

use ottla_security::Principal;
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, ExpireDelegationTokenResponse,
    RenewDelegationTokenResponse, RequestBody, ResponseBody,
};

use crate::broker::Broker;
use crate::request::RequestContext;

/// First CreateDelegationToken version that distinguishes the owner from the requester (KIP-373).
const FIRST_VERSION_WITH_REQUESTER: i16 = 3;

/// The timestamp that Kafka returns when there is no token.
const NO_TIMESTAMP: i64 = -1;

/// Returns true if the client authenticated with SASL or a client certificate, but not with a
/// token.
pub(super) fn allows_token_requests(context: &RequestContext) -> bool {
    let connection = &context.connection;
    !connection.is_delegated && connection.principal != Principal::anonymous()
}

/// Returns an error response if the broker rejects the request without forwarding it.
pub(in crate::api) fn reject_locally(
    broker: &Broker,
    context: &RequestContext,
    request: &RequestBody,
) -> Option<ResponseBody> {
    let code = match request {
        _ if !allows_token_requests(context) => ErrorCode::DelegationTokenRequestNotAllowed,
        RequestBody::CreateDelegationToken(request)
            if !may_create_for(broker, context, &owner(context, request)) =>
        {
            ErrorCode::DelegationTokenAuthorizationFailed
        }
        RequestBody::CreateDelegationToken(request)
            if request.renewers.iter().any(|renewer| renewer.principal_type != "User") =>
        {
            ErrorCode::InvalidPrincipalType
        }
        _ => return None,
    };
    let error_code = code.code();
    let expiry_timestamp_ms = NO_TIMESTAMP;
    Some(match request {
        RequestBody::CreateDelegationToken(request) => {
            let owner = owner(context, request);
            create_error_response(context.version, code, &owner, &context.connection.principal)
        }
        RequestBody::RenewDelegationToken(_) => {
            RenewDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() }
                .into()
        }
        RequestBody::ExpireDelegationToken(_) => {
            ExpireDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() }
                .into()
        }
        _ => return None,
    })
}

/// Returns true if the client is `owner` or is authorized to create tokens for `owner` (KIP-373).
fn may_create_for(broker: &Broker, context: &RequestContext, owner: &Principal) -> bool {
    let operation = Operation::CreateTokens;
    let resource = ResourceType::User;
    *owner == context.connection.principal
        || context.is_allowed(broker, operation, resource, owner.as_str())
}

/// Returns the owner of a new token, which defaults to the requester.
fn owner(context: &RequestContext, request: &CreateDelegationTokenRequest) -> Principal {
    match request.owner_principal_name.as_deref() {
        None | Some("") => context.connection.principal.clone(),
        Some(name) => {
            Principal::new(request.owner_principal_type.as_deref().unwrap_or_default(), name)
        }
    }
}

/// Builds a CreateDelegationToken error response.
pub(in crate::api) fn create_error_response(
    version: i16,
    code: ErrorCode,
    owner: &Principal,
    requester: &Principal,
) -> ResponseBody {
    let requester_field = |text: &str| match version {
        FIRST_VERSION_WITH_REQUESTER.. => text.to_owned(),
        _ => String::new(),
    };
    CreateDelegationTokenResponse {
        error_code: code.code(),
        principal_type: owner.kind().to_owned(),
        principal_name: owner.name().to_owned(),
        token_requester_principal_type: requester_field(requester.kind()),
        token_requester_principal_name: requester_field(requester.name()),
        issue_timestamp_ms: NO_TIMESTAMP,
        expiry_timestamp_ms: NO_TIMESTAMP,
        max_timestamp_ms: NO_TIMESTAMP,
        ..CreateDelegationTokenResponse::default()
    }
    .into()
}
